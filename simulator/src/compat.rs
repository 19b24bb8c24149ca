//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    runtime::{SimRuntime, UnsimulatedImageBehavior},
    s3::{Bucket, S3, S3Fault, S3Response},
    world::{
        AgentVolumeWrapperFn, CallCounter, CallCounterAndInterceptor, Connector, Gateway, Operator,
        OutgoingCallInterceptor, SimWorld, SimulatedNameResolver, World,
    },
};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode, Uri};
use jiff::Timestamp;
use kube::Client;
use operator::tls::TlsClient;
use simulator_etcd::StatusSnapshot;
use simulator_net::HostId;
use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::net::TcpStream;
use tonic::transport::Channel;
use tower::BoxError;

pub mod runtime {
    #[deprecated]
    pub use crate::runtime::ContainerLaunchSpec as Program;
    #[deprecated]
    pub use crate::runtime::UnsimulatedImageBehavior as StandIn;
    #[deprecated]
    pub use crate::runtime::{
        ContainerStartRequest as Start, OneShotProcess as Errand, OneShotProcessResult as Ended,
    };
}

pub mod s3 {
    #[deprecated]
    pub use crate::s3::{S3Fault as Trouble, S3Response as Answer, UploadRequirement as Rule};
}

pub mod serve {
    #[deprecated]
    pub use crate::serve::StandaloneEtcdSpec as ClusterSpec;
    #[deprecated]
    pub use crate::serve::serve_with_hosts_file as serve_with_hosts;
    #[deprecated]
    pub use crate::serve::{
        HostsFileError as HostsFailed, KubeconfigError as KubeconfigFailed,
        MemberStartError as MemberFailed, ParseClusterSpecError as NotACluster,
        ServeError as ServeFailed,
    };
}

pub mod world {
    #[deprecated]
    pub use crate::world::API_SERVER_DNS_NAME as API_SERVER;
    #[deprecated]
    pub use crate::world::{
        AgentVolumeWrapperFn as InPlaceOf, CallCounter as Counter,
        CallCounterAndInterceptor as Tap, CallDestination as Side, ClientCallCounts as Calls,
        ETCD_READ_METHODS as ETCD_READS, InjectedError as Refusal, InterceptDecision as Ruling,
        OperatorExit as Ended, OutgoingCall as Outgoing, OutgoingCallInterceptor as Wire,
        RbacRequestAttributes as Access, ServiceRouter as Services, SimulatedNameResolver as Names,
        WatchRewriter as Retell,
    };
}

impl Bucket {
    #[deprecated = "renamed to `handle_request`"]
    pub fn answer(
        &mut self,
        now: Timestamp,
        head: (&Method, &Uri, &HeaderMap),
        body: Bytes,
    ) -> S3Response {
        self.handle_request(now, head, body)
    }

    #[deprecated = "renamed to `corrupt_object`"]
    pub fn damage(&mut self, key: &str) -> bool {
        self.corrupt_object(key)
    }
}

impl CallCounterAndInterceptor {
    #[deprecated = "renamed to `wrap_etcd_channel`"]
    pub async fn etcd(&self, channel: Channel) -> Result<etcd_client::Client, etcd_client::Error> {
        self.wrap_etcd_channel(channel).await
    }

    #[deprecated = "renamed to `wrap_kube_client`"]
    pub fn kube(&self, client: &Client) -> Client {
        self.wrap_kube_client(client)
    }
}

impl Connector {
    #[deprecated = "renamed to `with_tls`"]
    pub fn over_tls(self, tls: Option<TlsClient>) -> Self {
        self.with_tls(tls)
    }

    #[deprecated = "renamed to `with_timeout`"]
    pub fn within(self, limit: Duration) -> Self {
        self.with_timeout(limit)
    }
}

impl Gateway {
    #[deprecated = "renamed to `proxy_connection`"]
    pub async fn carry(self, caller: TcpStream) -> Result<(), BoxError> {
        self.proxy_connection(caller).await
    }
}

