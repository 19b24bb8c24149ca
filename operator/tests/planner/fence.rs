//! Tests for members that the user has stopped with the `fenced` annotation.

use operator::{
    observe::Observed,
    plan::{Plan, plan},
    resources::member_config,
    validate::Desired,
};

use super::{
    check,
    sketch::{NOW, print, read},
};

const ONE_FENCED: &str = "want 3 on 3.5.21 bootstrapped
    demo-0 leader
    demo-1 voter
    demo-2 voter
    fenced demo-1";

/// Plans, applies the planned member configuration, and plans again. Returns both plans.
fn plan_twice(desired: &Desired, observed: &mut Observed) -> (Plan, Plan) {
    let first = plan(desired, observed, NOW);
    observed.config = first.config.clone();
    (first, plan(desired, observed, NOW))
}

fn stopped_config_files(plan: &Plan) -> Vec<&str> {
    let files = plan.config.iter().flatten();
    let stopped = files.filter(|(_, file)| member_config::is_startup_blocked(file));
    stopped.map(|(name, _)| name.as_str()).collect()
}

#[test]
fn stop_config_is_written_before_the_pod_restarts() {
    let (desired, mut observed) = read(ONE_FENCED);
    let (first, second) = plan_twice(&desired, &mut observed);
    assert_eq!((stopped_config_files(&first), &first.action), (vec!["demo-1.yaml"], &None));
    let expected = "3 pods, 3 configs, restart the pod of member 1: the annotation etcd.etcd.io/fenced lists the member. In the new pod, etcd stays stopped";
    assert_eq!(print(&second), expected);
}

#[test]
fn fenced_leader_transfers_leadership_first() {
    let (desired, mut observed) = read(&ONE_FENCED.replace("fenced demo-1", "fenced 0"));
    let (_, second) = plan_twice(&desired, &mut observed);
    assert_eq!(print(&second), "3 pods, 3 configs, move leadership from member 0 to member 1");
}

#[test]
fn fencing_is_rejected_for_unknown_or_quorum_critical_members() {
    for (sketch, why) in [
        (
            "want 1 on 3.5.21 bootstrapped
          demo-0 leader
          fenced demo-0",
            "only 0 of 1 voters would be healthy, and the operator requires 1",
        ),
        (
            "want 3 on 3.5.21 bootstrapped
          demo-0 leader
          demo-1 voter
          demo-2 voter down
          fenced demo-1",
            "only 1 of 3 voters would be healthy, and the operator requires 2",
        ),
        (
            "want 3 on 3.5.21 bootstrapped
          demo-0 leader
          demo-1 voter
          demo-2 voter
          fenced demo-7",
            "the operator runs no such member",
        ),
    ] {
        let (desired, mut observed) = read(sketch);
        let (_, second) = plan_twice(&desired, &mut observed);
        assert_eq!((stopped_config_files(&second), &second.action), (vec![], &None), "{sketch}");
        let waiting = second.waiting.expect("a reason");
        assert!(waiting.to_string().contains(why), "{waiting}");
    }
}

#[test]
fn fenced_member_stays_stopped_and_is_not_replaced() {
    let stopped = "want 3 on 3.5.21 bootstrapped
        demo-0 leader
        demo-1 voter down dead says fenced crashes 6 silent 9000s
        demo-2 voter
        fenced demo-1";
    let (desired, mut observed) = read(stopped);
    let (_, second) = plan_twice(&desired, &mut observed);
    assert_eq!((stopped_config_files(&second), &second.action), (vec!["demo-1.yaml"], &None));
    let told = second.waiting.expect("a reason").to_string();
    assert!(told.contains("demo-1 is stopped because the annotation"), "{told}");

    // The cluster is not resized: scaling down would delete the fenced member's volume, and etcd rejects new members
    // while one is down. This also holds for a new pod that has not exited yet.
    for size in [2, 5] {
        let young = stopped.replace("dead says fenced crashes 6", "pending");
        for sketch in [stopped, &young] {
            let (desired, mut observed) = read(&sketch.replace("want 3", &format!("want {size}")));
            observed.config = second.config.clone();
            let plan = plan(&desired, &observed, NOW);
            assert_eq!(
                (stopped_config_files(&plan), &plan.action),
                (vec!["demo-1.yaml"], &None),
                "{sketch}"
            );
            let told = plan.waiting.expect("a reason").to_string();
            assert!(
                told.contains("The cluster is not scaled while the member is stopped"),
                "{told}"
            );
        }
    }
}

#[test]
fn fence_by_member_id_does_not_apply_to_a_replacement() {
    let (mut desired, mut observed) = read(ONE_FENCED);
    let id = observed.membership.members().expect("members")[1].id;
    desired.fenced = vec![format!("demo-1/{id:x}")];
    let (first, _) = plan_twice(&desired, &mut observed);
    assert_eq!(stopped_config_files(&first), ["demo-1.yaml"]);
    desired.fenced = vec!["demo-1/abc".to_owned()];
    let (first, second) = plan_twice(&desired, &mut observed);
    assert_eq!((stopped_config_files(&first), &second.action), (vec![], &None));
    let told = second.waiting.expect("a reason").to_string();
    assert!(told.contains("the member has a different ID"), "{told}");
    desired.fenced = vec!["demo-1/xyz".to_owned()];
    let (first, second) = plan_twice(&desired, &mut observed);
    assert_eq!(stopped_config_files(&first), [""; 0]);
    let message = second.waiting.expect("a reason").to_string();
    assert!(message.contains("not a hexadecimal member ID"), "{message}");
}

#[test]
fn unfenced_member_restarts_even_without_quorum() {
    let released = "want 3 on 3.5.21 bootstrapped
        demo-0 leader
        demo-1 voter down dead says fenced crashes 6
        demo-2 voter";
    check(
        released,
        "3 pods, 3 configs, restart the pod of member 1: the annotation etcd.etcd.io/fenced no longer applies to the member. In the new pod, etcd runs again",
    );
    let (desired, mut observed) = read(&format!("{released} down\n membership unknown"));
    let file = member_config::config_for_started_member(&desired, 1, 1);
    observed.config = Some(
        [("demo-1.yaml".to_owned(), member_config::config_with_startup_blocked(&file))].into(),
    );
    let mut fenced = desired.clone();
    fenced.fenced = vec!["demo-1".to_owned()];
    let still = plan(&fenced, &observed, NOW);
    assert_eq!((stopped_config_files(&still), &still.action), (vec!["demo-1.yaml"], &None));
    let (first, second) = plan_twice(&desired, &mut observed);
    assert_eq!((stopped_config_files(&first), &first.action), (vec![], &None));
    assert!(print(&second).contains(
        "restart the pod of member 1: the annotation etcd.etcd.io/fenced no longer applies to the member. In the new pod, etcd runs again"
    ));
}
