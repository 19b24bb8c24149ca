//! Runs one trial on a thread with namespaces of its own: a new cluster, the installation, and the program.

use std::{cell::RefCell, io, panic::resume_unwind, thread, time::Duration};

use futures::{FutureExt, future::LocalBoxFuture};
use jiff::Timestamp;
use nix::sched::{CloneFlags, unshare};
use simulator_kubernetes::{
    ApiService, Behavior, Cluster,
    api::resource::PODS,
    object::Meta,
    search::{
        ControllerExit, Focus, Invariant, PlannedFault, Rules, RunRecord, StepError, Subject, Trial,
    },
    tls::CertificateAuthority,
};
use simulator_process::{SteppedClock, isolate_thread};
use tokio::{runtime::Builder, time::sleep};

use crate::{
    error::CheckError,
    inputs::{Installation, Steps},
    options::CheckOptions,
    pod::{
        self, ApiServerIdentity, ConnectionMonitor, ControllerLog, ControllerProgram,
        FailedConnections,
    },
};

/// Longer than the common requeue interval of five minutes.
const VIRTUAL_QUIET_PERIOD: Duration = Duration::from_mins(6);
const REAL_QUIET_PERIOD: Duration = Duration::from_secs(30);
/// Covers an outage, and the wait for the Lease after it.
const MIN_RETRY_PERIOD: Duration = Duration::from_secs(40);
const JOB_COMPLETION_INTERVAL: Duration = Duration::from_secs(4);
/// As much as a main thread has.
const TRIAL_STACK_BYTES: usize = 8 << 20;

pub(crate) struct TrialRunner {
    pub(crate) installation: Installation,
    pub(crate) steps: Steps,
    /// Why the trials run in real time, if they do.
    pub(crate) real_time_reason: Option<String>,
    rules: Rules,
    api_server: ApiServerIdentity,
    pub(crate) watches_unix_sockets: bool,
}

pub(crate) struct TrialResult {
    pub(crate) record: RunRecord,
    pub(crate) log: ControllerLog,
    pub(crate) failed_connections: FailedConnections,
    pub(crate) command_line: Vec<String>,
}

impl TrialRunner {
    /// Without a `real_time_reason`, the trials get the virtual clock if this machine allows it.
    pub(crate) fn new(
        options: &CheckOptions,
        real_time_reason: Option<String>,
    ) -> Result<Self, CheckError> {
        let name = &options.command[0];
        if !pod::is_executable(name) {
            return Err(CheckError::NoProgram(name.clone()));
        }
        // tokio's first runtime opens files for all later ones, so it must not be in a trial's own file table.
        Builder::new_current_thread()
            .enable_io()
            .build()
            .map_err(CheckError::system("start tokio"))?;
        let compile = |source: &String| {
            Invariant::compile(source)
                .map_err(|why| CheckError::Invariant { invariant: source.clone(), why })
        };
        let invariants = options.invariant.iter().map(compile).collect::<Result<_, _>>()?;
        let certificates = CheckError::system("create the cluster's certificates");
        let authority = CertificateAuthority::generate().map_err(&certificates)?;
        let api_server = ApiServerIdentity::new(&authority).map_err(&certificates)?;
        let (steps, installation) =
            (Steps::read(&options.steps)?, Installation::read(options, &authority)?);
        let real_time_reason = real_time_reason
            .or_else(|| SteppedClock::check_availability().err().map(|why| why.to_string()));
        let default =
            if real_time_reason.is_some() { REAL_QUIET_PERIOD } else { VIRTUAL_QUIET_PERIOD };
        let (quiet_period, ignored) =
            (options.quiet_period.unwrap_or(default), options.ignore.clone().into());
        let rules = Rules { quiet_period, ignored, invariants, account: None };
        let watches_unix_sockets = !options.ignores_connection(pod::UNIX_SCHEME);
        Ok(Self { installation, steps, real_time_reason, rules, api_server, watches_unix_sockets })
    }

