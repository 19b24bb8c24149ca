//! The bootstrap of an empty cluster, with seed pods that are late or cannot start.

use jiff::SignedDuration;
use operator::{
    observe::{ClaimView, DataDirSeedPodView, Observed, PodView, StatefulSetView},
    plan::{EmptyClusterBootstrapStep as Step, InitialCluster, SeedPodDeletionMode, plan},
    validate::Desired,
};

use super::sketch::{NOW, read};

/// A bootstrap with node-local volumes and required anti-affinity. Volumes are bound when their pod is scheduled.
struct Bootstrap {
    desired: Desired,
    observed: Observed,
    nodes: Vec<String>,
    created_pvcs: u32,
    seconds: i64,
}

impl Bootstrap {
    fn new(size: u32, nodes: u32) -> Self {
        let (mut desired, observed) = read(&format!("want {size} on 3.5.21"));
        desired.identity.volumes = Some(desired.identity.data_volume_name());
        let nodes = (0..nodes).map(|it| format!("node-{it}")).collect();
        Self { desired, observed, nodes, created_pvcs: 0, seconds: 0 }
    }

    fn next_step(&self) -> Option<Step> {
        plan(&self.desired, &self.observed, NOW + SignedDuration::from_secs(self.seconds)).seeding
    }

    fn execute_next_step(&mut self) {
        let step = self.next_step();
        let Observed { claims, seeds, .. } = &mut self.observed;
        match step {
            Some(Step::Create { cluster, ordinals }) => {
                ordinals.into_iter().for_each(|it| self.create(&cluster, it))
            }
            Some(Step::Limit { annotation, kept, .. }) => {
                for ordinal in kept {
                    claims.get_mut(&ordinal).expect("a PVC").seed_limit = Some(annotation.clone());
                }
            }
            Some(Step::DeleteClaims { ordinals }) => claims.retain(|it, _| !ordinals.contains(it)),
            Some(Step::Delete { pods, .. }) => seeds.retain(|it, _| !pods.contains_key(it)),
            _ => {}
        }
    }

    fn create(&mut self, cluster: &InitialCluster, ordinal: u32) {
        let Desired { size, template_hash, storage_class, storage_size, .. } = &self.desired;
        let limit = self.observed.claims.values().find_map(|it| it.seed_limit.clone());
        let spec = format!("{size}-{template_hash}");
        let Some(claim) = self.observed.claims.get(&ordinal) else {
            self.created_pvcs += 1;
            let class = storage_class.as_deref().unwrap_or_default();
            let claim = ClaimView {
                uid: format!("pvc-{}", self.created_pvcs),
                first_seed: Some(spec),
                seed_limit: limit,
                created_for: Some(format!("{class}/{}", storage_size.0)),
                ..ClaimView::default()
            };
            self.observed.claims.insert(ordinal, claim);
            return;
        };
        let inputs = Some(cluster.cluster_id_and_pvc_uid_annotation(&self.desired, &claim.uid));
        let pod = PodView { serving_label: Some(true), resynced: true, ..PodView::default() };
        self.observed
            .seeds
            .insert(ordinal, DataDirSeedPodView { pod, inputs, ..Default::default() });
    }

    /// Schedules a seed pod on the first node that fits. It finishes at once, unless the node is called `slow`.
    fn schedule(&mut self, ordinal: u32) {
        let Observed { claims, seeds, .. } = &mut self.observed;
        let Some(claim) = claims.get_mut(&ordinal) else { return };
        let is_free = |node: &&String| seeds.values().all(|it| it.pod.node.as_ref() != Some(node));
        let mut free = self.nodes.iter().filter(is_free);
        let node =
            free.find(|node| claim.volume.as_ref().is_none_or(|it| it.starts_with(*node))).cloned();
        let Some(seed) = seeds.get_mut(&ordinal).filter(|it| it.pod.node.is_none()) else { return };
        seed.pod.not_running_reason = node.is_none().then(|| "Unschedulable".to_owned());
        seed.has_data = node.as_ref().is_some_and(|it| it != "slow");
        seed.pod.started = Some(NOW + SignedDuration::from_secs(self.seconds));
        claim.volume =
            claim.volume.take().or(node.as_ref().map(|it| format!("{it}-{}", claim.uid)));
        seed.pod.node = node;
    }

    /// Runs for `seconds`. The scheduler takes the pending pods in `order`.
    fn run(&mut self, seconds: i64, order: &[u32]) {
        for _ in 0..seconds {
            self.execute_next_step();
            order.iter().for_each(|it| self.schedule(*it));
            self.seconds += 1;
        }
    }

    fn recorded_members(&self) -> Option<u32> {
        let Some(Step::Record { cluster, .. }) = self.next_step() else { return None };
        Some(cluster.members)
    }

    /// One seeded member, whose ID is recorded and whose seed pod has lost the members' labels.
    fn released() -> Self {
        let mut it = Self::new(1, 1);
        it.run(2, &[0]);
        it.observed.status.cluster_id = Some("c".to_owned());
        assert!(matches!(it.next_step(), Some(Step::Release { .. })));
        it.seed(0).pod.serving_label = None;
        it
    }

    fn seed(&mut self, ordinal: u32) -> &mut DataDirSeedPodView {
        self.observed.seeds.get_mut(&ordinal).expect("a seed pod")
    }

    fn deletion_mode(&self) -> Option<SeedPodDeletionMode> {
        let Step::Delete { how, .. } = self.next_step()? else { panic!("not a deletion") };
        Some(how)
    }
}

