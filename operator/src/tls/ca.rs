//! The cluster's CAs: key generation, certificate issuing, lifetimes and CA rotation.
//!
//! Invariants: the next CA exists and is trusted years before the current one expires. Keys are ECDSA P-256, which all
//! common clients support, including gRPC and Java.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, date_time_ymd,
};
use rustls::{
    pki_types::{PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};

use super::{
    CertKeyPair, TlsError,
    certificate::{
        ca_common_name_suffix, cluster_name_from_ca, expiry_time, has_ed25519_key,
        is_chain_signed_by, parse_chain, validity_start_time,
    },
    crypto_provider,
    signing_key::CaSigningKey,
};

const DAY: SignedDuration = SignedDuration::from_hours(24);
/// The lifetime of a cluster's first CA: ten years. Later CAs get twenty.
const INITIAL_CA_LIFETIME: SignedDuration = DAY.saturating_mul(3650);
const NEXT_CA_LIFETIME: SignedDuration = DAY.saturating_mul(7300);
/// How long before its expiry a CA is replaced.
const CA_RENEW_BEFORE: SignedDuration = DAY.saturating_mul(730);
const LEAF_LIFETIME: SignedDuration = DAY.saturating_mul(365);
/// How long before expiry a leaf certificate is renewed: a third of its lifetime, to give clients time to reload it.
pub(super) const LEAF_RENEW_BEFORE: SignedDuration = DAY.saturating_mul(120);
/// Certificates are backdated by this much to tolerate clock skew.
const CERTIFICATE_BACKDATE_PERIOD: SignedDuration = SignedDuration::from_hours(1);
/// How long the operator waits before it assumes that all clients trust a new CA. Every client certificate expires
/// within this period, so each client must have reloaded its TLS files by then, and those files include the new CA.
const TRUST_PROPAGATION_PERIOD: SignedDuration = LEAF_LIFETIME.saturating_add(DAY);

impl CertKeyPair {
    /// Whether the certificate and the key both parse and match each other.
    #[must_use]
    pub(crate) fn is_well_formed(&self) -> bool {
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).ok();
        let chain = parse_chain(&self.certificate).ok();
        let provider = crypto_provider();
        let both = key.zip(chain);
        both.is_some_and(|(key, chain)| CertifiedKey::from_der(chain, key, &provider).is_ok())
    }
}

/// All CAs of a cluster. Clients and peers have separate CAs, so that a client certificate is not accepted on the peer
/// port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterCas {
    /// The CAs that sign client certificates and the members' server certificate.
    pub clients: RotatingCa,
    pub peers: RotatingCa,
}

impl ClusterCas {
    pub fn new(cluster: &str, now: Timestamp) -> Result<Self, TlsError> {
        Ok(Self { clients: RotatingCa::new(cluster, now)?, peers: RotatingCa::new(cluster, now)? })
    }

    /// Returns the rotated CAs if the client or peer CAs are due for rotation.
    pub(crate) fn rotate_if_due(
        &self,
        cluster: &str,
        now: Timestamp,
    ) -> Result<Option<Self>, TlsError> {
        let clients = self.clients.rotate_if_due(cluster, now)?;
        let peers = self.peers.rotate_if_due(cluster, now)?;
        let is_rotated = clients.is_some() || peers.is_some();
        Ok(is_rotated.then(|| Self {
            clients: clients.unwrap_or_else(|| self.clients.clone()),
            peers: peers.unwrap_or_else(|| self.peers.clone()),
        }))
    }
}

pub(super) enum CertificateSubject<'a> {
    /// The members' server certificate, with these SANs.
    Server(&'a [String]),
    /// A client with this common name, which etcd uses as the user name if authentication is enabled.
    Client(&'a str),
    /// A client that logs in with a password, so its certificate has no common name. When etcd authentication is on,
    /// etcd's JSON gateway rejects any client certificate that has a common name.
    Nameless,
}

/// The current CA and its successor, for either client or peer certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotatingCa {
    /// The CA that signs new certificates.
    pub current: CertKeyPair,
    /// The successor CA, which is already trusted but does not sign yet.
    pub next: CertKeyPair,
}

impl RotatingCa {
    pub(crate) fn new(cluster: &str, now: Timestamp) -> Result<Self, TlsError> {
        Ok(Self {
            current: generate_ca(cluster, now, INITIAL_CA_LIFETIME)?,
            next: generate_ca(cluster, now, NEXT_CA_LIFETIME)?,
        })
    }

