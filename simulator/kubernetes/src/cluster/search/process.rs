//! Stands between the controller and the API server in one trial: logs each request, injects the fault at its write,
//! and tells a killed controller from its successor.
//!
//! Invariants: a killed controller gets no reply or event, and changes nothing.

use std::{
    sync::Arc,
    task::{Context, Poll},
};

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{
    fault::{PlannedFault, StepMoment, WriteFault, WriteId},
    journal::{Journal, SWITCHING_PROTOCOLS, accepts_stale_list},
};
use crate::{
    api::{ApiResponse, ApiServer, Request},
    cluster::{
        ApiRequest, Verb,
        faults::{ALL_RESOURCES, Fault, InjectedFaults, injected_error},
    },
};

/// The outcome of a request for the controller.
pub(in crate::cluster) enum Delivery {
    Response(ApiResponse),
    ConnectionReset,
    /// The controller has been killed, or the attempt has to be repeated with a webhook's answer.
    Nothing,
}

/// The state that the trial waits on.
#[derive(Default)]
pub(super) struct Signals {
    pub(super) kills: u32,
    pub(super) is_held_down: bool,
    pub(super) is_looping: bool,
    /// The stall that a write has started, until the trial heals it.
    pub(super) lag: Option<Fault>,
}

#[derive(Default)]
pub(super) struct FaultProgress {
    pub(super) has_occurred: bool,
    /// The stall that is the fault. It has occurred once it has held back an event.
    pub(super) stall: Option<Fault>,
    pub(super) write: Option<(usize, ApiRequest)>,
    /// The cluster as a lagging API server has it.
    stale_server: Option<ApiServer>,
    /// The resource whose lists that server answers now.
    pub(super) stale_resource: Option<String>,
}

pub(super) struct Interceptor {
    fault: Option<PlannedFault>,
    injected: InjectedFaults,
    pub(super) journal: Mutex<Journal>,
    pub(super) progress: Mutex<FaultProgress>,
    pub(super) signals: watch::Sender<Signals>,
}

impl Interceptor {
    pub(super) fn new(fault: Option<PlannedFault>, injected: InjectedFaults) -> Arc<Self> {
        let (journal, (progress, signals)) = (Mutex::new(Journal::new()), Default::default());
        Arc::new(Self { fault, injected, journal, progress, signals })
    }

    pub(super) fn start_controller(self: &Arc<Self>) -> ControllerProcess {
        self.journal.lock().record_start();
        let earlier_kills = self.signals.borrow().kills;
        ControllerProcess { interceptor: Arc::clone(self), earlier_kills }
    }

    pub(super) fn kill_controller(&self) {
        self.journal.lock().record_start();
        self.signals.send_modify(|signals| signals.kills += 1);
    }

    pub(super) async fn wait_for(&self, condition: impl Fn(&Signals) -> bool) {
        // This cannot fail, because `self` has a sender.
        let _ = self.signals.subscribe().wait_for(condition).await;
    }

    pub(super) fn describe_fault_in_journal(&self) {
        self.fault.iter().for_each(|fault| self.journal.lock().record_fault(&fault.to_string()));
    }

    pub(super) fn keep_stale_copy(&self, api: &ApiServer) {
        self.progress.lock().stale_server = Some(api.snapshot());
    }

    /// Returns the fault if `call` is its write, provided that the call changes something.
    fn fault_for(&self, call: &ApiRequest) -> Option<&PlannedFault> {
        let fault = self.fault.as_ref().filter(|_| !self.progress.lock().has_occurred)?;
        let journal = self.journal.lock();
        let is_next = |write: &WriteId| {
            let earlier = journal.log.writes.iter().filter(|it| write.covers(it));
            write.covers(call) && earlier.count() + 1 == write.occurrence
        };
        let is_due = match fault {
            _ if journal.step != fault.first_step() => false,
            PlannedFault::AtWrite(write, _)
            | PlannedFault::StaleRestart { cached_before: StepMoment::Write(write), .. } => {
                is_next(write)
            }
            PlannedFault::StaleRestart { cached_before: StepMoment::FirstWrite, .. } => {
                call.verb.is_write() && journal.log.writes.is_empty()
            }
            _ => false,
        };
        is_due.then_some(fault)
    }

    fn record_fault_at(&self, call: &ApiRequest) {
        let number = self.journal.lock().total_writes;
        let mut progress = self.progress.lock();
        (progress.has_occurred, progress.write) = (true, Some((number, call.clone())));
        self.describe_fault_in_journal();
    }

    fn answer_from_stale_server(
        &self,
        now: Timestamp,
        (call, request): (&ApiRequest, &Request),
    ) -> Option<ApiResponse> {
        let mut progress = self.progress.lock();
        let is_serving =
            [ALL_RESOURCES, &call.resource].contains(&progress.stale_resource.as_deref()?);
        let response = progress.stale_server.as_mut().filter(|_| is_serving)?.handle(now, request);
        // The copy cannot call a conversion webhook.
        let response = Some(response).filter(|it| it.code() == 200)?;
        progress.has_occurred = true;
        Some(response)
    }

