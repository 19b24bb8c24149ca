//! Serves an [`ApiService`] on a loopback address, for controllers that build their own client from a kubeconfig.

use std::{
    io::{self, Write},
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    time::Duration,
};

use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use serde_json::json;
use tempfile::NamedTempFile;
use tokio::{net::TcpListener, task::JoinSet};

use super::ApiService;

const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

/// An HTTP server for an [`ApiService`]. Dropping it closes its connections and removes its kubeconfig.
///
/// The server checks no credentials, so every local user can reach it.
#[derive(Debug)]
#[must_use = "the server stops when this value is dropped"]
pub struct LoopbackServer {
    address: SocketAddr,
    kubeconfig: NamedTempFile,
    _task: JoinSet<()>,
}

impl ApiService {
    /// Serves this service on a free port of 127.0.0.1, with its permissions and faults. A lost reply closes the
    /// connection.
    ///
    /// Do not pause tokio's clock: it would jump ahead whenever a client waits for the socket.
    ///
    /// # Errors
    /// If the port or the temporary kubeconfig cannot be created.
    pub async fn listen(self) -> io::Result<LoopbackServer> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let context = json!({"cluster": "simulator", "user": "simulator", "namespace": self.default_namespace()});
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "simulator",
            "clusters": [{"name": "simulator", "cluster": {"server": format!("http://{address}")}}],
            "contexts": [{"name": "simulator", "context": context}],
            "users": [{"name": "simulator", "user": {}}],
        });
        let mut kubeconfig = NamedTempFile::with_suffix(".kubeconfig")?;
        writeln!(kubeconfig, "{config:#}")?;
        let mut task = JoinSet::new();
        task.spawn(self.accept_connections(listener));
        Ok(LoopbackServer { address, kubeconfig, _task: task })
    }

    async fn accept_connections(self, listener: TcpListener) {
        let mut connections = JoinSet::new();
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                // The client has left, or the process has no free file descriptor for now.
                tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            while connections.try_join_next().is_some() {}
            // Without this option, the connection is only slower.
            let _ = stream.set_nodelay(true);
            let service = TowerToHyperService::new(self.clone());
            connections
                .spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
        }
    }
}

impl LoopbackServer {
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the path of a kubeconfig for this server, for example for the variable `KUBECONFIG` of a child process.
    #[must_use]
    pub fn kubeconfig(&self) -> &Path {
        self.kubeconfig.path()
    }
}
