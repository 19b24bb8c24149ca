//! Parses X.509 certificates and validates user-provided ones.
//!
//! Invariants: clients can connect to the members with any certificate that passes validation.

use std::{collections::BTreeSet, net::IpAddr, sync::Arc, time::Duration};

use jiff::Timestamp;
use rustls::{
    RootCertStore,
    client::{WebPkiServerVerifier, danger::ServerCertVerifier},
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    sign::CertifiedKey,
};
use sha1::{Digest, Sha1};
use x509_parser::{
    certificate::X509Certificate, extensions::GeneralName, oid_registry::OID_SIG_ED25519,
    parse_x509_certificate,
};

use super::{Pair, TlsFailed};
use crate::hex;

/// A server certificate for the members that the user or cert-manager provides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExternalCertificate {
    /// The certificate and its key.
    pub server: Pair,
    /// The PEM certificates of its CAs. Empty if a public CA signed it.
    pub authorities: Vec<String>,
}

/// The issuer and expiry of the certificate that a member presented in a TLS handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// The issuer's distinguished name, such as `CN=demo-ca-1`.
    pub signer: String,
    /// The time at which the certificate expires.
    pub not_after: Timestamp,
}

impl Shown {
    pub(super) fn read(certificate: &CertificateDer<'_>) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(certificate).ok()?;
        let end = certificate.validity().not_after.timestamp();
        Some(Self {
            signer: certificate.issuer().to_string(),
            not_after: Timestamp::from_second(end).ok()?,
        })
    }
}

impl ExternalCertificate {
    /// Returns the issuer's distinguished name, such as `CN=demo-ca-1`.
    #[must_use]
    pub fn signer(&self) -> Option<String> {
        read(&self.server.certificate, |it| it.issuer().to_string()).ok()
    }

    /// Checks that the certificate matches its key, chains to a trusted CA, and is valid at `now` for one of `names`.
    ///
    /// # Errors
    ///
    /// Returns a [`TlsError`] that describes the problem.
    pub fn check(&self, names: &[String], now: Timestamp) -> Result<(), TlsFailed> {
        let provider = Arc::new(ring::default_provider());
        let chain = chain(&self.server.certificate)?;
        let key = PrivateKeyDer::from_pem_slice(self.server.key.as_bytes());
        let key = key.map_err(|_| {
            if self.server.key.contains("ENCRYPTED") {
                let why = "tls.key is encrypted: store it without a password, as `openssl pkey` writes it";
                return TlsFailed::Unsound(why.to_owned());
            }
            TlsFailed::NotAKey("tls.key")
        })?;
        let unsound =
            |error: rustls::Error| TlsFailed::Unsound(in_words(&self.server, &error, now));
        CertifiedKey::from_der(chain.clone(), key, &provider).map_err(unsound)?;
        let roots = Arc::new(roots(&self.authorities)?);
        let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider).build();
        let verifier = verifier.map_err(|error| TlsFailed::Unsound(error.to_string()))?;
        let Some((leaf, between)) = chain.split_first() else {
            return Err(TlsFailed::NotACertificate("tls.crt"));
        };
        let name = name_for(&self.server.certificate, names)?;
        let now = Duration::from_secs(u64::try_from(now.as_second()).unwrap_or_default());
        let now = UnixTime::since_unix_epoch(now);
        let verified = verifier.verify_server_cert(leaf, between, &name, &[], now);
        verified.map(drop).map_err(unsound)
    }
}

/// Translates a rustls error into a message that says what is wrong with the certificate and how to fix it.
fn in_words(server: &Pair, error: &rustls::Error, now: Timestamp) -> String {
    const KNOWN: [(&str, &str); 5] = [
        (
            "CaUsedAsEndEntity",
            "it is a CA certificate (CA:TRUE): use that CA to issue a server certificate",
        ),
        (
            "UnsupportedCertVersion",
            "it is an X.509 version 1 certificate, which has no subject alternative names: sign \
             it with extensions, as `openssl x509 -req -extfile` does",
        ),
        (
            "KeyMismatch",
            "tls.key is not the key of the first certificate in tls.crt: put the server \
             certificate first, then any intermediates",
        ),
        (
            "UnknownIssuer",
            "no certificate in ca.crt has signed it: add its CA to ca.crt, and append any \
             intermediates to tls.crt",
        ),
        (
            "failed to parse private key",
            "keys of this kind are not supported: use ECDSA with P-256 or P-384, Ed25519, or RSA with 2048 bits or more",
        ),
    ];
    let told = error.to_string();
    let told_of = |what: &str| told.contains(what);
    if told_of("certificate expired") || told_of("certificate not valid yet") {
        let wrong = read(&server.certificate, |it| {
            let (begin, end) = (it.validity().not_before, it.validity().not_after);
            if end.timestamp() < now.as_second() {
                format!("it expired on {end}")
            } else if begin.timestamp() > now.as_second() {
                format!("it is not valid before {begin}")
            } else {
                "an intermediate certificate in tls.crt has expired, or is not valid yet".to_owned()
            }
        });
        return wrong.unwrap_or(told);
    }
    if let Some((_, why)) = KNOWN.iter().find(|(word, _)| told.contains(word)) {
        return (*why).to_owned();
    }
    let plain = told.strip_prefix("invalid peer certificate: ");
    plain.unwrap_or(&told).to_owned()
}

