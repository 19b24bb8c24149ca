//! Chooses the spec that the pod template and the members' configuration are rendered from.
//!
//! A spec edit that needs restarts is *pending* until the maintenance window opens. A minor upgrade also waits for its
//! backup, and for the removal of external members. Meanwhile the StatefulSet and the ConfigMap keep the *applied*
//! settings, so an evicted pod returns unchanged. If a pod cannot start for a known cause, only the fields that can
//! remove that cause are applied at once. The whole edit is applied only if the applied settings work for no member,
//! and even then the etcd version waits.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use super::{
    TemplateRepair,
    membership::{data_loss, external_members, failed_nodes::CONTAINER_CREATION_TIMEOUT},
    pods::{fence, login, lost_ca, maintenance},
    recovery::{quorum_loss::outage_start, wal_commit},
    restore::in_place,
};
use crate::{
    api::version::{EtcdVersion, MIN_ETCD_VERSION_FOR_RESTORE},
    observe::{Observed, PodView},
    resources::{kept_template::hash_before_repairs, member_config::highest_quota_bytes},
    validate::{Desired, EtcdRelease, image_repository, version_from_image},
};

/// How long a pod may take to start before the operator applies the postponed edits that may repair it.
const POD_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// Words in a message of the scheduler or the kubelet, and the part of the pod template that can remove that obstacle.
const REPAIRS_BY_SYMPTOM: [(&str, TemplateRepair); 9] = [
    ("Pod's node affinity/selector", TemplateRepair::NodeSelector),
    ("Pod's node affinity/selector", TemplateRepair::Affinity),
    ("affinity rules", TemplateRepair::Affinity),
    ("untolerated taint", TemplateRepair::Tolerations),
    ("topology spread", TemplateRepair::TopologySpread),
    ("Insufficient", TemplateRepair::Resources),
    ("Insufficient", TemplateRepair::Priority),
    ("ImagePull", TemplateRepair::ImagePullSecrets),
    ("ImagePull", TemplateRepair::Image),
];

const CORDONED_NODE_SYMPTOM: &str = "were unschedulable";

/// The spec that new pods are rendered from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SpecSourceForNewPods {
    /// The settings that the StatefulSet and the ConfigMap already have.
    Applied,
    /// The user's latest spec, including all pending edits.
    Pending,
    /// The user's latest spec with all pending edits, except that members stay on the given etcd release.
    PendingOn(EtcdRelease),
}

