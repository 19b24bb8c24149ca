//! A bounded pool of connections to etcd members.
//!
//! Invariants: a connection is tied to one pod UID and IP address.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, timeout};

use super::{
    PodView,
    status_request::{STATUS_TIMEOUT, StatusRequestError},
};
use crate::{
    api::EtcdCluster,
    backend::{CONNECT_TIMEOUT, Dial},
    cluster::{desired::Desired, identity::CLIENT_PORT},
    error::error_chain_to_string,
    etcd::{EtcdCallError, LOGIN_TIMEOUT, LoginOutcome, MemberClient},
    tls::{Certificates, ExternalMemberAccess, TlsClient},
};

/// How long a password login is reused. A token expires, and a change to etcd's users can invalidate it earlier.
const LOGIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(30);

/// Maximum number of pooled connections. Each connection uses 60 KiB of memory, mostly for HTTP/2 buffers. A connection
/// that is dropped from a full pool needs a new handshake on its next use.
const MAX_POOLED_CONNECTIONS: usize = 64;

#[derive(Clone, Copy, Debug)]
pub(crate) enum MemberEndpoint<'a> {
    /// A managed member, reached at its pod's IP address.
    Pod(&'a PodView),
    /// An external member, reached at its client URL.
    Url(&'a str),
}

/// A least-recently-used pool of connections to members, shared between reconciles.
///
/// Connections are keyed by pod UID, so a recreated pod never reuses its predecessor's connection.
#[derive(Clone, Default)]
pub(crate) struct ConnectionPool {
    /// Connections keyed by pod UID, or by URL for external members.
    by_endpoint: Arc<Mutex<BTreeMap<String, PooledConnection>>>,
    tls: Option<TlsClient>,
    /// Whether the cluster's members may also serve clients without TLS.
    may_be_plain: bool,
    /// The DNS suffix (`NAMESPACE.svc.DOMAIN`) for resolving short host names as the cluster's pods would.
    search_domain: Option<String>,
    external: ExternalMemberAccess,
}

struct PooledConnection {
    /// The IP address or URL that was dialled.
    address: String,
    client: MemberClient,
    over_tls: bool,
    used: Instant,
    /// When to log in to etcd again. `None` if the operator never logs in on this connection, for example because that
    /// would expose the password.
    login_due: Option<Instant>,
}

impl ConnectionPool {
    /// Returns a handle to the same pool that uses one cluster's TLS settings. If `allows_plaintext` is true, a failed
    /// TLS connection to a member is retried in plaintext.
    #[must_use]
    pub(crate) fn with_tls(&self, tls: Option<TlsClient>, allows_plaintext: bool) -> Self {
        Self { tls, may_be_plain: allows_plaintext, ..self.clone() }
    }

    /// Returns a handle that shares this pool's connections, but connects with the credentials of `cluster`.
    pub(crate) fn with_cluster_credentials(
        &self,
        cluster: &EtcdCluster,
        desired: &Desired,
        certificates: &Certificates,
    ) -> Self {
        // With authentication enabled, etcd would deny every request on a plaintext connection.
        let authenticates = cluster.status.as_ref().is_some_and(|it| it.join.authentication);
        let may_be_plain = desired.allows_plaintext() && !authenticates;
        let pool = self.with_tls(certificates.client.clone(), may_be_plain);
        Self { external: certificates.external.clone(), ..pool }
    }

    pub(super) fn external_member_credentials(&self) -> &ExternalMemberAccess {
        &self.external
    }

    /// Returns the timeout for a status request to an external member, including time to log in if there is a password.
    pub(super) fn external_member_status_timeout(&self) -> Duration {
        if self.external.login.is_some() { STATUS_TIMEOUT + LOGIN_TIMEOUT } else { STATUS_TIMEOUT }
    }

    /// Returns the TLS clients to try, in order, for the external member at `host`. Each client is paired with a `bool`
    /// that is true if the client uses the credentials from `spec.bootstrap.join`.
    pub(super) fn tls_clients_for_external_member(&self, host: &str) -> Vec<(TlsClient, bool)> {
        let for_host = |tls: &Option<TlsClient>| tls.as_ref()?.for_host(host).ok();
        let joined = for_host(&self.external.tls).map(|it| (it, true));
        // A manually added member may have its own certificate from this cluster's CA, or a copy of this cluster's
        // certificate.
        let own = [for_host(&self.tls), self.tls.clone()].into_iter().flatten();
        joined.into_iter().chain(own.map(|it| (it, false))).collect()
    }

    /// Sets the namespace and domain for resolving short host names, which external members may advertise.
    #[must_use]
    pub(crate) fn with_search_domain(self, namespace: &str, domain: &str) -> Self {
        Self { search_domain: Some(format!("{namespace}.svc.{domain}")), ..self }
    }

    /// Returns the names to try for `host`, in order. A short name is tried in the cluster's namespace, then as given.
    pub(super) fn host_names_to_try(&self, host: &str) -> Vec<String> {
        let is_short = host.parse::<IpAddr>().is_err() && host.matches('.').count() < 2;
        let search_domain = self.search_domain.as_ref().filter(|_| is_short && host != "localhost");
        let full = search_domain.map(|domain| format!("{host}.{domain}"));
        full.into_iter().chain([host.to_owned()]).collect()
    }

    /// Returns the pool key for a URL. The key includes the namespace, on which the meaning of a short host name
    /// depends. It also includes the credentials, because a connection stays authenticated as the user that opened it.
    fn pool_key_for_url(&self, url: &str) -> String {
        let own = self.tls.as_ref().map(TlsClient::server_name).unwrap_or_default();
        let domain = self.search_domain.as_deref().unwrap_or_default();
        [domain, &own, &self.external.fingerprint, url].join(" ")
    }

    /// Returns the pooled connection to the member in `pod`, or dials a new one.
    ///
    /// # Errors
    /// A user-facing message if the pod is unreachable.
    pub(crate) async fn connect_to_pod(
        &self,
        dial: &dyn Dial,
        pod: &PodView,
    ) -> Result<MemberClient, String> {
        let address = pod.ip.as_deref().ok_or("the member's pod has no IP address yet")?;
        if let Some(client) = self.pooled_client(pod, address) {
            return Ok(client);
        }
        let dialled = self.dial_pod_detecting_tls(dial, pod, address);
        let (client, over_tls) = with_connect_timeout(dialled).await??;
        let (address, used) = (address.to_owned(), Instant::now());
        let open =
            PooledConnection { address, client: client.clone(), over_tls, used, login_due: None };
        self.insert_connection(pod.uid.clone(), open);
        Ok(client)
    }

    /// Returns the pooled connection to a managed or external member, or dials a new one.
    ///
    /// # Errors
    /// A user-facing message if the member is unreachable.
    pub(crate) async fn connect(
        &self,
        dial: &dyn Dial,
        endpoint: MemberEndpoint<'_>,
    ) -> Result<MemberClient, String> {
        match endpoint {
            MemberEndpoint::Pod(pod) => self.connect_to_pod(dial, pod).await,
            MemberEndpoint::Url(url) => self.connect_to_url(dial, url).await,
        }
    }

    /// Returns the pooled connection to the member at this client URL, or dials a new one.
    ///
    /// # Errors
    /// A user-facing message if the member is unreachable.
    pub(crate) async fn connect_to_url(
        &self,
        dial: &dyn Dial,
        url: &str,
    ) -> Result<MemberClient, String> {
        match self.connect_and_log_in(dial, url).await? {
            (_, LoginOutcome::Rejected) => Err(StatusRequestError::LoginRejected.to_string()),
            // Without a login, the member may still report its status.
            (client, _) => Ok(client),
        }
    }

    /// Connects to the member at `url`, and logs in with the password if necessary. The outcome is `Admitted` if the
    /// login succeeded or was not needed.
    pub(super) async fn connect_and_log_in(
        &self,
        dial: &dyn Dial,
        url: &str,
    ) -> Result<(MemberClient, LoginOutcome), String> {
        let (key, now) = (self.pool_key_for_url(url), Instant::now());
        let pooled = self.lock().get_mut(&key).map(|open| {
            open.used = now;
            (open.client.clone(), open.login_due)
        });
        let (client, login_due) = match pooled {
            Some(pooled) => pooled,
            None => {
                let open = with_connect_timeout(self.dial_url(dial, url)).await??;
                let dialled = (open.client.clone(), open.login_due);
                self.insert_connection(key.clone(), open);
                dialled
            }
        };
        let is_due = login_due.is_some_and(|due| due <= Instant::now());
        let Some(login) = self.external.login.as_ref().filter(|_| is_due) else {
            return Ok((client, LoginOutcome::Admitted));
        };
        let outcome = client.log_in(&login.username, &login.password).await;
        if outcome == LoginOutcome::Admitted
            && let Some(open) = self.lock().get_mut(&key)
        {
            open.login_due = Some(now + LOGIN_RENEWAL_INTERVAL);
        }
        Ok((client, outcome))
    }

    /// Logs in to the member at `url`, and returns whether its auth token is a JWT rather than a simple token. Returns
    /// `None` if there is no password, or no open connection on which the password may be sent.
    pub(super) async fn member_issues_jwt_tokens(
        &self,
        url: &str,
    ) -> Result<Option<bool>, EtcdCallError> {
        let Some(client) = self.pooled_client_if_login_allowed(url) else { return Ok(None) };
        let Some(login) = &self.external.login else { return Ok(None) };
        client.is_login_token_jwt(&login.username, &login.password).await.map(Some)
    }

    fn pooled_client_if_login_allowed(&self, url: &str) -> Option<MemberClient> {
        let connections = self.lock();
        let open = connections.get(&self.pool_key_for_url(url))?;
        open.login_due.is_some().then(|| open.client.clone())
    }

    async fn dial_url(&self, dial: &dyn Dial, url: &str) -> Result<PooledConnection, String> {
        let (over_tls, host, port) = parse_endpoint(url)?;
        let attempts: Vec<(Option<TlsClient>, bool)> = if over_tls {
            let clients = self.tls_clients_for_external_member(&host).into_iter();
            clients.map(|(tls, is_joined)| (Some(tls), is_joined)).collect()
        } else {
            // If the joined cluster has TLS, a plaintext URL in its member list must not expose the password.
            vec![(None, self.external.tls.is_none())]
        };
        let mut first_error = None;
        for name in self.host_names_to_try(&host) {
            for (tls, may_log_in) in &attempts {
                let dialled = match tls {
                    Some(tls) => dial.dial_tls(&name, port, tls).await,
                    None => dial.dial(&name, port).await,
                };
                match dialled.map(MemberClient::new) {
                    Ok(client) => {
                        let (address, used) = (url.to_owned(), Instant::now());
                        let login_due = may_log_in.then_some(used);
                        return Ok(PooledConnection { address, client, over_tls, used, login_due });
                    }
                    Err(error) => first_error = first_error.or(Some(error)),
                }
            }
        }
        Err(match first_error {
            Some(error) => format!("cannot connect: {}", error_chain_to_string(&error)),
            None => "the endpoint uses TLS, and the operator has no certificate for it".to_owned(),
        })
    }

    /// Connects to the member in `pod`, and returns `(client, uses_tls)`.
    ///
    /// May try both TLS and plaintext, because the pod spec does not reliably say which one the member serves. A
    /// restarted container may have loaded an older or newer etcd configuration.
    async fn dial_pod_detecting_tls(
        &self,
        dial: &dyn Dial,
        pod: &PodView,
        address: &str,
    ) -> Result<(MemberClient, bool), String> {
        let describe = |error| format!("cannot connect: {}", error_chain_to_string(&error));
        let secure = async || {
            let tls = self.tls.as_ref().ok_or("the operator has no client certificate")?;
            let dialled = dial.dial_tls(address, CLIENT_PORT, tls).await;
            dialled.map(MemberClient::new).map_err(describe)
        };
        let plain = async || {
            let dialled = dial.dial(address, CLIENT_PORT).await;
            dialled.map(MemberClient::new).map_err(describe)
        };
        if pod.tls.is_some() {
            return match secure().await {
                Err(_) if self.tls.is_some() && self.may_be_plain => Ok((plain().await?, false)),
                dialled => Ok((dialled?, true)),
            };
        }
        let client = plain().await?;
        // A plaintext dial succeeds even on a TLS port, so only a request reveals the mismatch.
        if self.tls.is_some()
            && matches!(client.status().await, Err(EtcdCallError::Unreachable(_)))
            && let Ok(client) = secure().await
        {
            return Ok((client, true));
        }
        Ok((client, false))
    }

    /// Whether the operator had to connect to the member over TLS, even though the pod's spec has no TLS settings.
    pub(super) fn is_unexpectedly_connected_over_tls(&self, pod: &PodView) -> bool {
        let open = self.lock();
        pod.tls.is_none() && open.get(&pod.uid).is_some_and(|open| open.over_tls)
    }

    fn pooled_client(&self, pod: &PodView, address: &str) -> Option<MemberClient> {
        let mut connections = self.lock();
        let open = connections.get_mut(&pod.uid)?;
        open.used = Instant::now();
        (open.address == address).then(|| open.client.clone())
    }

    fn insert_connection(&self, key: String, connection: PooledConnection) {
        let mut connections = self.lock();
        connections.insert(key, connection);
        if connections.len() > MAX_POOLED_CONNECTIONS {
            let unused = connections.iter().min_by_key(|(_, connection)| connection.used);
            let unused = unused.map(|(key, _)| key.clone());
            unused.and_then(|key| connections.remove(&key));
        }
    }

    /// Drops the connection to a pod after a failure, so that the next use dials again.
    pub(crate) fn evict_pod_connection(&self, pod: &PodView) {
        self.lock().remove(&pod.uid);
    }

    pub(super) fn evict_connection_to_url(&self, url: &str) {
        self.lock().remove(&self.pool_key_for_url(url));
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, PooledConnection>> {
        self.by_endpoint.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn with_connect_timeout<T>(connecting: impl Future<Output = T>) -> Result<T, String> {
    let result = timeout(CONNECT_TIMEOUT, connecting).await;
    result.map_err(|_| format!("connection timed out after {CONNECT_TIMEOUT:?}"))
}

pub(super) fn parse_endpoint(url: &str) -> Result<(bool, String, u16), String> {
    let wrong =
        || format!("{url:?} is not a valid etcd endpoint: use the form http://etcd.shop.svc:2379");
    let parsed: http::Uri = url.trim().parse().map_err(|_| wrong())?;
    let is_secure = match parsed.scheme_str() {
        Some("http") => false,
        Some("https") => true,
        _ => return Err(wrong()),
    };
    let host = parsed.host().ok_or_else(wrong)?.trim_matches(['[', ']']);
    Ok((is_secure, host.to_owned(), parsed.port_u16().ok_or_else(wrong)?))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use etcd_client::{Channel, Client, Error};
    use tonic::transport::Endpoint;

    use jiff::Timestamp;

    use super::*;
    use crate::{api::TlsMode, backend::BoxFuture, tls::ClusterCas};

    /// Mock dialer that counts dials and returns lazily connecting clients.
    #[derive(Default)]
    struct CountingDialer(AtomicUsize);

    impl Dial for CountingDialer {
        fn dial(&self, _: &str, _: u16) -> BoxFuture<'_, Result<Client, Error>> {
            self.0.fetch_add(1, Ordering::Relaxed);
            let channel = Endpoint::from_static("http://127.0.0.1:1").connect_lazy();
            Box::pin(Client::from_channel(Channel::Tonic(channel), None))
        }
    }

    fn test_pod(number: usize) -> PodView {
        let ip = Some("127.0.0.1".to_owned());
        PodView { uid: format!("pod {number}"), ip, ..PodView::default() }
    }

    fn tls_client() -> TlsClient {
        let signers = ClusterCas::new("demo", Timestamp::UNIX_EPOCH).expect("authorities");
        TlsClient::new(&[signers.clients.current.certificate], None, "demo.n.svc")
            .expect("a client")
    }

    /// The container has restarted with the configuration of the next pod template.
    #[tokio::test]
    async fn tls_pod_falls_back_to_plaintext_only_if_allowed() {
        let tls = tls_client();
        let mut pod = test_pod(0);
        pod.tls = Some(TlsMode::Required);
        let answers = async |may_be_plain| {
            let connections = ConnectionPool::default().with_tls(Some(tls.clone()), may_be_plain);
            connections.connect_to_pod(&CountingDialer::default(), &pod).await.is_ok()
        };
        assert!(answers(true).await);
        assert!(!answers(false).await, "no plaintext fallback when TLS is required");
    }

    /// Mock dialer for a member that accepts only TLS.
    struct TlsOnlyDialer;

    impl Dial for TlsOnlyDialer {
        fn dial(&self, _: &str, _: u16) -> BoxFuture<'_, Result<Client, Error>> {
            Box::pin(async { CountingDialer::default().dial("", 0).await })
        }

        fn dial_tls(
            &self,
            host: &str,
            port: u16,
            _: &TlsClient,
        ) -> BoxFuture<'_, Result<Client, Error>> {
            self.dial(host, port)
        }
    }

    #[tokio::test]
    async fn plaintext_pod_that_requires_tls_is_detected() {
        let tls = tls_client();
        let connections = ConnectionPool::default().with_tls(Some(tls), true);
        let (locked, open) = (test_pod(0), test_pod(1));
        assert!(connections.connect_to_pod(&TlsOnlyDialer, &locked).await.is_ok());
        assert!(connections.is_unexpectedly_connected_over_tls(&locked));
        assert!(connections.connect_to_pod(&CountingDialer::default(), &open).await.is_ok());
        assert!(!connections.is_unexpectedly_connected_over_tls(&open));
    }

    #[tokio::test(start_paused = true)]
    async fn least_recently_used_connection_is_evicted() {
        let (connections, dial) = (ConnectionPool::default(), CountingDialer::default());
        let connect = async |number| {
            tokio::time::advance(std::time::Duration::from_secs(1)).await;
            connections.connect_to_pod(&dial, &test_pod(number)).await.unwrap();
            dial.0.load(Ordering::Relaxed)
        };
        for number in 0..MAX_POOLED_CONNECTIONS {
            connect(number).await;
        }
        assert_eq!(connect(0).await, MAX_POOLED_CONNECTIONS, "known");
        let dials = connect(MAX_POOLED_CONNECTIONS).await;
        assert_eq!(dials, MAX_POOLED_CONNECTIONS + 1, "exceeds the pool size");
        assert_eq!(connect(0).await, MAX_POOLED_CONNECTIONS + 1, "recently used, so still pooled");
        assert_eq!(connect(1).await, MAX_POOLED_CONNECTIONS + 2, "evicted, so dialled again");
    }
}
