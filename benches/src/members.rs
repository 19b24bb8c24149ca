//! A simulated etcd cluster without Kubernetes. `start` returns only once the cluster has a leader.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use etcd_client::{Channel, Client};
use hyper_util::rt::TokioIo;
use simulator::{
    determinism::Simulation,
    etcd::{Disk, LaunchOptions, ProcessHandle, launch},
    net::{HostId, Net, Resolve, connect_by_name},
};
use tonic::transport::Endpoint;
use tower::{
    BoxError, service_fn,
    util::{BoxCloneSyncService, MapErr},
};

pub struct SimulatedCluster {
    net: Arc<dyn Net>,
    client: HostId,
    first: IpAddr,
    _running: Vec<ProcessHandle>,
}

struct NullResolver;

impl Resolve for NullResolver {
    fn resolve(&self, _: &str) -> Vec<IpAddr> {
        Vec::new()
    }
}

impl SimulatedCluster {
    /// Starts `size` members and waits until they have a leader.
    ///
    /// # Panics
    ///
    /// Panics if there is no leader within ten seconds.
    pub async fn start(simulation: &Simulation, size: u16) -> Self {
        let net: Arc<dyn Net> = Arc::new(simulation.net.clone());
        let hosts: Vec<(String, HostId)> = (0..size)
            .map(|number| format!("m{number}"))
            .map(|name| (name.clone(), net.add_host(&name).expect("an address")))
            .collect();
        let peers =
            hosts.iter().map(|(name, host)| format!("{name}=http://{}:2380", net.ip(*host)));
        let peers = peers.collect::<Vec<_>>().join(",");
        let running = hosts.iter().map(|(name, host)| {
            let ip = net.ip(*host);
            let flags = [
                "etcd".to_owned(),
                "--data-dir=/data/etcd".to_owned(),
                format!("--name={name}"),
                format!("--initial-cluster={peers}"),
                format!("--initial-advertise-peer-urls=http://{ip}:2380"),
                format!("--listen-peer-urls=http://{ip}:2380"),
                format!("--listen-client-urls=http://{ip}:2379"),
                format!("--advertise-client-urls=http://{ip}:2379"),
            ];
            let start = LaunchOptions {
                argv: flags.into(),
                env: BTreeMap::new(),
                files: BTreeMap::new(),
                disks: BTreeMap::from([("/data".to_owned(), Disk::new())]),
                version: "3.5.21".parse().expect("a version"),
                seed: u64::from(host.0),
                label: name.clone(),
            };
            let (clock, trace) = (simulation.clock, simulation.trace.clone());
            launch(Arc::clone(&net), Arc::new(NullResolver), *host, clock, trace, start)
        });
        let members = Self {
            _running: running.collect(),
            client: net.add_host("client").expect("an address"),
            first: net.ip(hosts[0].1),
            net,
        };
        let serving = tokio::time::timeout(Duration::from_secs(10), members.client()).await;
        serving.expect("a leader within ten seconds");
        members
    }

    /// Returns a client for the first member, once that member serves linearizable reads.
    pub async fn client(&self) -> Client {
        loop {
            if let Some(client) = self.dial().await {
                return client;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    async fn dial(&self) -> Option<Client> {
        let (net, from) = (Arc::clone(&self.net), self.client);
        let connector = service_fn(move |uri: http::Uri| {
            let net = Arc::clone(&net);
            async move {
                let (host, port) = (uri.host().unwrap_or_default(), uri.port_u16().unwrap_or(80));
                let stream = connect_by_name(net, Arc::new(NullResolver), from, host, port).await;
                stream.map(TokioIo::new)
            }
        });
        let endpoint = Endpoint::from_shared(format!("http://{}:2379", self.first)).ok()?;
        let channel = endpoint.connect_with_connector_lazy(connector);
        let channel = MapErr::new(channel, BoxError::from);
        let channel = Channel::Custom(BoxCloneSyncService::new(channel));
        let mut client = Client::from_channel(channel, None).await.ok()?;
        client.get("ready", None).await.ok()?;
        Some(client)
    }
}
