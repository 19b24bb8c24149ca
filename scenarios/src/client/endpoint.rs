//! Connects clients to the endpoint in the cluster's status. [`Keys`] handles the certificates.

use std::{sync::Arc, time::Duration};

use chaos::{
    inspect::{ClientEndpoint, MemberDialer},
    traffic::Connector,
    world::World,
};
use etcd_client::Client;
use parking_lot::Mutex;
use simulator::net::BoxFuture;
use tokio::time::timeout;

pub(super) const CLIENT_PORT: u16 = 2379;

/// The client endpoint that the EtcdCluster's status last reported.
pub(super) struct Endpoint {
    keys: MemberDialer,
    /// TLS credentials of an application that has its own certificate.
    others: MemberDialer,
    told: Mutex<Option<ClientEndpoint>>,
    /// The endpoint of the external members, which clients use as a fallback.
    elsewhere: Mutex<Option<ClientEndpoint>>,
}

/// How long to wait for the cluster's endpoint to serve a read before falling back to the external members.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

impl Endpoint {
    pub(super) fn new(world: Arc<dyn World>, namespace: &str) -> Self {
        Self {
            keys: MemberDialer::new(Arc::clone(&world), namespace),
            others: MemberDialer::new(world, namespace),
            told: Mutex::default(),
            elsewhere: Mutex::default(),
        }
    }

    pub(super) fn set_cluster_endpoint(&self, endpoint: Option<ClientEndpoint>) {
        if endpoint.is_none() {
            self.keys.clear_cache();
        }
        *self.told.lock() = endpoint;
    }

    /// Makes the next connection read the client Secret again.
    pub(super) fn reload_secret(&self) {
        self.keys.clear_cache();
    }

    pub(super) fn set_external_endpoint(&self, way: ClientEndpoint) {
        *self.elsewhere.lock() = Some(way);
    }

    pub(super) fn has_external_endpoint(&self) -> bool {
        self.elsewhere.lock().is_some()
    }

    /// Connects to the client endpoint with the certificate in `secret`.
    pub(super) async fn connect_with_secret(&self, secret: &str) -> Result<Client, String> {
        let told = self.told.lock().clone();
        let way = told.ok_or("the status has no client endpoint yet")?;
        let way = ClientEndpoint { secret: Some(secret.to_owned()), ..way };
        self.others.dial(&way, &way.host, way.port).await
    }

    /// Connects to one member by its address.
    pub(super) fn dial_member(&self, address: &str) -> BoxFuture<Result<Client, String>> {
        let told = self.told.lock().clone();
        let way = told.unwrap_or_else(|| ClientEndpoint {
            host: address.to_owned(),
            port: CLIENT_PORT,
            secret: None,
        });
        self.keys.dial(&way, address, CLIENT_PORT)
    }
}

impl Connector for Endpoint {
    fn open(&self, _client: u32) -> BoxFuture<Result<Client, String>> {
        let told = self.told.lock().clone();
        let told = told.map(|way| self.keys.dial(&way, &way.host, way.port));
        let elsewhere = self.elsewhere.lock().clone();
        let elsewhere = elsewhere.map(|way| self.keys.dial(&way, &way.host, way.port));
        match (told, elsewhere) {
            (Some(dialled), None) | (None, Some(dialled)) => dialled,
            (Some(first), Some(second)) => Box::pin(async move {
                match client_if_serving(first).await {
                    Some(client) => Ok(client),
                    None => second.await,
                }
            }),
            (None, None) => {
                Box::pin(async { Err("the status has no client endpoint yet".to_owned()) })
            }
        }
    }
}

/// Returns the client if its endpoint serves a read in time.
async fn client_if_serving(dialled: BoxFuture<Result<Client, String>>) -> Option<Client> {
    let asked = async {
        let mut client = dialled.await.ok()?;
        client.get("scenarios/serving", None).await.ok()?;
        Some(client)
    };
    timeout(PROBE_TIMEOUT, asked).await.ok().flatten()
}
