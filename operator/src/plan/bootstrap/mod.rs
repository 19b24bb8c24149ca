//! Detects whether a cluster is bootstrapped and plans its first start. `seed.rs` creates the data directories.

pub(super) mod adopt_volumes;
mod failed_seed_nodes;
pub(super) mod held_back;
pub(super) mod join;
mod join_security;
pub(super) mod seed;

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use super::{Approval, Plan, Task, Waiting, describe_first_pod_problem, names};
use crate::{
    api::{AVAILABLE, MAX_CLUSTER_SIZE},
    cluster::identity::{ClusterIdentity, START_EMPTY_ANNOTATION},
    observe::Observed,
    resources::member_config,
    validate::Desired,
};

/// The maximum time that the kubelet takes to refresh a mounted ConfigMap by itself.
pub(super) const KUBELET_CONFIG_MAP_REFRESH_PERIOD: SignedDuration = SignedDuration::from_mins(3);

/// Whether the cluster has been bootstrapped: the status has a cluster ID, or a member is configured with
/// `initial-cluster-state: existing`.
pub(super) fn is_bootstrapped(observed: &Observed) -> bool {
    // A restored member is configured with `existing` from the start, so in a restore the setting proves nothing.
    observed.status.cluster_id.is_some()
        || (bootstrap_backup_name(observed).is_none()
            && has_config_joining_existing_cluster(observed))
}

fn has_config_joining_existing_cluster(observed: &Observed) -> bool {
    let mut files = observed.config.iter().flat_map(BTreeMap::values);
    files.any(|file| member_config::is_config_for_existing_cluster(file))
}

/// Returns the name of the backup that a new cluster is starting from, as recorded on the first member's PVC. Returns
/// `None` once the cluster has an ID.
pub(super) fn bootstrap_backup_name(observed: &Observed) -> Option<&String> {
    let files = observed.config.as_ref().map_or(0, |files| files.len());
    let is_new = observed.status.cluster_id.is_none() && files <= 1;
    observed.claims.get(&0).filter(|_| is_new)?.restored.as_ref()
}

/// Returns a reason to delay the bootstrap if a deleted cluster with this name left PVCs behind, or if Velero may yet
/// restore them. Those PVCs may hold the newest data, so the user must first choose to adopt or ignore them.
pub(super) fn wait_reason_for_leftover_pvcs(
    desired: &Desired,
    observed: &Observed,
) -> Option<Waiting> {
    if observed.stateful_set.is_some() {
        return None;
    }
    let ClusterIdentity { name, namespace, uid, .. } = desired.identity.clone();
    let Some(earlier) = observed.deleted_cluster.clone() else {
        return observed.awaits_restored_pvcs.then(|| {
            let approval = Approval { annotation: START_EMPTY_ANNOTATION, value: uid };
            let why = format!(
                "Velero restored this EtcdCluster, so the operator waits for its PVCs. To start \
                 without them, empty or from spec.bootstrap, run {}",
                approval.kubectl_command(&desired.identity)
            );
            Waiting::VolumesNotTaken { name, why }
        });
    };
    let others = observed.older_deleted_clusters.clone();
    Some(Waiting::EarlierCluster { name, namespace, earlier, others, size: desired.size })
}

/// The next step for a cluster that starts empty and has no ID yet.
pub(super) fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let started = member_count_of_legacy_bootstrap(desired, observed);
    if started.is_none() && desired.size == 0 {
        return Plan::default();
    }
    match (wait_reason_for_leftover_pvcs(desired, observed), started) {
        (Some(earlier), _) => Plan::wait(earlier),
        (None, Some(first)) => continue_legacy_bootstrap(desired, observed, first),
        (None, None) => seed::plan_next_bootstrap_step(desired, observed, now),
    }
}

pub(super) fn needs_pods_to_seed_data_dirs(plan: &Plan, observed: &Observed) -> bool {
    let has_members = observed.status.cluster_id.is_some() || plan.replicas.is_some();
    !has_members && matches!(plan.waiting, Some(Waiting::FirstMembers { .. }))
}

