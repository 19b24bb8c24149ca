//! Decides which links a network fault affects, in the same way for every world.

use chaos::world::NetworkFault;

/// Returns the links that a fault on `own` affects, each as sender and receiver. `pods` has the namespace's pods.
pub(super) fn affected_links<T: Copy + PartialEq>(
    own: T,
    (pods, extra_peers): (Vec<T>, &[T]),
    named_peer: Option<Option<T>>,
    effect: NetworkFault,
) -> Vec<(T, T)> {
    let (to_it, from_it) = match effect {
        NetworkFault::Lost { to, from } => (to, from),
        NetworkFault::Late | NetworkFault::LateBy(_) | NetworkFault::Lossy(_) => (true, true),
    };
    let peers = pods.into_iter().filter(|peer| *peer != own).chain(extra_peers.iter().copied());
    let peers = peers.filter(|peer| named_peer.is_none_or(|only| only == Some(*peer)));
    let links = peers.flat_map(|peer| [(to_it, peer, own), (from_it, own, peer)]);
    links.filter(|(is_affected, ..)| *is_affected).map(|(_, from, to)| (from, to)).collect()
}
