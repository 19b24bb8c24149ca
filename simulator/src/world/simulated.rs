//! Defines [`SimWorld`], a simulated Kubernetes cluster with simulated containers, on a simulated or real network.

use std::{io, sync::Arc};

use super::{
    OutgoingCallInterceptor, Platform, RuntimeContext, World, WorldOptions,
    agents::{AgentInterceptorCell, AgentVolumeWrapperFn, EtcdAndAgentImages, VolumeWrapperCell},
};
use crate::{
    determinism::Simulation,
    etcd::Version,
    net::Net,
    runtime::{EtcdImages, SimRuntime},
};

/// A [`World`] (a simulated Kubernetes cluster) whose pods run simulated etcd and the real backup and restore code.
#[derive(Clone)]
pub struct SimWorld {
    /// The Kubernetes cluster and its network.
    pub world: World,
    /// The container runtime, which gives access to each pod's host and disks.
    pub pods: SimRuntime,
    agents: AgentInterceptorCell,
    volume_wrapper: VolumeWrapperCell,
}

impl SimWorld {
    /// Sets the interceptor that injects faults into the API calls of backup and restore pods. Does nothing if an
    /// interceptor is already set.
    pub fn set_agent_interceptor(&self, interceptor: Arc<dyn OutgoingCallInterceptor>) {
        let _ = self.agents.set(interceptor);
    }

    /// Sets a function that can wrap or replace each volume of a backup or restore pod. Does nothing if a wrapper is
    /// already set.
    pub fn set_wrapper_for_agent_volumes(&self, volume_wrapper: Arc<AgentVolumeWrapperFn>) {
        let _ = self.volume_wrapper.set(volume_wrapper);
    }

    /// Starts a Kubernetes cluster on the network and clock of `simulation`. `versions` lists the etcd versions whose
    /// images can be pulled. An empty list allows all versions.
    ///
    /// # Errors
    /// If the network has too few addresses.
    pub async fn start(
        simulation: &Simulation,
        options: WorldOptions,
        versions: Vec<Version>,
    ) -> io::Result<Self> {
        if let Some(speed) = options.disk_speed {
            simulation.net.set_bandwidth(speed.get());
        }
        let net: Arc<dyn Net> = Arc::new(simulation.net.clone());
        let platform = Platform { net, clock: simulation.clock, trace: simulation.trace.clone() };
        Self::start_on_platform(platform, options, versions).await
    }

    /// Starts a simulated Kubernetes cluster on the network and clock of `platform`.
    ///
    /// # Errors
    /// If the network has too few addresses.
    pub(crate) async fn start_on_platform(
        platform: Platform,
        options: WorldOptions,
        versions: Vec<Version>,
    ) -> io::Result<Self> {
        let (seed, disk_speed) = (options.seed.derive("etcd"), options.disk_speed);
        let (mut pods, agents) = (None, AgentInterceptorCell::default());
        let volume_wrapper = VolumeWrapperCell::default();
        let runtime = |context: RuntimeContext| {
            let etcd = EtcdImages {
                net: Arc::clone(&platform.net),
                resolver: context.resolver,
                clock: platform.clock,
                trace: platform.trace.clone(),
                seed,
                versions,
                starts: 0,
                disk_speed,
            };
            let images = EtcdAndAgentImages {
                etcd,
                net: Arc::clone(&platform.net),
                names: context.names,
                interceptor: Arc::clone(&agents),
                volume_wrapper: Arc::clone(&volume_wrapper),
            };
            let runtime =
                SimRuntime::new(Arc::clone(&platform.net), platform.clock, images, context.wake)
                    .with_firewall(context.firewall);
            pods.insert(runtime).clone()
        };
        let world = World::start(options, platform.clone(), runtime).await?;
        let why = "the simulated cluster started without creating a container runtime";
        let pods = pods.ok_or_else(|| io::Error::other(why))?;
        Ok(Self { world, pods, agents, volume_wrapper })
    }
}
