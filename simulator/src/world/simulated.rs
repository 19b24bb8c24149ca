//! A world in which everything is simulated.
//!
//! Owns: the container runtime with simulated etcd members, joined to a world.
//! Deliberately does not know: whether the network under it is simulated too.

use std::{io, sync::Arc};

use super::{
    Platform, RuntimeContext, Wire, World, WorldOptions,
    agents::{AgentsWire, AllImages, BetweenFolders, InPlaceOf},
};
use crate::{
    determinism::Simulation,
    etcd::Version,
    net::Net,
    runtime::{EtcdImages, SimRuntime},
};

/// A world whose pods are simulated etcd members.
#[derive(Clone)]
pub struct SimWorld {
    /// The world.
    pub world: World,
    /// Its pods: the hosts they run on and the disks they have.
    pub pods: SimRuntime,
    agents: AgentsWire,
    between: BetweenFolders,
}

impl SimWorld {
    /// Puts all programs in the operator's image on a wire, but for the operator itself. The first one stays.
    pub fn put_agents_on(&self, wire: Arc<dyn Wire>) {
        let _ = self.agents.set(wire);
    }

    /// Puts something between the programs in the operator's image and the folders that are mounted in their pods.
    /// The first one stays.
    pub fn put_between_folders(&self, between: Arc<InPlaceOf>) {
        let _ = self.between.set(between);
    }

    /// Starts a world inside a simulation. Images of all `versions` of etcd can be pulled; of every
    /// version when there are none.
    ///
    /// # Errors
    /// When the network has too few addresses.
    pub async fn start(
        simulation: &Simulation,
        options: WorldOptions,
        versions: Vec<Version>,
    ) -> io::Result<Self> {
        let net: Arc<dyn Net> = Arc::new(simulation.net.clone());
        let platform = Platform { net, clock: simulation.clock, trace: simulation.trace.clone() };
        Self::start_on(platform, options, versions).await
    }

    /// Starts a world on any network.
    ///
    /// # Errors
    /// When the network has too few addresses.
    pub async fn start_on(
        platform: Platform,
        options: WorldOptions,
        versions: Vec<Version>,
    ) -> io::Result<Self> {
        let seed = options.seed.derive("etcd");
        let (mut pods, agents) = (None, AgentsWire::default());
        let between = BetweenFolders::default();
        let runtime = |context: RuntimeContext| {
            let names = context.names.clone();
            let etcd = EtcdImages {
                net: Arc::clone(&platform.net),
                resolver: context.resolver,
                clock: platform.clock,
                trace: platform.trace.clone(),
                seed,
                versions,
                starts: 0,
            };
            let images = AllImages {
                etcd,
                net: Arc::clone(&platform.net),
                names,
                wire: Arc::clone(&agents),
                between: Arc::clone(&between),
            };
            let runtime =
                SimRuntime::new(Arc::clone(&platform.net), platform.clock, images, context.wake)
                    .with_firewall(context.firewall);
            pods.insert(runtime).clone()
        };
        let world = World::start(options, platform.clone(), runtime).await?;
        let pods = pods.ok_or_else(|| io::Error::other("the world made no container runtime"))?;
        Ok(Self { world, pods, agents, between })
    }
}
