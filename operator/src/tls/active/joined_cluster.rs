//! Combines the credentials of a joined etcd cluster with the certificates that this cluster currently uses.

use sha1::{Digest, Sha1};

use super::ActiveCertificates;
use crate::tls::{ExternalMemberAccess, JoinCredentials, TlsClient, TlsError, hex};

impl JoinCredentials {
    /// Whether this cluster's members trust at least one peer CA of the external etcd cluster that they joined.
    /// `active` holds the certificates that the members use.
    pub(crate) fn is_any_peer_ca_trusted(&self, active: &ActiveCertificates) -> bool {
        let mut peer_cas = self.cas.peers.iter().chain(&self.former_peer_cas);
        peer_cas.any(|it| active.peers_accepted.contains(it))
    }

    /// Builds the TLS clients and credentials for connecting to the joined cluster's original members.
    pub(crate) fn build_external_member_access(
        &self,
        active: &ActiveCertificates,
    ) -> Result<ExternalMemberAccess, TlsError> {
        let tls = (!self.server_cas.is_empty())
            .then(|| TlsClient::for_external_members(&self.server_cas, self.client.as_ref()));
        let peer_tls = (!self.cas.peers.is_empty()).then(|| {
            TlsClient::for_external_members(&active.peers_accepted, Some(&active.peer_client))
        });
        let login = self.login.iter().flat_map(|it| [&it.username, &it.password]);
        let parts = self.server_cas.iter().chain(self.client.iter().map(|it| &it.certificate));
        let parts: Vec<&str> = parts.chain(login).map(String::as_str).collect();
        Ok(ExternalMemberAccess {
            tls: tls.transpose()?,
            peer_tls: peer_tls.transpose()?,
            login: self.login.clone(),
            has_peer_signer: self.cas.peer_signer.is_some(),
            fingerprint: hex::encode(&Sha1::digest(parts.join("\0"))),
            problem: None,
            may_reject_restarted_members: false,
        })
    }
}
