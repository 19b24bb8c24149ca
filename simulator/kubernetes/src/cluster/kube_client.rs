//! The methods that use the types of this crate's own version of `kube`. Other versions use [`ApiService`] directly.

use std::fmt::Debug;

use kube::{Api, Client};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::timeout;

use super::{ApiService, Cluster, ClusterError, RestartCheck, wait::POLL_INTERVAL};

fn client_for(service: ApiService) -> Client {
    let namespace = service.default_namespace().to_owned();
    Client::new(service, namespace)
}

impl Cluster {
    /// Returns a client for the test's own requests. It has full permissions, and injected faults do not affect it.
    #[must_use]
    pub fn client(&self) -> Client {
        client_for(self.service())
    }

    /// Returns a client for the controller under test. It has full permissions, and injected faults affect it.
    #[must_use]
    pub fn controller_client(&self) -> Client {
        client_for(self.controller_service())
    }

    /// Like [`Cluster::controller_client`], but with only the permissions that RBAC grants to a ServiceAccount. The
    /// client's default namespace is that of the account. Requests fail with 401 while the account does not exist.
    #[must_use]
    pub fn service_account_client(&self, namespace: &str, name: &str) -> Client {
        client_for(self.service_account_service(namespace, name))
    }

    /// Waits until the object `name` exists and meets `condition`, and returns it. Create `api` from
    /// [`Cluster::client`], so that this method's requests do not trigger faults meant for the controller.
    ///
    /// # Errors
    /// On timeout. The error shows the object's last state.
    pub async fn wait_for<K>(
        &self,
        api: &Api<K>,
        name: &str,
        condition: impl Fn(&K) -> bool,
    ) -> Result<K, ClusterError>
    where
        K: Clone + Debug + DeserializeOwned + Serialize,
    {
        let mut changed = self.server.api.lock().subscribe_to_resource_version();
        let mut last = None;
        let waiting = async {
            loop {
                match api.get(name).await {
                    Ok(object) if condition(&object) => return object,
                    other => last = Some(other),
                }
                let _ = timeout(POLL_INTERVAL, changed.changed()).await;
            }
        };
        let result = timeout(self.wait_timeout, waiting).await;
        result.map_err(|_| {
            let state = match &last {
                Some(Ok(object)) => format!("last state:\n{}", format_as_indented_yaml(object)),
                Some(Err(kube::Error::Api(status))) => format!("last error: {}\n", status.message),
                Some(Err(error)) => format!("last error: {error}\n"),
                None => "the API server did not answer\n".to_owned(),
            };
            self.timeout_error(&format!("object {name:?} to meet the condition"), &state)
        })
    }
}

impl<'a> RestartCheck<'a> {
    /// Like [`RestartCheck::with_service`], for a controller that takes a [`Client`].
    pub fn new<F: Future<Output = ()> + 'a>(
        setup: impl AsyncFn(&Cluster) + Send + 'a,
        controller: impl Fn(Client) -> F + Send + 'a,
    ) -> Self {
        Self::with_service(setup, move |service| controller(client_for(service)))
    }
}

/// Formats an object as indented YAML, without `managedFields`.
fn format_as_indented_yaml(object: &impl Serialize) -> String {
    let mut object = serde_json::to_value(object).unwrap_or_default();
    if let Some(metadata) = object.get_mut("metadata").and_then(|it| it.as_object_mut()) {
        metadata.remove("managedFields");
    }
    let yaml = serde_saphyr::to_string(&object).unwrap_or_else(|_| object.to_string());
    yaml.lines().map(|line| format!("  {line}\n")).collect()
}
