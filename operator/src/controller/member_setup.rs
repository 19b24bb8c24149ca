//! Corrects the operator's record of the members' DNS domain, peer TLS mode and etcd release.
//!
//! The spec does not say what the members use right now. So a reconcile starts with assumed values, and this module
//! checks them against the observed members.

use jiff::Timestamp;

use crate::{
    api::PeerConnections,
    cluster::desired::PeerListenerTlsMode,
    etcd::Member,
    observe::Observed,
    plan::{
        effective_spec::{SpecSourceForNewPods, choose_effective_spec},
        is_downgrade_prepared,
    },
    report,
    validate::{CurrentMemberConfig, Desired},
};

/// Compares `known`, the assumed DNS domain, peer TLS mode and etcd release of the members, with what was observed.
/// Returns the corrected values if they differ, or `None` if the assumptions hold.
pub(crate) fn corrected_member_config_if_changed(
    known: &CurrentMemberConfig,
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<CurrentMemberConfig> {
    let held = match choose_effective_spec(desired, observed, now) {
        SpecSourceForNewPods::PendingOn(release) if known.held.is_none() => Some(release),
        _ => None,
    };
    let addresses = actual_domain_and_peer_tls_if_different(desired, observed);
    let is_prepared = is_downgrade_prepared(desired, observed);
    let known_ones = (known.domain.as_str(), known.peers);
    let (domain, peers) = addresses.map_or(known_ones, |(domain, peers)| (domain, Some(peers)));
    (addresses.is_some() || is_prepared || held.is_some()).then(|| CurrentMemberConfig {
        domain: domain.to_owned(),
        peers,
        may_go_back: known.may_go_back || is_prepared,
        held: held.or_else(|| known.held.clone()),
    })
}

/// Returns the DNS domain and peer TLS mode that the members actually use, if either differs from `desired`. Both are
/// part of a peer URL. With wrong values, the operator would not recognize its own members, and would give wrong peer
/// URLs to a joining member.
fn actual_domain_and_peer_tls_if_different<'a>(
    desired: &'a Desired,
    observed: &'a Observed,
) -> Option<(&'a str, PeerConnections)> {
    let (identity, peers) = (&desired.identity, report::current_peer_tls_mode(desired, observed));
    let differs = PeerListenerTlsMode::for_tls_migration(peers, desired.tls.is_some())
        != desired.peers
        || (peers == PeerConnections::Secure) != identity.secure_peers;
    let is_ours = |member: &Member| identity.ordinal_of_member(&member.peer_urls).is_some();
    let unrecognized = observed.membership.members().filter(|members| !members.iter().any(is_ours));
    let other_domain = unrecognized.and_then(|members| {
        identity.domain_from_peer_urls(members.iter().flat_map(|member| &member.peer_urls))
    });
    // The mode matters even without a member, because configuration files are written before the first one starts.
    other_domain.or(differs.then_some(identity.domain.as_str())).map(|domain| (domain, peers))
}
