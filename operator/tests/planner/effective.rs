//! Tests which spec new pods get while an edit is pending, and which pending changes a repair may apply.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::{
    api::{Maintenance, MemberStatus, TlsMode},
    cluster::desired::RestoreSource,
    execute::ActionOutcome,
    observe::{Observed, ObservedBackupState, PreRestoreBackupProgress, RestoreView},
    plan::{Action, RestartReason, audit::audit, plan},
    report::compute_status,
    resources::member_config,
    tls::CertificatesState,
    validate::Desired,
};

use super::{
    peers::tls_settings,
    sketch::{NOW, OLD, files, read},
};

/// Builds the sketched cluster with a spec edit that waits for a closed maintenance window.
fn with_pending_edit(sketch: &str) -> (Desired, Observed) {
    let (mut desired, mut observed) = read(sketch);
    observed.config = Some(files(&desired, &[0, 1, 2]));
    observed.stateful_set.as_mut().expect("a StatefulSet").template = Some(OLD.to_owned());
    observed.pods.values_mut().for_each(|pod| pod.template = Some(OLD.to_owned()));
    desired.maintenance = Some(Maintenance::default());
    desired.options.snapshot_count = Some(777);
    (desired, observed)
}

fn keeps_template((desired, observed): &(Desired, Observed)) -> bool {
    plan(desired, observed, NOW).keeps_template
}

const HEALTHY_CLUSTER: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter";

const APPROVED_RECOVERY: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 voter alone
    demo-1 voter down old says no-data crashes 3
    demo-2 voter down old says no-data crashes 3
    membership unknown
    word c/1";

#[test]
fn an_edit_keeps_waiting_while_all_pods_are_being_recreated() {
    let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
    cluster.1.pods.clear();
    cluster.1.reports.clear();
    assert!(keeps_template(&cluster));
}

#[test]
fn a_quorum_recovery_uses_the_applied_settings() {
    let (desired, observed) = with_pending_edit(APPROVED_RECOVERY);
    let plan = plan(&desired, &observed, NOW);
    let file = &plan.config.as_ref().expect("a configuration")["demo-0.yaml"];
    assert!(plan.keeps_template, "no edit brings lost data back");
    assert!(member_config::forces_new_cluster(file), "{file}");
    assert_eq!(member_config::member_name(file), Some("demo-0.recovery-1"));
    assert!(!file.contains("777"), "{file}");
}

#[test]
fn a_survivor_that_cannot_start_gets_a_pod_from_the_current_template() {
    let (desired, mut observed) = read(APPROVED_RECOVERY);
    observed.config = plan(&desired, &observed, NOW).config;
    crate::wal_commit::add_init_container(&mut observed);
    observed.claims.retain(|ordinal, _| *ordinal == 0);
    observed.pods.retain(|ordinal, _| *ordinal == 0);
    observed.reports.insert(0, Err("connection refused".to_owned()));
    let pod = observed.pods.get_mut(&0).expect("a pod");
    (pod.running, pod.ready, pod.started) = (false, false, None);
    assert_eq!(plan(&desired, &observed, NOW).action, None, "the same pod would fail again");
    observed.pods.get_mut(&0).expect("a pod").template = Some(OLD.to_owned());
    let plan = plan(&desired, &observed, NOW);
    let why = RestartReason::ForceNewCluster;
    assert_eq!(plan.action, Some(Action::RestartPod { ordinal: 0, uid: "p".into(), why }));
    assert_eq!(audit(&desired, &observed, &plan), []);
}

#[test]
fn an_edit_reaches_a_member_whose_pod_is_rejected() {
    let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
    cluster.1.pods.remove(&2);
    cluster.1.reports.remove(&2);
    assert!(keeps_template(&cluster));
    cluster.1.refused_pods.insert(2, "failed quota: must specify limits.memory".to_owned());
    let mut keeps_template_after = |seconds| {
        let member = cluster.1.status.members.iter_mut().find(|it| it.name == "demo-2");
        member.expect("a member").last_seen = Some(Time(NOW - SignedDuration::from_secs(seconds)));
        keeps_template(&cluster)
    };
    assert_eq!([20, 60].map(&mut keeps_template_after), [true, false]);
}

#[test]
fn lost_trust_is_repaired_outside_the_window() {
    let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
    cluster.1.pods.values_mut().for_each(|pod| pod.accepted = Some("lost".to_owned()));
    assert!(keeps_template(&cluster));
    let (useless, not_after) = (["lost".to_owned()].into(), None);
    cluster.1.certificates =
        Some(CertificatesState { useless, not_after, trouble: None, note: None });
    assert!(!keeps_template(&cluster));
}

