//! Executes a scenario in any world: performs its actions and polls the cluster until each expectation is met.
//!
//! Invariants: every observation is checked against every invariant, and every run ends with a verdict.

mod data;
mod episodes;
mod expect;
mod faults;
mod histories;
mod remarks;
mod said;
mod schedule;
mod second_cluster;
mod timeline;
mod unscripted;
mod untested;

use std::{collections::BTreeMap, time::Duration};

use chaos::{
    Observation, Violation,
    history::{History, Summary},
    invariants::{Invariant, Watch},
    traffic::{Rates, Traffic, Watcher},
};

use self::{expect::last_drill, schedule::FaultSchedule};
pub use crate::run::{Event, Outcome};
use crate::{
    report::{AFTERWARDS, Aspect, Moment, StepReport, Untested, Verdict},
    run::{About, ClusterSnapshot, Mark, Request, Soak},
    scenario::{
        Action, Deed, Instruction, Scenario, Step, Volumes,
        actions::{Data, others::MAKE},
        slot::Value,
    },
    user::User,
    world::{Calls, WorldFailed},
};

/// Interval between observations of the cluster.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// A failure that ends a run early.
#[derive(Debug)]
struct Stopped {
    verdict: Verdict,
    reason: String,
    /// The category of the operator's failure, or `None` if the world or the scenario is the cause.
    aspect: Option<Aspect>,
}

impl Stopped {
    /// Creates a failure without a category. `ScenarioRun::check_expectation` sets one for failed expectations.
    fn new(verdict: Verdict, reason: String) -> Self {
        Self { verdict, reason, aspect: None }
    }
}

impl From<WorldFailed> for Stopped {
    fn from(failed: WorldFailed) -> Self {
        let aspect = matches!(failed, WorldFailed::Etcd(_)).then_some(Aspect::GetsThere);
        Self { verdict: Verdict::Crash, reason: failed.to_string(), aspect }
    }
}

/// Runs the scenario, passing each event to `tell` as it happens.
pub async fn run(user: &User, scenario: &Scenario, tell: &mut dyn FnMut(Event)) -> Outcome {
    run_on(user, scenario, None, tell).await
}

/// Runs the scenario, followed by the soak run if one is given.
pub async fn run_on(
    user: &User,
    scenario: &Scenario,
    soak: Option<&Soak>,
    tell: &mut dyn FnMut(Event),
) -> Outcome {
    let request = Request { soak: soak.cloned(), ..Request::new(scenario.clone(), 0) };
    run_as(user, &request, tell).await
}

/// Runs `request` in the world of `user`.
pub async fn run_as(user: &User, request: &Request, tell: &mut dyn FnMut(Event)) -> Outcome {
    let (scenario, soak) = (&request.scenario, request.soak.as_ref());
    let mut run = Run {
        user,
        scenario,
        tell,
        watch: Watch::default(),
        traffic: None,
        watcher: None,
        in_git_with_a_backup: false,
        settled_history: Vec::new(),
        ended_histories: histories::Histories::new(request),
        summary: Summary::default(),
        last: None,
        second_clusters: second_cluster::SecondClusters::default(),
        deleted: None,
        destroyed: None,
        resized: None,
        timeline: Vec::new(),
        faults: FaultSchedule::default(),
        untested: Vec::new(),
        unjudged: Vec::new(),
        said_then: None,
        step_began: Duration::ZERO,
        histories: 0,
        drills: 0,
        largest_database: 0,
        told: 0,
        noted: remarks::Noted::default(),
        went_back: 0,
        situations: BTreeMap::new(),
        called: Calls::default(),
        per: soak.map_or(Duration::from_secs(1), |soak| soak.per),
        leaves_out_what_cannot_be_done: soak.is_some(),
        ends_when_broken: request.ends_when_broken,
        oracles: unscripted::Oracles::default(),
    };
    let longest = soak.map_or(longest(scenario), |soak| soak.lasting * 2 + longest(scenario));
    let living = async {
        match soak {
            None => run.all().await,
            Some(soak) => run.soak(soak).await,
        }
    };
    let ended = tokio::select! {
        biased;
        ended = living => ended,
        () = user.pass(longest) => Err(stuck(longest)),
    };
    run.conclude(ended).await
}

