//! Bootstrap of an empty cluster.
//!
//! 1. The operator creates the PVCs.
//! 2. A seed pod creates the data directory on each volume (`resources/seed_pod.rs`).
//! 3. The status records the cluster ID and the members. From then on no seed pod is created again.
//! 4. The operator starts the members, like those of a cluster that was scaled to zero. It deletes each seed pod once
//!    the member is scheduled.
//!
//! The status records the members before any of them can accept a write. So a volume that disappears after step 3 is
//! reported as data loss, even if the operator never saw the cluster serve requests. Before step 3, no volume holds
//! user data, so the operator may replace the PVCs that it created.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use jiff::{SignedDuration, Timestamp};

use super::failed_seed_nodes;
use crate::{
    api::MembershipChange,
    cluster::identity::ClusterIdentity,
    observe::{ClaimView, DataDirSeedPodView, Observed, PodView, advice_for_unbound_pvc},
    plan::{
        Plan, Waiting, membership::data_loss::is_volume_unmountable,
        pods::crash_backoff::is_stuck_in_volume_backoff, quorum_size,
    },
    resources::{
        seed_pod::{InitialCluster, InitialMemberLimit, seed_pod_name},
        stateful_set::format_class_and_size,
    },
    validate::Desired,
};

/// How long bootstrap waits for a seed pod (which creates a data directory) that is scheduled but has not finished.
/// After that, the cluster starts with only the members that have data, if they are a majority.
const SEED_POD_COMPLETION_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);
/// How long bootstrap waits for seed pods (which create the data directories) that are unschedulable, rejected or
/// failed. After that, the cluster starts with only the members that have data, if they are a majority.
const STUCK_SEED_POD_TIMEOUT: SignedDuration = SignedDuration::from_secs(10);

/// The minimum time that a failed seed pod is kept before a retry, so that the user can read its error.
const MIN_RETRY_DELAY: SignedDuration = SignedDuration::from_secs(10);
const MAX_RETRY_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// How long a seed pod (which initializes a volume) may stay Terminating after its grace period. After that, the
/// operator assumes that the pod's node is unreachable, and force-deletes the pod.
const SEED_POD_TERMINATION_TIMEOUT: SignedDuration = SignedDuration::from_secs(30);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EmptyClusterBootstrapStep {
    /// Create the missing objects for these ordinals: first the PVC, then the seed pod.
    Create { cluster: InitialCluster, ordinals: Vec<u32> },
    /// Annotate a seed pod, so that the kubelet retries mounting its volume.
    Resync { ordinal: u32 },
    /// Restart the bootstrap with only this many initial members. The remaining members join later, as learners.
    ///
    /// The PVCs with the ordinals `kept` get the limit as `annotation`. The other PVCs are then deleted.
    Limit { members: u32, annotation: String, kept: Vec<u32> },
    /// Delete PVCs that the operator created for this bootstrap, and that no longer suit it.
    DeleteClaims { ordinals: Vec<u32> },
    /// Remove the members' labels from seed pods, so that the members can be scheduled beside them. `pods` holds their
    /// UIDs by ordinal.
    Release { pods: BTreeMap<u32, String> },
    /// Record the cluster ID and the initial members in the status. `volumes` holds PVC UIDs by ordinal.
    Record { cluster: InitialCluster, volumes: BTreeMap<u32, String> },
    /// Delete seed pods. `pods` holds their UIDs by ordinal.
    Delete { pods: BTreeMap<u32, String>, how: SeedPodDeletionMode },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeedPodDeletionMode {
    Graceful,
    /// Delete with a grace period, after the status has recorded the members.
    ForMembers,
    /// Delete without a grace period, because the node is unreachable or the kubelet is already stopping the pod.
    Forced,
}

impl EmptyClusterBootstrapStep {
    /// Describes the step for users. Unlike `Display`, it uses pod names instead of ordinals.
    pub(crate) fn describe(&self, identity: &ClusterIdentity) -> String {
        self.description(|ordinal| format!("pod {}", seed_pod_name(identity, ordinal)))
    }

    fn description(&self, describe_pod: impl Fn(u32) -> String) -> String {
        match self {
            Self::Create { cluster, .. } if cluster.members == 1 => {
                "create the PVC of the initial member, and the pod that initializes that volume"
                    .to_owned()
            }
            Self::Create { cluster, .. } => format!(
                "create the PVCs of {} initial members, and the pods that initialize those volumes",
                cluster.members
            ),
            Self::Resync { ordinal } => format!(
                "annotate {} to make the kubelet retry mounting the volume that the pod \
                 initializes",
                describe_pod(*ordinal)
            ),
            Self::Limit { members, .. } => format!(
                "start the cluster at size {members} and add the other members later, because \
                 their volumes were not initialized in time"
            ),
            Self::DeleteClaims { ordinals } => {
                format!(
                    "delete {} of the new cluster's PVCs, which have no data yet",
                    ordinals.len()
                )
            }
            Self::Release { .. } => {
                "remove the members' labels from the pods that initialized the volumes".to_owned()
            }
            Self::Record { .. } => {
                "record the cluster ID and the initial members in the status".to_owned()
            }
            Self::Delete { pods, .. } => {
                format!("delete {} of the temporary pods that initialize the volumes", pods.len())
            }
        }
    }
}

impl fmt::Display for EmptyClusterBootstrapStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description(|ordinal| format!("the pod with ordinal {ordinal}")))
    }
}

