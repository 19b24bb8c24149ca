//! Lets an init container force the new cluster in the survivor's write-ahead log (WAL). Unlike `force-new-cluster`, that
//! keeps the uncommitted entries, and is not repeated when etcd restarts. Only a pod in which the container has yet to run
//! may see the released configuration file.
//!
//! Invariants: that file records the progress. The recovery falls back to the flag only if the user approves that, and
//! never on an etcd release that can drop applied entries.

use jiff::{SignedDuration, Timestamp};

use super::{
    advice::{RecoveryAdvice, advice_for_wal_behind_database},
    approval::{SKIP_WAL_COMMIT_SUFFIX, next_recovery_approval_value},
};
use crate::{
    agent::protocol::NO_AGENT_IMAGE_MESSAGE,
    api::{Need, NextStep, StepLoss, version::EtcdVersion},
    cluster::identity::RECOVER_QUORUM_ANNOTATION,
    observe::{Observed, PodView, StatefulSetView, WalCommitProgress},
    plan::Approval,
    resources::{
        member_config::{self, WalCommit, WalCommitStage},
        wal_commit::COMMIT_WAL_CONTAINER,
    },
    validate::{Desired, version_from_image},
};

/// How long the step may fail before the status offers to continue without it. The kubelet retries several times.
const WAL_COMMIT_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// Returns the progress in the survivor's configuration file. `None` if the recovery has not started.
pub(super) fn recorded_progress(observed: &Observed) -> Option<WalCommit> {
    let mut files = observed.config.iter().flat_map(|it| it.values());
    let file = files.find(|it| member_config::forces_new_cluster(it))?;
    Some(member_config::wal_commit_in_config(file))
}

pub(super) fn next_progress(
    desired: &Desired,
    observed: &Observed,
    survivor: u32,
    now: Timestamp,
) -> WalCommit {
    use WalCommitStage::{OnHold, Released, Skipped};
    let recorded = recorded_progress(observed);
    let failing_since = obstacle(observed, survivor)
        .map(|_| recorded.and_then(|it| it.failing_since).unwrap_or(now));
    // Without an image, the advice that the user has approved names this loss already.
    let was_announced =
        observed.lacks_agent_image && recorded.is_none_or(|it| it.stage != Released);
    let is_approved = was_announced
        || failing_since.is_some()
            && approval_to_skip(observed)
                .is_some_and(|it| desired.recovery_token == Some(it.value));
    let may_skip = can_skip_safely(desired, observed, survivor);
    let pod = observed.pods.get(&survivor).filter(|it| !it.terminating);
    let stage = match recorded.map(|it| it.stage) {
        _ if is_approved && may_skip => Skipped,
        Some(Skipped) if may_skip => Skipped,
        Some(Released) => Released,
        Some(OnHold) if pod.is_some_and(will_commit_wal) => Released,
        _ => OnHold,
    };
    WalCommit { stage, failing_since }
}

/// The kubelet does not run an init container again when it restarts etcd.
fn will_commit_wal(pod: &PodView) -> bool {
    pod.wal_commit_image.is_some() && pod.wal_commit != WalCommitProgress::Succeeded
}

fn has_forced_start_bug(version: &EtcdVersion) -> bool {
    version.version_fixing_forced_start().is_some()
}

fn approval_to_skip(observed: &Observed) -> Option<Approval> {
    let value = next_recovery_approval_value(&observed.status)? + SKIP_WAL_COMMIT_SUFFIX;
    Some(Approval { annotation: RECOVER_QUORUM_ANNOTATION, value })
}

/// Whether the survivor's pod and its successor run a version on which the flag keeps the members' data equal.
fn can_skip_safely(desired: &Desired, observed: &Observed, survivor: u32) -> bool {
    let of_pod = observed.pods.get(&survivor).and_then(|it| version_from_image(it.image.as_ref()?));
    let of_template = observed.stateful_set.as_ref().and_then(template_version);
    ![of_pod, of_template, Some(desired.version)].iter().flatten().any(has_forced_start_bug)
}

fn template_version(set: &StatefulSetView) -> Option<EtcdVersion> {
    version_from_image(set.image.as_ref()?)
}

