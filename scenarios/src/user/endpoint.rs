//! Connects clients to the endpoint in the cluster's status. [`Keys`] handles the certificates.

use std::{sync::Arc, time::Duration};

use chaos::traffic::Door;
use etcd_client::Client;
use parking_lot::Mutex;
use simulator::net::BoxFuture;
use tokio::time::timeout;

use super::members::CLIENT_PORT;
use crate::{
    kubectl::{Keys, WayIn},
    world::World,
};

/// The client endpoint that the EtcdCluster's status last reported.
pub(super) struct Endpoint {
    keys: Keys,
    /// TLS credentials of an application that has its own certificate.
    others: Keys,
    told: Mutex<Option<WayIn>>,
    /// The endpoint of the external members, which clients use as a fallback.
    elsewhere: Mutex<Option<WayIn>>,
}

/// How long to wait for the cluster's endpoint to serve a read before falling back to the external members.
const SERVES_WITHIN: Duration = Duration::from_secs(1);

impl Endpoint {
    pub(super) fn new(world: Arc<dyn World>, namespace: &str) -> Self {
        Self {
            keys: Keys::new(Arc::clone(&world), namespace),
            others: Keys::new(world, namespace),
            told: Mutex::default(),
            elsewhere: Mutex::default(),
        }
    }

    pub(super) fn tell(&self, endpoint: Option<WayIn>) {
        if endpoint.is_none() {
            self.keys.forget();
        }
        *self.told.lock() = endpoint;
    }

    /// Makes the next connection read the client Secret again.
    pub(super) fn reload_secret(&self) {
        self.keys.forget();
    }

    pub(super) fn also_at(&self, way: WayIn) {
        *self.elsewhere.lock() = Some(way);
    }

    pub(super) fn is_also_elsewhere(&self) -> bool {
        self.elsewhere.lock().is_some()
    }

    /// Connects to the client endpoint with the certificate in `secret`.
    pub(super) async fn open_with(&self, secret: &str) -> Result<Client, String> {
        let told = self.told.lock().clone();
        let way = told.ok_or("the status has no client endpoint yet")?;
        let way = WayIn { secret: Some(secret.to_owned()), ..way };
        self.others.dial(&way, &way.host, way.port).await
    }

    /// Connects to one member by its address.
    pub(super) fn dial_member(&self, address: &str) -> BoxFuture<Result<Client, String>> {
        let told = self.told.lock().clone();
        let way = told.unwrap_or_else(|| WayIn {
            host: address.to_owned(),
            port: CLIENT_PORT,
            secret: None,
        });
        self.keys.dial(&way, address, CLIENT_PORT)
    }
}

impl Door for Endpoint {
    fn open(&self, _client: u32) -> BoxFuture<Result<Client, String>> {
        let told = self.told.lock().clone();
        let told = told.map(|way| self.keys.dial(&way, &way.host, way.port));
        let elsewhere = self.elsewhere.lock().clone();
        let elsewhere = elsewhere.map(|way| self.keys.dial(&way, &way.host, way.port));
        match (told, elsewhere) {
            (Some(dialled), None) | (None, Some(dialled)) => dialled,
            (Some(first), Some(second)) => Box::pin(async move {
                match serving(first).await {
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
async fn serving(dialled: BoxFuture<Result<Client, String>>) -> Option<Client> {
    let asked = async {
        let mut client = dialled.await.ok()?;
        client.get("scenarios/serving", None).await.ok()?;
        Some(client)
    };
    timeout(SERVES_WITHIN, asked).await.ok().flatten()
}
