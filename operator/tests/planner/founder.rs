//! Tests for a single-member cluster that an earlier operator release bootstrapped without a seed pod.

use jiff::SignedDuration;
use operator::{
    observe::{Membership, Observed},
    plan::{Task, plan},
    resources::member_config,
    validate::Desired,
};

use super::sketch::{NOW, read};

/// Parses `sketch` and gives demo-0 the IDs of a member that bootstrapped the cluster alone.
fn bootstrapped_alone(sketch: &str) -> (Desired, Observed) {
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

const SINGLE_MEMBER: &str = "want 1 on 3.5.21 bootstrapped\n demo-0 leader";

fn plans_config_refresh(desired: &Desired, observed: &Observed) -> bool {
    let task = Task::RefreshConfig { pod: "demo-0".to_owned(), uid: "p".to_owned() };
    plan(desired, observed, NOW).tasks == [task]
}

#[test]
fn config_is_refreshed_once_the_bootstrap_config_is_replaced() {
    let (desired, mut observed) = bootstrapped_alone(SINGLE_MEMBER);
    observed.pods.get_mut(&0).expect("there").started = Some(NOW - SignedDuration::from_hours(1));
    assert!(plans_config_refresh(&desired, &observed), "the pod's age must not matter");
    let first = [(0, desired.identity.bootstrap_member_id(0))].into();
    observed.config = Some(member_config::bootstrap_config_files(&desired, &first));
    assert!(
        !plans_config_refresh(&desired, &observed),
        "a refresh would mount the bootstrap config again"
    );
}

#[test]
fn pod_with_post_bootstrap_config_is_not_refreshed() {
    let changes: [fn(&mut Observed); 4] = [
        |it| it.claims.get_mut(&0).expect("there").first_seed = Some("1-hash".to_owned()),
        |it| it.pods.get_mut(&0).expect("there").refreshed = true,
        |it| it.status.conditions[0].status = "True".to_owned(),
        |it| it.reports.values_mut().flatten().for_each(|it| it.term = 3),
    ];
    for change in changes {
        let (desired, mut observed) =
            bootstrapped_alone(&format!("{SINGLE_MEMBER}\n unavailable 600s"));
        assert!(plans_config_refresh(&desired, &observed));
        change(&mut observed);
        assert!(!plans_config_refresh(&desired, &observed), "{observed:?}");
    }
}