#[test]
fn a_majority_starts_whichever_seed_pods_find_no_node() {
    for (size, nodes) in [(3, 2), (5, 3), (5, 4)] {
        for first in 0..size {
            let mut it = Bootstrap::new(size, nodes);
            let mut order: Vec<u32> = (0..size).map(|it| (first + it) % size).collect();
            it.run(2, &order);
            order.sort_unstable();
            it.run(300, &order);
            assert_eq!(it.recorded_members(), Some(nodes), "{size} members, {first} is first");
            assert!(it.created_pvcs <= 2 * size - nodes, "{} PVCs", it.created_pvcs);
            assert!(it.observed.claims.keys().copied().eq(0..nodes));
        }
    }
}

#[test]
fn a_node_that_is_25_seconds_late_costs_no_volume() {
    let mut it = Bootstrap::new(3, 2);
    it.run(25, &[2, 1, 0]);
    it.nodes.push("late".to_owned());
    it.run(1, &[0]);
    assert_eq!((it.recorded_members(), it.created_pvcs), (Some(3), 3));
}

#[test]
fn a_slow_node_is_recorded_and_volumes_are_replaced_only_once() {
    let mut it = Bootstrap::new(3, 2);
    it.nodes.insert(0, "slow".to_owned());
    it.run(3600, &[0, 1, 2]);
    let limit = it.observed.claims[&1].seed_limit.as_deref();
    assert!(limit.is_some_and(|it| it.starts_with("2/") && it.ends_with("/slow")), "{limit:?}");
    assert_eq!(it.created_pvcs, 4);
}

#[test]
fn a_pending_seed_pod_does_not_take_the_node_of_one_that_is_retried() {
    let mut it = Bootstrap::new(2, 1);
    it.run(2, &[1, 0]);
    (it.seed(1).failure, it.seed(1).has_data) = (Some("evicted".to_owned()), false);
    it.run(5, &[0, 1]);
    it.nodes.push("late".to_owned());
    it.run(1, &[0, 1]);
    assert_eq!(it.recorded_members(), Some(2));
}

#[test]
fn a_pvc_that_may_hold_data_is_never_deleted() {
    let changes: [fn(&mut Bootstrap); 3] = [
        |it| it.observed.claims.get_mut(&2).expect("a PVC").restored = Some("b".to_owned()),
        |it| it.observed.claims.values_mut().for_each(|it| it.first_seed = None),
        |it| it.desired.identity.volumes = Some("data-earlier".to_owned()),
    ];
    for change in changes {
        let mut it = Bootstrap::new(3, 2);
        it.run(2, &[2, 1, 0]);
        change(&mut it);
        it.desired.storage_class = Some("fast".to_owned());
        let before = it.observed.claims[&2].uid.clone();
        it.run(300, &[2, 1, 0]);
        assert_eq!(it.observed.claims[&2].uid, before);
    }
}

#[test]
fn only_an_unbound_pvc_follows_a_corrected_storage_class() {
    for (old, new) in [(None, Some("fast")), (Some("fsat"), Some("fast")), (Some("fsat"), None)] {
        let mut it = Bootstrap::new(2, 1);
        it.desired.storage_class = old.map(str::to_owned);
        it.run(5, &[0, 1]);
        it.desired.storage_class = new.map(str::to_owned);
        assert_eq!(it.next_step(), Some(Step::DeleteClaims { ordinals: vec![1] }));
        it.run(300, &[0, 1]);
        assert_eq!(it.created_pvcs, 3);
    }
}

#[test]
fn a_seed_pod_stays_until_its_member_is_scheduled_or_cannot_be() {
    let set = |up_to_date| Some(StatefulSetView { up_to_date, owned: true, ..Default::default() });
    let mut it = Bootstrap::released();
    it.seconds += 3600;
    assert_eq!(it.deletion_mode(), None, "no StatefulSet");
    it.observed.stateful_set = set(false);
    assert_eq!(it.deletion_mode(), None, "a slow StatefulSet controller");
    it.observed.stateful_set = set(true);
    assert!(it.deletion_mode().is_some(), "the controller could not create the pod");
    for (node, trouble, stays) in
        [(None, None, true), (Some("node-0"), None, false), (None, Some("Unschedulable"), false)]
    {
        let (node, trouble) = (node.map(str::to_owned), trouble.map(str::to_owned));
        it.observed
            .pods
            .insert(0, PodView { node, not_running_reason: trouble, ..PodView::default() });
        assert_eq!(it.deletion_mode().is_none(), stays);
    }
}

#[test]
fn a_seed_pod_is_force_deleted_only_once_the_kubelet_is_stopping_it() {
    let mut it = Bootstrap::released();
    it.observed.claims.clear();
    assert_eq!(it.deletion_mode(), Some(SeedPodDeletionMode::ForMembers));
    it.seed(0).pod.terminating = true;
    assert_eq!(it.deletion_mode(), None);
    it.seed(0).is_stopping = true;
    assert_eq!(it.deletion_mode(), Some(SeedPodDeletionMode::Forced));
}

#[test]
fn the_only_seed_pod_leaves_a_node_that_cannot_set_it_up() {
    let mut it = Bootstrap::new(1, 0);
    it.nodes.push("slow".to_owned());
    it.run(2, &[0]);
    let pod = &mut it.seed(0).pod;
    (pod.created, pod.started) = (Some(NOW), None);
    pod.not_running_reason = Some("ContainerCreating".to_owned());
    it.seconds = 599;
    assert_eq!(it.next_step(), None);
    it.seconds = 600;
    assert_eq!(it.next_step(), Some(Step::DeleteClaims { ordinals: vec![0] }));
    it.seed(0).pod.not_running_reason = Some("ImagePullBackOff".to_owned());
    assert_eq!(it.next_step(), None, "another node would not help");
}
