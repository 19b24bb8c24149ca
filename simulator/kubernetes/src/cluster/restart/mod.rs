//! Tests that a controller survives a crash after any of its writes. The test runs once per write, with a restart after
//! that write. Each run must end in the same cluster state as a run without a restart.
//!
//! Invariants: every run has its own cluster and its own tokio runtime with a paused clock. A run that yields no state
//! to compare, for example because it times out, fails the check.

mod error;
mod panics;
mod process;
mod state;

use std::{
    collections::BTreeSet, convert::Infallible, panic::resume_unwind, thread, time::Duration,
};

use futures::future::LocalBoxFuture;
use tokio::time::{sleep, timeout};

pub use self::error::{RestartError, RestartFailure};
pub(super) use self::process::ControllerProcess;
use self::{
    process::ControllerWriteLog,
    state::{CreationStepByObjectUid, ObjectsSnapshot},
};
use super::{
    ApiRequest, ApiService, Cluster,
    service::{ApiCaller, ServiceAccountRef},
};

/// The default time without writes after which a controller counts as done. It is longer than the common requeue
/// interval of five minutes.
const DEFAULT_NO_WRITES_PERIOD: Duration = Duration::from_secs(6 * 60);
/// The time limit for the controller to stop writing after a test step, as a multiple of `RestartCheck::quiet_period`.
const STEP_TIMEOUT_IN_QUIET_PERIODS: u32 = 10;
/// A run fails once the controller has attempted more writes than this. Otherwise a controller that writes in an
/// endless loop would take minutes of real time to reach the step's timeout.
const MAX_CONTROLLER_WRITES_PER_TEST_RUN: usize = 1_000;
/// The delay between killing the controller under test and starting it again.
const RESTART_DELAY: Duration = Duration::from_secs(1);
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
/// recreating an object from an earlier step of the test does count as a difference.
#[must_use = "call `run`"]
pub struct RestartCheck<'a> {
    setup: Box<dyn AsyncTestStep + 'a>,
    controller: Box<dyn Fn(ApiService) -> LocalBoxFuture<'a, ()> + Send + 'a>,
    steps: Vec<Box<dyn AsyncTestStep + 'a>>,
    account: Option<ServiceAccountRef>,
    ignored: Vec<(String, String)>,
    quiet_period: Duration,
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

struct RestartCheckRunOutcome {
    /// Snapshots of the cluster after the test's setup and after each step, taken once the controller stopped writing.
    states: Vec<ObjectsSnapshot>,
    writes: usize,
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
    /// time. Failed writes count as writing too, except for `AlreadyExists` and `NotFound` errors.
    ///
    /// After each test step, the controller has ten times this period to finish. The check fails if the controller
    /// takes longer, or makes more than 1,000 writes in one run.
    pub fn quiet_period(self, quiet_period: Duration) -> Self {
        Self { quiet_period, ..self }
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
        let expected = self.run_test_on_fresh_cluster(&ControllerWriteLog::killing_after(None))?;
        // A second undisturbed run keeps random values from being blamed on a restart.
        let repeated = self.run_test_on_fresh_cluster(&ControllerWriteLog::killing_after(None))?;
        if let Some(diff) = state::describe_first_mismatch(&expected.states, &repeated.states) {
            return Err(RestartFailure::NotRepeatable { diff }.into());
        }
        let mut restarts = Vec::new();
        for number in 1..=expected.writes.max(repeated.writes) {
            let log = ControllerWriteLog::killing_after(Some(number));
            let failed = |failure| RestartError { restart: log.last_write_before_kill(), failure };
            let actual = self.run_test_on_fresh_cluster(&log).map_err(failed)?;
            if let Some(diff) = state::describe_first_mismatch(&expected.states, &actual.states) {
                return Err(failed(match log.last_write_before_kill() {
                    Some(_) => RestartFailure::Diverged { diff },
                    None => RestartFailure::NotRepeatable { diff },
                }));
            }
            restarts.extend(log.last_write_before_kill().map(|it| *it.1));
        }
        if restarts.is_empty() { Err(RestartFailure::NeverWrote.into()) } else { Ok(restarts) }
    }

