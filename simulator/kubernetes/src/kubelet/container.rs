//! Tracks one container of a pod across restarts: its actual state, reported state and probes.
//!
//! Invariants: at most one run is active at a time. The reported state lags behind the actual state until the next
//! relist.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    backoff::Backoff,
    container_status::{Cause, ContainerView, Ended, Shown},
    probe::{Probe, Purpose, Settings, Target, Unusable},
};
use crate::{controllers::object::Meta, runtime::ContainerId};

/// The actual state of a container, which the kubelet may not have observed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The container has never run.
    Fresh,
    Running {
        id: ContainerId,
        since: Timestamp,
    },
    Exited(Ended),
}

/// The reason a container cannot start, reported in its `waiting` state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Blocked {
    pub(super) reason: String,
    pub(super) message: String,
}

/// The kubelet's state for one container.
#[derive(Debug)]
pub(super) struct ContainerWorker {
    pub(super) name: String,
    pub(super) state: State,
    pub(super) restarts: u32,
    /// The time at which the container is scheduled to start.
    pub(super) start_at: Option<Timestamp>,
    /// The time at which the container is killed if it has not stopped.
    pub(super) kill_at: Option<Timestamp>,
    /// Whether the container has been sent SIGTERM.
    pub(super) stopping: bool,
    pub(super) blocked: Option<Blocked>,
    pub(super) crash: Backoff,
    pub(super) pull: Backoff,
    /// The image and time of the last failed pull. The pull back-off applies only to that image.
    pub(super) pull_failed: Option<(String, Timestamp)>,
    /// The earliest time to retry a failed start. `None` for a container that can never run.
    pub(super) retry_at: Option<Timestamp>,
    pub(super) probes: Vec<Probe>,
    last: Option<Ended>,
    shown: ContainerView,
}

impl ContainerWorker {
    pub(super) fn new(container: &Value, now: Timestamp) -> Result<Self, Unusable> {
        let mut probes = Vec::new();
        for purpose in [Purpose::Startup, Purpose::Liveness, Purpose::Readiness] {
            let settings = Settings::of(container, purpose)?;
            probes.extend(settings.map(|settings| Probe::new(purpose, settings, now)));
        }
        Ok(Self {
            name: container.text("/name").to_owned(),
            state: State::Fresh,
            restarts: 0,
            start_at: None,
            kill_at: None,
            stopping: false,
            blocked: None,
            crash: Backoff::default(),
            pull: Backoff::default(),
            pull_failed: None,
            retry_at: None,
            probes,
            last: None,
            shown: creating(),
        })
    }

    /// Creates a worker for a container that can never run because its probe is unusable.
    pub(super) fn blocked(container: &Value, why: &Unusable) -> Self {
        let name = container.text("/name").to_owned();
        let blocked =
            Blocked { reason: "CreateContainerConfigError".to_owned(), message: why.to_string() };
        Self {
            name,
            state: State::Fresh,
            restarts: 0,
            start_at: None,
            kill_at: None,
            stopping: false,
            blocked: Some(blocked),
            crash: Backoff::default(),
            pull: Backoff::default(),
            pull_failed: None,
            retry_at: None,
            probes: Vec::new(),
            last: None,
            shown: creating(),
        }
    }

    /// Returns the container's ID if it is running.
    pub(super) fn running(&self) -> Option<ContainerId> {
        match &self.state {
            State::Running { id, .. } => Some(*id),
            _ => None,
        }
    }

    /// Returns the container ID of the current run, or of the last one if it has exited.
    pub(super) fn latest(&self) -> Option<ContainerId> {
        match &self.state {
            State::Fresh => None,
            State::Running { id, .. } => Some(*id),
            State::Exited(ended) => Some(ended.id),
        }
    }

    /// Returns the container ID of the run before the latest.
    pub(super) fn previous(&self) -> Option<ContainerId> {
        self.last.as_ref().map(|ended| ended.id)
    }

    pub(super) fn began(&mut self, id: ContainerId, now: Timestamp) {
        if let State::Exited(ended) = &self.state {
            self.last = Some(ended.clone());
            self.restarts += 1;
        }
        self.state = State::Running { id, since: now };
        self.start_at = None;
        self.kill_at = None;
        self.stopping = false;
        self.blocked = None;
        self.pull_failed = None;
    }

