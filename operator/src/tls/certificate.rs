//! Parses X.509 certificates, and validates the server certificate that a user provides.
//!
//! Invariant: if a certificate passes validation, clients can connect to the members that serve it.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use jiff::Timestamp;
use rustls::{
    RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    sign::CertifiedKey,
};
use sha1::{Digest, Sha1};
use x509_parser::{
    certificate::X509Certificate, extensions::GeneralName, oid_registry::OID_SIG_ED25519,
    parse_x509_certificate,
};

use super::{CertKeyPair, TlsError, crypto_provider, hex};

/// A server certificate that comes from the user or cert-manager, instead of being issued by the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalCertificate {
    pub server: CertKeyPair,
    /// The PEM certificates of the CAs that verify this server certificate. Empty if the issuer is a public CA.
    pub authorities: Vec<String>,
}

/// The issuer and expiry of the certificate that a member presented in a TLS handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PresentedCertificate {
    /// The issuer's distinguished name, such as `CN=demo-ca-1`.
    pub signer: String,
    pub not_after: Timestamp,
}

impl PresentedCertificate {
    pub(super) fn from_der(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(certificate).ok()?;
        let end = certificate.validity().not_after.timestamp();
        let not_after = Timestamp::from_second(end).ok()?;
        Some(Self { signer: certificate.issuer().to_string(), not_after })
    }
}

impl ExternalCertificate {
    /// Returns the issuer's distinguished name, such as `CN=demo-ca-1`.
    #[must_use]
    pub(crate) fn issuer_name(&self) -> Option<String> {
        inspect_leaf_certificate(&self.server.certificate, |it| it.issuer().to_string()).ok()
    }

    /// Checks that the certificate matches its key, chains to a trusted CA, and is valid at `now` for one of `names`.
    pub fn validate_for_names(&self, names: &[String], now: Timestamp) -> Result<(), TlsError> {
        let provider = Arc::new(crypto_provider());
        let chain = parse_chain(&self.server.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(self.server.key.as_bytes());
        let key = key.map_err(|_| {
            if self.server.key.contains("ENCRYPTED") {
                let why =
                    "tls.key is encrypted. Remove the password, for example with `openssl pkey`";
                return TlsError::Unsound(why.to_owned());
            }
            TlsError::NotAKey("tls.key")
        })?;
        let invalid = |error: rustls::Error| {
            TlsError::Unsound(describe_verification_error(&self.server, &error, now))
        };
        CertifiedKey::from_der(chain.clone(), key, &provider).map_err(invalid)?;
        let roots = Arc::new(build_root_store(&self.authorities)?);
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider).build();
        let verifier = verifier
            .map_err(|error| TlsError::Unsound(format!("the TLS setup failed ({error})")))?;
        let Some((leaf, intermediates)) = chain.split_first() else {
            return Err(TlsError::NotACertificate("tls.crt"));
        };
        let name = first_name_covered_by_cert(&self.server.certificate, names)?;
        let now = Duration::from_secs(u64::try_from(now.as_second()).unwrap_or_default());
        let now = UnixTime::since_unix_epoch(now);
        let verified = verifier.verify_server_cert(leaf, intermediates, &name, &[], now);
        verified.map(drop).map_err(invalid)
    }
}

/// Translates a rustls error into a message that says what is wrong with the certificate and how to fix it.
fn describe_verification_error(
    server: &CertKeyPair,
    error: &rustls::Error,
    now: Timestamp,
) -> String {
    const ADVICE_BY_ERROR: [(&str, &str); 5] = [
        (
            "CaUsedAsEndEntity",
            "tls.crt is a CA certificate (CA:TRUE), not a server certificate. Use that CA to issue \
             a server certificate",
        ),
        (
            "UnsupportedCertVersion",
            "tls.crt is an X.509 version 1 certificate, which has no subject alternative names \
             (SANs). Reissue it with SANs, for example with `openssl x509 -req -extfile`",
        ),
        (
            "KeyMismatch",
            "tls.key is not the key of the first certificate in tls.crt. In tls.crt, put the \
             server certificate first, then any intermediates",
        ),
        (
            "UnknownIssuer",
            "no certificate in ca.crt has signed tls.crt. Add the issuing CA to ca.crt, and append \
             any intermediates to tls.crt",
        ),
        (
            "failed to parse private key",
            "the key type of tls.key is not supported. Use ECDSA with P-256 or P-384, Ed25519, \
             or RSA with 2048 bits or more",
        ),
    ];
    let message = error.to_string();
    if message.contains("certificate expired") || message.contains("certificate not valid yet") {
        let wrong = inspect_leaf_certificate(&server.certificate, |it| {
            let (begin, end) = (it.validity().not_before, it.validity().not_after);
            if end.timestamp() < now.as_second() {
                format!("the certificate expired on {end}")
            } else if begin.timestamp() > now.as_second() {
                format!("the certificate is not valid before {begin}")
            } else {
                "an intermediate certificate in tls.crt has expired, or is not valid yet".to_owned()
            }
        });
        return wrong.unwrap_or(message);
    }
    if let Some((_, why)) = ADVICE_BY_ERROR.iter().find(|(fragment, _)| message.contains(fragment))
    {
        return (*why).to_owned();
    }
    let plain = message.strip_prefix("invalid peer certificate: ");
    format!("the certificate failed verification ({})", plain.unwrap_or(&message))
}

