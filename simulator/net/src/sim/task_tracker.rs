//! Tracks which simulated host each tokio task runs on, and in which boot (the time from a host's start to its kill).
//!
//! The network uses this to tie each connection to a boot, and to detect tasks that survive the kill. A new task
//! inherits the host and boot of the task that spawned it. The tracking uses tokio's task hooks, so it also covers
//! tasks spawned inside libraries such as hyper and kube.

#![expect(clippy::disallowed_types, reason = "looked up and never iterated, with a fixed hasher")]

use std::{
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::task::Id;

use crate::{HostId, hosts::HostBootId};

/// A hasher that uses a task ID as its own hash, since task IDs are already unique.
#[derive(Default)]
struct TaskIdHasher(u64);

impl Hasher for TaskIdHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = bytes.iter().fold(self.0, |number, byte| number << 8 | u64::from(*byte));
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = number;
    }
}

#[derive(Default)]
struct TaskTrackerState {
    current: Option<HostBootId>,
    tasks: HashMap<Id, HostBootId, BuildHasherDefault<TaskIdHasher>>,
    polls: u64,
}

/// Maps the tasks of one runtime to their hosts. Clones share the same state.
#[derive(Clone, Default)]
pub(super) struct TaskTracker(Arc<Mutex<TaskTrackerState>>);

impl TaskTracker {
    /// Returns the boot (one run of a host) that the current task belongs to, or `None` for a task without a host.
    pub(super) fn host_boot_of_current_task(&self) -> Option<HostBootId> {
        self.0.lock().current
    }

    /// Runs `action`, and records every task that it spawns as belonging to the simulated host identified by `boot`.
    pub(super) fn run_as_host<R>(&self, boot: HostBootId, action: impl FnOnce() -> R) -> R {
        let outer = self.0.lock().current.replace(boot);
        let result = action();
        self.0.lock().current = outer;
        result
    }

    /// Returns one [`HostBootId`] per unfinished task, identifying the host that the task was spawned on. The order is
    /// unspecified.
    pub(super) fn owners_of_live_tasks(&self) -> Vec<HostBootId> {
        self.0.lock().tasks.values().copied().collect()
    }

    /// Counts the tasks on `host` that have not ended, including leaked tasks from before the host was last killed.
    pub(super) fn live_task_count(&self, host: HostId) -> usize {
        self.0.lock().tasks.values().filter(|boot| boot.host == host).count()
    }

    /// Returns the total number of task polls, including tasks that are not on a host.
    pub(super) fn poll_count(&self) -> u64 {
        self.0.lock().polls
    }

    pub(super) fn on_spawn(&self, task: Id) {
        let mut state = self.0.lock();
        if let Some(boot) = state.current {
            state.tasks.insert(task, boot);
        }
    }

    pub(super) fn record_poll_start(&self, task: Id) {
        let mut state = self.0.lock();
        state.current = state.tasks.get(&task).copied();
        state.polls += 1;
    }

    pub(super) fn after_poll(&self) {
        self.0.lock().current = None;
    }

    pub(super) fn on_task_terminated(&self, task: Id) {
        self.0.lock().tasks.remove(&task);
    }
}
