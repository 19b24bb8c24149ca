//! The certificates and trust bundles that a cluster currently uses.

mod of_user;
mod order;
mod wanted;

use jiff::Timestamp;
use sha1::{Digest, Sha1};

pub use wanted::{Others, Wanted};

use super::{ExternalCertificate, Pair, Signers};
use crate::hex;

/// The certificates and trust bundles that a cluster's members and clients currently use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InUse {
    /// The server certificate that every member presents to clients.
    pub server: Pair,
    /// The CAs that clients trust.
    pub authorities: Vec<String>,
    /// The time of the last change to any certificate or trust bundle.
    pub changed: Timestamp,
    /// The operator's client certificate.
    pub operator: Pair,
    /// The client certificate for applications.
    pub user: Pair,
    /// The client certificate with which a member's gRPC gateway calls the member itself. It has no common name,
    /// because etcd would attribute callers' requests to that user unless they carry a forwarding header. Earlier
    /// releases had none.
    pub gateway: Option<Pair>,
    /// The CAs that members trust for client certificates.
    pub accepted: Vec<String>,
    /// The server certificate for incoming peer connections.
    pub peer: Pair,
    /// The client certificate for outgoing peer connections.
    pub peer_client: Pair,
    /// The CAs that members trust for peer certificates.
    pub peers_accepted: Vec<String>,
}

impl InUse {
    /// Whether every certificate parses and matches its key, and at least one client CA is trusted.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        let Self { server, operator, user, gateway, peer, peer_client, .. } = self;
        let pairs = [server, operator, user, peer, peer_client].into_iter();
        pairs.chain(gateway).all(Pair::is_whole) && !self.accepted.is_empty()
    }

    /// Whether `next` removes a CA from the bundle that clients or peers trust.
    #[must_use]
    pub fn forgets_with(&self, next: &Self) -> bool {
        let fewer = |now: &[String], next: &[String]| now.iter().any(|it| !next.contains(it));
        fewer(&self.authorities, &next.authorities)
            || fewer(&self.peers_accepted, &next.peers_accepted)
    }

    /// Returns the server certificate if an external CA signed it. One from the cluster's own CAs can simply be
    /// reissued.
    #[must_use]
    pub fn brought(&self, signers: &Signers) -> Option<ExternalCertificate> {
        let ours = signers.clients.signer_of(&self.server.certificate);
        ours.is_none().then(|| ExternalCertificate {
            server: self.server.clone(),
            authorities: self.authorities.clone(),
        })
    }

    /// Returns whether members accept client certificates from external CAs.
    #[must_use]
    pub fn others(&self, signers: &Signers) -> Others {
        let mut accepted = self.accepted.iter();
        if accepted.all(|it| signers.clients.include(it)) {
            Others::Refused
        } else {
            Others::Accepted
        }
    }

    /// Returns a short hash of the CAs that members trust, used to name the CA bundle ConfigMap.
    #[must_use]
    pub fn accepted_id(&self) -> String {
        let hash = Sha1::digest(self.accepted.concat() + &self.peers_accepted.concat());
        hex::encoded(&hash[..5])
    }
}

#[cfg(test)]
mod tests;
