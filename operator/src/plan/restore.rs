//! Plans the bootstrap of a cluster from a backup. A restore pod writes the data to the first member's volume.
//!
//! Invariants: no member starts before its volume holds all of the data. No member starts empty: it is configured like
//! a member that has already run, so it exits with an error if the data is missing.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use super::{InitialCluster, Plan, Seeding, Waiting, bootstrap, first_trouble};
use crate::{
    agent::Done,
    api::RestorePhase,
    desired::RestoreSource,
    legacy,
    observe::{AgentPod, AgentState, ClaimView, Observed},
    quantity,
    resources::{member_config, stateful_set::DISCARDED},
    validate::Desired,
};

/// A step in bootstrapping a cluster from existing data: a backup, or the volumes of an earlier cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Restoring {
    /// Adopt a PVC of an earlier cluster.
    TakeOver {
        /// The ordinal of the member that the PVC belongs to.
        ordinal: u32,
        /// The UID of the PVC.
        claim: String,
    },
    /// Create the restore pod, which writes the backup to the first member's volume.
    Fetch,
    /// Record on the PVC that the restore pod has succeeded.
    Accept {
        /// The UID of the PVC.
        claim: String,
        /// The name of the restored backup.
        backup: String,
    },
    /// Delete a restore pod that has finished or is stuck.
    CleanUp {
        /// The UID of the restore pod.
        pod: String,
    },
}

/// A restore pod that has not started within this time is reported as a fault.
pub(super) const STARTS_WITHIN: SignedDuration = SignedDuration::from_mins(1);

/// A restore pod that has not started within this time is recreated, so that it picks up any spec changes.
const STUCK_AFTER: SignedDuration = SignedDuration::from_mins(5);

/// The disk space that a data directory needs besides its database: two 64 MB WAL files, one of them preallocated.
const LOG: i128 = 128 << 20;

/// The minimum delay between restore attempts. The delay grows with the elapsed time, up to `MAX_RETRY_DELAY`.
const PAUSE: SignedDuration = SignedDuration::from_secs(10);
const PAUSE_AT_MOST: SignedDuration = SignedDuration::from_mins(5);

/// Plans the restore onto the first member's volume, then records the cluster ID. The member then starts like a seeded
/// one.
pub(super) fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let view = observed.restore.as_ref();
    let pod = view.and_then(|view| view.pod.as_ref());
    if let Some(record) = record(desired, observed) {
        return record;
    }
    if let Some(earlier) = bootstrap::beside(desired, observed) {
        return Plan::wait(earlier);
    }
    let Some(view) = view else {
        return Plan::default();
    };
    let refused = match &view.source {
        Ok(source) => lacks_room(desired, observed, source),
        Err(why) => Some(why.clone()),
    };
    if refused.is_some() {
        return waiting(None, refused, true);
    }
    let runs = observed.stateful_set.as_ref().map_or(0, |set| set.replicas);
    if runs > 0 || !observed.pods.is_empty() {
        // The StatefulSet was scaled by hand, and its pod holds the volume.
        return Plan { replicas: Some(0), ..waiting(None, None, false) };
    }
    match pod {
        None => again(Some(Restoring::Fetch), observed),
        Some(pod) => follow(pod, observed, now),
    }
}

/// Records the ID of a new cluster once its PVC has the restored data. No member exists before that, so a volume that is lost
/// while the operator is down is reported as lost, and the backup is not restored over writes that clients have seen.
fn record(desired: &Desired, observed: &Observed) -> Option<Plan> {
    let backup = bootstrap::restored(observed).filter(|it| *it != DISCARDED)?;
    let claim = observed.claims.get(&0)?;
    // Only the restore pod shows that the data directory fits the current peer URL. An earlier release deleted it first.
    let is_confirmed = observed.config.is_some()
        || !claim.terminating
            && observed.restore.as_ref().is_none_or(|view| {
                view.pod.as_ref().is_some_and(|it| matches!(it.state, AgentState::Succeeded { .. }))
            });
    let cluster = InitialCluster::restored(&desired.identity, backup);
    is_confirmed.then(|| Plan {
        seeding: Some(Seeding::Record { cluster, volumes: [(0, claim.uid.clone())].into() }),
        ..Plan::wait(Waiting::FirstMembers { answering: 0, wanted: 1, trouble: None })
    })
}

/// Returns a plan that waits for the next restore attempt and keeps reporting the previous attempt's error.
pub(super) fn again(step: Option<Restoring>, observed: &Observed) -> Plan {
    let trouble = match &observed.status.restore {
        Some(restore) => {
            restore.message.clone().filter(|_| restore.phase == RestorePhase::Restoring)
        }
        None => legacy::restore_failure(&observed.status),
    };
    let lasts = trouble.is_some();
    waiting(step, trouble, lasts)
}

/// Returns an error message if the backup exceeds the database quota or does not fit on the first member's volume.
pub(super) fn lacks_room(
    desired: &Desired,
    observed: &Observed,
    source: &RestoreSource,
) -> Option<String> {
    let claim = observed.claims.get(&0);
    let has = claim.and_then(|claim| claim.capacity.as_ref().or(claim.requested.as_ref()));
    let has = has.unwrap_or(&desired.storage_size);
    if let Some(size) = source.size.filter(|size| *size >= desired.options.quota()) {
        return Some(format!(
            "the backup needs {} MiB but the database quota is {} MiB: {}",
            size >> 20,
            desired.options.quota() >> 20,
            desired.defaults.larger_quota()
        ));
    }
    // An in-place restore keeps the replaced data on the volume, along with the data from an earlier in-place restore
    // that had no backup. Leftover data that was backed up is deleted first.
    let earlier = observed.status.members.iter().filter_map(|it| it.db_size);
    let earlier = earlier.max().filter(|_| source.replaces.is_some());
    let made_room = claim.and_then(|it| it.replaces.as_ref());
    let is_left = made_room.is_some() && made_room != source.replaces.as_ref();
    let copies = 1 + i128::from(is_left && source.backed_up.is_none());
    let earlier = i128::from(earlier.unwrap_or_default()) * copies;
    let needed = i128::from(source.size?) + earlier + LOG;
    (quantity::units(has)? < needed).then(|| {
        let mebibytes = (needed + (1 << 20) - 1) >> 20;
        format!(
            "the backup needs {mebibytes}Mi but the first member's volume has only {}: set \
             spec.storage.size to {mebibytes}Mi or more",
            has.0
        )
    })
}

