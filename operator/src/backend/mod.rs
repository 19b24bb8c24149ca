//! The operator's external dependencies (Kubernetes, etcd and the wall clock) and their production implementations.
//!
//! Invariants: apart from tokio's clock, these dependencies are the operator's only access to the outside world.

pub mod http_get;
pub(crate) mod http_server;

use std::{fmt, future::Future, io::ErrorKind, pin::Pin, sync::Arc, time::Duration};

use etcd_client::{Channel, Client, Error};
use http::uri::InvalidUri;
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use tokio::{net::TcpStream, time::timeout};
use tonic::transport::Endpoint;

use crate::tls::TlsClient;
use http_get::HttpGetError;

/// A boxed future, so that [`Dial`] can be a trait object.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Opens a connection to one etcd member.
pub trait Dial: Send + Sync {
    /// Connects to `host:port`, where host is the address of the member's pod.
    fn dial(&self, host: &str, port: u16) -> BoxFuture<'_, Result<Client, Error>>;

    /// Connects to `host:port` over TLS. The default implementation returns an error.
    fn dial_tls(
        &self,
        host: &str,
        port: u16,
        tls: &TlsClient,
    ) -> BoxFuture<'_, Result<Client, Error>> {
        let _ = (host, port, tls);
        let unable = Error::EndpointError("this dialer does not support TLS".to_owned());
        Box::pin(std::future::ready(Err(unable)))
    }

    /// Sends an HTTP GET to `host:port` and returns the body. The default implementation always fails.
    ///
    /// The operator fetches a member's metrics this way, to tell whether it is alive while its client port is down.
    fn page(
        &self,
        host: &str,
        port: u16,
        path: &str,
    ) -> BoxFuture<'_, Result<String, HttpGetError>> {
        let failed = HttpGetError::Connect(ErrorKind::Unsupported.into());
        let _ = (host, port, path);
        Box::pin(std::future::ready(Err(failed)))
    }

    /// Sends an HTTP GET over TLS and returns the body, like [`Self::page`]. The operator uses this method to check the
    /// members of a cluster that it joins. The default implementation always fails.
    fn http_get_over_tls(
        &self,
        host: &str,
        port: u16,
        path: &str,
        tls: &TlsClient,
    ) -> BoxFuture<'_, Result<String, HttpGetError>> {
        let failed = HttpGetError::Connect(ErrorKind::Unsupported.into());
        let _ = (host, port, path, tls);
        Box::pin(std::future::ready(Err(failed)))
    }
}

/// Source of wall-clock time, for human-readable timestamps.
pub trait Clock: Send + Sync {
    fn now(&self) -> Timestamp;
}

/// The operator's handles to Kubernetes, etcd and the wall clock.
#[derive(Clone)]
pub struct Backend {
    pub kube: kube::Client,
    pub etcd: Arc<dyn Dial>,
    pub clock: Arc<dyn Clock>,
}

/// Timeout for opening a connection. Without it, connecting to a pod on a failed node would hang, because such a pod
/// never responds.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The HTTP/2 keep-alive interval, also used as the keep-alive timeout.
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, Default)]
pub struct TcpDial;

/// Returns the gRPC endpoint of a member, with keep-alive configured.
///
/// # Errors
/// Fails if `host` is not valid in a URL.
pub fn member_endpoint(host: &str, port: u16, over_tls: bool) -> Result<Endpoint, Error> {
    let bracketed = if host.contains(':') { format!("[{host}]") } else { host.to_owned() };
    let wrong = |error: &dyn fmt::Display| Error::EndpointError(error.to_string());
    let endpoint = Endpoint::from_shared(format!("http://{bracketed}:{port}"));
    let endpoint = endpoint
        .map_err(|error| wrong(&error))?
        // A failed node never responds; without keep-alive its channel would stay open forever.
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_INTERVAL);
    if !over_tls {
        return Ok(endpoint);
    }
    // etcd uses the client certificate only for requests with the `https` scheme.
    let origin = format!("https://{bracketed}:{port}").parse();
    Ok(endpoint.origin(origin.map_err(|error: InvalidUri| wrong(&error))?))
}

impl Dial for TcpDial {
    fn dial(&self, host: &str, port: u16) -> BoxFuture<'_, Result<Client, Error>> {
        let endpoint = member_endpoint(host, port, false);
        Box::pin(async move {
            let channel = endpoint?.connect_timeout(CONNECT_TIMEOUT).connect().await?;
            Client::from_channel(Channel::Tonic(channel), None).await
        })
    }

    fn dial_tls(
        &self,
        host: &str,
        port: u16,
        tls: &TlsClient,
    ) -> BoxFuture<'_, Result<Client, Error>> {
        let endpoint = member_endpoint(host, port, true);
        let connector = tls.connector((host.to_owned(), port));
        Box::pin(async move {
            let endpoint = endpoint?.connect_timeout(CONNECT_TIMEOUT);
            let channel = endpoint.connect_with_connector(connector).await?;
            Client::from_channel(Channel::Tonic(channel), None).await
        })
    }

    fn page(
        &self,
        host: &str,
        port: u16,
        path: &str,
    ) -> BoxFuture<'_, Result<String, HttpGetError>> {
        let (host, path) = (host.to_owned(), path.to_owned());
        Box::pin(async move {
            let dialled = timeout(CONNECT_TIMEOUT, TcpStream::connect((host.as_str(), port))).await;
            let dialled = dialled.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
            let stream = dialled.map_err(HttpGetError::Connect)?;
            http_get::http_get(TokioIo::new(stream), &host, &path).await
        })
    }

    fn http_get_over_tls(
        &self,
        host: &str,
        port: u16,
        path: &str,
        tls: &TlsClient,
    ) -> BoxFuture<'_, Result<String, HttpGetError>> {
        let (host, path, tls) = (host.to_owned(), path.to_owned(), tls.clone());
        Box::pin(async move {
            let dialled =
                async { tls.handshake(TcpStream::connect((host.as_str(), port)).await?).await };
            let dialled = timeout(CONNECT_TIMEOUT, dialled).await;
            let dialled = dialled.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
            let stream = dialled.map_err(HttpGetError::Connect)?;
            http_get::http_get(TokioIo::new(stream), &host, &path).await
        })
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "this is the production `Clock` implementation")]
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
}