    fn run_test_on_fresh_cluster(
        &self,
        log: &ControllerWriteLog,
    ) -> Result<RestartCheckRunOutcome, RestartFailure> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build();
        let runtime = runtime.map_err(RestartFailure::Runtime)?;
        let run = async {
            let cluster = Cluster::start();
            self.run_step(&cluster, 0, &*self.setup).await?;
            let mut ages = CreationStepByObjectUid::default();
            ages.record_new_objects(&cluster.server.api.lock(), "by the setup");
            let outcome = tokio::select! {
                biased;
                Err(failure) = self.supervise_controller(&cluster, log) => Err(failure),
                () = log.wait_until_write_attempts_exceed(MAX_CONTROLLER_WRITES_PER_TEST_RUN) => Err(log.never_settled_error()),
                outcome = self.run_steps(&cluster, log, ages) => outcome,
            };
            let requests = cluster.denied_requests();
            if !requests.is_empty() {
                return Err(RestartFailure::Denied { requests });
            }
            fail_on_unsupported_features(log.unsupported_requests())?;
            outcome
        };
        panics::catch_all_panics(|| runtime.block_on(run))
            .map_err(|message| RestartFailure::Panicked { message })?
    }

    async fn supervise_controller(
        &self,
        cluster: &Cluster,
        log: &ControllerWriteLog,
    ) -> Result<Infallible, RestartFailure> {
        loop {
            let process = log.new_controller_process();
            let (account, client_process) = (self.account.clone(), Some(process.clone()));
            let caller = ApiCaller::Controller { account, process: client_process };
            tokio::select! {
                biased;
                () = process.wait_until_killed() => {}
                () = (self.controller)(cluster.server.service(caller)) => {
                    return Err(RestartFailure::Returned);
                }
            }
            sleep(RESTART_DELAY).await;
        }
    }

    async fn run_steps(
        &self,
        cluster: &Cluster,
        log: &ControllerWriteLog,
        mut creation_steps: CreationStepByObjectUid,
    ) -> Result<RestartCheckRunOutcome, RestartFailure> {
        let mut states = Vec::new();
        let steps = self.steps.iter().map(Some);
        for (number, step) in std::iter::once(None).chain(steps).enumerate() {
            if let Some(step) = step {
                self.run_step(cluster, number, &**step).await?;
            }
            self.wait_until_settled(log).await?;
            let api = cluster.server.api.lock();
            fail_on_unsupported_features(state::unmodelled_features_from_events(&api))?;
            let when = format!("after {}", state::describe_test_step(number));
            creation_steps.record_new_objects(&api, &when);
            let generated = log.generated_object_names();
            states.push(ObjectsSnapshot::capture(&api, generated, &creation_steps, &self.ignored));
        }
        Ok(RestartCheckRunOutcome { states, writes: log.write_count() })
    }

    async fn run_step(
        &self,
        cluster: &Cluster,
        step_number: usize,
        step: &(dyn AsyncTestStep + 'a),
    ) -> Result<(), RestartFailure> {
        let finished = timeout(self.step_timeout(), step.run(cluster)).await;
        finished.map_err(|_| RestartFailure::StepTimedOut { step: step_number })
    }

    async fn wait_until_settled(&self, log: &ControllerWriteLog) -> Result<(), RestartFailure> {
        let next_attempt = || log.wait_until_write_attempts_exceed(log.attempted_write_count());
        let quiet = async {
            while timeout(self.required_time_without_writes(), next_attempt()).await.is_ok() {}
        };
        timeout(self.step_timeout(), quiet).await.map_err(|_| log.never_settled_error())
    }

    /// Returns how long the controller must go without writing to count as finished. Includes [`RESTART_DELAY`], so
    /// that a controller that is waiting to be restarted does not count as finished.
    fn required_time_without_writes(&self) -> Duration {
        self.quiet_period.saturating_add(RESTART_DELAY)
    }

    fn step_timeout(&self) -> Duration {
        self.required_time_without_writes().saturating_mul(STEP_TIMEOUT_IN_QUIET_PERIODS)
    }
}

fn fail_on_unsupported_features(unserved: BTreeSet<String>) -> Result<(), RestartFailure> {
    let what: Vec<String> = unserved.into_iter().collect();
    if what.is_empty() { Ok(()) } else { Err(RestartFailure::NotServed { what }) }
}