/// Whether a recovery is stuck until the patch release in the spec enters the pod template.
pub(in crate::plan) fn awaits_patch_release(desired: &Desired, observed: &Observed) -> bool {
    let applied = observed.stateful_set.as_ref().and_then(template_version);
    recorded_progress(observed).is_some_and(|it| it.failing_since.is_some())
        && applied.is_some_and(|it| has_forced_start_bug(&it) && it.minor == desired.version.minor)
        && !has_forced_start_bug(&desired.version)
}

/// Whether the survivor needs a new pod to get through `stage`, and that pod would get the right template and file.
pub(super) fn needs_new_pod(observed: &Observed, pod: &PodView, stage: WalCommitStage) -> bool {
    let Some(set) = observed.stateful_set.as_ref().filter(|it| it.up_to_date) else { return false };
    let is_unsafe = |it: Option<EtcdVersion>| it.as_ref().is_some_and(has_forced_start_bug);
    let is_upgraded = is_unsafe(pod.image.as_deref().and_then(version_from_image))
        && !is_unsafe(template_version(set));
    let has_other_container = pod.wal_commit_image != set.wal_commit_image;
    let is_unsuitable = match (stage, &pod.wal_commit) {
        (WalCommitStage::OnHold, _) => {
            is_upgraded || (set.wal_commit_image.is_some() && !will_commit_wal(pod))
        }
        // This saves the kubelet's back-off.
        (WalCommitStage::Released, WalCommitProgress::FoundOnHold) => true,
        (WalCommitStage::Released, WalCommitProgress::Failed(_)) => {
            is_upgraded || has_other_container
        }
        (WalCommitStage::Released, _) => false,
        (WalCommitStage::Skipped, _) => {
            set.wal_commit_image.is_none() && has_other_container && !pod.running
        }
    };
    is_unsuitable && recorded_progress(observed).is_some_and(|it| it.stage == stage)
}

fn obstacle(observed: &Observed, survivor: u32) -> Option<&str> {
    let is_on_hold =
        recorded_progress(observed).is_some_and(|it| it.stage == WalCommitStage::OnHold);
    let lacks_container =
        observed.stateful_set.as_ref().is_some_and(|it| it.wal_commit_image.is_none());
    match observed.pods.get(&survivor).map(|it| &it.wal_commit) {
        _ if observed.lacks_agent_image => Some(NO_AGENT_IMAGE_MESSAGE),
        _ if is_on_hold && lacks_container => Some("the StatefulSet lacks the init container"),
        Some(WalCommitProgress::Failed(why)) => Some(why),
        _ => observed.refused_pods.get(&survivor).map(String::as_str),
    }
}

/// Describes why the WAL cannot be committed, and how the user can let the recovery continue.
pub(super) fn advice_for_obstacle(
    desired: &Desired,
    observed: &Observed,
    (survivor, id): (u32, u64),
    progress: WalCommit,
    now: Timestamp,
) -> Option<RecoveryAdvice> {
    let pod = observed.pods.get(&survivor);
    if pod.is_some_and(|it| it.wal_commit == WalCommitProgress::BehindDatabase) {
        return Some(advice_for_wal_behind_database(&desired.identity, (survivor, id)));
    }
    let why = obstacle(observed, survivor).filter(|_| progress.stage != WalCommitStage::Skipped)?;
    let message = format!("the member's write-ahead log cannot be committed ({why})");
    let is_overdue = now.duration_since(progress.failing_since?) >= WAL_COMMIT_TIMEOUT;
    let may_skip = is_overdue && can_skip_safely(desired, observed, survivor);
    let (version, sound) = (desired.version, desired.version.first_sound_patch());
    Some(match approval_to_skip(observed).filter(|_| may_skip) {
        Some(skip) => RecoveryAdvice {
            message: format!(
                "{message}. The recovery waits until init container {COMMIT_WAL_CONTAINER} can \
                 run. To recover without it, which may lose the member's last writes, run {}",
                skip.kubectl_command(&desired.identity)
            ),
            options: vec![
                NextStep::harmless("let the init container run", Need::Diagnosis.action()),
                NextStep::new("recover without it", StepLoss::RecentWrites, [skip.action()]),
            ],
            approvals: vec![skip],
        },
        None if has_forced_start_bug(&version) => RecoveryAdvice {
            message: format!(
                "{message}. Without that step, etcd {version} can leave the members with different \
                 data. Remove the cause, or set spec.version to {sound}"
            ),
            options: vec![NextStep::to_run(sound)],
            approvals: Vec::new(),
        },
        None => RecoveryAdvice { message, ..RecoveryAdvice::default() },
    })
}
