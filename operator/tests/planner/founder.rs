//! The member with which a cluster of one has begun.

use jiff::SignedDuration;
use operator::{
    etcd::{Member, MemberReport},
    observe::{Exit, Membership, Observed},
    plan::{Task, audit::audit, plan},
    resources::member_config,
    validate::Desired,
};

use super::sketch::{NOW, read};

/// A sketch in which demo-0 is the member that began the cluster alone.
fn founded(sketch: &str) -> (Desired, Observed) {
    let (desired, mut observed) = read(sketch);
    let id = desired.identity.bootstrap_member_id(0);
    let cluster = desired.identity.bootstrap_cluster_id(1);
    let real = |it: u64| if it == 0x10 { id } else { it };
    for report in observed.reports.values_mut().flatten() {
        (report.member_id, report.leader) = (real(report.member_id), report.leader.map(real));
        report.cluster_id = cluster;
    }
    if let Membership::Known { members, .. } = &mut observed.membership {
        members.iter_mut().for_each(|it| it.id = real(it.id));
    }
    let recorded = observed.status.members.iter_mut().filter(|it| it.id == "10");
    recorded.for_each(|it| it.id = format!("{id:x}"));
    observed.config = plan(&desired, &observed, NOW).config;
    (desired, observed)
}

const ALONE: &str = "want 1 on 3.5.21 bootstrapped\n demo-0 leader";

fn refreshes(desired: &Desired, observed: &Observed) -> bool {
    let task = Task::RefreshConfig { pod: "demo-0".to_owned(), uid: "p".to_owned() };
    plan(desired, observed, NOW).tasks == [task]
}

#[test]
fn the_kubelet_is_asked_for_the_second_file_once_that_is_written() {
    let (desired, mut observed) = founded(ALONE);
    observed.pods.get_mut(&0).expect("there").started = Some(NOW - SignedDuration::from_hours(1));
    assert!(refreshes(&desired, &observed), "however late the operator is");
    let first = [(0, desired.identity.bootstrap_member_id(0))].into();
    observed.config = Some(member_config::bootstrap_files(&desired, &first));
    assert!(!refreshes(&desired, &observed), "it would bring the first one again");
}

#[test]
fn a_pod_that_has_the_second_file_is_left_alone() {
    let changes: [fn(&mut Observed); 3] = [
        |it| it.pods.get_mut(&0).expect("there").refreshed = true,
        |it| it.status.conditions[0].status = "True".to_owned(),
        |it| it.reports.values_mut().flatten().for_each(|it| it.term = 3),
    ];
    for change in changes {
        let (desired, mut observed) = founded(&format!("{ALONE}\n unavailable 600s"));
        assert!(refreshes(&desired, &observed));
        change(&mut observed);
        assert!(!refreshes(&desired, &observed), "{observed:?}");
    }
}

/// What is done once demo-0 answers as if it had just begun, alone and under this name, beside these.
fn begun_again(name: &str, others: &str) -> Option<String> {
    let (desired, mut observed) = founded(&format!("want 3 on 3.5.21 bootstrapped\n {others}"));
    let (_, alone) = founded(ALONE);
    let report = MemberReport { raft_index: 4, ..alone.answer_of(0).expect("it answers").clone() };
    let listed = &alone.membership.members().expect("known")[0];
    observed.reports.insert(0, Ok(report));
    assert!(observed.doubts_first_member(&desired.identity));
    let list = [Member { name: name.to_owned(), ..listed.clone() }];
    observed.hear_first_member(&desired.identity, &list);
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(audit(&desired, &observed, &plan), []);
    plan.action.map(|it| it.to_string())
}

#[test]
fn a_second_cluster_of_a_member_that_has_left_is_ended() {
    let ended = "restart the pod of member 0: its member was removed, and serves an empty cluster of its own";
    let others = "pod 0\n demo-1 leader\n demo-2 voter";
    assert_eq!(begun_again("demo-0", others).as_deref(), Some(ended));
    let silent = "pod 0\n demo-1 voter down\n demo-2 voter down\n membership unknown";
    assert_eq!(begun_again("demo-0", silent).as_deref(), Some(ended));
    assert_eq!(begun_again("demo-0", &format!("{silent}\n claim 0 gone")), None);
}

#[test]
fn one_that_is_still_a_member_has_lost_its_data() {
    let all = "demo-0 voter\n demo-1 leader\n demo-2 voter";
    let removed = "remove member 0 to add it anew: it has begun an empty cluster of its own";
    assert_eq!(begun_again("demo-0", all).as_deref(), Some(removed));
    assert_eq!(begun_again("demo-0", &format!("{all}\n membership unknown")), None);
    assert_eq!(begun_again("demo-0.recovery-1", all), None);
}

