//! The test clients that connect to one member instead of the client Service: a watcher for each voter, and, if the
//! scenario pins them, the clients that write and read.

use std::{collections::BTreeMap, sync::Arc};

use chaos::{
    Violation,
    observation::ObservedPod,
    traffic::{Connector, MemberWatchFindings, MemberWatcher},
    world::World,
};
use parking_lot::Mutex;

use super::endpoint::{DialFuture, EtcdEndpointConnector};

pub(crate) struct MemberConnections {
    endpoint: Arc<EtcdEndpointConnector>,
    state: Mutex<State>,
    findings: Arc<Mutex<MemberWatchFindings>>,
}

#[derive(Default)]
struct State {
    is_watching: bool,
    is_pinning: bool,
    /// The pods that have answered as voters and are not terminating, with their watchers.
    voters: BTreeMap<VoterPod, Option<MemberWatcher>>,
    generation: u64,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct VoterPod {
    name: String,
    uid: String,
    address: String,
}

impl MemberConnections {
    pub(super) fn new(endpoint: Arc<EtcdEndpointConnector>) -> Self {
        Self { endpoint, state: Mutex::default(), findings: Arc::default() }
    }

    pub(crate) fn watch_every_member(&self) {
        self.state.lock().is_watching = true;
    }

    pub(crate) fn pin_clients(&self) {
        let mut state = self.state.lock();
        state.is_pinning = true;
        state.generation += 1;
    }

    /// Stops the watchers. The next observation starts new ones, at the revision that is current then.
    pub(super) fn suspend_watchers(&self) {
        self.state.lock().voters.values_mut().for_each(|watcher| *watcher = None);
    }

    /// Follows the observed `pods`, whose IPs are `addresses`. Clients stay with a member that stops answering. They
    /// leave a terminating pod, because an open watch delays etcd's shutdown.
    pub(super) fn update(
        &self,
        world: &dyn World,
        pods: &[ObservedPod],
        addresses: &[Option<String>],
    ) {
        let state = &mut *self.state.lock();
        if !state.is_watching && !state.is_pinning {
            return;
        }
        let mut before = std::mem::take(&mut state.voters);
        let mut has_new_voter = false;
        for (pod, address) in pods.iter().zip(addresses).filter(|(pod, _)| !pod.deleting) {
            let Some(address) = address.clone() else { continue };
            let voter = VoterPod { name: pod.name.clone(), uid: pod.uid.clone(), address };
            let known = before.remove(&voter);
            if pod.member.as_ref().map_or(known.is_some(), |member| !member.learner) {
                has_new_voter |= known.is_none();
                let start = || state.is_watching.then(|| self.start_watcher(world, &voter));
                let watcher = known.flatten().or_else(start);
                state.voters.insert(voter, watcher);
            }
        }
        state.generation += u64::from(state.is_pinning && (has_new_voter || !before.is_empty()));
    }

    fn start_watcher(&self, world: &dyn World, voter: &VoterPod) -> MemberWatcher {
        let (endpoint, address) = (Arc::clone(&self.endpoint), voter.address.clone());
        let (connector, findings) =
            (Arc::new(OneMember { endpoint, address }), Arc::clone(&self.findings));
        MemberWatcher::start(&voter.name, connector, findings, world.clock(), |it| world.spawn(it))
    }

    pub(crate) fn watch_violation(&self) -> Option<Violation> {
        self.findings.lock().violation.clone()
    }

    /// Whether the run should watch the members, but no watcher has received an event.
    pub(crate) fn has_watched_nothing(&self) -> bool {
        self.state.lock().is_watching && self.findings.lock().checked_events == 0
    }
}

impl Connector for MemberConnections {
    fn open(&self, client: u32) -> DialFuture {
        let state = self.state.lock();
        let mut voters = state.voters.keys().filter(|_| state.is_pinning);
        match voters.nth(client as usize % state.voters.len().max(1)) {
            Some(voter) => self.endpoint.dial_member(&voter.address),
            None => self.endpoint.open(client),
        }
    }

    fn generation(&self) -> u64 {
        self.state.lock().generation
    }

    fn has_fallback_endpoint(&self) -> bool {
        self.endpoint.has_fallback_endpoint()
    }
}

struct OneMember {
    endpoint: Arc<EtcdEndpointConnector>,
    address: String,
}

impl Connector for OneMember {
    fn open(&self, _client: u32) -> DialFuture {
        self.endpoint.dial_member(&self.address)
    }
}
