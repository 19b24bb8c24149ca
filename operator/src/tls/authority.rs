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
    crypto::ring,
    pki_types::{PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};

use super::{
    Pair, TlsFailed,
    certificate::{begins, chain, cluster_of, expires, is_for_ed25519, leads_to, mark_of},
};

const DAY: SignedDuration = SignedDuration::from_hours(24);
/// The lifetime of a cluster's first CA: ten years. Later CAs get twenty.
const AUTHORITY_LIVES: SignedDuration = DAY.saturating_mul(3650);
const NEXT_LIVES: SignedDuration = DAY.saturating_mul(7300);
/// A CA is replaced once it has less than this time left.
const SUCCEEDED_BEFORE: SignedDuration = DAY.saturating_mul(730);
const LEAF_LIVES: SignedDuration = DAY.saturating_mul(365);
/// A leaf certificate is renewed this long before it expires. A third of its lifetime leaves clients time to reload it.
pub(super) const RENEWED_BEFORE: SignedDuration = DAY.saturating_mul(120);
/// Certificates are backdated by this much to tolerate clock skew.
const VALID_BEFORE: SignedDuration = SignedDuration::from_hours(1);
/// The time after which all clients are assumed to trust a new CA. By then, every certificate loaded with an older CA
/// bundle has expired, so even clients that read their files only at startup have restarted.
const KNOWN_TO_ALL_AFTER: SignedDuration = LEAF_LIVES.saturating_add(DAY);

impl Pair {
    /// Whether the certificate and the key both parse and match each other.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).ok();
        let chain = chain(&self.certificate).ok();
        let provider = ring::default_provider();
        let both = key.zip(chain);
        both.is_some_and(|(key, chain)| CertifiedKey::from_der(chain, key, &provider).is_ok())
    }
}

/// All CAs of a cluster. Clients and peers have separate CAs, so that a client certificate is not accepted on the peer
/// port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signers {
    /// The CAs that sign client certificates and the members' server certificate.
    pub clients: Authorities,
    /// The CAs that sign peer certificates.
    pub peers: Authorities,
}

impl Signers {
    /// Generates new client and peer CAs.
    ///
    /// # Errors
    ///
    /// See [`TlsError`].
    pub fn new(cluster: &str, now: Timestamp) -> Result<Self, TlsFailed> {
        Ok(Self {
            clients: Authorities::new(cluster, now)?,
            peers: Authorities::new(cluster, now)?,
        })
    }

    /// Returns the rotated CAs if the client or peer CAs are due for rotation.
    ///
    /// # Errors
    ///
    /// See [`TlsError`].
    pub fn successors(&self, cluster: &str, now: Timestamp) -> Result<Option<Self>, TlsFailed> {
        let clients = self.clients.successors(cluster, now)?;
        let peers = self.peers.successors(cluster, now)?;
        let is_news = clients.is_some() || peers.is_some();
        Ok(is_news.then(|| Self {
            clients: clients.unwrap_or_else(|| self.clients.clone()),
            peers: peers.unwrap_or_else(|| self.peers.clone()),
        }))
    }

    /// Whether every CA certificate parses and matches its key.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.clients.is_whole() && self.peers.is_whole()
    }
}

/// The subject that a leaf certificate is issued for.
pub(super) enum Holder<'a> {
    /// The members' server certificate, with these SANs.
    Server(&'a [String]),
    /// A client with this common name, which etcd uses as the user name if authentication is enabled.
    Client(&'a str),
    /// A client without a common name, which logs in with a password. With authentication enabled, etcd's JSON gateway
    /// accepts only such certificates.
    Nameless,
}

/// The current CA and its successor, for either client or peer certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authorities {
    /// The CA that signs new certificates.
    pub current: Pair,
    /// The successor CA, which is already trusted but does not sign yet.
    pub next: Pair,
}

impl Authorities {
    /// Generates a current CA and its successor.
    ///
    /// # Errors
    ///
    /// See [`TlsError`].
    pub fn new(cluster: &str, now: Timestamp) -> Result<Self, TlsFailed> {
        Ok(Self {
            current: authority(cluster, now, AUTHORITY_LIVES)?,
            next: authority(cluster, now, NEXT_LIVES)?,
        })
    }

