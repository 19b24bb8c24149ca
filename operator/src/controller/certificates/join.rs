//! Manages the credentials and CAs with which this cluster joins an existing etcd cluster. The user provides them in
//! the join Secret (`spec.bootstrap.join.secretRef`), and the operator keeps a copy.
//!
//! Invariants: once the join has begun, deleting or damaging the join Secret has no effect. The copied keys and
//! passwords are kept only while external members (those not run by this operator) exist.

use k8s_openapi::api::core::v1::Secret;

use super::{CertificateError, CertificateReconciler};
use crate::{
    api::{EtcdCluster, PeerConnections},
    k8s::lookup::find_by_name,
    resources::join_secret::read_join_secret,
    tls::{
        ActiveCertificates, CaCertsOfJoinedCluster, Certificates, DesiredCertificates,
        JoinCredentials,
    },
    validate::was_pruned_by_old_crd,
};

pub(super) const JOIN_SECRET_NEEDS_TLS_MESSAGE: &str = "spec.bootstrap.join.secretRef needs \
    TLS. Set spec.tls.mode to Required, or to Preferred if some clients \
    connect without TLS";

const ROTATION_POSTPONED_MESSAGE: &str = "the CA rotation waits, because external members (not run \
    by this operator) may not trust the new CAs. The peer certificates may expire during this \
    wait. Remove the external members before the date in status.tls.notAfter";

/// The EtcdCluster settings that determine how the operator uses the Secret in `spec.bootstrap.join.secretRef`.
#[derive(Clone, Copy, Hash)]
pub(super) struct JoinSecretSettings<'a> {
    /// The name in `spec.bootstrap.join.secretRef`.
    pub(super) secret: Option<&'a str>,
    pub(super) is_bootstrapped: bool,
    has_joined: bool,
    has_external_members: bool,
    /// Whether the operator assumes that there are external members (ones that it does not run), but has not seen any.
    /// This is the case after the cluster adopts existing PVCs, until it has quorum and the member list can be read.
    is_membership_unknown: bool,
    has_peer_tls: bool,
    /// The value of `spec.tls.trustJoinedCAForClients`.
    trusts_clients: Option<bool>,
}

impl<'a> JoinSecretSettings<'a> {
    pub(super) fn new(cluster: &'a EtcdCluster, has_others: bool) -> Self {
        // An older CRD prunes `status.guest`.
        let has_joined = cluster.status.as_ref().is_some_and(|it| it.guest)
            || has_others && cluster.join_secret_name().is_some() && was_pruned_by_old_crd(cluster);
        let tls = cluster.status.as_ref().and_then(|it| it.tls.as_ref());
        Self {
            has_peer_tls: tls.is_some_and(|it| it.peers == PeerConnections::Secure),
            secret: cluster.join_secret_name(),
            is_bootstrapped: cluster.is_bootstrapped(),
            has_joined,
            has_external_members: has_others || has_joined,
            is_membership_unknown: has_joined && !has_others,
            trusts_clients: cluster.spec.tls.as_ref().and_then(|it| it.trust_joined_ca_for_clients),
        }
    }

    /// Whether the Secret in `spec.bootstrap.join.secretRef` is still in use. If so, the operator must poll that
    /// Secret, because no watch covers it.
    pub(super) fn is_join_secret_in_use(&self) -> bool {
        self.secret.is_some() && self.has_external_members
    }

    /// Whether `credentials` lacks the peer CAs that this cluster's members need to talk to the external members.
    fn lacks_peer_cas(&self, credentials: &JoinCredentials) -> bool {
        let needs_them = self.is_bootstrapped && self.has_joined && self.has_peer_tls;
        needs_them && credentials.cas.peers.is_empty()
    }

    /// Whether changed CAs in the join Secret replace the `stored` CAs at once, without a CA rotation. True in two
    /// cases:
    /// - The cluster has not begun to join the external cluster.
    /// - Members on adopted PVCs have no quorum yet, possibly because `stored` lacks the external members' peer CA.
    pub(super) fn can_replace_cas_without_rotation(&self, stored: &JoinCredentials) -> bool {
        !self.is_bootstrapped || self.is_membership_unknown && self.lacks_peer_cas(stored)
    }

    /// Whether the user must manually add the operator's peer CA to the CAs that the external members trust, for peer
    /// TLS to work. External members are those that this operator does not manage.
    fn external_members_need_our_peer_ca(&self, joined: Option<&CaCertsOfJoinedCluster>) -> bool {
        self.is_bootstrapped
            && self.has_external_members
            && (!self.is_membership_unknown || joined.is_some_and(|it| !it.peers.is_empty()))
            && self.has_peer_tls
            && joined.is_none_or(|it| it.peer_signer.is_none())
    }

