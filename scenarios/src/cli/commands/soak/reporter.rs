//! Writes the periodic reports of a soak run. Marks the run as failed if it uses too much memory, or if etcd writes
//! stall for too long. Writes the final report.
//!
//! Invariants:
//! - Every report includes this process's memory use, so that leaks are visible.
//! - Failures are saved immediately.
//! - If a run ends early, the report gives the reason, the current round of faults and a command to reproduce the run.

use std::time::Duration;

use operator::k8s::time::format_rough_duration;
use serde_json::{Value, json};
use simulator::determinism::real_monotonic_time;

use super::{
    checkpoint::SoakCheckpoint,
    episode::CurrentEpisode,
    journal::{SoakJournal, save_during_run},
    metrics::SoakMetrics,
    stalls::LONG_STALL_MARGIN,
};
use crate::{
    checks::invariants::describe_violated_invariant,
    cli::{
        self,
        commands::EXIT_CLOSED_PIPE,
        memory_usage::memory_kib,
        output::{
            format_seconds,
            page::soak::{SoakSample, render_soak_html},
            progress::ProgressSpinner,
        },
    },
    lost_output::{is_pipe_closed, record_error},
    report::{
        RunParameters, Verdict, describe_environment_limits, format_count,
        run::{
            DiagramMarker, DiagramMarkerKind, RunEvent, RunOutcomeWithTrace, SoakProgress,
            WorldKind,
        },
    },
    scenario::Scenario,
    stop_signal,
};

pub(super) struct SoakReporter<'a> {
    options: &'a cli::SoakArgs,
    subject: RunParameters,
    journal: Option<SoakJournal>,
    next: Duration,
    began: Duration,
    beginning: &'a Scenario,
    /// With `--resume`, the totals that the soak run had reached before it was interrupted.
    before: SoakCheckpoint,
    reached: SoakCheckpoint,
    metrics: SoakMetrics,
    last: Option<SoakProgress>,
    /// The size of the largest database file since the last report, in bytes.
    database: i64,
    episode: CurrentEpisode,
    progress: ProgressSpinner,
}

impl<'a> SoakReporter<'a> {
    pub(super) fn start(
        options: &'a cli::SoakArgs,
        parameters: RunParameters,
        journal: Option<SoakJournal>,
        initial_scenario: &'a Scenario,
        resumed_from: SoakCheckpoint,
        metrics: SoakMetrics,
    ) -> Self {
        let mut reporter = Self {
            options,
            subject: parameters,
            journal,
            next: options.report_every.duration(),
            began: real_monotonic_time(),
            last: None,
            database: 0,
            beginning: initial_scenario,
            reached: resumed_from.clone(),
            before: resumed_from,
            metrics,
            episode: CurrentEpisode::default(),
            progress: ProgressSpinner::on_stderr(),
        };
        #[expect(clippy::disallowed_methods, reason = "users need the real date")]
        let now = jiff::Timestamp::now();
        let RunParameters { world, seed, etcd_version, reproduce, .. } = &reporter.subject;
        let mut text = format!("seed {seed}, etcd {etcd_version}, world {world}, started {now:.0}");
        let elapsed = reporter.before.world;
        if !elapsed.is_zero() {
            text = format!("{text}, resumed after {}", format_rough_duration(elapsed));
        }
        let line = json!({
            "what": "begin",
            "at": now.to_string(),
            "seed": seed,
            "etcd_version": etcd_version,
            "world": world,
            "version": env!("CARGO_PKG_VERSION"),
            "build": *cli::BUILD_VERSION,
            "resumed_after_s": elapsed.as_secs(),
            "command": reproduce,
        });
        reporter.save_checkpoint();
        // If the process is killed, neither this report nor an earlier one may read as a pass.
        reporter.reached.save_junit_report(options, Some("the soak run has not finished"), &[]);
        reporter.log_and_print_record(&line, &text);
        reporter
    }

