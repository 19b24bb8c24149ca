//! `scenarios fuzz`: selects the faults and seeds of a fuzzing campaign, and runs it across processes and machines.
//!
//! Reading order: this file, `campaign` (handling of outcomes), `saved_failures` (regression scenarios), `shrink`
//! (minimizing new failures), `worker` (worker processes), `known` (causes that do not fail a campaign), `reports`, and
//! `merge` with `shards` (`scenarios merge`).

mod campaign;
mod generator;
mod known;
mod merge;
mod reports;
mod saved_failures;
mod shards;
mod shrink;
mod worker;

pub(super) use campaign::FuzzCampaignMode;
use chaos::faults::Fault;
pub(super) use merge::merge_shards;
pub(super) use saved_failures::files_not_loaded_as_saved_failures;
pub(super) use worker::worker_args;

use self::{campaign::FuzzCampaign, generator::ScenarioGenerator, reports::CampaignOutcome};
use super::{CommandError, bad_input};
use crate::{cli::FuzzArgs, fuzz::worker::WorkerTask, report::Verdict, stop_signal};

pub(super) fn run_fuzz(options: &FuzzArgs) -> Result<Verdict, CommandError> {
    let generator = ScenarioGenerator::new(options)?;
    if options.worker {
        return Ok(worker::run_worker(options, &generator));
    }
    if options.print {
        for seed in shard_seeds(options) {
            print!("{}", generator.generate_scenario(seed));
        }
        return Ok(Verdict::Pass);
    }
    run_campaign(options, FuzzCampaignMode::Shard { folder: options.out.clone(), suite: None })?
        .to_command_result()
}

pub(super) fn run_campaign(
    options: &FuzzArgs,
    role: FuzzCampaignMode,
) -> Result<CampaignOutcome, CommandError> {
    // Without a handler, a signal ends the campaign immediately. Failures found by then are already on disk.
    let _ = stop_signal::install_handlers();
    let mut campaign = FuzzCampaign::new(options, role)?;
    eprintln!("{}", crate::cli::output::campaign::campaign_name(options));
    let fixed = campaign.rerun_known_failures()?;
    campaign.run(fixed, shard_seeds(options).map(WorkerTask::from_seed))?;
    campaign.shrink_failures()?;
    campaign.finish()
}

/// Returns the randomly injectable fault kinds whose names match `only` (all if it is empty) but not `without`.
pub(super) fn selected_fault_kinds(
    only: &[String],
    without: &[String],
) -> Result<Vec<Fault>, CommandError> {
    let mut all = Fault::one_of_each_kind();
    all.retain(|kind| kind.definition().is_drawn);
    filter_fault_kinds(all, only, without)
}

fn filter_fault_kinds(
    all: Vec<Fault>,
    only: &[String],
    without: &[String],
) -> Result<Vec<Fault>, CommandError> {
    let known: Vec<String> = all.iter().map(Fault::kind_name).collect();
    for word in only.iter().chain(without) {
        if !known.iter().any(|kind| kind.contains(word.as_str())) {
            return Err(bad_input(format!(
                "`{word}` matches no fault that the fuzzer can inject. Choose from: {}",
                known.join(", ")
            )));
        }
    }
    let matches = |fault: &Fault, words: &[String]| {
        let kind = fault.kind_name();
        words.iter().any(|word| kind.contains(word.as_str()))
    };
    let selected =
        |fault: &Fault| (only.is_empty() || matches(fault, only)) && !matches(fault, without);
    Ok(all.into_iter().filter(selected).collect())
}

fn shard_seeds(options: &FuzzArgs) -> impl Iterator<Item = u64> + Send + use<> {
    let (index, of, first) = (options.shard.index, options.shard.of, options.seed);
    let last = options.seed_count().map_or(u64::MAX, |count| first.saturating_add(count - 1));
    let next = move |seed: &u64| seed.checked_add(of).filter(|next| *next <= last);
    std::iter::successors(first.checked_add(index).filter(|it| *it <= last), next)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::{Cli, Command};

    fn parse_options(arguments: &[&str]) -> FuzzArgs {
        let words = ["scenarios", "fuzz"].iter().chain(arguments);
        match Cli::try_parse_from(words).map(|cli| cli.command) {
            Ok(Command::Fuzz(options)) => options,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn shards_cover_each_seed_once() {
        let share =
            |share| shard_seeds(&parse_options(&["--seed", "5", "--seeds", "7", "--shard", share]));
        assert_eq!(share("1/3").collect::<Vec<_>>(), [5, 8, 11]);
        assert_eq!(share("2/3").collect::<Vec<_>>(), [6, 9]);
        assert_eq!(share("3/3").collect::<Vec<_>>(), [7, 10]);
        assert_eq!(shard_seeds(&parse_options(&["--seeds", "2", "--shard", "3/3"])).next(), None);
    }

    #[test]
    fn a_time_limit_removes_the_default_seed_limit() {
        assert_eq!(shard_seeds(&parse_options(&[])).count(), 100);
        assert_eq!(shard_seeds(&parse_options(&["--for", "1m"])).nth(1_000), Some(1_001));
        assert_eq!(shard_seeds(&parse_options(&["--for", "1m", "--seeds", "3"])).count(), 3);
    }
}