    /// Whether a CA rotation must wait, because it would switch the peer certificates to a CA that the external members
    /// may not trust.
    fn must_postpone_ca_rotation(
        &self,
        active: &ActiveCertificates,
        target: &DesiredCertificates<'_>,
    ) -> bool {
        self.external_members_need_our_peer_ca(target.joined)
            && !active.peer.is_signed_by(&target.signers.peers.current.certificate)
    }

    /// Returns `target`, adjusted to postpone a switch to a CA that the external members may not trust. The switch
    /// could disconnect those members, and the cluster could lose quorum.
    pub(super) fn postpone_unsafe_ca_rotation<'t>(
        &self,
        active: &ActiveCertificates,
        target: &DesiredCertificates<'t>,
    ) -> DesiredCertificates<'t> {
        if !self.must_postpone_ca_rotation(active, target) {
            return *target;
        }
        // External members that were added to this cluster have server certificates from its old CA.
        let members_show = target.members_show && self.has_joined;
        DesiredCertificates { members_know: false, members_show, ..*target }
    }

    /// Blocks automatic member restarts after the cluster's CAs were lost and recreated, and tells the user what to do.
    /// Applies only if external members (not run by this operator) rely on the old peer CA: they may reject a restarted
    /// member, whose certificate comes from the new CA.
    pub(super) fn block_restarts_after_ca_loss(
        &self,
        certificates: &mut Certificates,
        joined: &CaCertsOfJoinedCluster,
        ca_secret: &str,
    ) {
        let Some(state) = &mut certificates.state else { return };
        if self.external_members_need_our_peer_ca(Some(joined)) && !state.useless.is_empty() {
            certificates.external.may_reject_restarted_members = true;
            state.trouble = Some(format!(
                "the cluster's CAs were lost, so the operator created new ones. Add the new peer \
                 CA (peer.crt in Secret {ca_secret}) to each external member's \
                 --peer-trusted-ca-file, and restart those members. Then delete this cluster's \
                 member pods one at a time"
            ));
        }
    }

    /// Returns the external cluster's CAs from `credentials`. Omits the client CAs if
    /// `spec.tls.trustJoinedCAForClients` is false, and those that `to_preserve` no longer accepts.
    pub(super) fn external_cas_to_trust(
        &self,
        credentials: &JoinCredentials,
        to_preserve: Option<&ActiveCertificates>,
    ) -> CaCertsOfJoinedCluster {
        let mut cas = credentials.cas.clone();
        cas.clients.retain(|ca| {
            self.trusts_clients != Some(false)
                && to_preserve.is_none_or(|it| it.accepted.contains(ca))
        });
        cas
    }

    /// Returns warnings for a cluster that joined an external etcd cluster. They report that a CA rotation is
    /// postponed, or that the external cluster's client CA is still trusted.
    pub(super) fn describe_ca_rotation_and_trust_warnings(
        &self,
        credentials: &JoinCredentials,
        active: &ActiveCertificates,
        target: &DesiredCertificates<'_>,
    ) -> Option<String> {
        let is_postponed = self.must_postpone_ca_rotation(active, target);
        let postponed = is_postponed.then(|| ROTATION_POSTPONED_MESSAGE.to_owned());
        let is_trusted = target.joined.is_some_and(|it| !it.clients.is_empty());
        let trusted = self.external_client_ca_warning(credentials).filter(|_| is_trusted);
        let warnings = postponed.into_iter().chain(trusted);
        warnings.reduce(|a, b| format!("{a}. Also, {b}"))
    }

    /// Returns a warning if members trust the joined cluster's client CA and `trustJoinedCAForClients` is unset.
    fn external_client_ca_warning(&self, credentials: &JoinCredentials) -> Option<String> {
        let names = credentials.client_ca_names().join(" or ");
        (self.trusts_clients.is_none() && !names.is_empty()).then(|| {
            format!(
                "clients can still connect with any certificate signed by {names}, the client CA \
                 of the etcd cluster that was joined. Once all clients use certificates issued by \
                 the operator, set spec.tls.trustJoinedCAForClients to false. To keep trusting \
                 that CA and silence this note, set it to true"
            )
        })
    }
}

