//! How members are set up, as they say themselves.
//!
//! Owns: seeing that it is another way than the one by which they were looked at.
//! Always holds: it is told by the members, not by the spec.

use jiff::Timestamp;

use crate::{
    api::PeerConnections,
    desired::Listeners,
    etcd::Member,
    observe::Observed,
    plan::{
        effective::{Effective, choose},
        is_prepared,
    },
    report,
    validate::{Desired, MemberSetup},
};

/// The setup to go by from now on, where it is another one.
pub(crate) fn other_setup(
    known: &MemberSetup,
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<MemberSetup> {
    let held = match choose(desired, observed, now) {
        Effective::PendingOn(release) if known.held.is_none() => Some(release),
        _ => None,
    };
    let (addresses, is_prepared) =
        (other_addresses(desired, observed), is_prepared(desired, observed));
    let known_ones = (known.domain.as_str(), known.peers);
    let (domain, peers) = addresses.map_or(known_ones, |(domain, peers)| (domain, Some(peers)));
    (addresses.is_some() || is_prepared || held.is_some()).then(|| MemberSetup {
        domain: domain.to_owned(),
        peers,
        may_go_back: known.may_go_back || is_prepared,
        held: held.or_else(|| known.held.clone()),
    })
}

/// The domain of the members' names and how they reach each other: members of another name would be taken for
/// strangers, and whoever joins has to know the URLs that there are.
fn other_addresses<'a>(
    desired: &'a Desired,
    observed: &'a Observed,
) -> Option<(&'a str, PeerConnections)> {
    let (identity, peers) = (&desired.identity, report::peers(desired, observed));
    let differs = Listeners::between(peers, desired.tls.is_some()) != desired.peers
        || (peers == PeerConnections::Secure) != identity.secure_peers;
    let is_ours = |member: &Member| identity.ordinal_of_member(&member.peer_urls).is_some();
    match observed.membership.members() {
        Some(members) if !members.iter().any(is_ours) => {
            let urls = members.iter().flat_map(|member| &member.peer_urls);
            identity.domain_of_members(urls).map(|domain| (domain, peers))
        }
        // Files are written before the first member starts.
        _ => differs.then_some((identity.domain.as_str(), peers)),
    }
}