    /// Returns the rotated CAs if the current one expires soon, or if a legacy Ed25519 CA can be replaced.
    ///
    /// # Errors
    ///
    /// See [`TlsError`].
    pub fn successors(&self, cluster: &str, now: Timestamp) -> Result<Option<Self>, TlsFailed> {
        let lasts = |pair: &Pair| {
            let left = expires(&pair.certificate)?.duration_since(now);
            Ok::<_, TlsFailed>(left >= SUCCEEDED_BEFORE)
        };
        let after = |current: &Pair| {
            let next = authority(cluster, now, NEXT_LIVES)?;
            let current = current.clone();
            Ok::<_, TlsFailed>(Some(Self { current, next }))
        };
        if !lasts(&self.current)? || self.may_follow_early(now)? {
            if lasts(&self.next)? {
                return after(&self.next);
            }
            return Self::new(cluster, now).map(Some);
        }
        if self.next.is_of_earlier_kind() {
            return after(&self.current);
        }
        Ok(None)
    }

    /// Whether a legacy Ed25519 CA can be replaced early, because its successor has a supported key and all clients
    /// trust it.
    fn may_follow_early(&self, now: Timestamp) -> Result<bool, TlsFailed> {
        let is_better = self.current.is_of_earlier_kind() && !self.next.is_of_earlier_kind();
        Ok(is_better && self.is_next_known(now)?)
    }

    /// Returns when the legacy Ed25519 CA will be replaced, or `None` if the current CA is not one.
    #[must_use]
    pub fn better_from(&self) -> Option<Timestamp> {
        let next = begins(&self.next.certificate).ok()?;
        let is_earlier = self.current.is_of_earlier_kind();
        is_earlier.then(|| next + KNOWN_TO_ALL_AFTER)
    }

    fn is_next_known(&self, now: Timestamp) -> Result<bool, TlsFailed> {
        let since = begins(&self.next.certificate)?;
        Ok(now.duration_since(since) >= KNOWN_TO_ALL_AFTER)
    }

    /// Whether certificates from the previous CA may still be in use after a gradual rotation. After a forced
    /// replacement, both CAs were created together and this is false.
    pub(super) fn follow_another(&self, now: Timestamp) -> Result<bool, TlsFailed> {
        let [current, next] = [&self.current, &self.next].map(|it| begins(&it.certificate));
        Ok(next? > current? && !self.is_next_known(now)?)
    }

    /// Whether both CA certificates parse and match their keys.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        let mut pairs = [&self.current, &self.next].into_iter();
        pairs.all(Pair::is_whole)
    }

    pub(super) fn issue(&self, holder: &Holder<'_>, now: Timestamp) -> Result<Pair, TlsFailed> {
        self.current.issue(holder, now)
    }

    /// Whether `authority` is one of these CAs, or an earlier CA that the operator generated for the same cluster.
    pub(super) fn include(&self, authority: &str) -> bool {
        let both = [&self.current, &self.next].map(|it| it.certificate.as_str());
        let cluster = || cluster_of(authority);
        both.contains(&authority)
            || cluster().is_some() && both.iter().any(|it| cluster_of(it) == cluster())
    }

    /// Returns the CA that signed `certificate`, if it is one of these.
    pub(super) fn signer_of(&self, certificate: &str) -> Option<&Pair> {
        let mut both = [&self.current, &self.next].into_iter();
        both.find(|it| leads_to(certificate, &it.certificate))
    }
}

impl Pair {
    /// Whether the CA certificate `authority` signed this certificate or one of its intermediates.
    #[must_use]
    pub fn is_signed_by(&self, authority: &str) -> bool {
        leads_to(&self.certificate, authority)
    }

