//! Data that is lost, edits by hand.

use jiff::SignedDuration;
use operator::{
    etcd::Member,
    memory::CorruptionVerdict,
    observe::{DroppedMemberDataRetention, Membership, Observed},
    plan::plan,
    resources::member_config,
};

use super::{
    audit, check,
    sketch::{NOW, print, read},
};

/// Three members, of which the third is as told.
pub(super) fn third(is: &str, expected: &str) {
    check(
        &format!(
            "want 3 on 3.5.21 bootstrapped
             demo-0 leader
             demo-1 voter
             {is}"
        ),
        expected,
    );
}

#[test]
fn a_member_on_another_volume_than_before_is_removed_at_once() {
    third(
        "demo-2 voter down\n claim 2 other",
        "3 pods, 3 configs, remove member 2 to replace it: the volume with its data is gone",
    );
}

#[test]
fn a_member_that_says_that_its_data_is_lost_is_removed() {
    for words in ["no-data", "log-lost", "log-garbled", "log-crc", "database-garbled"] {
        let (desired, observed) = read(&format!(
            "want 3 on 3.5.21 bootstrapped
             demo-0 leader
             demo-1 voter
             demo-2 voter down says {words}"
        ));
        let line = print(&plan(&desired, &observed, NOW));
        assert!(line.contains("remove member 2 to replace it"), "{words}: {line}");
    }
}

/// It acknowledged entries before anybody heard of it, so no start under its ID can succeed. One that
/// only had nobody to join is tried again: its configuration may have been older than the membership.
#[test]
fn a_learner_that_lost_its_log_before_it_was_heard_of_does_not_use_up_its_deadline() {
    for words in ["log-lost", "log-crc", "database-garbled"] {
        let (desired, observed) = read(&format!(
            "want 3 on 3.5.21 bootstrapped
             demo-0 leader
             demo-1 voter
             demo-2 learner says {words}"
        ));
        let line = print(&plan(&desired, &observed, NOW));
        assert!(line.contains("remove member 2 to replace it"), "{words}: {line}");
    }
    third(
        "demo-2 learner says no-data",
        "3 pods, 3 configs, nothing to do; waits: LearnerStarting",
    );
}

#[test]
fn what_a_container_that_runs_again_said_before_counts_for_nothing() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down says no-data",
    );
    observed.pods.get_mut(&2).expect("a pod").running = true;
    assert_eq!(
        print(&plan(&desired, &observed, NOW)),
        "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy"
    );
}

#[test]
fn silence_alone_replaces_nobody() {
    third(
        "demo-2 voter down silent 7200s",
        "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy",
    );
}

#[test]
fn a_volume_on_a_node_that_is_no_more_is_lost_and_on_one_that_is_away_is_not() {
    third(
        "demo-2 voter down silent 90s pending no-node",
        "3 pods, 3 configs, remove member 2 to replace it: its volume is bound to a node that no longer exists",
    );
    third(
        "demo-2 voter down silent 30s pending no-node",
        "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy",
    );
    third(
        "demo-2 voter down silent 7200s pending away",
        "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy",
    );
}

/// A full disk, a refused permission, a bad setting: all of them leave the data as it was.
#[test]
fn a_crash_loop_without_a_word_on_the_data_replaces_nobody() {
    third(
        "demo-2 voter down silent 7200s crashes 60",
        "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy",
    );
}

#[test]
fn a_crash_loop_after_an_edit_of_the_spec_is_no_loss() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down silent 200s crashes 6",
    );
    observed.pods.get_mut(&2).expect("a pod").template = Some("edited".into());
    assert_eq!(
        print(&plan(&desired, &observed, NOW)),
        "3 pods, 3 configs, restart the pod of member 2: its template is outdated"
    );
}

fn retain_corrupt_volumes(observed: &mut Observed) {
    for (ordinal, claim) in &mut observed.claims {
        if observed.corruption.is_member_corrupt(u64::from(*ordinal) + 0x10) {
            claim.kept = Some(DroppedMemberDataRetention::Volume);
        }
    }
}

#[test]
fn a_corrupt_leader_hands_over_before_it_is_removed() {
    for (leader, follower, expected) in [
        ("corrupt", "", "move leadership from member 0 to member 1"),
        (
            "",
            "corrupt",
            "remove member 2 to replace it: its data differs from that of the other members",
        ),
    ] {
        let (desired, mut observed) = read(&format!(
            "want 3 on 3.5.21 bootstrapped
             demo-0 leader {leader}
             demo-1 voter
             demo-2 voter {follower}"
        ));
        retain_corrupt_volumes(&mut observed);
        let planned = plan(&desired, &observed, NOW);
        assert_eq!(print(&planned), format!("3 pods, 3 configs, {expected}"));
        assert_eq!(audit(&desired, &observed, &planned), []);
    }
}

