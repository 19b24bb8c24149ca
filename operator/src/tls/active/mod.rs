//! The certificates and trust bundles that a cluster currently uses.

mod desired;
mod joined_cluster;
mod rotation;
mod user_certificates;

use jiff::{SignedDuration, Timestamp};
use sha1::{Digest, Sha1};

pub use desired::DesiredCertificates;
pub(crate) use desired::ExternalCaClientCertPolicy;

use super::{
    CertKeyPair, ClusterCas, ExternalCertificate, TlsClient, TlsError,
    certificate::subject_alt_names, hex,
};

/// How long before its expiry the operator replaces an external server certificate that is no longer renewed.
const UNRENEWED_CERT_REPLACEMENT_PERIOD: SignedDuration = SignedDuration::from_hours(1);

/// The certificates and trust bundles that a cluster's members and clients currently use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveCertificates {
    /// The server certificate that every member presents to clients.
    pub server: CertKeyPair,
    /// The CAs that clients trust.
    pub authorities: Vec<String>,
    /// The time of the last change to any certificate or trust bundle.
    pub changed: Timestamp,
    pub operator: CertKeyPair,
    /// The client certificate for applications.
    pub user: CertKeyPair,
    /// The client certificate that a member's gRPC gateway uses to forward HTTP requests to that same member. `None` if
    /// an earlier operator release issued the certificates.
    ///
    /// The certificate must have no common name, because etcd treats that name as a user. A forwarded request without
    /// the header that marks it as coming from the gateway would get that user's permissions.
    pub gateway: Option<CertKeyPair>,
    /// The CAs that members trust for client certificates.
    pub accepted: Vec<String>,
    /// The server certificate for incoming peer connections.
    pub peer: CertKeyPair,
    /// The client certificate for outgoing peer connections.
    pub peer_client: CertKeyPair,
    /// The CAs that members trust for peer certificates.
    pub peers_accepted: Vec<String>,
}

impl ActiveCertificates {
    /// Whether every certificate parses and matches its key, and at least one client CA is trusted.
    #[must_use]
    pub(crate) fn is_well_formed(&self) -> bool {
        let Self { server, operator, user, gateway, peer, peer_client, .. } = self;
        let pairs = [server, operator, user, peer, peer_client].into_iter();
        pairs.chain(gateway).all(CertKeyPair::is_well_formed) && !self.accepted.is_empty()
    }

    pub(crate) fn server_names(&self) -> Result<Vec<String>, TlsError> {
        Ok(subject_alt_names(&self.server.certificate)?.into_iter().collect())
    }

    /// Builds the operator's TLS client, which expects the first of `preferred_names` that the server certificate
    /// covers. Falls back to the certificate's own names, because members still serve it after those have left the spec.
    pub(crate) fn build_operator_client(
        &self,
        preferred_names: &[String],
    ) -> Result<TlsClient, TlsError> {
        let server = &self.server.certificate;
        let mut names = preferred_names.to_vec();
        // A client cannot ask for a wildcard, but any label matches it.
        names.extend(subject_alt_names(server)?.iter().map(|name| name.replace('*', "etcd")));
        TlsClient::from_server_certificate(&self.authorities, Some(&self.operator), server, &names)
    }

    /// Whether switching from `self` to `next` would remove a CA that clients or peers trust.
    #[must_use]
    pub(crate) fn has_trusted_ca_missing_from(&self, next: &Self) -> bool {
        let fewer = |now: &[String], next: &[String]| now.iter().any(|it| !next.contains(it));
        fewer(&self.authorities, &next.authorities)
            || fewer(&self.peers_accepted, &next.peers_accepted)
    }

    /// Returns the server certificate if an external CA signed it. Returns `None` if one of the cluster's own CAs
    /// signed it, in which case the operator can reissue it at any time.
    #[must_use]
    pub(crate) fn externally_signed_server_cert(
        &self,
        signers: &ClusterCas,
    ) -> Option<ExternalCertificate> {
        let ours = signers.clients.signer_of(&self.server.certificate);
        ours.is_none().then(|| ExternalCertificate {
            server: self.server.clone(),
            authorities: self.authorities.clone(),
        })
    }

    /// Returns the externally signed server certificate if it can stay in use without being renewed. Returns `None` if
    /// expiry is near, or if clients trust one of the cluster's own CAs, so that a rotation to such a CA can finish.
    pub(crate) fn external_server_cert_to_keep(
        &self,
        signers: &ClusterCas,
        now: Timestamp,
    ) -> Option<ExternalCertificate> {
        let trusts_own_ca = self.authorities.iter().any(|ca| signers.clients.is_own_ca(ca));
        let left = self.earliest_expiry(now).ok()?.duration_since(now);
        self.externally_signed_server_cert(signers)
            .filter(|_| !trusts_own_ca && left > UNRENEWED_CERT_REPLACEMENT_PERIOD)
    }

    #[must_use]
    pub(crate) fn external_ca_policy(&self, signers: &ClusterCas) -> ExternalCaClientCertPolicy {
        let are_all_ours = self.accepted.iter().all(|it| signers.clients.is_own_ca(it));
        if are_all_ours {
            ExternalCaClientCertPolicy::Refused
        } else {
            ExternalCaClientCertPolicy::Accepted
        }
    }

    /// Returns a short hash of the CAs that members trust, used to name the CA bundle ConfigMap.
    #[must_use]
    pub(crate) fn ca_bundle_hash(&self) -> String {
        let hash = Sha1::digest(self.accepted.concat() + &self.peers_accepted.concat());
        hex::encode(&hash[..5])
    }
}

#[cfg(test)]
mod tests;