    /// Returns the CAs after a rotation, or `None` if none is due. A CA is replaced when it nears expiry, or earlier if
    /// a previous operator release gave it an Ed25519 key.
    pub(crate) fn rotate_if_due(
        &self,
        cluster: &str,
        now: Timestamp,
    ) -> Result<Option<Self>, TlsError> {
        let lasts = |pair: &CertKeyPair| {
            let left = expiry_time(&pair.certificate)?.duration_since(now);
            Ok::<_, TlsError>(left >= CA_RENEW_BEFORE)
        };
        let after = |current: &CertKeyPair| {
            let next = generate_ca(cluster, now, NEXT_CA_LIFETIME)?;
            Ok::<_, TlsError>(Some(Self { current: current.clone(), next }))
        };
        if !lasts(&self.current)? || self.can_rotate_early(now)? {
            if lasts(&self.next)? {
                return after(&self.next);
            }
            return Self::new(cluster, now).map(Some);
        }
        if self.next.is_legacy_ed25519_ca() {
            return after(&self.current);
        }
        Ok(None)
    }

    /// Whether the current CA can be replaced ahead of schedule: it has a legacy Ed25519 key, the next CA does not, and
    /// all clients already trust the next CA.
    fn can_rotate_early(&self, now: Timestamp) -> Result<bool, TlsError> {
        let is_better = self.current.is_legacy_ed25519_ca() && !self.next.is_legacy_ed25519_ca();
        Ok(is_better && self.is_next_ca_trusted(now)?)
    }

    /// Returns when the current CA will be replaced if it is a legacy Ed25519 CA, and `None` otherwise.
    #[must_use]
    pub(crate) fn legacy_ca_rotation_time(&self) -> Option<Timestamp> {
        let next = validity_start_time(&self.next.certificate).ok()?;
        next.checked_add(TRUST_PROPAGATION_PERIOD)
            .ok()
            .filter(|_| self.current.is_legacy_ed25519_ca())
    }

    fn is_next_ca_trusted(&self, now: Timestamp) -> Result<bool, TlsError> {
        let since = validity_start_time(&self.next.certificate)?;
        Ok(now.duration_since(since) >= TRUST_PROPAGATION_PERIOD)
    }

    /// Whether a regular CA rotation happened within the last [`TRUST_PROPAGATION_PERIOD`]. If so, certificates from
    /// the previous CA may still be in use.
    pub(super) fn was_recently_rotated(&self, now: Timestamp) -> Result<bool, TlsError> {
        let [current, next] =
            [&self.current, &self.next].map(|it| validity_start_time(&it.certificate));
        // A forced replacement creates both CAs at the same time, and does not count as a rotation.
        Ok(next? > current? && !self.is_next_ca_trusted(now)?)
    }

    pub(super) fn issue(
        &self,
        subject: &CertificateSubject<'_>,
        now: Timestamp,
    ) -> Result<CertKeyPair, TlsError> {
        self.current.issue(subject, now)
    }

    /// Whether `ca` is the current CA, the next CA, or an earlier CA that the operator generated for the same cluster.
    pub(super) fn is_own_ca(&self, ca: &str) -> bool {
        let both = [&self.current, &self.next].map(|it| it.certificate.as_str());
        let cluster = || cluster_name_from_ca(ca);
        both.contains(&ca)
            || cluster().is_some() && both.iter().any(|it| cluster_name_from_ca(it) == cluster())
    }

    pub(super) fn signer_of(&self, certificate: &str) -> Option<&CertKeyPair> {
        let mut both = [&self.current, &self.next].into_iter();
        both.find(|it| is_chain_signed_by(certificate, &it.certificate))
    }
}

impl CertKeyPair {
    /// Whether the CA certificate `ca` signed this certificate or one of its intermediates.
    #[must_use]
    pub fn is_signed_by(&self, ca: &str) -> bool {
        is_chain_signed_by(&self.certificate, ca)
    }

    /// Whether the certificate can be kept. It must be renewed if it expires soon, has a legacy Ed25519 key, or was
    /// signed by a CA other than `ca`.
    pub(super) fn is_up_to_date(&self, ca: &Self, now: Timestamp) -> Result<bool, TlsError> {
        let left = expiry_time(&self.certificate)?.duration_since(now);
        Ok(left >= LEAF_RENEW_BEFORE
            && self.is_signed_by(&ca.certificate)
            && !has_ed25519_key(&self.certificate))
    }

