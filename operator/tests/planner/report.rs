//! What the status says of a look.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{
    api::{EtcdClusterStatus, Phase},
    execute::ActionOutcome,
    memory::CorruptionVerdict,
    observe::{Membership, Observed},
    plan::plan,
    report::{self, AVAILABLE, DEGRADED, PROGRESSING, Transition},
    validate::Desired,
};

use crate::sketch::{NOW, read};

const THREE: &str = "want 3 on 3.5.21
    demo-0 leader
    demo-1 voter
    demo-2 voter";

fn status(desired: &Desired, observed: &Observed) -> EtcdClusterStatus {
    let plan = plan(desired, observed, NOW);
    report::compute_status(desired, observed, &plan, &ActionOutcome::Nothing, NOW)
}

/// The status after one look at the first picture and another at the second, of a cluster that has
/// been complete before.
fn after(first: &str, second: &str) -> (EtcdClusterStatus, EtcdClusterStatus) {
    let (desired, mut observed) = read(first);
    observed.status.phase = Phase::Running;
    let before = status(&desired, &observed);
    let (desired, mut observed) = read(second);
    observed.status = before.clone();
    let after = status(&desired, &observed);
    (before, after)
}

fn is(status: &EtcdClusterStatus, kind: &str) -> bool {
    let mut conditions = status.conditions.iter();
    let condition = conditions.find(|condition| condition.type_ == kind);
    condition.unwrap().status == "True"
}

fn news(first: &str, second: &str) -> Vec<String> {
    let (before, after) = after(first, second);
    let tell = |it: Transition| {
        let kind = if it.fault { "fault" } else { "good" };
        format!("{kind} {} {}", it.reason, it.member.unwrap_or_default())
    };
    let news = report::transitions(&before, &after);
    news.into_iter().map(tell).collect()
}

const ONE_DOWN: &str = "want 3 on 3.5.21
    demo-0 leader
    demo-1 voter
    demo-2 voter down";

fn why_degraded(status: &EtcdClusterStatus) -> &str {
    let mut conditions = status.conditions.iter();
    let degraded = conditions.find(|it| it.type_ == DEGRADED && it.status == "True");
    degraded.map_or("", |it| &it.reason)
}

#[test]
fn a_quota_above_its_volume_is_told() {
    let (mut desired, mut observed) = read(THREE);
    for claim in observed.claims.values_mut() {
        claim.capacity = Some(Quantity("1Gi".to_owned()));
    }
    desired.options.quota_backend_bytes = Some(1 << 30);
    assert_eq!(why_degraded(&status(&desired, &observed)), "");
    desired.options.quota_backend_bytes = Some(8 << 30);
    let told = status(&desired, &observed);
    assert_eq!(why_degraded(&told), "QuotaAboveVolume");
    assert!(is(&told, AVAILABLE), "nothing has happened yet");
}

#[test]
fn where_no_majority_tells_whose_data_is_wrong_people_are_asked_and_delete_nothing() {
    let (desired, mut observed) = read(THREE);
    let mut reports = observed.reports.values_mut().flatten();
    reports.next().expect("a report").errors = vec!["alarm:CORRUPT ".to_owned()];
    for (corruption, reason) in
        [(CorruptionVerdict::Unclear, "DataCorrupt"), (CorruptionVerdict::Nobody, "")]
    {
        observed.corruption = corruption;
        let told = status(&desired, &observed);
        assert_eq!(why_degraded(&told), reason);
        let text = serde_json::to_string(&told.conditions).expect("JSON");
        assert!(!text.contains("delete the"), "{text}");
    }
}

/// A kubelet tells of a new container some time after that answers.
#[test]
fn a_member_that_answers_is_healthy_before_its_pod_is_said_to_run() {
    let (desired, mut observed) = read(
        "want 1 on 3.5.21
         demo-0 leader",
    );
    let pod = observed.pods.get_mut(&0).expect("a pod");
    (pod.running, pod.ready) = (false, false);
    let status = status(&desired, &observed);
    assert!(is(&status, AVAILABLE) && !is(&status, DEGRADED));
}

