//! Logs a controller's writes during one run of a `RestartCheck`, and kills the controller after its Nth write.

use std::{
    collections::BTreeSet,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use tokio::sync::watch;

use super::{RestartFailure, state};
use crate::{
    api::{ApiResponse, ObjectChange},
    cluster::ApiRequest,
    object::Meta,
};

/// The number of recent writes that [`RestartFailure::NeverSettled`] lists.
const MAX_WRITES_SHOWN_IN_ERROR: usize = 5;

#[derive(Default)]
struct ControllerWriteLogState {
    writes: Vec<ApiRequest>,
    /// The successful and failed writes, with their HTTP codes. Failed writes are included because a controller that
    /// keeps retrying has not finished its work.
    attempts: Vec<String>,
    /// The names that the API server generated (`generateName`) for objects that the controller wrote. Their random
    /// suffixes must be masked even after the objects are deleted, because a status may still mention them.
    generated_names: BTreeSet<String>,
    /// The requests for a resource or feature that the cluster does not serve.
    unserved: BTreeSet<String>,
    kill_after: Option<usize>,
    kills: u32,
}

/// The log of a controller's writes in one test run, across its restarts. Clones share the same log.
#[derive(Clone)]
pub(super) struct ControllerWriteLog(watch::Sender<ControllerWriteLogState>);

impl ControllerWriteLog {
    /// Creates an empty log, and sets the write after which the controller is killed. `Some(1)` means the first write.
    /// With `None`, the controller is never killed.
    pub(super) fn killing_after(kill_after: Option<usize>) -> Self {
        Self(watch::Sender::new(ControllerWriteLogState { kill_after, ..Default::default() }))
    }

    pub(super) fn new_controller_process(&self) -> ControllerProcess {
        ControllerProcess { log: self.clone(), earlier_kills: self.0.borrow().kills }
    }

    pub(super) fn write_count(&self) -> usize {
        self.0.borrow().writes.len()
    }

    pub(super) fn attempted_write_count(&self) -> usize {
        self.0.borrow().attempts.len()
    }

    /// Returns the last write before the controller was killed, as (1-based write number, request).
    pub(super) fn last_write_before_kill(&self) -> Option<(usize, Box<ApiRequest>)> {
        let record = self.0.borrow();
        let number = record.kill_after?;
        Some((number, Box::new(record.writes.get(number - 1)?.clone())))
    }

    pub(super) fn generated_object_names(&self) -> BTreeSet<String> {
        self.0.borrow().generated_names.clone()
    }

    pub(super) fn unsupported_requests(&self) -> BTreeSet<String> {
        self.0.borrow().unserved.clone()
    }

    pub(super) fn never_settled_error(&self) -> RestartFailure {
        let writes = &self.0.borrow().attempts;
        let last_writes = writes[writes.len().saturating_sub(MAX_WRITES_SHOWN_IN_ERROR)..].to_vec();
        RestartFailure::NeverSettled { last_writes }
    }

    pub(super) async fn wait_until_write_attempts_exceed(&self, count: usize) {
        self.wait_for(|record| record.attempts.len() > count).await;
    }

    async fn wait_for(&self, condition: impl Fn(&ControllerWriteLogState) -> bool) {
        // This cannot fail, because `self` is a sender.
        let _ = self.0.subscribe().wait_for(condition).await;
    }
}

/// One run of the controller, from its start until it is killed.
#[derive(Clone)]
pub(in crate::cluster) struct ControllerProcess {
    log: ControllerWriteLog,
    earlier_kills: u32,
}

impl ControllerProcess {
    pub(in crate::cluster) fn is_killed(&self) -> bool {
        self.log.0.borrow().kills > self.earlier_kills
    }

    pub(super) async fn wait_until_killed(&self) {
        self.log.wait_for(|record| record.kills > self.earlier_kills).await;
    }

    /// Wraps a watch stream so that it hangs forever once the controller is killed.
    pub(in crate::cluster) fn stall_watch_when_killed(
        self,
        mut events: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Bytes> {
        // A killed process never wakes up, so it needs no waker.
        let poll = move |context: &mut Context<'_>| {
            if self.is_killed() { Poll::Pending } else { events.poll_next_unpin(context) }
        };
        stream::poll_fn(poll).boxed()
    }

    /// Records a request from the controller under test if it changed an object, was a failed write, or is unsupported
    /// by the simulator. Changes to Events and Leases are ignored.
    ///
    /// Kills the controller once the number of successful writes reaches `kill_after`.
    pub(in crate::cluster) fn record_request(
        &self,
        call: &ApiRequest,
        response: &ApiResponse,
        changes: &[ObjectChange],
    ) {
        let attempt = || format!("{call} → {}", response.code());
        if let ApiResponse::Reply(reply) = response
            && reply.code >= 400
        {
            let status = reply.json_body();
            let is_named = !status.text("/details/name").is_empty();
            if reply.code == 501 || (reply.code == 404 && !is_named) {
                self.log.0.send_modify(|record| record.unserved.extend([attempt()]));
            }
            // A settled controller may get and ignore these two errors in every reconcile.
            let is_harmless = status["reason"] == "AlreadyExists"
                || (reply.code == 404
                    && call.name.as_deref() == status["details"]["name"].as_str());
            if call.verb.is_write() && !is_harmless {
                self.log.0.send_modify(|record| record.attempts.push(attempt()));
            }
        }
        let mut resources = changes.iter().map(ObjectChange::resource_id);
        if !resources.any(state::is_resource_compared_between_runs) {
            return;
        }
        self.log.0.send_modify(|record| {
            let names =
                changes.iter().filter_map(|change| state::name_if_generated(&change.object));
            record.generated_names.extend(names);
            record.writes.push(call.clone());
            record.attempts.push(attempt());
            if record.kill_after == Some(record.writes.len()) {
                record.kills += 1;
            }
        });
    }
}
