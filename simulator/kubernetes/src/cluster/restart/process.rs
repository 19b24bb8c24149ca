//! Records a controller's writes in one run of a restart check, and kills it after the chosen one.

use std::collections::BTreeSet;

use tokio::sync::watch;

use super::{RestartFailure, state};
use crate::{api::ObjectChange, cluster::ApiRequest};

/// How many writes the error about a controller that never settles shows.
const SHOWN_WRITES: usize = 5;

#[derive(Default)]
struct Record {
    writes: Vec<ApiRequest>,
    /// The writes and the invalid attempts to write, with their HTTP codes. Both mean that there is work left.
    attempts: Vec<String>,
    /// The generated names of the objects written. A status can mention one after the object is gone.
    generated_names: BTreeSet<String>,
    kill_after: Option<usize>,
    kills: u32,
}

/// The writes of all processes of the controller in one run. Clones share them.
#[derive(Clone)]
pub(super) struct WriteLog(watch::Sender<Record>);

impl WriteLog {
    /// Creates a log that kills the controller after the write with this number, counted from 1.
    pub(super) fn killing_after(number: Option<usize>) -> Self {
        Self(watch::Sender::new(Record { kill_after: number, ..Record::default() }))
    }

    pub(super) fn start_process(&self) -> Process {
        Process { log: self.clone(), earlier_kills: self.0.borrow().kills }
    }

    pub(super) fn write_count(&self) -> usize {
        self.0.borrow().writes.len()
    }

    pub(super) fn attempt_count(&self) -> usize {
        self.0.borrow().attempts.len()
    }

    /// Returns the write after which the controller was killed, and its number.
    pub(super) fn fatal_write(&self) -> Option<(usize, Box<ApiRequest>)> {
        let record = self.0.borrow();
        let number = record.kill_after?;
        Some((number, Box::new(record.writes.get(number - 1)?.clone())))
    }

    pub(super) fn generated_names(&self) -> BTreeSet<String> {
        self.0.borrow().generated_names.clone()
    }

    pub(super) fn never_settled(&self) -> RestartFailure {
        let writes = &self.0.borrow().attempts;
        let last_writes = writes[writes.len().saturating_sub(SHOWN_WRITES)..].to_vec();
        RestartFailure::NeverSettled { last_writes }
    }

    pub(super) async fn wait_for_more_attempts_than(&self, count: usize) {
        self.wait_for(|record| record.attempts.len() > count).await;
    }

    async fn wait_for(&self, condition: impl Fn(&Record) -> bool) {
        // This cannot fail, because `self` is a sender.
        let _ = self.0.subscribe().wait_for(condition).await;
    }
}

/// One run of the controller, from its start until it is killed.
#[derive(Clone)]
pub(in crate::cluster) struct Process {
    log: WriteLog,
    earlier_kills: u32,
}

impl Process {
    pub(in crate::cluster) fn is_killed(&self) -> bool {
        self.log.0.borrow().kills > self.earlier_kills
    }

    pub(super) async fn wait_until_killed(&self) {
        self.log.wait_for(|record| record.kills > self.earlier_kills).await;
    }

    /// Records `call` as a write if it changed a compared object, which may kill the process.
    pub(in crate::cluster) fn record_request(
        &self,
        call: &ApiRequest,
        code: u16,
        changes: &[ObjectChange],
    ) {
        let attempt = || format!("{call} → {code}");
        // Not 404 or 409, which a settled controller may get and ignore in every reconcile.
        if call.verb.is_write() && [400, 422].contains(&code) {
            self.log.0.send_modify(|record| record.attempts.push(attempt()));
        }
        if !changes.iter().any(|change| state::is_compared(change.resource_id())) {
            return;
        }
        self.log.0.send_modify(|record| {
            let names = changes.iter().filter_map(|change| state::generated_name(&change.object));
            record.generated_names.extend(names);
            record.writes.push(call.clone());
            record.attempts.push(attempt());
            if record.kill_after == Some(record.writes.len()) {
                record.kills += 1;
            }
        });
    }
}
