//! The HTTP client for backup stores. Adds timeouts and classifies errors as retryable or permanent.
//!
//! Invariants: every request ends with a response or an error, even if the server goes silent.

use std::{
    collections::BTreeMap,
    fmt, fs, io,
    pin::Pin,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, ready},
    time::Duration,
};

use async_trait::async_trait;
use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::{
    client::legacy::{
        self, Client,
        connect::{Connect, HttpConnector},
    },
    rt::{TokioExecutor, TokioTimer},
};
use object_store::{
    ClientOptions,
    client::{
        self, HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse,
        HttpResponseBody, HttpService,
    },
};
use rustls::CertificateError;
use tokio::time::{Instant, Sleep, sleep, timeout};

use super::{
    http_error::HttpClientError,
    proxy::{ProxyConnector, ProxyRules},
    trust,
};
use crate::{api::STORE_CA_FILE_ENV_VAR, backend::CONNECT_TIMEOUT, error::error_chain_to_string};

/// How long to wait for a response after starting a request. Long enough to upload one part on a slow link.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
const BODY_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// If the store has never responded and DNS lookups have failed for this long, the host name is assumed to be wrong.
const DNS_FAILURE_TIMEOUT: Duration = Duration::from_secs(30);

#[must_use]
pub fn http_client<C>(connector: C) -> HttpClient
where
    C: Connect + Clone + Send + Sync + 'static,
{
    client_with_timeouts(connector, None)
}

fn client_with_timeouts<C>(connector: C, proxies: Option<ProxyRules>) -> HttpClient
where
    C: Connect + Clone + Send + Sync + 'static,
{
    let mut builder = Client::builder(TokioExecutor::new());
    let client = builder.pool_timer(TokioTimer::new()).build::<_, HttpRequestBody>(connector);
    let (has_answered, unknown_since) = (AtomicBool::new(false), OnceLock::new());
    HttpClient::new(HttpClientWithTimeouts { client, proxies, has_answered, unknown_since })
}

/// Builds the production HTTP client for backup stores. Proxy settings come from the environment `variables`. For
/// `https` URLs, the client trusts three sets of CAs: Mozilla's roots, the system's roots (which `SSL_CERT_FILE`
/// replaces if set), and the CAs in the store's Secret.
pub fn production_http_client(
    variables: &BTreeMap<String, String>,
) -> Result<HttpClient, HttpClientError> {
    let proxies = ProxyRules::new(variables)?;
    let store_ca = match variables.get(STORE_CA_FILE_ENV_VAR).map(fs::read) {
        Some(Ok(store_ca)) => store_ca,
        // The Secret has no `ca.crt` key.
        Some(Err(error)) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Some(Err(error)) => return Err(HttpClientError::Unreadable(error)),
        None => Vec::new(),
    };
    let config = trust::tls_client_config_for_store(&store_ca)?;
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_connect_timeout(Some(CONNECT_TIMEOUT * 2));
    let with_tls = || {
        HttpsConnectorBuilder::new().with_tls_config(config.clone()).https_or_http().enable_http1()
    };
    let tls = with_tls().wrap_connector(tcp.clone());
    let connector = ProxyConnector { proxies: proxies.clone(), tcp, tls };
    Ok(client_with_timeouts(with_tls().wrap_connector(connector), Some(proxies)))
}

/// An `object_store` connector that always returns the same existing client.
#[derive(Clone, Debug)]
pub(super) struct SharedClientConnector(pub(super) HttpClient);

impl client::HttpConnector for SharedClientConnector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.0.clone())
    }
}

struct HttpClientWithTimeouts<C> {
    client: Client<C, HttpRequestBody>,
    proxies: Option<ProxyRules>,
    has_answered: AtomicBool,
    unknown_since: OnceLock<Instant>,
}

impl<C> fmt::Debug for HttpClientWithTimeouts<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Bounded")
    }
}

#[async_trait]
impl<C> HttpService for HttpClientWithTimeouts<C>
where
    C: Connect + Clone + Send + Sync + 'static,
{
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        if let Some(proxies) = &self.proxies {
            proxies.add_proxy_headers(&mut request);
        }
        let response = timeout(RESPONSE_TIMEOUT, self.client.request(request)).await;
        let response =
            response.map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))?;
        let response = response.map_err(|error| self.classify_error(error))?;
        self.has_answered.store(true, Ordering::Relaxed);
        Ok(response.map(|body| HttpResponseBody::new(IdleTimeoutBody::new(body))))
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the store's certificate is not signed by a trusted CA. Put the CA certificate in the store's \
     Secret under the key ca.crt. The connection failed with"
)]
struct UntrustedCertificate(#[source] legacy::Error);

impl<C> HttpClientWithTimeouts<C> {
    /// Converts `error` to an `HttpError`, whose kind decides whether the request is retried.
    ///
    /// For TLS errors and persistent DNS failures, it matters whether the store has ever responded:
    /// - If it has not, they suggest a misconfiguration and are not retried.
    /// - If it has, they are retried. For example, a restarting proxy may briefly serve the wrong certificate.
    fn classify_error(&self, error: legacy::Error) -> HttpError {
        let tls_error = trust::find_tls_error(&error);
        let untrusted = rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let is_untrusted = tls_error == Some(&untrusted);
        let is_misconfigured = tls_error.is_some() || self.is_persistent_dns_failure(&error);
        let kind = if is_misconfigured && !self.has_answered.load(Ordering::Relaxed) {
            HttpErrorKind::Unknown
        } else if error.is_connect() {
            HttpErrorKind::Connect
        } else {
            HttpErrorKind::Interrupted
        };
        if is_untrusted {
            return HttpError::new(kind, UntrustedCertificate(error));
        }
        HttpError::new(kind, error)
    }

    /// Whether `error` is a DNS failure, and the first DNS failure occurred more than `DNS_FAILURE_TIMEOUT` ago.
    fn is_persistent_dns_failure(&self, error: &legacy::Error) -> bool {
        // hyper's connector has no error type for DNS failures, so match its message.
        error.is_connect()
            && error_chain_to_string(error).contains("dns error")
            && self.unknown_since.get_or_init(Instant::now).elapsed() > DNS_FAILURE_TIMEOUT
    }
}

struct IdleTimeoutBody {
    body: Incoming,
    idle_timer: Pin<Box<Sleep>>,
}

impl IdleTimeoutBody {
    fn new(body: Incoming) -> Self {
        Self { body, idle_timer: Box::pin(sleep(BODY_IDLE_TIMEOUT)) }
    }
}

#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the store sent nothing for {BODY_IDLE_TIMEOUT:?}")]
struct ResponseStalled;

impl Body for IdleTimeoutBody {
    type Data = Bytes;
    type Error = HttpError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, HttpError>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) {
            self.idle_timer.as_mut().reset(Instant::now() + BODY_IDLE_TIMEOUT);
            let interrupted = |error| HttpError::new(HttpErrorKind::Interrupted, error);
            return Poll::Ready(frame.map(|frame| frame.map_err(interrupted)));
        }
        ready!(self.idle_timer.as_mut().poll(context));
        Poll::Ready(Some(Err(HttpError::new(HttpErrorKind::Timeout, ResponseStalled))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
