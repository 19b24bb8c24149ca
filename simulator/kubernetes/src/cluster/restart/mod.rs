//! Tests that a controller survives a crash after any of its writes. The test runs once per write, with a restart after
//! that write. Each run must end in the same cluster state as a run without a restart.
//!
//! Invariants: every run has its own cluster and its own tokio runtime with a paused clock. A run that yields no state
//! to compare, for example because it times out, fails the check.

mod error;
mod panics;

use std::{
    panic::{AssertUnwindSafe, resume_unwind},
    thread,
    time::Duration,
};

use futures::{FutureExt, future::LocalBoxFuture};
use tokio::time::timeout;

use self::error::describe_test_step;
pub use self::error::{RestartError, RestartFailure};
use super::{
    ApiRequest, ApiService, Cluster,
    search::{
        Check, ControllerExit, PlannedFault, Reference, Rules, RunFailure, RunRecord, StepError,
        Subject, Trial, format_differences, plan_faults,
    },
    service::ServiceAccountRef,
};

/// The default time without writes after which a controller counts as done. It is longer than the common requeue
/// interval of five minutes.
const DEFAULT_NO_WRITES_PERIOD: Duration = Duration::from_secs(6 * 60);
/// The time limit for the setup, as a multiple of `RestartCheck::quiet_period`.
const SETUP_TIMEOUT_IN_QUIET_PERIODS: u32 = 10;
/// The stack size of the thread that runs a [`RestartCheck`]. It is large because controller futures need a lot of
/// stack in debug builds.
const RESTART_CHECK_THREAD_STACK_BYTES: usize = 8 << 20;

/// Checks that a controller produces the same cluster state even if it crashes after any one of its writes.
///
/// The check first runs the controller undisturbed. Then, for each write, it repeats the run in a new cluster, kills
/// the controller after the write is stored but before the reply arrives, and starts it again. Tasks that the killed
/// controller spawned get no further replies and cannot write.
///
/// A *write* is a request that changes an object other than an Event or a Lease. The comparison ignores those two
/// kinds, and values that the cluster assigns: UIDs, resource versions, generations, managed fields, timestamps,
/// generated name suffixes, IP addresses, node ports, container IDs and the node of a pod. Deleting and
/// recreating an object does count as a difference. The order of a list does not count if the list has merge keys, or is
/// in a status.
#[must_use = "call `run`"]
pub struct RestartCheck<'a> {
    setup: Box<dyn AsyncTestStep + 'a>,
    controller: Box<dyn Fn(ApiService) -> LocalBoxFuture<'a, ()> + Send + 'a>,
    steps: Vec<Box<dyn AsyncTestStep + 'a>>,
    account: Option<ServiceAccountRef>,
    ignored: Vec<(String, String)>,
    quiet_period: Duration,
    tries_every_fault: bool,
}

/// The setup or a later step of a test. This trait exists because `AsyncFn(&Cluster)` cannot be a trait object.
trait AsyncTestStep: Send {
    fn run<'a>(&'a self, cluster: &'a Cluster) -> LocalBoxFuture<'a, ()>;
}

impl<F: AsyncFn(&Cluster) + Send> AsyncTestStep for F {
    fn run<'a>(&'a self, cluster: &'a Cluster) -> LocalBoxFuture<'a, ()> {
        Box::pin(self(cluster))
    }
}