    /// Runs a trial. `seed` varies the UIDs, generated names, delays and timestamps.
    pub(crate) fn run(
        &self,
        seed: u64,
        fault: Option<&PlannedFault>,
        focus: Option<Focus>,
    ) -> Result<TrialResult, CheckError> {
        let trial = Trial { rules: &self.rules, fault, focus };
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("trial".into()).stack_size(TRIAL_STACK_BYTES);
            let thread = thread.spawn_scoped(scope, || self.run_on_this_thread(seed, trial));
            let thread = thread.map_err(CheckError::system("start a thread"))?;
            thread.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "a trial in real time starts at the current time"
    )]
    fn run_on_this_thread(&self, seed: u64, trial: Trial) -> Result<TrialResult, CheckError> {
        isolate_thread()?;
        // Otherwise another trial's new process would keep this trial's sockets open until its `exec`.
        unshare(CloneFlags::CLONE_FILES)
            .map_err(|it| CheckError::system("separate a trial's files")(it.into()))?;
        pod::set_up_loopback().map_err(CheckError::system("set up the pod's network"))?;
        let template = &self.installation.workload["spec"]["template"];
        pod::enter_pod_filesystem(
            template,
            self.installation.container_in(template),
            &self.installation.command,
        )
        .map_err(CheckError::system("set up the pod's files"))?;
        let mut builder = Builder::new_current_thread();
        let result = if self.real_time_reason.is_some() {
            let runtime = builder.enable_all().build();
            runtime.map(|it| it.block_on(self.run_in_cluster(seed, trial, Timestamp::now())))
        } else {
            // Trials that start together must not agree on a value that depends on the second or the minute.
            let offset = Duration::from_secs(seed * 1201 % 3600);
            SteppedClock::block_on(&mut builder, offset, async |clock| {
                let now = Timestamp::try_from(clock.start_time()).unwrap_or(Timestamp::UNIX_EPOCH);
                self.run_in_cluster(seed, trial, now).await
            })
        };
        result.map_err(CheckError::system("give the controller its clock"))?
    }

    async fn run_in_cluster(
        &self,
        seed: u64,
        trial: Trial<'_>,
        now: Timestamp,
    ) -> Result<TrialResult, CheckError> {
        let Self { installation, api_server, .. } = self;
        let cluster = installation.template.start(seed, now);
        let pod = installation.install(&cluster).await?;
        let pod_ip = pod.text("/status/podIP").parse();
        let pod_ip =
            pod_ip.map_err(|_| CheckError::PodNotStarted("it has no address".to_owned()))?;
        cluster.serve_program_at(pod_ip);
        let network = CheckError::system("watch the pod's connections");
        let monitor =
            ConnectionMonitor::start(ApiServerIdentity::ADDRESS, pod_ip).await.map_err(&network)?;
        let (log, command_line, written_files) = Default::default();
        let unix_monitor = self.watches_unix_sockets.then_some(&monitor);
        let program = ControllerProgram {
            installation,
            api_server,
            pod,
            unix_monitor,
            log,
            command_line,
            written_files,
        };
        program.write_identity(&cluster).map_err(CheckError::system("write the pod's files"))?;
        let subject = ProgramUnderTest {
            runner: self,
            program,
            monitor: &monitor,
            error: RefCell::default(),
        };
        let record = tokio::select! {
            biased;
            Err(error) = monitor.run() => return Err(network(error)),
            () = pod::wait_for_timerfd(), if self.real_time_reason.is_none() => return Err(CheckError::NeedsRealTime),
            () = complete_jobs(&cluster) => unreachable!("it never ends"),
            record = trial.run(&cluster, &subject) => record,
        };
        subject
            .error
            .take()
            .map_or(Ok(()), Err)
            .map_err(CheckError::system("run the controller"))?;
        let (log, command_line) = (subject.program.log.take(), subject.program.command_line.take());
        Ok(TrialResult { record, log, failed_connections: monitor.finish(), command_line })
    }
}

struct ProgramUnderTest<'a> {
    runner: &'a TrialRunner,
    program: ControllerProgram<'a>,
    monitor: &'a ConnectionMonitor,
    /// A failure of this machine, which must not count as one of the controller.
    error: RefCell<Option<io::Error>>,
}

impl Subject for ProgramUnderTest<'_> {
    fn last_step(&self) -> usize {
        self.runner.steps.recreation_step()
    }

    fn apply_step<'a>(
        &'a self,
        cluster: &'a Cluster,
        step: usize,
    ) -> LocalBoxFuture<'a, Result<(), StepError>> {
        self.monitor.begin_steps();
        self.program.log.borrow_mut().end_step(step - 1);
        let patience = self.runner.rules.quiet_period.min(VIRTUAL_QUIET_PERIOD) + MIN_RETRY_PERIOD;
        self.runner.steps.apply(cluster, step, patience).boxed_local()
    }

    fn run_controller<'a>(
        &'a self,
        cluster: &'a Cluster,
        service: ApiService,
    ) -> LocalBoxFuture<'a, ControllerExit> {
        let end_trial = |error| {
            self.error.replace(Some(error));
            ControllerExit { message: String::new(), is_failure: true }
        };
        self.program.run(cluster, service).map(move |it| it.unwrap_or_else(end_trial)).boxed_local()
    }
}

/// Lets the pods of Jobs succeed after a few seconds. No program runs in them.
async fn complete_jobs(cluster: &Cluster) {
    loop {
        sleep(JOB_COMPLETION_INTERVAL).await;
        for pod in cluster.read_api(|api| api.list(&PODS, None)) {
            if pod["status"]["phase"] == "Running"
                && pod.controller().is_some_and(|it| it.kind == "Job")
            {
                cluster.set_pod_behavior(pod.namespace(), pod.name(), Behavior::Exit(0));
            }
        }
    }
}