#[test]
fn the_alarm_of_a_corrupt_member_that_has_left_is_disarmed() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter",
    );
    if let Some(Ok(report)) = observed.reports.get_mut(&1) {
        report.errors = vec!["memberID:3054 alarm:CORRUPT ".into()];
    }
    assert_eq!(
        print(&plan(&desired, &observed, NOW)),
        "3 pods, 3 configs, disarm the CORRUPT alarm of member bee, because that member was removed or its data proved to be intact"
    );
}

/// The alarm may name a member that differs from the leader, when it is the leader that is corrupt.
#[test]
fn a_name_in_an_alarm_is_never_believed() {
    for (version, corruption, expected) in [
        ("3.5.6", CorruptionVerdict::Unclear, "nothing to do"),
        ("3.5.6", CorruptionVerdict::Of([0x12].into()), "remove member 2 to replace it"),
        ("3.5.6", CorruptionVerdict::Nobody, "disarm the CORRUPT alarm of member 11"),
        ("3.6.17", CorruptionVerdict::NotAsked, "nothing to do"),
        ("3.6.17", CorruptionVerdict::Of([0x12].into()), "remove member 2 to replace it"),
    ] {
        let (desired, mut observed) = read(&format!(
            "want 3 on {version} bootstrapped
             demo-0 leader
             demo-1 voter
             demo-2 voter"
        ));
        let members = observed.membership.members().expect("members");
        let ids: Vec<u64> = members.iter().map(|member| member.id).collect();
        assert_eq!(ids, [0x10, 0x11, 0x12]);
        for report in observed.reports.values_mut().flatten() {
            report.errors = vec![format!("memberID:{} alarm:CORRUPT ", ids[1])];
        }
        observed.corruption = corruption;
        retain_corrupt_volumes(&mut observed);
        let planned = print(&plan(&desired, &observed, NOW));
        assert!(planned.contains(expected), "{version}: {planned}");
    }
}

#[test]
fn a_volume_that_is_being_deleted_under_a_healthy_member_costs_it_its_place_only_when_all_are_well()
{
    check(
        "want 5 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter
         claim 2 gone
         demo-3 voter down
         demo-4 voter",
        "5 pods, 5 configs, nothing to do; waits: VolumeClaimTerminating",
    );
}

#[test]
fn nobody_is_replaced_while_that_would_cost_quorum() {
    check(
        "want 1 on 3.5.21 bootstrapped
         demo-0 leader corrupt",
        "1 pods, 1 configs, nothing to do; waits: QuorumAtRisk",
    );
}

#[test]
fn all_that_are_lost_go_before_any_is_added() {
    check(
        "want 5 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter down
         claim 1 other
         demo-3 voter
         demo-4 voter",
        "5 pods, 4 configs, remove member 1 to replace it: the volume with its data is gone",
    );
}

#[test]
fn the_volume_of_a_removed_member_goes_then_a_learner_takes_its_place() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader old
         pod 1
         claim 1
         demo-2 voter old",
        "3 pods, 2 configs, delete the PVC of member 1",
    );
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader old
         pod 1
         claim 1 gone
         demo-2 voter old",
        "3 pods, 2 configs, restart the pod of member 1: the pod was created for an earlier member with the same name",
    );
}

#[test]
fn a_volume_that_nobody_has_used_yet_waits_for_its_member() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         pod 1 dead
         claim 1
         demo-2 voter",
    );
    let plan_at = |observed: &_| print(&plan(&desired, observed, NOW));
    let pod = observed.pods.get_mut(&1).expect("a pod");
    (pod.created, pod.node) = (Some(NOW), Some("new".into()));
    let claim = observed.claims.get_mut(&1).expect("a claim");
    claim.created = Some(NOW);
    assert_eq!(plan_at(&observed), "3 pods, 2 configs, add member 1 as learner");
    let claim = observed.claims.get_mut(&1).expect("a claim");
    claim.created = Some(NOW - SignedDuration::from_mins(1));
    assert_eq!(
        plan_at(&observed),
        "3 pods, 2 configs, delete the PVC of member 1",
        "an earlier member may have used it"
    );
}

#[test]
fn a_first_member_whose_volume_went_before_it_ran_gets_another() {
    let (desired, mut observed) = read("want 1 on 3.5.21\n replicas 1\n pod 0 dead");
    let plan_at = |observed: &_| print(&plan(&desired, observed, NOW));
    let pod = observed.pods.get_mut(&0).expect("a pod");
    pod.created = Some(NOW - SignedDuration::from_secs(2));
    assert_eq!(
        plan_at(&observed),
        "1 pods, 1 configs new, nothing to do; waits: FirstMembersStarting"
    );
    let pod = observed.pods.get_mut(&0).expect("a pod");
    pod.created = Some(NOW - SignedDuration::from_secs(10));
    assert_eq!(
        plan_at(&observed),
        "1 pods, 1 configs new, restart pod 0: it is stuck waiting for a PVC that was deleted; waits: FirstMembersStarting"
    );
}

