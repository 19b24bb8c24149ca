//! Tests for clusters with external members: tolerating them, joining their cluster, and leaving it.

use operator::{
    etcd::{Member, MemberStatusResponse},
    observe::{ExternalClusterToJoin, JoinTargetCluster, MemberOfClusterToJoin, Membership},
    plan::{Plan, plan},
    report,
    validate::Desired,
};

use super::{
    check,
    sketch::{NOW, print, read},
};

const THREE_EXTERNAL_VOTERS: &str = "
    other etcd0 leader
    other etcd1 voter
    other etcd2 voter";

#[test]
fn joining_adds_one_learner_at_a_time() {
    let joined = format!("want 3 on 3.6.16 bootstrapped\n guest {THREE_EXTERNAL_VOTERS}");
    check(&format!("{joined}\n candidate 0"), "1 pods, 0 configs, add member 0 as learner");
    check(&format!("{joined}\n demo-0 learner started old"), "1 pods, 1 configs, promote member 0");
    check(
        &format!("{joined}\n demo-0 learner started"),
        "1 pods, 1 configs, nothing to do; waits: LearnerStarting",
    );
}

#[test]
fn external_members_keep_quorum_until_their_removal_is_approved() {
    let complete = format!(
        "want 3 on 3.5.21 bootstrapped
         guest {THREE_EXTERNAL_VOTERS}
         demo-0 voter
         demo-1 voter
         demo-2 learner started since 900s old"
    );
    check(&complete, "3 pods, 3 configs, nothing to do; waits: OthersStay");
    check(
        &format!("{complete}\n dismiss etcd0 etcd1 etcd2"),
        "3 pods, 3 configs, promote member 2",
    );
    check(
        &format!("{complete}\n dismiss etcd1"),
        "3 pods, 3 configs, remove external member etcd1 (e1), as requested by the remove-members annotation",
    );
    let one = "want 1 on 3.5.21 bootstrapped
               guest
               other etcd0 leader
               demo-0 learner started old";
    check(one, "1 pods, 1 configs, nothing to do; waits: OthersStay");
}

#[test]
fn external_members_are_removed_after_the_join_and_leader_last() {
    let all = format!(
        "want 3 on 3.5.21 bootstrapped
         guest {THREE_EXTERNAL_VOTERS}
         demo-0 voter
         demo-1 voter
         demo-2 voter"
    );
    check(&all, "3 pods, 3 configs, nothing to do; waits: OthersStay");
    check(
        &format!("{all}\n dismiss etcd0 etcd1 etcd2"),
        "3 pods, 3 configs, remove external member etcd1 (e1), as requested by the remove-members annotation",
    );
    check(
        "want 3 on 3.5.21 bootstrapped
         guest
         other etcd0 leader
         demo-0 voter
         demo-1 voter
         demo-2 voter
         dismiss etcd0",
        "3 pods, 3 configs, move leadership from etcd0 to demo-0",
    );
}

#[test]
fn dead_external_members_are_removed_before_the_join_completes() {
    check(
        "want 3 on 3.5.21 bootstrapped
         guest
         other etcd0 leader
         other etcd1 voter
         other etcd2 voter down
         demo-0 voter
         demo-1 voter
         demo-2 learner
         dismiss etcd0 etcd1 etcd2",
        "3 pods, 3 configs, remove external member etcd2 (e2), as requested by the remove-members annotation",
    );
}

/// Returns the plan for `sketch` when no member has a leader and the external members are unreachable.
fn plan_without_quorum(sketch: &str) -> Plan {
    let (desired, mut observed) = read(sketch);
    observed.status.members = report::member_statuses(&desired, &observed, NOW);
    observed.membership = Membership::Unknown { why: "no leader".to_owned() };
    observed.external_members.answers.clear();
    for answer in observed.reports.values_mut().flatten() {
        answer.leader = None;
    }
    plan(&desired, &observed, NOW)
}

#[test]
fn no_quorum_recovery_while_external_members_may_serve() {
    let cut = plan_without_quorum(&format!(
        "want 3 on 3.5.21 bootstrapped
         guest {THREE_EXTERNAL_VOTERS}
         demo-0 voter
         demo-1 voter"
    ));
    let told = cut.waiting.expect("a reason").to_string();
    assert!(told.contains("may still be serving behind a network partition"), "{told}");
    assert!(told.contains("remove-members") && !told.contains("recover-quorum"), "{told}");
}

