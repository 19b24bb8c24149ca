//! One gRPC server that stands in for all etcd members. The address that a client dialled selects the member.
//!
//! TLS is real: the server sends the certificate that the operator issued for the cluster, and verifies the client's.
//! There is no Raft and no key space, only the users and roles.

use std::{
    convert::Infallible,
    future::pending,
    io,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use bytes::Bytes;
use futures::stream;
use http::{HeaderMap, HeaderValue, Request, Response, header::CONTENT_TYPE};
use http_body_util::{BodyExt as _, StreamBody, combinators::UnsyncBoxBody};
use hyper::{
    body::{Frame, Incoming},
    server::conn::http2,
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use k8s_openapi::api::core::v1::Secret;
use operator::{
    api::version::DEFAULT_VERSION,
    cluster::identity::{CLIENT_PORT, METRICS_PORT},
};
use prost::Message as _;
use rustls::{
    RootCertStore, ServerConfig,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
    server::WebPkiClientVerifier,
};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::Code;

use super::{
    etcd_state::GrpcResult,
    world::{ClusterIndex, MEMBERS_PER_CLUSTER, ScaleBenchmarkState, SharedWorld},
};

/// The size in bytes of a gRPC frame header: a one-byte compression flag and a four-byte message length.
const GRPC_PREFIX_LENGTH: usize = 5;

// Field numbers are from etcd's `rpc.proto`. Strings and nested messages have the same encoding as bytes.

#[derive(Clone, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    cluster_id: u64,
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    revision: i64,
}

#[derive(prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(string, tag = "2")]
    version: String,
    #[prost(int64, tag = "3")]
    db_size: i64,
    #[prost(uint64, tag = "4")]
    leader: u64,
    #[prost(uint64, tag = "5")]
    raft_index: u64,
    #[prost(uint64, tag = "6")]
    raft_term: u64,
    #[prost(uint64, tag = "7")]
    raft_applied_index: u64,
    #[prost(int64, tag = "9")]
    db_size_in_use: i64,
    #[prost(string, tag = "11")]
    storage_version: String,
}

#[derive(prost::Message)]
struct Member {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    peer_url: String,
    #[prost(string, tag = "4")]
    client_url: String,
}

/// A generic etcd response: a header and an optional list of members, users, roles or permissions.
#[derive(prost::Message)]
struct GenericEtcdResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    items: Vec<Vec<u8>>,
}

/// Serves etcd's client port for all mock members, until `accept` fails. Connections to the metrics port are accepted
/// but never answered.
pub(super) async fn serve(world: SharedWorld) -> io::Result<Infallible> {
    // The process has its own network namespace, which has only loopback addresses.
    let clients = TcpListener::bind((Ipv4Addr::UNSPECIFIED, CLIENT_PORT)).await?;
    let metrics = TcpListener::bind((Ipv4Addr::UNSPECIFIED, METRICS_PORT)).await?;
    loop {
        let (connection, _) = tokio::select! {
            accepted = clients.accept() => accepted?,
            accepted = metrics.accept() => accepted?,
        };
        tokio::spawn(serve_connection(connection, Arc::clone(&world)));
    }
}

/// Serves one connection to a mock member. Errors are not logged, since the operator reports them in the status.
async fn serve_connection(mut connection: TcpStream, world: SharedWorld) -> Option<()> {
    let address = connection.local_addr().ok()?;
    let IpAddr::V4(ip) = address.ip() else { return None };
    let (cluster, ordinal) = ClusterIndex::from_pod_ip(ip)?;
    let is_hanging = world.lock().is_etcd_unresponsive(cluster);
    if is_hanging {
        return tokio::io::copy(&mut connection, &mut tokio::io::sink()).await.ok().map(drop);
    }
    if address.port() != CLIENT_PORT {
        return None;
    }
    connection.set_nodelay(true).ok()?;
    let config = cached_tls_config(&mut world.lock(), cluster)?;
    let connection = TlsAcceptor::from(config).accept(connection).await.ok()?;
    let service = service_fn(move |request| {
        respond_to_etcd_request(Arc::clone(&world), cluster, ordinal, request)
    });
    let served = http2::Builder::new(TokioExecutor::new())
        .serve_connection(TokioIo::new(connection), service);
    served.await.ok()
}

