//! Tests the restarts that give the operator a login, after etcd authentication has locked it out.

use operator::{
    api::{Maintenance, TlsMode},
    observe::{Membership, Observed, PodView},
    plan::{Action, plan},
    resources::member_config,
    validate::Desired,
};

use super::{
    deleted_claims::audited_action,
    peers::tls_settings,
    sketch::{NOW, OLD, files, read},
};

/// Returns a locked-out cluster whose spec has just been edited to require client certificates.
fn locked_out_cluster() -> (Desired, Observed) {
    let (mut desired, mut observed) =
        read("want 3 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 voter\n demo-2 voter");
    observed.config = Some(files(&desired, &[0, 1, 2]));
    observed.pods.values_mut().for_each(|pod| pod.template = Some(OLD.to_owned()));
    observed.reports.clear();
    observed.needs_login = [0, 1, 2].into();
    observed.membership = Membership::Withheld;
    desired.tls = Some(tls_settings(TlsMode::Required, true));
    (desired, observed)
}

fn restarted_member(desired: &Desired, observed: &Observed) -> Option<u32> {
    match audited_action(desired, observed) {
        Some(Action::RestartPod { ordinal, .. }) => Some(ordinal),
        _ => None,
    }
}

fn pod(observed: &mut Observed, ordinal: u32) -> &mut PodView {
    observed.pods.get_mut(&ordinal).expect("a pod")
}

#[test]
fn client_certificates_are_configured_without_waiting_for_a_maintenance_window() {
    let (mut desired, mut observed) = locked_out_cluster();
    desired.maintenance = Some(Maintenance::default());
    observed.stateful_set.as_mut().expect("a StatefulSet").template = Some(OLD.to_owned());
    let plan = plan(&desired, &observed, NOW);
    assert_eq!((plan.replicas, plan.keeps_template), (Some(3), false));
    assert_eq!(plan.action, None, "the pod would be recreated from the old template");
    let config = plan.config.expect("configuration files");
    assert!(config.values().all(|file| file.contains("client-cert-auth: true")));
    assert_eq!(config.values().filter_map(|file| member_config::member_id(file)).count(), 3);
}

#[test]
fn members_restart_one_at_a_time() {
    let (desired, mut observed) = locked_out_cluster();
    assert_eq!(restarted_member(&desired, &observed), Some(2));
    pod(&mut observed, 2).terminating = true;
    assert_eq!(restarted_member(&desired, &observed), None);
    let old = observed.pods.remove(&2).expect("a pod");
    assert_eq!(restarted_member(&desired, &observed), None);
    let template = Some(desired.template_hash.clone());
    observed.pods.insert(2, PodView { template, terminating: false, ready: false, ..old });
    assert_eq!(restarted_member(&desired, &observed), None);
    pod(&mut observed, 2).ready = true;
    assert_eq!(restarted_member(&desired, &observed), Some(1));
}

#[test]
fn an_edit_that_gives_the_operator_no_login_is_not_applied() {
    let (mut desired, observed) = locked_out_cluster();
    desired.tls.as_mut().expect("TLS").client_certificates = false;
    let plan = plan(&desired, &observed, NOW);
    assert_eq!((plan.config, plan.replicas, plan.action), (None, None, None));
}

#[test]
fn no_member_restarts_while_a_ready_pod_does_not_respond() {
    let (desired, mut observed) = locked_out_cluster();
    observed.needs_login.remove(&0);
    assert_eq!(restarted_member(&desired, &observed), None);
}

#[test]
fn a_member_whose_pvc_is_being_deleted_is_skipped() {
    let (desired, mut observed) = locked_out_cluster();
    observed.claims.get_mut(&2).expect("a PVC").terminating = true;
    assert_eq!(restarted_member(&desired, &observed), Some(1));
}

#[test]
fn an_etcd_upgrade_waits_until_the_operator_has_a_login() {
    let (mut desired, mut observed) = locked_out_cluster();
    observed.status.version = Some("3.5.21".to_owned());
    desired.version = "3.6.17".parse().expect("a version");
    // The controller then plans again with the running version.
    assert!(plan(&desired, &observed, NOW).keeps_template);
}