pub(crate) fn choose_effective_spec(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> SpecSourceForNewPods {
    if wal_commit::awaits_patch_release(desired, observed) {
        return SpecSourceForNewPods::Pending;
    }
    let is_outside_window = maintenance::is_outside_maintenance_window(desired, now);
    let held = etcd_release_before_pending_change(desired, observed).filter(|running| {
        is_outside_window
            // The checks before an upgrade need the member list.
            || login::would_spec_give_operator_a_login(desired, observed)
            || is_waiting_for_pre_upgrade_backup(desired, observed, running.version)
            || external_members::is_any_external_member_on_other_minor(desired, observed)
    });
    let is_applied =
        observed.stateful_set_replicas() > 0 || is_stopped_for_restore(desired, observed);
    // If all pods match the spec, no edit is pending. The template may still hold an edit that the user has reverted.
    let is_outdated = |hash: &Option<String>| hash.as_ref() != Some(&desired.template_hash);
    let has_pending_edit = if observed.pods.is_empty() {
        observed.stateful_set.as_ref().is_some_and(|set| is_outdated(&set.template))
    } else {
        observed.pods.values().any(|pod| is_outdated(&pod.template))
    };
    let waits_for_window =
        is_outside_window && has_pending_edit && !is_minor_upgrade_reverted(desired, observed);
    let waits = waits_for_window || held.is_some();
    if waits && is_applied && !could_edited_spec_repair_cluster(desired, observed, now) {
        return SpecSourceForNewPods::Applied;
    }
    held.map_or(SpecSourceForNewPods::Pending, SpecSourceForNewPods::PendingOn)
}

/// Whether the user has reverted an unfinished minor upgrade that is still in the pod template. Evictions would complete
/// that upgrade, and going back would then take a full downgrade.
fn is_minor_upgrade_reverted(desired: &Desired, observed: &Observed) -> bool {
    let image = observed.stateful_set.as_ref().and_then(|set| set.image.as_deref());
    let is_later = |version: EtcdVersion| version.is_later_minor_than(desired.version);
    image.and_then(version_from_image).is_some_and(is_later)
        && !own_member_versions_from_status(desired, observed).into_iter().all(is_later)
}

/// Whether the StatefulSet's pod template must stay unchanged, because a spec edit is postponed.
///
/// If only the etcd version is postponed ([`SpecSourceForNewPods::PendingOn`]), this returns `true`, but the controller then
/// plans again with a copy of the spec that has the old version. That second plan applies the other edits.
pub(super) fn must_keep_current_pod_template(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> bool {
    choose_effective_spec(desired, observed, now) != SpecSourceForNewPods::Pending
}

/// Returns the members' current etcd release, if the spec names a different release that no member runs yet.
fn etcd_release_before_pending_change(
    desired: &Desired,
    observed: &Observed,
) -> Option<EtcdRelease> {
    let (versions, target) = (own_member_versions_from_status(desired, observed), desired.version);
    let version = versions.iter().copied().max()?;
    // The spec names an earlier minor release here only once etcd has prepared the databases for it.
    if versions.contains(&target) || version.is_later_minor_than(target) {
        return None;
    }
    let template = observed.stateful_set.iter().filter_map(|set| set.image.as_ref());
    let pods = observed.pods.values().filter_map(|pod| pod.image.as_ref());
    let images: Vec<&String> = pods.chain(template).collect();
    // A member may have started on a later minor release unobserved, and etcd cannot go back from there by a restart.
    let is_upgraded = |image: &&String| {
        version_from_image(image).is_some_and(|it| it == target || it.is_later_minor_than(version))
    };
    if images.iter().any(is_upgraded) || is_upgrade_required_for_restore(desired, observed, version)
    {
        return None;
    }
    // Only the image in use is known to exist: the spec's repository may lack the old version, or tag it differently.
    let is_usable = |image: &&String| {
        version_from_image(image).is_none_or(|it| it == version)
            && !(has_image_pull_error(observed, image)
                && image_repository(image) != image_repository(&desired.image))
    };
    let image = images.into_iter().find(is_usable).cloned();
    let image = image.unwrap_or_else(|| format!("{}:v{version}", image_repository(&desired.image)));
    Some(EtcdRelease { version, image })
}

/// Returns the etcd versions that the status records for the members that this operator runs.
fn own_member_versions_from_status(desired: &Desired, observed: &Observed) -> Vec<EtcdVersion> {
    let status = &observed.status;
    let ours =
        status.members.iter().filter(|it| desired.identity.ordinal_of_name(&it.name).is_some());
    let has_external = observed.external_members_in_status(&desired.identity).next().is_some();
    // `status.version` is only an extra source. It also covers external members.
    let overall = status.version.iter().filter(|_| !has_external);
    let versions = ours.filter_map(|it| it.version.as_ref()).chain(overall);
    versions.filter_map(|it| it.parse().ok()).collect()
}

fn has_image_pull_error(observed: &Observed, image: &String) -> bool {
    observed.pods.values().any(|pod| pod.image.as_ref() == Some(image) && cannot_pull_image(pod))
}

fn cannot_pull_image(pod: &PodView) -> bool {
    let problem = pod.not_running_reason.as_deref().unwrap_or_default();
    problem.starts_with("ImagePullBackOff") || problem.starts_with("ErrImagePull")
}

/// Whether an in-place restore has stopped the members, and can do without the edits that wait.
fn is_stopped_for_restore(desired: &Desired, observed: &Observed) -> bool {
    let running = own_member_versions_from_status(desired, observed).into_iter().max();
    observed.stateful_set.is_some()
        && observed.status.cluster_id.is_some()
        && observed.restore.is_some()
        && running.is_some_and(|it| !is_upgrade_required_for_restore(desired, observed, it))
}

/// Whether a requested in-place restore needs an etcd upgrade, because the version `running` cannot restore at all or
/// cannot read the backup. The user's restore request then also counts as approval for the upgrade.
fn is_upgrade_required_for_restore(
    desired: &Desired,
    observed: &Observed,
    running: EtcdVersion,
) -> bool {
    in_place::backup_to_restore_if_ready(desired, observed).is_some_and(|source| {
        running < MIN_ETCD_VERSION_FOR_RESTORE
            || source.etcd_version.is_some_and(|it| it.is_later_minor_than(running))
    })
}

fn is_waiting_for_pre_upgrade_backup(
    desired: &Desired,
    observed: &Observed,
    running: EtcdVersion,
) -> bool {
    // No backup is requested before the status has a version, and none is observed at size 0.
    let is_early = observed.status.version.is_none();
    let is_missing =
        observed.backups.as_ref().is_some_and(|it| it.before_upgrade.is_some() || is_early);
    desired.version.is_later_minor_than(running) && (is_missing || desired.size == 0)
}

/// Returns the pods that should have started or become ready by now.
fn broken_pods<'a>(
    desired: &'a Desired,
    observed: &'a Observed,
    now: Timestamp,
) -> impl Iterator<Item = &'a PodView> {
    let is_broken = move |(ordinal, pod): &(&u32, &PodView)| {
        !pod.terminating
            && !fence::is_member_fenced_in_config(desired, observed, **ordinal)
            && (is_pod_unable_to_start(pod, voter_last_seen(desired, observed, **ordinal), now)
                || is_stuck_unready(desired, observed, **ordinal, now))
    };
    observed.pods.iter().filter(is_broken).map(|(_, pod)| pod)
}