impl Operator {
    #[deprecated = "renamed to `wait_until_killed`"]
    pub async fn killed(&self) {
        self.wait_until_killed().await
    }
}

impl S3 {
    #[deprecated = "renamed to `set_fault`"]
    pub fn set_trouble(&self, trouble: S3Fault) {
        self.set_fault(trouble)
    }
}

impl S3Response {
    #[deprecated = "renamed to `from_error`"]
    pub fn refusal(status: StatusCode, code: &str, message: &str) -> Self {
        Self::from_error(status, code, message)
    }
}

impl SimRuntime {
    #[deprecated = "renamed to `member_status`"]
    pub fn glance(&self, pod_uid: &str) -> Option<(HostId, StatusSnapshot)> {
        self.member_status(pod_uid)
    }

    #[deprecated = "renamed to `kill_pod_process`"]
    pub fn kill_in(&self, namespace: &str, pod: &str) {
        self.kill_pod_process(namespace, pod)
    }

    #[deprecated = "renamed to `node_host_id`"]
    pub fn node(&self, node: &str) -> Option<HostId> {
        self.node_host_id(node)
    }

    #[deprecated = "renamed to `oom_kill_if_running`"]
    pub fn run_out_of_memory(&self, namespace: &str, pod: &str) -> bool {
        self.oom_kill_if_running(namespace, pod)
    }

    #[deprecated = "renamed to `set_registry_down`"]
    pub fn set_registry_away(&self, away: bool) {
        self.set_registry_down(away)
    }

    #[deprecated = "renamed to `register_image_substitute`"]
    pub fn stand_in(&self, image: &str, with: UnsimulatedImageBehavior) {
        self.register_image_substitute(image, with)
    }
}

impl SimWorld {
    #[deprecated = "renamed to `set_agent_interceptor`"]
    pub fn put_agents_on(&self, wire: Arc<dyn OutgoingCallInterceptor>) {
        self.set_agent_interceptor(wire)
    }

    #[deprecated = "renamed to `set_wrapper_for_agent_volumes`"]
    pub fn put_between_folders(&self, between: Arc<AgentVolumeWrapperFn>) {
        self.set_wrapper_for_agent_volumes(between)
    }
}

impl World {
    #[deprecated = "renamed to `wait_for_control_plane_crash`"]
    pub async fn broken(&self) {
        self.wait_for_control_plane_crash().await
    }

    #[deprecated = "renamed to `dial_etcd_with_tls`"]
    pub async fn dial_etcd_over(
        &self,
        from: HostId,
        host: &str,
        port: u16,
        counter: &CallCounter,
        tls: Option<&TlsClient>,
    ) -> Result<etcd_client::Client, etcd_client::Error> {
        self.dial_etcd_with_tls(from, host, port, counter, tls).await
    }
}

impl SimulatedNameResolver {
    #[deprecated = "renamed to `resolve_endpoint`"]
    pub fn find(&self, host: &str, port: u16) -> std::io::Result<SocketAddr> {
        self.resolve_endpoint(host, port)
    }

    #[deprecated = "renamed to `add_static_entry`"]
    pub fn set(&self, name: &str, ip: IpAddr) {
        self.add_static_entry(name, ip)
    }

    #[deprecated = "renamed to `set_dns_outage`"]
    pub fn set_dns_fails(&self, fails: bool) {
        self.set_dns_outage(fails)
    }
}

impl crate::runtime::SimRuntime {
    #[deprecated = "renamed to `corrupt_database`"]
    pub fn damage_database(&self, namespace: &str, pod: &str) -> bool {
        self.corrupt_database(namespace, pod)
    }

    #[deprecated = "renamed to `pod_hosts_in_namespace`"]
    pub fn hosts_in(&self, namespace: &str) -> Vec<crate::net::HostId> {
        self.pod_hosts_in_namespace(namespace)
    }

    #[deprecated = "renamed to `persistent_volume_disk`"]
    pub fn disk(&self, volume: &str) -> Option<crate::etcd::Disk> {
        self.persistent_volume_disk(volume)
    }

