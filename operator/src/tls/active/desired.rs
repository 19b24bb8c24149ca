//! Determines which certificates a cluster should have and which CA signs each. The user may supply the server
//! certificate.

use jiff::Timestamp;

use crate::tls::{
    CaCertsOfJoinedCluster, CertKeyPair, ClusterCas, ExternalCertificate, RotatingCa, TlsError,
    ca::CertificateSubject,
    join::{extend_without_duplicates, with_intermediate_ca},
};

/// Inputs that determine which certificates a cluster should have.
#[derive(Clone, Copy, Debug)]
pub struct DesiredCertificates<'a> {
    /// The cluster's client and peer CAs.
    pub signers: &'a ClusterCas,
    /// The user-supplied server certificate, if one is configured.
    pub own: Option<&'a ExternalCertificate>,
    /// The CAs taken over from an existing etcd cluster that this cluster joined. Members trust them in addition to
    /// `signers`.
    pub joined: Option<&'a CaCertsOfJoinedCluster>,
    /// DNS names and IP addresses that clients use to reach members.
    pub names: &'a [String],
    /// DNS names that members use to reach each other.
    pub peer_names: &'a [String],
    /// Whether every running member was started with the current CA bundles.
    pub members_know: bool,
    /// Whether every member already serves the current certificate. A member's mounted Secret files can lag behind.
    pub members_show: bool,
    pub now: Timestamp,
}

/// Whether members accept client certificates from the external CA that signed their server certificate. Accepting them
/// is a risk if that CA also issues certificates to parties that should have no access to etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ExternalCaClientCertPolicy {
    /// Members also accept client certificates from the external CA.
    Accepted,
    /// Members accept client certificates only from the cluster's own CAs.
    Refused,
}

fn current_and_next_ca_certificates(signers: &RotatingCa) -> Vec<String> {
    let RotatingCa { current, next } = signers;
    vec![current.certificate.clone(), next.certificate.clone()]
}

impl DesiredCertificates<'_> {
    pub(super) fn server_certificate(&self) -> Result<CertKeyPair, TlsError> {
        match self.own {
            Some(own) => Ok(own.server.clone()),
            None => self.signers.clients.issue(&CertificateSubject::Server(self.names), self.now),
        }
    }

    pub(super) fn issue_client_certificate(&self, name: &str) -> Result<CertKeyPair, TlsError> {
        self.signers.clients.issue(&CertificateSubject::Client(name), self.now)
    }

    pub(super) fn issue_client_cert_without_common_name(&self) -> Result<CertKeyPair, TlsError> {
        self.signers.clients.issue(&CertificateSubject::Nameless, self.now)
    }

    pub(super) fn issue_peer_certificate(
        &self,
        subject: &CertificateSubject<'_>,
    ) -> Result<CertKeyPair, TlsError> {
        match self.peer_ca_of_joined_cluster() {
            Some(signer) => Ok(with_intermediate_ca(signer.issue(subject, self.now)?, signer)),
            None => self.signers.peers.issue(subject, self.now),
        }
    }

    fn peer_ca_of_joined_cluster(&self) -> Option<&CertKeyPair> {
        self.joined?.peer_signer.as_ref()
    }

    pub(super) fn peer_signing_ca(&self) -> &CertKeyPair {
        self.peer_ca_of_joined_cluster().unwrap_or(&self.signers.peers.current)
    }

    pub(super) fn cas_for_verifying_peers(&self) -> Vec<String> {
        let mut all = current_and_next_ca_certificates(&self.signers.peers);
        extend_without_duplicates(&mut all, self.joined.map_or(&[], |it| &it.peers));
        all
    }

    pub(super) fn ca_certs_for_verifying_server(&self) -> Vec<String> {
        match self.own {
            Some(own) => own.authorities.clone(),
            None => current_and_next_ca_certificates(&self.signers.clients),
        }
    }

    pub(super) fn cas_for_verifying_clients(
        &self,
        policy: ExternalCaClientCertPolicy,
    ) -> Vec<String> {
        let own = self.own.iter().filter(|_| policy == ExternalCaClientCertPolicy::Accepted);
        let mut all = current_and_next_ca_certificates(&self.signers.clients);
        all.extend(own.flat_map(|own| own.authorities.clone()));
        extend_without_duplicates(&mut all, self.joined.map_or(&[], |it| &it.clients));
        all
    }
}
