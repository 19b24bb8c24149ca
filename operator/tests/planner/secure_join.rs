//! Joining a cluster with TLS or authentication, and the backup before its members are removed.

use jiff::SignedDuration;
use operator::{
    api::TlsMode,
    cluster::desired::Desired,
    execute::ActionOutcome,
    observe::{
        JoinTargetCluster, LatestBackup, Membership, Observed, ObservedBackupState, PeerTlsProblem,
    },
    plan::{Action, Plan, Task, Waiting, plan},
    report,
};

use super::{
    others::plan_join,
    peers::tls_settings,
    sketch::{NOW, read},
};

fn set_tls(desired: &mut Desired, client_certificates: bool) {
    desired.tls = Some(tls_settings(TlsMode::Preferred, client_certificates));
}

fn use_peer_tls(desired: &mut Desired, host: &mut JoinTargetCluster) {
    set_tls(desired, true);
    desired.identity.secure_peers = true;
    for (number, member) in host.members.iter_mut().enumerate() {
        member.peer_urls = vec![format!("https://192.0.2.{number}:2380")];
    }
}

fn assert_refused(plan: Plan, advice: &str) {
    let waiting = plan.waiting.expect("a reason");
    assert_eq!(waiting.reason(), "JoinRefused");
    assert!(waiting.to_string().contains(advice), "{waiting}");
}

#[test]
fn authentication_needs_root_there_and_a_client_certificate_here() {
    let join = |is_root, client_certificates| {
        plan_join(|desired, host| {
            set_tls(desired, client_certificates);
            (host.authenticates, host.access.is_root) = (true, is_root);
        })
    };
    assert_eq!(join(true, true).waiting.expect("a reason").reason(), "Joining");
    assert_refused(join(false, true), "spec.bootstrap.join.secretRef");
    assert_refused(join(true, false), "spec.tls.clientCertificates");
}

#[test]
fn old_and_new_members_must_issue_the_same_type_of_token() {
    let join = |issues_jwt: bool, flag: &str| {
        plan_join(|desired, host| {
            set_tls(desired, true);
            desired.options.flags.insert("auth-token".to_owned(), flag.to_owned());
            (host.authenticates, host.access.is_root) = (true, true);
            host.access.issues_jwt = Some(issues_jwt);
        })
    };
    let jwt = "jwt,sign-method=RS256,priv-key=/jwt/key.pem";
    assert_eq!(join(true, jwt).waiting.expect("a reason").reason(), "Joining");
    assert_eq!(join(false, "simple").waiting.expect("a reason").reason(), "Joining");
    assert_refused(join(true, "simple"), "mount the same key");
    assert_refused(join(false, jwt), "Remove auth-token");
}

#[test]
fn all_peer_urls_must_have_the_scheme_of_the_new_members() {
    assert_eq!(plan_join(use_peer_tls).waiting.expect("a reason").reason(), "Joining");
    let mixed = plan_join(|desired, host| {
        use_peer_tls(desired, host);
        host.members[1].peer_urls = vec!["http://192.0.2.1:2380".to_owned()];
    });
    assert_refused(mixed, "member etcd1 has a peer URL without TLS");
}

#[test]
fn each_peer_tls_problem_has_its_own_remedy() {
    let cases = [
        (PeerTlsProblem::Rejected, false, "append peer.crt of Secret demo-ca"),
        (PeerTlsProblem::Rejected, true, "--peer-cert-allowed-cn"),
        (PeerTlsProblem::Untrusted("UnknownIssuer".into()), true, "CA must be in peer-ca.crt"),
        (PeerTlsProblem::Unreachable("refused".into()), true, "cannot be checked"),
    ];
    for (problem, has_key, advice) in cases {
        let plan = plan_join(|desired, host| {
            use_peer_tls(desired, host);
            host.access.has_peer_ca_key = has_key;
            host.access.peer_problems.insert(0xe2, problem);
        });
        assert_refused(plan, advice);
    }
}

/// A joined cluster with a store and an earlier backup, in which the user has just approved the removal.
fn approved(state_of_etcd1: &str) -> (Desired, Observed) {
    let (desired, mut observed) = read(&format!(
        "want 3 on 3.5.21 bootstrapped
         guest
         other etcd0 leader
         other etcd1 voter {state_of_etcd1}
         demo-0 voter
         demo-1 voter
         demo-2 voter
         dismiss etcd0 etcd1"
    ));
    let latest = LatestBackup {
        time: Some(NOW),
        before_removal: [("demo-joined-20200101-000000".to_owned(), true)].into(),
        ..LatestBackup::default()
    };
    observed.backups =
        Some(ObservedBackupState { latest: Some(latest), ..ObservedBackupState::default() });
    (desired, observed)
}

/// Plans a round that runs `seconds` from now, and writes its status.
fn run_round(desired: &Desired, observed: &mut Observed, seconds: i64) -> Plan {
    let now = NOW + SignedDuration::from_secs(seconds);
    observed.status.members = report::member_statuses(desired, observed, now);
    let plan = plan(desired, observed, now);
    let status = report::compute_status(desired, observed, &plan, &ActionOutcome::Nothing, now);
    observed.status.join = status.join;
    plan
}