impl<'a> RestartCheck<'a> {
    /// Creates a check. `setup` prepares each new cluster before the controller starts.
    ///
    /// `controller` is called on every start and restart. It must return a future that runs the controller with the
    /// given service and never completes. It must keep no in-memory state between calls.
    pub fn with_service<F: Future<Output = ()> + 'a>(
        setup: impl AsyncFn(&Cluster) + Send + 'a,
        controller: impl Fn(ApiService) -> F + Send + 'a,
    ) -> Self {
        Self {
            setup: Box::new(setup),
            controller: Box::new(move |service| Box::pin(controller(service))),
            steps: Vec::new(),
            account: None,
            ignored: Vec::new(),
            quiet_period: DEFAULT_NO_WRITES_PERIOD,
            tries_every_fault: false,
        }
    }

    /// Adds a test step, such as an edit or a deletion, that runs once the controller has stopped writing. The cluster
    /// state must match that of a run without a restart, both before and after the step.
    pub fn then(mut self, step: impl AsyncFn(&Cluster) + Send + 'a) -> Self {
        self.steps.push(Box::new(step));
        self
    }

    /// Runs the controller as this ServiceAccount. A denied request fails the check.
    pub fn service_account(self, namespace: &str, name: &str) -> Self {
        Self { account: Some((namespace.to_owned(), name.to_owned())), ..self }
    }

    /// Excludes a field from the comparison between runs, for example a random password:
    /// `ignore("Secret", "/data/password")`. `pointer` is the field's JSON pointer, as shown in the failure message.
    pub fn ignore(mut self, kind: &str, pointer: &str) -> Self {
        self.ignored.push((kind.to_owned(), pointer.to_owned()));
        self
    }

    /// Sets how long the controller must go without writing to count as finished. The default is six minutes of virtual
    /// time. Failed writes count as writing too, except for `AlreadyExists` and `NotFound` errors. A write that
    /// only renews a timestamp, at most every 10 s, does not count.
    ///
    /// After each test step, the controller has ten times this period to finish. The check fails if the controller
    /// takes longer, or makes more than 1,000 writes in one step.
    pub fn quiet_period(self, quiet_period: Duration) -> Self {
        Self { quiet_period, ..self }
    }

    /// Also tries the other faults of `simulator check`: a crash before each write, a lost reply, a 500 and a 409,
    /// lagging and expired watches, stale caches, and steps while the controller is down.
    pub fn every_fault(self) -> Self {
        Self { tries_every_fault: true, ..self }
    }

    /// Runs the check, and returns the writes after which the controller was restarted.
    ///
    /// This call blocks. The check uses its own thread and virtual time, so it works in both `#[test]` and
    /// `#[tokio::test]`.
    ///
    /// To notice panics in spawned tasks, the first call wraps the process's panic hook.
    ///
    /// # Errors
    /// If a restart changes a settled state, or a run cannot be compared; see [`RestartFailure`].
    pub fn run(self) -> Result<Vec<ApiRequest>, RestartError> {
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("restart check".to_owned());
            let thread = thread
                .stack_size(RESTART_CHECK_THREAD_STACK_BYTES)
                .spawn_scoped(scope, move || self.compare_runs_with_and_without_restart());
            let thread = thread.map_err(RestartFailure::Runtime)?;
            thread.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    fn compare_runs_with_and_without_restart(&self) -> Result<Vec<ApiRequest>, RestartError> {
        let rules = Rules {
            quiet_period: self.quiet_period,
            ignored: self.ignored.clone().into(),
            invariants: Vec::new(),
            account: self.account.clone(),
        };
        let run_reference = || check_run(self.run_trial(&rules, None, &mut None)?);
        // A second undisturbed run keeps random values from being blamed on a restart.
        let references = [run_reference()?, run_reference()?];
        let mut reference = Reference::default();
        references[0].steps.iter().for_each(|(step, record)| reference.learn(*step, record));
        if let Some(diff) = describe_first_mismatch(&reference, &references[1], None) {
            return Err(RestartFailure::NotRepeatable { diff }.into());
        }
        let mut restarts = Vec::new();
        for fault in plan_faults(&references.each_ref()).into_iter().map(|it| it.fault) {
            if fault.is_crash_after_write() {
                restarts.extend(self.try_fault(&rules, &reference, &fault)?);
            } else if self.tries_every_fault {
                self.try_fault(&rules, &reference, &fault)?;
            }
        }
        if restarts.is_empty() { Err(RestartFailure::NeverWrote.into()) } else { Ok(restarts) }
    }

    /// Returns the write that the fault hit.
    fn try_fault(
        &self,
        rules: &Rules,
        reference: &Reference,
        fault: &PlannedFault,
    ) -> Result<Option<ApiRequest>, RestartError> {
        let mut write = None;
        let run = self.run_trial(rules, Some(fault), &mut write).and_then(check_run);
        let failure = match run.map(|it| (describe_first_mismatch(reference, &it, Some(fault)), it))
        {
            Ok((None, _)) => return Ok(write.map(|it| it.1)),
            Ok((Some(diff), run)) if run.has_fault_occurred => RestartFailure::Diverged { diff },
            Ok((Some(diff), _)) => return Err(RestartFailure::NotRepeatable { diff }.into()),
            Err(failure) => failure,
        };
        let other_fault = (!fault.is_crash_after_write()).then(|| fault.to_string());
        let restart = write.filter(|_| other_fault.is_none()).map(|it| (it.0, Box::new(it.1)));
        Err(RestartError { restart, other_fault, failure })
    }

    /// Runs a trial in a new cluster. Sets `faulted_write` even if the trial has panicked.
    fn run_trial(
        &self,
        rules: &Rules,
        fault: Option<&PlannedFault>,
        faulted_write: &mut Option<(usize, ApiRequest)>,
    ) -> Result<RunRecord, RestartFailure> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build();
        let runtime = runtime.map_err(RestartFailure::Runtime)?;
        let run = async {
            let cluster = Cluster::start();
            let limit = self.quiet_period.saturating_mul(SETUP_TIMEOUT_IN_QUIET_PERIODS);
            let setup = timeout(limit.max(Duration::from_secs(10)), self.setup.run(&cluster)).await;
            setup.map_err(|_| RestartFailure::StepTimedOut { step: 0 })?;
            let record = Trial { rules, fault, focus: None }.run(&cluster, self).await;
            faulted_write.clone_from(&record.faulted_write);
            Ok(record)
        };
        panics::catch_all_panics(|| runtime.block_on(run))
            .map_err(|message| RestartFailure::Panicked { message })?
    }
}