/// Returns the timeout for a whole run, on the world's clock: twice the scenario's waits and timeouts, plus a margin.
fn longest(scenario: &Scenario) -> Duration {
    const PLENTY: Duration = Duration::from_secs(30 * 60);
    let told = scenario.steps.iter().flat_map(|step| &step.instructions);
    let spans = told.map(|instruction| match instruction {
        Instruction::Do(Action::Wait(span)) => span.duration(),
        Instruction::Do(_) => Duration::ZERO,
        Instruction::Expect(expectation) => expectation.longest(),
    });
    spans.sum::<Duration>() * 2 + PLENTY
}

fn stuck(after: Duration) -> Stopped {
    let minutes = after.as_secs() / 60;
    Stopped::new(Verdict::Crash, format!("the run was stuck: it timed out after {minutes} minutes"))
}

struct Run<'a> {
    user: &'a User,
    scenario: &'a Scenario,
    tell: &'a mut dyn FnMut(Event),
    watch: Watch,
    traffic: Option<Traffic>,
    /// A watch client that stays connected across restores.
    watcher: Option<Watcher>,
    /// Whether the user's last manifest bootstraps the cluster from a backup.
    in_git_with_a_backup: bool,
    /// Violations found in the histories of clients that have stopped.
    settled_history: Vec<Violation>,
    ended_histories: histories::Histories,
    summary: Summary,
    last: Option<Observation>,
    second_clusters: second_cluster::SecondClusters,
    /// When the user last deleted the cluster.
    deleted: Option<Duration>,
    /// When a fault last destroyed data.
    destroyed: Option<Duration>,
    /// When the user last changed the size, and the previous size.
    resized: Option<(Duration, u32)>,
    timeline: Vec<Moment>,
    faults: FaultSchedule,
    /// Faults found so far that tested nothing.
    untested: Vec<Untested>,
    /// Injected faults that no expectation or wait has followed yet.
    unjudged: Vec<String>,
    /// The status summary at the time of the first invariant violation.
    said_then: Option<Vec<String>>,
    step_began: Duration,
    /// Number of times the clients have restarted with a new history.
    histories: u32,
    /// Number of drills (restore tests) that passed.
    drills: u64,
    /// Largest database file of any member since the last soak report, in bytes.
    largest_database: i64,
    /// The highest revision that clients have seen for this cluster's data.
    told: i64,
    noted: remarks::Noted,
    /// Number of in-place restores requested.
    went_back: u32,
    situations: BTreeMap<String, u64>,
    /// The operator's call counts at the last observation.
    called: Calls,
    /// The period that replaces one second in the scenario's traffic rates.
    per: Duration,
    /// Whether to skip faults that the world does not support. True for the generated faults of a soak run.
    leaves_out_what_cannot_be_done: bool,
    ends_when_broken: bool,
    /// Unused unless the scenario is unscripted.
    oracles: unscripted::Oracles,
}

