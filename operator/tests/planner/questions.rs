//! Tests for the preconditions that the operator rechecks just before it executes an action.

use operator::plan::{Action, DataLossEvidence, Precondition, RemovalReason, RestartReason, plan};

use crate::sketch::{NOW, read};

/// Returns the descriptions of the preconditions of the next planned action.
fn next_action_preconditions(text: &str) -> Vec<String> {
    let (desired, observed) = read(text);
    let action = plan(&desired, &observed, NOW).action.expect("something to do");
    action.preconditions(&observed).iter().map(ToString::to_string).collect()
}

#[test]
fn removing_a_healthy_member_rechecks_size_volumes_and_health() {
    let questions = next_action_preconditions(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter
         demo-3 voter",
    );
    let all = [
        "the voters have the same data",
        "spec.size is unchanged; no other member's PVC is being deleted",
        "the other members still answer",
    ];
    assert_eq!(questions, all);
}

#[test]
fn adding_a_member_compares_the_data_of_the_voters() {
    let questions = next_action_preconditions(
        "want 3 on 3.5.21
         demo-0 leader
         candidate 1",
    );
    assert_eq!(questions, ["the voters have the same data"]);
}

#[test]
fn a_repair_restart_rechecks_the_pvc_unless_the_planner_saw_its_deletion() {
    use RestartReason::*;
    let (_, intact) = read("want 1 on 3.5.21 bootstrapped\ndemo-0 leader");
    let mut terminating = intact.clone();
    terminating.claims.get_mut(&0).expect("the member has a PVC").terminating = true;
    let recoveries = [ForceNewCluster, RecoveryOver, EarlierMember];
    for why in recoveries.into_iter().chain([Released, HeldBack, Stranded, Standoff, Locked]) {
        let restart = Action::RestartPod { ordinal: 0, uid: String::new(), why };
        let check = Precondition::KeepsVolume(0);
        assert_eq!(restart.preconditions(&intact).last(), Some(&check), "{why:?}");
        assert!(!restart.preconditions(&terminating).contains(&check), "{why:?}");
    }
}

#[test]
fn removing_a_member_that_still_has_the_data_rechecks_the_other_pvcs() {
    let (_, observed) = read("want 1 on 3.5.21 bootstrapped\ndemo-0 leader\ndemo-1 voter");
    let why = RemovalReason::DataLost(DataLossEvidence::VolumeGoing);
    let external = Action::RemoveOther { id: 7, name: "old-0".into() };
    for removal in [Action::RemoveMember { ordinal: 1, id: 7, why }, external] {
        let preconditions = removal.preconditions(&observed);
        assert!(preconditions.contains(&Precondition::OthersKeepVolumes(7)), "{removal:?}");
    }
}

#[test]
fn a_scale_down_to_external_members_rechecks_the_pvc_of_the_leaving_member() {
    let (_, mut observed) = read("want 0 on 3.5.21 bootstrapped\ndemo-0 leader\ndemo-1 voter");
    observed.external_members.urls.insert("http://old-0:2379".into());
    let removal = Action::RemoveMember { ordinal: 1, id: 7, why: RemovalReason::ScaleDown };
    assert!(removal.preconditions(&observed).contains(&Precondition::KeepsVolume(1)));
}

#[test]
fn deleting_the_pvc_of_a_removed_member_rechecks_the_pvc_of_a_voter() {
    let (_, observed) = read("want 1 on 3.5.21 bootstrapped\ndemo-0 leader");
    let deletion = Action::DeleteClaim { ordinal: 1, uid: String::new() };
    assert_eq!(deletion.preconditions(&observed), [Precondition::KeepsVolume(0)]);
}