#[test]
fn one_that_follows_with_a_log_of_its_own_is_told_by_a_voter_that_it_lacks() {
    let (desired, mut observed) =
        founded("want 3 on 3.5.21 bootstrapped\n demo-0 voter\n demo-1 leader\n demo-2 voter");
    assert!(!observed.doubts_first_member(&desired.identity));
    let pod = observed.pods.get_mut(&0).expect("there");
    pod.restarts = 1;
    assert!(observed.doubts_first_member(&desired.identity));
    let mut list = observed.membership.members().expect("known").to_vec();
    observed.compare_first_member(&list);
    assert_eq!(observed.second_cluster, None);
    list.remove(1);
    observed.compare_first_member(&list);
    assert_eq!(observed.second_cluster, Some(list[0].id));
}

/// Two members, of which the first leads and the other has got its volume 30 s ago.
fn beside_another(other: &str) -> (Desired, Observed) {
    let (desired, mut observed) =
        founded(&format!("want 2 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 {other}"));
    let claim = observed.claims.get_mut(&1).expect("there");
    claim.created = Some(NOW - SignedDuration::from_secs(30));
    observed.status.members[1].volume = Some(claim.uid.clone());
    (desired, observed)
}

/// The first member's container has ended so many seconds ago, and it leads in this term.
fn restarted(observed: &mut Observed, ago: i64, term: u64) {
    let finished = Some(NOW - SignedDuration::from_secs(ago));
    observed.pods.get_mut(&0).expect("there").last_exit =
        Some(Exit { finished, ..Exit::default() });
    observed.reports.values_mut().flatten().for_each(|it| it.term = term);
}

#[test]
fn one_that_leads_for_the_first_time_after_another_has_joined_has_begun_again() {
    let doubts = |ago, term| {
        let (desired, mut observed) = beside_another("voter down");
        restarted(&mut observed, ago, term);
        observed.doubts_first_member(&desired.identity)
    };
    assert!(doubts(10, 2));
    assert!(!doubts(10, 3), "it has gone on with its data");
    assert!(!doubts(40, 2), "its first start has failed");
}

#[test]
fn one_that_is_only_contradicted_is_neither_believed_nor_given_up() {
    let (desired, mut observed) = beside_another("voter");
    restarted(&mut observed, 10, 4);
    assert!(!observed.doubts_first_member(&desired.identity));
    observed.reports.values_mut().flatten().skip(1).for_each(|it| it.leader = None);
    assert!(observed.doubts_first_member(&desired.identity));
    let list = observed.membership.members().expect("known")[..1].to_vec();
    observed.hear_first_member(&desired.identity, &list);
    assert_eq!((observed.second_cluster, observed.answer_of(0)), (None, None));
    observed.compare_first_member(&list);
    assert_eq!(observed.second_cluster, Some(list[0].id), "a majority has others");
}

#[test]
fn one_that_still_follows_a_leader_who_was_removed_is_not_given_up() {
    let (desired, mut observed) =
        founded("want 1 on 3.5.21 bootstrapped\n demo-0 voter\n demo-1 leader");
    observed.pods.get_mut(&0).expect("there").restarts = 1;
    let list = observed.membership.members().expect("known")[..1].to_vec();
    observed.hear_first_member(&desired.identity, &list);
    observed.membership = Membership::NotAsked;
    observed.compare_first_member(&list);
    assert_eq!(observed.second_cluster, None);
}

#[test]
fn what_was_found_counts_until_it_lists_the_others_again() {
    let (desired, mut observed) = beside_another("voter down");
    let list = observed.membership.members().expect("known").to_vec();
    observed.status.members[0].began_again = true;
    assert!(observed.doubts_first_member(&desired.identity));
    let mut silent = observed.clone();
    silent.recall_first_member();
    assert_eq!((silent.second_cluster, silent.answer_of(0)), (Some(list[0].id), None));
    observed.hear_first_member(&desired.identity, &list);
    observed.compare_first_member(&list);
    assert_eq!(observed.second_cluster, None, "its volume was brought back");
}

#[test]
fn the_real_one_is_not_doubted() {
    let (desired, mut observed) =
        founded("want 1 on 3.5.21 bootstrapped\n demo-0 leader\n demo-1 voter");
    assert!(!observed.doubts_first_member(&desired.identity));
    observed.status.members.remove(0);
    observed.reports.values_mut().flatten().for_each(|it| it.term = 3);
    assert!(!observed.doubts_first_member(&desired.identity), "a new pod ends a wrong record");
    observed.status.recoveries = 1;
    assert!(observed.doubts_first_member(&desired.identity), "a recovery has left it behind");
}
