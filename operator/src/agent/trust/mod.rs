//! TLS verification for connections to a backup store. Trusts Mozilla's root CAs, the system's root CAs, and the
//! certificates in the `ca.crt` key of the store's Secret.
//!
//! Invariants: an unparsable `ca.crt` is an error. A server certificate that is itself listed in `ca.crt` is accepted,
//! because many stores use a self-signed certificate.

use std::{error::Error, io, sync::Arc};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use x509_parser::parse_x509_certificate;

use super::http_error::HttpClientError;
use crate::tls::{crypto_provider, read_bundle};

/// Builds a TLS client configuration that trusts the certificates in `ca_file` in addition to the default root CAs.
pub(super) fn tls_client_config_for_store(ca_file: &[u8]) -> Result<ClientConfig, HttpClientError> {
    let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let trusted = read_bundle(ca_file).map_err(|_| HttpClientError::NoAuthority)?;
    let trusted: Vec<_> = trusted.into_iter().map(|entry| entry.der).collect();
    let (read, _) = roots.add_parsable_certificates(trusted.iter().cloned());
    if read == 0 && !trusted.is_empty() {
        return Err(HttpClientError::NoAuthority);
    }
    let provider = Arc::new(crypto_provider());
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?;
    let webpki = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    let webpki = webpki.map_err(|error| rustls::Error::General(error.to_string()))?;
    let verifier = Arc::new(ObjectStoreCertVerifier { webpki, trusted });
    Ok(config.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth())
}

#[derive(Debug)]
struct ObjectStoreCertVerifier {
    webpki: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for ObjectStoreCertVerifier {
    fn verify_server_cert(
        &self,
        cert: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if !self.trusted.iter().any(|it| it == cert) {
            return self.webpki.verify_server_cert(cert, chain, name, ocsp, now);
        }
        let unread = |_| rustls::Error::from(CertificateError::BadEncoding);
        let (_, parsed) = parse_x509_certificate(cert).map_err(unread)?;
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if parsed.validity().not_after.timestamp() < now {
            return Err(CertificateError::Expired.into());
        }
        if now < parsed.validity().not_before.timestamp() {
            return Err(CertificateError::NotValidYet.into());
        }
        verify_server_name(&ParsedCertificate::try_from(cert)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls12_signature(message, cert, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.webpki.verify_tls13_signature(message, cert, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.webpki.supported_verify_schemes()
    }
}

/// Returns the TLS error in the source chain of `error`, if any. Retrying does not fix such errors.
pub(super) fn find_tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    if let Some(found) = error.downcast_ref() {
        return Some(found);
    }
    // `io::Error::source` skips the wrapped error, so use `get_ref` to reach it.
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inside) => find_tls_error(inside),
        None => find_tls_error(error.source()?),
    }
}

#[cfg(test)]
mod tests;
