//! The credentials and CAs of an etcd cluster that this cluster joins (`spec.bootstrap.join.secretRef`).
//!
//! Invariants: no error message and no `Debug` output contains a value from the Secret.

use std::fmt;

use jiff::Timestamp;
use x509_parser::x509::X509Version;

use super::{
    CertKeyPair, TlsClient,
    ca::CertificateSubject,
    certificate::{inspect_leaf_certificate, is_chain_signed_by},
    read_bundle,
};

/// The maximum number of certificates per bundle in the Secret named by `spec.bootstrap.join.secretRef`.
///
/// Validation checks each certificate of one bundle against each CA of another. With large bundles, this would block
/// the thread that serves all clusters.
const MAX_BUNDLE_CERTIFICATES: usize = 16;
const MAX_CERTIFICATE_BUNDLE_BYTES: usize = 64 << 10;

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PasswordLogin {
    pub username: String,
    pub password: String,
}

impl fmt::Debug for PasswordLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PasswordLogin").finish_non_exhaustive()
    }
}

/// The CAs of the existing etcd cluster that `spec.bootstrap.join` names. The members that the operator runs use these
/// CAs in addition to the EtcdCluster's own CAs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CaCertsOfJoinedCluster {
    pub clients: Vec<String>,
    pub peers: Vec<String>,
    /// The joined cluster's peer CA and its key, used to sign peer certificates. `None` without `peer-ca.key`.
    pub peer_signer: Option<CertKeyPair>,
}

/// The validated credentials for joining an existing etcd cluster, from `spec.bootstrap.join.secretRef`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct JoinCredentials {
    /// The CAs of the external members' server certificates.
    pub(crate) server_cas: Vec<String>,
    pub(crate) client: Option<CertKeyPair>,
    pub(crate) login: Option<PasswordLogin>,
    pub(crate) cas: CaCertsOfJoinedCluster,
    /// The peer CAs of the existing etcd cluster that this EtcdCluster joined, once that cluster's original members are
    /// removed. The remaining members keep trusting these CAs until the CA rotation finishes.
    pub(crate) former_peer_cas: Vec<String>,
}

/// The reason why the Secret named by `spec.bootstrap.join.secretRef` is invalid. Callers prefix the message with the
/// Secret's name, as in "Secret demo-join has tls.crt but no tls.key".
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidJoinSecret {
    #[error(
        "has none of the keys that the operator reads. For a client certificate, add ca.crt, tls.crt and \
         tls.key. For a password login, add username and password"
    )]
    Empty,
    #[error("has {has} but no {lacks}. Add the missing key")]
    Incomplete { has: &'static str, lacks: &'static str },
    #[error(
        "has a {0} that is not a PEM certificate bundle. Store only PEM-encoded certificates under \
         that key"
    )]
    NotABundle(&'static str),
    #[error(
        "has a {0} with more than 16 certificates or more than 64 KiB of data. Keep only the \
         certificates that the joined cluster uses"
    )]
    BundleTooLarge(&'static str),
    #[error(
        "has a tls.crt that no CA in ca.crt has signed. Append the signing CA to ca.crt. If you \
         are joining another EtcdCluster, that CA is client-ca.crt in that cluster's TLS Secret"
    )]
    UnknownClientCa,
    #[error(
        "has a {key} that cannot be used. The key must match {certificate} and must not be \
         encrypted. Supported key types are RSA (2048 bits or more), ECDSA (P-256 or P-384) and Ed25519"
    )]
    KeyMismatch { key: &'static str, certificate: &'static str },
    #[error(
        "has an X.509 version 1 certificate in {0}, which the operator's TLS library cannot use \
         with a key. Reissue it as version 3, for example with `openssl x509 -req -extfile`"
    )]
    CertificateVersion1(&'static str),
    #[error(
        "has a peer-ca.key for a CA whose name the operator cannot copy into certificates, for \
         example because it repeats an attribute such as DC or OU. Remove peer-ca.key, and make the \
         old members trust this cluster's peer CA instead"
    )]
    UnsupportedPeerCaName,
}

