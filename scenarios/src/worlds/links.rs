//! Derives the state of each network link from the active network faults, in the same way for every world.
//!
//! Invariants: a fault names its member by pod name, so it covers whichever pods exist when the state is derived. The
//! strongest fault of each kind on a link wins.

use std::{collections::BTreeMap, time::Duration};

use chaos::{
    targeting::FaultVictim,
    world::{FaultState, NetworkFault},
};

/// The latency that a slow network adds: longer than etcd's heartbeat interval, shorter than its election timeout.
const SLOW_NETWORK_DELAY: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LinkState {
    pub(super) is_cut: bool,
    pub(super) delay: Duration,
    pub(super) loss_percent: u32,
}

/// A change to the link between two endpoints, in one direction.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LinkChange<T> {
    pub(super) from: T,
    pub(super) to: T,
    pub(super) old: LinkState,
    pub(super) new: LinkState,
}

/// The active network faults, and the links that they impair. `T` identifies an endpoint.
pub(super) struct LinkFaults<T> {
    last_id: u64,
    active: BTreeMap<u64, ImpairedMember<T>>,
    /// A list, because the order of the changes is part of a simulation's trace.
    impaired: Vec<((T, T), LinkState)>,
}

struct ImpairedMember<T> {
    pod: String,
    /// The only pod whose link to the member is impaired, if the fault names one.
    peer: Option<String>,
    effect: NetworkFault,
    /// The endpoints outside the namespace's pods, such as the operator and the clients.
    outsiders: Vec<T>,
    state: FaultState,
}

impl<T> Default for LinkFaults<T> {
    fn default() -> Self {
        Self { last_id: 0, active: BTreeMap::new(), impaired: Vec::new() }
    }
}

impl<T: Clone + PartialEq> LinkFaults<T> {
    /// Adds a fault, which takes effect with [`Self::update`]. Returns its ID.
    pub(super) fn add(
        &mut self,
        victim: &FaultVictim,
        effect: NetworkFault,
        outsiders: Vec<T>,
    ) -> u64 {
        let (pod, peer) = (victim.pod.clone(), victim.peer.as_ref().map(|it| it.pod.clone()));
        self.last_id += 1;
        let member = ImpairedMember { pod, peer, effect, outsiders, state: FaultState::Waiting };
        self.active.insert(self.last_id, member);
        self.last_id
    }

    pub(super) fn remove(&mut self, id: u64) {
        self.active.remove(&id);
    }

    pub(super) fn state_of_fault(&self, id: u64) -> FaultState {
        self.active.get(&id).map_or(FaultState::Waiting, |it| it.state)
    }

    pub(super) fn cut_links(&self) -> Vec<(T, T)> {
        self.impaired.iter().filter(|(_, it)| it.is_cut).map(|(link, _)| link.clone()).collect()
    }

    /// Makes the next [`Self::update`] assume that every link is healthy. A fault has ended early if one of its links was
    /// already impaired before the `pending` changes.
    pub(super) fn record_that_all_links_opened(
        &mut self,
        pending: &[LinkChange<T>],
        pods: &[(String, T)],
    ) {
        let is_new =
            |(from, to): &(T, T)| pending.iter().any(|it| it.from == *from && it.to == *to);
        for member in self.active.values_mut().filter(|it| !it.links(pods).iter().all(is_new)) {
            member.state = FaultState::EndedEarly;
        }
        self.impaired.clear();
    }

    /// Returns the changes that make the links between `pods` match the active faults. Links that become healthy come
    /// first, because a new pod may have the address of an old one.
    pub(super) fn update(&mut self, pods: &[(String, T)]) -> Vec<LinkChange<T>> {
        let mut desired: Vec<((T, T), LinkState)> = Vec::new();
        for member in self.active.values_mut() {
            for link in member.links(pods) {
                if member.state == FaultState::Waiting {
                    member.state = FaultState::InEffect;
                }
                match desired.iter_mut().find(|(known, _)| *known == link) {
                    Some((_, state)) => *state = state.with(member.effect),
                    None => desired.push((link, LinkState::default().with(member.effect))),
                }
            }
        }
        let before = std::mem::replace(&mut self.impaired, desired);
        let healed = before.iter().filter(|(link, _)| state_of(&self.impaired, link).is_none());
        let changes = healed.chain(&self.impaired).map(|(link, _)| LinkChange {
            from: link.0.clone(),
            to: link.1.clone(),
            old: state_of(&before, link).unwrap_or_default(),
            new: state_of(&self.impaired, link).unwrap_or_default(),
        });
        changes.filter(|it| it.old != it.new).collect()
    }
}