/// Returns the parts of a postponed edit that may repair a broken pod. They matter only if the template is kept.
pub(super) fn repairs_of_kept_template(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> BTreeSet<TemplateRepair> {
    let mut repairs = BTreeSet::new();
    for pod in broken_pods(desired, observed, now) {
        let problem = pod.not_running_reason.as_deref().unwrap_or_default();
        // The scheduler names an obstacle for every node. During a drain, those of the other nodes are not the cause.
        let awaits_node = problem.contains(CORDONED_NODE_SYMPTOM);
        let matching =
            REPAIRS_BY_SYMPTOM.iter().filter(|it| !awaits_node && problem.contains(it.0));
        repairs.extend(matching.map(|(_, repair)| *repair));
        if pod.last_exit.as_ref().is_some_and(|it| it.reason == "OOMKilled") {
            repairs.insert(TemplateRepair::Resources);
        }
    }
    let (quota, live) = (desired.options.effective_quota_bytes(), observed.config.as_ref());
    let is_raised = || live.and_then(highest_quota_bytes).is_some_and(|it| it < quota);
    if observed.has_nospace_alarm() && is_raised() {
        repairs.insert(TemplateRepair::Quota(quota));
    }
    let applied = observed.stateful_set.as_ref().and_then(|it| it.image.as_deref());
    if applied.and_then(version_from_image) != Some(desired.version) {
        repairs.remove(&TemplateRepair::Image);
    }
    repairs
}

/// Whether any of the settings that `pod` was created with may be why it is broken.
fn may_any_setting_be_the_cause(desired: &Desired, observed: &Observed, pod: &PodView) -> bool {
    let mut ready = observed.pods.values().filter(|it| it.ready);
    if cannot_pull_image(pod) {
        // The configuration depends on the version, so a version that no member has run is replaced as a whole.
        let version = pod.image.as_deref().and_then(version_from_image);
        return version
            .is_none_or(|it| !own_member_versions_from_status(desired, observed).contains(&it));
    }
    let settings = pod.template.as_deref().map(hash_before_repairs);
    let works_elsewhere =
        ready.any(|it| it.template.as_deref().map(hash_before_repairs) == settings);
    // A pod that the kubelet cannot set up may refer to an object that was deleted after the other pods started.
    let has_started = pod.running
        || pod.not_running_reason.as_deref().is_some_and(|it| it.starts_with("CrashLoopBackOff"));
    !(pod.is_unschedulable() || has_started && works_elsewhere)
}

/// Whether the cluster has a fault whose repair may need any part of the edited spec.
fn could_edited_spec_repair_cluster(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> bool {
    lost_ca::has_member_trusting_only_lost_cas(observed)
        || login::would_spec_give_operator_a_login(desired, observed)
        || broken_pods(desired, observed, now)
            .any(|it| may_any_setting_be_the_cause(desired, observed, it))
        || is_pod_creation_failing(desired, observed, now)
        || is_tls_config_lost(desired, observed)
}

/// Whether the ConfigMap is lost, and the spec or a pod uses TLS. The operator can recreate the ConfigMap only from the
/// latest spec, and the pod template must have the same TLS settings: it mounts the certificates and names the TLS mode.
fn is_tls_config_lost(desired: &Desired, observed: &Observed) -> bool {
    let involves_tls = |pod: &PodView| pod.tls.is_some() || pod.peers != desired.peers;
    observed.is_config_missing()
        && (desired.tls.is_some() || observed.pods.values().any(involves_tls))
}

/// Whether admission has kept a voter without a pod for `POD_START_TIMEOUT`, for example because of a ResourceQuota.
/// If no pod exists at all, the cause does not matter, because a failing webhook returns no rejection.
fn is_pod_creation_failing(desired: &Desired, observed: &Observed, now: Timestamp) -> bool {
    let is_late = |since| now.duration_since(since) >= POD_START_TIMEOUT;
    let is_missing_voter = |ordinal: &u32| {
        voter_last_seen(desired, observed, *ordinal).is_some_and(is_late)
            && !fence::is_member_fenced_in_config(desired, observed, *ordinal)
    };
    observed.refused_pods.keys().any(is_missing_voter)
        || observed.pods.is_empty() && outage_start(observed).is_some_and(is_late)
}

/// Returns when the voter with this ordinal last responded, or `None` if it responds now or is no known voter.
fn voter_last_seen(desired: &Desired, observed: &Observed, ordinal: u32) -> Option<Timestamp> {
    let voter = observed.voter_status(&desired.identity.member_name(ordinal))?;
    Some(voter.last_seen.as_ref()?.0)
}

/// Whether the pod was not scheduled or did not start in time, which a spec edit might fix. False if the member lost
/// its data, because no spec edit fixes that.
fn is_pod_unable_to_start(pod: &PodView, last_seen: Option<Timestamp>, now: Timestamp) -> bool {
    let problem = pod.not_running_reason.as_deref().unwrap_or_default();
    let is_starting = ["ContainerCreating", "PodInitializing"].contains(&problem);
    // After a node reboot, an old pod reports the same states, so measure from the voter's last response.
    let since = if is_starting && pod.has_run() { last_seen } else { pod.created };
    let timeout = if is_starting { CONTAINER_CREATION_TIMEOUT } else { POD_START_TIMEOUT };
    let is_late = since.is_some_and(|it| now.duration_since(it) >= timeout);
    let has_lost_data = data_loss::last_exit_cause(pod).is_some_and(|cause| cause.is_data_loss());
    !pod.running && is_late && !problem.is_empty() && !has_lost_data
}

/// Whether a voter's pod has run for `POD_START_TIMEOUT` without becoming ready, although the cluster has quorum. This
/// is the typical symptom of a bad spec edit during a rollout.
fn is_stuck_unready(desired: &Desired, observed: &Observed, ordinal: u32, now: Timestamp) -> bool {
    let is_voter = observed.voter_status(&desired.identity.member_name(ordinal)).is_some();
    let is_late = |since| now.duration_since(since) >= POD_START_TIMEOUT;
    let is_as_expected = |(other, pod): (&u32, &PodView)| {
        if *other == ordinal {
            !pod.ready && pod.unready_since.is_none() && pod.started.is_some_and(is_late)
        } else {
            // With a confirmed majority, a lost quorum does not explain an unready pod.
            pod.ready || observed.membership.is_quorum_confirmed()
        }
    };
    is_voter && observed.pods.iter().all(is_as_expected)
}