pub(super) fn follow(pod: &AgentPod, observed: &Observed, now: Timestamp) -> Plan {
    if pod.terminating {
        return leaving(pod, now).unwrap_or_else(|| again(None, observed));
    }
    match &pod.state {
        AgentState::Running { trouble } => {
            let age = pod.created.map(|created| now.duration_since(created));
            let is_old = age.is_some_and(|age| age >= STARTS_WITHIN);
            if trouble.is_none() && !is_old {
                return again(None, observed);
            }
            let lasts = trouble.is_some() && is_old;
            let is_stuck = lasts && age.is_some_and(|age| age >= STUCK_AFTER);
            let step = is_stuck.then(|| Restoring::CleanUp { pod: pod.uid.clone() });
            waiting(step, trouble.clone(), lasts)
        }
        AgentState::Succeeded { message } => {
            let done = serde_json::from_str::<Done>(message);
            let backup = done.map_or_else(|_| "unnamed".to_owned(), |it| it.backup.name);
            let claim = observed.claims.get(&0).filter(|it| !it.terminating);
            let source = observed.restore.as_ref().and_then(|it| it.source.as_ref().ok());
            let replaces = source.and_then(|source| source.replaces.as_ref());
            match claim.filter(|claim| !has(claim, &backup, replaces)) {
                Some(claim) => waiting(
                    Some(Restoring::Accept { claim: claim.uid.clone(), backup }),
                    None,
                    false,
                ),
                None => tidy(pod, now),
            }
        }
        AgentState::Failed { message, finished } => {
            let pause = pause(observed, *finished);
            let is_over = finished.is_none_or(|it| now.duration_since(it) >= pause);
            let step = is_over.then(|| Restoring::CleanUp { pod: pod.uid.clone() });
            waiting(step, Some(message.clone()), true)
        }
    }
}

/// Whether the PVC is marked as holding `backup`, restored in place of the cluster that `replaces` identifies.
pub(super) fn has(claim: &ClaimView, backup: &String, replaces: Option<&String>) -> bool {
    claim.restored.as_ref() == Some(backup) && claim.replaces.as_ref() == replaces
}

fn pause(observed: &Observed, finished: Option<Timestamp>) -> SignedDuration {
    let began = observed.claims.get(&0).and_then(|claim| claim.created);
    let took = finished.zip(began).map(|(end, began)| end.duration_since(began));
    (took.unwrap_or_default() / 4).clamp(PAUSE, PAUSE_AT_MOST)
}

/// A pod that is still terminating this long after its grace period is on an unreachable node.
const ENDS_WITHIN: SignedDuration = SignedDuration::from_secs(30);

/// Returns a plan that reports a restore pod stuck terminating on an unreachable node. It blocks the volume until it is
/// gone.
fn leaving(pod: &AgentPod, now: Timestamp) -> Option<Plan> {
    let late = now.duration_since(pod.gone_by?) >= ENDS_WITHIN;
    let node = pod.node.as_ref().filter(|_| late)?;
    let trouble = format!(
        "pod {} is stuck terminating on unreachable node {node}: bring the node back, or delete \
         the Node object if it is permanently shut down",
        pod.name
    );
    Some(waiting(None, Some(trouble), true))
}

pub(super) fn tidy(pod: &AgentPod, now: Timestamp) -> Plan {
    if let Some(waiting) = leaving(pod, now) {
        return waiting;
    }
    let step = (!pod.terminating).then(|| Restoring::CleanUp { pod: pod.uid.clone() });
    waiting(step, None, false)
}

/// Returns the cluster ID and member ID for the restored data on the first member's volume.
pub(super) fn ids(desired: &Desired, observed: &Observed) -> Option<(u64, u64)> {
    let claim = observed.claims.get(&0).filter(|it| !it.terminating)?;
    let (backup, replaces) = (claim.restored.as_ref()?, claim.replaces.as_ref());
    Some(desired.identity.restored_ids(backup, replaces))
}

/// Returns the plan that starts the first member on the restored data.
pub(super) fn start(desired: &Desired, observed: &Observed) -> Plan {
    let first = desired.identity.bootstrap_member_id(0);
    let id = ids(desired, observed).map_or(first, |(_, member)| member);
    let answering = observed.reports.values().filter(|it| it.is_ok()).count();
    Plan {
        config: Some(member_config::files(desired, &[(0, id)].into(), &BTreeSet::from([0]))),
        replicas: Some(1),
        protected_voters: 1,
        waiting: Some(Waiting::FirstMembers {
            answering,
            wanted: 1,
            trouble: first_trouble(desired, observed),
        }),
        ..Plan::default()
    }
}

pub(super) fn waiting(step: Option<Restoring>, trouble: Option<String>, fault: bool) -> Plan {
    let restore_failure = trouble.clone().filter(|_| fault);
    Plan { restoring: step, restore_failure, ..Plan::wait(Waiting::Restoring { trouble, fault }) }
}
