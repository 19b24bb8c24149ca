//! The life cycle of an in-place restore request.

use jiff::{SignedDuration, Timestamp};
use operator::{
    api::{BackupWaitReason, RestorePhase, RestoreStatus, restore_target::RestoreTarget},
    cluster::desired::RestoreSource,
    etcd::DatabaseStatus,
    execute::ActionOutcome,
    observe::{
        AgentPod, AgentState, InPlaceRestoreRequest, Membership, Observed,
        PreRestoreBackupProgress, RestoreView,
    },
    plan::{Plan, Task, plan},
    report,
    resources::member_config,
    validate::Desired,
};

use super::{
    backups::with_backups,
    sketch::{NOW, read},
};

const THREE_VOTERS: &str =
    "want 3 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 voter\n demo-2 voter";

struct RestoreFixture {
    desired: Desired,
    observed: Observed,
}

impl RestoreFixture {
    /// Creates a cluster at revision 100 with a pending in-place restore request.
    fn new(sketch: &str, to: Option<RestoreTarget>, first: PreRestoreBackupProgress) -> Self {
        let (desired, mut observed) = read(sketch);
        observed.databases.insert(0, DatabaseStatus { revision: 100, ..DatabaseStatus::default() });
        let source = RestoreSource {
            backup: "b".into(),
            replaces: Some("c".into()),
            to,
            ..RestoreSource::default()
        };
        observed.restore = Some(RestoreView { source: Ok(source), pod: None, first });
        observed.restore_request =
            Some(InPlaceRestoreRequest { value: "c/b".into(), ..InPlaceRestoreRequest::default() });
        let mut cluster = Self { desired, observed };
        cluster.observed.status.phase = operator::api::Phase::Running;
        cluster
    }

    fn restore_view_mut(&mut self) -> &mut RestoreView {
        self.observed.restore.as_mut().expect("a view")
    }

    /// Plans and updates the status, `minutes` after the request.
    fn reconcile(&mut self, minutes: i64) -> Plan {
        let now = NOW + SignedDuration::from_mins(minutes);
        let plan = plan(&self.desired, &self.observed, now);
        self.observed.status = report::compute_status(
            &self.desired,
            &self.observed,
            &plan,
            &ActionOutcome::Nothing,
            now,
        );
        plan
    }

    fn restore_phase(&self) -> Option<RestorePhase> {
        self.observed.status.restore.as_ref().map(|it| it.phase)
    }

    fn condition(&self, kind: &str) -> (&str, &str) {
        let found = self.observed.status.conditions.iter().find(|it| it.type_ == kind);
        found.map(|it| (it.status.as_str(), it.reason.as_str())).expect("the condition")
    }
}

fn succeeded_restore_pod(message: &str) -> AgentPod {
    AgentPod {
        name: "demo-restore".into(),
        uid: "r".into(),
        revision: "1".into(),
        created: Some(NOW),
        terminating: false,
        gone_by: None,
        node: None,
        state: AgentState::Succeeded { message: message.into() },
    }
}

#[test]
fn future_restore_target_is_rejected_permanently() {
    for to in
        [RestoreTarget::Revision(101), RestoreTarget::Time(NOW + SignedDuration::from_hours(1))]
    {
        let mut cluster =
            RestoreFixture::new(THREE_VOTERS, Some(to), PreRestoreBackupProgress::Done);
        assert_eq!(cluster.reconcile(0).replicas, Some(3));
        assert_eq!(cluster.condition("Degraded"), ("True", "RestoreRejected"));
        cluster
            .observed
            .databases
            .insert(0, DatabaseStatus { revision: 500, ..DatabaseStatus::default() });
        assert_eq!(cluster.reconcile(90).replicas, Some(3), "{to} has passed by now");
        assert_eq!(cluster.restore_phase(), Some(RestorePhase::Rejected));
    }
    let mut cluster = RestoreFixture::new(
        THREE_VOTERS,
        Some(RestoreTarget::Revision(100)),
        PreRestoreBackupProgress::Done,
    );
    assert_eq!(cluster.reconcile(0).replicas, Some(0));
}

