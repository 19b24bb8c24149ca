//! Runs one trial: takes the controller through the steps, injects the fault, and waits for each step to settle.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::Arc,
    time::Duration,
};

use futures::future::{LocalBoxFuture, join};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{
    fault::{PlannedFault, StepMoment},
    invariant::Invariant,
    observer::Observer,
    process::Interceptor,
    record::{RunFailure, RunRecord, StepError, StepRecord},
    reference::Reference,
};
use crate::{
    api::{API_SERVER_COMPONENT, ApiServer, NOT_MODELLED_REASON, resource::EVENTS},
    cluster::{
        ApiService, Cluster,
        faults::{ALL_RESOURCES, Fault},
        service::ApiCaller,
    },
    object::Meta,
};

/// The time limit for a step, as a multiple of the quiet period.
const STEP_TIMEOUT_IN_QUIET_PERIODS: u32 = 10;
/// A controller that has not taken its Lease by then may use that Lease for something else.
const STARTUP_TIMEOUT_IN_QUIET_PERIODS: u32 = 6;
/// The quiet period of the built-in controllers.
const CLUSTER_QUIET_PERIOD: Duration = Duration::from_mins(1);
/// The quiet period of a step that equals the reference, unless it is the step under test.
const MINIMAL_QUIET_PERIOD: Duration = Duration::from_secs(5);
/// How long watches lag, and how long the controller is down for an edit.
const OUTAGE_PERIOD: Duration = Duration::from_secs(20);
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The kubelet's first back-off, for a controller that has ended by itself.
const BACKOFF_DELAY: Duration = Duration::from_secs(10);
const MAX_EXITS_PER_STEP: usize = 5;
const STARTUP_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A controller, and the steps through which a trial takes it.
pub trait Subject {
    /// Returns the number of the last step. Step 0 is the controller's start, and is not applied.
    fn last_step(&self) -> usize;

    fn apply_step<'a>(
        &'a self,
        cluster: &'a Cluster,
        step: usize,
    ) -> LocalBoxFuture<'a, Result<(), StepError>>;

    /// Runs the controller with `service`. Dropping the future kills it.
    fn run_controller<'a>(
        &'a self,
        cluster: &'a Cluster,
        service: ApiService,
    ) -> LocalBoxFuture<'a, ControllerExit>;
}

/// How a controller has ended by itself.
pub struct ControllerExit {
    pub message: String,
    /// Whether that ends the trial. Otherwise the controller is started again.
    pub is_failure: bool,
}

/// The settings that all trials of a search share.
pub struct Rules {
    /// How long the controller must go without writing for a step to have settled.
    pub quiet_period: Duration,
    /// The kind and path of each field that is not compared. An empty path stands for the whole object.
    pub ignored: Arc<[(String, String)]>,
    pub invariants: Vec<Invariant>,
    /// The namespace and name of the ServiceAccount to impersonate, for a controller without credentials.
    pub account: Option<(String, String)>,
}

#[derive(Clone, Copy)]
pub struct Trial<'a> {
    pub rules: &'a Rules,
    pub fault: Option<&'a PlannedFault>,
    /// Without one, the trial runs all steps, and waits for the whole quiet period in each.
    pub focus: Option<Focus<'a>>,
}

/// Shortens a trial to the step under test. Other steps settle as soon as they equal the reference.
#[derive(Clone, Copy)]
pub struct Focus<'a> {
    pub step: usize,
    pub reference: &'a Reference,
}

struct RunningTrial<'a> {
    trial: Trial<'a>,
    cluster: &'a Cluster,
    subject: &'a dyn Subject,
    interceptor: Arc<Interceptor>,
    observer: RefCell<Observer>,
    steps: RefCell<BTreeMap<usize, Arc<StepRecord>>>,
}

type Outcome<T = ()> = Result<T, RunFailure>;