#[test]
fn a_lost_config_map_brings_a_pending_edit_into_the_template_only_with_tls() {
    for config in [None, Some([].into())] {
        let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
        let applied = std::mem::replace(&mut cluster.1.config, config);
        assert!(keeps_template(&cluster), "the new settings work with the old template");
        cluster.1.pods.values_mut().for_each(|pod| pod.tls = Some(TlsMode::Required));
        assert!(!keeps_template(&cluster), "the edit turns TLS off");
        cluster.0.tls = Some(tls_settings(TlsMode::Required, true));
        assert!(!keeps_template(&cluster), "the edit may require client certificates");
        cluster.1.config = applied;
        assert!(keeps_template(&cluster), "the applied settings still exist");
    }
}

#[test]
fn an_edit_reaches_a_member_that_runs_but_never_gets_ready() {
    let broken = HEALTHY_CLUSTER.replace("demo-2 voter", "demo-2 voter down unready old");
    let mut cluster = with_pending_edit(&broken);
    assert!(keeps_template(&cluster), "the same settings work for the other members");
    cluster.1.pods.get_mut(&2).expect("a pod").template = Some("bad".to_owned());
    assert!(!keeps_template(&cluster));
    let partitioned = broken.replace("unready", "withdrawn 90s");
    assert!(keeps_template(&with_pending_edit(&partitioned)));
    let starting = broken.replace(" old", "");
    let (desired, observed) = with_pending_edit(&starting);
    let plan = plan(&desired, &observed, NOW);
    assert_eq!((plan.keeps_template, plan.action), (true, None));
}

#[test]
fn an_edit_reaches_a_pod_that_cannot_mount_a_volume() {
    let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
    let pod = cluster.1.pods.get_mut(&2).expect("a pod");
    (pod.running, pod.not_running_reason) = (false, Some("ContainerCreating".to_owned()));
    (pod.created, pod.started) = (Some(NOW - SignedDuration::from_mins(10)), None);
    assert!(!keeps_template(&cluster));
    cluster.1.pods.get_mut(&2).expect("a pod").restarts = 1;
    assert!(keeps_template(&cluster), "a pod that has run before is only restarting");
    let member = cluster.1.status.members.iter_mut().find(|it| it.name == "demo-2");
    member.expect("a member").last_seen = Some(Time(NOW - SignedDuration::from_mins(10)));
    assert!(!keeps_template(&cluster));
}

#[test]
fn a_pod_that_cannot_start_releases_only_the_fields_that_its_problem_names() {
    use operator::plan::TemplateRepair::{Image, ImagePullSecrets, Priority, Resources};
    let sketch = HEALTHY_CLUSTER.replace("demo-2 voter", "demo-2 voter down pending old");
    for (trouble, repairs) in [
        (
            "Unschedulable: 1 node(s) were unschedulable, 2 node(s) didn't match PersistentVolume's node affinity",
            vec![],
        ),
        ("Unschedulable: 3 Insufficient memory", vec![Priority, Resources]),
        ("ImagePullBackOff: the registry is down", vec![Image, ImagePullSecrets]),
        ("CrashLoopBackOff: back-off 20s", vec![]),
    ] {
        let (desired, mut observed) = with_pending_edit(&sketch);
        let pod = observed.pods.get_mut(&2).expect("a pod");
        (pod.not_running_reason, pod.image) =
            (Some(trouble.to_owned()), Some(desired.image.clone()));
        observed.stateful_set.as_mut().expect("a StatefulSet").image = Some(desired.image.clone());
        observed.status.version = Some(desired.version.to_string());
        let plan = plan(&desired, &observed, NOW);
        assert!(plan.keeps_template, "{trouble}");
        assert_eq!(Vec::from_iter(plan.template_repairs), repairs, "{trouble}");
    }
}

#[test]
fn a_fenced_member_releases_no_pending_edit() {
    let sketch = HEALTHY_CLUSTER.replace("demo-2 voter", "demo-2 voter down old crashes 3");
    let mut cluster = with_pending_edit(&sketch);
    cluster.1.pods.get_mut(&2).expect("a pod").template = Some("broken".to_owned());
    assert!(!keeps_template(&cluster));
    let file = cluster.1.config.as_mut().and_then(|it| it.get_mut("demo-2.yaml")).expect("a file");
    *file = member_config::config_with_startup_blocked(file);
    assert!(keeps_template(&cluster));
}