#[test]
fn future_revision_is_rejected_without_the_database_of_the_leader() {
    let is_rejected = |revision, lag: u64| {
        let to = Some(RestoreTarget::Revision(revision));
        let mut cluster = RestoreFixture::new(THREE_VOTERS, to, PreRestoreBackupProgress::Done);
        let database = cluster.observed.databases.remove(&0).expect("a database");
        cluster.observed.databases = [(1, database)].into();
        for report in cluster.observed.reports.values_mut().flatten() {
            (report.raft_index, report.applied_index) = (200 + lag, 200);
        }
        cluster.reconcile(0);
        cluster.restore_phase() == Some(RestorePhase::Rejected)
    };
    assert_eq!((is_rejected(100, 0), is_rejected(101, 0)), (false, true));
    assert_eq!((is_rejected(105, 5), is_rejected(106, 5)), (false, true));
}

#[test]
fn revision_is_rejected_while_only_external_members_serve() {
    let sketch = "want 1 on 3.5.21 bootstrapped
                  guest
                  other etcd0 leader
                  demo-0 learner";
    let to = Some(RestoreTarget::Revision(101));
    let mut cluster = RestoreFixture::new(sketch, to, PreRestoreBackupProgress::Done);
    cluster.observed.databases.clear();
    cluster.reconcile(0);
    assert_eq!(cluster.restore_phase(), Some(RestorePhase::Rejected));
}

#[test]
fn future_target_is_rejected_while_the_source_is_unusable() {
    let phase = |value: &str| {
        let mut cluster = RestoreFixture::new(THREE_VOTERS, None, PreRestoreBackupProgress::Done);
        cluster.restore_view_mut().source = Err("there is no backup store".into());
        cluster.observed.restore_request.as_mut().expect("a request").value = value.into();
        cluster.reconcile(0);
        cluster.restore_phase()
    };
    assert_eq!(phase("c/@100"), Some(RestorePhase::Pending));
    assert_eq!(phase("c/@101"), Some(RestorePhase::Rejected));
    assert_eq!(phase("c/@2999-01-01T00:00:00Z"), Some(RestorePhase::Rejected));
}

#[test]
fn after_a_recovery_a_revision_ahead_of_the_cluster_is_rejected_if_the_restore_is_delayed() {
    use BackupWaitReason::{NotStarted, UploadFailed};
    use RestorePhase::{Pending, Rejected};
    let request = |revision: i64, obstruct: &dyn Fn(&mut RestoreFixture)| {
        let backup =
            PreRestoreBackupProgress::Awaited { name: "n".into(), message: None, failed: false };
        let to = Some(RestoreTarget::Revision(revision));
        let mut cluster = RestoreFixture::new(THREE_VOTERS, to, backup);
        cluster.observed.status.recoveries = 1;
        obstruct(&mut cluster);
        cluster
    };
    let phases = |revision, obstruct: &dyn Fn(&mut RestoreFixture)| {
        let mut cluster = request(revision, obstruct);
        [0, 3].map(|minutes| {
            cluster.reconcile(minutes);
            cluster.restore_phase().expect("a phase")
        })
    };
    let backup_waits = |reason| {
        move |it: &mut RestoreFixture| {
            it.observed.restore_request.as_mut().expect("a request").backup_reason = Some(reason);
        }
    };
    let deny_write = |it: &mut RestoreFixture| {
        it.observed.refused_write = Some(("create a pod".into(), "denied".into()));
    };
    assert_eq!(phases(101, &|_| ()), [Pending, Pending]);
    assert_eq!(phases(101, &deny_write), [Rejected, Rejected]);
    assert_eq!(phases(101, &|it| it.desired.paused = true), [Rejected, Rejected]);
    assert_eq!(phases(101, &backup_waits(UploadFailed)), [Rejected, Rejected]);
    assert_eq!(phases(101, &backup_waits(NotStarted)), [Pending, Rejected]);
    assert_eq!(phases(100, &deny_write), [Pending, Pending]);

    let mut cluster = request(101, &backup_waits(UploadFailed));
    cluster.reconcile(0);
    let message = cluster.observed.status.restore.and_then(|it| it.message).expect("a message");
    assert!(message.contains("`kubectl get etcdbackups -n default`"), "{message}");
}

