//! The authority of a cluster, and what it signs.
//!
//! Owns: how keys and certificates are made, and how long they live.
//! Always holds: the next authority is there, and trusted, years before the first one ends. Keys are of the kind that
//! the TLS of every usual client knows, gRPC's and Java's too.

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
/// Ten years, and twenty for the one that comes after.
const AUTHORITY_LIVES: SignedDuration = DAY.saturating_mul(3650);
const NEXT_LIVES: SignedDuration = DAY.saturating_mul(7300);
/// An authority with less than this left signs nothing any more.
const SUCCEEDED_BEFORE: SignedDuration = DAY.saturating_mul(730);
const LEAF_LIVES: SignedDuration = DAY.saturating_mul(365);
/// A third of that: time for whoever does not notice at once that there is a new one.
pub(super) const RENEWED_BEFORE: SignedDuration = DAY.saturating_mul(120);
/// Clocks differ.
const VALID_BEFORE: SignedDuration = SignedDuration::from_hours(1);
/// All certificates have ended by then that somebody may have read beside an earlier list of authorities. So clients that
/// read their files once, when they start, have started anew.
const KNOWN_TO_ALL_AFTER: SignedDuration = LEAF_LIVES.saturating_add(DAY);

impl Pair {
    /// Whether both can be read, and belong together.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).ok();
        let chain = chain(&self.certificate).ok();
        let provider = ring::default_provider();
        let both = key.zip(chain);
        both.is_some_and(|(key, chain)| CertifiedKey::from_der(chain, key, &provider).is_ok())
    }
}

/// Everybody who signs for a cluster. No client's certificate opens the port of the members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signers {
    /// For clients, and for members towards them.
    pub clients: Authorities,
    /// For members among themselves.
    pub peers: Authorities,
}

impl Signers {
    /// Makes all of them.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn new(cluster: &str, now: Timestamp) -> Result<Self, TlsFailed> {
        Ok(Self {
            clients: Authorities::new(cluster, now)?,
            peers: Authorities::new(cluster, now)?,
        })
    }

    /// Who is to sign from now on, if that is somebody else.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn successors(&self, cluster: &str, now: Timestamp) -> Result<Option<Self>, TlsFailed> {
        let clients = self.clients.successors(cluster, now)?;
        let peers = self.peers.successors(cluster, now)?;
        let is_news = clients.is_some() || peers.is_some();
        Ok(is_news.then(|| Self {
            clients: clients.unwrap_or_else(|| self.clients.clone()),
            peers: peers.unwrap_or_else(|| self.peers.clone()),
        }))
    }

    /// Whether all of them can sign.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.clients.is_whole() && self.peers.is_whole()
    }
}

/// For whom a certificate is.
pub(super) enum Holder<'a> {
    /// The members, under these names.
    Server(&'a [String]),
    /// A client. etcd takes the name for that of the user, where authentication is on.
    Client(&'a str),
    /// A client that says with a password who it is. etcd takes no requests in JSON from others then.
    Nameless,
}

/// Who signs for a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authorities {
    /// Signs now.
    pub current: Pair,
    /// Is trusted already, and will sign.
    pub next: Pair,
}

impl Authorities {
    /// Makes both.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn new(cluster: &str, now: Timestamp) -> Result<Self, TlsFailed> {
        Ok(Self {
            current: authority(cluster, now, AUTHORITY_LIVES)?,
            next: authority(cluster, now, NEXT_LIVES)?,
        })
    }

    /// Who is to sign from now on, if that is somebody else.
    ///
    /// # Errors
    /// See [`TlsFailed`].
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

    /// Whether the next one has a key that more clients know, and all have heard of it.
    fn may_follow_early(&self, now: Timestamp) -> Result<bool, TlsFailed> {
        let is_better = self.current.is_of_earlier_kind() && !self.next.is_of_earlier_kind();
        Ok(is_better && self.is_next_known(now)?)
    }

    /// When the next one takes the place of one whose key some clients do not know; None where all do.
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

    /// Whether somebody may still show what an earlier authority has signed, in whose place others have come by and by.
    /// Where somebody wanted the earlier one gone, both were made at once.
    pub(super) fn follow_another(&self, now: Timestamp) -> Result<bool, TlsFailed> {
        let [current, next] = [&self.current, &self.next].map(|it| begins(&it.certificate));
        Ok(next? > current? && !self.is_next_known(now)?)
    }

    /// Whether both can sign.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        let mut pairs = [&self.current, &self.next].into_iter();
        pairs.all(Pair::is_whole)
    }

    pub(super) fn issue(&self, holder: &Holder<'_>, now: Timestamp) -> Result<Pair, TlsFailed> {
        self.current.issue(holder, now)
    }

    /// Whether this is one of them, or one that the operator has made earlier for the same cluster.
    pub(super) fn include(&self, authority: &str) -> bool {
        let both = [&self.current, &self.next].map(|it| it.certificate.as_str());
        let cluster = || cluster_of(authority);
        both.contains(&authority)
            || cluster().is_some() && both.iter().any(|it| cluster_of(it) == cluster())
    }

    /// The one of them that has signed this.
    pub(super) fn signer_of(&self, certificate: &str) -> Option<&Pair> {
        let mut both = [&self.current, &self.next].into_iter();
        both.find(|it| leads_to(certificate, &it.certificate))
    }
}

impl Pair {
    /// Whether this authority has signed it, or one that leads to it.
    #[must_use]
    pub fn is_signed_by(&self, authority: &str) -> bool {
        leads_to(&self.certificate, authority)
    }

    /// Whether this authority has signed it, for a key that all clients know, and it lasts for long enough.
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

    /// Whether the operator has made it with a key as it makes none any more: clients with gRPC's or Java's TLS do
    /// not know that kind. An authority that somebody brought is his own affair.
    fn is_of_earlier_kind(&self) -> bool {
        is_for_ed25519(&self.certificate) && cluster_of(&self.certificate).is_some()
    }

    /// Has the authority whose certificate this is sign one for a server with these names.
    ///
    /// # Errors
    /// See [`TlsFailed`].
    pub fn sign_server(&self, names: &[String], now: Timestamp) -> Result<Self, TlsFailed> {
        self.issue(&Holder::Server(names), now)
    }

    /// What the one who has this certificate of an authority signs.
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
                // With earlier configurations etcd's gateway for JSON calls the member itself with it.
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

/// Drawn through libc, whose random numbers a simulation may fix; nothing else can fail.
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