impl Run<'_> {
    async fn all(&mut self) -> Result<(), Stopped> {
        for own in &self.scenario.surroundings.own {
            let values = [Value::Kind(own.kind), Value::Text(own.name.clone())];
            self.have_done(&MAKE.deed(values)).await?;
        }
        for (index, step) in self.scenario.steps.iter().enumerate() {
            self.one(index, step).await?;
        }
        for expectation in &self.scenario.finally {
            self.judge(expectation).await?;
        }
        Ok(())
    }

    /// Runs one step and emits its report.
    async fn one(&mut self, index: usize, step: &Step) -> Result<(), Stopped> {
        (self.tell)(Event::Began { index, title: step.title.clone() });
        let (began, calls) = (self.user.elapsed(), self.user.world.calls());
        self.step_began = began;
        let result = self.step(step).await;
        let report = StepReport {
            title: step.title.clone(),
            began,
            took: self.user.elapsed() - began,
            wall: Duration::ZERO,
            calls: self.user.world.calls().map(|now| now.since(&calls.unwrap_or_default())),
            timeline: std::mem::take(&mut self.timeline),
            failed: result.as_ref().err().map(|stopped| stopped.reason.clone()),
        };
        (self.tell)(Event::Ended(report));
        result
    }

    async fn step(&mut self, step: &Step) -> Result<(), Stopped> {
        for instruction in &step.instructions {
            match instruction {
                Instruction::Do(action) => self.act(action).await?,
                Instruction::Expect(expectation) => self.judge(expectation).await?,
            }
        }
        Ok(())
    }

    async fn act(&mut self, action: &Action) -> Result<(), Stopped> {
        match action {
            Action::Strike(strike) => self.strike(*strike).await,
            Action::Heal => {
                self.call_off();
                self.heal().await
            }
            Action::Wait(span) => {
                self.note(format!("user: {action}"));
                let end = self.user.elapsed() + span.duration();
                while self.user.elapsed() < end {
                    self.pass(end - self.user.elapsed()).await?;
                    self.look().await?;
                }
                self.unjudged.clear();
                Ok(())
            }
            Action::User(deed) => self.have_done(deed).await,
        }
    }

    /// Performs a user action, and stops or restarts client traffic according to its effect on the data.
    async fn have_done(&mut self, deed: &Deed) -> Result<(), Stopped> {
        self.note(format!("user: {deed}"));
        self.mark(About::User, deed.to_string(), None);
        if self.scenario.unscripted {
            return self.try_deed(deed).await;
        }
        match deed.row.data {
            Data::Ends => {
                self.stop_traffic().await;
                self.deleted = Some(self.user.elapsed());
            }
            Data::GoesBack => {
                self.stop_traffic().await;
                self.went_back += 1;
            }
            _ => {}
        }
        self.patiently(async |user, cluster| (deed.row.act)(user, cluster, deed).await).await?;
        match deed.row.data {
            Data::Moves => self.note_resize(),
            // The new cluster may start with data from a backup or from retained volumes.
            Data::BeginsAgain if self.in_git_with_a_backup || self.keeps_volumes() => {
                self.start_traffic_anew();
            }
            Data::Begins | Data::BeginsAgain => {
                self.in_git_with_a_backup = false;
                self.told = 0;
                self.start_traffic(0);
                self.start_watcher();
            }
            Data::Returns => {
                self.in_git_with_a_backup = true;
                self.start_traffic_anew();
            }
            Data::Stays | Data::GoesBack | Data::Ends => {}
        }
        Ok(())
    }

    fn note_resize(&mut self) {
        let before = self.last.as_ref().and_then(|look| look.resource.as_ref());
        self.resized = before.map(|before| (self.user.elapsed(), before.wanted));
    }

    fn keeps_volumes(&self) -> bool {
        self.scenario.cluster.volumes == Volumes::Kept
    }

    /// Starts the watch client if the scenario has traffic and includes a restore.
    fn start_watcher(&mut self) {
        let told = self.scenario.steps.iter().flat_map(|step| &step.instructions);
        let mut deeds = told.filter_map(|instruction| match instruction {
            Instruction::Do(Action::User(deed)) => Some(deed.row.data),
            _ => None,
        });
        let is_restored = deeds.any(|it| matches!(it, Data::Returns | Data::GoesBack));
        let watches = is_restored && self.scenario.traffic.is_some();
        self.watcher = watches.then(|| self.user.start_watcher());
    }

    /// Starts the clients with history number `history`, if the scenario has traffic.
    fn start_traffic(&mut self, history: u32) {
        self.traffic = self.scenario.traffic.map(|traffic| {
            self.user.start_traffic(Rates {
                puts: traffic.puts,
                reads: traffic.reads,
                per: self.per,
                keys: traffic.keys,
                history,
            })
        });
        if let Some(traffic) = &self.traffic {
            traffic.history().after = self.told;
            traffic.allow_removals(self.ended_histories.removals);
        }
    }

    /// Starts the clients with a new history, which assumes nothing about earlier writes.
    fn start_traffic_anew(&mut self) {
        self.histories += 1;
        self.start_traffic(self.histories);
    }

    /// Observes the cluster once, updates the timeline and checks all invariants.
    async fn look(&mut self) -> Result<(), Stopped> {
        if let Some(reason) = self.user.world.crashed() {
            self.operator_has_ended(reason)?;
        }
        let mut look = self.patiently(async |user, cluster| user.look(cluster).await).await?;
        look.deleted = self.deleted;
        look.destroyed = self.destroyed;
        look.resized = self.resized;
        look.went_back = self.went_back;
        let begun_again = self.second_clusters.take_out(&mut look);
        for what in timeline::changes(self.last.as_ref(), &look).into_iter().chain(begun_again) {
            self.note_at(look.at, what);
        }
        let (before, now) = (self.last.as_ref().and_then(last_drill), last_drill(&look));
        if now.is_some() && now != before {
            self.drills += 1;
            self.note_at(look.at, "status: a drill has passed".to_owned());
        }
        let databases = look.members().map(|member| member.database);
        self.largest_database = databases.fold(self.largest_database, i64::max);
        let calls = self.user.world.calls();
        let made = calls.as_ref().map(|now| now.since(&self.called));
        let snapshot = ClusterSnapshot::of(&look, made.as_ref());
        self.called = calls.unwrap_or_default();
        (self.tell)(Event::Looked(Box::new(snapshot)));
        let mut violations = self.watch.judge(&look);
        if self.scenario.unscripted {
            let found = self.ask_oracles(&look).await?;
            violations.extend(found.into_iter().filter(|it| self.watch.add(it)));
        }
        for violation in violations {
            self.mark(About::Violation, violation.to_string(), None);
            self.note_at(look.at, format!("VIOLATION {violation}"));
        }
        self.noted.ready.judge(&look);
        self.last = Some(look);
        if self.said_then.is_none() && !self.watch.violations().is_empty() {
            self.said_then = Some(self.said().await);
        }
        match self.watch.violations().first() {
            Some(first) if self.ends_when_broken && self.user.elapsed() > first.at + AFTERWARDS => {
                Err(Stopped::new(Verdict::Safety, first.to_string()))
            }
            _ => self.follow_advice().await,
        }
    }

    fn mark(&mut self, about: About, what: String, whom: Option<String>) {
        let at = self.user.elapsed();
        (self.tell)(Event::Marked(Mark { at, about, what, whom }));
    }

    fn note(&mut self, what: String) {
        self.note_at(self.user.elapsed(), what);
    }

    fn note_at(&mut self, at: Duration, what: String) {
        let moment = Moment { at, what };
        self.timeline.push(moment.clone());
        (self.tell)(Event::Happened(moment));
    }

    /// Stops the clients and checks their history.
    async fn stop_traffic(&mut self) {
        let Some(mut traffic) = self.traffic.take() else {
            return;
        };
        traffic.stop().await;
        let history = traffic.history();
        self.end_history(&history);
        self.told = history.highest_revision();
        self.summary = self.summary.and(history.summary(self.user.elapsed()));
    }

    /// Returns a copy of the current history, so that clients can continue while it is checked.
    fn history(&self) -> History {
        self.traffic.as_ref().map(|traffic| traffic.history().clone()).unwrap_or_default()
    }

    fn violations(&self) -> Vec<Violation> {
        let mut all = self.watch.violations().to_vec();
        all.extend(self.user.world.noticed());
        all.extend(self.settled_history.iter().cloned());
        all.extend(self.verify(&self.history()).violations);
        all
    }

    async fn conclude(mut self, ended: Result<(), Stopped>) -> Outcome {
        let untested = match &ended {
            Ok(()) => self.untested(),
            // Report only the failure that ended the run.
            Err(_) => Vec::new(),
        };
        // A real cluster outlives the run, so remove all faults.
        if let Err(stopped) = self.heal().await {
            self.note(format!("failed to heal faults: {}", stopped.reason));
        }
        if ended.is_err() {
            self.read_back_all_the_same().await;
        } else {
            self.wait_for_the_watcher().await;
        }
        self.stop_traffic().await;
        let violations = self.violations();
        let seen_before = self.watch.violations();
        for violation in violations.iter().filter(|it| !seen_before.contains(it)) {
            (self.tell)(Event::Marked(Mark {
                at: violation.at,
                about: About::Violation,
                what: violation.to_string(),
                whom: None,
            }));
        }
        self.situations.extend(self.user.situations());
        let has_failed = !violations.is_empty() || ended.is_err();
        let said = if has_failed { self.said().await } else { Vec::new() };
        let remarks = self.remarks(&ended).await;
        let ended = ended.and_then(|()| self.ended_histories.require_decided());
        let (verdict, reason) = match (violations.first(), ended) {
            (Some(violation), _) => (Verdict::Safety, Some(violation.to_string())),
            (None, Err(stopped)) => (stopped.verdict, Some(stopped.reason)),
            (None, Ok(())) => (Verdict::Pass, None),
        };
        Outcome {
            verdict,
            reason,
            traffic: self.traffic_summary(),
            histories: self.ended_histories.kept.unwrap_or_default(),
            violations,
            said,
            remarks,
            situations: self.situations,
            object_counts: self.user.object_counts(),
            untested,
            took: self.user.elapsed(),
        }
    }
}
