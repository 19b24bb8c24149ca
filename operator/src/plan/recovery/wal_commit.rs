//! Makes the survivor of a quorum recovery commit its whole write-ahead log (WAL) before `force-new-cluster` discards the
//! uncommitted part. An init container does that, so only a pod in which it has yet to run may see the flag.
//!
//! Invariants: the survivor's configuration file records the progress. An etcd release that can drop applied entries
//! never starts with the flag without this step.

use jiff::{SignedDuration, Timestamp};

use crate::{
    agent::protocol::NO_AGENT_IMAGE_MESSAGE,
    api::{NextStep, version::EtcdVersion},
    observe::{Observed, PodView, StatefulSetView, WalCommitProgress},
    resources::member_config::{self, WalCommit, WalCommitStage},
    validate::{Desired, version_from_image},
};

/// How long the step may fail before the recovery continues without it. The kubelet retries several times.
const WAL_COMMIT_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// Returns the progress in the survivor's configuration file. `None` if the recovery has not started.
fn recorded_progress(observed: &Observed) -> Option<WalCommit> {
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
    let is_hopeless = observed.lacks_agent_image
        || failing_since.is_some_and(|it| now.duration_since(it) >= WAL_COMMIT_TIMEOUT);
    let may_skip = unsafe_version(desired, observed, survivor).is_none();
    let pod = observed.pods.get(&survivor).filter(|it| !it.terminating);
    let stage = match recorded.map(|it| it.stage) {
        _ if is_hopeless && may_skip => Skipped,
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

/// Returns the version that the survivor's pod or its successor runs, if that must not skip the step.
fn unsafe_version(desired: &Desired, observed: &Observed, survivor: u32) -> Option<EtcdVersion> {
    let of_pod = observed.pods.get(&survivor).and_then(|it| version_from_image(it.image.as_ref()?));
    let of_template = observed.stateful_set.as_ref().and_then(template_version);
    [of_pod, of_template, Some(desired.version)].into_iter().flatten().find(has_forced_start_bug)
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

/// Describes why the WAL cannot be committed, with the step that lets the recovery continue if it will not by itself.
pub(super) fn describe_obstacle(
    desired: &Desired,
    observed: &Observed,
    survivor: u32,
) -> Option<(String, Option<NextStep>)> {
    let why = obstacle(observed, survivor)?;
    let sound = desired.version.first_sound_patch();
    let must_wait = has_forced_start_bug(&desired.version);
    let outlook = match must_wait {
        true => format!(
            "Without that step, etcd {} can leave the members with different data. Remove the \
             cause, or set spec.version to {sound}",
            desired.version
        ),
        false => {
            "The recovery will continue without that step, and may lose the last writes".into()
        }
    };
    let message = format!("the member's write-ahead log cannot be committed ({why}). {outlook}");
    Some((message, must_wait.then(|| NextStep::to_run(sound))))
}