/// Returns the first of `names` that the certificate's SANs cover.
pub(super) fn name_for(
    certificate: &str,
    names: &[String],
) -> Result<ServerName<'static>, TlsFailed> {
    let has = read(certificate, names_in)?;
    let is_for = |name: &&String| {
        let wildcard = name.split_once('.').map(|(_, domain)| format!("*.{domain}"));
        has.contains(*name) || wildcard.is_some_and(|it| has.contains(&it))
    };
    let Some(name) = names.iter().find(is_for) else {
        let has: Vec<String> = has.into_iter().collect();
        let wanted = names.first().cloned().unwrap_or_default();
        if has.is_empty() {
            return Err(TlsFailed::Unsound(format!(
                "it has no DNS names or IP addresses as subject alternative names (SANs), and clients ignore the common name: issue it with the SAN {wanted}"
            )));
        }
        return Err(TlsFailed::Unsound(format!(
            "it is valid for {}, but clients connect to {wanted}",
            has.join(", ")
        )));
    };
    ServerName::try_from(name.clone()).map_err(|_| TlsFailed::Name(name.clone()))
}

/// Returns the time at which a PEM certificate expires.
///
/// # Errors
///
/// [`TlsError::NotACertificate`].
pub fn expires(certificate: &str) -> Result<Timestamp, TlsFailed> {
    let end = read(certificate, |it| it.validity().not_after.timestamp())?;
    Timestamp::from_second(end).map_err(|_| TlsFailed::NotACertificate("tls.crt"))
}

/// Returns the time from which a PEM certificate is valid.
pub(super) fn begins(certificate: &str) -> Result<Timestamp, TlsFailed> {
    let begin = read(certificate, |it| it.validity().not_before.timestamp())?;
    Timestamp::from_second(begin).map_err(|_| TlsFailed::NotACertificate("tls.crt"))
}

/// Whether the certificate has an Ed25519 key. BoringSSL (used by gRPC for Python, C++, Ruby and PHP) does not offer
/// it, and Netty cannot read it.
pub(super) fn is_for_ed25519(certificate: &str) -> bool {
    let is = read(certificate, |it| it.public_key().algorithm.algorithm == OID_SIG_ED25519);
    is.unwrap_or_default()
}

/// Returns the common name suffix, derived from the public key, that identifies an operator-generated CA.
pub(super) fn mark_of(key: &[u8]) -> String {
    format!("-ca-{}", hex::encoded(&Sha1::digest(key)[..4]))
}

/// Returns the cluster for which the operator generated this CA, or `None` for any other CA.
pub(super) fn cluster_of(authority: &str) -> Option<String> {
    let made = read(authority, |it| {
        let mark = mark_of(&it.public_key().subject_public_key.data);
        let name = it.subject().iter_common_name().next()?.as_str().ok()?;
        name.strip_suffix(&mark).map(str::to_owned)
    });
    made.ok().flatten()
}

/// Returns the DNS names and IP addresses in a certificate's SANs.
pub(super) fn names_of(certificate: &str) -> Result<BTreeSet<String>, TlsFailed> {
    read(certificate, names_in)
}

/// Whether the CA `authority` signed any certificate in the chain `certificate`.
pub(super) fn leads_to(certificate: &str, authority: &str) -> bool {
    let authority = chain(authority).unwrap_or_default();
    let authority = authority.first().map(|it| parse_x509_certificate(it));
    let Some(Ok((_, authority))) = authority else {
        return false;
    };
    let signed = |link: &CertificateDer<'_>| {
        let link = parse_x509_certificate(link);
        link.is_ok_and(|(_, link)| link.verify_signature(Some(authority.public_key())).is_ok())
    };
    chain(certificate).unwrap_or_default().iter().any(signed)
}

/// Splits a PEM bundle into its individual certificates.
#[must_use]
pub fn split(bundle: &str) -> Vec<String> {
    const END: &str = "-----END CERTIFICATE-----";
    let pieces = bundle.split_inclusive(END);
    let pieces = pieces.filter_map(|it| Some(it[it.find("-----BEGIN CERTIFICATE")?..].to_owned()));
    pieces.map(|it| it + "\n").collect()
}

pub(super) fn roots(authorities: &[String]) -> Result<RootCertStore, TlsFailed> {
    let mut roots = RootCertStore::empty();
    for authority in authorities {
        for certificate in chain(authority)? {
            let added = roots.add(certificate);
            added.map_err(|_| TlsFailed::NotACertificate("ca.crt"))?;
        }
    }
    if roots.is_empty() {
        roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned());
    }
    Ok(roots)
}

pub(super) fn chain(certificates: &str) -> Result<Vec<CertificateDer<'static>>, TlsFailed> {
    let all = CertificateDer::pem_slice_iter(certificates.as_bytes());
    let all: Result<Vec<_>, _> = all.collect();
    let all = all.ok().filter(|all| !all.is_empty());
    all.ok_or(TlsFailed::NotACertificate("tls.crt"))
}

fn read<T>(
    certificate: &str,
    look: impl FnOnce(&X509Certificate<'_>) -> T,
) -> Result<T, TlsFailed> {
    let chain = chain(certificate)?;
    let none = || TlsFailed::NotACertificate("tls.crt");
    let first = chain.first().ok_or_else(none)?;
    let (_, parsed) = parse_x509_certificate(first).map_err(|_| none())?;
    Ok(look(&parsed))
}

fn names_in(certificate: &X509Certificate<'_>) -> BTreeSet<String> {
    let extension = certificate.subject_alternative_name().ok().flatten();
    let names = extension.iter().flat_map(|it| &it.value.general_names);
    let names = names.filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_lowercase()),
        GeneralName::IPAddress(bytes) => address(bytes).map(|it| it.to_string()),
        _ => None,
    });
    names.collect()
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    let four = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    let sixteen = <[u8; 16]>::try_from(bytes).map(IpAddr::from);
    four.or(sixteen).ok()
}