    pub(super) fn handle_event(&mut self, event: RunEvent) {
        self.episode.record_event(&event);
        match event {
            RunEvent::Turned(reached) => {
                self.database = self.database.max(reached.database);
                self.reached.update_totals(
                    &self.before,
                    &reached,
                    real_monotonic_time() - self.began,
                );
                self.reached.samples.push(SoakSample {
                    at: self.reached.world,
                    resident_kib: memory_kib("self", "VmRSS:"),
                    database_bytes: reached.database,
                    stall: self.stall_in_gap(reached.longest_stall_ms),
                });
                self.record_if_long_stall(self.stall_in_gap(reached.longest_stall_ms));
                self.last = Some(reached.clone());
                self.save_checkpoint();
                if reached.at >= self.next {
                    self.next = reached.at + self.options.report_every.duration();
                    self.write_report(&reached, "report");
                    self.stop_if_nobody_reads();
                }
            }
            RunEvent::Marked(mark) if mark.about == DiagramMarkerKind::Violation => {
                self.report_violation(&mark)
            }
            RunEvent::Waiting { at, missing } => {
                self.progress.show(&format!("{}  {missing}", format_seconds(at)));
            }
            RunEvent::Happened(entry) if self.options.verbose => {
                self.progress.clear();
                println!("{:>10}  {}", format_seconds(entry.at), entry.what);
            }
            _ => {}
        }
        // The `kube` world handles the signal itself, because it has to clean up first.
        if self.options.world != WorldKind::Kube
            && let Some(signal) = stop_signal::received_stop_signal()
        {
            self.stop(&signal.to_string(), signal.exit_code());
        }
    }

    /// Ends a command such as `scenarios soak --days 90 | head`, unless it writes to files or has to clean up.
    fn stop_if_nobody_reads(&mut self) {
        let cli::SoakArgs { out, html, junit, world, .. } = self.options;
        let has_files = out.is_some() || html.is_some() || junit.is_some();
        if is_pipe_closed() && !has_files && *world != WorldKind::Kube {
            self.stop("a closed pipe", EXIT_CLOSED_PIPE);
        }
    }

    /// Writes the reports and exits, with the code of the failure if there was one.
    fn stop(&mut self, cause: &str, exit_code: u8) -> ! {
        self.write_final_report();
        let mut line = json!({"what": "stopped", "by": cause});
        self.reached.add_summary_to_record(&mut line);
        let reason = self.reached.failed.iter().map(|(_, why)| format!("why: {why}"));
        let mut text: Vec<String> = reason.chain(self.reached.summary_lines()).collect();
        if self.reached.failed.is_none() {
            self.reached.save_junit_report(
                self.options,
                Some(&format!("stopped by {cause}")),
                &text,
            );
        }
        text.extend(self.save_html_report("STOPPED", self.reached.failed.is_none(), &text));
        text.push(format!("STOPPED  by {cause}"));
        self.log_and_print_record(&line, &text.join("\n"));
        let found = self.reached.failed.as_ref().map(|(verdict, _)| verdict.exit_code());
        std::process::exit(found.unwrap_or(exit_code).into());
    }

    fn record_if_long_stall(&mut self, stall: Duration) {
        let is_long = stall > self.write_interval() + LONG_STALL_MARGIN
            || self.options.longest_stall.is_some_and(|limit| stall > limit.duration());
        if is_long
            && let Some(stall) =
                self.episode.attribute_stall(stall, self.reached.world, self.subject.seed)
        {
            let mut record = json!(stall);
            record["what"] = "stall".into();
            self.journal.iter_mut().for_each(|journal| journal.append_record(&record));
            self.reached.stalls.add(stall);
        }
    }

    fn save_checkpoint(&self) {
        self.metrics.update(&self.reached, self.last.as_ref().map_or(0, |last| last.database));
        if let Some(journal) = &self.journal {
            journal.save_checkpoint(&self.reached);
        }
    }

