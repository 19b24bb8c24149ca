//! Explores every run of the placement model, depth first, and judges how each ends.
//!
//! IDs and time only grow, so no state repeats within a run. A run that would go on forever uses up [`MAX_STEPS`].

use std::hash::{DefaultHasher, Hash, Hasher};

use jiff::SignedDuration;
use operator::{
    api::{Need, READY, StepAction},
    validate::Desired,
};

use super::{
    PlacementBounds, VolumeTopology,
    cluster::{Cluster, Slot},
};
use crate::{
    decision::Planner, default_desired_state, fingerprint_set::FingerprintSet, quorum::quorum,
};

const MAX_STEPS: usize = 300;
/// While nothing changes, time passes in these steps. Their sum exceeds each of the operator's timeouts.
const IDLE_SECONDS: [i64; 5] = [25, 60, 300, 1800, 1800];

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementReport {
    pub states: usize,
    /// The broken rule, followed by the steps that lead to it.
    pub violation: Option<Vec<String>>,
}

/// The faults and edits that a run may still inject, and the failure tolerance that it must keep.
#[derive(Clone, Copy, Hash)]
struct Run {
    edits: u8,
    faults: u8,
    idle_steps: usize,
    survives_a_zone: bool,
}

struct Search<'a> {
    bounds: &'a PlacementBounds<'a>,
    planner: Planner<'a>,
    base: Desired,
    visited: FingerprintSet,
    states: usize,
    trace: Vec<String>,
}

/// Visits every state within the bounds, stopping at the first violation.
#[must_use]
pub fn search_placements(bounds: &PlacementBounds<'_>, planner: Planner<'_>) -> PlacementReport {
    let base = default_desired_state("3.6.17".parse().expect("a valid version"));
    let (visited, trace) = (FingerprintSet::new(), Vec::new());
    let mut search = Search { bounds, planner, base, visited, states: 0, trace };
    let broken = initial_placements(bounds).into_iter().find_map(|nodes| {
        search.trace = vec![format!("the members start on the nodes {nodes:?}")];
        search.start(Cluster::new(&nodes, bounds.size)).err()
    });
    let violation = broken.map(|it| [it].into_iter().chain(search.trace).collect());
    PlacementReport { states: search.states, violation }
}

/// Returns each way to put the members on different nodes. The nodes of a zone are alike, so they are used in order.
fn initial_placements(bounds: &PlacementBounds<'_>) -> Vec<Vec<usize>> {
    let extend = |used: Vec<usize>| {
        let free: Vec<usize> = (0..bounds.zones.len()).filter(|it| !used.contains(it)).collect();
        let is_first = |node: &&usize| {
            free.iter().find(|it| bounds.zone_of(**it) == bounds.zone_of(**node)) == Some(*node)
        };
        free.iter().filter(is_first).map(|it| [&used[..], &[*it]].concat()).collect::<Vec<_>>()
    };
    (0..bounds.size).fold(vec![Vec::new()], |all, _| all.into_iter().flat_map(extend).collect())
}

