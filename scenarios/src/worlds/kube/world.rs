//! Runs a scenario's actions and faults on a real Kubernetes cluster, by implementing [`World`]. Most faults are
//! injected by shell commands from the user's `--commands` file.
//!
//! Invariants: a fault starts only if the command that undoes it is defined. The operator's API calls are counted only
//! if the operator runs in this process.

use std::{
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use async_trait::async_trait;
use chaos::{
    Violation,
    adapter::Adapter,
    inspect::{format_error_chain, kubernetes_error},
    world::{
        ActiveFault, ApiAndEtcdCallCounts, NetworkFault, OperatorInterceptor, SharedEffect,
        VolumeDamage, World, WorldOperationError, WorldResult, unsupported_error,
    },
};
use etcd_client::Client;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::{Api, api::DeleteParams};
use operator::tls::TlsClient;
use parking_lot::Mutex;
use simulator::{clock::Clock, kubernetes::kubelet::NodePowerState, net::BoxFuture, s3::S3};
use tokio::task::JoinSet;

use super::{
    command_variables::{local_source_address, pod_command_env, volume_command_envs},
    host_commands::{CommandEnv, ConfiguredHostShellCommands, HostFaultCommand},
    operator::RunningOperator,
    partitions::Partitions,
    pod_dialer::PodDialer,
    sampler::ClusterStatusSampler,
};
use crate::worlds::links::LinkFaults;

/// How long the test retries its own Kubernetes requests before it fails the run.
const API_RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// Runs scenario actions and faults against a real Kubernetes cluster, acting as a user on this machine.
pub(crate) struct KubeWorld {
    pub(crate) kube: kube::Client,
    pub(crate) namespace: String,
    pub(crate) has_own_namespace: bool,
    pub(crate) relocated_s3: Option<(S3, SocketAddr)>,
    pub(crate) commands: ConfiguredHostShellCommands,
    pub(crate) dialer: Arc<PodDialer>,
    pub(crate) operator: Arc<RunningOperator>,
    /// Intercepts the operator's calls, if it runs in this process.
    pub(crate) interceptor: Arc<OperatorInterceptor>,
    pub(crate) adapter: Option<Arc<Adapter>>,
    pub(crate) sampler: ClusterStatusSampler,
    pub(crate) clock: Clock,
    /// The scenario's background tasks, such as etcd client traffic. They are aborted when the run ends.
    pub(crate) tasks: Mutex<JoinSet<()>>,
    pub(crate) interrupted: Arc<AtomicBool>,
    pub(super) faults: KubeFaults,
}

#[derive(Default)]
pub(super) struct KubeFaults {
    links: Arc<Mutex<LinkFaults<IpAddr>>>,
    operator_kills: Arc<AtomicU64>,
}

/// Pairs an effect with one that it hides: a node that is off has no kubelet to stop or start. The command that starts
/// the hidden effect must run again when the other one ends.
fn hidden_effect(effect: &SharedEffect) -> Option<(SharedEffect, HostFaultCommand)> {
    match effect {
        SharedEffect::NodeOff(node) => {
            Some((SharedEffect::KubeletDown(node.clone()), HostFaultCommand::KubeletDown))
        }
        SharedEffect::ApiServerStopped => {
            Some((SharedEffect::ApiServerFrozen, HostFaultCommand::ApiFreeze))
        }
        _ => None,
    }
}

/// The inverse of [`hidden_effect`].
fn hiding_effect(effect: &SharedEffect) -> Option<SharedEffect> {
    match effect {
        SharedEffect::KubeletDown(node) => Some(SharedEffect::NodeOff(node.clone())),
        SharedEffect::ApiServerFrozen => Some(SharedEffect::ApiServerStopped),
        _ => None,
    }
}

/// Returns the ID of each running container of the pod with this UID.
fn running_containers(dialer: &PodDialer, uid: &str) -> Vec<String> {
    let mut pods = dialer.pods_with_ips().into_iter().map(|(pod, _)| pod);
    let pod = pods.find(|pod| pod.metadata.uid.as_deref() == Some(uid));
    let statuses = pod.and_then(|pod| pod.status.clone()?.container_statuses).unwrap_or_default();
    let running =
        statuses.into_iter().filter(|it| it.state.as_ref().is_some_and(|it| it.running.is_some()));
    running.filter_map(|it| it.container_id).collect()
}

impl KubeWorld {
    /// Runs the shell command that starts `effect`, and registers the command that undoes it when its last fault ends.
    async fn run_with_undo(
        &self,
        fault: &ActiveFault,
        effect: SharedEffect,
        (inject, undo): (HostFaultCommand, HostFaultCommand),
        env: CommandEnv,
    ) -> WorldResult {
        self.commands.check_command_is_defined(inject)?;
        self.commands.check_command_is_defined(undo)?;
        let (effects, hiding, hidden) =
            (fault.effects.clone(), hiding_effect(&effect), hidden_effect(&effect));
        let is_in_place = effects.is_held(&effect) || hiding.iter().any(|it| effects.is_held(it));
        let shared = Arc::new((self.commands.clone(), env.clone()));
        fault.hold_with_async_undo(effect, move || {
            let is_hidden = hiding.iter().any(|it| effects.is_held(it));
            let again = hidden.as_ref().filter(|(it, _)| effects.is_held(it)).map(|(_, it)| *it);
            let shared = Arc::clone(&shared);
            async move {
                let (commands, env) = &*shared;
                for command in (!is_hidden).then_some(undo).into_iter().chain(again) {
                    commands.run(command, env).await?;
                }
                Ok(())
            }
        });
        if is_in_place { Ok(()) } else { self.commands.run(inject, &env).await }
    }

    /// Returns the environment variables for a fault's shell command, including `POD` and `NODE` of the target pod.
    async fn target_env(&self, fault: &ActiveFault) -> Result<CommandEnv, WorldOperationError> {
        Ok([self.shared_env(), pod_command_env(&self.read_target_pod(fault).await?)].concat())
    }

    async fn read_target_pod(&self, fault: &ActiveFault) -> WorldResult<Pod> {
        let pods: Api<Pod> = Api::namespaced(self.kube.clone(), &self.namespace);
        let pod = pods.get(&fault.victim.pod).await;
        pod.map_err(|error| kubernetes_error(&format!("read pod {}", fault.victim.pod), error))
    }

    fn shared_env(&self) -> CommandEnv {
        let mut env = vec![
            ("NAMESPACE", self.namespace.clone()),
            ("NODES", self.dialer.node_names().join(" ")),
        ];
        env.extend(self.dialer.control_plane_node().map(|node| ("CONTROL_PLANE", node)));
        env
    }

    fn partitions(&self) -> Partitions {
        let dialer = Arc::clone(&self.dialer);
        Partitions {
            faults: Arc::clone(&self.faults.links),
            commands: self.commands.clone(),
            pods: Arc::new(move || dialer.pods_with_ips()),
            env: self.shared_env(),
        }
    }

    /// Returns the addresses of the operator and of this machine, which a partition blocks besides those of the pods.
    fn addresses_outside_namespace(&self) -> Vec<IpAddr> {
        let pods = self.dialer.pod_uids_and_ips();
        let mut addresses: Vec<IpAddr> = self.operator.pod_ips().into_iter().collect();
        addresses.extend(pods.iter().filter_map(|(_, address)| local_source_address(*address)));
        addresses.sort_unstable();
        addresses.dedup();
        addresses
    }
}

#[async_trait]
impl World for KubeWorld {
    fn name(&self) -> &'static str {
        "kube"
    }

    fn adapter(&self) -> Option<&Adapter> {
        self.adapter.as_deref()
    }

    fn clock(&self) -> Clock {
        self.clock
    }

    fn kube(&self) -> kube::Client {
        self.kube.clone()
    }

    fn dial(
        &self,
        host: &str,
        port: u16,
        tls: Option<&TlsClient>,
    ) -> BoxFuture<Result<Client, String>> {
        let (dialer, host, tls) = (Arc::clone(&self.dialer), host.to_owned(), tls.cloned());
        Box::pin(async move {
            let dialled = dialer.dial(&host, port, tls.as_ref()).await;
            dialled.map_err(|error| format_error_chain(&error))
        })
    }

    fn spawn(&self, task: BoxFuture<()>) {
        self.tasks.lock().spawn(task);
    }

    fn request_retry_timeout(&self) -> Duration {
        API_RETRY_TIMEOUT
    }

    fn has_own_namespace(&self) -> bool {
        self.has_own_namespace
    }

    fn relocated_s3(&self) -> Option<(&S3, SocketAddr)> {
        self.relocated_s3.as_ref().map(|(s3, address)| (s3, *address))
    }

    fn calls(&self) -> Option<ApiAndEtcdCallCounts> {
        self.operator.call_counts()
    }

    fn operator_crash_reason(&self) -> Option<String> {
        if self.interrupted.load(Ordering::Relaxed) {
            return Some("the run was interrupted".to_owned());
        }
        self.operator.crash_reason()
    }

    fn is_operator_down(&self) -> bool {
        self.operator.is_down()
    }

    fn detected_violations(&self) -> Vec<Violation> {
        self.sampler.results().violations
    }

    fn operator_interceptor(&self) -> Result<&Arc<OperatorInterceptor>, WorldOperationError> {
        let interceptor = self.operator.is_in_process().then_some(&self.interceptor);
        interceptor.ok_or_else(|| {
            let remedy = if self.adapter.is_some() {
                "Remove the fault, or test your operator without `--world kube`"
            } else {
                "To allow that, pass --operator in-process"
            };
            unsupported_error(&format!(
                ". The test would have to intercept the operator's requests, which go directly to \
                 the real cluster. {remedy}"
            ))
        })
    }

    async fn kill_operator(&self) -> WorldResult {
        self.faults.operator_kills.fetch_add(1, Ordering::Relaxed);
        self.operator.kill_and_restart().await
    }

    async fn stop_operator(&self, fault: &ActiveFault) -> WorldResult {
        let operator = Arc::clone(&self.operator);
        self.faults.operator_kills.fetch_add(1, Ordering::Relaxed);
        fault.hold_with_async_undo(SharedEffect::OperatorStopped, move || {
            let operator = Arc::clone(&operator);
            async move { operator.start().await }
        });
        self.operator.stop().await
    }

    async fn pause_operator(&self, fault: &ActiveFault) -> WorldResult {
        let operator = Arc::clone(&self.operator);
        let kills = Arc::clone(&self.faults.operator_kills);
        let kills_before = kills.load(Ordering::Relaxed);
        fault.ends_early_if(move || kills.load(Ordering::Relaxed) != kills_before);
        fault.hold_with_async_undo(SharedEffect::OperatorPaused, move || {
            let operator = Arc::clone(&operator);
            async move { operator.set_paused(false).await }
        });
        self.operator.set_paused(true).await
    }

    async fn stop_api_server(&self, fault: &ActiveFault) -> WorldResult {
        let commands = (HostFaultCommand::ApiKill, HostFaultCommand::ApiStart);
        self.run_with_undo(fault, SharedEffect::ApiServerStopped, commands, self.shared_env()).await
    }

    async fn freeze_api_server(&self, fault: &ActiveFault) -> WorldResult {
        let commands = (HostFaultCommand::ApiFreeze, HostFaultCommand::ApiThaw);
        self.run_with_undo(fault, SharedEffect::ApiServerFrozen, commands, self.shared_env()).await
    }

    async fn kill(&self, fault: &ActiveFault) -> WorldResult {
        self.commands.check_command_is_defined(HostFaultCommand::Kill)?;
        self.commands.run(HostFaultCommand::Kill, &self.target_env(fault).await?).await
    }

    async fn damage_volumes(&self, fault: &ActiveFault, damage: VolumeDamage) -> WorldResult {
        let command = match damage {
            VolumeDamage::Wipe => HostFaultCommand::Wipe,
            VolumeDamage::CorruptLogs => HostFaultCommand::Corrupt,
            _ => return Err(unsupported_error("")),
        };
        self.commands.check_command_is_defined(command)?;
        let pod = self.read_target_pod(fault).await?;
        let volumes = volume_command_envs(&self.kube, &pod).await;
        for volume in volumes.map_err(|error| kubernetes_error("read the pod's volumes", error))? {
            let env = [self.shared_env(), pod_command_env(&pod), volume].concat();
            self.commands.run(command, &env).await?;
        }
        Ok(())
    }

    async fn freeze(&self, fault: &ActiveFault) -> WorldResult {
        let commands = (HostFaultCommand::Pause, HostFaultCommand::Resume);
        let (dialer, uid) = (Arc::clone(&self.dialer), fault.victim.uid.clone());
        let (effect, paused) =
            (SharedEffect::MemberPaused(uid.clone()), running_containers(&dialer, &uid));
        fault.ends_early_if(move || running_containers(&dialer, &uid) != paused);
        self.run_with_undo(fault, effect, commands, self.target_env(fault).await?).await
    }

    /// Partitions the fault's target pod, like a failed overlay network. Probes from the pod's own node still pass.
    async fn impair_network(&self, fault: &ActiveFault, packets: NetworkFault) -> WorldResult {
        if !matches!(packets, NetworkFault::Lost { .. }) {
            return Err(unsupported_error(""));
        }
        self.partitions().inject(fault, packets, self.addresses_outside_namespace()).await
    }

    async fn power(&self, fault: &ActiveFault, power: NodePowerState) -> WorldResult {
        let node = fault.victim.node.clone();
        let (effect, commands) = match power {
            NodePowerState::Off => {
                self.operator.record_node_power_off(&fault.victim.node);
                (SharedEffect::NodeOff(node), (HostFaultCommand::NodeOff, HostFaultCommand::NodeOn))
            }
            NodePowerState::KubeletDown => (
                SharedEffect::KubeletDown(node),
                (HostFaultCommand::KubeletDown, HostFaultCommand::KubeletUp),
            ),
            NodePowerState::OldFiles | NodePowerState::On => return Err(unsupported_error("")),
        };
        self.run_with_undo(fault, effect, commands, self.target_env(fault).await?).await?;
        if power == NodePowerState::Off {
            let partitions = self.partitions();
            fault.add_async_undo(move || partitions.clone().cut_again());
        }
        Ok(())
    }

    /// Powers off a node and deletes its Node object. At the end of the run, the node is powered on again and its
    /// kubelet recreates the Node object.
    async fn remove_node(&self, fault: &ActiveFault) -> WorldResult {
        self.power(fault, NodePowerState::Off).await?;
        let nodes: Api<Node> = Api::all(self.kube.clone());
        let deleted = nodes.delete(&fault.victim.node, &DeleteParams::default()).await;
        let doing = format!("delete node {}", fault.victim.node);
        deleted.map(drop).map_err(|error| kubernetes_error(&doing, error))
    }
}
