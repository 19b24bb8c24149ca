//! Logs a controller's requests during one trial, across its restarts, and decides which of them are activity.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use serde_json::Value;
use tokio::time::Instant;

use super::{
    normalize::{is_compared, object_key},
    record::{RunFailure, StepLog},
};
use crate::{
    api::{ApiResponse, ObjectChange, Reply, Request, webhooks::without_timestamps},
    cluster::{ApiRequest, Verb, request::query_values},
    object::Meta,
};

/// Without these limits, a controller in a tight loop would take minutes of real time to reach the step's timeout.
const MAX_WRITES_PER_STEP: usize = 1_000;
const MAX_WRITES_WITHOUT_EFFECT: usize = 1_000;
const MAX_REQUESTS_WITHOUT_EFFECT: usize = 20_000;
/// A write that changes only timestamps is a heartbeat if the object's last write is at least this old.
const MIN_HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
const WRITES_SHOWN_FOR_LOOP: usize = 5;
const REQUESTS_SHOWN_AROUND_FAULT: usize = 4;
const LAST_REQUESTS_SHOWN: usize = 10;

pub(super) struct Journal {
    pub(super) step: usize,
    pub(super) step_start: Instant,
    pub(super) log: StepLog,
    pub(super) total_writes: usize,
    /// The time of the last write, failed write, restart or end of a fault.
    pub(super) last_activity: Instant,
    /// The UIDs of the objects that the controller has created after step 0.
    pub(super) created: BTreeSet<String>,
    /// The resource versions of the step's heartbeats.
    pub(super) heartbeats: BTreeSet<String>,
    pub(super) not_modelled: BTreeSet<String>,
    pub(super) unknown_resources: BTreeSet<String>,
    pub(super) lacks_permission: bool,
    /// The step's writes and failed writes, and the fault.
    lines: Vec<String>,
    fault_line: Option<usize>,
    last_write_by_uid: BTreeMap<String, Instant>,
    idle: RequestsWithoutEffect,
    startup: Startup,
}

/// The requests since the last activity.
#[derive(Default)]
struct RequestsWithoutEffect {
    all: usize,
    writes: usize,
    last: String,
}

#[derive(Default)]
struct Startup {
    has_sent_request: bool,
    holds_lease: bool,
    has_ever_held_lease: bool,
}

impl Journal {
    pub(super) fn new() -> Self {
        let (log, created, not_modelled, unknown_resources) = Default::default();
        let (lines, last_write_by_uid, idle, startup) = Default::default();
        Self {
            step: 0,
            step_start: Instant::now(),
            log,
            total_writes: 0,
            last_activity: Instant::now(),
            created,
            heartbeats: BTreeSet::new(),
            not_modelled,
            unknown_resources,
            lacks_permission: false,
            lines,
            fault_line: None,
            last_write_by_uid,
            idle,
            startup,
        }
    }

    pub(super) fn begin_step(&mut self, step: usize) {
        (self.step, self.step_start) = (step, Instant::now());
        (self.log.writes, self.log.commands, self.lines, self.fault_line) = Default::default();
        self.heartbeats.clear();
        self.record_activity();
    }

    pub(super) fn record_activity(&mut self) {
        (self.last_activity, self.idle) = (Instant::now(), RequestsWithoutEffect::default());
    }

    pub(super) fn record_fault(&mut self, description: &str) {
        self.fault_line.get_or_insert(self.lines.len());
        self.lines.push(format!("--- {description}"));
        self.record_activity();
    }

    pub(super) fn record_start(&mut self) {
        (self.startup.has_sent_request, self.startup.holds_lease) = (false, false);
        self.record_activity();
    }

    /// Whether the controller has yet to send a request, or to regain the Lease that it held before a restart.
    pub(super) fn is_starting(&self) -> bool {
        let Startup { has_sent_request, holds_lease, has_ever_held_lease } = self.startup;
        !has_sent_request || holds_lease != has_ever_held_lease
    }

    pub(super) fn has_written(&self, uid: &str) -> bool {
        self.last_write_by_uid.contains_key(uid)
    }

