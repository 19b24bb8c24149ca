//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    runtime::{SimRuntime, StandIn},
    s3::{Bucket, S3, S3Fault, S3Response},
    world::{
        CallCounter, ClientTap, Connector, Gateway, Interceptor, Operator, SimWorld, VolumeWrapper,
        World, WorldResolver,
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
    pub use crate::runtime::{
        OneShotExit as Ended, OneShotProcess as Errand, StartRequest as Start,
    };
}

pub mod s3 {
    #[deprecated]
    pub use crate::s3::{S3Fault as Trouble, S3Response as Answer, UploadRule as Rule};
}

pub mod serve {
    #[deprecated]
    pub use crate::serve::{
        HostsFileError as HostsFailed, KubeconfigError as KubeconfigFailed,
        MemberStartError as MemberFailed, ParseClusterSpecError as NotACluster,
        ServeError as ServeFailed,
    };
}

pub mod world {
    #[deprecated]
    pub use crate::world::{
        CallCounter as Counter, CallDestination as Side, ClientCallCounts as Calls,
        ClientTap as Tap, ETCD_READ_METHODS as ETCD_READS, InjectedError as Refusal,
        InterceptDecision as Ruling, Interceptor as Wire, OperatorExit as Ended,
        OutgoingCall as Outgoing, RbacAccess as Access, ServiceRouter as Services,
        VolumeWrapper as InPlaceOf, WatchRewriter as Retell, WorldResolver as Names,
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

impl ClientTap {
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

    #[deprecated = "renamed to `node_host`"]
    pub fn node(&self, node: &str) -> Option<HostId> {
        self.node_host(node)
    }

    #[deprecated = "renamed to `oom_kill`"]
    pub fn run_out_of_memory(&self, namespace: &str, pod: &str) -> bool {
        self.oom_kill(namespace, pod)
    }

    #[deprecated = "renamed to `set_registry_down`"]
    pub fn set_registry_away(&self, away: bool) {
        self.set_registry_down(away)
    }

    #[deprecated = "renamed to `register_stand_in`"]
    pub fn stand_in(&self, image: &str, with: StandIn) {
        self.register_stand_in(image, with)
    }
}

impl SimWorld {
    #[deprecated = "renamed to `set_agent_interceptor`"]
    pub fn put_agents_on(&self, wire: Arc<dyn Interceptor>) {
        self.set_agent_interceptor(wire)
    }

    #[deprecated = "renamed to `set_volume_wrapper`"]
    pub fn put_between_folders(&self, between: Arc<VolumeWrapper>) {
        self.set_volume_wrapper(between)
    }
}

impl World {
    #[deprecated = "renamed to `wait_for_crash`"]
    pub async fn broken(&self) {
        self.wait_for_crash().await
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

impl WorldResolver {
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