#[test]
fn a_request_is_rejected_once_the_cluster_reaches_a_revision_that_was_ahead() {
    let phase_at_revision = |target, reached| {
        let backup =
            PreRestoreBackupProgress::Awaited { name: "n".into(), message: None, failed: false };
        let to = Some(RestoreTarget::Revision(target));
        let mut cluster = RestoreFixture::new(THREE_VOTERS, to, backup);
        cluster.observed.status.recoveries = 1;
        cluster.reconcile(0);
        cluster.observed.databases.get_mut(&0).expect("a database").revision = reached;
        cluster.restore_view_mut().first = PreRestoreBackupProgress::Done;
        cluster.reconcile(1);
        cluster.restore_phase().expect("a phase")
    };
    assert_eq!(phase_at_revision(150, 150), RestorePhase::Rejected);
    assert_ne!(phase_at_revision(150, 149), RestorePhase::Rejected);
    assert_ne!(phase_at_revision(100, 150), RestorePhase::Rejected);
}

#[test]
fn a_blocked_request_starts_only_if_it_is_fixed_within_ten_minutes() {
    let replicas = |fixed_after| {
        let mut cluster = RestoreFixture::new(THREE_VOTERS, None, PreRestoreBackupProgress::Done);
        let source = std::mem::replace(
            &mut cluster.restore_view_mut().source,
            Err("there is no EtcdBackup b".into()),
        );
        cluster.reconcile(0);
        assert_eq!(cluster.condition("Degraded"), ("True", "RestorePending"));
        cluster.restore_view_mut().source = source;
        cluster.reconcile(fixed_after).replicas
    };
    assert_eq!((replicas(9), replicas(11)), (Some(0), Some(3)));
}

#[test]
fn a_request_expires_during_a_long_pause() {
    let mut cluster = RestoreFixture::new(THREE_VOTERS, None, PreRestoreBackupProgress::Done);
    cluster.desired.paused = true;
    cluster.reconcile(0);
    assert_eq!(cluster.restore_phase(), Some(RestorePhase::Pending));
    cluster.desired.paused = false;
    assert_eq!(cluster.reconcile(121).replicas, Some(3));
    assert_eq!(cluster.restore_phase(), Some(RestorePhase::Rejected));
}

#[test]
fn a_request_does_not_expire_while_the_cluster_takes_no_writes() {
    let mut cluster = RestoreFixture::new(
        &format!("{THREE_VOTERS}\n membership unknown"),
        None,
        PreRestoreBackupProgress::Done,
    );
    let source =
        std::mem::replace(&mut cluster.restore_view_mut().source, Err("no key is named".into()));
    cluster.reconcile(0);
    cluster.restore_view_mut().source = source;
    assert_eq!(cluster.reconcile(600).replicas, Some(0));
}

#[test]
fn removing_a_rejected_request_allows_it_again() {
    let mut cluster = RestoreFixture::new(
        THREE_VOTERS,
        Some(RestoreTarget::Revision(101)),
        PreRestoreBackupProgress::Done,
    );
    cluster.reconcile(0);
    let (view, request) =
        (cluster.observed.restore.take(), cluster.observed.restore_request.take());
    cluster.reconcile(1);
    assert_eq!((cluster.restore_phase(), cluster.condition("Ready").0), (None, "True"));
    (cluster.observed.restore, cluster.observed.restore_request) = (view, request);
    cluster
        .observed
        .databases
        .insert(0, DatabaseStatus { revision: 500, ..DatabaseStatus::default() });
    assert_eq!(cluster.reconcile(2).replicas, Some(0));
}