impl Subject for RestartCheck<'_> {
    fn last_step(&self) -> usize {
        self.steps.len()
    }

    fn apply_step<'a>(
        &'a self,
        cluster: &'a Cluster,
        step: usize,
    ) -> LocalBoxFuture<'a, Result<(), StepError>> {
        self.steps[step - 1].run(cluster).map(Ok).boxed_local()
    }

    fn run_controller<'a>(
        &'a self,
        _: &'a Cluster,
        service: ApiService,
    ) -> LocalBoxFuture<'a, ControllerExit> {
        let run = async move {
            let outcome =
                AssertUnwindSafe(async { (self.controller)(service).await }).catch_unwind();
            // The panic hook has the message, and the trial still has to say which write came before.
            let _ = outcome.await;
            ControllerExit { message: String::new(), is_failure: true }
        };
        run.boxed_local()
    }
}

/// Fails unless the run has states that can be compared.
fn check_run(run: RunRecord) -> Result<RunRecord, RestartFailure> {
    if !run.denied.is_empty() {
        return Err(RestartFailure::Denied { requests: run.denied.into_iter().collect() });
    }
    let what: Vec<String> = run.not_modelled.union(&run.unknown_resources).cloned().collect();
    match run.failure {
        _ if !what.is_empty() => Err(RestartFailure::NotServed { what }),
        None => Ok(run),
        Some((_, RunFailure::NeverSettled { last_writes } | RunFailure::Loop { last_writes })) => {
            Err(RestartFailure::NeverSettled { last_writes })
        }
        Some((_, RunFailure::Exited { .. })) => Err(RestartFailure::Returned),
        Some((step, _)) => Err(RestartFailure::StepTimedOut { step }),
    }
}

/// Compares the state after the setup and after each step, and describes the first mismatch.
fn describe_first_mismatch(
    reference: &Reference,
    run: &RunRecord,
    fault: Option<&PlannedFault>,
) -> Option<String> {
    // A restart alone has to lead to exactly the same objects.
    let is_strict = fault.is_none_or(PlannedFault::is_crash_after_write);
    run.steps.iter().find_map(|(step, record)| {
        let mut differences = reference.compare(*step, record, fault);
        differences.retain(|it| it.minor.is_none() || (is_strict && it.check == Check::State));
        let (when, lines) = (describe_test_step(*step), format_differences(&differences));
        (!lines.is_empty()).then(|| format!("after {when}:\n{}", lines.join("\n")))
    })
}
