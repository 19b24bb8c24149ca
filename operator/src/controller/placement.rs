//! Adds to an observation what the planner needs in order to place members and to remove them safely.

use std::{collections::BTreeSet, time::Duration};

use super::reconcile_state::ReconcileRound;
use crate::observe::{Observed, read_zone_of_node, why_anti_affinity_leaves_no_room};

/// How often a cluster without room for a spare member lists the nodes again.
const NODE_LIST_INTERVAL: Duration = Duration::from_secs(30);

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
        if observed.has_outdated_pvc(self.desired) {
            observed.spare_obstacle = memory.spare_obstacle(self.cluster);
            if observed.spare_obstacle.is_none()
                && !observed.pods.contains_key(&self.desired.size)
                && let Some(why) = why_anti_affinity_leaves_no_room(kube, self.desired).await
            {
                memory.record_spare_obstacle(self.cluster, why.clone(), NODE_LIST_INTERVAL);
                observed.spare_obstacle = Some(why);
            }
        }
    }

    pub(super) fn recall_data_comparison(&self, observed: &mut Observed) {
        let Some(members) = observed.membership.members() else { return };
        let is_member = |id: &u64| members.iter().any(|it| it.id == *id);
        let groups =
            self.context.memory.voters_by_equal_data(self.cluster, is_member).unwrap_or_default();
        observed.diverged_voters = if groups.len() > 1 { groups } else { Vec::new() };
    }
}
