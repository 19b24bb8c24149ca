//! Connects clients to the endpoint in the cluster's status. [`MemberDialer`] handles the certificates.

use std::{sync::Arc, time::Duration};

use chaos::{
    inspect::{ClientEndpoint, MemberDialer},
    traffic::Connector,
    world::World,
};
use etcd_client::Client;
use operator::tls::CertKeyPair;
use parking_lot::Mutex;
use simulator::net::BoxFuture;
use tokio::time::timeout;

pub(super) const CLIENT_PORT: u16 = 2379;

/// Connects test clients to the etcd endpoint that the EtcdCluster's status last reported.
pub(super) struct EtcdEndpointConnector {
    dialer: MemberDialer,
    /// Connects to members with an EtcdUser's client certificate, instead of the cluster's own client Secret.
    app_dialer: MemberDialer,
    reported: Mutex<Option<ClientEndpoint>>,
    /// The endpoint of the etcd members that the operator does not manage. Clients use it if the EtcdCluster does not
    /// answer.
    external: Mutex<Option<ClientEndpoint>>,
    external_dialer: MemberDialer,
    /// The user name and password with which clients log in.
    login: Mutex<Option<(String, String)>>,
}

/// How long a test client may take to connect to the EtcdCluster and read one key, to check that the cluster serves
/// requests. If the check fails, the client falls back to the etcd members that the operator does not manage.
const ENDPOINT_PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The timeout for logging in to etcd on a new connection.
///
/// Without quorum, a login hangs. Giving up early leaves the caller time to send a status request, which works without
/// quorum.
const LOGIN_TIMEOUT: Duration = Duration::from_millis(700);

const NO_ENDPOINT_ERROR: &str = "the EtcdCluster status has no client endpoint yet";

pub(super) type DialFuture = BoxFuture<Result<Client, String>>;

impl EtcdEndpointConnector {
    pub(super) fn new(world: Arc<dyn World>, namespace: &str) -> Self {
        Self {
            dialer: MemberDialer::new(Arc::clone(&world), namespace),
            external_dialer: MemberDialer::new(Arc::clone(&world), namespace),
            login: Mutex::default(),
            app_dialer: MemberDialer::new(world, namespace),
            reported: Mutex::default(),
            external: Mutex::default(),
        }
    }

    pub(super) fn set_cluster_endpoint(&self, endpoint: Option<ClientEndpoint>) {
        if endpoint.is_none() {
            self.dialer.clear_cache();
        }
        *self.reported.lock() = endpoint;
    }

    pub(super) fn forget_cached_client_secret(&self) {
        self.dialer.clear_cache();
    }

    pub(super) fn set_external_endpoint(&self, endpoint: ClientEndpoint) {
        *self.external.lock() = Some(endpoint);
    }

    /// Makes clients present `certificate` to the EtcdCluster, instead of the one in its client Secret.
    pub(super) fn set_client_certificate(&self, certificate: Option<CertKeyPair>) {
        self.dialer.set_certificate(certificate);
    }

    pub(super) fn set_login(&self, login: (String, String)) {
        *self.login.lock() = Some(login);
    }

    pub(super) fn has_login(&self) -> bool {
        self.login.lock().is_some()
    }

    /// Wraps a connection attempt so that it also logs in to etcd, if a user name and password are set.
    fn with_login(&self, connection_attempt: DialFuture) -> DialFuture {
        let Some(login) = self.login.lock().clone() else { return connection_attempt };
        Box::pin(async move {
            let mut client = connection_attempt.await?;
            // A learner, or a cluster without authentication, rejects the login. Requests show whether that matters.
            let _ = timeout(LOGIN_TIMEOUT, client.update_user(Some(login))).await;
            Ok(client)
        })
    }

    pub(super) fn has_external_endpoint(&self) -> bool {
        self.external.lock().is_some()
    }

    pub(super) async fn connect_with_secret(&self, secret: &str) -> Result<Client, String> {
        let endpoint = self.reported.lock().clone().ok_or(NO_ENDPOINT_ERROR)?;
        let endpoint = ClientEndpoint { secret: Some(secret.to_owned()), ..endpoint };
        self.app_dialer.dial(&endpoint, &endpoint.host, endpoint.port).await
    }

    pub(super) fn dial_member(&self, address: &str) -> DialFuture {
        let reported = self.reported.lock().clone();
        let endpoint = reported.unwrap_or_else(|| ClientEndpoint {
            host: address.to_owned(),
            port: CLIENT_PORT,
            secret: None,
        });
        self.with_login(self.dialer.dial(&endpoint, address, CLIENT_PORT))
    }

    /// Connects with the client Secret as it is now, and not as the test clients have cached it. `None` without TLS.
    pub(super) fn dial_member_with_current_secret(&self, address: &str) -> Option<DialFuture> {
        let endpoint = self.reported.lock().clone().filter(|it| it.secret.is_some())?;
        Some(self.with_login(self.dialer.without_cache().dial(&endpoint, address, CLIENT_PORT)))
    }

    /// Connects without TLS, although the status reports it. `None` if it does not.
    pub(super) fn dial_member_without_tls(&self, address: &str) -> Option<DialFuture> {
        let endpoint = self.reported.lock().clone().filter(|it| it.secret.is_some())?;
        let endpoint = ClientEndpoint { secret: None, ..endpoint };
        Some(self.with_login(self.dialer.dial(&endpoint, address, CLIENT_PORT)))
    }

    pub(super) fn dial_external_member(&self, address: &str) -> DialFuture {
        let Some(endpoint) = self.external.lock().clone() else { return self.dial_member(address) };
        self.with_login(self.external_dialer.dial(&endpoint, address, CLIENT_PORT))
    }
}

impl Connector for EtcdEndpointConnector {
    fn open(&self, _client: u32) -> DialFuture {
        let dial = |dialer: &MemberDialer, endpoint: ClientEndpoint| {
            self.with_login(dialer.dial(&endpoint, &endpoint.host, endpoint.port))
        };
        let (reported, external) = (self.reported.lock().clone(), self.external.lock().clone());
        let reported = reported.map(|it| dial(&self.dialer, it));
        match (reported, external.map(|it| dial(&self.external_dialer, it))) {
            (Some(dialled), None) | (None, Some(dialled)) => dialled,
            (Some(first), Some(second)) => Box::pin(async move {
                match connect_and_try_read(first).await {
                    Some(client) => Ok(client),
                    None => second.await,
                }
            }),
            (None, None) => Box::pin(async { Err(NO_ENDPOINT_ERROR.to_owned()) }),
        }
    }

    fn has_fallback_endpoint(&self) -> bool {
        self.has_external_endpoint()
    }
}

/// Connects to etcd and tries one read. Returns the client if both succeed within `ENDPOINT_PROBE_TIMEOUT`.
async fn connect_and_try_read(connection_attempt: DialFuture) -> Option<Client> {
    let probe = async {
        let mut client = connection_attempt.await.ok()?;
        client.get("scenarios/serving", None).await.ok()?;
        Some(client)
    };
    timeout(ENDPOINT_PROBE_TIMEOUT, probe).await.ok().flatten()
}
