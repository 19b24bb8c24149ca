//! The state of the placement model, and the steps of Kubernetes, etcd, the user and the faults.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use operator::{api::EtcdClusterStatus, plan::PreferredPlace};

use super::{PlacementBounds, VolumeTopology};
use crate::{operator_view::FIXED_PLANNER_TIME, quorum::quorum};

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct Member {
    pub id: u64,
    pub is_learner: bool,
    pub has_started: bool,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
pub(super) enum Container {
    Waiting,
    Running,
    ExitedNoConfig,
    ExitedNoData,
    ExitedRemoved,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct Pod {
    pub uid: u64,
    pub created: Timestamp,
    pub template: u8,
    /// The preference that the StatefulSet's template had when the pod was created.
    pub preference: PreferredPlace,
    pub node: Option<usize>,
    pub container: Container,
    pub deleted: Option<Timestamp>,
}

#[derive(Clone, Debug, Hash, PartialEq)]
pub(super) struct Claim {
    pub uid: u64,
    pub created: Timestamp,
    /// The node for which the volume was provisioned.
    pub home: Option<usize>,
    pub is_deleted: bool,
    pub is_retained: bool,
    /// The ID of the member whose data the volume has.
    pub data: Option<u64>,
}

/// The objects with one ordinal.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub(super) struct Slot {
    pub member: Option<Member>,
    pub pod: Option<Pod>,
    pub claim: Option<Claim>,
    /// The member ID in the configuration file.
    pub configured: Option<u64>,
    /// How many members, pods and PVCs this ordinal has had. Their IDs derive from these.
    pub counts: [u64; 3],
}

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Cluster {
    pub size: u32,
    pub template: u8,
    pub slots: Vec<Slot>,
    pub replicas: usize,
    pub applied_template: u8,
    pub preference: PreferredPlace,
    pub config: BTreeMap<String, String>,
    /// Boxed, because the search keeps several states on the stack for each step.
    pub status: Box<EtcdClusterStatus>,
    pub leader: usize,
    pub dead_node: Option<usize>,
    pub now: Timestamp,
}

/// Five members, a spare and a candidate.
const ORDINALS: usize = 7;

/// How long the kubelet takes to restart a container that had no configuration file.
const RESTART_BACKOFF_PERIOD: SignedDuration = SignedDuration::from_mins(1);

impl Slot {
    fn next_id(&mut self, ordinal: usize, kind: usize) -> u64 {
        self.counts[kind] += 1;
        self.counts[kind] * 16 + ordinal as u64
    }

    pub(super) fn add_member(&mut self, ordinal: usize, is_learner: bool) {
        self.member = Some(Member { id: self.next_id(ordinal, 0), is_learner, has_started: false });
    }

    pub(super) fn is_voter(&self) -> bool {
        self.member.as_ref().is_some_and(|it| !it.is_learner)
    }

    pub(super) fn node(&self) -> Option<usize> {
        self.pod.as_ref()?.node
    }
}

impl Cluster {
    /// Returns a running cluster whose members are on `nodes`.
    pub(super) fn new(nodes: &[usize], size: u32) -> Self {
        let mut cluster = Self {
            size,
            template: 0,
            slots: vec![Slot::default(); ORDINALS],
            replicas: nodes.len(),
            applied_template: 0,
            preference: PreferredPlace::default(),
            config: BTreeMap::new(),
            status: Box::default(),
            leader: 0,
            dead_node: None,
            now: FIXED_PLANNER_TIME,
        };
        for (ordinal, node) in nodes.iter().enumerate() {
            let slot = &mut cluster.slots[ordinal];
            slot.add_member(ordinal, false);
            slot.configured = slot.member.as_ref().map(|it| it.id);
            cluster.create_pod(ordinal);
            cluster.bind(ordinal, *node);
        }
        cluster
    }

    pub(super) fn is_running(&self, ordinal: usize) -> bool {
        let pod = self.slots[ordinal].pod.as_ref();
        pod.is_some_and(|it| it.container == Container::Running && it.node != self.dead_node)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = usize> {
        (0..ORDINALS).filter(|it| self.slots[*it].is_voter())
    }

    pub(super) fn running_voters(&self) -> impl Iterator<Item = usize> {
        self.voters().filter(|it| self.is_running(*it))
    }

    pub(super) fn has_quorum(&self) -> bool {
        self.running_voters().count() >= quorum(self.voters().count())
    }

    pub(super) fn delete_pod(&mut self, ordinal: usize) {
        if let Some(pod) = &mut self.slots[ordinal].pod {
            pod.deleted.get_or_insert(self.now);
        }
    }

    pub(super) fn stop_container(&mut self, ordinal: usize, exit: Container) {
        if self.is_running(ordinal) {
            self.slots[ordinal].pod.iter_mut().for_each(|it| it.container = exit);
        }
    }

    /// Returns every state in which Kubernetes has nothing left to do.
    pub(super) fn settle(mut self, bounds: &PlacementBounds<'_>) -> Vec<Self> {
        (0..ORDINALS).for_each(|it| self.run_controllers(it));
        let mut outcomes = Vec::new();
        for ordinal in 0..ORDINALS {
            for node in self.nodes_for(bounds, ordinal) {
                let mut next = self.clone();
                next.bind(ordinal, node);
                outcomes.extend(next.settle(bounds));
            }
        }
        if outcomes.is_empty() {
            let successor = self.running_voters().next().filter(|_| !self.is_running(self.leader));
            self.leader = successor.unwrap_or(self.leader);
            outcomes.push(self);
        }
        outcomes
    }

    fn run_controllers(&mut self, ordinal: usize) {
        let (dead, node) = (self.dead_node, self.slots[ordinal].node());
        let is_on_dead_node = node.is_some() && node == dead;
        if ordinal >= self.replicas || is_on_dead_node {
            self.delete_pod(ordinal);
        }
        let slot = &mut self.slots[ordinal];
        slot.pod.take_if(|it| it.deleted.is_some() && !is_on_dead_node);
        let is_mounted = slot.node().is_some();
        slot.claim.take_if(|it| it.is_deleted && !is_mounted);
        let is_restart_due = slot.pod.as_ref().is_some_and(|it| {
            it.container == Container::ExitedNoConfig
                && self.now.duration_since(it.created) >= RESTART_BACKOFF_PERIOD
        });
        if let Some(node) = node.filter(|_| is_restart_due && !is_on_dead_node) {
            self.bind(ordinal, node);
        }
        if ordinal < self.replicas {
            self.create_pod(ordinal);
        }
    }

    fn create_pod(&mut self, ordinal: usize) {
        let (slot, created) = (&mut self.slots[ordinal], self.now);
        if slot.claim.is_none() {
            let (uid, home, data) = (slot.next_id(ordinal, 2), None, None);
            slot.claim =
                Some(Claim { uid, created, home, is_deleted: false, is_retained: false, data });
        }
        if slot.pod.is_none() {
            slot.pod = Some(Pod {
                uid: slot.next_id(ordinal, 1),
                created,
                template: self.applied_template,
                preference: self.preference.clone(),
                node: None,
                container: Container::Waiting,
                deleted: None,
            });
        }
    }

    /// Returns the nodes that the scheduler may choose for a pending pod.
    fn nodes_for(&self, bounds: &PlacementBounds<'_>, ordinal: usize) -> Vec<usize> {
        let Slot { pod: Some(pod @ Pod { node: None, .. }), claim: Some(claim), .. } =
            &self.slots[ordinal]
        else {
            return Vec::new();
        };
        let can_mount = |node: usize| match (claim.home, bounds.volumes) {
            (Some(home), VolumeTopology::Zonal) => bounds.zone_of(home) == bounds.zone_of(node),
            (Some(home), VolumeTopology::Local) => home == node,
            _ => true,
        };
        let has_room =
            |node| self.slots.iter().filter(|it| it.node() == Some(node)).count() < bounds.room;
        let all = 0..bounds.zones.len();
        let fitting =
            all.filter(|it| Some(*it) != self.dead_node && can_mount(*it) && has_room(*it));
        let is_preferred = |node: &usize| {
            let (place, zone) = (&pod.preference, bounds.zone_of(*node).to_owned());
            (place.zones.is_empty() || place.zones.contains(&zone))
                && !place.avoided_zones.contains(&zone)
                && !place.avoided_nodes.contains(&node.to_string())
        };
        let preferred: Vec<usize> = fitting.clone().filter(is_preferred).collect();
        if preferred.is_empty() || !bounds.follows_preference {
            fitting.collect()
        } else {
            preferred
        }
    }

    /// Schedules a pod, binds its volume, and starts its container once.
    fn bind(&mut self, ordinal: usize, node: usize) {
        let Slot { pod: Some(pod), claim: Some(claim), member, configured, .. } =
            &mut self.slots[ordinal]
        else {
            return;
        };
        pod.node = Some(node);
        claim.home.get_or_insert(node);
        pod.container = match member.as_mut().filter(|it| Some(it.id) == *configured) {
            None if configured.is_none() => Container::ExitedNoConfig,
            None => Container::ExitedRemoved,
            Some(it) if it.has_started && claim.data != Some(it.id) => Container::ExitedNoData,
            Some(it) => {
                (it.has_started, claim.data) = (true, Some(it.id));
                Container::Running
            }
        };
    }

    /// Returns the states after each possible spec edit.
    pub(super) fn edits(&self) -> Vec<(String, Self)> {
        let size = if self.size == 3 { 5 } else { 3 };
        vec![
            (format!("the user scales to {size}"), Self { size, ..self.clone() }),
            (
                "the user edits the pod template".into(),
                Self { template: self.template + 1, ..self.clone() },
            ),
        ]
    }

    /// Returns the states after each possible fault.
    pub(super) fn faults(&self) -> Vec<(String, Self)> {
        type Inject = fn(&mut Cluster, usize);
        let faults: [(&str, Inject); 4] = [
            ("is deleted", Self::delete_pod),
            ("loses its PVC", |it, at| {
                it.slots[at].claim.iter_mut().for_each(|it| it.is_deleted = true)
            }),
            ("loses its data", |it, at| {
                it.slots[at].claim.iter_mut().for_each(|it| it.data = None);
                it.stop_container(at, Container::ExitedNoData);
            }),
            ("loses its node for good", |it, at| {
                it.dead_node = it.dead_node.or(it.slots[at].node())
            }),
        ];
        let targets = (0..ORDINALS).filter(|it| self.is_running(*it));
        let pairs = targets.flat_map(|ordinal| faults.map(|fault| (ordinal, fault)));
        let after = pairs.map(|(ordinal, (what, inject))| {
            let mut next = self.clone();
            inject(&mut next, ordinal);
            (format!("pod {ordinal} {what}"), next)
        });
        // A quorum recovery is not modelled.
        after.filter(|(_, it)| it.has_quorum()).collect()
    }
}