#[test]
fn a_pending_request_makes_the_cluster_not_ready_and_pins_its_source() {
    let mut cluster =
        RestoreFixture::new(THREE_VOTERS, None, PreRestoreBackupProgress::Make("before".into()));
    cluster.observed.backups = with_backups(THREE_VOTERS, 8, 9).1.backups;
    let tasks = cluster.reconcile(0).tasks;
    assert_eq!(cluster.condition("Ready"), ("False", "RestorePending"));
    let tasks: Vec<String> = tasks.iter().map(ToString::to_string).collect();
    assert_eq!(
        tasks,
        ["create EtcdBackup before: a backup is required before the in-place restore of b"]
    );
}

#[test]
fn the_advice_for_a_failing_backup_follows_its_reason_and_not_its_text() {
    let waiting = |reason| {
        let first = PreRestoreBackupProgress::Awaited {
            name: "before".into(),
            message: Some("any text".into()),
            failed: false,
        };
        let mut cluster = RestoreFixture::new(THREE_VOTERS, None, first);
        cluster.observed.restore_request.as_mut().expect("a request").backup_reason = Some(reason);
        let waiting = cluster.reconcile(0).waiting.expect("a reason");
        (waiting.is_fault(), waiting.to_string().contains("/anyway"))
    };
    assert_eq!(waiting(BackupWaitReason::MemberUnavailable), (false, true));
    assert_eq!(waiting(BackupWaitReason::UploadFailed), (false, false));
    assert_eq!(waiting(BackupWaitReason::RestoreSourceUnusable), (true, false));
}

#[test]
fn stopped_members_stay_stopped_only_while_the_source_is_unknown() {
    let replicas = |is_source_unknown| {
        let mut cluster = RestoreFixture::new(
            &format!("{THREE_VOTERS}\n membership unknown\n replicas 0"),
            None,
            PreRestoreBackupProgress::Done,
        );
        cluster.restore_view_mut().source = Err("any text".into());
        cluster.observed.restore_request.as_mut().expect("a request").is_source_unknown =
            is_source_unknown;
        cluster.reconcile(0).replicas
    };
    assert_eq!((replicas(true), replicas(false)), (None, Some(3)));
}

#[test]
fn a_completed_restore_reports_the_revision_and_time_that_it_reached() {
    let message = r#"{"backup": {"format": 1, "name": "b", "cluster": "n/demo/u", "time": "2026-12-20T06:00:00Z",
        "revision": 42, "compactRevision": -1, "hash": 7, "size": 1, "sha256": "", "etcdVersion": "3.5.21", "path": ""},
        "reached": {"revision": 77, "time": "2026-12-20T07:30:00Z", "skipped": ["newer"]}}"#;
    let mut cluster = RestoreFixture::new(
        "want 3 on 3.5.21 bootstrapped\n replicas 0\n claim 0",
        None,
        PreRestoreBackupProgress::Done,
    );
    cluster.restore_view_mut().pod = Some(succeeded_restore_pod(message));
    cluster.reconcile(0);
    cluster.restore_view_mut().pod = None;
    let claim = cluster.observed.claims.get_mut(&0).expect("a claim");
    (claim.restored, claim.replaces) = (Some("b".into()), Some("c".into()));
    cluster.observed.config = cluster.reconcile(1).config;
    assert_eq!(cluster.restore_phase(), Some(RestorePhase::Restoring));
    let (cluster_id, _) =
        cluster.desired.identity.cluster_and_member_id_after_restore("b", Some(&"c".to_owned()));
    cluster.observed.membership = Membership::Known { cluster_id, members: Vec::new() };
    cluster.reconcile(2);
    let restore = cluster.observed.status.restore.expect("a restore");
    let time: Timestamp = "2026-12-20T07:30:00Z".parse().expect("a time");
    assert_eq!((restore.phase, restore.revision), (RestorePhase::Completed, Some(77)));
    assert_eq!(restore.time.map(|it| it.0), Some(time));
    assert!(restore.message.is_some_and(|it| it.contains("no snapshot of backup newer")));
}