fn state_of<L: PartialEq>(links: &[(L, LinkState)], link: &L) -> Option<LinkState> {
    links.iter().find(|(known, _)| known == link).map(|(_, state)| *state)
}

impl LinkState {
    fn with(self, effect: NetworkFault) -> Self {
        match effect {
            NetworkFault::Lost { .. } => Self { is_cut: true, ..self },
            NetworkFault::Late => self.with(NetworkFault::LateBy(SLOW_NETWORK_DELAY)),
            NetworkFault::LateBy(delay) => Self { delay: self.delay.max(delay), ..self },
            NetworkFault::Lossy(percent) => {
                Self { loss_percent: self.loss_percent.max(percent), ..self }
            }
        }
    }
}

impl<T: Clone + PartialEq> ImpairedMember<T> {
    /// Returns the links that the fault impairs, each as sender and receiver.
    fn links(&self, pods: &[(String, T)]) -> Vec<(T, T)> {
        let (to_it, from_it) = match self.effect {
            NetworkFault::Lost { to, from } => (to, from),
            NetworkFault::Late | NetworkFault::LateBy(_) | NetworkFault::Lossy(_) => (true, true),
        };
        let named = pods.iter().filter(|(name, _)| self.peer.as_ref().is_none_or(|it| it == name));
        let outsiders = self.outsiders.iter().filter(|_| self.peer.is_none());
        let peers: Vec<&T> = named.map(|(_, peer)| peer).chain(outsiders).collect();
        let mut links = Vec::new();
        for (_, own) in pods.iter().filter(|(name, _)| *name == self.pod) {
            for peer in peers.iter().copied().filter(|peer| *peer != own) {
                links.extend(to_it.then(|| (peer.clone(), own.clone())));
                links.extend(from_it.then(|| (own.clone(), peer.clone())));
            }
        }
        links
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: NetworkFault = NetworkFault::Lost { to: true, from: true };

    fn member(pod: &str) -> FaultVictim {
        FaultVictim { pod: pod.to_owned(), ..FaultVictim::default() }
    }

    /// Returns each changed link, and whether it is now cut.
    fn update(faults: &mut LinkFaults<u8>, pods: &[(&str, u8)]) -> Vec<(u8, u8, bool)> {
        let pods: Vec<_> = pods.iter().map(|(name, it)| ((*name).to_owned(), *it)).collect();
        faults.update(&pods).iter().map(|it| (it.from, it.to, it.new.is_cut)).collect()
    }

    #[test]
    fn a_shared_link_heals_with_its_last_fault() {
        let (mut faults, pods) = (LinkFaults::default(), [("a", 1), ("b", 2), ("c", 3)]);
        faults.add(&member("a"), PARTITION, Vec::new());
        let short = faults.add(&member("b"), PARTITION, Vec::new());
        assert_eq!(update(&mut faults, &pods).len(), 6);
        faults.remove(short);
        assert_eq!(update(&mut faults, &pods), [(3, 2, false), (2, 3, false)]);
    }

    #[test]
    fn a_fault_covers_pods_that_are_created_later() {
        let mut faults = LinkFaults::default();
        let id = faults.add(&member("a"), NetworkFault::Lost { to: true, from: false }, Vec::new());
        assert!(update(&mut faults, &[("b", 2)]).is_empty());
        assert_eq!(faults.state_of_fault(id), FaultState::Waiting);
        assert_eq!(update(&mut faults, &[("a", 1), ("b", 2)]), [(2, 1, true)]);
        assert_eq!(update(&mut faults, &[("a", 1), ("b", 2), ("c", 3)]), [(3, 1, true)]);
        assert_eq!(
            update(&mut faults, &[("a", 4), ("b", 2)]),
            [(2, 1, false), (3, 1, false), (2, 4, true)]
        );
    }
}
