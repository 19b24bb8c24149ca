//! The HTTPS client for webhooks. It uses no proxy, follows no redirect, and trusts only the webhook's `caBundle`.

use std::{future::ready, io, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::StreamExt;
use http::{Request, Response, header};
use http_body_util::{BodyStream, Full, StreamBody};
use hyper::{
    body::Incoming,
    client::conn::http1::{self, SendRequest},
};
use hyper_util::rt::TokioIo;
use jiff::Timestamp;
use parking_lot::Mutex;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
    time_provider::TimeProvider,
};
use tokio::{net::TcpStream, runtime::Runtime, sync::Semaphore};
use tokio_rustls::TlsConnector;
use tower::BoxError;

use super::reply::{HttpResult, TIMEOUT_MESSAGE, collect_reply};

const UNKNOWN_AUTHORITY: &str = "x509: certificate signed by unknown authority. Put the CA's PEM certificate in clientConfig.caBundle";

/// Limits the calls of the whole process, because each holds several file descriptors. Other calls wait their turn.
static CONNECTION_PERMITS: Semaphore = Semaphore::const_new(64);
/// The open connections that no call uses, oldest first.
static IDLE_CONNECTIONS: Mutex<Vec<Connection>> = Mutex::new(Vec::new());
const MAX_IDLE_CONNECTIONS: usize = 16;

/// Everything that a handshake has verified, so that only an equal call can reuse its connection.
#[derive(PartialEq, Eq)]
struct Peer {
    address: (String, u16),
    name: String,
    ca_bundle: Vec<u8>,
}

/// A connection, with the runtime that drives it during a call.
struct Connection {
    peer: Peer,
    runtime: Runtime,
    sender: Option<Sender>,
}

type Sender = SendRequest<Full<Bytes>>;

/// Sends `request` to `address`. The call has its own thread and runtime, because a test's paused clock would jump to
/// the timeout while the call waits for the network.
pub(super) async fn post(
    address: (String, u16),
    ca_bundle: Vec<u8>,
    mut request: Request<Full<Bytes>>,
    timeout: Duration,
) -> HttpResult {
    let peer = address_request(address, ca_bundle, &mut request)?;
    let permit = CONNECTION_PERMITS.acquire().await?;
    let call = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        let mut connection = take_connection(peer)?;
        let Connection { peer, runtime, sender } = &mut connection;
        let reply = runtime
            .block_on(async { tokio::time::timeout(timeout, send(peer, sender, request)).await });
        let reply = reply.unwrap_or_else(|_| Err(TIMEOUT_MESSAGE.into()));
        if reply.is_ok() {
            keep_connection(connection);
        } else {
            // A name lookup cannot be cancelled.
            connection.runtime.shutdown_background();
        }
        reply
    });
    call.await?
}

/// Like [`post`], for a server whose clock is that of the current runtime, and shows `now`.
pub(super) async fn post_on_this_runtime(
    address: (String, u16),
    ca_bundle: Vec<u8>,
    mut request: Request<Full<Bytes>>,
    now: Timestamp,
) -> HttpResult {
    let peer = address_request(address, ca_bundle, &mut request)?;
    let mut config = client_config(&peer.ca_bundle)?;
    config.time_provider = Arc::new(FixedTime(now));
    send(&peer, &mut Some(connect(&peer, config).await?), request).await
}

#[derive(Debug)]
struct FixedTime(Timestamp);

impl TimeProvider for FixedTime {
    fn current_time(&self) -> Option<UnixTime> {
        self.0.as_duration().try_into().ok().map(UnixTime::since_unix_epoch)
    }
}

/// Moves the host in the URL of `request` to its header, and returns the peer that must answer.
fn address_request(
    address: (String, u16),
    ca_bundle: Vec<u8>,
    request: &mut Request<Full<Bytes>>,
) -> Result<Peer, BoxError> {
    let url = request.uri().clone();
    let name = url.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    request
        .headers_mut()
        .insert(header::HOST, url.authority().map_or("", |it| it.as_str()).parse()?);
    *request.uri_mut() = url.path_and_query().map_or("/", |it| it.as_str()).parse()?;
    Ok(Peer { address, name, ca_bundle })
}