impl JoinCredentials {
    /// Parses and validates the join Secret. `secret_value` looks up one key of the Secret.
    pub(crate) fn parse<'a>(
        secret_value: impl Fn(&str) -> Option<&'a [u8]>,
    ) -> Result<Self, InvalidJoinSecret> {
        let text = |key: &str| {
            let text = String::from_utf8_lossy(secret_value(key)?).into_owned();
            (!text.trim().is_empty()).then_some(text)
        };
        let needs = [
            ("tls.crt", "tls.key"),
            ("tls.key", "tls.crt"),
            ("tls.crt", "ca.crt"),
            ("username", "password"),
            ("password", "username"),
            ("peer-ca.key", "peer-ca.crt"),
        ];
        let mut needs = needs.into_iter();
        if let Some((has, lacks)) = needs.find(|(a, b)| text(a).is_some() && text(b).is_none()) {
            return Err(InvalidJoinSecret::Incomplete { has, lacks });
        }
        let bundle = |key: &'static str| parse_bundle(key, secret_value(key).unwrap_or_default());
        let (server_cas, peers) = (bundle("ca.crt")?, bundle("peer-ca.crt")?);
        let chain = [bundle("tls.crt")?.concat()];
        let client =
            text("tls.key").map(|key| find_cert_for_key(&chain, &key, "tls.key", "tls.crt"));
        let signer = text("peer-ca.key")
            .map(|key| find_cert_for_key(&peers, &key, "peer-ca.key", "peer-ca.crt"));
        let (client, peer_signer) = (client.transpose()?, signer.transpose()?);
        if peer_signer.as_ref().is_some_and(is_name_altered_in_issued_certificates) {
            return Err(InvalidJoinSecret::UnsupportedPeerCaName);
        }
        // A CA that only signs server certificates must not gain the power to admit clients.
        let signs_client = |ca: &&String| client.as_ref().is_some_and(|it| it.is_signed_by(ca));
        let clients: Vec<String> = server_cas.iter().filter(signs_client).cloned().collect();
        if client.is_some() && clients.is_empty() {
            return Err(InvalidJoinSecret::UnknownClientCa);
        }
        // `kubectl create secret --from-file` keeps the file's last line break.
        let line = |key| text(key).map(|it| it.trim_end_matches(['\r', '\n']).to_owned());
        let login = line("username").zip(line("password"));
        let login = login.map(|(username, password)| PasswordLogin { username, password });
        let cas = CaCertsOfJoinedCluster { clients, peers, peer_signer };
        let parsed = Self { server_cas, client, login, cas, former_peer_cas: Vec::new() };
        if parsed == Self::default() { Err(InvalidJoinSecret::Empty) } else { Ok(parsed) }
    }

    /// Returns a copy that keeps only CA certificates: all client CAs, and those peer CAs that are in `trusted_peers`.
    /// The keys and the password are no longer needed once the joined cluster's original members have left.
    pub(crate) fn without_keys_and_password(&self, trusted_peers: &[String]) -> Self {
        let former = self.cas.peers.iter().chain(&self.former_peer_cas);
        Self {
            cas: CaCertsOfJoinedCluster {
                clients: self.cas.clients.clone(),
                ..CaCertsOfJoinedCluster::default()
            },
            former_peer_cas: former.filter(|it| trusted_peers.contains(it)).cloned().collect(),
            ..Self::default()
        }
    }

    /// Returns these credentials updated with `edited`, the new contents of the Secret in `spec.bootstrap.join`.
    ///
    /// Existing client and peer CAs are always kept, because members or clients may depend on them.
    pub(crate) fn merged_with_edited_secret(&self, edited: Self) -> Self {
        let mut cas = self.cas.clone();
        // There are no peer CAs without peer TLS, or after the external members have left. Add no CAs in those cases.
        if !cas.peers.is_empty() {
            extend_without_duplicates(&mut cas.clients, &edited.cas.clients);
            extend_without_duplicates(&mut cas.peers, &edited.cas.peers);
            cas.clients.truncate(MAX_BUNDLE_CERTIFICATES);
            cas.peers.truncate(MAX_BUNDLE_CERTIFICATES);
            let signer = edited.cas.peer_signer.clone();
            let signer = signer.filter(|it| cas.peers.contains(&it.certificate));
            cas.peer_signer = signer.or(cas.peer_signer);
        }
        Self { cas, former_peer_cas: self.former_peer_cas.clone(), ..edited }
    }

    /// Returns the subjects of the joined cluster's client CAs, such as `CN=etcd-ca`.
    pub(crate) fn client_ca_names(&self) -> Vec<String> {
        let name = |ca: &String| inspect_leaf_certificate(ca, |it| it.subject().to_string()).ok();
        self.cas.clients.iter().filter_map(name).collect()
    }
}

