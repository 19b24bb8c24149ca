//! Writes the periodic reports of a soak run, and enforces its memory and write-stall limits.
//!
//! Invariants: every report includes this process's memory use, so that leaks are visible. A run that ends early
//! reports the reason, the episode and a reproduce command. Failures are saved immediately.

use std::time::Duration;

use serde_json::{Value, json};
use simulator::determinism::wall_time;

use super::{episode::Current, journal::Journal, metrics::Metrics, reached::Reached};
use crate::{
    cli,
    commands::CommandFailed,
    memory::memory_kib,
    report::{Subject, Verdict},
    run::{About, Event, Mark, Ran, SoakProgress, WorldKind},
    scenario::Scenario,
    show::{progress::Progress, seconds},
    stop_signal,
};

pub(super) struct Diary<'a> {
    options: &'a cli::Soak,
    subject: Subject,
    journal: Option<Journal>,
    next: Duration,
    began: Duration,
    beginning: &'a Scenario,
    /// The totals of the earlier processes that this soak run resumes.
    before: Reached,
    reached: Reached,
    metrics: Metrics,
    last: Option<SoakProgress>,
    /// The size of the largest database file since the last report, in bytes.
    database: i64,
    episode: Current,
    progress: Progress,
}

impl<'a> Diary<'a> {
    pub(super) fn begin(
        options: &'a cli::Soak,
        subject: Subject,
        journal: Option<Journal>,
        beginning: &'a Scenario,
        before: Reached,
        metrics: Metrics,
    ) -> Self {
        let mut diary = Self {
            options,
            subject,
            journal,
            next: options.report_every.duration(),
            began: wall_time(),
            last: None,
            database: 0,
            beginning,
            reached: before.clone(),
            before,
            metrics,
            episode: Current::default(),
            progress: Progress::on_stderr(),
        };
        #[expect(
            clippy::disallowed_methods,
            reason = "the start time is shown to users as a wall-clock date"
        )]
        let now = jiff::Timestamp::now();
        let Subject { world, seed, etcd_version, reproduce, .. } = &diary.subject;
        let mut text = format!("seed {seed}, etcd {etcd_version}, world {world}, started {now:.0}");
        let lived = diary.before.world;
        if !lived.is_zero() {
            text = format!("{text}, resumed after {}", span(lived));
        }
        let line = json!({
            "what": "begin",
            "at": now.to_string(),
            "seed": seed,
            "etcd_version": etcd_version,
            "world": world,
            "version": env!("CARGO_PKG_VERSION"),
            "build": *cli::BUILD,
            "resumed_after_s": lived.as_secs(),
            "command": reproduce,
        });
        diary.note_reached();
        diary.say(&line, &text);
        diary
    }

    pub(super) fn hear(&mut self, event: Event) {
        self.episode.hear(&event);
        match event {
            Event::Turned(reached) => {
                self.database = self.database.max(reached.database);
                let sum = self.before.and(&reached, wall_time() - self.began);
                self.reached = Reached { failed: self.reached.failed.take(), ..sum };
                self.last = Some(reached.clone());
                self.note_reached();
                if reached.at >= self.next {
                    self.next = reached.at + self.options.report_every.duration();
                    self.report(&reached, "report");
                }
            }
            Event::Marked(mark) if mark.about == About::Violation => self.found(&mark),
            Event::Waiting { at, missing } => {
                self.progress.show(&format!("{}  {missing}", seconds(at)));
            }
            Event::Happened(moment) if self.options.verbose => {
                self.progress.clear();
                println!("{:>10}  {}", seconds(moment.at), moment.what);
            }
            _ => {}
        }
        // The `kube` world handles the signal itself, because it has to clean up first.
        if self.options.world != WorldKind::Kube
            && let Some(signal) = stop_signal::received()
        {
            self.last_report();
            let line = json!({"what": "stopped", "by": signal.to_string()});
            self.say(&line, &format!("STOPPED  by {signal}"));
            let found = self.reached.failed.as_ref().map(|(verdict, _)| verdict.exit_code());
            std::process::exit(found.unwrap_or(signal.exit_code()).into());
        }
    }

    fn note_reached(&self) {
        self.metrics.set(&self.reached, self.last.as_ref().map_or(0, |last| last.database));
        if let Some(journal) = &self.journal {
            journal.reach(&self.reached);
        }
    }

    /// Records a failure in the checkpoint if it is worse than any earlier one.
    fn fail(&mut self, verdict: Verdict, why: &str) {
        if self.reached.failed.as_ref().is_none_or(|(known, _)| known.worse(verdict) != *known) {
            self.reached.failed = Some((verdict, why.to_owned()));
            self.note_reached();
        }
    }

    /// Saves and reports a violation immediately, because the process may be killed before the episode ends.
    fn found(&mut self, violation: &Mark) {
        if matches!(self.reached.failed, Some((Verdict::Safety, _))) {
            return;
        }
        let why = &violation.what;
        let mut so_far = Ran::crashed(why.clone(), violation.at);
        so_far.outcome.verdict = Verdict::Safety;
        if let Err(error) = self.keep_the_episode(so_far) {
            eprintln!("{error}");
        }
        self.fail(Verdict::Safety, why);
        let line = json!({"what": "violation", "reason": why, "episode": self.episode.lines()});
        self.say(&line, &format!("VIOLATION  {why}"));
    }

    /// Appends `line` to the soak log, and prints either `line` (with `--json`) or `text`.
    fn say(&mut self, line: &Value, text: &str) {
        self.progress.clear();
        if let Some(journal) = &mut self.journal {
            journal.write(line);
        }
        if self.options.json {
            println!("{line}");
        } else {
            println!("{text}");
        }
    }

    fn last_report(&mut self) {
        if let Some(last) = self.last.take() {
            self.report(&last, "end");
        }
    }

    fn report(&mut self, reached: &SoakProgress, what: &str) {
        let (wall, memory) = (self.reached.wall, memory_kib("self", "VmRSS:"));
        let database = std::mem::take(&mut self.database).max(reached.database);
        let reached = self.reached.clone();
        let clients = &reached.clients;
        // The normal interval between writes does not count as a stall.
        let pause = self.options.per.duration() / self.options.puts;
        let stall = Duration::from_millis(clients.longest_stall_ms).saturating_sub(pause);
        let mut line = json!({
            "what": what,
            "world_s": reached.world.as_secs(),
            "wall_s": wall.as_secs_f64(),
            "episodes": reached.episodes,
            "faults": reached.faults,
            "drills": reached.drills,
            "clients": clients,
            "longest_stall_ms": stall.as_millis() as u64,
            "database_bytes": database,
            "resident_kib": memory,
        });
        let mib =
            memory.map_or("? MiB".to_owned(), |kib| format!("{:.1} MiB", kib as f64 / 1024.0));
        let mut text = format!(
            "{:>8} world time, {:>8.0} s wall-clock: {} episodes, {} faults, {} backups \
             verified, {} writes acknowledged, {} unknown, {} reads, longest stall {:.1} s, \
             largest database {:.1} MiB, memory {mib}",
            span(reached.world),
            wall.as_secs_f64(),
            reached.episodes,
            reached.faults,
            reached.drills,
            clients.acknowledged,
            clients.unknown,
            clients.reads,
            stall.as_secs_f64(),
            database as f64 / f64::from(1 << 20),
        );
        if let Some(over) = self.over_a_limit(memory, stall) {
            line["over"] = over.clone().into();
            text = format!("{text}\n  over the limit: {over}");
            self.fail(Verdict::Liveness, &over);
        }
        self.say(&line, &text);
    }

    fn over_a_limit(&self, memory: Option<u64>, stall: Duration) -> Option<String> {
        let most = self.options.most_memory;
        let memory = memory.map(|kib| kib / 1024).zip(most).filter(|(has, most)| has > most);
        let longest = self.options.longest_stall.filter(|longest| stall > longest.duration());
        memory
            .map(|(has, most)| format!("{has} MiB of memory in use; the limit is {most} MiB"))
            .or_else(|| {
                longest.map(|it| {
                    format!(
                        "no write was acknowledged for {:.1} s; the limit is {it}",
                        stall.as_secs_f64()
                    )
                })
            })
    }

    pub(super) fn close(mut self, ran: Ran) -> Result<Verdict, CommandFailed> {
        self.last_report();
        let outcome = &ran.outcome;
        let (took, mut verdict, mut reason) =
            (self.before.world + outcome.took, outcome.verdict, outcome.reason.clone());
        if let (Verdict::Pass, Some((failed, why))) = (verdict, self.reached.failed.clone()) {
            (verdict, reason) = (failed, Some(why));
        }
        let line = json!({
            "what": "verdict",
            "verdict": verdict,
            "reason": reason,
            "said": outcome.said,
            "episode": self.episode.lines(),
            "situations": outcome.situations,
            "world_s": took.as_secs(),
            "reproduce": self.subject.reproduce,
        });
        let mut text: Vec<String> = reason.iter().map(|reason| format!("why: {reason}")).collect();
        if outcome.verdict != Verdict::Pass {
            text.extend(outcome.violations.first().map(|it| format!("rule: {}", it.rule())));
            text.extend(outcome.said.iter().cloned());
            text.extend(self.episode.lines());
            text.extend(self.keep_the_episode(ran)?);
        }
        // The `kube` world reports an interruption as a crash, which must not be recorded as a failure.
        if let Some(why) = reason.filter(|why| !why.contains("the run was interrupted")) {
            self.fail(verdict, &why);
        }
        let verdict_in_capitals = verdict.to_string().to_uppercase();
        let (seed, version) = (self.subject.seed, &self.subject.etcd_version);
        let in_the_world = span(took);
        text.push(format!(
            "{verdict_in_capitals}  {in_the_world} world time, seed {seed}, etcd {version}"
        ));
        text.push(format!("reproduce: {}", self.subject.reproduce));
        self.say(&line, &text.join("\n"));
        Ok(verdict)
    }

    /// Saves the failed episode as a scenario and an HTML page, and returns a message with their paths.
    fn keep_the_episode(&self, ran: Ran) -> Result<Vec<String>, CommandFailed> {
        let Some(journal) = &self.journal else { return Ok(Vec::new()) };
        let episode = self.episode.clone();
        let wall = wall_time() - self.began;
        let (scenario, page) = episode.written(self.beginning, self.subject.clone(), ran, wall);
        let name = format!("soak-{}", self.subject.seed);
        let file = journal.keep(&format!("{name}.scenario"), &scenario.to_string())?;
        let page = journal.keep(&format!("{name}.html"), &page)?;
        Ok(vec![format!(
            "standalone scenario for this episode: {}, HTML report: {}",
            file.display(),
            page.display()
        )])
    }
}

pub(super) fn span(time: Duration) -> String {
    let minutes = time.as_secs() / 60;
    match minutes {
        0..=119 => format!("{minutes} min"),
        120..=2879 => format!("{:.1} h", minutes as f64 / 60.0),
        _ => format!("{:.1} d", minutes as f64 / 1440.0),
    }
}
