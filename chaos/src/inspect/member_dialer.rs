//! Connects test clients to etcd members, using the client TLS Secret named in the EtcdCluster's status.
//!
//! A real client sees a changed Secret only when the kubelet refreshes the mount. To imitate that delay, the Secret is
//! cached for about as long. So test clients can present outdated certificates, as real clients do.

use std::{sync::Arc, time::Duration};

use etcd_client::Client;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use operator::tls::{CertKeyPair, TlsClient, split_pem_bundle};
use parking_lot::Mutex;
use simulator::net::BoxFuture;
use tokio::time::Instant;

use super::ClientEndpoint;
use crate::world::World;

/// How long a Secret is cached. This is about how often the kubelet refreshes a mounted Secret.
const SECRET_REFRESH_INTERVAL: Duration = Duration::from_secs(90);

struct CachedSecret {
    at: Instant,
    secret: String,
    client: TlsClient,
}

/// Connects to etcd members, with a cached client certificate if the cluster uses TLS.
#[derive(Clone)]
pub struct MemberDialer {
    world: Arc<dyn World>,
    namespace: String,
    cache: Arc<Mutex<Option<CachedSecret>>>,
    /// The client certificate to present instead of the one in the Secret.
    certificate: Arc<Mutex<Option<CertKeyPair>>>,
}

impl MemberDialer {
    pub fn new(world: Arc<dyn World>, namespace: &str) -> Self {
        Self {
            world,
            namespace: namespace.to_owned(),
            cache: Arc::default(),
            certificate: Arc::default(),
        }
    }

    /// Returns a dialer with the same settings that has no cached Secret, and so reads the current one.
    #[must_use]
    pub fn without_cache(&self) -> Self {
        Self { cache: Arc::default(), ..self.clone() }
    }

    /// Clears the cached Secret. Call this when the cluster is replaced by a new one.
    pub fn clear_cache(&self) {
        *self.cache.lock() = None;
    }

    /// Sets a client certificate that replaces the one in the Secret. The Secret still provides the trusted CAs.
    pub fn set_certificate(&self, certificate: Option<CertKeyPair>) {
        let before = std::mem::replace(&mut *self.certificate.lock(), certificate.clone());
        if before != certificate {
            self.clear_cache();
        }
    }

    /// Connects to `host:port`, using TLS if `endpoint` names a client Secret.
    pub fn dial(
        &self,
        endpoint: &ClientEndpoint,
        host: &str,
        port: u16,
    ) -> BoxFuture<Result<Client, String>> {
        let Some(secret) = endpoint.secret.clone() else {
            return self.world.dial(host, port, None);
        };
        let (dialer, name, host) = (self.clone(), endpoint.host.clone(), host.to_owned());
        Box::pin(async move {
            let tls = dialer.load_tls_client(&secret, &name).await?;
            dialer.world.dial(&host, port, Some(&tls)).await
        })
    }

    /// Returns the cached TLS configuration for `secret`, and whether it is still fresh.
    fn cached_tls_client_and_is_fresh(&self, secret: &str) -> Option<(TlsClient, bool)> {
        let cache = self.cache.lock();
        let cache = cache.as_ref().filter(|cache| cache.secret == secret)?;
        Some((cache.client.clone(), cache.at.elapsed() < SECRET_REFRESH_INTERVAL))
    }

    async fn load_tls_client(&self, secret: &str, server_name: &str) -> Result<TlsClient, String> {
        let known = self.cached_tls_client_and_is_fresh(secret);
        if let Some((client, true)) = known {
            return Ok(client);
        }
        let secrets: Api<Secret> = Api::namespaced(self.world.kube(), &self.namespace);
        let found = secrets.get_opt(secret).await.map_err(|it| it.to_string())?;
        let Some(found) = found else {
            // A pod keeps its mounted files when the Secret is deleted.
            let known = known.map(|(client, _)| client);
            return known.ok_or_else(|| format!("the client TLS Secret {secret} does not exist"));
        };
        let text = |key: &str| {
            let bytes = found.data.as_ref().and_then(|data| data.get(key));
            bytes.map_or_else(String::new, |it| String::from_utf8_lossy(&it.0).into_owned())
        };
        let own = self.certificate.lock().clone();
        let own = own
            .unwrap_or_else(|| CertKeyPair { certificate: text("tls.crt"), key: text("tls.key") });
        let client = TlsClient::new(&split_pem_bundle(&text("ca.crt")), Some(&own), server_name);
        let client = client.map_err(|error| error.to_string())?;
        let (at, secret) = (Instant::now(), secret.to_owned());
        *self.cache.lock() = Some(CachedSecret { at, secret, client: client.clone() });
        Ok(client)
    }
}
