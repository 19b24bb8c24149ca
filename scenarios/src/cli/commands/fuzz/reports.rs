//! Computes a fuzzing campaign's verdict, and writes its reports and shard result.

use simulator::determinism::real_monotonic_time;

use super::{
    campaign::{FuzzCampaign, FuzzCampaignMode},
    generator::SeededScenarioFactory,
};
use crate::{
    cli::{
        FuzzArgs,
        commands::{
            CommandError, CommandResult, failed_operation_error, outputs::write_output_file,
            save_report,
        },
        output::{campaign as show, summary},
    },
    fuzz::{
        failure::FuzzFailure,
        group::group_by_cause,
        shard::{FuzzShardState, ShardResult, build_id, shard_result_path},
    },
    report::{Verdict, describe_environment_limits},
    stop_signal::{self, StopSignal},
};

pub(in crate::cli::commands) struct CampaignOutcome {
    pub(in crate::cli::commands) verdict: Verdict,
    pub(in crate::cli::commands) stopped: Option<StopSignal>,
    pub(in crate::cli::commands) runs: u64,
    pub(in crate::cli::commands) found: Vec<FuzzFailure>,
    /// The Markdown sections that list the known failure causes and the coverage.
    pub(in crate::cli::commands) notes: String,
}

impl CampaignOutcome {
    /// Returns the verdict, or an error if a signal stopped the campaign before anything failed.
    pub(super) fn to_command_result(&self) -> CommandResult<Verdict> {
        match self.stopped {
            Some(signal) if self.verdict == Verdict::Pass => Err(CommandError::StoppedBy(signal)),
            _ => Ok(self.verdict),
        }
    }
}

impl FuzzCampaign<'_> {
    pub(super) fn write_junit_report(&self) -> CommandResult {
        let Some(path) = &self.options.junit else { return Ok(()) };
        write_output_file("junit", path, &show::render_junit(&self.to_campaign_result()))
    }

    /// Writes the results so far to the shard's result file, for `scenarios merge`.
    pub(super) fn save_shard_result(&self) -> CommandResult {
        let FuzzCampaignMode::Shard { folder, suite } = &self.role else { return Ok(()) };
        if !self.options.wants_result.0 {
            return Ok(());
        }
        let seeds = group_by_cause(&self.found).into_iter().map(|group| group.example.attempt.seed);
        let examples = seeds.filter_map(|seed| Some((seed, self.texts.get(&seed)?.clone())));
        let result = ShardResult {
            build: current_build_id()?,
            options: args_common_to_all_shards(self.options),
            shard: self.options.shard.index + 1,
            shards: self.options.shard.of,
            state: self.state,
            wall_ms: u64::try_from(self.to_campaign_result().wall.as_millis()).unwrap_or(u64::MAX),
            tally: self.tally.clone(),
            found: self.found.clone(),
            examples: examples.collect(),
            known: self.known.clone(),
            suite: suite.clone(),
        };
        let text = serde_json::to_string(&result).map_err(|error| {
            failed_operation_error(format!("serialize the shard's result as JSON: {error}"))
        })?;
        save_report(&shard_result_path(folder, self.options.shard), &(text + "\n"))
    }

    /// Writes the final reports and prints the verdict.
    pub(super) fn finish(self) -> CommandResult<CampaignOutcome> {
        self.write_junit_report()?;
        self.save_shard_result()?;
        let shown = self.to_campaign_result();
        let inactive_checks = self.generator.abilities.inactive_checks_of_campaign();
        if self.options.json {
            let mut document = show::render_json(&shown);
            document["inactive_checks"] = inactive_checks.into();
            println!("{document:#}");
        } else {
            describe_environment_limits(&inactive_checks, &[])
                .iter()
                .for_each(|it| println!("{it}"));
            print!("{}", show::render_text(&shown));
        }
        let (verdict, stopped, notes) =
            (shown.verdict, shown.stopped, summary::render_errors_and_coverage(&shown));
        Ok(CampaignOutcome { verdict, stopped, runs: self.tally.runs, found: self.found, notes })
    }

    pub(super) fn to_campaign_result(&self) -> show::CampaignResult<'_> {
        let merged = match &self.role {
            FuzzCampaignMode::Merge(merged) => Some(merged),
            FuzzCampaignMode::Shard { .. } => None,
        };
        let scenarios = merged.iter().flat_map(|it| &it.suite.failed).map(|it| it.verdict);
        let verdicts = self.found.iter().map(|found| found.attempt.verdict()).chain(scenarios);
        let mut verdict = verdicts.fold(Verdict::Pass, Verdict::worse);
        if verdict == Verdict::Pass && merged.is_some_and(|it| !it.problems.is_empty()) {
            verdict = Verdict::Crash;
        }
        if self.took.is_some() && self.has_missed_coverage_target() {
            verdict = verdict.worse(Verdict::Liveness);
        }
        show::CampaignResult {
            tally: &self.tally,
            found: &self.found,
            known: &self.known,
            merged,
            wall: self.took.unwrap_or_else(|| real_monotonic_time() - self.began),
            options: self.options,
            verdict,
            stopped: stop_signal::received_stop_signal(),
        }
    }

    fn has_missed_coverage_target(&self) -> bool {
        let is_missed = |times| !self.tally.coverage_targets_with_too_few_hits(times).is_empty();
        self.state == FuzzShardState::NothingTested
            || self.options.until_reached.is_some_and(is_missed)
            || (self.options.require_coverage && !self.tally.coverage.is_everything_covered())
    }
}

pub(super) fn current_build_id() -> CommandResult<String> {
    build_id().map_err(|error| {
        failed_operation_error(format!(
            "read this program's executable to identify its build: {error}. Make the executable \
             readable, or rebuild with the environment variable BUILD_COMMIT set"
        ))
    })
}

/// Returns the `fuzz` arguments that are the same in every shard of a campaign, for `scenarios merge` to reuse.
fn args_common_to_all_shards(options: &FuzzArgs) -> Vec<String> {
    let given = [
        Some(format!("--seed={}", options.seed)),
        options.seed_count().map(|seeds| format!("--seeds={seeds}")),
        options.lasting.map(|time| format!("--for={time}")),
        options.until_reached.map(|times| format!("--until-reached={times}")),
        options.require_coverage.then(|| "--require-coverage".to_owned()),
        options.planted.map(|bug| format!("--planted={}", bug.name)),
        Some(format!("--limit-s={}", options.limit_s)),
    ];
    given.into_iter().flatten().chain(SeededScenarioFactory::command_line_args(options)).collect()
}