    /// Records a failure in the checkpoint if it is worse than any earlier one.
    fn record_failure(&mut self, verdict: Verdict, why: &str) {
        if self.reached.failed.as_ref().is_none_or(|(known, _)| known.worse(verdict) != *known) {
            self.reached.failed = Some((verdict, why.to_owned()));
            self.save_checkpoint();
            self.reached.save_junit_report(self.options, Some(&format!("{verdict}: {why}")), &[]);
        }
    }

    /// Saves and reports a violation immediately, because the process may be killed before the episode ends.
    fn report_violation(&mut self, violation: &DiagramMarker) {
        if matches!(self.reached.failed, Some((Verdict::Safety, _))) {
            return;
        }
        let why = &violation.what;
        let mut so_far = RunOutcomeWithTrace::from_crash(why.clone(), violation.at);
        so_far.outcome.verdict = Verdict::Safety;
        self.save_failed_episode(so_far);
        self.record_failure(Verdict::Safety, why);
        let line = json!({"what": "violation", "reason": why, "episode": self.episode.episode_summary_lines()});
        self.log_and_print_record(&line, &format!("VIOLATION  {why}"));
    }

    /// Appends `record` to the soak log, and prints its human-readable form, `text`. With `--json`, prints `record`
    /// instead.
    fn log_and_print_record(&mut self, record: &Value, text: &str) {
        self.progress.clear();
        if let Some(journal) = &mut self.journal {
            journal.append_record(record);
        }
        if self.options.json {
            println!("{record}");
        } else {
            println!("{text}");
        }
    }

    /// The normal interval between writes does not count as a stall.
    fn stall_in_gap(&self, gap_ms: u64) -> Duration {
        Duration::from_millis(gap_ms).saturating_sub(self.write_interval())
    }

    fn write_interval(&self) -> Duration {
        self.options.per.duration() / self.options.puts
    }

    /// Writes the HTML report if one was requested, and returns a line that says where it is.
    fn save_html_report(&self, label: &str, is_pass: bool, lines: &[String]) -> Option<String> {
        let in_folder = || Some(self.options.out.as_ref()?.join("soak.html"));
        let path = self.options.html.clone().or_else(in_folder)?;
        let lines = [&[self.reached.totals_line()], lines].concat();
        let page =
            render_soak_html(&self.subject, label, is_pass, &lines, &self.reached.timeline());
        let saved = save_during_run(&path, &page).map_err(record_error);
        saved.ok().map(|()| format!("report: {}", path.display()))
    }

    fn write_final_report(&mut self) {
        if let Some(last) = self.last.take() {
            self.write_report(&last, "end");
        }
    }