/// Plans the next bootstrap step for a cluster that has neither an ID nor a StatefulSet.
pub(in crate::plan) fn plan_next_bootstrap_step(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Plan {
    let annotations = observed.claims.values().map(|claim| claim.first_seed.as_deref());
    // Each new limit is lower than the last, so the PVCs are replaced only a few times.
    let limit = observed.claims.values().filter_map(|it| limit_on_pvc(desired, it)).min();
    let failed_nodes = failed_seed_nodes::nodes_to_avoid(observed, now);
    let cluster = InitialCluster::new(desired, annotations, limit).avoiding(failed_nodes.clone());
    let membership_change = (!failed_nodes.is_empty())
        .then(|| MembershipChange { failed_nodes, ..MembershipChange::default() });
    let first = InitialDataDirectoryPlanner { desired, observed, cluster, now };
    let (wanted, seeded) = (first.cluster.members, first.seed_pods_with_data().count());
    let progress = format!("{seeded} of {wanted} volumes are initialized");
    let trouble = Some(match first.find_volume_init_problem() {
        Some(problem) => format!("{progress}. {problem}"),
        None => progress,
    });
    let waiting = Waiting::FirstMembers { answering: 0, wanted, trouble };
    Plan { seeding: first.next_step(), membership_change, ..Plan::wait(waiting) }
}

fn limit_on_pvc(desired: &Desired, claim: &ClaimView) -> Option<InitialMemberLimit> {
    InitialMemberLimit::parse(desired, claim.seed_limit.as_deref()?)
}

/// Plans the next step in deleting the seed pods, once the bootstrap is recorded or abandoned.
pub(in crate::plan) fn delete_all_seed_pods(
    observed: &Observed,
) -> Option<EmptyClusterBootstrapStep> {
    let seeds = observed.seeds.iter();
    let running = seeds.clone().filter(|(_, it)| !it.pod.terminating);
    // etcd exits with an error at SIGTERM, and kubectl would show `Error` until the kubelet has cleaned up.
    let stopping = seeds.clone().filter(|(_, it)| it.is_stopping);
    let removal = || plan_seed_pod_deletion(stopping, SeedPodDeletionMode::Forced);
    if observed.status.cluster_id.is_none() {
        return plan_seed_pod_deletion(running, SeedPodDeletionMode::Graceful).or_else(removal);
    }
    let pods = uids_by_ordinal(seeds.filter(|(_, it)| has_member_labels(it)));
    if observed.stateful_set.is_none() && !pods.is_empty() {
        return Some(EmptyClusterBootstrapStep::Release { pods });
    }
    let done = running.filter(|(ordinal, it)| !is_waiting_for_member(observed, **ordinal, it));
    plan_seed_pod_deletion(done, SeedPodDeletionMode::ForMembers).or_else(removal)
}

/// Deletes the new cluster's own PVCs while it waits for the user's choice about earlier ones, because they would rule out
/// the adoption. The operator creates them if its cache does not show the earlier PVCs yet.
pub(in crate::plan) fn delete_pvcs_created_before_choice(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> Option<EmptyClusterBootstrapStep> {
    let awaits_choice = matches!(plan.waiting, Some(Waiting::EarlierCluster { .. }))
        && observed.status.cluster_id.is_none();
    // Without a configuration file, no member has started from the PVC of a restore.
    let is_for_restore = observed.restore.is_some() && observed.config.is_none();
    let unused = observed.claims.iter().filter(|(_, it)| {
        !it.terminating
            && (can_delete_pvc(desired, it) || is_for_restore && is_own_and_unused(desired, it))
    });
    let ordinals: Vec<u32> = unused.map(|(ordinal, _)| *ordinal).collect();
    (awaits_choice && !ordinals.is_empty())
        .then_some(EmptyClusterBootstrapStep::DeleteClaims { ordinals })
}

/// Whether the operator created the PVC for this bootstrap, and nothing suggests that a member has used it.
fn can_delete_pvc(desired: &Desired, claim: &ClaimView) -> bool {
    claim.first_seed.is_some() && is_own_and_unused(desired, claim)
}

/// A hand-made volume is not bound again after its PVC is deleted. A provisioned one has the PVC's UID in its name.
fn can_replace_pvc(desired: &Desired, claim: &ClaimView) -> bool {
    can_delete_pvc(desired, claim)
        && claim.volume.as_ref().is_none_or(|it| it.ends_with(&claim.uid))
}

fn is_own_and_unused(desired: &Desired, claim: &ClaimView) -> bool {
    let has_data = claim.data_of.is_some() || claim.restored.is_some();
    !desired.identity.has_adopted_volumes() && !has_data
}

fn has_member_labels(seed: &DataDirSeedPodView) -> bool {
    seed.pod.serving_label.is_some()
}

/// Whether a seed pod stays to attract its member to the node where the volume is attached. It goes as soon as the
/// member's pod is rejected or unschedulable, because it may hold the quota, memory or host port that the member needs.
fn is_waiting_for_member(observed: &Observed, ordinal: u32, seed: &DataDirSeedPodView) -> bool {
    let is_member_on_its_way = match observed.pods.get(&ordinal) {
        Some(pod) => is_new_to_scheduler(pod),
        None => !observed.stateful_set.as_ref().is_some_and(|it| it.up_to_date),
    };
    is_member_on_its_way
        && !has_member_labels(seed)
        && seed.failure.is_none()
        && observed.refused_pods.is_empty()
        && observed.restore.is_none()
        && observed.claims.get(&ordinal).is_some_and(|it| !it.terminating)
}

/// Whether the scheduler has neither placed the pod nor found it unschedulable.
fn is_new_to_scheduler(pod: &PodView) -> bool {
    pod.node.is_none() && pod.not_running_reason.is_none()
}

fn uids_by_ordinal<'a>(
    seeds: impl Iterator<Item = (&'a u32, &'a DataDirSeedPodView)>,
) -> BTreeMap<u32, String> {
    seeds.map(|(ordinal, it)| (*ordinal, it.pod.uid.clone())).collect()
}

fn plan_seed_pod_deletion<'a>(
    seeds: impl Iterator<Item = (&'a u32, &'a DataDirSeedPodView)>,
    mode: SeedPodDeletionMode,
) -> Option<EmptyClusterBootstrapStep> {
    let pods = uids_by_ordinal(seeds);
    (!pods.is_empty()).then_some(EmptyClusterBootstrapStep::Delete { pods, how: mode })
}

