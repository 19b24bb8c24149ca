//! Adds to an observation what the planner needs in order to place members and to remove them safely.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};

use super::reconcile_state::ReconcileRound;
use crate::{
    api::{MEMBERS_SPREAD, READY},
    observe::{
        ClusterObjects, FreePlaceQuery, Observed, RestartRoom, RestartRoomQuery,
        is_volume_managed_by_hand, read_zone_of_node,
    },
    plan::placement::FailureDomain,
};

impl ReconcileRound<'_> {
    pub(super) async fn observe_placement(&self, observed: &mut Observed) {
        let (kube, memory) = (&self.context.backend.kube, &self.context.memory);
        let nodes = observed.pods.values().filter(|_| self.desired.size >= 3);
        let nodes: BTreeSet<String> = nodes.filter_map(|it| it.node.clone()).collect();
        for node in nodes {
            let (mut zone, is_fresh) = memory.zone_of_node(&node);
            // After an error, the next reconcile asks again.
            if !is_fresh && let Ok(read) = read_zone_of_node(kube, &node).await {
                memory.record_zone_of_node(&node, read.clone());
                zone = read;
            }
            observed.zones.extend(zone.map(|zone| (node, zone)));
        }
        observed.free_places = self.count_free_places(observed).await.unwrap_or(0);
    }

    pub(super) async fn observe_restart_room(&self, objects: &mut ClusterObjects) {
        let (ClusterObjects { observed, live }, desired) = (&*objects, self.desired);
        let (ordinals, memory) = (observed.ordinals_awaiting_restart(), &self.context.memory);
        let set = live.stateful_set.as_ref().filter(|_| !ordinals.is_empty() && !desired.paused);
        let Some(set) = set else { return memory.forget_restart_room(self.cluster) };
        let mut inputs = DefaultHasher::new();
        observed.stateful_set.as_ref().map(|it| &it.template).hash(&mut inputs);
        observed.pods.values().for_each(|it| (&it.uid, &it.node).hash(&mut inputs));
        let (kube, inputs) = (&self.context.backend.kube, inputs.finish());
        // After an operator upgrade, thousands of clusters may wait for their turn.
        let is_queued = self.needs_rollout_slot(observed)
            && memory.rollout.why_upgrade_restart_must_wait(&desired.identity.key()).is_some();
        let mut found = BTreeMap::new();
        for ordinal in ordinals {
            let query = RestartRoomQuery { kube, desired, observed, set, ordinal };
            let room = match observed.pods.get(&ordinal) {
                Some(pod) if is_queued && pod.ready && !pod.restart_asked => RestartRoom::Unread,
                _ => memory.room_to_restart(self.cluster, (ordinal, inputs), query.run()).await,
            };
            found.insert(ordinal, room);
        }
        objects.observed.restart_room = found;
    }

    async fn count_free_places(&self, observed: &Observed) -> Option<usize> {
        let (kube, memory) = (&self.context.backend.kube, &self.context.memory);
        let find = |kind| observed.status.conditions.iter().find(|it| it.type_ == kind);
        find(READY).filter(|it| it.status == "True")?;
        let domain = FailureDomain::with_majority(observed.status.failure_tolerance?)?;
        let places = observed.pods.keys().filter_map(|it| domain.of_pod(observed, *it));
        let query = FreePlaceQuery {
            template: &self.desired.pod_template,
            resources: &self.desired.resources,
            is_by_zone: domain == FailureDomain::Zone,
            occupied: places.map(str::to_owned).collect(),
        };
        let volume = observed.claims.values().find_map(|it| it.volume.as_ref())?;
        let count = async {
            let count = query.count(kube).await.unwrap_or(0);
            if count > 0 && is_volume_managed_by_hand(kube, volume).await { 0 } else { count }
        };
        let since = find(MEMBERS_SPREAD)?.last_transition_time.0;
        let waited = self.context.backend.clock.now().duration_since(since).unsigned_abs();
        Some(memory.count_free_places(self.cluster, waited, count).await)
    }

    pub(super) fn recall_data_comparison(&self, observed: &mut Observed) {
        let Some(members) = observed.membership.members() else { return };
        let is_member = |id: &u64| members.iter().any(|it| it.id == *id);
        let groups =
            self.context.memory.voters_by_equal_data(self.cluster, is_member).unwrap_or_default();
        observed.diverged_voters = if groups.len() > 1 { groups } else { Vec::new() };
    }
}