    fn write_report(&mut self, progress: &SoakProgress, record_type: &str) {
        let (wall, memory) = (self.reached.wall, memory_kib("self", "VmRSS:"));
        let database = std::mem::take(&mut self.database).max(progress.database);
        let reached = self.reached.clone();
        let clients = &reached.clients;
        let stall = self.stall_in_gap(clients.longest_stall_ms);
        let mut line = json!({
            "what": record_type,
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
            "{:>8} scenario time, {:>8.0} s wall-clock: {}, {}, {} verified; {} acknowledged, {} \
             with unknown outcome, {}; longest write stall {:.1} s, largest database {:.1} MiB, \
             memory {mib}",
            format_rough_duration(reached.world),
            wall.as_secs_f64(),
            format_count(reached.episodes, "episode"),
            format_count(reached.faults, "fault"),
            format_count(reached.drills, "backup"),
            format_count(clients.acknowledged, "write"),
            format_count(clients.unknown, "write"),
            format_count(clients.reads, "read"),
            stall.as_secs_f64(),
            database as f64 / f64::from(1 << 20),
        );
        if let Some(over) = self.describe_exceeded_limit(memory, stall) {
            line["over"] = over.clone().into();
            text = format!("{text}\n  over the limit: {over}");
            self.record_failure(Verdict::Liveness, &over);
        }
        self.log_and_print_record(&line, &text);
    }

    fn describe_exceeded_limit(&self, used_kib: Option<u64>, stall: Duration) -> Option<String> {
        let most = self.options.most_memory;
        let memory = used_kib.map(|kib| kib / 1024).zip(most).filter(|(has, most)| has > most);
        if let Some((has, most)) = memory {
            return Some(format!(
                "this process has {has} MiB of memory in use, but the limit is \
                 {most} MiB (--most-memory)"
            ));
        }
        let limit = self.options.longest_stall.filter(|limit| stall > limit.duration())?;
        let seconds = stall.as_secs_f64();
        Some(format!(
            "no write was acknowledged for {seconds:.1} s, but the limit is {limit} \
             (--longest-stall)"
        ))
    }

    pub(super) fn finish(mut self, result: RunOutcomeWithTrace) -> Verdict {
        self.write_final_report();
        let (outcome, interrupted) = (&result.outcome, result.outcome.interrupted);
        let (took, mut verdict, mut reason) =
            (self.before.world + outcome.took, outcome.verdict, outcome.reason.clone());
        if let Some((failed, why)) = self.reached.final_failure()
            && verdict.worse(failed) != verdict
        {
            (verdict, reason) = (failed, Some(why));
        }
        let mut line = json!({
            "what": "verdict",
            "verdict": verdict,
            "reason": reason,
            "said": outcome.said,
            "latency": outcome.latency,
            "inactive_checks": outcome.inactive_checks,
            "episode": self.episode.episode_summary_lines(),
            "situations": outcome.situations,
            "world_s": took.as_secs(),
            "reproduce": self.subject.reproduce,
        });
        self.reached.add_summary_to_record(&mut line);
        let mut text: Vec<String> = reason.iter().map(|reason| format!("why: {reason}")).collect();
        text.extend(self.reached.summary_lines());
        text.extend(outcome.latency.iter().map(ToString::to_string));
        text.extend(describe_environment_limits(&outcome.inactive_checks, &[]));
        if outcome.verdict != Verdict::Pass {
            let rule = outcome.violations.first().map(describe_violated_invariant);
            text.extend(rule.map(|rule| format!("rule: {rule}")));
            text.extend(outcome.said.iter().cloned());
            text.extend(self.episode.episode_summary_lines());
            text.extend(self.save_failed_episode(result));
        }
        let failure = reason.as_deref().unwrap_or("unknown reason");
        let failure = (verdict != Verdict::Pass).then(|| format!("{verdict}: {failure}"));
        // The `kube` world reports an interruption as a crash, which must not be recorded as a failure.
        if let Some(why) = reason.filter(|_| !interrupted) {
            self.record_failure(verdict, &why);
        }
        let (label, took) = (verdict.to_string().to_uppercase(), format_rough_duration(took));
        text.extend(self.save_html_report(&label, verdict == Verdict::Pass, &text));
        let (seed, version) = (self.subject.seed, &self.subject.etcd_version);
        text.push(format!("{label}  {took} scenario time, seed {seed}, etcd {version}"));
        text.push(format!("reproduce: {}", self.subject.reproduce));
        self.reached.save_junit_report(self.options, failure.as_deref(), &text);
        self.log_and_print_record(&line, &text.join("\n"));
        verdict
    }

    /// Returns a line that says where the episode is saved.
    fn save_failed_episode(&self, result: RunOutcomeWithTrace) -> Option<String> {
        let journal = self.journal.as_ref()?;
        let episode = self.episode.clone();
        let wall = real_monotonic_time() - self.began;
        let subject = self.subject.clone();
        let (scenario, page) =
            episode.into_scenario_and_page(self.beginning, subject, result, wall);
        let [file, page] =
            journal.save_episode(self.subject.seed, &scenario, &page).map_err(record_error).ok()?;
        let (file, page) = (file.display(), page.display());
        Some(format!(
            "the failed episode (one round of changes and faults) is saved in the scenario file \
             {file}, which replays it on a new cluster. The HTML report is {page}"
        ))
    }
}