#[test]
fn long_outage_advises_stopping_a_responding_external_member() {
    for (role, outage, has_advice) in
        [("voter", "30s", false), ("voter", "90s", true), ("learner", "90s", true)]
    {
        let (desired, mut observed) = read(&format!(
            "want 3 on 3.5.21 bootstrapped
             word c/1
             demo-0 voter alone
             demo-1 voter down
             demo-2 voter down
             other etcd0 {role}
             membership unknown
             unavailable {outage}"
        ));
        for answer in observed.external_members.answers.values_mut().flatten() {
            answer.leader = None;
        }
        let waiting = plan(&desired, &observed, NOW).waiting.expect("a reason");
        assert_eq!(waiting.reason(), "MembershipUnknown");
        let message = waiting.to_string();
        assert_eq!(message.contains("stop the external members"), has_advice, "{message}");
        assert!(!message.contains("recover-quorum"), "{message}");
    }
}

#[test]
fn scale_to_zero_with_external_members_waits_for_the_membership() {
    let leaves = "want 0 on 3.5.21 bootstrapped
                  replicas 3
                  demo-0 leader
                  demo-1 voter
                  demo-2 voter";
    let cut = plan_without_quorum(&format!("{leaves}\n other etcd0 voter\n other etcd1 voter"));
    assert_eq!(
        print(&cut),
        "as they are pods, config as is, nothing to do; waits: MembershipUnknown"
    );
    assert_eq!(plan_without_quorum(leaves).replicas, Some(0));
}

#[test]
fn rebootstrapped_external_cluster_does_not_remove_managed_members() {
    let guest = format!(
        "want 3 on 3.5.21 bootstrapped\n guest {THREE_EXTERNAL_VOTERS}\n demo-0 voter\n replicas 1"
    );
    let (desired, mut observed) = read(&guest);
    let Membership::Known { members, .. } = &mut observed.membership else { panic!("{guest}") };
    members.retain(|member| member.name != "demo-0");
    for answer in observed.reports.values_mut().flatten() {
        answer.raft_index = 5_000;
    }
    let plan = plan(&desired, &observed, NOW);
    let told = plan.waiting.as_ref().expect("a reason").to_string();
    assert!(told.contains("bootstrapped again"), "{told}");
    assert_eq!((plan.replicas, plan.action), (None, None));
}

#[test]
fn no_external_member_is_removed_while_a_managed_member_is_down() {
    check(
        &format!(
            "want 3 on 3.5.21 bootstrapped
             guest {THREE_EXTERNAL_VOTERS}
             demo-0 voter
             demo-1 voter
             demo-2 voter down
             dismiss etcd0 etcd1 etcd2"
        ),
        "3 pods, 3 configs, nothing to do; waits: MemberUnhealthy",
    );
}

#[test]
fn a_learner_that_the_leader_does_not_reach_is_not_promoted() {
    let unreached = |since| {
        format!(
            "want 3 on 3.5.21 bootstrapped
             guest {THREE_EXTERNAL_VOTERS}
             demo-0 learner started old since {since}
             unreached demo-0"
        )
    };
    check(&unreached("60s"), "1 pods, 1 configs, nothing to do; waits: LearnerStarting");
    check(
        &unreached("600s"),
        "1 pods, 1 configs, remove learner 0, which did not start or catch up in time",
    );
}

#[test]
fn externally_added_members_are_tolerated() {
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         demo-2 voter
         other etcd0 voter",
        "3 pods, 3 configs, nothing to do; waits: OtherMembers",
    );
    check(
        "want 3 on 3.5.21 bootstrapped
         demo-0 leader
         demo-1 voter
         other etcd0 voter
         candidate 2",
        "3 pods, 2 configs, add member 2 as learner",
    );
}

#[test]
fn scale_to_zero_leaves_only_if_enough_external_voters_remain() {
    let leaves = "want 0 on 3.5.21 bootstrapped
                  demo-0 leader
                  demo-1 voter
                  demo-2 voter";
    check(
        &format!("{leaves}\n other etcd0 voter"),
        "3 pods, 3 configs, nothing to do; waits: OthersTooFew",
    );
    check(
        &format!("{leaves}\n other etcd0 voter\n other etcd1 voter\n other etcd2 voter"),
        "3 pods, 3 configs, remove member 2",
    );
    check(
        "want 0 on 3.5.21 bootstrapped
         demo-0 leader
         other etcd0 voter
         other etcd1 voter
         other etcd2 voter",
        "1 pods, 1 configs, move leadership from demo-0 to etcd0",
    );
    check(
        &format!("want 0 on 3.5.21 bootstrapped\n guest {THREE_EXTERNAL_VOTERS}\n claim 0"),
        "0 pods, 0 configs, keep volume  of member 0 even if its PVC is deleted. It may hold the only copy of some writes. Once you no longer need this PersistentVolume, set its persistentVolumeReclaimPolicy to Delete",
    );
}