    /// Applies a fault that keeps the write from happening.
    fn refuse(
        &self,
        api: &mut ApiServer,
        now: Timestamp,
        call: &ApiRequest,
        fault: WriteFault,
    ) -> Delivery {
        self.journal.lock().total_writes += 1;
        self.record_fault_at(call);
        let code = match fault {
            WriteFault::CrashBefore => {
                self.kill_controller();
                return Delivery::Nothing;
            }
            WriteFault::Conflict => {
                // A real conflict comes with a watch event, on which a controller may rely.
                let (namespace, name) = (call.namespace.as_deref(), call.name.as_deref());
                let place = (namespace.unwrap_or_default(), name.unwrap_or_default());
                api.raise_resource_version(now, &call.resource_id(), place);
                409
            }
            _ => 500,
        };
        Delivery::Response(ApiResponse::Reply(injected_error(call, code).into()))
    }

    /// Applies a fault that follows the write.
    fn disturb_reply(&self, call: &ApiRequest, fault: WriteFault, reply: ApiResponse) -> Delivery {
        self.record_fault_at(call);
        match fault {
            WriteFault::LostReply => Delivery::ConnectionReset,
            WriteFault::Conflict => {
                Delivery::Response(ApiResponse::Reply(injected_error(call, 409).into()))
            }
            WriteFault::LaggingWatch => {
                let lag = self.injected.stall_watches(call.plural());
                self.signals.send_modify(|signals| signals.lag = Some(lag));
                Delivery::Response(reply)
            }
            WriteFault::CrashAfter | WriteFault::CrashBefore | WriteFault::ServerError => {
                self.kill_controller();
                Delivery::Nothing
            }
        }
    }

    fn attempt(
        &self,
        api: &mut ApiServer,
        now: Timestamp,
        (call, request): (&ApiRequest, &Request),
    ) -> Delivery {
        if accepts_stale_list(call, request)
            && let Some(response) = self.answer_from_stale_server(now, (call, request))
        {
            self.journal.lock().record_request((call, request), &response, &[]);
            return Delivery::Response(response);
        }
        let fault = match self.fault_for(call) {
            Some(PlannedFault::AtWrite(_, fault)) => Some(*fault),
            Some(_) => {
                self.keep_stale_copy(api);
                None
            }
            None => None,
        };
        let refusal = fault.filter(|fault| prevents_write(*fault, call));
        let (revision, denials) = (api.revision(), api.rbac_denials().len());
        let (response, was_withheld) = match refusal {
            Some(_) => api.attempt_without_changes(now, request),
            None => (api.attempt_request(now, request), false),
        };
        if api.check_not_waiting_for_webhook().is_err() {
            return Delivery::Nothing;
        }
        if let Some(fault) = refusal
            && (was_withheld || response.code() == SWITCHING_PROTOCOLS)
        {
            return self.refuse(api, now, call, fault);
        }
        let mut journal = self.journal.lock();
        journal.lacks_permission |= api.rbac_denials().len() > denials && call.plural() != "events";
        let is_write =
            journal.record_request((call, request), &response, &api.changes_since(revision));
        if journal.detect_loop().is_some() {
            self.signals.send_modify(|signals| signals.is_looping = true);
        }
        drop(journal);
        match fault.filter(|_| is_write) {
            Some(fault) => self.disturb_reply(call, fault, response),
            None => Delivery::Response(response),
        }
    }
}

fn prevents_write(fault: WriteFault, call: &ApiRequest) -> bool {
    matches!(fault, WriteFault::CrashBefore | WriteFault::ServerError)
        || (fault == WriteFault::Conflict && call.verb != Verb::Create)
}

/// One run of the controller, from its start until it is killed.
#[derive(Clone)]
pub(in crate::cluster) struct ControllerProcess {
    interceptor: Arc<Interceptor>,
    earlier_kills: u32,
}

impl ControllerProcess {
    pub(in crate::cluster) fn is_killed(&self) -> bool {
        self.interceptor.signals.borrow().kills > self.earlier_kills
    }

    pub(super) async fn wait_until_killed(&self) {
        self.interceptor.wait_for(|signals| signals.kills > self.earlier_kills).await;
    }

    /// Passes a request to the API server. The caller's lock covers the check, the write and the kill, so that no
    /// second write gets in between.
    pub(in crate::cluster) fn attempt(
        &self,
        api: &mut ApiServer,
        now: Timestamp,
        request: (&ApiRequest, &Request),
    ) -> Delivery {
        if self.is_killed() {
            Delivery::Nothing
        } else {
            self.interceptor.attempt(api, now, request)
        }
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
}