impl CertificateReconciler<'_> {
    /// Returns the credentials for the etcd cluster that this cluster joins: `stored`, updated from the Secret in
    /// `spec.bootstrap.join.secretRef`. The second value is an error message if that Secret prevents the join.
    pub(super) async fn refresh_join_credentials(
        &self,
        stored: &JoinCredentials,
        active: Option<&ActiveCertificates>,
    ) -> Result<(JoinCredentials, Option<String>), CertificateError> {
        let join = self.join;
        let provided = match join.secret.filter(|_| join.has_external_members || active.is_none()) {
            Some(name) => Some(self.read_credentials_from_join_secret(name).await?),
            None => None,
        };
        let (next, problem) = match provided {
            Some(Ok(provided)) if join.can_replace_cas_without_rotation(stored) => (provided, None),
            // The TLS Secret was deleted, and the copy with it.
            Some(Ok(provided)) if active.is_none() && join.has_joined => (provided, None),
            Some(Ok(provided)) if active.is_none() => {
                (provided.without_keys_and_password(&[]).merged_with_edited_secret(provided), None)
            }
            Some(Ok(provided)) => (stored.merged_with_edited_secret(provided), None),
            Some(Err(why)) => (stored.clone(), (!join.is_bootstrapped).then_some(why)),
            // The user has withdrawn the Secret before any member used it.
            None if !join.is_bootstrapped && self.accepted.is_empty() => Default::default(),
            None => (stored.clone(), None),
        };
        if active.is_none() && !join.is_membership_unknown && join.lacks_peer_cas(&next) {
            return Err(CertificateError::Refused(format!(
                "Secret {} is missing or damaged. Option 1: restore that Secret. Option 2: let the \
                 operator rebuild it from the credentials that you used to join the existing \
                 cluster. For that, set spec.bootstrap.join.secretRef to a Secret with those \
                 credentials, including peer-ca.crt",
                self.desired.identity.tls_secret_name()
            )));
        }
        if join.is_bootstrapped && !join.has_external_members {
            let trusted = active.map(|it| it.peers_accepted.as_slice()).unwrap_or_default();
            return Ok((next.without_keys_and_password(trusted), None));
        }
        Ok((next, problem))
    }

    /// Reads and validates the Secret in `spec.bootstrap.join.secretRef`. The inner error says why it is unusable.
    async fn read_credentials_from_join_secret(
        &self,
        name: &str,
    ) -> Result<Result<JoinCredentials, String>, CertificateError> {
        Ok(match find_by_name(&self.namespaced_api::<Secret>(), name).await? {
            Some(secret) => read_join_secret(&secret).map_err(|why| format!("Secret {name} {why}")),
            None => Err(format!(
                "Secret {name} does not exist: create it in this namespace, or correct \
                 spec.bootstrap.join.secretRef"
            )),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::ClusterCas;

    #[test]
    fn only_a_joined_cluster_with_peer_tls_needs_the_joined_peer_cas() {
        let joined = JoinSecretSettings {
            secret: None,
            is_bootstrapped: true,
            has_joined: true,
            has_external_members: true,
            is_membership_unknown: false,
            has_peer_tls: true,
            trusts_clients: None,
        };
        let mut credentials = JoinCredentials::default();
        assert!(joined.lacks_peer_cas(&credentials));
        assert!(!JoinSecretSettings { has_joined: false, ..joined }.lacks_peer_cas(&credentials));
        assert!(!JoinSecretSettings { has_peer_tls: false, ..joined }.lacks_peer_cas(&credentials));
        credentials.cas.peers.push("a CA".to_owned());
        assert!(!joined.lacks_peer_cas(&credentials));
    }

    #[test]
    fn a_retired_client_ca_stays_retired_while_the_tls_settings_are_removed() {
        let now = jiff::Timestamp::constant(1_800_000_000, 0);
        let (signers, names) = (ClusterCas::new("demo", now).expect("CAs"), ["demo".to_owned()]);
        let mut active = ActiveCertificates::issue_for_new_cluster(&DesiredCertificates {
            signers: &signers,
            own: None,
            joined: None,
            names: &names,
            peer_names: &names,
            members_know: true,
            members_show: true,
            now,
        })
        .expect("certificates");
        let mut credentials = JoinCredentials::default();
        credentials.cas.clients.push("the old CA".to_owned());
        let cluster = EtcdCluster::new("demo", serde_json::from_str("{}").expect("a spec"));
        let settings = JoinSecretSettings::new(&cluster, false);
        let trusted =
            |active: Option<&_>| settings.external_cas_to_trust(&credentials, active).clients.len();
        assert_eq!((trusted(None), trusted(Some(&active))), (1, 0));
        active.accepted.push("the old CA".to_owned());
        assert_eq!(trusted(Some(&active)), 1);
    }
}