fn latest(observed: &mut Observed) -> &mut LatestBackup {
    observed.backups.as_mut().and_then(|it| it.latest.as_mut()).expect("a backup")
}

/// Runs rounds until the backup is requested, and returns its name.
fn request_backup(desired: &Desired, observed: &mut Observed, seconds: i64) -> String {
    let first = run_round(desired, observed, seconds);
    assert_eq!((first.action, first.tasks), (None, Vec::new()));
    let second = run_round(desired, observed, seconds + 1);
    assert_eq!(second.waiting.expect("a reason").reason(), "BackupBeforeRemoval");
    let [Task::BackUp { name, .. }] = &second.tasks[..] else { panic!("{:?}", second.tasks) };
    name.clone()
}

#[test]
fn the_removal_waits_for_a_backup_from_after_the_latest_approval() {
    let (desired, mut observed) = approved("");
    let name = request_backup(&desired, &mut observed, 0);
    latest(&mut observed).before_removal.insert(name.clone(), false);
    let running = run_round(&desired, &mut observed, 2);
    assert_eq!((running.action, running.tasks, running.approvals), (None, vec![], vec![]));
    latest(&mut observed).before_removal.insert(name.clone(), true);
    let complete = run_round(&desired, &mut observed, 3);
    assert!(matches!(complete.action, Some(Action::RemoveOther { .. })), "{complete:?}");

    let approval = std::mem::take(&mut observed.external_members.dismissed);
    run_round(&desired, &mut observed, 4);
    observed.external_members.dismissed = approval;
    assert_ne!(request_backup(&desired, &mut observed, 5), name);
}

#[test]
fn a_failing_backup_can_be_waived() {
    let (desired, mut observed) = approved("");
    request_backup(&desired, &mut observed, 0);
    latest(&mut observed).failing = Some((NOW, "no such bucket".to_owned()));
    let failing = run_round(&desired, &mut observed, 2);
    assert_eq!(failing.approvals[0].value, "5f3e1c00/e0,e1/anyway");
    assert!(failing.waiting.expect("a reason").to_string().contains("no such bucket"));
    observed.external_members.skips_backup = true;
    let waived = run_round(&desired, &mut observed, 3);
    assert!(matches!(waived.action, Some(Action::RemoveOther { .. })), "{waived:?}");
}

#[test]
fn a_dead_external_member_is_removed_without_waiting_for_the_backup() {
    let (desired, mut observed) = approved("down");
    observed.external_members.unreached.insert(0xe1);
    let plan = run_round(&desired, &mut observed, 0);
    assert!(matches!(plan.action, Some(Action::RemoveOther { id: 0xe1, .. })), "{plan:?}");
}

#[test]
fn a_member_that_only_the_operator_cannot_query_waits_for_the_backup() {
    let (desired, mut observed) = approved("down");
    let plan = run_round(&desired, &mut observed, 0);
    assert_eq!(plan.action, None);
    assert_eq!(plan.waiting.expect("a reason").reason(), "BackupBeforeRemoval");
}

/// A joined cluster with a store, whose `members` include a learner that has caught up.
fn approved_with_learner(members: &str) -> (Desired, Observed) {
    let (desired, mut observed) =
        read(&format!("want 3 on 3.5.21 bootstrapped\n guest\n other etcd0 leader\n {members}"));
    observed.backups = approved("").1.backups;
    (desired, observed)
}

#[test]
fn external_members_keep_their_majority_until_the_backup_is_complete() {
    let (desired, mut observed) = approved_with_learner(
        "other etcd1 voter
         other etcd2 voter
         demo-0 voter
         demo-1 voter
         demo-2 learner started old
         dismiss etcd0 etcd1 etcd2",
    );
    let name = request_backup(&desired, &mut observed, 0);
    latest(&mut observed).before_removal.insert(name, true);
    let complete = run_round(&desired, &mut observed, 2);
    assert!(matches!(complete.action, Some(Action::Promote { ordinal: 2, .. })), "{complete:?}");
}

#[test]
fn the_first_promotion_does_not_wait_for_the_backup_that_needs_it() {
    let (desired, mut observed) =
        approved_with_learner("demo-0 learner started old\n dismiss etcd0");
    let plan = run_round(&desired, &mut observed, 0);
    assert!(matches!(plan.action, Some(Action::Promote { ordinal: 0, .. })), "{plan:?}");
}

#[test]
fn no_quorum_recovery_beside_an_external_voter_that_demands_a_login() {
    let (desired, mut observed) = read(
        "want 3 on 3.6.16 bootstrapped
         guest
         other etcd0 voter down
         demo-0 voter alone
         dismiss etcd0
         unavailable 600s
         word c/1",
    );
    observed.status.members = report::member_statuses(&desired, &observed, NOW);
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    for member in &mut observed.status.members {
        member.last_seen = None;
    }
    let waiting = |observed: &Observed| plan(&desired, observed, NOW).waiting.expect("a reason");
    assert!(matches!(waiting(&observed), Waiting::Recovering { .. }));
    assert!(!observed.has_external_voters(&desired.identity));

    observed.external_members.locked.insert("http://etcd0.old:2379".to_owned());
    let message = waiting(&observed).to_string();
    assert!(message.contains("cannot log in to the external member etcd0"), "{message}");
    assert!(observed.has_external_voters(&desired.identity), "a restore must wait too");
}
