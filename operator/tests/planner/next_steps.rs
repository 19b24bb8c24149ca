//! A cluster that is not Ready has a step or a deadline.

use jiff::{SignedDuration, Timestamp};
use operator::{
    api::{EtcdClusterStatus, Need, StepAction, StepLoss},
    execute::ActionOutcome,
    observe::Observed,
    plan::plan,
    report::compute_status,
    validate::Desired,
};

use super::sketch::{NOW, read};

fn status(desired: &Desired, observed: &Observed, now: Timestamp) -> EtcdClusterStatus {
    compute_status(desired, observed, &plan(desired, observed, now), &ActionOutcome::Nothing, now)
}

#[test]
fn a_ready_cluster_has_neither() {
    let (desired, observed) = read("want 1 on 3.6.17 bootstrapped\n replicas 1\n demo-0 leader");
    let status = status(&desired, &observed, NOW);
    assert_eq!((status.next_steps, status.deadline), (vec![], None));
}

#[test]
fn a_missed_deadline_becomes_a_step() {
    let (desired, mut observed) =
        read("want 2 on 3.6.17 bootstrapped\n replicas 1\n demo-0 leader");
    observed.status = status(&desired, &observed, NOW);
    let deadline = observed.status.deadline.clone().expect("a deadline").0;
    assert_eq!(observed.status.next_steps, []);
    let early = status(&desired, &observed, deadline - SignedDuration::from_secs(1));
    assert_eq!(early.deadline, observed.status.deadline);
    let late = status(&desired, &observed, deadline);
    let diagnosis = StepAction::Provide { need: Need::Diagnosis, subject: None };
    assert_eq!((&late.next_steps[0].actions[..], late.deadline), (&[diagnosis][..], None));
}

#[test]
fn the_message_has_the_command_of_the_step() {
    let (desired, observed) = read(
        "want 3 on 3.6.17 bootstrapped\n replicas 3\n demo-0 voter alone term 3 index 42\n \
         demo-1 voter down\n claim 1 other\n demo-2 voter down\n claim 2 other\n membership unknown",
    );
    let status = status(&desired, &observed, NOW);
    let step = &status.next_steps[0];
    assert_eq!((step.reason.as_str(), step.loses), ("QuorumLost", StepLoss::RecentWrites));
    let command = step.actions[0].render(&desired.identity.name, &desired.identity.namespace);
    assert!(command.contains("recover-quorum=c/1"), "{command}");
    assert!(status.conditions.iter().any(|it| it.message.contains(&command)));
    assert_eq!(status.deadline, None);
}
