//! Tracks one container of a pod across restarts: its actual state, its reported state and its probes.
//!
//! Invariants: at most one instance of the container runs at a time. The reported state lags behind the actual state
//! until the kubelet next polls the container runtime.

use jiff::Timestamp;
use serde_json::Value;

use super::{
    backoff::Backoff,
    container_status::{
        ContainerExit, ReportedContainerState, ReportedContainerStatus, TerminationCause,
    },
    probe::{Probe, ProbeKind, ProbeSettings, ProbedContainerState, UnsupportedPodSpecError},
};
use crate::{controllers::object::Meta, runtime::ContainerId};

/// The actual state of a container, which the kubelet may not have observed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ActualContainerState {
    Fresh,
    Running { id: ContainerId, since: Timestamp },
    Exited(ContainerExit),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct WaitingReason {
    pub(super) reason: String,
    pub(super) message: String,
}

#[derive(Debug)]
pub(super) struct ContainerWorker {
    pub(super) name: String,
    pub(super) state: ActualContainerState,
    pub(super) restarts: u32,
    pub(super) start_at: Option<Timestamp>,
    /// The time at which the container is killed if it has not stopped.
    pub(super) kill_at: Option<Timestamp>,
    /// The time at which to send SIGTERM to the container, once its `preStop` hook has finished.
    pub(super) terminate_at: Option<Timestamp>,
    pub(super) stopping: bool,
    pub(super) blocked: Option<WaitingReason>,
    pub(super) crash: Backoff,
    pub(super) pull: Backoff,
    /// The image and time of the last failed pull. The pull back-off applies only to that image.
    pub(super) pull_failed: Option<(String, Timestamp)>,
    /// The earliest time to retry after the container failed to start, or `None` if no retry has been scheduled.
    pub(super) retry_at: Option<Timestamp>,
    pub(super) probes: Vec<Probe>,
    last: Option<ContainerExit>,
    reported: ReportedContainerStatus,
}

impl ContainerWorker {
    pub(super) fn new(container: &Value, now: Timestamp) -> Result<Self, UnsupportedPodSpecError> {
        let mut probes = Vec::new();
        for purpose in [ProbeKind::Startup, ProbeKind::Liveness, ProbeKind::Readiness] {
            let settings = ProbeSettings::from_container(container, purpose)?;
            probes.extend(settings.map(|settings| Probe::new(purpose, settings, now)));
        }
        Ok(Self { probes, ..Self::without_probes(container) })
    }

    /// Creates a worker for a container that can never run because its probe is unusable.
    pub(super) fn new_unstartable(container: &Value, why: &UnsupportedPodSpecError) -> Self {
        let reason = "CreateContainerConfigError".to_owned();
        let blocked = Some(WaitingReason { reason, message: why.to_string() });
        Self { blocked, ..Self::without_probes(container) }
    }

    fn without_probes(container: &Value) -> Self {
        Self {
            name: container.text("/name").to_owned(),
            state: ActualContainerState::Fresh,
            restarts: 0,
            start_at: None,
            kill_at: None,
            terminate_at: None,
            stopping: false,
            blocked: None,
            crash: Backoff::default(),
            pull: Backoff::default(),
            pull_failed: None,
            retry_at: None,
            probes: Vec::new(),
            last: None,
            reported: container_creating_status(),
        }
    }

    pub(super) fn running_container_id(&self) -> Option<ContainerId> {
        match &self.state {
            ActualContainerState::Running { id, .. } => Some(*id),
            _ => None,
        }
    }

    /// Returns the container ID of the current run, or of the last one if it has exited.
    pub(super) fn latest_container_id(&self) -> Option<ContainerId> {
        match &self.state {
            ActualContainerState::Fresh => None,
            ActualContainerState::Running { id, .. } => Some(*id),
            ActualContainerState::Exited(ended) => Some(ended.id),
        }
    }

    pub(super) fn previous_container_id(&self) -> Option<ContainerId> {
        self.last.as_ref().map(|ended| ended.id)
    }

    pub(super) fn record_start(&mut self, id: ContainerId, now: Timestamp) {
        if let ActualContainerState::Exited(ended) = &self.state {
            self.last = Some(ended.clone());
            self.restarts += 1;
        }
        self.state = ActualContainerState::Running { id, since: now };
        self.start_at = None;
        self.kill_at = None;
        self.terminate_at = None;
        self.stopping = false;
        self.blocked = None;
        self.pull_failed = None;
    }

