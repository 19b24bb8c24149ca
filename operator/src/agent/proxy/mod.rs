//! Connects to a backup store directly, or through the HTTP, HTTPS or SOCKS5 proxy set in the environment.

use std::{
    collections::BTreeMap,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use http::{
    HeaderValue, Uri,
    header::{CONNECTION, PROXY_AUTHORIZATION},
    uri::{InvalidUri, Scheme},
};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::{
    client::{
        legacy::connect::{
            Connected, Connection, HttpConnector,
            proxy::{SocksV5, Tunnel},
        },
        proxy::matcher::{Intercept, Matcher},
    },
    rt::TokioIo,
};
use object_store::client::HttpRequest;
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt};

use crate::api::STORE_PROXY_ENV_VAR;

/// The environment variables that configure proxies. Their lowercase forms are accepted too.
const PROXY_ENV_VARS: [&str; 4] = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "NO_PROXY"];

/// The addresses of the EKS Pod Identity agent. They are node-local, so no proxy can reach them.
const EKS_POD_IDENTITY_HOSTS: &str = "169.254.170.23,fd00:ec2::23";

/// Returns the proxy variables in `environment`, such as `HTTPS_PROXY`. Credentials are removed from the URLs, so that
/// the result is safe to pass to pods in any namespace.
#[must_use]
pub fn proxy_variables(
    environment: impl IntoIterator<Item = (String, String)>,
) -> BTreeMap<String, String> {
    let of_proxies = |name: &str| PROXY_ENV_VARS.iter().any(|it| name.eq_ignore_ascii_case(it));
    let named = environment.into_iter().filter(|(name, _)| of_proxies(name));
    named.map(|(name, value)| (name, strip_proxy_credentials(value))).collect()
}

fn strip_proxy_credentials(proxy: String) -> String {
    let Some((before, host)) = proxy.rsplit_once('@') else { return proxy };
    match before.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://{host}"),
        None => host.to_owned(),
    }
}

/// Percent-encodes the URL delimiters in a proxy's user name and password. hyper would otherwise take part of the
/// password for the host name, which appears in error messages.
fn escape_proxy_credentials(proxy: String) -> String {
    let Some((before, host)) = proxy.rsplit_once('@') else { return proxy };
    let (scheme, login) = before.split_once("://").unwrap_or(("http", before));
    let login =
        login.replace('@', "%40").replace('#', "%23").replace('/', "%2F").replace('?', "%3F");
    format!("{scheme}://{login}@{host}")
}

#[derive(Clone, Debug)]
pub(super) struct ProxyRules(Arc<Matcher>);

impl ProxyRules {
    /// Parses the proxy variables, following curl's conventions.
    ///
    /// # Errors
    /// Fails if a variable is not a valid proxy URL. Skipping the proxy instead would cause hard-to-diagnose timeouts.
    pub(super) fn new(variables: &BTreeMap<String, String>) -> Result<Self, InvalidProxyUrlError> {
        let value = |name: &str| {
            let set = variables.get(name).or_else(|| variables.get(&name.to_lowercase()));
            set.map(|it| it.trim().to_owned()).unwrap_or_default()
        };
        let proxy = |name: &'static str| {
            let value = escape_proxy_credentials(value(name));
            if !value.is_empty() {
                check_proxy_url(name, &value)?;
            }
            Ok(value)
        };
        let of_store = proxy(STORE_PROXY_ENV_VAR)?;
        let rules = Matcher::builder();
        let rules = if of_store.is_empty() {
            // Go programs, such as the kubelet, also accept `*.example.org`.
            let direct =
                format!("{},{EKS_POD_IDENTITY_HOSTS}", value("NO_PROXY").replace("*.", "."));
            let rules = rules.all(proxy("ALL_PROXY")?).no(direct);
            rules.https(proxy("HTTPS_PROXY")?).http(proxy("HTTP_PROXY")?)
        } else {
            rules.all(of_store).no(EKS_POD_IDENTITY_HOSTS)
        };
        Ok(Self(Arc::new(rules.build_lossy())))
    }

    /// Adds the proxy headers to a plain HTTP request that goes through a proxy. HTTPS requests are tunneled instead.
    pub(super) fn add_proxy_headers(&self, request: &mut HttpRequest) {
        let is_plain = request.uri().scheme() == Some(&Scheme::HTTP);
        let Some(via) = is_plain.then(|| self.0.intercept(request.uri())).flatten() else { return };
        // Some proxies (tinyproxy) silently serve only one request per connection and let the next one hang.
        let headers = request.headers_mut();
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        if let Some(authorization) = via.basic_auth() {
            headers.insert(PROXY_AUTHORIZATION, authorization.clone());
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum InvalidProxyUrlError {
    /// The named proxy environment variable does not hold a valid URL.
    #[error(
        "environment variable {0} is not a valid proxy URL (such as http://proxy.example.org:3128)"
    )]
    NoAddress(&'static str, #[source] InvalidUri),
    #[error(
        "environment variable {0} has the unsupported proxy scheme {1}: use http, https or socks5"
    )]
    Scheme(&'static str, String),
}