    #[deprecated = "renamed to `pod_host_id`"]
    pub fn host_of(&self, namespace: &str, pod: &str) -> Option<crate::net::HostId> {
        self.pod_host_id(namespace, pod)
    }
}

impl crate::world::CallCounter {
    #[deprecated = "renamed to `counts`"]
    pub fn calls(&self) -> crate::world::ClientCallCounts {
        self.counts()
    }
}

impl crate::world::World {
    #[deprecated = "renamed to `install_crds`"]
    pub fn install_crd(&self) -> Result<(), crate::kubernetes::api::ApiError> {
        self.install_crds()
    }

    #[deprecated = "renamed to `resolver`"]
    pub fn names(&self) -> &crate::world::SimulatedNameResolver {
        self.resolver()
    }

    #[deprecated = "renamed to `start_intercepted_operator`"]
    pub fn start_operator_on(
        &self,
        options: operator::Options,
        interceptor: Option<std::sync::Arc<dyn crate::world::OutgoingCallInterceptor>>,
    ) -> std::io::Result<crate::world::Operator> {
        self.start_intercepted_operator(options, interceptor)
    }

    #[deprecated = "renamed to `start_extra_api_server_and_connect`"]
    pub async fn private_kube_client(
        &self,
        host: crate::net::HostId,
        agent: &'static str,
        counter: &crate::world::CallCounter,
    ) -> std::io::Result<kube::Client> {
        self.start_extra_api_server_and_connect(host, agent, counter).await
    }

    #[deprecated = "renamed to `set_node_power`"]
    pub fn set_power(&self, node: &str, power: crate::kubernetes::kubelet::NodePowerState) {
        self.set_node_power(node, power)
    }

    #[deprecated = "renamed to `with_api_server_state`"]
    pub fn with_api<T>(
        &self,
        action: impl FnOnce(&mut crate::kubernetes::api::ApiServer) -> T,
    ) -> T {
        self.with_api_server_state(action)
    }

    #[deprecated = "renamed to `serve_api_on_listener`"]
    pub fn serve_api_on(&self, listener: Box<dyn crate::net::Listener>) {
        self.serve_api_on_listener(listener)
    }

    #[deprecated = "renamed to `api_server_host`"]
    pub fn api_host(&self) -> crate::net::HostId {
        self.api_server_host()
    }
}

impl crate::world::Operator {
    #[deprecated = "renamed to `exit_status`"]
    pub fn ended(&self) -> Option<crate::world::OperatorExit> {
        self.exit_status()
    }

    #[deprecated = "renamed to `create_api_clients`"]
    pub fn backend(&self) -> operator::Backend {
        self.create_api_clients()
    }

    #[deprecated = "renamed to `call_counter`"]
    pub fn counter(&self) -> &crate::world::CallCounter {
        self.call_counter()
    }
}

impl crate::s3::Bucket {
    #[deprecated = "renamed to `set_upload_rules`"]
    pub fn set_rules(&mut self, rules: &[crate::s3::UploadRequirement]) {
        self.set_upload_rules(rules)
    }

    #[deprecated = "renamed to `last_modified`"]
    pub fn modified(&self, key: &str) -> Option<jiff::Timestamp> {
        self.last_modified(key)
    }
}

impl crate::world::SimWorld {
    #[deprecated = "renamed to `start_on_platform`"]
    pub async fn start_on(
        platform: crate::world::Platform,
        options: crate::world::WorldOptions,
        versions: Vec<crate::etcd::Version>,
    ) -> std::io::Result<Self> {
        Self::start_on_platform(platform, options, versions).await
    }
}

pub mod runtime_probe {
    #[deprecated]
    pub use crate::runtime::probe::http_get as get;
}

impl Gateway {
    #[deprecated = "renamed to `PROXIED_PORTS`"]
    pub const PORTS: [u16; 4] = Self::PROXIED_PORTS;
}
