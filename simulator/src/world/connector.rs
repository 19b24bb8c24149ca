//! The connector through which the Kubernetes and etcd clients reach simulated hosts by name.

use std::{
    fmt, io,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use http::Uri;
use hyper_util::rt::TokioIo;
use operator::tls::TlsClient;
use tokio::time::timeout;
use tower::Service;

use super::resolver::SimulatedNameResolver;
use crate::net::{BoxFuture, HostId, Net, Stream};

/// The default connect timeout. Without a timeout, connecting to a lost node would hang forever.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens connections from one simulated host, with name resolution, a timeout and optional TLS.
#[derive(Clone)]
pub struct Connector {
    net: Arc<dyn Net>,
    names: SimulatedNameResolver,
    from: HostId,
    limit: Duration,
    tls: Option<TlsClient>,
}

impl Connector {
    #[must_use]
    pub fn new(net: Arc<dyn Net>, names: SimulatedNameResolver, from: HostId) -> Self {
        Self { net, names, from, limit: CONNECT_TIMEOUT, tls: None }
    }

    #[must_use]
    pub fn with_timeout(self, connect_timeout: Duration) -> Self {
        Self { limit: connect_timeout, ..self }
    }

    /// Sets the TLS configuration. `None` means plaintext.
    #[must_use]
    pub(crate) fn with_tls(self, tls: Option<TlsClient>) -> Self {
        Self { tls, ..self }
    }

    /// Connects to `host:port`, where `host` is a name or an IP address.
    ///
    /// # Errors
    /// If the name does not resolve, or the connection is refused or times out.
    pub async fn connect(&self, host: &str, port: u16) -> io::Result<Stream> {
        let to = self.names.resolve_endpoint(host, port)?;
        let dialled = async {
            let stream = self.net.connect(self.from, to).await?;
            match &self.tls {
                None => Ok(stream),
                Some(tls) => tls.handshake(stream).await.map(Stream::new),
            }
        };
        let dialled = timeout(self.limit, dialled).await;
        let failed = |kind, error: &dyn fmt::Display| {
            io::Error::new(kind, format!("dial tcp {to}: connect: {error}"))
        };
        match dialled {
            Ok(Ok(stream)) => Ok(stream),
            Ok(Err(error)) => Err(failed(error.kind(), &error)),
            Err(_) => Err(failed(io::ErrorKind::TimedOut, &"i/o timeout")),
        }
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<Stream>;
    type Error = io::Error;
    type Future = BoxFuture<io::Result<Self::Response>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let host = uri.host().ok_or(io::ErrorKind::InvalidInput)?;
            let port = uri.port_u16().unwrap_or(80);
            connector.connect(host, port).await.map(TokioIo::new)
        })
    }
}
