//! Issues the certificates of a simulated cluster's servers, and builds the TLS settings of such a server.

use std::{io, sync::Arc};

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose, IsCa,
    KeyPair, KeyUsagePurpose,
};
use rustls::{
    NamedGroup, RootCertStore, ServerConfig,
    crypto::CryptoProvider,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    server::WebPkiClientVerifier,
};
use tokio_rustls::TlsAcceptor;

use crate::key_pair::PemKeyPair;

/// A new self-signed CA. Its certificates are valid at any time that a simulation reaches.
pub struct CertificateAuthority(CertifiedIssuer<'static, KeyPair>);

impl CertificateAuthority {
    /// # Errors
    /// If the system has no randomness for the key.
    pub fn generate() -> io::Result<Self> {
        let mut ca = CertificateParams::default();
        ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        ca.distinguished_name.push(DnType::CommonName, "simulator-ca");
        let issuer = generate_key().and_then(|key| CertifiedIssuer::self_signed(ca, key));
        issuer.map(Self).map_err(io::Error::other)
    }

    #[must_use]
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// Issues a certificate for a server with these DNS names and IP addresses.
    ///
    /// # Errors
    /// If a name is invalid.
    pub fn issue_for_server(&self, common_name: &str, hosts: &[String]) -> io::Result<PemKeyPair> {
        let params = CertificateParams::new(hosts).map_err(io::Error::other)?;
        self.issue(params, common_name, ExtendedKeyUsagePurpose::ServerAuth)
    }

    /// Issues a client certificate for a user in one group.
    ///
    /// # Errors
    /// If the system has no randomness for the key.
    pub fn issue_for_user(&self, name: &str, group: &str) -> io::Result<PemKeyPair> {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::OrganizationName, group);
        self.issue(params, name, ExtendedKeyUsagePurpose::ClientAuth)
    }

    fn issue(
        &self,
        mut params: CertificateParams,
        common_name: &str,
        usage: ExtendedKeyUsagePurpose,
    ) -> io::Result<PemKeyPair> {
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.extended_key_usages = vec![usage];
        // Python 3.13 rejects a certificate without it.
        params.use_authority_key_identifier_extension = true;
        let key = generate_key().map_err(io::Error::other)?;
        let certificate = params.signed_by(&key, &self.0).map_err(io::Error::other)?.pem();
        Ok(PemKeyPair { certificate, key: key.serialize_pem() })
    }
}

/// The default, P-384, takes a client several times as long to verify.
fn generate_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)
}

/// Returns the TLS settings of a server that verifies client certificates against `client_ca`. A client without a
/// certificate is anonymous.
///
/// # Errors
/// If a certificate or the key is invalid.
pub fn tls_acceptor(server: &PemKeyPair, client_ca: &str) -> io::Result<TlsAcceptor> {
    let certificates =
        |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
    let build = || -> Result<_, tower::BoxError> {
        let provider = crypto_provider();
        let mut roots = RootCertStore::empty();
        certificates(client_ca)?.into_iter().try_for_each(|it| roots.add(it))?;
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(verifier.allow_unauthenticated().build()?)
            .with_single_cert(
                certificates(&server.certificate)?,
                PrivateKeyDer::from_pem_slice(server.key.as_bytes())?,
            )?;
        Ok(TlsAcceptor::from(Arc::new(config)))
    };
    build().map_err(io::Error::other)
}

/// Prefers X25519. The default, P-384, takes milliseconds for each connection, and HTTP/1.1 needs one for each watch.
#[allow(
    deprecated,
    reason = "only recent versions of rustls deprecate ring, for lack of post-quantum key exchange"
)]
pub(crate) fn crypto_provider() -> Arc<CryptoProvider> {
    let mut provider = rustls::crypto::ring::default_provider();
    provider.kx_groups.sort_by_key(|group| group.name() != NamedGroup::X25519);
    Arc::new(provider)
}
