//! Whom an agent trusts when it connects to a store over TLS.
//!
//! Owns: the authorities: Mozilla's, those of the machine, and those that the store's Secret names.
//! Always holds: what the Secret names can be read, or is refused by name. A certificate that it names is trusted
//! itself too, since many stores show one that they have signed themselves.

use std::{error::Error, io, sync::Arc};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::ring,
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::ParsedCertificate,
};
use x509_parser::parse_x509_certificate;

use super::NoHttp;
use crate::tls::read_bundle;

/// What TLS does, with these authorities beside the usual ones.
pub(super) fn client_config(own: &[u8]) -> Result<ClientConfig, NoHttp> {
    let mut roots = RootCertStore::from_iter(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    let named = read_bundle(own).map_err(|_| NoHttp::NoAuthority)?;
    let named: Vec<_> = named.into_iter().map(|entry| entry.der).collect();
    let (read, _) = roots.add_parsable_certificates(named.iter().cloned());
    if read == 0 && !named.is_empty() {
        return Err(NoHttp::NoAuthority);
    }
    let provider = Arc::new(ring::default_provider());
    let config = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()?;
    let usual = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider).build();
    let usual = usual.map_err(|error| rustls::Error::General(error.to_string()))?;
    let verifier = Arc::new(Verifier { usual, named });
    let config = config.dangerous();
    Ok(config.with_custom_certificate_verifier(verifier).with_no_client_auth())
}

#[derive(Debug)]
struct Verifier {
    usual: Arc<WebPkiServerVerifier>,
    named: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if !self.named.iter().any(|it| it == shown) {
            let usual = &self.usual;
            return usual.verify_server_cert(shown, between, name, ocsp, now);
        }
        let unread = |_| rustls::Error::from(CertificateError::BadEncoding);
        let (_, parsed) = parse_x509_certificate(shown).map_err(unread)?;
        let now = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if parsed.validity().not_after.timestamp() < now {
            return Err(CertificateError::Expired.into());
        }
        verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls12_signature(message, shown, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        self.usual.verify_tls13_signature(message, shown, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}

/// What TLS has against the other side, if that is why there is no connection. Waiting does not help then.
pub(super) fn objection<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    if let Some(found) = error.downcast_ref() {
        return Some(found);
    }
    // An error inside of this one is not its source, but what that has for a source.
    let inside = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref);
    match inside {
        Some(inside) => objection(inside),
        None => objection(error.source()?),
    }
}

#[cfg(test)]
mod tests;
