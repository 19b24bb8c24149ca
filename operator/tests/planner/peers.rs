//! Tests for migrating peer URLs to TLS.

use operator::{
    api::TlsMode,
    cluster::desired::{DesiredTls, PeerListenerTlsMode},
    observe::{Membership, Observed},
    plan::{
        Action,
        audit::{AuditFinding, audit},
        plan,
    },
    validate::Desired,
};

use crate::sketch::{NOW, read};

/// Returns the TLS settings of a cluster that uses the operator's own CA.
pub(super) fn tls_settings(mode: TlsMode, client_certificates: bool) -> DesiredTls {
    DesiredTls {
        mode,
        client_certificates,
        dns_names: Vec::new(),
        secret: None,
        issuer: None,
        kept: None,
    }
}

/// Returns a cluster whose spec requires TLS and whose pods have the given peer listeners.
fn cluster_migrating_to_tls(sketch: &str, listeners: PeerListenerTlsMode) -> (Desired, Observed) {
    let (mut desired, mut observed) = read(sketch);
    desired.tls = Some(tls_settings(TlsMode::Required, true));
    desired.peers = PeerListenerTlsMode::Both;
    let pods = observed.pods.values_mut();
    pods.for_each(|pod| pod.peers = listeners);
    (desired, observed)
}

/// Changes a member's peer URL to HTTPS in the observed membership, as etcd does after `MemberUpdate`.
fn set_tls_peer_url(desired: &Desired, observed: &mut Observed, ordinal: usize) {
    let Membership::Known { members, .. } = &mut observed.membership else {
        panic!("the membership is unknown");
    };
    let number = u32::try_from(ordinal).expect("few");
    members[ordinal].peer_urls = vec![desired.identity.peer_url_for_tls_mode(number, true)];
}

/// Returns the ordinal of the member whose peer URL the plan changes to HTTPS.
fn next_migrated_ordinal(desired: &Desired, observed: &Observed) -> Option<u32> {
    let plan = plan(desired, observed, NOW);
    assert_eq!(audit(desired, observed, &plan), [], "{plan:?}");
    match plan.action {
        Some(Action::UpdatePeerUrl { ordinal, secure: true, .. }) => Some(ordinal),
        _ => None,
    }
}

const THREE_VOTERS: &str = "want 3 on 3.5.21 bootstrapped
                     demo-0 leader
                     demo-1 voter
                     demo-2 voter";

#[test]
fn peer_urls_change_once_all_pods_have_both_listeners_leader_last() {
    let (desired, observed) = cluster_migrating_to_tls(THREE_VOTERS, PeerListenerTlsMode::Plain);
    assert_eq!(next_migrated_ordinal(&desired, &observed), None);
    let (desired, mut observed) = cluster_migrating_to_tls(THREE_VOTERS, PeerListenerTlsMode::Both);
    for ordinal in [1, 2, 0] {
        let next = next_migrated_ordinal(&desired, &observed).expect("a change");
        assert_eq!(next, ordinal);
        set_tls_peer_url(&desired, &mut observed, usize::try_from(next).expect("few"));
    }
    assert_eq!(next_migrated_ordinal(&desired, &observed), None);
}

#[test]
fn migration_does_not_start_with_a_learner_or_a_member_down() {
    let learner = format!("{THREE_VOTERS}\ndemo-3 learner started");
    let (desired, observed) = cluster_migrating_to_tls(&learner, PeerListenerTlsMode::Both);
    assert_eq!(next_migrated_ordinal(&desired, &observed), None);
    let away = THREE_VOTERS.replace("demo-2 voter", "demo-2 voter down");
    let (desired, mut observed) = cluster_migrating_to_tls(&away, PeerListenerTlsMode::Both);
    assert_eq!(next_migrated_ordinal(&desired, &observed), None);
    // A migration that has started is completed, because no member can join while the URLs are mixed.
    set_tls_peer_url(&desired, &mut observed, 1);
    assert_eq!(next_migrated_ordinal(&desired, &observed), Some(2));
}

#[test]
fn audit_rejects_a_peer_url_without_a_listener() {
    let (desired, observed) = cluster_migrating_to_tls(THREE_VOTERS, PeerListenerTlsMode::Both);
    let mut deaf = observed.clone();
    deaf.pods.values_mut().for_each(|pod| pod.peers = PeerListenerTlsMode::Plain);
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(audit(&desired, &deaf, &plan), [AuditFinding::NoListener(1)]);
}

#[test]
fn cluster_is_not_ready_until_all_peer_urls_match_the_spec() {
    let (desired, mut observed) = cluster_migrating_to_tls(THREE_VOTERS, PeerListenerTlsMode::Both);
    observed.pods.get_mut(&1).expect("a pod").running = false;
    let plan = plan(&desired, &observed, NOW);
    assert_eq!(plan.action, None);
    let waiting = plan.waiting.expect("a reason");
    assert_eq!(waiting.reason(), "RollingOut", "{waiting}");
}