#[test]
fn a_first_member_that_is_late_is_a_fault_only_when_it_takes_long() {
    let (desired, mut observed) = read(ONE_DOWN);
    assert_eq!(observed.status.phase, Phase::Creating);
    assert!(!is(&status(&desired, &observed), DEGRADED));
    let late = observed.pods.get_mut(&2).expect("a pod");
    late.created = Some(NOW - SignedDuration::from_mins(1));
    assert!(is(&status(&desired, &observed), DEGRADED));
}

#[test]
fn the_same_look_gives_the_same_status() {
    for picture in [THREE, ONE_DOWN] {
        let (before, after) = after(picture, picture);
        assert_eq!(before, after);
    }
}

#[test]
fn what_was_done_last_can_wait_for_the_next_step_but_no_loss_can() {
    let grows = THREE.replace("want 3", "want 5");
    let (three, growing) = after(THREE, &grows);
    assert!(!report::is_equal_ignoring_progressing_text(&three, &growing), "another phase");
    let mut later = growing.clone();
    let progress = later.conditions.iter_mut();
    let progress = progress.filter(|it| it.type_ == PROGRESSING);
    progress.for_each(|it| it.message = "another step".to_owned());
    assert!(report::is_equal_ignoring_progressing_text(&growing, &later));
    later.ready_replicas -= 1;
    assert!(!report::is_equal_ignoring_progressing_text(&growing, &later), "fewer ready");
}

#[test]
fn a_member_that_falls_silent_keeps_its_version_and_says_since_when() {
    let (before, after) = after(THREE, ONE_DOWN);
    assert_eq!(before.members[2].last_seen, None);
    assert!(after.members[2].last_seen.is_some());
    assert_eq!(after.members[2].version, before.members[2].version);
    assert_eq!(after.ready_replicas, 2);
    assert!(is(&after, AVAILABLE) && is(&after, DEGRADED));
}

#[test]
fn a_silent_majority_is_doubted_before_it_is_called_lost() {
    let (desired, observed) = read(THREE);
    let before = status(&desired, &observed);
    let (desired, mut observed) = read(ONE_DOWN);
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    observed.status = before.clone();
    let doubt = report::status_during_possible_election(&desired, &observed, NOW);
    assert_eq!((doubt.ready_replicas, doubt.leader_id.clone()), (2, None));
    assert!(is(&doubt, AVAILABLE));
    assert_eq!(report::transitions(&before, &doubt), []);

    let lost = status(&desired, &observed);
    assert_eq!(lost.ready_replicas, 0);
    assert!(!is(&lost, AVAILABLE));
}

#[test]
fn a_full_database_is_no_service() {
    let (desired, mut observed) = read(THREE);
    let report = observed.reports.get_mut(&0).unwrap().as_mut().unwrap();
    report.errors = vec!["memberID:17 alarm:NOSPACE ".to_owned()];
    let status = status(&desired, &observed);
    let mut conditions = status.conditions.iter();
    let available = conditions.find(|it| it.type_ == AVAILABLE).unwrap();
    assert_eq!((available.status.as_str(), available.reason.as_str()), ("False", "NoSpace"));
    assert!(available.message.contains("demo-1"), "{}", available.message);
}

#[test]
fn sizes_are_told_when_they_have_changed_by_much() {
    let (desired, mut observed) = read(THREE);
    let mut told = Vec::new();
    for size in [20 << 20, 21 << 20, 23 << 20, 24 << 20] {
        observed.reports.get_mut(&0).unwrap().as_mut().unwrap().db_size = size;
        observed.status = status(&desired, &observed);
        told.push(observed.status.members[0].db_size.unwrap() >> 20);
    }
    assert_eq!(told, [20, 20, 23, 23]);
}

#[test]
fn faults_and_their_ends_are_told_once() {
    assert_eq!(news(THREE, THREE), Vec::<String>::new());
    assert_eq!(news(ONE_DOWN, ONE_DOWN), Vec::<String>::new());
    assert_eq!(news(THREE, ONE_DOWN), ["fault MemberUnhealthy demo-2"]);
    assert_eq!(news(ONE_DOWN, THREE), ["good Recovered "]);
    let lost = "want 3 on 3.5.21 bootstrapped
        demo-0 voter down
        demo-1 voter down
        demo-2 voter alone
        membership unknown";
    assert_eq!(news(THREE, lost), ["fault QuorumLost "]);
    assert_eq!(news(lost, THREE), ["good QuorumRestored ", "good Recovered "]);
}