impl Search<'_> {
    fn start(&mut self, mut cluster: Cluster) -> Result<(), String> {
        cluster.reconcile(&self.base, self.bounds, self.planner)?;
        cluster.now += SignedDuration::from_hours(1);
        let PlacementBounds { edits, faults, .. } = *self.bounds;
        let survives_a_zone = self.survives_a_zone(&cluster);
        self.visit(&cluster, Run { edits, faults, idle_steps: 0, survives_a_zone })
    }

    fn visit(&mut self, cluster: &Cluster, run: Run) -> Result<(), String> {
        if !self.visited.insert(fingerprint(cluster, run)) {
            return Ok(());
        }
        self.states += 1;
        if self.trace.len() > MAX_STEPS {
            return Err("the operator never finishes".to_owned());
        }
        if run.idle_steps == 0 {
            for (what, next) in cluster.edits().into_iter().filter(|_| run.edits > 0) {
                self.follow(what, next, Run { edits: run.edits - 1, ..run })?;
            }
            for (what, next) in cluster.faults().into_iter().filter(|_| run.faults > 0) {
                self.follow(what, next, Run { faults: run.faults - 1, ..run })?;
            }
        }
        let mut next = cluster.clone();
        let what = next.reconcile(&self.base, self.bounds, self.planner)?;
        if next != *cluster {
            let has_acted = next.slots != cluster.slots || next.replicas != cluster.replicas;
            let idle_steps = if has_acted { 0 } else { run.idle_steps };
            return self.follow(what, next, Run { idle_steps, ..run });
        }
        match IDLE_SECONDS.get(run.idle_steps).filter(|_| !is_finished(cluster)) {
            Some(seconds) => {
                next.now += SignedDuration::from_secs(*seconds);
                let run = Run { idle_steps: run.idle_steps + 1, ..run };
                self.follow(format!("{seconds} s pass"), next, run)
            }
            None => self.judge_end(cluster, run),
        }
    }

    fn follow(&mut self, what: String, next: Cluster, run: Run) -> Result<(), String> {
        for settled in next.settle(self.bounds) {
            let nodes: Vec<_> = settled.slots.iter().map(|it| it.node()).collect();
            let voters: Vec<_> = settled.voters().collect();
            self.trace.push(format!("{what}; voters {voters:?}, nodes {nodes:?}"));
            self.visit(&settled, run)?;
            self.trace.pop();
        }
        Ok(())
    }

    fn judge_end(&self, cluster: &Cluster, run: Run) -> Result<(), String> {
        let (bounds, size) = (self.bounds, cluster.size as usize);
        let room = (bounds.zones.len() - usize::from(cluster.dead_node.is_some())) * bounds.room;
        if is_finished(cluster) {
            // The operator needs room for a spare to move a member. A pod whose volume has no topology can restart anywhere.
            let must_survive = run.survives_a_zone
                && bounds.follows_preference
                && bounds.volumes != VolumeTopology::Anywhere
                && cluster.dead_node.is_none()
                && room >= size + 2;
            return match must_survive && !self.survives_a_zone(cluster) {
                true => Err("the cluster no longer survives the loss of any zone".to_owned()),
                false => Ok(()),
            };
        }
        let mut actions = cluster.status.next_steps.iter().flat_map(|it| &it.actions);
        let asks_for_node =
            actions.any(|it| matches!(it, StepAction::Provide { need: Need::Node, .. }));
        match asks_for_node && cluster.running_voters().count() >= room {
            true => Ok(()),
            false => {
                Err(format!("the operator is stuck, and advises {:?}", cluster.status.next_steps))
            }
        }
    }

    fn survives_a_zone(&self, cluster: &Cluster) -> bool {
        let nodes = cluster.voters().filter_map(|it| cluster.slots[it].node());
        let zones: Vec<&str> = nodes.map(|it| self.bounds.zone_of(it)).collect();
        zones
            .iter()
            .all(|lost| zones.iter().filter(|it| *it != lost).count() >= quorum(zones.len()))
    }
}

/// Whether the status says Ready, and the members and pods are those of the spec.
fn is_finished(cluster: &Cluster) -> bool {
    let size = cluster.size as usize;
    let is_as_specified = |(ordinal, slot): (usize, &Slot)| match &slot.pod {
        Some(pod) => ordinal < size && pod.template == cluster.template,
        None => slot.claim.is_none() && slot.member.is_none(),
    };
    cluster.status.conditions.iter().any(|it| it.type_ == READY && it.status == "True")
        && cluster.running_voters().eq(0..size)
        && cluster.slots.iter().enumerate().all(is_as_specified)
}

fn fingerprint(cluster: &Cluster, run: Run) -> u64 {
    let Cluster { size, template, slots, replicas, preference, leader, dead_node, now, .. } =
        cluster;
    let mut hasher = DefaultHasher::new();
    (size, template, slots, replicas, preference, leader, dead_node, now, run).hash(&mut hasher);
    (cluster.applied_template, &cluster.config, format!("{:?}", cluster.status)).hash(&mut hasher);
    hasher.finish()
}
