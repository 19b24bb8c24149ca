//! Computes the next step of a certificate or CA rotation: trust the new CA, switch to its certificates, then stop
//! trusting the old CA.
//!
//! Members and clients accept each other's certificates after every step. No progress is stored: the next step is
//! computed from the current certificates, the desired certificates and the time.

use jiff::{SignedDuration, Timestamp};

use super::{ActiveCertificates, DesiredCertificates, ExternalCaClientCertPolicy};
use crate::tls::{
    CertKeyPair, ClusterCas, TlsError,
    ca::{CertificateSubject, LEAF_RENEW_BEFORE},
    certificate::{expiry_time, is_chain_signed_by, subject_alt_names},
    join::with_intermediate_ca,
};

/// How long the operator waits between publishing a new CA and using certificates signed by that CA. The wait lets
/// clients receive the CA: the kubelet takes a minute or two to refresh a mounted Secret.
pub(super) const CA_BUNDLE_PROPAGATION_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// Common name of the operator's certificate. With auth enabled, etcd uses it as the user name, and `root` has full
/// access.
const OPERATOR_COMMON_NAME: &str = "root";
const CLIENT_COMMON_NAME: &str = "client";

const PEER_COMMON_NAME: &str = "peer";

impl ActiveCertificates {
    pub fn issue_for_new_cluster(desired: &DesiredCertificates<'_>) -> Result<Self, TlsError> {
        Self::issue_initial_with_external_ca_policy(desired, ExternalCaClientCertPolicy::Accepted)
    }

    /// Like [`Self::issue_for_new_cluster`], with a choice of whether members accept client certificates from an external CA.
    pub(crate) fn issue_initial_with_external_ca_policy(
        desired: &DesiredCertificates<'_>,
        policy: ExternalCaClientCertPolicy,
    ) -> Result<Self, TlsError> {
        use CertificateSubject::{Client, Server};
        Ok(Self {
            server: desired.server_certificate()?,
            authorities: desired.ca_certs_for_verifying_server(),
            changed: desired.now,
            operator: desired.issue_client_certificate(OPERATOR_COMMON_NAME)?,
            user: desired.issue_client_certificate(CLIENT_COMMON_NAME)?,
            gateway: Some(desired.issue_client_cert_without_common_name()?),
            accepted: desired.cas_for_verifying_clients(policy),
            peer: desired.issue_peer_certificate(&Server(desired.peer_names))?,
            peer_client: desired.issue_peer_certificate(&Client(PEER_COMMON_NAME))?,
            peers_accepted: desired.cas_for_verifying_peers(),
        })
    }

    /// Returns the certificates after the next rotation step, or an unchanged copy if they are up to date.
    pub fn next_rotation_step(&self, desired: &DesiredCertificates<'_>) -> Result<Self, TlsError> {
        self.next_rotation_step_with_ca_policy(desired, ExternalCaClientCertPolicy::Accepted)
    }

    /// Returns the certificates after the next rotation step, like [`Self::next_rotation_step`]. `policy` decides
    /// whether members accept client certificates from the external CA that signed their server certificate.
    pub(crate) fn next_rotation_step_with_ca_policy(
        &self,
        desired: &DesiredCertificates<'_>,
        policy: ExternalCaClientCertPolicy,
    ) -> Result<Self, TlsError> {
        let next = self.with_renewed_leaf_certificates(desired)?;
        // Members and clients keep presenting their old certificates for a while.
        let is_settled = next == *self
            && self.has_ca_bundle_had_time_to_propagate(desired)
            && desired.members_show;
        let merge =
            |earlier: &[String], all: Vec<String>, presented: &[&CertKeyPair], is_kept: bool| {
                let signs = |it: &String| {
                    presented.iter().any(|pair| is_chain_signed_by(&pair.certificate, it))
                };
                let is_kept = |it: &String| is_kept && desired.signers.clients.is_own_ca(it);
                let earlier = earlier.iter().filter(|it| !all.contains(it));
                let earlier = earlier.filter(|it| !is_settled || signs(it) || is_kept(it));
                let earlier: Vec<String> = earlier.cloned().collect();
                all.into_iter().chain(earlier).collect()
            };
        let ClusterCas { clients, peers } = desired.signers;
        let server = [&next.server];
        let authorities =
            merge(&self.authorities, desired.ca_certs_for_verifying_server(), &server, false);
        // Clients may keep the certificate that they loaded at startup for a long time. Both CA bundles change together
        // because each change restarts the members.
        let presented = [&next.operator, &next.user];
        let is_kept = clients.was_recently_rotated(desired.now)?;
        let accepted =
            merge(&self.accepted, desired.cas_for_verifying_clients(policy), &presented, is_kept);
        let presented = [&next.peer, &next.peer_client];
        let is_kept = peers.was_recently_rotated(desired.now)?;
        let peers_accepted =
            merge(&self.peers_accepted, desired.cas_for_verifying_peers(), &presented, is_kept);
        let next = Self { authorities, accepted, peers_accepted, ..next };
        let changed = if next == *self { self.changed } else { desired.now };
        Ok(Self { changed, ..next })
    }