    /// Whether the operator generated this CA and gave it an Ed25519 key, as earlier releases did. gRPC and Java
    /// clients do not support such keys. Always false for a CA that the user provided.
    fn is_legacy_ed25519_ca(&self) -> bool {
        has_ed25519_key(&self.certificate) && cluster_name_from_ca(&self.certificate).is_some()
    }

    pub fn issue_server_certificate(
        &self,
        names: &[String],
        now: Timestamp,
    ) -> Result<Self, TlsError> {
        self.issue(&CertificateSubject::Server(names), now)
    }

    /// Issues a certificate with a new key for `subject`, using this pair as the CA.
    pub(super) fn issue(
        &self,
        subject: &CertificateSubject<'_>,
        now: Timestamp,
    ) -> Result<Self, TlsError> {
        self.issue_certificate_with_key(&generate_key()?, subject, now)
    }

    pub(super) fn issue_certificate_with_key(
        &self,
        key: &KeyPair,
        subject: &CertificateSubject<'_>,
        now: Timestamp,
    ) -> Result<Self, TlsError> {
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, CaSigningKey::new(self)?)?;
        let mut params = CertificateParams::default();
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        match subject {
            CertificateSubject::Server(names) => {
                params.subject_alt_names =
                    CertificateParams::new(names.to_vec())?.subject_alt_names;
                params.distinguished_name = subject_with_common_name("etcd");
                // In configurations of earlier releases, etcd's gRPC gateway also uses it as a client certificate.
                params.extended_key_usages.insert(0, ExtendedKeyUsagePurpose::ServerAuth);
            }
            CertificateSubject::Client(name) => {
                params.distinguished_name = subject_with_common_name(name)
            }
            CertificateSubject::Nameless => {
                params.distinguished_name = DistinguishedName::new();
                params.distinguished_name.push(DnType::OrganizationName, "etcd");
            }
        }
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.use_authority_key_identifier_extension = true;
        set_validity(&mut params, now, LEAF_LIFETIME);
        Ok(Self { certificate: params.signed_by(key, &issuer)?.pem(), key: key.serialize_pem() })
    }
}

fn generate_ca(
    cluster: &str,
    now: Timestamp,
    lifetime: SignedDuration,
) -> Result<CertKeyPair, TlsError> {
    generate_ca_with_key(&generate_key()?, cluster, now, lifetime)
}

pub(super) fn generate_ca_with_key(
    key: &KeyPair,
    cluster: &str,
    now: Timestamp,
    lifetime: SignedDuration,
) -> Result<CertKeyPair, TlsError> {
    let mut params = CertificateParams::default();
    params.distinguished_name =
        subject_with_common_name(&(cluster.to_owned() + &ca_common_name_suffix(key.der_bytes())));
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, now, lifetime);
    Ok(CertKeyPair { certificate: params.self_signed(key)?.pem(), key: key.serialize_pem() })
}

/// Generates an ECDSA P-256 key. Takes its random numbers from libc, so that the simulator can substitute seeded ones
/// and get the same key in every run. Fails only if no random numbers are available.
fn generate_key() -> Result<KeyPair, TlsError> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256);
    key.map_err(|_| TlsError::Random(getrandom::Error::UNEXPECTED))
}

fn subject_with_common_name(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}

fn set_validity(params: &mut CertificateParams, now: Timestamp, lifetime: SignedDuration) {
    let at = |time: Timestamp| {
        let since_1970 = u64::try_from(time.as_second()).unwrap_or_default();
        date_time_ymd(1970, 1, 1) + Duration::from_secs(since_1970)
    };
    params.not_before = at(now - CERTIFICATE_BACKDATE_PERIOD);
    params.not_after = at(now + lifetime);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::legacy_fixtures::certificates_from_earlier_release;

    #[test]
    fn a_successor_from_the_year_9999_has_no_rotation_time() {
        let now = Timestamp::constant(1_800_000_000, 0);
        let mut ca = certificates_from_earlier_release(&["demo".to_owned()], now).0.clients;
        assert!(ca.legacy_ca_rotation_time().is_some());
        let mut params = CertificateParams::default();
        (params.not_before, params.not_after) =
            (date_time_ymd(9999, 6, 1), date_time_ymd(9999, 12, 1));
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).expect("a key");
        ca.next.certificate = params.self_signed(&key).expect("a certificate").pem();
        assert_eq!(ca.legacy_ca_rotation_time(), None);
    }
}
