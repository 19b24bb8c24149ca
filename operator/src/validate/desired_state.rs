//! Builds [`Desired`], the desired state of a cluster, for the controller and for `operator explain`.
//!
//! This module does no I/O. It computes the pod template hash last, because the hash depends on the other fields.

use kube::ResourceExt;

use super::{
    DesiredStateInputs, EtcdRelease, InvalidSpec, LastValidSpec,
    client_certificates::{keep_client_certs_for_operator_login, keep_client_certs_required},
    defaults::{apply_defaults, forget_storage_class_unless_in_use},
    running_versions, switch_to_downgrade_target, validate_for_running_versions,
};
use crate::{
    api::{
        EtcdCluster, PeerConnections,
        version::{EtcdVersion, RunningVersionRange},
    },
    cluster::desired::{Desired, PeerListenerTlsMode},
    observe::LiveObjects,
    resources::{
        member_annotation::{PVC_MEMBER_IDENTITY_ANNOTATION, PvcMemberAnnotation},
        stateful_set::ADOPTED_AT_ANNOTATION,
        template_hash,
    },
    tls::Certificates,
};

/// The PVC annotation that says whether the cluster may ever have run etcd 3.5. Earlier releases did not write it.
const RAN_ETCD_3_5_ANNOTATION: &str = "etcd.etcd.io/ran-etcd-3.5";

/// Computes the desired state of a cluster from its last valid spec and its current state.
///
/// # Errors
/// Fails if the spec is invalid, or if the cluster needs certificates that are unavailable.
pub(crate) fn desired_state(
    valid: &LastValidSpec<'_>,
    inputs: &DesiredStateInputs<'_>,
) -> Result<Desired, InvalidSpec> {
    let (cluster, setup) = (&*valid.cluster, inputs.setup);
    let running =
        running_versions(cluster.status.as_ref()).or_else(|| versions_on_adopted_pvcs(inputs.live));
    let may_have_run_3_5 = may_have_run_etcd_3_5(cluster, running, inputs.live);
    let running = running.map(|it| RunningVersionRange { may_have_run_3_5, ..it });
    let validated = validate_for_running_versions(cluster, &setup.domain, running)?;
    let mut desired = valid.attach_spec_and_fallback_reason(validated);
    let history = (may_have_run_3_5 || desired.version.minor == 5).to_string();
    desired.claims.annotations.insert(RAN_ETCD_3_5_ANNOTATION.to_owned(), history);
    desired.identity.volumes.clone_from(&inputs.live.volumes);
    if valid.is_kept("storage.storageClassName") {
        forget_storage_class_unless_in_use(&mut desired, inputs.live);
    }
    apply_defaults(&mut desired, cluster, inputs.live);
    if let Some(EtcdRelease { version, image }) = setup.held.clone() {
        desired.postponed_version = Some(desired.version);
        (desired.version, desired.image) = (version, image);
    }
    keep_client_certs_required(&mut desired, inputs);
    keep_client_certs_for_operator_login(&mut desired, cluster);
    if let Some(certificates) = inputs.certificates {
        if desired.tls.is_some() && certificates.client.is_none() {
            check_can_run_without_tls(cluster, certificates)?;
            desired.tls = None;
        }
        desired.accepted.clone_from(&certificates.accepted);
        desired.trusts_joined_peers = certificates.trusts_joined_peers;
        desired.withholds_lost_ca_restarts = certificates.external.may_reject_restarted_members;
    }
    let over_tls = desired.tls.is_some();
    // A new cluster has no recorded peer mode, so the spec decides. A cluster that joins an existing one uses peer TLS
    // if the join Secret has a peer CA; `plan/bootstrap/join_security.rs` checks that the external members do the same.
    let joins = cluster.spec.bootstrap.as_ref().is_some_and(|it| it.join.is_some());
    desired.has_others =
        joins && !cluster.is_bootstrapped() || has_external_members(cluster, &desired);
    let is_secure = over_tls && (!joins || desired.trusts_joined_peers);
    let initial = if is_secure { PeerConnections::Secure } else { PeerConnections::Plain };
    let adopted = peer_tls_from_pvc_annotations(inputs.live).filter(|_| over_tls);
    // While a join is refused, the user may still correct the Secret, so the mode in the status is not final.
    let is_undecided = joins
        && !cluster.is_bootstrapped()
        && inputs.live.config_map.is_none()
        && adopted.is_none();
    let peers = setup.peers.filter(|_| !is_undecided).or(adopted).unwrap_or(initial);
    desired.peers = PeerListenerTlsMode::for_tls_migration(peers, over_tls);
    desired.identity.secure_peers = peers == PeerConnections::Secure;
    desired.template_hash = template_hash(&desired);
    Ok(if setup.may_go_back { switch_to_downgrade_target(desired) } else { desired })
}

fn may_have_run_etcd_3_5(
    cluster: &EtcdCluster,
    running: Option<RunningVersionRange>,
    live: &LiveObjects,
) -> bool {
    let claims = live.claims.values().chain(live.unadopted_claims.values());
    let recorded = claims.filter_map(|it| it.annotations().get(RAN_ETCD_3_5_ANNOTATION));
    let has_history = running.is_some() || !live.unadopted_claims.is_empty();
    let joins = cluster.spec.bootstrap.as_ref().is_some_and(|it| it.join.is_some());
    recorded.map(|it| it != "false").max().unwrap_or(has_history)
        || running.is_some_and(|it| it.earliest.minor == 5)
        || joins
}