    /// Returns the next step while a client's Secret cannot be updated. Certificates are renewed and new CAs become
    /// trusted, but no CA is removed, and only a peer certificate or an expired one moves to another CA.
    pub(crate) fn next_step_without_ca_switch(
        &self,
        desired: &DesiredCertificates<'_>,
        policy: ExternalCaClientCertPolicy,
    ) -> Result<Self, TlsError> {
        let held = DesiredCertificates { members_know: false, members_show: false, ..*desired };
        let mut next = self.next_rotation_step_with_ca_policy(&held, policy)?;
        let signs_both = |ca: &String| self.server.is_signed_by(ca) && next.server.is_signed_by(ca);
        // The list is empty if the issuer is a public CA.
        let is_renewal = self.authorities.is_empty() || self.authorities.iter().any(signs_both);
        if !is_renewal && expiry_time(&self.server.certificate)? > desired.now {
            next.server = self.server.clone();
        }
        let unheld = self.next_rotation_step_with_ca_policy(desired, policy)?;
        (next.peer, next.peer_client) = (unheld.peer, unheld.peer_client);
        next.changed = self.changed;
        let changed = if next == *self { self.changed } else { desired.now };
        Ok(Self { changed, ..next })
    }

    /// Returns the earliest expiry time among the certificates. The server certificate always counts. A client or peer
    /// certificate counts only if it is due for renewal, because its renewal can be delayed until the members restart
    /// to trust a new CA.
    pub(crate) fn earliest_expiry(&self, now: Timestamp) -> Result<Timestamp, TlsError> {
        let mut first = expiry_time(&self.server.certificate)?;
        // cert-manager issues certificates that outlive their CA. Go and OpenSSL reject an expired CA; rustls does not.
        if let Some(last) = self.authorities.iter().filter_map(|ca| expiry_time(ca).ok()).max() {
            first = first.min(last);
        }
        for pair in [&self.operator, &self.user, &self.peer, &self.peer_client] {
            let end = expiry_time(&pair.certificate)?;
            if end.duration_since(now) < LEAF_RENEW_BEFORE {
                first = first.min(end);
            }
        }
        Ok(first)
    }

    pub(crate) fn is_renewal_due(&self, now: Timestamp) -> bool {
        let pairs = [&self.server, &self.operator, &self.user, &self.peer, &self.peer_client];
        pairs.into_iter().chain(&self.gateway).any(|pair| is_due_for_renewal(pair, now))
    }