#[test]
fn repair_does_not_apply_a_pending_upgrade() {
    let sketch = HEALTHY_CLUSTER.replace("demo-2 voter", "demo-2 voter down old crashes 3");
    let mut cluster = with_pending_edit(&sketch);
    cluster.1.pods.get_mut(&2).expect("a pod").template = Some("broken".to_owned());
    cluster.1.status.version = Some("3.5.21".to_owned());
    assert!(!keeps_template(&cluster), "the edit may let the pod start");
    for version in ["3.5.26", "3.6.16"] {
        cluster.0.version = version.parse().expect("a version");
        assert!(keeps_template(&cluster), "{version}");
    }
    let set = cluster.1.stateful_set.as_mut().expect("a StatefulSet");
    set.image = Some("etcd:v3.6.99".to_owned());
    assert!(!keeps_template(&cluster), "the upgrade has begun, and its image is corrected");
}

#[test]
fn the_template_gets_a_later_minor_release_only_after_the_backup() {
    let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
    cluster.0.maintenance = None;
    cluster.0.version = "3.6.16".parse().expect("a version");
    cluster.1.status.version = Some("3.5.21".to_owned());
    let before_upgrade = Some("demo-to-3-6".to_owned());
    cluster.1.backups =
        Some(ObservedBackupState { before_upgrade, ..ObservedBackupState::default() });
    assert!(keeps_template(&cluster));
    cluster.1.backups = Some(ObservedBackupState::default());
    assert!(!keeps_template(&cluster));
}

/// Builds a 3.5 cluster without pods, whose upgrade to 3.6 waits for the maintenance window.
fn stopped_before_an_upgrade() -> (Desired, Observed) {
    let (mut desired, mut observed) =
        with_pending_edit(&format!("{HEALTHY_CLUSTER}\n membership unknown"));
    desired.version = "3.6.16".parse().expect("a version");
    observed.status.members.iter_mut().for_each(|it| it.version = Some("3.5.26".to_owned()));
    observed.pods.clear();
    observed.stateful_set.as_mut().expect("a StatefulSet").replicas = 0;
    (desired, observed)
}

#[test]
fn a_restore_brings_an_upgrade_only_if_its_snapshot_needs_it() {
    let keeps = |source: Result<&str, &str>| {
        let mut cluster = stopped_before_an_upgrade();
        let source = source.map_err(str::to_owned).map(|version| RestoreSource {
            replaces: Some("c".to_owned()),
            etcd_version: version.parse().ok(),
            ..RestoreSource::default()
        });
        cluster.1.restore =
            Some(RestoreView { source, pod: None, first: PreRestoreBackupProgress::Done });
        keeps_template(&cluster)
    };
    assert_eq!([Ok("3.6.16"), Ok("3.5.26"), Err("no such backup")].map(keeps), [false, true, true]);
}

#[test]
fn members_on_reused_volumes_start_on_their_old_release_until_the_backup_is_made() {
    let mut cluster = stopped_before_an_upgrade();
    cluster.0.maintenance = None;
    assert!(!keeps_template(&cluster), "there is no backup store");
    cluster.1.backups = Some(ObservedBackupState::default());
    assert!(keeps_template(&cluster));
}

#[test]
fn an_edit_reaches_two_members_that_never_get_ready() {
    let broken = HEALTHY_CLUSTER.replace(" voter", " voter unready old");
    let mut cluster = with_pending_edit(&broken);
    cluster.1.pods.get_mut(&0).expect("a pod").template = Some("working".to_owned());
    assert!(!keeps_template(&cluster));
}

#[test]
fn a_pod_on_a_deleted_pvc_does_not_get_the_image_of_an_upgrade_that_waits() {
    let sketch = HEALTHY_CLUSTER.replace("demo-2 voter", "demo-2 voter down crashes 1");
    let (mut desired, mut observed) = with_pending_edit(&sketch);
    let applied = std::mem::replace(&mut desired.image, "etcd:v3.6.17".to_owned());
    observed.stateful_set.as_mut().expect("a StatefulSet").image = Some(applied.clone());
    observed.claims.get_mut(&2).expect("a PVC").terminating = true;
    let pod = observed.pods.get_mut(&2).expect("a pod");
    (pod.image, pod.template) = (Some(applied), Some("earlier".to_owned()));
    assert_eq!(plan(&desired, &observed, NOW).action, None);
}