/// Returns the etcd versions that last ran on the adopted PVCs. The StatefulSet is created before the status has them.
fn versions_on_adopted_pvcs(live: &LiveObjects) -> Option<RunningVersionRange> {
    let versions = live.claims.values().filter_map(|claim| {
        let annotations = claim.annotations();
        annotations.get(ADOPTED_AT_ANNOTATION)?;
        let data = annotations.get(PVC_MEMBER_IDENTITY_ANNOTATION)?;
        data.parse::<PvcMemberAnnotation>().ok()?.version.parse::<EtcdVersion>().ok()
    });
    let (latest, earliest) = (versions.clone().max()?, versions.min()?);
    Some(RunningVersionRange { latest, earliest, may_have_run_3_5: true })
}

fn has_external_members(cluster: &EtcdCluster, desired: &Desired) -> bool {
    let mut members = cluster.status.iter().flat_map(|status| &status.members);
    members.any(|it| desired.identity.ordinal_of_name(&it.name).is_none())
}

/// Decides whether reconciling can continue when the cluster's certificates are unavailable. Returns `Ok` if the
/// cluster currently runs without TLS. Otherwise returns an error that says why the certificates are unavailable.
fn check_can_run_without_tls(
    cluster: &EtcdCluster,
    certificates: &Certificates,
) -> Result<(), InvalidSpec> {
    let status = cluster.status.as_ref();
    if status.is_some_and(|it| it.cluster_id.is_some() && it.tls.is_none()) {
        return Ok(());
    }
    let why = certificates.state.as_ref().and_then(|it| it.trouble.clone()).unwrap_or_default();
    Err(if certificates.is_awaited {
        InvalidSpec::CertificateAwaited(why)
    } else if cluster.is_paused() {
        InvalidSpec::PausedWithoutCertificates(why)
    } else {
        InvalidSpec::Certificates(why)
    })
}

/// For a cluster that adopts the PVCs of a deleted cluster, returns whether the deleted cluster used TLS between peers.
/// Reads this from an annotation on the PVCs.
fn peer_tls_from_pvc_annotations(live: &LiveObjects) -> Option<PeerConnections> {
    let mut claims = live.claims.values().chain(live.unadopted_claims.values());
    let data = claims.find_map(|claim| {
        claim.annotations().get(PVC_MEMBER_IDENTITY_ANNOTATION)?.parse::<PvcMemberAnnotation>().ok()
    })?;
    Some(if data.over_tls { PeerConnections::Secure } else { PeerConnections::Plain })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::validate::{
        CurrentMemberConfig, last_valid_spec::check_spec_against_newer_rules, resolve_valid_spec,
    };

    #[test]
    fn adopted_pvcs_keep_their_version_before_the_status_has_it() {
        let cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "namespace": "n", "uid": "5f3e1c00-1111"},
            "spec": {"size": 1, "version": "3.5.26"},
        });
        let cluster: EtcdCluster = serde_json::from_value(cluster).expect("a cluster");
        let claim = json!({"metadata": {"annotations": {
            ADOPTED_AT_ANNOTATION: "2026-12-20T10:00:00Z",
            PVC_MEMBER_IDENTITY_ANNOTATION: "c/1/u-1/3.6.17",
        }}});
        let claims = [(0, serde_json::from_value(claim).expect("a PVC"))].into();
        let inputs = DesiredStateInputs {
            setup: &CurrentMemberConfig::from_status(&cluster, "cluster.local"),
            live: &LiveObjects { claims, ..LiveObjects::default() },
            pods: &[].into(),
            users: None,
            certificates: None,
        };
        let valid = resolve_valid_spec(&cluster, None, |_| Vec::new(), &Default::default())
            .expect("a valid spec");
        let desired = desired_state(&valid, &inputs).expect("a desired state");
        assert_eq!(desired.version.to_string(), "3.6.17");
    }

    fn is_accepted(spec: &Value, status: Value, last_valid_spec: Option<&Value>) -> bool {
        let cluster = json!({"metadata": {"name": "demo"}, "spec": spec, "status": status});
        let cluster = serde_json::from_value(cluster).expect("a cluster");
        check_spec_against_newer_rules(&cluster, last_valid_spec.and_then(Value::as_object)).is_ok()
    }

    #[test]
    fn a_mistake_is_rejected_unless_the_cluster_already_runs_with_it() {
        let window = |schedule: &str| json!({"maintenance": {"windows": [{"schedule": schedule, "duration": "4h"}]}});
        let flags = json!({"cipher-suites": "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"});
        let (correct, running) = (window("0 2 29 2 *"), || json!({"clusterID": "c"}));
        assert!(is_accepted(&correct, json!({}), None));
        for spec in [window("0 2 31 6 *"), json!({"tls": {}, "options": {"flags": flags}})] {
            assert!(!is_accepted(&spec, json!({}), None), "a new cluster: {spec}");
            assert!(!is_accepted(&spec, running(), Some(&correct)), "an edit: {spec}");
            assert!(is_accepted(&spec, running(), Some(&spec)), "an operator upgrade: {spec}");
            assert!(is_accepted(&spec, running(), None), "a deleted StatefulSet: {spec}");
        }
    }
}