fn check_proxy_url(name: &'static str, value: &str) -> Result<(), InvalidProxyUrlError> {
    let uri: Uri =
        value.parse().map_err(|invalid| InvalidProxyUrlError::NoAddress(name, invalid))?;
    match uri.scheme_str() {
        None | Some("http" | "https" | "socks5" | "socks5h") => Ok(()),
        Some(other) => Err(InvalidProxyUrlError::Scheme(name, other.to_owned())),
    }
}

/// The connection through a proxy failed. `proxy` contains no password.
#[derive(Debug, thiserror::Error)]
#[error("failed to connect through the proxy {proxy}")]
struct ProxyConnectError {
    proxy: Uri,
    source: BoxError,
}

#[derive(Clone)]
pub(super) struct ProxyConnector {
    pub(super) proxies: ProxyRules,
    pub(super) tcp: HttpConnector,
    /// Connects to an HTTP proxy, over TLS if the URL of the proxy is `https`.
    pub(super) tls: HttpsConnector<HttpConnector>,
}

type MaybeTlsStream = MaybeHttpsStream<TokioIo<TcpStream>>;

impl ProxyConnector {
    async fn connect(self, destination: Uri) -> Result<ObjectStoreConnection, BoxError> {
        let Some(via) = self.proxies.0.intercept(&destination) else {
            let stream = self.tcp.oneshot(destination).await?;
            return Ok(ObjectStoreConnection::without_proxy_forwarding(stream.into()));
        };
        let proxy = via.uri().clone();
        let connected = self.connect_via_proxy(&via, destination).await;
        connected.map_err(|source| ProxyConnectError { proxy, source }.into())
    }

    async fn connect_via_proxy(
        self,
        via: &Intercept,
        destination: Uri,
    ) -> Result<ObjectStoreConnection, BoxError> {
        let proxy = via.uri().clone();
        if proxy.scheme_str().is_some_and(|it| it.starts_with("socks")) {
            let mut socks = SocksV5::new(proxy, self.tcp);
            if let Some((user, password)) = via.raw_auth() {
                socks = socks.with_auth(user.to_owned(), password.to_owned());
            }
            let stream = socks.oneshot(destination).await?;
            return Ok(ObjectStoreConnection::without_proxy_forwarding(stream.into()));
        }
        if destination.scheme() == Some(&Scheme::HTTP) {
            let stream = self.tls.oneshot(proxy).await?;
            return Ok(ObjectStoreConnection { stream, is_forwarded: true });
        }
        let mut tunnel = Tunnel::new(proxy, self.tls);
        if let Some(authorization) = via.basic_auth() {
            tunnel = tunnel.with_auth(authorization.clone());
        }
        Ok(ObjectStoreConnection::without_proxy_forwarding(tunnel.oneshot(destination).await?))
    }
}

impl Service<Uri> for ProxyConnector {
    type Response = ObjectStoreConnection;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<ObjectStoreConnection, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, destination: Uri) -> Self::Future {
        Box::pin(self.clone().connect(destination))
    }
}

pub(super) struct ObjectStoreConnection {
    stream: MaybeTlsStream,
    /// Whether the peer is a forwarding HTTP proxy, so requests must use absolute URLs.
    is_forwarded: bool,
}

impl ObjectStoreConnection {
    fn without_proxy_forwarding(stream: MaybeTlsStream) -> Self {
        Self { stream, is_forwarded: false }
    }

    fn pinned_stream(self: Pin<&mut Self>) -> Pin<&mut MaybeTlsStream> {
        Pin::new(&mut self.get_mut().stream)
    }
}

impl Connection for ObjectStoreConnection {
    fn connected(&self) -> Connected {
        self.stream.connected().proxy(self.is_forwarded)
    }
}

impl Read for ObjectStoreConnection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        self.pinned_stream().poll_read(context, buffer)
    }
}

impl Write for ObjectStoreConnection {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.pinned_stream().poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pinned_stream().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pinned_stream().poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests;