/// Builds a cluster that has joined an external 3.5 member, and whose spec asks for 3.6.
fn upgraded_during_a_join() -> (Desired, Observed) {
    let (mut desired, mut observed) =
        with_pending_edit(&format!("{HEALTHY_CLUSTER}\n guest\n other etcd0 voter"));
    (desired.version, desired.maintenance) = ("3.6.16".parse().expect("a version"), None);
    observed.status.members.iter_mut().for_each(|it| it.version = Some("3.5.26".to_owned()));
    (desired, observed)
}

#[test]
fn a_recreated_pod_keeps_its_minor_version_while_external_members_remain() {
    let mut cluster = upgraded_during_a_join();
    assert!(keeps_template(&cluster));

    cluster.1.external_members.answers.clear();
    let version = Some("3.5.26".to_owned());
    cluster.1.status.members.push(MemberStatus {
        name: "etcd0".to_owned(),
        version,
        ..MemberStatus::default()
    });
    assert!(keeps_template(&cluster), "the external member is only unreachable");

    cluster.1.status.members.pop();
    assert!(!keeps_template(&cluster));
}

#[test]
fn a_rollout_that_waits_for_external_members_says_how_to_remove_them() {
    let (desired, observed) = upgraded_during_a_join();
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.approvals[0].value, "5f3e1c00/e0");
    let waiting = plan.waiting.expect("a reason");
    assert_eq!(waiting.reason(), "RollingOut");
    assert!(waiting.to_string().contains("remove-members=5f3e1c00/e0"), "{waiting}");
}

#[test]
fn a_cluster_that_migrates_away_is_not_told_to_remove_its_destination() {
    let (desired, mut observed) = upgraded_during_a_join();
    observed.status.guest = false;
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.approvals, []);
    assert_eq!(plan.waiting.expect("a reason").reason(), "RollingOut");
}

#[test]
fn the_backup_before_an_upgrade_waits_until_the_external_members_have_left() {
    let (desired, mut observed) = upgraded_during_a_join();
    let before_upgrade = Some("demo-to-3-6".to_owned());
    observed.backups =
        Some(ObservedBackupState { before_upgrade, ..ObservedBackupState::default() });
    assert_eq!(plan(&desired, &observed, NOW).tasks, []);
    observed.external_members.answers.clear();
    assert_eq!(plan(&desired, &observed, NOW).tasks.len(), 1);
}

#[test]
fn the_status_forgets_the_version_of_an_external_member_that_has_left() {
    let (desired, mut observed) =
        read("want 3 on 3.5.26 bootstrapped\n demo-0 leader\n demo-1 voter\n demo-2 voter down");
    observed.status.version = Some("3.6.16".to_owned());
    observed.status.members.push(MemberStatus {
        name: "etcd0".to_owned(),
        id: "e0".to_owned(),
        version: observed.status.version.clone(),
        endpoints: vec!["http://etcd0.test:2379".to_owned()],
        ..MemberStatus::default()
    });
    let plan = plan(&desired, &observed, NOW);
    let status = compute_status(&desired, &observed, &plan, &ActionOutcome::Nothing, NOW);
    assert_eq!(status.version.as_deref(), Some("3.5.26"));
}

#[test]
fn an_edit_that_was_reverted_before_any_restart_leaves_the_template_outside_the_window() {
    let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
    for ordinal in 0..3 {
        assert!(keeps_template(&cluster), "pod {ordinal} differs from the spec");
        let pod = cluster.1.pods.get_mut(&ordinal).expect("a pod");
        pod.template = Some(cluster.0.template_hash.clone());
    }
    assert!(!keeps_template(&cluster));
}

#[test]
fn a_reverted_minor_upgrade_leaves_the_template_before_the_window_opens() {
    let mut cluster = with_pending_edit(HEALTHY_CLUSTER);
    for (member, version) in cluster.1.status.members.iter_mut().zip(["3.5.21", "3.5.21", "3.6.16"])
    {
        member.version = Some(version.to_owned());
    }
    cluster.1.stateful_set.as_mut().expect("a StatefulSet").image = Some("etcd:v3.6.16".to_owned());
    let plan = plan(&cluster.0, &cluster.1, NOW);
    assert!(!plan.keeps_template, "evicted members would complete the upgrade");
    assert_eq!(plan.action, None, "restarts still wait for the window");
}
