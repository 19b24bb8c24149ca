//! Connects to members through the API server, as `kubectl port-forward` does.
//!
//! Invariant: if a port cannot be reached, the error contains the kubelet's message.

mod stream;

use std::{collections::BTreeMap, io, sync::Arc, time::Duration};

use etcd_client::{Channel, Client, Error};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use operator::{
    Dial,
    backend::{BoxFuture, CONNECT_TIMEOUT, http_get, http_get::HttpGetError, member_endpoint},
    error::error_chain_to_string,
    tls::TlsClient,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::OnceCell,
    time::timeout,
};
use tower::service_fn;

use crate::MEMBER_LABEL_SELECTOR;

pub use stream::ForwardedStream;

/// Timeout for opening a port-forward stream. A distant API server needs several hundred milliseconds per member.
const PORT_FORWARD_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct PortForwarder {
    pods: Api<Pod>,
    /// Member pod names by IP address. Loaded on first use and never refreshed, because plugin commands are short.
    names: Arc<OnceCell<BTreeMap<String, String>>>,
}

impl PortForwarder {
    #[must_use]
    pub fn new(pods: Api<Pod>) -> Self {
        Self { pods, names: Arc::default() }
    }

    /// Opens a stream to `port` of the named pod.
    ///
    /// # Errors
    /// Fails if the API server or the kubelet rejects the request, or on timeout.
    pub async fn connect_to_pod(&self, pod: &str, port: u16) -> io::Result<ForwardedStream> {
        let opened = timeout(PORT_FORWARD_TIMEOUT, self.pods.portforward(pod, &[port])).await;
        let opened = opened.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?;
        let mut opened = opened.map_err(|failure| {
            let why = error_chain_to_string(&failure);
            io::Error::other(format!("failed to forward port {port} of pod {pod}: {why}"))
        })?;
        let parts = opened.take_stream(port).zip(opened.take_error(port));
        let stream = parts.map(|(bytes, error)| ForwardedStream::new(bytes, error));
        stream.ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected))
    }

    /// Opens a stream to `port` of the member pod with the IP address `host`.
    async fn connect_to_address(&self, host: &str, port: u16) -> io::Result<ForwardedStream> {
        let names = self.names.get_or_try_init(|| self.list_pods_by_ip()).await?;
        let pod = names.get(host).ok_or_else(|| {
            io::Error::other(format!(
                "port forwarding found no running etcd pod with the address {host} in this \
                 namespace. If the pod is starting, try again later"
            ))
        })?;
        self.connect_to_pod(pod, port).await
    }

    /// Lists the running member pods by IP address. Skips terminated pods, whose address may now belong to another pod.
    async fn list_pods_by_ip(&self) -> io::Result<BTreeMap<String, String>> {
        let members = ListParams::default().labels(MEMBER_LABEL_SELECTOR);
        let pods = self.pods.list(&members).await;
        let pods = pods.map_err(|failure| io::Error::other(error_chain_to_string(&failure)))?;
        let running = pods.items.into_iter().filter_map(|pod| {
            let status = pod.status.as_ref().filter(|it| it.phase.as_deref() == Some("Running"))?;
            Some((status.pod_ip.clone()?, pod.name_any()))
        });
        Ok(running.collect())
    }

    /// Connects an etcd client over a forwarded stream. `handshake` wraps the stream, for example in TLS.
    async fn connect_etcd_client<S, F>(
        self,
        (host, port): (String, u16),
        over_tls: bool,
        handshake: impl Fn(ForwardedStream) -> F + Clone + Send + Sync + 'static,
    ) -> Result<Client, Error>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
        F: Future<Output = io::Result<S>> + Send + 'static,
    {
        let endpoint =
            member_endpoint(&host, port, over_tls)?.connect_timeout(PORT_FORWARD_TIMEOUT);
        let connector = service_fn(move |_| {
            let (forward, handshake, host) = (self.clone(), handshake.clone(), host.clone());
            async move {
                let stream = forward.connect_to_address(&host, port).await?;
                handshake(stream).await.map(TokioIo::new)
            }
        });
        let channel = endpoint.connect_with_connector(connector).await?;
        Client::from_channel(Channel::Tonic(channel), None).await
    }
}

impl Dial for PortForwarder {
    fn dial(&self, host: &str, port: u16) -> BoxFuture<'_, Result<Client, Error>> {
        let to = (host.to_owned(), port);
        Box::pin(self.clone().connect_etcd_client(to, false, async |stream| Ok(stream)))
    }

    fn dial_tls(
        &self,
        host: &str,
        port: u16,
        tls: &TlsClient,
    ) -> BoxFuture<'_, Result<Client, Error>> {
        let (to, tls) = ((host.to_owned(), port), tls.clone());
        Box::pin(self.clone().connect_etcd_client(to, true, move |stream| {
            let tls = tls.clone();
            async move { tls.handshake(stream).await }
        }))
    }

    fn page(
        &self,
        host: &str,
        port: u16,
        path: &str,
    ) -> BoxFuture<'_, Result<String, HttpGetError>> {
        let (host, path) = (host.to_owned(), path.to_owned());
        Box::pin(async move {
            let stream = timeout(CONNECT_TIMEOUT, self.connect_to_address(&host, port)).await;
            let stream = stream.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            let stream = stream.map_err(HttpGetError::Connect)?;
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
            let stream = async { tls.handshake(self.connect_to_address(&host, port).await?).await };
            let stream = timeout(CONNECT_TIMEOUT, stream).await;
            let stream = stream.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
            let stream = stream.map_err(HttpGetError::Connect)?;
            http_get::http_get(TokioIo::new(stream), &host, &path).await
        })
    }
}