/// Splits the certificate bundle `file` into PEM certificates. Errors name its Secret `key`, such as `ca.crt`.
fn parse_bundle(key: &'static str, file: &[u8]) -> Result<Vec<String>, InvalidJoinSecret> {
    if file.len() > MAX_CERTIFICATE_BUNDLE_BYTES {
        return Err(InvalidJoinSecret::BundleTooLarge(key));
    }
    let entries = read_bundle(file).map_err(|_| InvalidJoinSecret::NotABundle(key))?;
    if entries.len() > MAX_BUNDLE_CERTIFICATES {
        return Err(InvalidJoinSecret::BundleTooLarge(key));
    }
    let all: Vec<String> = entries.into_iter().map(|it| it.pem).collect();
    let is_valid = all.iter().all(|it| inspect_leaf_certificate(it, |_| ()).is_ok());
    is_valid.then_some(all).ok_or(InvalidJoinSecret::NotABundle(key))
}

pub(super) fn extend_without_duplicates(list: &mut Vec<String>, additions: &[String]) {
    for item in additions {
        if !list.contains(item) {
            list.push(item.clone());
        }
    }
}

/// Finds the certificate in `certificates` that matches the private key `key_pem`, and returns the pair. The two file
/// names are only used in the error.
fn find_cert_for_key(
    certificates: &[String],
    key_pem: &str,
    key_file_name: &'static str,
    cert_file_name: &'static str,
) -> Result<CertKeyPair, InvalidJoinSecret> {
    let pair = |it: &String| CertKeyPair { certificate: it.clone(), key: key_pem.to_owned() };
    let found = certificates.iter().map(pair).find(CertKeyPair::is_well_formed);
    let is_version_1 = |certificate: &String| {
        inspect_leaf_certificate(certificate, |it| it.version() == X509Version::V1).unwrap_or(false)
    };
    found.ok_or_else(|| match certificates.iter().any(is_version_1) {
        true => InvalidJoinSecret::CertificateVersion1(cert_file_name),
        false => InvalidJoinSecret::KeyMismatch { key: key_file_name, certificate: cert_file_name },
    })
}

/// Whether the issuer in a certificate from `ca` differs from the subject of `ca`. etcd compares their bytes, and rcgen
/// keeps only one value per attribute.
fn is_name_altered_in_issued_certificates(ca: &CertKeyPair) -> bool {
    let Ok(issued) = ca.issue(&CertificateSubject::Nameless, Timestamp::UNIX_EPOCH) else {
        return false;
    };
    let issuer = inspect_leaf_certificate(&issued.certificate, |it| it.issuer().as_raw().to_vec());
    let subject = inspect_leaf_certificate(&ca.certificate, |it| it.subject().as_raw().to_vec());
    issuer.ok() != subject.ok()
}

/// If `signer` is an intermediate CA, appends its certificate to the chain of `leaf`. Without it, an external member
/// that trusts only the root CA could not verify `leaf`.
pub(super) fn with_intermediate_ca(mut leaf: CertKeyPair, signer: &CertKeyPair) -> CertKeyPair {
    if !is_chain_signed_by(&signer.certificate, &signer.certificate) {
        leaf.certificate += &signer.certificate;
    }
    leaf
}

/// The TLS clients and credentials with which the operator connects to the external members of a joined cluster.
#[derive(Clone, Default)]
pub struct ExternalMemberAccess {
    /// The TLS client for the client URLs of the members that the operator does not manage.
    pub(crate) tls: Option<TlsClient>,
    /// The TLS client for the peer URLs of the members that the operator does not manage. It uses the same peer
    /// certificate and CAs as this cluster's members.
    pub(crate) peer_tls: Option<TlsClient>,
    pub(crate) login: Option<PasswordLogin>,
    /// Whether the joined cluster's CA signs this cluster's peer certificates.
    pub(crate) has_peer_signer: bool,
    /// Identifies the credentials, so that a pooled connection is never reused with different credentials.
    pub(crate) fingerprint: String,
    /// Why the Secret named by `spec.bootstrap.join.secretRef` cannot be used.
    pub(crate) problem: Option<String>,
    /// Whether restarting a member could lock it out of the etcd cluster that it joined. True if this cluster's peer CA
    /// was lost and replaced: the joined cluster's original members may trust only the old CA.
    pub(crate) may_reject_restarted_members: bool,
}

impl fmt::Debug for ExternalMemberAccess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExternalMemberAccess")
            .field("problem", &self.problem)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
