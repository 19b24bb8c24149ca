//! Serves the Kubernetes API over TLS, and takes each client's identity from its certificate.

use std::{io, net::IpAddr, sync::Arc};

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use tokio_rustls::TlsAcceptor;

use crate::{
    clock::Clock,
    kubernetes::{
        api::{self, ApiServer, ClientIdentity},
        controllers::cert_manager::PemKeyPair,
        tls::{CertificateAuthority, tls_acceptor},
    },
    net::{Listener, Stream},
    trace::Trace,
};

/// The certificates of one run of `simulator serve --tls`, all in PEM.
pub struct GeneratedCertificates {
    pub ca: String,
    pub server: PemKeyPair,
    pub administrator: PemKeyPair,
}

impl GeneratedCertificates {
    /// Creates a CA, a certificate for the server at `ip` or `localhost`, and one for a cluster administrator.
    ///
    /// # Errors
    /// If the system has no randomness for the keys.
    pub fn new(ip: IpAddr) -> io::Result<Self> {
        let authority = CertificateAuthority::generate()?;
        let hosts = [ip.to_string(), "localhost".to_owned()];
        Ok(Self {
            ca: authority.pem(),
            server: authority.issue_for_server("kube-apiserver", &hosts)?,
            administrator: authority.issue_for_user("kubernetes-admin", "system:masters")?,
        })
    }

    /// Returns the TLS settings of the server.
    ///
    /// # Errors
    /// If a certificate or key has been replaced by an invalid one.
    pub fn acceptor(&self) -> io::Result<TlsAcceptor> {
        tls_acceptor(&self.server, &self.ca)
    }
}

pub(super) async fn serve_api_over_tls(
    api: Arc<Mutex<ApiServer>>,
    listener: Box<dyn Listener>,
    tls: TlsAcceptor,
    clock: Clock,
    trace: Trace,
) {
    let handshake = move |stream| {
        let accepting = tls.accept(stream);
        async move {
            let stream = accepting.await?;
            let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
            let identity =
                certificate.and_then(identity_in_certificate).unwrap_or(ClientIdentity::Anonymous);
            Ok((Stream::new(stream), identity))
        }
    };
    api::serve_with_handshake(api, listener, clock, trace, handshake).await;
}

fn identity_in_certificate(certificate: &CertificateDer) -> Option<ClientIdentity> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let name = parsed.subject().iter_common_name().last()?.as_str().ok()?.to_owned();
    let groups =
        parsed.subject().iter_organization().filter_map(|it| Some(it.as_str().ok()?.to_owned()));
    Some(ClientIdentity::User { name, groups: groups.collect() })
}