impl Trial<'_> {
    /// Runs the trial in a cluster that is ready for the controller's start.
    pub async fn run(self, cluster: &Cluster, subject: &dyn Subject) -> RunRecord {
        let interceptor = Interceptor::new(self.fault.cloned(), cluster.server.faults.clone());
        let observer = RefCell::new(Observer::new(&cluster.server.api.lock()));
        let steps = RefCell::default();
        let run = RunningTrial { trial: self, cluster, subject, interceptor, observer, steps };
        let outcome = tokio::select! {
            biased;
            Err(failure) = run.supervise_controller() => Err(failure),
            Err(failure) = run.observe_cluster() => Err(failure),
            Err(failure) = run.follow_signals() => Err(failure),
            outcome = run.run_steps() => outcome,
        };
        run.into_record(outcome.err())
    }
}

impl RunningTrial<'_> {
    fn into_record(self, failure: Option<RunFailure>) -> RunRecord {
        let mut not_modelled = unmodelled_features(&self.cluster.server.api.lock());
        let resources = self.cluster.server.api.lock().resources();
        let denied = self.cluster.denied_requests().into_iter().collect();
        let (progress, journal) =
            (self.interceptor.progress.lock(), self.interceptor.journal.lock());
        not_modelled.extend(journal.not_modelled.iter().cloned());
        RunRecord {
            steps: self.steps.take(),
            failure: failure.map(|it| (journal.step, it)),
            has_fault_occurred: progress.has_occurred
                || progress.stall.as_ref().is_some_and(|it| it.fired() > 0),
            faulted_write: progress.write.clone(),
            last_requests: journal.excerpt(),
            not_modelled,
            unknown_resources: journal.unknown_resources.clone(),
            denied,
            lacks_permission: journal.lacks_permission,
            kinds: resources.iter().map(|it| it.kind.to_string()).collect(),
        }
    }

    async fn supervise_controller(&self) -> Outcome<Infallible> {
        let mut exits = BTreeMap::<usize, usize>::new();
        loop {
            self.interceptor.wait_for(|signals| !signals.is_held_down).await;
            let process = self.interceptor.start_controller();
            let account = self.trial.rules.account.clone();
            let caller = ApiCaller::Controller { account, process: Some(process.clone()) };
            let service = self.cluster.server.service(caller);
            let exit = tokio::select! {
                biased;
                () = process.wait_until_killed() => None,
                exit = self.subject.run_controller(self.cluster, service) => Some(exit),
            };
            let Some(ControllerExit { message, is_failure }) = exit else {
                sleep(RESTART_DELAY).await;
                continue;
            };
            self.interceptor.kill_controller();
            let count = exits.entry(self.interceptor.journal.lock().step).or_default();
            *count += 1;
            if is_failure {
                return Err(RunFailure::Exited { message });
            } else if *count > MAX_EXITS_PER_STEP {
                return Err(RunFailure::KeepsExiting { message });
            }
            sleep(BACKOFF_DELAY.min(self.trial.rules.quiet_period)).await;
        }
    }

    async fn observe_cluster(&self) -> Outcome<Infallible> {
        let mut changed = self.cluster.server.api.lock().subscribe_to_resource_version();
        loop {
            self.catch_up()?;
            // The sender lives as long as the cluster.
            let _ = changed.changed().await;
        }
    }

    fn catch_up(&self) -> Outcome {
        let (api, journal) = (self.cluster.server.api.lock(), self.interceptor.journal.lock());
        self.observer.borrow_mut().catch_up(&api, &journal, &self.trial.rules.invariants)
    }

    /// Ends the lag that a write has started, and fails once the controller is in a loop.
    async fn follow_signals(&self) -> Outcome<Infallible> {
        loop {
            self.interceptor.wait_for(|signals| signals.is_looping || signals.lag.is_some()).await;
            self.interceptor.journal.lock().detect_loop().map_or(Ok(()), Err)?;
            sleep(OUTAGE_PERIOD).await;
            self.interceptor.signals.send_modify(|signals| {
                signals.is_looping = false;
                signals.lag.take().iter().for_each(Fault::heal);
            });
            self.interceptor.journal.lock().record_activity();
        }
    }

    async fn run_steps(&self) -> Outcome {
        let Trial { fault, rules, .. } = self.trial;
        for step in (0..=self.subject.last_step()).take_while(|step| self.needs_step(*step)) {
            if fault == Some(&PlannedFault::MissedStep { step }) {
                continue;
            }
            self.observer.borrow_mut().begin_step(step);
            self.interceptor.journal.lock().begin_step(step);
            match fault.filter(|it| it.last_step() == step) {
                Some(fault) => self.run_step_with_fault(step, fault).await?,
                None => self.apply_step(step).await?,
            }
            // A fault may start a timer that does harm long after the step has reached the right state.
            let focus = self.trial.focus.filter(|it| it.step != step);
            let record = self.settle(step, focus.map(|it| it.reference)).await?;
            let api = self.cluster.server.api.lock();
            rules.invariants.iter().try_for_each(|it| it.check(&api, true))?;
            self.steps.borrow_mut().insert(step, Arc::new(record));
        }
        Ok(())
    }

    /// An error may stop a worker or leak a lock after the step's work is done, which only the next step shows.
    fn needs_step(&self, step: usize) -> bool {
        let Trial { fault, focus: Some(Focus { step: tested, reference }), .. } = self.trial else {
            return true;
        };
        let needs_next = |fault: &PlannedFault| {
            fault.is_error() && reference.allows(tested, &self.steps.borrow()[&tested], Some(fault))
        };
        step <= tested
            || (step == tested + 1 && reference.has_step(step) && fault.is_none_or(needs_next))
    }

    async fn apply_step(&self, step: usize) -> Outcome {
        if step > 0 {
            let applied = timeout(self.step_timeout(), self.subject.apply_step(self.cluster, step));
            applied.await.map_err(|_| RunFailure::StepTimedOut)?.map_err(RunFailure::StepFailed)?;
        }
        self.interceptor.journal.lock().record_activity();
        Ok(())
    }

    async fn run_step_with_fault(&self, step: usize, fault: &PlannedFault) -> Outcome {
        let (apply, interceptor) = (self.apply_step(step), &self.interceptor);
        match fault {
            PlannedFault::AtWrite(..) => apply.await,
            PlannedFault::LaggingWatch { resource, .. } => {
                self.stall_watches_during(resource, false, apply).await
            }
            PlannedFault::ExpiredWatch { resource, .. } => {
                self.stall_watches_during(resource, true, apply).await
            }
            PlannedFault::MissedStep { step: missed } => {
                let both = async { self.apply_step(*missed).await.and(apply.await) };
                self.stall_watches_during(ALL_RESOURCES, true, both).await
            }
            PlannedFault::Restart { .. } => {
                self.kill_controller_as_fault();
                self.wait_until_started().await;
                sleep(MINIMAL_QUIET_PERIOD).await;
                apply.await
            }
            PlannedFault::Downtime { .. } => {
                interceptor.signals.send_modify(|signals| signals.is_held_down = true);
                self.kill_controller_as_fault();
                let outage = async {
                    sleep(OUTAGE_PERIOD).await;
                    interceptor.signals.send_modify(|signals| signals.is_held_down = false);
                    interceptor.journal.lock().record_activity();
                };
                join(apply, outage).await.0
            }
            PlannedFault::StaleRestart { cached_before, resource, .. } => {
                if *cached_before == StepMoment::Edit {
                    interceptor.keep_stale_copy(&self.cluster.server.api.lock());
                }
                apply.await?;
                self.settle(step, self.trial.focus.map(|it| it.reference)).await?;
                self.restart_onto_stale_cache(resource.as_deref().unwrap_or(ALL_RESOURCES)).await;
                Ok(())
            }
        }
    }

    fn kill_controller_as_fault(&self) {
        self.interceptor.describe_fault_in_journal();
        self.interceptor.progress.lock().has_occurred = true;
        self.interceptor.kill_controller();
    }

    /// Runs `edit`, and holds back the events of `resource` for the outage period. With `expires`, they are lost.
    async fn stall_watches_during(
        &self,
        resource: &str,
        expires: bool,
        edit: impl Future<Output = Outcome>,
    ) -> Outcome {
        let server = &self.cluster.server;
        self.interceptor.describe_fault_in_journal();
        let stall = server.faults.stall_watches(resource);
        self.interceptor.progress.lock().stall = Some(stall.clone());
        let outage = async {
            sleep(OUTAGE_PERIOD).await;
            if expires {
                // The stall's count already shows whether the fault has occurred.
                let _ = server.faults.expire_watches(resource, server.api.lock().revision());
            }
            stall.heal();
            self.interceptor.journal.lock().record_activity();
        };
        join(edit, outage).await.0
    }

    async fn restart_onto_stale_cache(&self, resource: &str) {
        let stall = self.cluster.server.faults.stall_watches(resource);
        self.interceptor.progress.lock().stale_resource = Some(resource.to_owned());
        self.interceptor.describe_fault_in_journal();
        self.interceptor.kill_controller();
        self.wait_until_started().await;
        sleep(OUTAGE_PERIOD).await;
        self.interceptor.progress.lock().stale_resource = None;
        stall.heal();
        self.interceptor.journal.lock().record_activity();
    }

    async fn wait_until_started(&self) {
        let deadline = Instant::now() + self.quiet_period() * STARTUP_TIMEOUT_IN_QUIET_PERIODS;
        while self.interceptor.journal.lock().is_starting() && Instant::now() < deadline {
            sleep(STARTUP_POLL_INTERVAL).await;
        }
    }

    /// Waits for a quiet period, or only until the step equals `goal`.
    async fn settle(&self, step: usize, goal: Option<&Reference>) -> Outcome<StepRecord> {
        let quiet = async {
            let mut compared_at = None;
            loop {
                self.catch_up()?;
                let (activity, change, is_disturbed) = self.last_activity_and_change();
                let periods = if is_disturbed { STARTUP_TIMEOUT_IN_QUIET_PERIODS } else { 1 };
                let settled_at = (activity + self.quiet_period() * periods)
                    .max(change + self.quiet_period().min(CLUSTER_QUIET_PERIOD));
                let (now, compare_at) =
                    (Instant::now(), activity.max(change) + MINIMAL_QUIET_PERIOD);
                if now >= settled_at && self.interceptor.signals.borrow().lag.is_none() {
                    return Ok(self.record_step());
                }
                if let Some(reference) = goal
                    && now >= compare_at
                    && !is_disturbed
                    && compared_at.replace(compare_at) != Some(compare_at)
                {
                    let record = self.record_step();
                    if reference.allows(step, &record, self.trial.fault) {
                        return Ok(record);
                    }
                }
                let times = [settled_at, compare_at, now + MINIMAL_QUIET_PERIOD].into_iter();
                sleep_until(times.filter(|it| *it > now).min().unwrap_or(now)).await;
            }
        };
        let never_settled = || RunFailure::NeverSettled {
            last_writes: self.interceptor.journal.lock().last_writes(),
        };
        timeout(self.step_timeout(), quiet).await.map_err(|_| never_settled())?
    }

    /// Returns when the controller and the cluster last acted, and whether the fault or a restart is still going on.
    fn last_activity_and_change(&self) -> (Instant, Instant, bool) {
        let is_lagging = self.interceptor.signals.borrow().lag.is_some();
        let journal = self.interceptor.journal.lock();
        let last_change = self.observer.borrow().last_change;
        (journal.last_activity, last_change, is_lagging || journal.is_starting())
    }

    fn record_step(&self) -> StepRecord {
        let (api, journal) = (self.cluster.server.api.lock(), self.interceptor.journal.lock());
        let previous = self.steps.borrow().values().next_back().cloned();
        self.observer.borrow().record_step(&api, &journal, &self.trial.rules.ignored, previous)
    }

    /// Includes the delay of a restart, so that a controller that waits for one does not count as finished.
    fn quiet_period(&self) -> Duration {
        self.trial.rules.quiet_period.min(Duration::from_hours(24 * 365)) + RESTART_DELAY
    }

    fn step_timeout(&self) -> Duration {
        self.quiet_period() * STEP_TIMEOUT_IN_QUIET_PERIODS + OUTAGE_PERIOD
    }
}

/// Returns the messages of the `NotModelled` Events of controllers and kubelets. A kind that is only stored does not
/// count, because the controller's writes to it can still be compared.
fn unmodelled_features(api: &ApiServer) -> BTreeSet<String> {
    let events = api.list(&EVENTS, None);
    let unmodelled = events.iter().filter(|it| {
        it["reason"] == NOT_MODELLED_REASON && it["source"]["component"] != API_SERVER_COMPONENT
    });
    unmodelled.map(|it| it.text("/message").to_owned()).collect()
}