    pub(super) fn ended(&mut self, code: i32, cause: Cause, message: String, at: Timestamp) {
        let State::Running { id, since } = self.state else {
            return;
        };
        self.state =
            State::Exited(Ended { id, code, cause, message, started: since, finished: at });
        self.kill_at = None;
        self.stopping = false;
        self.blocked = None;
        for probe in &mut self.probes {
            probe.abandon();
        }
    }

    /// Updates the reported state from the container's actual state.
    pub(super) fn look(&mut self, now: Timestamp) {
        let state = match (&self.state, &self.blocked) {
            (State::Running { id, since }, _) => Shown::Running { id: *id, since: *since },
            (State::Exited(ended), None) => Shown::Terminated(ended.clone()),
            (State::Fresh, None) => creating().state,
            (_, Some(blocked)) => {
                Shown::Waiting { reason: blocked.reason.clone(), message: blocked.message.clone() }
            }
        };
        let last = match (&self.state, &state) {
            (State::Exited(ended), Shown::Waiting { .. }) => Some(ended.clone()),
            _ => self.last.clone(),
        };
        if self.shown.state != state && matches!(state, Shown::Running { .. }) {
            for probe in &mut self.probes {
                probe.skip_missed(now);
            }
        }
        self.shown.state = state;
        self.shown.last = last;
        self.shown.restarts = self.restarts;
    }

    /// Returns the last observed state, with `started` and `ready` set from the probe results.
    pub(super) fn view(&self) -> ContainerView {
        let mut view = self.shown.clone();
        let running = match view.state {
            Shown::Running { id, .. } if self.running() == Some(id) => Some(id),
            _ => None,
        };
        view.started = running.is_some_and(|id| self.is_started(id));
        view.ready = view.started && running.is_some_and(|id| self.passes(Purpose::Readiness, id));
        view
    }

    /// Returns the container's exit if the kubelet has observed it and not restarted the container yet.
    pub(super) fn seen_end(&self) -> Option<&Ended> {
        match (&self.state, &self.shown.state) {
            (State::Exited(ended), Shown::Terminated(seen)) if ended == seen => Some(ended),
            (State::Exited(ended), Shown::Waiting { .. }) => Some(ended),
            _ => None,
        }
    }

    pub(super) fn is_started(&self, id: ContainerId) -> bool {
        self.passes(Purpose::Startup, id)
    }

    fn passes(&self, purpose: Purpose, id: ContainerId) -> bool {
        self.probes
            .iter()
            .find(|probe| probe.purpose == purpose)
            .is_none_or(|probe| probe.passed(id))
    }

    /// Returns the target for probes, once the kubelet has observed the container running.
    pub(super) fn target(&self, terminating: bool) -> Option<Target> {
        let Shown::Running { id, since } = self.shown.state else {
            return None;
        };
        (self.running() == Some(id)).then(|| Target {
            container: id,
            running_since: since,
            started: self.is_started(id),
            terminating,
        })
    }

    /// Triggers the readiness probe immediately, as the kubelet does whenever it writes the status of a started
    /// container that is not ready.
    pub(super) fn hurry_readiness(&mut self, now: Timestamp) {
        let view = self.view();
        if view.started && !view.ready {
            for probe in &mut self.probes {
                if probe.purpose == Purpose::Readiness {
                    probe.hurry(now);
                }
            }
        }
    }

    /// Returns the time of the next due probe, start or kill.
    pub(super) fn next(&self) -> Option<Timestamp> {
        let seen =
            matches!(self.shown.state, Shown::Running { id, .. } if self.running() == Some(id));
        let probes = self.probes.iter().filter(|_| seen).filter_map(Probe::next);
        probes.chain(self.start_at).chain(self.kill_at).min()
    }
}

fn creating() -> ContainerView {
    ContainerView {
        state: Shown::Waiting { reason: "ContainerCreating".to_owned(), message: String::new() },
        last: None,
        restarts: 0,
        ready: false,
        started: false,
    }
}