    /// Whether the certificate needs no renewal: `authority` signed it, its key is not Ed25519, and it does not expire
    /// soon.
    pub(super) fn is_up_to_date(
        &self,
        authority: &Self,
        now: Timestamp,
    ) -> Result<bool, TlsFailed> {
        let left = expires(&self.certificate)?.duration_since(now);
        Ok(left >= RENEWED_BEFORE
            && self.is_signed_by(&authority.certificate)
            && !is_for_ed25519(&self.certificate))
    }

    /// Whether this is an operator-generated CA with an Ed25519 key, which gRPC and Java clients do not support.
    /// User-provided CAs do not count.
    fn is_of_earlier_kind(&self) -> bool {
        is_for_ed25519(&self.certificate) && cluster_of(&self.certificate).is_some()
    }

    /// Issues a server certificate for `names`, using this pair as the CA.
    ///
    /// # Errors
    ///
    /// See [`TlsError`].
    pub fn sign_server(&self, names: &[String], now: Timestamp) -> Result<Self, TlsFailed> {
        self.issue(&Holder::Server(names), now)
    }

    /// Issues a certificate with a new key for `holder`, using this pair as the CA.
    pub(super) fn issue(&self, holder: &Holder<'_>, now: Timestamp) -> Result<Self, TlsFailed> {
        self.issue_for(&new_key()?, holder, now)
    }

    pub(super) fn issue_for(
        &self,
        key: &KeyPair,
        holder: &Holder<'_>,
        now: Timestamp,
    ) -> Result<Self, TlsFailed> {
        let signer = KeyPair::from_pem(&self.key)?;
        let issuer = Issuer::from_ca_cert_pem(&self.certificate, signer)?;
        let mut wanted = match holder {
            Holder::Server(names) => {
                let mut wanted = CertificateParams::new(names.to_vec())?;
                wanted.distinguished_name = common_name("etcd");
                // In configurations of earlier releases, etcd's gRPC gateway also uses it as a client certificate.
                wanted.extended_key_usages =
                    vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
                wanted
            }
            Holder::Client(name) => {
                let mut wanted = CertificateParams::default();
                wanted.distinguished_name = common_name(name);
                wanted.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
                wanted
            }
            Holder::Nameless => {
                let mut wanted = CertificateParams::default();
                wanted.distinguished_name = DistinguishedName::new();
                wanted.distinguished_name.push(DnType::OrganizationName, "etcd");
                wanted.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
                wanted
            }
        };
        wanted.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        wanted.use_authority_key_identifier_extension = true;
        lives(&mut wanted, now, LEAF_LIVES);
        Ok(Pair { certificate: wanted.signed_by(key, &issuer)?.pem(), key: key.serialize_pem() })
    }
}

fn authority(cluster: &str, now: Timestamp, time: SignedDuration) -> Result<Pair, TlsFailed> {
    authority_with(&new_key()?, cluster, now, time)
}

pub(super) fn authority_with(
    key: &KeyPair,
    cluster: &str,
    now: Timestamp,
    time: SignedDuration,
) -> Result<Pair, TlsFailed> {
    let mut wanted = CertificateParams::default();
    wanted.distinguished_name = common_name(&(cluster.to_owned() + &mark_of(key.der_bytes())));
    wanted.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    wanted.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    lives(&mut wanted, now, time);
    Ok(Pair { certificate: wanted.self_signed(key)?.pem(), key: key.serialize_pem() })
}

/// Generates an ECDSA P-256 key. Randomness comes from libc, so a simulation can seed it, and it is the only thing that
/// can fail.
fn new_key() -> Result<KeyPair, TlsFailed> {
    let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256);
    key.map_err(|_| TlsFailed::Random(getrandom::Error::UNEXPECTED))
}

fn common_name(name: &str) -> DistinguishedName {
    let mut names = DistinguishedName::new();
    names.push(DnType::CommonName, name);
    names
}

fn lives(wanted: &mut CertificateParams, now: Timestamp, time: SignedDuration) {
    let at = |time: Timestamp| {
        let since_1970 = u64::try_from(time.as_second()).unwrap_or_default();
        date_time_ymd(1970, 1, 1) + Duration::from_secs(since_1970)
    };
    wanted.not_before = at(now - VALID_BEFORE);
    wanted.not_after = at(now + time);
}