fn cached_tls_config(
    world: &mut ScaleBenchmarkState,
    cluster: ClusterIndex,
) -> Option<Arc<ServerConfig>> {
    let identity = cluster.identity();
    let key = format!("{}/{}", identity.namespace, identity.tls_secret_name());
    let secret = world.store.get("secrets", &key)?;
    let cached = &mut world.etcd.entry(cluster).or_default().tls;
    if cached.as_ref().is_none_or(|(version, _)| *version != secret.version) {
        let config = tls_config(serde_json::from_str(&secret.json).ok()?)?;
        *cached = Some((secret.version, Arc::new(config)));
    }
    cached.as_ref().map(|(_, config)| Arc::clone(config))
}

fn tls_config(secret: Secret) -> Option<ServerConfig> {
    let data = secret.data?;
    let certificates = |key: &str| {
        CertificateDer::pem_slice_iter(&data.get(key)?.0).collect::<Result<Vec<_>, _>>().ok()
    };
    let key = PrivateKeyDer::from_pem_slice(&data.get("tls.key")?.0).ok()?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates("client-ca.crt")?);
    #[expect(deprecated, reason = "the operator uses ring too")]
    let provider = Arc::new(ring::default_provider());
    let verifier =
        WebPkiClientVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider));
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .ok()?
        .with_client_cert_verifier(verifier.build().ok()?)
        .with_single_cert(certificates("tls.crt")?, key)
        .ok()?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    config.send_tls13_tickets = 0;
    Some(config)
}

async fn respond_to_etcd_request(
    world: SharedWorld,
    cluster: ClusterIndex,
    ordinal: u32,
    request: Request<Incoming>,
) -> hyper::Result<Response<UnsyncBoxBody<Bytes, Infallible>>> {
    let (head, body) = request.into_parts();
    let body = body.collect().await?.to_bytes();
    // Connections from before the outage must hang too.
    let is_hanging = world.lock().is_etcd_unresponsive(cluster);
    if is_hanging {
        pending::<()>().await;
    }
    let method = head.uri.path().rsplit('/').next().unwrap_or_default();
    let message = body.get(GRPC_PREFIX_LENGTH..).unwrap_or_default();
    let result = handle_etcd_call(&mut world.lock(), cluster, ordinal, method, message);
    let (mut frames, mut trailers) = (Vec::new(), HeaderMap::new());
    let code = match result {
        Ok(message) => {
            let length = u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes();
            frames.push(Frame::data(Bytes::from([&[0u8][..], &length[..], &message[..]].concat())));
            Code::Ok
        }
        Err((code, message)) => {
            trailers.insert("grpc-message", HeaderValue::from_static(message));
            code
        }
    };
    trailers.insert("grpc-status", HeaderValue::from(code as i32));
    frames.push(Frame::trailers(trailers));
    let frames = stream::iter(frames.into_iter().map(Ok::<_, Infallible>));
    let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    Ok(response)
}

fn handle_etcd_call(
    world: &mut ScaleBenchmarkState,
    cluster: ClusterIndex,
    ordinal: u32,
    method: &str,
    message: &[u8],
) -> GrpcResult<Vec<u8>> {
    let identity = cluster.identity();
    let header = Some(ResponseHeader {
        cluster_id: identity.bootstrap_cluster_id(MEMBERS_PER_CLUSTER),
        member_id: identity.bootstrap_member_id(ordinal),
        revision: 1,
    });
    let member = |ordinal: u32| Member {
        id: identity.bootstrap_member_id(ordinal),
        name: identity.member_name(ordinal),
        peer_url: identity.peer_url(ordinal),
        client_url: identity.client_url(ordinal).replacen("http:", "https:", 1),
    };
    let items = match method {
        "Status" => {
            let (minor, _) = DEFAULT_VERSION.rsplit_once('.').unwrap_or_default();
            let status = StatusResponse {
                header,
                version: DEFAULT_VERSION.to_owned(),
                db_size: 20480,
                leader: identity.bootstrap_member_id(0),
                raft_index: 10,
                raft_term: 2,
                raft_applied_index: 10,
                db_size_in_use: 20480,
                storage_version: format!("{minor}.0"),
            };
            return Ok(status.encode_to_vec());
        }
        "Range" => Vec::new(),
        "MemberList" => (0..MEMBERS_PER_CLUSTER).map(|it| member(it).encode_to_vec()).collect(),
        _ => world.etcd.entry(cluster).or_default().handle_auth_call(method, message)?,
    };
    Ok(GenericEtcdResponse { header, items }.encode_to_vec())
}