pub(super) fn first_name_covered_by_cert(
    certificate: &str,
    names: &[String],
) -> Result<ServerName<'static>, TlsError> {
    let has = subject_alt_names(certificate)?;
    let is_for = |name: &&String| {
        let wildcard = name.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        has.contains(*name) || wildcard.is_some_and(|it| has.contains(&it))
    };
    let Some(name) = names.iter().find(is_for) else {
        let has: Vec<String> = has.into_iter().collect();
        let expected = names.first().cloned().unwrap_or_default();
        if has.is_empty() {
            return Err(TlsError::Unsound(format!(
                "the certificate has no DNS or IP subject alternative names (SANs), and clients \
                 ignore the common name. Reissue it with the SAN {expected}"
            )));
        }
        let why = format!(
            "the certificate is valid for {}, but clients connect to {expected}. Reissue it with \
             that name as a SAN",
            has.join(", ")
        );
        return Err(TlsError::Unsound(why));
    };
    ServerName::try_from(name.clone()).map_err(|_| TlsError::Name(name.clone()))
}

pub fn expiry_time(certificate: &str) -> Result<Timestamp, TlsError> {
    let end = inspect_leaf_certificate(certificate, |it| it.validity().not_after.timestamp())?;
    Timestamp::from_second(end).map_err(|_| TlsError::NotACertificate("tls.crt"))
}

pub(super) fn validity_start_time(certificate: &str) -> Result<Timestamp, TlsError> {
    let begin = inspect_leaf_certificate(certificate, |it| it.validity().not_before.timestamp())?;
    Timestamp::from_second(begin).map_err(|_| TlsError::NotACertificate("tls.crt"))
}

/// Whether the certificate has an Ed25519 key. Some clients cannot use such keys: Netty cannot read them, and BoringSSL
/// (used by gRPC for Python, C++, Ruby and PHP) does not offer Ed25519 in the TLS handshake.
pub(super) fn has_ed25519_key(certificate: &str) -> bool {
    let is = inspect_leaf_certificate(certificate, |it| {
        it.public_key().algorithm.algorithm == OID_SIG_ED25519
    });
    is.unwrap_or_default()
}

/// Returns `-ca-` plus a hash of the public `key`. The common name of every operator-generated CA has this suffix.
pub(super) fn ca_common_name_suffix(key: &[u8]) -> String {
    format!("-ca-{}", hex::encode(&Sha1::digest(key)[..4]))
}

/// Extracts the EtcdCluster's name from the common name of an operator-generated CA. Returns `None` for any other CA.
pub(super) fn cluster_name_from_ca(ca: &str) -> Option<String> {
    let made = inspect_leaf_certificate(ca, |it| {
        let mark = ca_common_name_suffix(&it.public_key().subject_public_key.data);
        let name = it.subject().iter_common_name().next()?.as_str().ok()?;
        name.strip_suffix(&mark).map(str::to_owned)
    });
    made.ok().flatten()
}

pub(super) fn subject_alt_names(certificate: &str) -> Result<BTreeSet<String>, TlsError> {
    inspect_leaf_certificate(certificate, collect_alt_names)
}

/// The maximum number of certificates to check in a chain. Each certificate is checked against every CA, so without a
/// limit, a user could cause quadratic work by supplying a long chain and many CAs.
const MAX_CHECKED_CHAIN_LENGTH: usize = 16;

pub(super) fn is_chain_signed_by(certificate: &str, ca: &str) -> bool {
    let ca = parse_chain(ca).unwrap_or_default();
    let ca = ca.first().map(|it| parse_x509_certificate(it));
    let Some(Ok((_, ca))) = ca else { return false };
    let signed = |link: &CertificateDer<'_>| {
        let link = parse_x509_certificate(link);
        link.is_ok_and(|(_, link)| link.verify_signature(Some(ca.public_key())).is_ok())
    };
    let chain = CertificateDer::pem_slice_iter(certificate.as_bytes()).map_while(Result::ok);
    chain.take(MAX_CHECKED_CHAIN_LENGTH).any(|link| signed(&link))
}

#[must_use]
pub fn split_pem_bundle(bundle: &str) -> Vec<String> {
    const PEM_END: &str = "-----END CERTIFICATE-----";
    let pieces = bundle.split_inclusive(PEM_END);
    let pieces = pieces.filter_map(|it| Some(it[it.find("-----BEGIN CERTIFICATE")?..].to_owned()));
    pieces.map(|it| it + "\n").collect()
}

pub(super) fn build_root_store(authorities: &[String]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for ca in authorities {
        for certificate in parse_chain(ca)? {
            roots.add(certificate).map_err(|_| TlsError::NotACertificate("ca.crt"))?;
        }
    }
    if roots.is_empty() {
        roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    }
    Ok(roots)
}

pub(super) fn parse_chain(certificates: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(certificates.as_bytes()).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or(TlsError::NotACertificate("tls.crt"))
}

pub(super) fn inspect_leaf_certificate<T>(
    certificate: &str,
    inspect: impl FnOnce(&X509Certificate<'_>) -> T,
) -> Result<T, TlsError> {
    let chain = parse_chain(certificate)?;
    let none = || TlsError::NotACertificate("tls.crt");
    let first = chain.first().ok_or_else(none)?;
    let (_, parsed) = parse_x509_certificate(first).map_err(|_| none())?;
    Ok(inspect(&parsed))
}

fn collect_alt_names(certificate: &X509Certificate<'_>) -> BTreeSet<String> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    let names = extension.iter().flat_map(|it| &it.value.general_names);
    let names = names.filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_lowercase()),
        GeneralName::IPAddress(bytes) => ip_from_bytes(bytes).map(|it| it.to_string()),
        _ => None,
    });
    names.collect()
}

fn ip_from_bytes(bytes: &[u8]) -> Option<IpAddr> {
    let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let sixteen = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
    four.or(sixteen).ok()
}