struct InitialDataDirectoryPlanner<'a> {
    desired: &'a Desired,
    observed: &'a Observed,
    cluster: InitialCluster,
    now: Timestamp,
}

impl InitialDataDirectoryPlanner<'_> {
    fn next_step(&self) -> Option<EmptyClusterBootstrapStep> {
        let is_overdue = |by| self.now.duration_since(by) >= SEED_POD_TERMINATION_TIMEOUT;
        let seeds = self.observed.seeds.iter();
        let stuck = seeds.filter(|(_, it)| it.is_stopping || it.gone_by.is_some_and(is_overdue));
        self.plan_recording_initial_members()
            .or_else(|| self.plan_bootstrap_with_fewer_members())
            .or_else(|| self.plan_deleting_useless_seed_pods())
            .or_else(|| self.plan_deleting_unsuitable_pvcs())
            .or_else(|| self.plan_deleting_pvcs_on_failed_nodes())
            .or_else(|| plan_seed_pod_deletion(stuck, SeedPodDeletionMode::Forced))
            .or_else(|| self.plan_resync_of_stuck_seed_pod())
            .or_else(|| self.plan_creating_missing_seed_pods())
    }

    fn plan_recording_initial_members(&self) -> Option<EmptyClusterBootstrapStep> {
        let volume = |ordinal| Some((ordinal, self.non_terminating_pvc(ordinal)?.uid.clone()));
        let volumes: BTreeMap<_, _> =
            self.seed_pods_with_data().filter_map(|(it, _)| volume(it)).collect();
        let is_complete = u32::try_from(volumes.len()) == Ok(self.cluster.members);
        is_complete
            .then(|| EmptyClusterBootstrapStep::Record { cluster: self.cluster.clone(), volumes })
    }

    /// Returns the step that bootstraps the cluster with fewer members, if a majority of the members' volumes are
    /// initialized and the wait for the other volumes has timed out.
    ///
    /// The other members are added after the bootstrap. Starting their pods now is unsafe, because those pods could
    /// occupy the only nodes that can mount the initialized volumes.
    ///
    /// The smaller cluster has the lowest ordinals. If one of those is late, it gets a new PVC, and takes the place of
    /// an initialized volume with a higher ordinal. That discards a good volume, so it has the longer timeout.
    fn plan_bootstrap_with_fewer_members(&self) -> Option<EmptyClusterBootstrapStep> {
        let seeded: BTreeMap<u32, &DataDirSeedPodView> = self.seed_pods_with_data().collect();
        let members = u32::try_from(seeded.len()).ok()?;
        let kept: Vec<u32> = seeded.keys().copied().filter(|it| *it < members).collect();
        let needs_new_pvcs = kept.len() < seeded.len();
        let unseeded = self.observed.seeds.iter().filter(|(it, _)| !seeded.contains_key(it));
        let unseeded = unseeded.map(|(_, seed)| seed);
        let is_starting = unseeded.clone().any(|it| it.pod.node.is_some() && it.failure.is_none());
        let timeout = match is_starting || needs_new_pvcs {
            true => SEED_POD_COMPLETION_TIMEOUT,
            false => STUCK_SEED_POD_TIMEOUT,
        };
        let latest = seeded.values().filter_map(|seed| seed.pod.started).max()?;
        let is_majority = seeded.len() >= quorum_size(usize::try_from(self.desired.size).ok()?);
        let can_be_replaced = |claim| can_replace_pvc(self.desired, claim);
        let is_possible = !needs_new_pvcs || self.observed.claims.values().all(can_be_replaced);
        if !is_majority || !is_possible || self.now.duration_since(latest) < timeout {
            return None;
        }
        let earlier = self.cluster.limit.iter().flat_map(|it| it.slow_nodes.clone());
        let mut slow_nodes: BTreeSet<String> =
            unseeded.filter_map(|it| it.pod.node.clone()).chain(earlier).collect();
        slow_nodes.retain(|node| seeded.values().all(|it| it.pod.node.as_ref() != Some(node)));
        let annotation = InitialMemberLimit { members, slow_nodes }.to_annotation(self.desired);
        Some(EmptyClusterBootstrapStep::Limit { members, annotation, kept })
    }

    /// Deletes outdated and failed seed pods. Unschedulable seed pods that have no volume yet go with them, or they
    /// would take the vacated nodes, to which other volumes are pinned.
    fn plan_deleting_useless_seed_pods(&self) -> Option<EmptyClusterBootstrapStep> {
        let seeds = self.observed.seeds.iter().filter(|(_, seed)| !seed.pod.terminating);
        let vacates_node = seeds
            .clone()
            .any(|(it, seed)| self.has_volume(*it) && self.should_delete_seed_pod(*it, seed));
        let useless = seeds.filter(|(it, seed)| {
            let is_unschedulable = seed.pod.node.is_none() && seed.pod.not_running_reason.is_some();
            self.should_delete_seed_pod(**it, seed)
                || vacates_node && is_unschedulable && !self.has_volume(**it)
        });
        plan_seed_pod_deletion(useless, SeedPodDeletionMode::Graceful)
    }

    /// Deletes the PVCs that a smaller cluster does not keep, and those that were never bound and whose StorageClass or
    /// size the user has since corrected.
    fn plan_deleting_unsuitable_pvcs(&self) -> Option<EmptyClusterBootstrapStep> {
        let Desired { storage_class, storage_size, .. } = self.desired;
        let request = format_class_and_size(storage_class.as_deref(), storage_size);
        let unsuitable = self.observed.claims.iter().filter(|(_, claim)| {
            // Compares with the original request, because admission may change every new PVC in the same way.
            let is_corrected = claim.created_for.as_ref().is_some_and(|it| *it != request);
            let is_unsuitable = limit_on_pvc(self.desired, claim) != self.cluster.limit
                || is_corrected && !claim.has_persistent_volume();
            is_unsuitable && !claim.terminating && can_delete_pvc(self.desired, claim)
        });
        let ordinals: Vec<u32> = unsuitable.map(|(ordinal, _)| *ordinal).collect();
        (!ordinals.is_empty()).then_some(EmptyClusterBootstrapStep::DeleteClaims { ordinals })
    }

    fn plan_deleting_pvcs_on_failed_nodes(&self) -> Option<EmptyClusterBootstrapStep> {
        let mut ordinals = failed_seed_nodes::ordinals_to_move(self.observed, self.now);
        ordinals.retain(|it| {
            self.non_terminating_pvc(*it).is_some_and(|it| can_replace_pvc(self.desired, it))
        });
        (!ordinals.is_empty()).then_some(EmptyClusterBootstrapStep::DeleteClaims { ordinals })
    }

    fn plan_resync_of_stuck_seed_pod(&self) -> Option<EmptyClusterBootstrapStep> {
        let mut seeds = self.observed.seeds.iter();
        let stuck = seeds.find(|(it, seed)| {
            is_stuck_in_volume_backoff(self.observed, **it, &seed.pod, self.now)
        });
        stuck.map(|(ordinal, _)| EmptyClusterBootstrapStep::Resync { ordinal: *ordinal })
    }

    fn plan_creating_missing_seed_pods(&self) -> Option<EmptyClusterBootstrapStep> {
        let Observed { seeds, claims, .. } = self.observed;
        // A seed pod without a volume chooses its node last. Otherwise it could take the node or zone to which another
        // volume is pinned, or avoid a node whose seed pod is only terminating.
        let is_unplaced = |it| seeds.get(&it).is_none_or(|seed| is_new_to_scheduler(&seed.pod));
        let must_wait = seeds.values().any(|it| it.gone_by.is_some())
            || (0..self.cluster.members).any(|it| self.has_volume(it) && is_unplaced(it));
        let is_pvc_blocked =
            |claim: &ClaimView| claim.terminating || must_wait && !claim.has_persistent_volume();
        let is_blocked =
            |it: &u32| seeds.contains_key(it) || claims.get(it).is_some_and(is_pvc_blocked);
        let ordinals: Vec<u32> = (0..self.cluster.members).filter(|it| !is_blocked(it)).collect();
        (!ordinals.is_empty())
            .then(|| EmptyClusterBootstrapStep::Create { cluster: self.cluster.clone(), ordinals })
    }

    fn seed_pods_with_data(&self) -> impl Iterator<Item = (u32, &DataDirSeedPodView)> {
        let seeds = self.observed.seeds.iter().map(|(ordinal, seed)| (*ordinal, seed));
        seeds.filter(|(ordinal, seed)| {
            seed.has_data && !seed.pod.terminating && self.is_seed_pod_up_to_date(*ordinal, seed)
        })
    }

    /// Returns the PVC of an initial member, unless it is being deleted.
    fn non_terminating_pvc(&self, ordinal: u32) -> Option<&ClaimView> {
        let claim = self.observed.claims.get(&ordinal);
        claim.filter(|it| !it.terminating && ordinal < self.cluster.members)
    }

    fn has_volume(&self, ordinal: u32) -> bool {
        self.non_terminating_pvc(ordinal).is_some_and(ClaimView::has_persistent_volume)
    }

    fn is_seed_pod_up_to_date(&self, ordinal: u32, seed: &DataDirSeedPodView) -> bool {
        let claim = self.non_terminating_pvc(ordinal);
        let inputs =
            claim.map(|it| self.cluster.cluster_id_and_pvc_uid_annotation(self.desired, &it.uid));
        inputs.is_some() && seed.inputs == inputs
    }

    fn should_delete_seed_pod(&self, ordinal: u32, seed: &DataDirSeedPodView) -> bool {
        let is_outdated = seed.inputs.is_some() && !self.is_seed_pod_up_to_date(ordinal, seed);
        let has_failed =
            seed.failure.is_some() && self.has_seed_pod_retry_delay_passed(ordinal, seed);
        is_outdated || has_failed
    }

    /// Whether a failed seed pod has waited long enough to be retried. The longer the bootstrap has already taken, the
    /// longer the wait.
    fn has_seed_pod_retry_delay_passed(&self, ordinal: u32, seed: &DataDirSeedPodView) -> bool {
        let Some(ended) = seed.ended.max(seed.pod.created) else { return true };
        let began =
            self.non_terminating_pvc(ordinal).and_then(|claim| claim.created).unwrap_or(ended);
        let pause = ended.duration_since(began).clamp(MIN_RETRY_DELAY, MAX_RETRY_DELAY);
        self.now.duration_since(ended) >= pause
    }

    fn find_volume_init_problem(&self) -> Option<String> {
        let name = |ordinal| seed_pod_name(&self.desired.identity, ordinal);
        let failure = self.observed.seeds.iter().find_map(|(ordinal, seed)| {
            let why = seed.failure.as_ref()?;
            Some(format!("Initialization failed in pod {}: {why}", name(*ordinal)))
        });
        failure.or_else(|| {
            (0..self.cluster.members).find_map(|it| self.why_volume_init_is_blocked(it))
        })
    }

    fn why_volume_init_is_blocked(&self, ordinal: u32) -> Option<String> {
        let identity = &self.desired.identity;
        let (claim, claim_name) = (self.observed.claims.get(&ordinal)?, identity.pvc_name(ordinal));
        if claim.terminating {
            return Some(format!("PVC {claim_name} is being deleted"));
        }
        let (pod, name) =
            (&self.observed.seeds.get(&ordinal)?.pod, seed_pod_name(identity, ordinal));
        if pod.terminating {
            return Some(format!("Pod {name} is being deleted"));
        }
        let why = pod.not_running_reason.as_ref()?;
        if claim.bound && is_volume_unmountable(pod, Some(claim)) {
            return Some(format!(
                "No node can mount the volume of PVC {claim_name}. Pod {name} reports \"{why}\". If \
                 the volume or its node will not come back, run `kubectl delete pvc {claim_name} \
                 -n {}`, and the operator creates a new volume",
                identity.namespace
            ));
        }
        describe_unbound_pvc(&claim_name, claim.class.as_deref(), why)
            .or_else(|| Some(format!("Initialization is held up in pod {name}: {why}")))
    }
}

/// Returns advice on the PVC's StorageClass if the scheduler reports an unbound PVC in `pod_message`. The scheduler's
/// own text is not enough: it is the same for a missing StorageClass and for a slow provisioner.
fn describe_unbound_pvc(claim: &str, class: Option<&str>, pod_message: &str) -> Option<String> {
    let advice = advice_for_unbound_pvc(class);
    pod_message
        .contains("unbound immediate PersistentVolumeClaims")
        .then(|| format!("PVC {claim} is not bound yet. {advice}"))
}

#[cfg(test)]
mod tests {
    use super::describe_unbound_pvc;

    #[test]
    fn an_unbound_pvc_is_reported_with_its_storage_class() {
        let why = "Unschedulable: pod has unbound immediate PersistentVolumeClaims";
        let message = |class| describe_unbound_pvc("data-0", class, why).expect("a message");
        let headline = "PVC data-0 is not bound yet. Check that StorageClass fast exists";
        assert!(message(Some("fast")).starts_with(headline));
        assert!(message(None).contains("has no StorageClass"));
        assert_eq!(describe_unbound_pvc("data-0", Some("fast"), "Insufficient memory"), None);
    }
}