    /// Records a request with the `changes` that it made. Returns whether it counts as a write.
    pub(super) fn record_request(
        &mut self,
        (call, request): (&ApiRequest, &Request),
        response: &ApiResponse,
        changes: &[ObjectChange],
    ) -> bool {
        let line = format!("{call} → {}", response.code());
        self.record_read(call, request);
        if let ApiResponse::Reply(reply) = response
            && reply.code >= 400
            && self.record_failure(call, reply, &line)
        {
            self.lines.push(line);
            self.record_activity();
            return false;
        }
        if response.code() == SWITCHING_PROTOCOLS {
            let command = query_values(request, "command").join(" ");
            let pod = call.name.as_deref().unwrap_or_default();
            // A repeated command may be a periodic health check.
            let is_new = self.log.commands.insert(format!("{pod}: {command}"));
            return is_new && self.record_write(call, format!("{line}: {command}"));
        }
        let (compared, others): (Vec<_>, Vec<_>) =
            changes.iter().partition(|it| is_compared(it.resource_id(), &it.object));
        if others.iter().any(|it| it.object["kind"] != "Event") && !self.startup.holds_lease {
            (self.startup.holds_lease, self.startup.has_ever_held_lease) = (true, true);
            self.record_activity();
        }
        let new = compared.iter().filter(|it| it.previous.is_none() && self.step > 0);
        self.created.extend(new.map(|it| it.object.uid().to_owned()));
        if matches!(call.verb, Verb::Delete | Verb::DeleteCollection) {
            self.log.deleted.extend(compared.iter().map(|it| object_key(&it.object)));
        }
        let heartbeats = compared.iter().filter(|it| self.record_change(it)).count();
        if heartbeats < compared.len() || (heartbeats > 0 && !self.log.writes.contains(call)) {
            return self.record_write(call, line);
        }
        self.heartbeats.extend(compared.iter().map(|it| it.object.resource_version().to_owned()));
        self.idle.all += 1;
        self.idle.writes += usize::from(call.verb.is_write() && others.is_empty());
        self.idle.last = line;
        false
    }

    fn record_write(&mut self, call: &ApiRequest, line: String) -> bool {
        self.log.writes.push(call.clone());
        self.total_writes += 1;
        self.lines.push(line);
        self.record_activity();
        true
    }

    fn record_read(&mut self, call: &ApiRequest, request: &Request) {
        if !std::mem::replace(&mut self.startup.has_sent_request, true) {
            self.record_activity();
        }
        if call.verb == Verb::Watch {
            self.log.watched.insert(call.resource.clone());
        }
        self.log.accepts_stale_lists |= accepts_stale_list(call, request);
    }

    /// Returns whether the failure shows that the controller has work left.
    fn record_failure(&mut self, call: &ApiRequest, reply: &Reply, line: &str) -> bool {
        let status = reply.json_body();
        let name = status["details"]["name"].as_str().filter(|name| !name.is_empty());
        match reply.code {
            501 => self.not_modelled.extend([format!("{line}: {}", status.text("/message"))]),
            404 if name.is_none() => self.unknown_resources.extend([line.to_owned()]),
            _ => {}
        }
        // A settled controller may get and ignore these two errors in every reconcile.
        let is_expected = status["reason"] == "AlreadyExists"
            || (reply.code == 404 && call.name.as_deref() == name);
        call.verb.is_write() && !is_expected && !["events", "leases"].contains(&call.plural())
    }

    /// Returns whether the change is a heartbeat.
    fn record_change(&mut self, change: &ObjectChange) -> bool {
        let last = self.last_write_by_uid.insert(change.object.uid().to_owned(), Instant::now());
        let content = |object: &Value| {
            let mut object = without_timestamps(object.clone());
            for field in ["resourceVersion", "generation", "managedFields"] {
                object["metadata"][field] = Value::Null;
            }
            object
        };
        last.is_some_and(|last| last.elapsed() >= MIN_HEARTBEAT_INTERVAL)
            && !change.deleted
            && change.previous.as_ref().is_some_and(|it| content(it) == content(&change.object))
    }

    pub(super) fn detect_loop(&self) -> Option<RunFailure> {
        let last_writes = if self.lines.len() > MAX_WRITES_PER_STEP {
            self.last_writes()
        } else if self.idle.writes > MAX_WRITES_WITHOUT_EFFECT
            || self.idle.all > MAX_REQUESTS_WITHOUT_EFFECT
        {
            vec![self.idle.last.clone()]
        } else {
            return None;
        };
        Some(RunFailure::Loop { last_writes })
    }

    pub(super) fn last_writes(&self) -> Vec<String> {
        self.lines[self.lines.len().saturating_sub(WRITES_SHOWN_FOR_LOOP)..].to_vec()
    }

    /// Returns the step's last lines, and those around the fault.
    pub(super) fn excerpt(&self) -> Vec<String> {
        let is_shown = |index: usize| {
            index + LAST_REQUESTS_SHOWN >= self.lines.len()
                || self
                    .fault_line
                    .is_some_and(|at| at.abs_diff(index) <= REQUESTS_SHOWN_AROUND_FAULT)
        };
        let lines = self.lines.iter().enumerate().filter_map(|(index, line)| {
            let follows_shown = index == 0 || is_shown(index - 1);
            if is_shown(index) { Some(line.clone()) } else { follows_shown.then(|| "...".into()) }
        });
        lines.collect()
    }
}

/// The status of an accepted `exec`.
pub(super) const SWITCHING_PROTOCOLS: u16 = 101;

pub(super) fn accepts_stale_list(call: &ApiRequest, request: &Request) -> bool {
    call.verb == Verb::List && query_values(request, "resourceVersion") == ["0"]
}