#[test]
fn minor_upgrade_waits_until_external_members_have_left() {
    check(
        "want 3 on 3.6.16 bootstrapped
         guest
         other etcd0 leader on 3.5.21
         other etcd1 voter on 3.5.21
         other etcd2 voter on 3.5.21
         demo-0 voter
         demo-1 voter
         demo-2 voter outdated",
        "3 pods, 3 configs, nothing to do; waits: RollingOut",
    );
}

/// Returns the plan for a new cluster that joins a healthy three-member external cluster, after applying `change`.
pub(super) fn plan_join(change: impl FnOnce(&mut Desired, &mut JoinTargetCluster)) -> Plan {
    let (mut desired, mut observed) = read("want 3 on 3.5.21");
    let members: Vec<Member> = (0..3)
        .map(|number: u64| Member {
            id: 0xe0 + number,
            name: format!("etcd{number}"),
            peer_urls: vec![format!("http://etcd{number}.old:2380")],
            client_urls: vec![format!("http://etcd{number}.old:2379")],
            learner: false,
        })
        .collect();
    let says = members.iter().map(|member| {
        let report = MemberStatusResponse {
            member_id: member.id,
            cluster_id: 0xc,
            leader: Some(0xe0),
            term: 2,
            raft_index: 100,
            applied_index: 100,
            learner: false,
            version: "3.5.9".to_owned(),
            db_size: 20480,
            errors: Vec::new(),
        };
        (
            member.id,
            Ok(MemberOfClusterToJoin { report, quota: Some(2 << 30), serves_metrics: true }),
        )
    });
    let says = says.collect();
    let mut found = JoinTargetCluster { id: 0xc, members, says, ..JoinTargetCluster::default() };
    change(&mut desired, &mut found);
    let endpoints = vec!["http://etcd.old:2379".to_owned()];
    observed.external_members.host = Some(ExternalClusterToJoin { endpoints, found: Ok(found) });
    plan(&desired, &observed, NOW)
}

type JoinSetup = fn(&mut Desired, &mut JoinTargetCluster);

#[test]
fn join_is_rejected_if_a_precondition_fails() {
    let joined = print(&plan_join(|_, _| {}));
    assert_eq!(joined, "as they are pods, config as is, nothing to do; waits: Joining");
    let refusals: [(JoinSetup, &str); 9] = [
        (|_, host| host.authenticates = true, "auth disable"),
        (|_, host| host.members[1].learner = true, "member etcd1 is a learner"),
        (
            |_, host| host.members[0].peer_urls = vec!["https://etcd0.old:2380".to_owned()],
            "peer URL that uses TLS",
        ),
        (
            |desired, host| host.members[2].peer_urls = vec![desired.identity.peer_url(2)],
            "another name",
        ),
        (
            |_, host| drop(host.says.insert(0xe1, Err("connection refused".to_owned()))),
            "member etcd1 does not answer",
        ),
        (|desired, _| desired.version = "3.6.16".parse().expect("a version"), "release of 3.5"),
        (
            |_, host| {
                if let Some(Ok(it)) = host.says.get_mut(&0xe2) {
                    it.report.errors = vec!["memberID:226 alarm:NOSPACE ".to_owned()];
                }
            },
            "member etcd2 reports memberID:226 alarm:NOSPACE",
        ),
        (
            |_, host| {
                if let Some(Ok(it)) = host.says.get_mut(&0xe0) {
                    it.quota = Some(8 << 30);
                }
            },
            "spec.options.quotaBackendBytes to 8589934592",
        ),
        (
            |_, host| {
                if let Some(Ok(it)) = host.says.get_mut(&0xe0) {
                    it.report.db_size = 1 << 30;
                }
            },
            "spec.storage.size",
        ),
    ];
    for (change, told) in refusals {
        let waiting = plan_join(change).waiting.expect("a reason").to_string();
        assert!(waiting.contains(told), "{told}: {waiting}");
    }
}

#[test]
fn unreachable_join_target_does_not_bootstrap_a_cluster() {
    let (desired, mut observed) = read("want 3 on 3.5.21");
    let endpoints = vec!["http://etcd.old:2379".to_owned()];
    observed.external_members.host =
        Some(ExternalClusterToJoin { endpoints, found: Err("connection refused".to_owned()) });
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(print(&plan), "as they are pods, config as is, nothing to do; waits: JoinRefused");
}