    pub(super) fn record_exit(
        &mut self,
        code: i32,
        cause: TerminationCause,
        message: String,
        exited_at: Timestamp,
    ) {
        let ActualContainerState::Running { id, since } = self.state else { return };
        let exit = ContainerExit { id, code, cause, message, started: since, finished: exited_at };
        self.state = ActualContainerState::Exited(exit);
        self.kill_at = None;
        self.terminate_at = None;
        self.stopping = false;
        self.blocked = None;
        for probe in &mut self.probes {
            probe.abandon_attempt();
        }
    }

    pub(super) fn update_reported_state(&mut self, now: Timestamp) {
        use ActualContainerState::{Exited, Fresh, Running};
        let state = match (&self.state, &self.blocked) {
            (Running { id, since }, _) => {
                ReportedContainerState::Running { id: *id, since: *since }
            }
            (Exited(ended), None) => ReportedContainerState::Terminated(ended.clone()),
            (Fresh, None) => container_creating_status().state,
            (_, Some(WaitingReason { reason, message })) => {
                ReportedContainerState::Waiting { reason: reason.clone(), message: message.clone() }
            }
        };
        let last = match (&self.state, &state) {
            (Exited(ended), ReportedContainerState::Waiting { .. }) => Some(ended.clone()),
            _ => self.last.clone(),
        };
        if self.reported.state != state && matches!(state, ReportedContainerState::Running { .. }) {
            for probe in &mut self.probes {
                probe.skip_missed_attempts(now);
            }
        }
        self.reported.state = state;
        self.reported.last = last;
        self.reported.restarts = self.restarts;
    }

    /// Returns the container status to report in the pod's status. The state is the one that the kubelet last observed.
    /// The `started` and `ready` flags reflect the current probe results.
    pub(super) fn reported_status(&self) -> ReportedContainerStatus {
        let mut view = self.reported.clone();
        let running = match view.state {
            ReportedContainerState::Running { id, .. } => {
                self.running_container_id().filter(|it| *it == id)
            }
            _ => None,
        };
        view.started = running.is_some_and(|id| self.has_passed_startup_probe(id));
        view.ready = view.started
            && running.is_some_and(|id| self.has_passed_probe(ProbeKind::Readiness, id));
        view
    }

    /// Returns the container's exit if the kubelet has observed it and not restarted the container yet.
    pub(super) fn exit_observed_by_kubelet(&self) -> Option<&ContainerExit> {
        let ActualContainerState::Exited(ended) = &self.state else { return None };
        match &self.reported.state {
            ReportedContainerState::Terminated(seen) if ended == seen => Some(ended),
            ReportedContainerState::Waiting { .. } => Some(ended),
            _ => None,
        }
    }

    pub(super) fn has_passed_startup_probe(&self, id: ContainerId) -> bool {
        self.has_passed_probe(ProbeKind::Startup, id)
    }

    fn has_passed_probe(&self, probe_kind: ProbeKind, id: ContainerId) -> bool {
        let probe = self.probes.iter().find(|probe| probe.purpose == probe_kind);
        probe.is_none_or(|probe| probe.is_passing_for(id))
    }

    /// Returns the state of the container to probe, or `None` if the container is not running or the kubelet has not
    /// yet seen it start. `terminating` says whether the pod is terminating, and is copied into the result.
    pub(super) fn state_for_probe(&self, terminating: bool) -> Option<ProbedContainerState> {
        let ReportedContainerState::Running { id, since } = self.reported.state else {
            return None;
        };
        let started = self.has_passed_startup_probe(id);
        let target =
            ProbedContainerState { container: id, running_since: since, started, terminating };
        (self.running_container_id() == Some(id)).then_some(target)
    }

    /// Runs the readiness probe ahead of schedule, if the container has started but is not ready. The real kubelet does
    /// this each time it writes the container's status.
    pub(super) fn trigger_readiness_probe(&mut self, now: Timestamp) {
        let view = self.reported_status();
        if view.started && !view.ready {
            for probe in self.probes.iter_mut().filter(|it| it.purpose == ProbeKind::Readiness) {
                probe.trigger_now(now);
            }
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Timestamp> {
        let seen = matches!(self.reported.state, ReportedContainerState::Running { id, .. } if self.running_container_id() == Some(id));
        let probes = self.probes.iter().filter(|_| seen).filter_map(Probe::next_attempt_time);
        probes.chain(self.start_at).chain(self.terminate_at).chain(self.kill_at).min()
    }
}

fn container_creating_status() -> ReportedContainerStatus {
    let state = ReportedContainerState::Waiting {
        reason: "ContainerCreating".to_owned(),
        message: String::new(),
    };
    ReportedContainerStatus { state, last: None, restarts: 0, ready: false, started: false }
}