fn take_connection(peer: Peer) -> io::Result<Connection> {
    let mut idle = IDLE_CONNECTIONS.lock();
    if let Some(index) = idle.iter().rposition(|it| it.peer == peer) {
        return Ok(idle.remove(index));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    Ok(Connection { peer, runtime, sender: None })
}

fn keep_connection(connection: Connection) {
    let mut idle = IDLE_CONNECTIONS.lock();
    idle.push(connection);
    if idle.len() > MAX_IDLE_CONNECTIONS {
        idle.remove(0).runtime.shutdown_background();
    }
}

async fn send(
    peer: &Peer,
    sender: &mut Option<Sender>,
    request: Request<Full<Bytes>>,
) -> HttpResult {
    let reply = match send_if_open(sender, request).await? {
        Ok(reply) => reply,
        Err(unsent) => {
            let connection = connect(peer, client_config(&peer.ca_bundle)?).await?;
            sender.insert(connection).send_request(unsent).await?
        }
    };
    // Like Go, accept a body that ends without TLS's close_notify, as Python's does. A truncated body is not valid JSON.
    let until_error =
        |body| StreamBody::new(BodyStream::new(body).take_while(|it| ready(it.is_ok())));
    collect_reply(reply.map(until_error)).await
}

/// Returns the request if none of it was written. Like Go, never repeats a POST that the server may have received.
async fn send_if_open(
    sender: &mut Option<Sender>,
    request: Request<Full<Bytes>>,
) -> hyper::Result<Result<Response<Incoming>, Request<Full<Bytes>>>> {
    let Some(open) = sender else { return Ok(Err(request)) };
    // Nothing drives an idle connection, so it has yet to notice whether the server has closed it.
    tokio::task::yield_now().await;
    if open.ready().await.is_err() {
        return Ok(Err(request));
    }
    match open.try_send_request(request).await {
        Ok(reply) => Ok(Ok(reply)),
        Err(mut error) => error.take_message().map(Err).ok_or_else(|| error.into_error()),
    }
}

async fn connect(
    Peer { address: (host, port), name, .. }: &Peer,
    config: ClientConfig,
) -> Result<Sender, BoxError> {
    let name = ServerName::try_from(name.clone())?;
    let stream = TcpStream::connect((host.as_str(), *port)).await;
    let stream = stream.map_err(|it| format!("dial tcp {host}:{port}: connect: {}", it.kind()))?;
    stream.set_nodelay(true)?;
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await;
    let stream = stream.map_err(|it| describe_handshake_error(&it))?;
    let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

fn describe_handshake_error(error: &io::Error) -> String {
    match error.get_ref().and_then(|it| it.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            format!("tls: failed to verify certificate: {UNKNOWN_AUTHORITY}")
        }
        // Go accepts some of these certificates.
        Some(rustls::Error::InvalidCertificate(CertificateError::Other(why))) => format!(
            "tls: failed to verify certificate: {why}. The simulator needs an X.509 v3 certificate, with CA:FALSE \
             unless it is in clientConfig.caBundle itself"
        ),
        _ => format!("tls: handshake failed: {error}"),
    }
}

fn client_config(ca_bundle: &[u8]) -> Result<ClientConfig, BoxError> {
    let bundle: Vec<CertificateDer> = CertificateDer::pem_slice_iter(ca_bundle).flatten().collect();
    let mut roots = RootCertStore::empty();
    if roots.add_parsable_certificates(bundle.iter().cloned()).0 == 0 {
        return Err(UNKNOWN_AUTHORITY.into());
    }
    let provider = crate::tls::crypto_provider();
    let chains =
        WebPkiServerVerifier::builder_with_provider(roots.into(), Arc::clone(&provider)).build()?;
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let verifier = Arc::new(BundleVerifier { bundle, chains });
    Ok(builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

/// Verifies a certificate as Go does, which also trusts one that is in the bundle itself. envtest relies on that, and
/// so does a certificate from `openssl req -x509`.
#[derive(Debug)]
struct BundleVerifier {
    bundle: Vec<CertificateDer<'static>>,
    chains: Arc<WebPkiServerVerifier>,
}

impl ServerCertVerifier for BundleVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer,
        intermediates: &[CertificateDer],
        name: &ServerName,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match self.chains.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // The validity period is checked first, and has its own errors.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::Other(_),
            )) if self.bundle.contains(certificate) => {
                verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.chains.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}
