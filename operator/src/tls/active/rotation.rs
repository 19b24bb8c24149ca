//! Computes the next step of a certificate or CA rotation: trust the new CA, switch to its certificates, then stop
//! trusting the old CA.
//!
//! Invariants: no step leaves a member and a client that reject each other. Each step depends only on the certificates
//! in use, the desired ones and the time.

use jiff::{SignedDuration, Timestamp};

use super::{ActiveCertificates, DesiredCertificates, ExternalCaPolicy, desired::ca_certificates};
use crate::tls::{
    CertKeyPair, ClusterCas, RotatingCa, TlsError,
    authority::{CertificateSubject, LEAF_RENEWAL_PERIOD},
    certificate::{expiry_time, is_chain_signed_by, subject_alt_names},
};

/// Time for a new CA bundle to reach clients before its certificates are used. The kubelet refreshes mounted Secrets
/// within a minute or two.
pub(super) const PROPAGATION_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// Common name of the operator's certificate. With auth enabled, etcd uses it as the user name, and `root` has full
/// access.
const OPERATOR_COMMON_NAME: &str = "root";
const CLIENT_COMMON_NAME: &str = "client";

/// Common name of the client certificate that members present to their peers.
const PEER_COMMON_NAME: &str = "peer";

impl ActiveCertificates {
    /// Issues the initial certificates of a new cluster.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn initial(wanted: &DesiredCertificates<'_>) -> Result<Self, TlsError> {
        Self::initial_with_policy(wanted, ExternalCaPolicy::Accepted)
    }

    /// Like [`Self::initial`], with a choice of whether members accept client certificates from an external CA.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn initial_with_policy(
        wanted: &DesiredCertificates<'_>,
        others: ExternalCaPolicy,
    ) -> Result<Self, TlsError> {
        Ok(Self {
            server: wanted.server_certificate()?,
            authorities: wanted.server_cas(),
            changed: wanted.now,
            operator: wanted.issue_client_certificate(OPERATOR_COMMON_NAME)?,
            user: wanted.issue_client_certificate(CLIENT_COMMON_NAME)?,
            gateway: Some(wanted.issue_anonymous_certificate()?),
            accepted: wanted.client_cas(others),
            peer: wanted.issue_peer_certificate(&CertificateSubject::Server(wanted.peer_names))?,
            peer_client: wanted
                .issue_peer_certificate(&CertificateSubject::Client(PEER_COMMON_NAME))?,
            peers_accepted: ca_certificates(&wanted.signers.peers),
        })
    }

    /// Returns the certificates after the next rotation step, or an unchanged copy if they are up to date.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn next_step(&self, wanted: &DesiredCertificates<'_>) -> Result<Self, TlsError> {
        self.next_step_with_policy(wanted, ExternalCaPolicy::Accepted)
    }

    /// Like [`Self::next_step`], with a choice of whether members accept client certificates from an external CA.
    ///
    /// # Errors
    /// See [`TlsError`].
    pub fn next_step_with_policy(
        &self,
        wanted: &DesiredCertificates<'_>,
        others: ExternalCaPolicy,
    ) -> Result<Self, TlsError> {
        let next = self.with_new_certificates(wanted)?;
        // Members and clients keep presenting their old certificates for a while.
        let is_forgotten = next == *self && self.has_propagated(wanted) && wanted.members_show;
        let still =
            |earlier: &[String], all: Vec<String>, shown: &[&CertKeyPair], is_kept: bool| {
                let signs = |it: &String| {
                    shown.iter().any(|pair| is_chain_signed_by(&pair.certificate, it))
                };
                let is_kept = |it: &String| is_kept && wanted.signers.clients.is_own_ca(it);
                let earlier = earlier.iter().filter(|it| !all.contains(it));
                let earlier = earlier.filter(|it| !is_forgotten || signs(it) || is_kept(it));
                let earlier: Vec<String> = earlier.cloned().collect();
                all.into_iter().chain(earlier).collect()
            };
        let ClusterCas { clients, peers } = wanted.signers;
        let server = [&next.server];
        let authorities = still(&self.authorities, wanted.server_cas(), &server, false);
        // Clients may keep the certificate that they loaded at startup for a long time. Both CA bundles change together
        // because each change restarts the members.
        let shown = [&next.operator, &next.user];
        let is_kept = clients.was_recently_rotated(wanted.now)?;
        let accepted = still(&self.accepted, wanted.client_cas(others), &shown, is_kept);
        let shown = [&next.peer, &next.peer_client];
        let is_kept = peers.was_recently_rotated(wanted.now)?;
        let peers_accepted = still(&self.peers_accepted, ca_certificates(peers), &shown, is_kept);
        let next = Self { authorities, accepted, peers_accepted, ..next };
        let changed = if next == *self { self.changed } else { wanted.now };
        Ok(Self { changed, ..next })
    }

    /// When the server certificate expires, or an earlier client or peer certificate whose renewal is overdue. That happens
    /// while the members have yet to restart for a new CA.
    pub(crate) fn first_expiry(&self, now: Timestamp) -> Result<Timestamp, TlsError> {
        let mut first = expiry_time(&self.server.certificate)?;
        for pair in [&self.operator, &self.user, &self.peer, &self.peer_client] {
            let end = expiry_time(&pair.certificate)?;
            if end.duration_since(now) < LEAF_RENEWAL_PERIOD {
                first = first.min(end);
            }
        }
        Ok(first)
    }

    fn with_new_certificates(&self, wanted: &DesiredCertificates<'_>) -> Result<Self, TlsError> {
        let ClusterCas { clients, peers } = wanted.signers;
        let must_change = |pair: &CertKeyPair, signers: &RotatingCa, accepted: &[String]| {
            let signer = &signers.current;
            let is_accepted = wanted.members_know && accepted.contains(&signer.certificate);
            // A renewal by the same CA needs no new trust, so it does not wait for restarts.
            let is_renewal = is_chain_signed_by(&pair.certificate, &signer.certificate);
            // An expired certificate is rejected anyway, so replacing it is always safe.
            let may_change =
                is_accepted || is_renewal || expiry_time(&pair.certificate)? <= wanted.now;
            Ok::<_, TlsError>(may_change && !pair.is_up_to_date(signer, wanted.now)?)
        };
        let client = |pair: &CertKeyPair, name| {
            if must_change(pair, clients, &self.accepted)? {
                return wanted.issue_client_certificate(name);
            }
            Ok(pair.clone())
        };
        let peer = |pair: &CertKeyPair, holder: &CertificateSubject<'_>| {
            if must_change(pair, peers, &self.peers_accepted)? {
                return wanted.issue_peer_certificate(holder);
            }
            Ok(pair.clone())
        };
        let next = Self {
            server: if self.can_replace_server_certificate(wanted)?
                && !self.is_server_certificate_current(wanted)?
            {
                wanted.server_certificate()?
            } else {
                self.server.clone()
            },
            operator: client(&self.operator, OPERATOR_COMMON_NAME)?,
            user: client(&self.user, CLIENT_COMMON_NAME)?,
            peer: peer(&self.peer, &CertificateSubject::Server(wanted.peer_names))?,
            peer_client: peer(&self.peer_client, &CertificateSubject::Client(PEER_COMMON_NAME))?,
            ..self.clone()
        };
        let gateway =
            next.anonymous_certificate(self.gateway.clone(), wanted.signers, wanted.now)?;
        Ok(Self {
            // Members cannot start without a gateway certificate.
            gateway: Some(gateway.map_or_else(|| wanted.issue_anonymous_certificate(), Ok)?),
            ..next
        })
    }

    /// Whether the last change has had time to reach all members and clients.
    fn has_propagated(&self, wanted: &DesiredCertificates<'_>) -> bool {
        wanted.now.duration_since(self.changed) >= PROPAGATION_DELAY
    }

    fn is_server_certificate_current(
        &self,
        wanted: &DesiredCertificates<'_>,
    ) -> Result<bool, TlsError> {
        if let Some(own) = wanted.own {
            return Ok(self.server == own.server);
        }
        let has = subject_alt_names(&self.server.certificate)?;
        let is_named = wanted.names.iter().all(|name| has.contains(name));
        let signer = &wanted.signers.clients.current;
        Ok(is_named && self.server.is_up_to_date(signer, wanted.now)?)
    }

    /// Whether clients already trust the CA of the next server certificate, or the current certificate has expired.
    fn can_replace_server_certificate(
        &self,
        wanted: &DesiredCertificates<'_>,
    ) -> Result<bool, TlsError> {
        let signers = wanted.server_cas();
        let are_told = signers.iter().all(|it| self.authorities.contains(it));
        let has_ended = expiry_time(&self.server.certificate)? <= wanted.now;
        Ok(are_told && self.has_propagated(wanted) || has_ended)
    }
}
