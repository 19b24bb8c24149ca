//! Tests for migrating peer URLs to TLS.

use operator::{
    api::TlsMode,
    desired::{Listeners, Tls},
    observe::{Membership, Observed},
    plan::{
        Action,
        audit::{Finding, audit},
        plan,
    },
    validate::Desired,
};

use crate::sketch::{NOW, read};

/// Returns a cluster whose spec requires TLS and whose pods have the given peer listeners.
fn to_have_tls(sketch: &str, listeners: Listeners) -> (Desired, Observed) {
    let (mut desired, mut observed) = read(sketch);
    desired.tls = Some(Tls {
        mode: TlsMode::Required,
        client_certificates: true,
        dns_names: Vec::new(),
        secret: None,
        issuer: None,
        kept: None,
    });
    desired.peers = Listeners::Both;
    let pods = observed.pods.values_mut();
    pods.for_each(|pod| pod.peers = listeners);
    (desired, observed)
}

/// Changes a member's peer URL to HTTPS in the observed membership, as etcd does after `MemberUpdate`.
fn is_reached_over_tls(desired: &Desired, observed: &mut Observed, ordinal: usize) {
    let Membership::Known { members, .. } = &mut observed.membership else {
        panic!("the membership is unknown");
    };
    let number = u32::try_from(ordinal).expect("few");
    members[ordinal].peer_urls = vec![desired.identity.peer_url_over(number, true)];
}

/// Returns the ordinal of the member whose peer URL the plan changes to HTTPS.
fn changed(desired: &Desired, observed: &Observed) -> Option<u32> {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), [], "{plan:?}");
    match plan.action {
        Some(Action::UpdatePeerUrl { ordinal, secure: true, .. }) => Some(ordinal),
        _ => None,
    }
}

const THREE: &str = "want 3 on 3.5.21 bootstrapped
                     demo-0 leader
                     demo-1 voter
                     demo-2 voter";

#[test]
fn urls_change_once_every_pod_listens_at_both_and_the_leaders_last() {
    let (desired, observed) = to_have_tls(THREE, Listeners::Plain);
    assert_eq!(changed(&desired, &observed), None);
    let (desired, mut observed) = to_have_tls(THREE, Listeners::Both);
    for ordinal in [1, 2, 0] {
        let next = changed(&desired, &observed).expect("a change");
        assert_eq!(next, ordinal);
        is_reached_over_tls(&desired, &mut observed, usize::try_from(next).expect("few"));
    }
    assert_eq!(changed(&desired, &observed), None);
}

#[test]
fn no_url_changes_beside_a_learner_or_for_a_member_that_is_away() {
    let learner = format!("{THREE}\ndemo-3 learner started");
    let (desired, observed) = to_have_tls(&learner, Listeners::Both);
    assert_eq!(changed(&desired, &observed), None);
    let away = THREE.replace("demo-2 voter", "demo-2 voter down");
    let (desired, mut observed) = to_have_tls(&away, Listeners::Both);
    assert_eq!(changed(&desired, &observed), None);
    // A migration that has started is completed, because no member can join while the URLs are mixed.
    is_reached_over_tls(&desired, &mut observed, 1);
    assert_eq!(changed(&desired, &observed), Some(2));
}

#[test]
fn the_audit_refuses_a_url_where_nobody_listens() {
    let (desired, observed) = to_have_tls(THREE, Listeners::Both);
    let mut deaf = observed.clone();
    deaf.pods.values_mut().for_each(|pod| pod.peers = Listeners::Plain);
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(audit(&desired, &deaf, &plan), [Finding::NoListener(1)]);
}

#[test]
fn a_cluster_is_not_ready_before_all_are_reached_as_the_spec_says() {
    let (desired, mut observed) = to_have_tls(THREE, Listeners::Both);
    observed.pods.get_mut(&1).expect("a pod").running = false;
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.action, None);
    let waiting = plan.waiting.expect("a reason");
    assert_eq!(waiting.reason(), "RollingOut", "{waiting}");
}