    /// Renews each certificate that is due, with the same names and from the same CA, so that no member has to restart.
    /// Keeps a certificate whose CA is neither in `signers` nor `joined_peer_signer`.
    pub(crate) fn renew_from_same_cas(
        &self,
        signers: Option<&ClusterCas>,
        joined_peer_signer: Option<&CertKeyPair>,
        now: Timestamp,
    ) -> Result<Self, TlsError> {
        use CertificateSubject::{Client, Nameless, Server};
        let client = |pair: &CertKeyPair, subject: &CertificateSubject<'_>| {
            let ca = signers.and_then(|it| it.clients.signer_of(&pair.certificate));
            renew_if_due(pair, ca, subject, now)
        };
        let peer = |pair: &CertKeyPair, subject: &CertificateSubject<'_>| {
            let own = signers.and_then(|it| it.peers.signer_of(&pair.certificate));
            let joined = joined_peer_signer.filter(|ca| pair.is_signed_by(&ca.certificate));
            renew_if_due(pair, joined.or(own), subject, now)
        };
        let names = self.server_names()?;
        let peer_names: Vec<String> =
            subject_alt_names(&self.peer.certificate)?.into_iter().collect();
        Ok(Self {
            server: client(&self.server, &Server(&names))?,
            operator: client(&self.operator, &Client(OPERATOR_COMMON_NAME))?,
            user: client(&self.user, &Client(CLIENT_COMMON_NAME))?,
            gateway: self.gateway.as_ref().map(|pair| client(pair, &Nameless)).transpose()?,
            peer: peer(&self.peer, &Server(&peer_names))?,
            peer_client: peer(&self.peer_client, &Client(PEER_COMMON_NAME))?,
            ..self.clone()
        })
    }

    fn with_renewed_leaf_certificates(
        &self,
        desired: &DesiredCertificates<'_>,
    ) -> Result<Self, TlsError> {
        let (clients, peers) = (&desired.signers.clients.current, desired.peer_signing_ca());
        let must_change = |pair: &CertKeyPair, signer: &CertKeyPair, accepted: &[String]| {
            let is_accepted = desired.members_know && accepted.contains(&signer.certificate);
            // A renewal by the same CA needs no new trust, so it does not wait for restarts.
            let is_renewal = is_chain_signed_by(&pair.certificate, &signer.certificate);
            // An expired certificate is rejected anyway, so replacing it is always safe.
            let may_change =
                is_accepted || is_renewal || expiry_time(&pair.certificate)? <= desired.now;
            Ok::<_, TlsError>(may_change && !pair.is_up_to_date(signer, desired.now)?)
        };
        let client = |pair: &CertKeyPair, name| {
            if must_change(pair, clients, &self.accepted)? {
                return desired.issue_client_certificate(name);
            }
            Ok(pair.clone())
        };
        let peer = |pair: &CertKeyPair, subject: &CertificateSubject<'_>| {
            if must_change(pair, peers, &self.peers_accepted)? {
                return desired.issue_peer_certificate(subject);
            }
            Ok(pair.clone())
        };
        let is_due =
            self.can_replace_server_cert(desired)? && !self.is_server_cert_current(desired)?;
        let next = Self {
            server: if is_due { desired.server_certificate()? } else { self.server.clone() },
            operator: client(&self.operator, OPERATOR_COMMON_NAME)?,
            user: client(&self.user, CLIENT_COMMON_NAME)?,
            peer: peer(&self.peer, &CertificateSubject::Server(desired.peer_names))?,
            peer_client: peer(&self.peer_client, &CertificateSubject::Client(PEER_COMMON_NAME))?,
            ..self.clone()
        };
        let gateway = self.gateway.clone();
        let gateway =
            next.client_cert_without_common_name(gateway, desired.signers, desired.now)?;
        // Members cannot start without a gateway certificate.
        let gateway =
            gateway.map_or_else(|| desired.issue_client_cert_without_common_name(), Ok)?;
        Ok(Self { gateway: Some(gateway), ..next })
    }

    fn has_ca_bundle_had_time_to_propagate(&self, desired: &DesiredCertificates<'_>) -> bool {
        desired.now.duration_since(self.changed) >= CA_BUNDLE_PROPAGATION_DELAY
    }

    fn is_server_cert_current(&self, desired: &DesiredCertificates<'_>) -> Result<bool, TlsError> {
        if let Some(own) = desired.own {
            return Ok(self.server == own.server);
        }
        let has = subject_alt_names(&self.server.certificate)?;
        let is_named = desired.names.iter().all(|name| has.contains(name));
        let signer = &desired.signers.clients.current;
        Ok(is_named && self.server.is_up_to_date(signer, desired.now)?)
    }

    /// Whether the server certificate can be replaced now. That is the case once clients have had time to load the CA
    /// of the new certificate, or if the current certificate has expired.
    fn can_replace_server_cert(&self, desired: &DesiredCertificates<'_>) -> Result<bool, TlsError> {
        let signers = desired.ca_certs_for_verifying_server();
        let are_trusted = signers.iter().all(|it| self.authorities.contains(it));
        let has_expired = expiry_time(&self.server.certificate)? <= desired.now;
        Ok(are_trusted && self.has_ca_bundle_had_time_to_propagate(desired) || has_expired)
    }
}

fn is_due_for_renewal(pair: &CertKeyPair, now: Timestamp) -> bool {
    expiry_time(&pair.certificate).is_ok_and(|end| end.duration_since(now) < LEAF_RENEW_BEFORE)
}

fn renew_if_due(
    pair: &CertKeyPair,
    ca: Option<&CertKeyPair>,
    subject: &CertificateSubject<'_>,
    now: Timestamp,
) -> Result<CertKeyPair, TlsError> {
    match ca.filter(|_| is_due_for_renewal(pair, now)) {
        Some(ca) => Ok(with_intermediate_ca(ca.issue(subject, now)?, ca)),
        None => Ok(pair.clone()),
    }
}