/// Changes the plan's waiting reason from "no quorum" to "waiting for the initial members" while a new cluster starts
/// up. Applies only if no member has ever responded and no data is lost.
pub(super) fn report_startup_instead_of_outage(
    plan: Plan,
    desired: &Desired,
    observed: &Observed,
) -> Plan {
    let is_silent = matches!(plan.waiting, Some(Waiting::MembershipUnknown { advice: None, .. }));
    if !is_silent || !observed.status.is_awaiting_first_members() {
        return plan;
    }
    let initial_size = u32::try_from(observed.status.members.len()).unwrap_or(MAX_CLUSTER_SIZE);
    Plan { waiting: Some(waiting_for_initial_members(desired, observed, initial_size)), ..plan }
        .with_rule(names::BEGIN)
}

fn waiting_for_initial_members(
    desired: &Desired,
    observed: &Observed,
    initial_size: u32,
) -> Waiting {
    let answering = observed.reports.values().filter(|report| report.is_ok()).count();
    Waiting::FirstMembers {
        answering,
        wanted: initial_size,
        trouble: describe_first_pod_problem(desired, observed),
    }
}

/// Finishes a bootstrap that an earlier operator release began. In those releases, each member creates its own data
/// directory when it first starts.
fn continue_legacy_bootstrap(desired: &Desired, observed: &Observed, initial_size: u32) -> Plan {
    let ids: BTreeMap<u32, u64> =
        (0..initial_size).map(|o| (o, desired.identity.bootstrap_member_id(o))).collect();
    Plan {
        config: Some(member_config::bootstrap_config_files(desired, &ids)),
        replicas: Some(initial_size),
        protected_voters: initial_size,
        ..Plan::wait(waiting_for_initial_members(desired, observed, initial_size))
    }
}

/// Returns the number of initial members if an earlier operator release began this cluster's bootstrap. Returns `None`
/// otherwise.
fn member_count_of_legacy_bootstrap(desired: &Desired, observed: &Observed) -> Option<u32> {
    let files = observed.config.iter().flat_map(BTreeMap::keys);
    let files = files.filter_map(|name| member_config::ordinal_of_file(&desired.identity, name));
    let configured = u32::try_from(files.count()).unwrap_or(MAX_CLUSTER_SIZE);
    let running = observed.stateful_set_replicas();
    let count = if configured > 0 { configured } else { running };
    (count > 0).then_some(count.min(MAX_CLUSTER_SIZE))
}

/// Returns the task that makes the kubelet refresh the mounted etcd configuration right after bootstrap.
///
/// This is needed only in a one-member cluster whose member created its own data directory. Its mounted file still says
/// `initial-cluster-state: new`. If the volume were emptied before the refresh, the member would bootstrap again.
pub(super) fn task_to_refresh_config_after_bootstrap(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Option<Task> {
    let (identity, pod, report) =
        (&desired.identity, observed.pods.get(&0)?, observed.status_response_by_ordinal(0)?);
    let claim = observed.claims.get(&0)?;
    let is_unseeded = claim.first_seed.is_none()
        && claim.restored.is_none()
        && identity.are_ids_from_single_member_bootstrap(report.member_id, report.cluster_id);
    let mut conditions = observed.status.conditions.iter();
    let available = conditions.find(|it| it.type_ == AVAILABLE && it.status == "True");
    let is_recent = available.is_none_or(|it| {
        now.duration_since(it.last_transition_time.0) <= KUBELET_CONFIG_MAP_REFRESH_PERIOD
    });
    // A later term without a container restart means a later pod, which never had that file.
    let is_first_pod = report.term <= 2 || pod.restarts > 0;
    let file = observed.config.as_ref()?.get(&member_config::file_name(identity, 0))?;
    let is_due = is_recent && is_first_pod && !pod.refreshed && !pod.terminating;
    let is_joining = member_config::is_config_for_existing_cluster(file)
        && !member_config::forces_new_cluster(file);
    (is_unseeded && is_due && is_joining)
        .then(|| Task::RefreshConfig { pod: identity.member_name(0), uid: pod.uid.clone() })
}