#[test]
fn advised_request_is_valid_only_during_its_outage() {
    let replicas = |state: &str, advised_seconds_ago| {
        let mut cluster = RestoreFixture::new(
            &format!("{THREE_VOTERS}\n {state}"),
            None,
            PreRestoreBackupProgress::Done,
        );
        let request = cluster.observed.restore_request.as_mut().expect("a request");
        request.outage = Some(NOW - SignedDuration::from_secs(advised_seconds_ago));
        cluster.reconcile(0).replicas
    };
    let outage = "membership unknown\n unavailable 90s";
    assert_eq!(replicas(outage, 90), Some(0));
    assert_eq!(replicas(outage, 900), Some(3), "the cluster has served in between");
    assert_eq!(replicas("", 90), Some(3), "the cluster serves again");
}

#[test]
fn rejection_persists_when_an_old_crd_prunes_the_restore_status() {
    let mut cluster = RestoreFixture::new(
        THREE_VOTERS,
        Some(RestoreTarget::Revision(101)),
        PreRestoreBackupProgress::Done,
    );
    cluster.reconcile(0);
    cluster.observed.status.restore = None;
    cluster
        .observed
        .databases
        .insert(0, DatabaseStatus { revision: 500, ..DatabaseStatus::default() });
    assert_eq!(cluster.reconcile(1).replicas, Some(3));
}

#[test]
fn the_data_of_a_withdrawn_latest_restore_is_not_used_again() {
    let tasks = |replaces: &str| {
        let (desired, mut observed) = read(THREE_VOTERS);
        let claim = observed.claims.get_mut(&0).expect("a claim");
        (claim.restored, claim.replaces) = (Some("@latest".into()), Some(replaces.into()));
        plan(&desired, &observed, NOW).tasks
    };
    assert!(matches!(tasks("c")[..], [Task::DiscardRestoredData { .. }]));
    assert_eq!(tasks("a"), [], "that restore has completed");
}

#[test]
fn the_data_of_any_cancelled_restore_is_discarded_once() {
    let tasks = |restored: &str| {
        let (desired, mut observed) = read(THREE_VOTERS);
        let claim = observed.claims.get_mut(&0).expect("a claim");
        (claim.restored, claim.replaces) = (Some(restored.into()), Some("c".into()));
        plan(&desired, &observed, NOW).tasks
    };
    for restored in ["nightly", "@42"] {
        assert!(matches!(tasks(restored)[..], [Task::DiscardRestoredData { .. }]), "{restored}");
    }
    assert_eq!(tasks("@withdrawn"), []);
}

#[test]
fn a_restore_pod_is_deleted_while_the_old_members_serve_again() {
    let first = PreRestoreBackupProgress::Make("safety".into());
    let mut cluster = RestoreFixture::new(THREE_VOTERS, None, first);
    cluster.restore_view_mut().pod = Some(succeeded_restore_pod(""));
    let stop = Task::StopRestore { pod: "demo-restore".into(), uid: "r".into() };
    assert!(cluster.reconcile(0).tasks.contains(&stop), "its data lacks the writes from now on");
}

#[test]
fn the_data_of_a_cancelled_restore_is_discarded_without_quorum() {
    let (desired, mut observed) = read(&format!("{THREE_VOTERS}\n membership unknown"));
    observed.config = Some(super::sketch::files(&desired, &[0, 1, 2]));
    let claim = observed.claims.get_mut(&0).expect("a PVC");
    (claim.restored, claim.replaces) = (Some("@latest".into()), Some("c".into()));
    let tasks = plan(&desired, &observed, NOW).tasks;
    assert!(matches!(tasks[..], [Task::DiscardRestoredData { .. }]), "{tasks:?}");
    let without_config = Observed { config: None, ..observed.clone() };
    let with_emptied_config = Observed { config: Some([].into()), ..observed.clone() };
    observed.reports.insert(0, Err("timed out".to_owned()));
    for state in [without_config, with_emptied_config, observed] {
        assert_eq!(plan(&desired, &state, NOW).tasks, [], "member 0 may run on the restored data");
    }
}

