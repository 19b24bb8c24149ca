//! Makes the survivor of a quorum recovery commit its whole write-ahead log (WAL) before `force-new-cluster` discards the
//! uncommitted part. An init container does that, so only a new pod may see the flag.
//!
//! Invariant: the survivor's configuration file records the stage, and the stage only moves forward.

use jiff::{SignedDuration, Timestamp};

use crate::{
    agent::protocol::NO_AGENT_IMAGE_MESSAGE,
    api::NextStep,
    observe::{Observed, PodView, WalCommitProgress},
    plan::next_steps::step_to_run,
    resources::member_config::{self, WalCommitStage},
    validate::Desired,
};

/// How long the init container may fail before the recovery continues without it. The kubelet retries several times.
const WAL_COMMIT_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

/// Returns the stage that the survivor's configuration file has. `None` if the recovery has not started.
pub(super) fn current_stage(observed: &Observed) -> Option<WalCommitStage> {
    let mut files = observed.config.iter().flat_map(|it| it.values());
    files
        .find(|it| member_config::forces_new_cluster(it))
        .map(|it| member_config::wal_commit_stage(it))
}

pub(super) fn next_stage(
    desired: &Desired,
    observed: &Observed,
    survivor: u32,
    now: Timestamp,
) -> WalCommitStage {
    let may_skip = desired.version.version_fixing_forced_start().is_none();
    let pod = observed.pods.get(&survivor).filter(|it| !it.terminating);
    let is_overdue =
        |it: &PodView| it.created.is_some_and(|it| now.duration_since(it) >= WAL_COMMIT_TIMEOUT);
    let is_impossible = obstacle(observed, survivor).is_some()
        && (observed.lacks_agent_image || pod.is_some_and(is_overdue));
    let has_old_pod = pod.is_some_and(|it| it.wal_commit.is_none());
    match current_stage(observed) {
        _ if is_impossible && may_skip => WalCommitStage::Skipped,
        None => WalCommitStage::OnHold,
        Some(WalCommitStage::OnHold)
            if !has_old_pod && does_template_commit(observed) == Some(true) =>
        {
            WalCommitStage::Released
        }
        Some(stage) => stage,
    }
}

/// Whether a pod that is created now gets the init container. `None` until the StatefulSet controller has seen its template.
fn does_template_commit(observed: &Observed) -> Option<bool> {
    observed.stateful_set.as_ref().filter(|it| it.up_to_date).map(|it| it.commits_wal)
}

/// Whether the survivor needs a new pod to reach `stage`, and that pod would get the right template and file.
pub(super) fn needs_new_pod(observed: &Observed, pod: &PodView, stage: WalCommitStage) -> bool {
    let is_wanted = stage != WalCommitStage::Skipped;
    let is_unsuitable = match (stage, &pod.wal_commit) {
        (WalCommitStage::OnHold, progress) => progress.is_none(),
        // This saves the kubelet's back-off.
        (WalCommitStage::Released, progress) => *progress == Some(WalCommitProgress::FoundOnHold),
        (WalCommitStage::Skipped, progress) => progress.is_some() && !pod.running,
    };
    is_unsuitable
        && current_stage(observed) == Some(stage)
        && does_template_commit(observed) == Some(is_wanted)
}

fn obstacle(observed: &Observed, survivor: u32) -> Option<&str> {
    match observed.pods.get(&survivor).and_then(|it| it.wal_commit.as_ref()) {
        _ if observed.lacks_agent_image => Some(NO_AGENT_IMAGE_MESSAGE),
        Some(WalCommitProgress::Failed(why)) => Some(why),
        _ => None,
    }
}

/// Describes why the WAL cannot be committed, with the step that lets the recovery continue if it will not by itself.
pub(super) fn describe_obstacle(
    desired: &Desired,
    observed: &Observed,
    survivor: u32,
) -> Option<(String, Option<NextStep>)> {
    let why = obstacle(observed, survivor)?;
    let fixed = desired.version.version_fixing_forced_start();
    let outlook = match fixed {
        Some(fixed) => format!(
            "Without that step, etcd {} can leave the members with different data. Remove the \
             cause, or set spec.version to {fixed} or later",
            desired.version
        ),
        None => "The recovery will continue without that step, and may lose the last writes".into(),
    };
    let message = format!("the member's write-ahead log cannot be committed ({why}). {outlook}");
    Some((message, fixed.map(|it| step_to_run(it.first_sound_patch()))))
}
