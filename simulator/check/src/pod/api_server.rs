//! Serves the cluster's API to the program as a pod sees it: over HTTPS at the `kubernetes` Service, for a token.

use std::{
    io,
    net::{Ipv4Addr, SocketAddrV4},
};

use http::{Request, StatusCode};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use serde_json::json;
use simulator_kubernetes::{
    ApiService,
    api::ClientIdentity,
    tls::{CertificateAuthority, tls_acceptor},
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt;

use super::exec::ExecUpgrade;

pub(crate) struct ApiServerIdentity {
    acceptor: TlsAcceptor,
    pub(super) ca: String,
}

impl ApiServerIdentity {
    pub(crate) const ADDRESS: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(10, 96, 0, 1), 443);
    pub(super) const NAMES: [&str; 4] = [
        "kubernetes",
        "kubernetes.default",
        "kubernetes.default.svc",
        "kubernetes.default.svc.cluster.local",
    ];

    pub(crate) fn new(authority: &CertificateAuthority) -> io::Result<Self> {
        let mut hosts = Self::NAMES.map(str::to_owned).to_vec();
        hosts.push(Self::ADDRESS.ip().to_string());
        let (server, ca) = (authority.issue_for_server("kube-apiserver", &hosts)?, authority.pem());
        Ok(Self { acceptor: tls_acceptor(&server, &ca)?, ca })
    }

    pub(super) fn kubeconfig(ca_path: &str, token: &str, namespace: &str) -> String {
        let cluster = json!({"server": format!("https://{}", Self::ADDRESS), "certificate-authority": ca_path});
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "simulator",
            "clusters": [{"name": "simulator", "cluster": cluster}],
            "users": [{"name": "controller", "user": {"token": token}}],
            "contexts": [{"name": "simulator", "context": {"cluster": "simulator", "user": "controller", "namespace": namespace}}],
        });
        format!("{config:#}\n")
    }

    /// Serves until `listener` fails. Dropping the future closes all connections.
    pub(super) async fn serve(&self, listener: TcpListener, service: ApiService) -> io::Error {
        let mut connections = JoinSet::new();
        loop {
            let stream = match listener.accept().await {
                Ok((stream, _)) => stream,
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
                Err(error) => return error,
            };
            while connections.try_join_next().is_some() {}
            connections.spawn(serve_connection(stream, self.acceptor.clone(), service.clone()));
        }
    }
}

/// An error concerns only this connection's client.
async fn serve_connection(
    stream: TcpStream,
    acceptor: TlsAcceptor,
    service: ApiService,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let stream = TokioIo::new(acceptor.accept(stream).await?);
    let respond = service_fn(move |mut request: Request<Incoming>| {
        let (service, upgrade) = (service.clone(), ExecUpgrade::requested_by(&mut request));
        request.extensions_mut().insert(ClientIdentity::Anonymous);
        async move {
            let mut response = service.oneshot(request).await.map_err(io::Error::other)?;
            if let Some(upgrade) =
                upgrade.filter(|_| response.status() == StatusCode::SWITCHING_PROTOCOLS)
            {
                *response.headers_mut() = upgrade.accept();
            }
            io::Result::Ok(response)
        }
    });
    let connection =
        http1::Builder::new().auto_date_header(false).serve_connection(stream, respond);
    connection.with_upgrades().await.map_err(io::Error::other)
}