/// Returns a cluster whose restored member does not respond, and whose ConfigMap is lost.
fn restored_member_without_config_map() -> RestoreFixture {
    let sketch = "want 3 on 3.5.21 bootstrapped\n demo-0 voter\n membership unknown";
    let mut cluster = RestoreFixture::new(sketch, None, PreRestoreBackupProgress::Done);
    let observed = &mut cluster.observed;
    observed.config = None;
    observed.reports.insert(0, Err("timed out".to_owned()));
    let (phase, request) = (RestorePhase::Restoring, Some("c/b".to_owned()));
    observed.status.restore =
        Some(RestoreStatus { phase, request, revision: Some(90), ..RestoreStatus::default() });
    let claim = observed.claims.get_mut(&0).expect("a PVC");
    (claim.restored, claim.replaces) = (Some("b".into()), Some("c".into()));
    cluster
}

fn member_ids_in_config(plan: &Plan) -> Vec<u64> {
    let files = plan.config.iter().flat_map(|files| files.values());
    files.filter_map(|file| member_config::member_id(file)).collect()
}

#[test]
fn a_lost_config_map_is_recreated_for_a_restored_member_that_may_be_serving() {
    type Edit = fn(&mut RestoreFixture);
    let edits: [(&str, Edit); 3] = [
        ("the request is unchanged", |_| {}),
        ("its backup was deleted", |it| it.restore_view_mut().source = Err("not found".into())),
        ("it was cancelled", |it| {
            (it.observed.restore, it.observed.restore_request) = (None, None)
        }),
    ];
    for (case, edit) in edits {
        let mut cluster = restored_member_without_config_map();
        edit(&mut cluster);
        let identity = &cluster.desired.identity;
        let (_, restored) = identity.cluster_and_member_id_after_restore("b", Some(&"c".into()));
        let plan = cluster.reconcile(0);
        assert_eq!(
            (member_ids_in_config(&plan), plan.replicas),
            (vec![restored], Some(1)),
            "{case}"
        );
    }
}

#[test]
fn without_a_config_map_a_cancelled_restore_still_stops_its_failing_member_first() {
    let mut cluster = restored_member_without_config_map();
    (cluster.observed.restore, cluster.observed.restore_request) = (None, None);
    let pod = cluster.observed.pods.get_mut(&0).expect("a pod");
    (pod.running, pod.ready, pod.joined) = (false, false, false);
    pod.not_running_reason = Some("CrashLoopBackOff".to_owned());
    let plan = cluster.reconcile(0);
    assert_eq!((plan.config, plan.replicas), (None, Some(0)));
    cluster.observed.stateful_set.as_mut().expect("a StatefulSet").replicas = 0;
    cluster.observed.pods.get_mut(&0).expect("a pod").terminating = true;
    assert_eq!(cluster.reconcile(0).config, None, "the pod still exists");
    cluster.observed.pods.clear();
    assert!(cluster.reconcile(0).config.is_some(), "the old members get their files");
}

#[test]
fn a_member_that_reports_the_old_cluster_id_is_not_moved_to_the_restored_data() {
    let mut cluster = restored_member_without_config_map();
    (cluster.observed.restore, cluster.observed.restore_request) = (None, None);
    cluster.observed.reports = read(THREE_VOTERS).1.reports;
    let old_id = cluster.observed.status_response_by_ordinal(0).expect("a response").member_id;
    assert_eq!(member_ids_in_config(&cluster.reconcile(0)), [old_id]);
}

#[test]
fn the_data_of_an_earlier_request_is_not_started_while_the_old_member_is_being_stopped() {
    let mut cluster = restored_member_without_config_map();
    cluster.observed.claims.get_mut(&0).expect("a PVC").restored = Some("earlier".into());
    cluster.observed.status.restore.as_mut().expect("a restore").revision = None;
    assert_eq!(cluster.reconcile(0).replicas, Some(0));
}