/// As in the instant after the first members have begun.
#[test]
fn a_first_member_that_answers_and_has_told_nobody_yet_is_replaced_before_others_leave() {
    let (desired, mut observed) = read(
        "want 1 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         claim 0 gone",
    );
    members(&mut observed)[0].client_urls.clear();
    assert_eq!(
        print(&plan(&desired, &observed, NOW)),
        "2 pods, 2 configs, move leadership from member 0 to member 1"
    );
}

/// It may be promoted any moment, and must not come back without its data from then on.
#[test]
fn a_learner_whose_startup_probe_has_succeeded_is_told_of_nobody_to_join() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 learner",
    );
    let file = |observed: &Observed| {
        let files = plan(&desired, observed, NOW).config.expect("files");
        files["demo-2.yaml"].clone()
    };
    let alone = member_config::config_for_started_member(&desired, 2, 0x12);
    assert_ne!(file(&observed), alone);
    observed.pods.get_mut(&2).expect("a pod").joined = true;
    assert_eq!(file(&observed), alone);
}

/// A member that was promoted before it was heard of has data, so it must not come back without.
#[test]
fn a_voter_without_a_name_has_started() {
    let (desired, mut observed) = read(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter down says no-data",
    );
    let promoted = &mut members(&mut observed)[2];
    promoted.client_urls.clear();
    promoted.name.clear();
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(
        print(&plan),
        "3 pods, 3 configs, remove member 2 to replace it: its data directory is empty"
    );
    assert_eq!(
        plan.config.expect("files")["demo-2.yaml"],
        member_config::config_for_started_member(&desired, 2, 0x12)
    );
}

#[test]
fn a_learner_that_runs_and_does_not_answer_is_tried_once_the_others_can_bear_it() {
    let late = |others: &str| {
        let (desired, mut observed) =
            read(&format!("want 3 on 3.5.21 bootstrapped\n {others}\n demo-2 learner"));
        let pod = observed.pods.get_mut(&2).expect("a pod");
        pod.joined = true;
        print(&plan(&desired, &observed, NOW))
    };
    assert_eq!(late("demo-0 leader\n demo-1 voter"), "3 pods, 3 configs, promote member 2");
    assert_eq!(
        late("demo-0 leader\n demo-1 voter down"),
        "3 pods, 3 configs, nothing to do; waits: LearnerStarting"
    );
}

#[test]
fn a_hole_is_filled_before_the_cluster_is_at_its_size() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-2 voter
         demo-3 voter
         candidate 1",
        "4 pods, 3 configs, add member 1 as learner",
    );
}

#[test]
fn a_learner_whose_pod_is_made_anew_over_and_over_misses_its_deadline_all_the_same() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 learner since 400s",
        "3 pods, 3 configs, remove learner 2, which did not start or catch up in time",
    );
}

#[test]
fn a_learner_that_took_itself_for_the_member_before_it_is_added_anew() {
    let planned = |since: &str| {
        let (desired, mut observed) = read(&format!(
            "want 3 on 3.6.16 bootstrapped
             demo-0 leader
             demo-1 voter
             demo-2 learner since {since} crashes 2"
        ));
        let pod = observed.pods.get_mut(&2).expect("a pod");
        let exit = pod.last_exit.as_mut().expect("an exit");
        exit.message = "the member has been permanently removed from the cluster".into();
        print(&plan(&desired, &observed, NOW))
    };
    let anew = "3 pods, 3 configs, remove learner 2: it started with the ID of an earlier \
        member of the same name. The operator will add the learner again";
    assert_eq!(planned("10s"), anew);
    assert_ne!(planned("0s"), anew, "the pod is that of the member before");
}

#[test]
fn a_member_that_was_given_another_address_by_hand_stops_changes_of_the_membership() {
    let (desired, mut observed) = read(
        "want 5 on 3.5.21 bootstrapped
         replicas 1
         demo-0 leader
         demo-1 voter",
    );
    members(&mut observed)[1].peer_urls = vec!["http://10.9.9.9:2380".into()];
    assert_eq!(
        print(&plan(&desired, &observed, NOW)),
        "2 pods, config as is, nothing to do; waits: ForeignMember"
    );
}

fn members(observed: &mut Observed) -> &mut Vec<Member> {
    match &mut observed.membership {
        Membership::Known { members, .. } => members,
        unknown => panic!("the membership is {unknown:?}"),
    }
}

#[test]
fn a_voter_that_serves_no_reads_any_more_is_not_counted_on() {
    third("demo-2 voter withdrawn 5s", "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy");
    check(
        "want 1 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter withdrawn 5s",
        "3 pods, 3 configs, remove member 2",
    );
    check(
        "want 1 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter withdrawn 5s
         demo-2 voter",
        "3 pods, 3 configs, nothing to do; waits: QuorumAtRisk",
    );
}
