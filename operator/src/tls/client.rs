//! The TLS client for connections to members. No request is sent to a member whose certificate fails verification.

use std::{
    fmt,
    future::Future,
    io,
    net::Ipv4Addr,
    sync::{Arc, OnceLock},
};

use http::Uri;
use hyper_util::rt::TokioIo;
use rustls::{
    ClientConfig,
    client::Resumption,
    pki_types::{PrivateKeyDer, ServerName, pem::PemObject},
    version::{TLS12, TLS13},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, ToSocketAddrs},
};
use tokio_rustls::{TlsConnector, client::TlsStream};
use tower::{Service, service_fn};

use super::{
    CertKeyPair, PresentedCertificate, TlsError,
    certificate::{build_root_store, first_name_covered_by_cert, parse_chain},
    crypto_provider,
};

/// The TLS configuration for connecting to the members of one cluster.
#[derive(Clone)]
pub struct TlsClient {
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
    presented: Arc<OnceLock<PresentedCertificate>>,
}

impl fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TlsClient").field(&self.name).finish()
    }
}

impl TlsClient {
    /// Creates a TLS client that trusts the CAs in `authorities`. It presents `client_cert`, if given. `name` is
    /// the server name to expect. One client works for all members, because they share one server certificate.
    pub fn new(
        authorities: &[String],
        client_cert: Option<&CertKeyPair>,
        name: &str,
    ) -> Result<Self, TlsError> {
        let parsed = ServerName::try_from(name.to_owned());
        let name = parsed.map_err(|_| TlsError::Name(name.to_owned()))?;
        Self::from_server_name(authorities, client_cert, name)
    }

    /// Creates a TLS client for members that serve the PEM certificate `server_cert`. The expected server name is the
    /// first of `names` for which that certificate is valid. See [`Self::new`] for the other parameters.
    pub fn from_server_certificate(
        authorities: &[String],
        client_cert: Option<&CertKeyPair>,
        server_cert: &str,
        names: &[String],
    ) -> Result<Self, TlsError> {
        let name = first_name_covered_by_cert(server_cert, names)?;
        Self::from_server_name(authorities, client_cert, name)
    }

    /// Creates a client for members that the operator does not manage. Each such member has its own certificate, so
    /// call [`Self::for_host`] before connecting.
    pub(crate) fn for_external_members(
        authorities: &[String],
        client_cert: Option<&CertKeyPair>,
    ) -> Result<Self, TlsError> {
        let name = ServerName::from(Ipv4Addr::UNSPECIFIED);
        Self::from_server_name(authorities, client_cert, name)
    }

    /// Returns a copy that expects a certificate for `host`, which is a DNS name or an IP address.
    pub(crate) fn for_host(&self, host: &str) -> Result<Self, TlsError> {
        let name = ServerName::try_from(host.to_owned());
        let name = name.map_err(|_| TlsError::Name(host.to_owned()))?;
        Ok(Self { name, ..self.clone_without_presented_certificate() })
    }

    /// Returns a copy that negotiates HTTP/1.1 instead of HTTP/2.
    pub(crate) fn for_http1(&self) -> Self {
        let mut config = ClientConfig::clone(&self.config);
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Self { config: Arc::new(config), ..self.clone() }
    }

    fn from_server_name(
        authorities: &[String],
        client_cert: Option<&CertKeyPair>,
        name: ServerName<'static>,
    ) -> Result<Self, TlsError> {
        let invalid =
            |error: rustls::Error| TlsError::Unsound(format!("the TLS setup failed ({error})"));
        let config = ClientConfig::builder_with_provider(Arc::new(crypto_provider()))
            // A member with `tls-max-version: TLS1.2` rejects TLS 1.3.
            .with_protocol_versions(&[&TLS13, &TLS12])
            .map_err(invalid)?
            .with_root_certificates(build_root_store(authorities)?);
        let mut config = match client_cert {
            None => config.with_no_client_auth(),
            Some(client_cert) => {
                let key = PrivateKeyDer::from_pem_slice(client_cert.key.as_bytes());
                let key = key.map_err(|_| TlsError::NotAKey("tls.key"))?;
                let presented =
                    config.with_client_auth_cert(parse_chain(&client_cert.certificate)?, key);
                presented.map_err(invalid)?
            }
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::disabled();
        Ok(Self { config: Arc::new(config), name, presented: Arc::default() })
    }

    /// Returns a copy for connecting to another server. The copy forgets the certificate that the previous server
    /// presented (see [`Self::presented_certificate`]).
    #[must_use]
    pub(crate) fn clone_without_presented_certificate(&self) -> Self {
        Self { presented: Arc::default(), ..self.clone() }
    }

    /// Returns the server certificate from the first successful handshake.
    #[must_use]
    pub(crate) fn presented_certificate(&self) -> Option<&PresentedCertificate> {
        self.presented.get()
    }

    #[must_use]
    pub(crate) fn server_name(&self) -> String {
        self.name.to_str().into_owned()
    }

    /// Returns a tonic connector that opens TLS connections to `address`.
    #[must_use]
    pub fn connector(
        &self,
        address: impl ToSocketAddrs + Clone + Send + Sync + 'static,
    ) -> impl Service<
        Uri,
        Response = TokioIo<TlsStream<TcpStream>>,
        Error = io::Error,
        Future = impl Future<Output = io::Result<TokioIo<TlsStream<TcpStream>>>> + Send,
    > + Send
    + 'static {
        let tls = self.clone();
        service_fn(move |_| {
            let (tls, address) = (tls.clone(), address.clone());
            async move {
                let stream = TcpStream::connect(address).await?;
                stream.set_nodelay(true)?;
                tls.handshake(stream).await.map(TokioIo::new)
            }
        })
    }

    /// Performs the TLS handshake on `stream` and records the server's certificate.
    ///
    /// # Errors
    /// Fails if either side rejects the other's certificate, or the connection breaks.
    pub async fn handshake<S>(&self, stream: S) -> io::Result<TlsStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connector = TlsConnector::from(Arc::clone(&self.config));
        let stream = connector.connect(self.name.clone(), stream).await?;
        let certificates = stream.get_ref().1.peer_certificates();
        if self.presented.get().is_none()
            && let Some(presented) =
                certificates.and_then(|it| PresentedCertificate::from_der(it.first()?))
        {
            // Another connection to the same server may have set it first.
            let _ = self.presented.set(presented);
        }
        Ok(stream)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_member_that_is_limited_to_tls_1_2_is_reachable() {
        let issued =
            rcgen::generate_simple_self_signed(["demo".to_owned()]).expect("a certificate");
        let key = PrivateKeyDer::try_from(issued.signing_key.serialize_der()).expect("a key");
        let config = rustls::ServerConfig::builder_with_provider(Arc::new(crypto_provider()))
            .with_protocol_versions(&[&TLS12])
            .and_then(|it| {
                it.with_no_client_auth().with_single_cert(vec![issued.cert.der().clone()], key)
            });
        let member = tokio_rustls::TlsAcceptor::from(Arc::new(config.expect("a server")));
        let client = TlsClient::new(&[issued.cert.pem()], None, "demo").expect("a client");
        let (near, far) = tokio::io::duplex(1 << 16);
        let (connected, _) = tokio::join!(client.handshake(near), member.accept(far));
        assert!(connected.is_ok(), "{connected:?}");
    }
}
