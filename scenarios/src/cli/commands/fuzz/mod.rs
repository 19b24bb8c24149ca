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
pub(super) use saved_failures::unloadable_scenario_files;
pub(super) use worker::{worker_args, worker_spawn_error};

use self::{campaign::FuzzCampaign, generator::SeededScenarioFactory, reports::CampaignOutcome};
use super::{
    CommandResult, bad_input_error,
    option_checks::{check_etcd_option, check_kube_options, reject_if},
};
use crate::{
    cli::FuzzArgs,
    report::{Verdict, run::WorldKind},
    scenario::sentence::format_pattern_for_help,
    stop_signal,
};

pub(super) fn run_fuzz(options: &FuzzArgs) -> CommandResult<Verdict> {
    validate_world_options(options)?;
    let generator = SeededScenarioFactory::new(options)?;
    if options.worker {
        return worker::run_worker(options, &generator);
    }
    if options.print {
        for seed in shard_seeds(options) {
            print!("{}", generator.generate_scenario(seed));
        }
        return Ok(Verdict::Pass);
    }
    if options.world != WorldKind::Sim {
        worker::check_that_workers_start(options)?;
    }
    run_campaign(options, FuzzCampaignMode::Shard { folder: options.out.clone(), suite: None })?
        .to_command_result()
}

fn validate_world_options(options: &FuzzArgs) -> CommandResult {
    let is_kube = options.world == WorldKind::Kube;
    reject_if(
        options.world == WorldKind::Serve,
        "`scenarios fuzz` supports `--world sim`, `--world process` and `--world kube`",
    )?;
    check_etcd_option(options.world, options.etcd.as_deref(), "")?;
    reject_if(
        is_kube && options.jobs > 1,
        "`--world kube` runs one scenario at a time, because their faults share the nodes. Remove \
         --jobs",
    )?;
    check_kube_options(options.world, &options.kube, false)
}

pub(super) fn run_campaign(
    options: &FuzzArgs,
    role: FuzzCampaignMode,
) -> CommandResult<CampaignOutcome> {
    // Without a handler, a signal ends the campaign immediately. Failures found by then are already on disk.
    let _ = stop_signal::install_stop_signal_handlers();
    let mut campaign = FuzzCampaign::new(options, role)?;
    eprintln!("{}", crate::cli::output::campaign::campaign_name(options));
    let fixed = campaign.rerun_known_failures()?;
    let generator = SeededScenarioFactory::new(options)?;
    campaign.run(fixed, shard_seeds(options).map(|seed| generator.task_for_seed(seed)))?;
    campaign.shrink_failures()?;
    campaign.finish()
}

/// Returns the randomly injectable fault kinds that match `only` (all if it is empty) but not `without`.
pub(super) fn selected_fault_kinds(
    only: &[String],
    without: &[String],
) -> CommandResult<Vec<Fault>> {
    let mut all = Fault::one_of_each_kind();
    all.retain(|kind| kind.definition().is_drawn);
    filter_fault_kinds(all, only, without)
}

fn filter_fault_kinds(
    all: Vec<Fault>,
    only: &[String],
    without: &[String],
) -> CommandResult<Vec<Fault>> {
    let (wanted, excluded) = (find_fault_kinds(&all, only)?, find_fault_kinds(&all, without)?);
    let selected =
        |fault: &Fault| (only.is_empty() || wanted.contains(fault)) && !excluded.contains(fault);
    Ok(all.into_iter().filter(selected).collect())
}

/// Returns the fault kinds that match any of `filters`. Fails if a filter matches none.
///
/// A filter is compared with the faults' names, and with their current sentences only if no name contains it. Rewording
/// a sentence therefore does not affect a filter that matches a name.
fn find_fault_kinds(all: &[Fault], filters: &[String]) -> CommandResult<Vec<Fault>> {
    let sentence = |fault: &Fault| format_pattern_for_help(fault.definition().syntax);
    let mut found = Vec::new();
    for filter in filters {
        let is_in_name = |fault: &Fault| fault.kind_name().contains(filter.as_str());
        let is_in_sentence = |fault: &Fault| sentence(fault).contains(filter.as_str());
        if all.iter().any(is_in_name) {
            found.extend(all.iter().copied().filter(is_in_name));
        } else if all.iter().any(is_in_sentence) {
            found.extend(all.iter().copied().filter(is_in_sentence));
        } else {
            let sentences: Vec<String> = all.iter().map(sentence).collect();
            return Err(bad_input_error(format!(
                "`{filter}` matches no fault that this command can inject. Pass one of these \
                 lines, or a part of one, as it is written here:\n  {}",
                sentences.join("\n  ")
            )));
        }
    }
    Ok(found)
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

    fn names_selected_by(filter: &str) -> Vec<String> {
        let kinds = selected_fault_kinds(&[filter.to_owned()], &[]).unwrap_or_default();
        kinds.iter().map(Fault::kind_name).collect()
    }

    #[test]
    fn a_fault_filter_falls_back_to_the_current_sentences() {
        assert_eq!(names_selected_by("cut off"), ["cut off"]);
        assert_eq!(names_selected_by("partition"), ["cut off"]);
        assert_eq!(names_selected_by("PVC").len(), 3);
        // The sentence `stop the API server` contains the word too, but its name does not.
        assert_eq!(names_selected_by("stop"), ["stop the kubelet of", "stop the operator"]);
    }

    #[test]
    fn an_unknown_fault_filter_lists_sentences_that_are_valid_filters() {
        let Err(error) = selected_fault_kinds(&[], &["netsplit".to_owned()]) else {
            panic!("the filter was accepted");
        };
        let message = error.to_string();
        assert!(message.contains("\n  partition MEMBER for DURATION\n"), "{message}");
        for line in message.lines().skip(1) {
            assert!(!names_selected_by(line.trim()).is_empty(), "{line}");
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
