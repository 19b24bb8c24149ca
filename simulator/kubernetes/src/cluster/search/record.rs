//! The record of one trial, for the comparison and the report.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter::successors,
    sync::Arc,
};

use tokio::time::Instant;

use super::{fault::PlannedFault, snapshot::Snapshot};
use crate::{api::CreateDeleteCounts, cluster::ApiRequest};

/// The outcome of a trial.
pub struct RunRecord {
    /// The steps that have settled. Step 0 is the controller's start.
    pub steps: BTreeMap<usize, Arc<StepRecord>>,
    /// The step in which the trial ended early, and why.
    pub failure: Option<(usize, RunFailure)>,
    pub has_fault_occurred: bool,
    /// The write that the fault hit, and its position among all writes of the run, from 1.
    pub(crate) faulted_write: Option<(usize, ApiRequest)>,
    /// The controller's last writes and failed requests, and those around the fault.
    pub last_requests: Vec<String>,
    /// The requests and features that the simulator does not model.
    pub not_modelled: BTreeSet<String>,
    /// The requests for resources that the cluster does not have.
    pub unknown_resources: BTreeSet<String>,
    /// The requests that RBAC denied.
    pub denied: BTreeSet<String>,
    /// Whether RBAC denied more than writes of Events, which no check reads.
    pub lacks_permission: bool,
    /// The kinds that the cluster has served.
    pub kinds: BTreeSet<String>,
}

impl RunRecord {
    /// The steps before this one are runs without a fault.
    #[must_use]
    pub fn first_disturbed_step(&self, fault: Option<&PlannedFault>) -> usize {
        match fault {
            Some(fault) if self.has_fault_occurred => fault.last_step(),
            // A race may be the reason that the controller has not made the write.
            None | Some(PlannedFault::AtWrite(..)) => usize::MAX,
            Some(fault) => fault.first_step(),
        }
    }
}

/// The reason that a trial ended early.
#[derive(Clone, Debug)]
pub enum RunFailure {
    /// The controller kept writing, or kept repeating a write that fails.
    NeverSettled {
        last_writes: Vec<String>,
    },
    /// The controller sent requests without a pause.
    Loop {
        last_writes: Vec<String>,
    },
    /// The controller ended in a way that counts as a failure.
    Exited {
        message: String,
    },
    /// The controller ended again and again.
    KeepsExiting {
        message: String,
    },
    StepFailed(StepError),
    StepTimedOut,
    InvariantViolated {
        invariant: String,
    },
    InvariantUnusable {
        invariant: String,
        why: String,
    },
}

/// The reason that a step could not be applied.
#[derive(Clone, Debug)]
pub struct StepError {
    pub message: String,
    /// Whether the API server or a webhook judged the object invalid, as opposed to being unavailable.
    pub is_invalid: bool,
}

/// The requests of the controller in one step.
#[derive(Clone, Default)]
pub(super) struct StepLog {
    /// The requests that changed an object or ran a command.
    pub(super) writes: Vec<ApiRequest>,
    pub(super) commands: BTreeSet<String>,
    /// The keys of the objects that it has deleted in this step or earlier.
    pub(super) deleted: BTreeSet<String>,
    /// The resources that it has watched in this step or earlier.
    pub(super) watched: BTreeSet<String>,
    /// Whether it has listed with `resourceVersion=0`, which a lagging API server may answer.
    pub(super) accepts_stale_lists: bool,
}

/// A step after it has settled.
pub struct StepRecord {
    pub(super) state: Snapshot,
    pub(super) log: StepLog,
    pub(super) changed_resources: BTreeSet<String>,
    /// The resources that changed before the controller's first write.
    pub(super) edited_resources: BTreeSet<String>,
    /// How often the objects were created and deleted in this step, by their key in a snapshot.
    pub(super) churn: BTreeMap<String, CreateDeleteCounts>,
    pub(super) previous: Option<Arc<StepRecord>>,
    pub(super) times: StepTimes,
    /// The objects that the controller has created since its start settled, and those that are stuck in deletion.
    pub remaining_objects: BTreeSet<String>,
    pub last_requests: Vec<String>,
}

pub(super) struct StepTimes {
    pub(super) start: Instant,
    pub(super) last_change: Instant,
    pub(super) end: Instant,
}

impl StepRecord {
    /// Returns this step and the earlier ones, latest first.
    pub(super) fn history(&self) -> impl Iterator<Item = &Self> {
        successors(Some(self), |it| it.previous.as_deref())
    }

    #[must_use]
    pub fn write_count(&self) -> usize {
        self.log.writes.len()
    }
}
