//! Decides which runs `scenarios run` performs: their seeds, planted bugs and etcd versions, and whether the world can
//! run them.

use std::{collections::BTreeSet, sync::Arc};

use chaos::{adapter::Adapter, mutants::PlantedBug};

use super::{CommandError, CommandResult, adapter_setup, bad_input_error};
use crate::{
    cli::RunArgs,
    manifest::Manifest,
    scenario::{Action, Instruction, Scenario, Span, library::NamedScenario},
    worlds::{PreparedWorld, WorldAbilities},
};

/// All runs are listed in memory before the first starts.
const MAX_RUNS: u64 = 10_000_000;

const STATUS_UPDATE_DELAY_MILLIS: u64 = 10_000;

#[derive(Clone, Copy)]
pub(super) struct PlannedRun<'a> {
    pub(super) entry: &'a NamedScenario,
    pub(super) seed: u64,
    pub(super) planted: Option<&'static PlantedBug>,
    pub(super) is_strict: bool,
    /// Whether `--manifest` has changed the scenario.
    pub(super) has_manifest: bool,
}

/// Returns a run for each scenario and seed. Command-line options override the scenario file's seed and planted bug.
pub(super) fn plan_runs<'a>(
    options: &RunArgs,
    entries: &'a [NamedScenario],
    are_regressions: bool,
) -> CommandResult<Vec<PlannedRun<'a>>> {
    if options.seeds.saturating_mul(entries.len() as u64) > MAX_RUNS {
        return Err(bad_input_error(format!(
            "the scenarios and --seeds ask for more than {MAX_RUNS} runs. Lower --seeds, and \
             continue with --seed in another command"
        )));
    }
    let (mut runs, is_strict) = (Vec::new(), !options.allow_untested && !are_regressions);
    for entry in entries {
        let first = resolve_seed(options.seed, entry);
        let planted = resolve_planted_bug(options.planted, entry)?;
        let seeds = first..=first.saturating_add(options.seeds - 1);
        runs.extend(seeds.map(|seed| PlannedRun {
            entry,
            seed,
            planted,
            is_strict,
            has_manifest: !are_regressions,
        }));
    }
    Ok(runs)
}

/// Makes `entries` test the cluster of `manifest`, and skips those that contradict it. Fails if none is left.
pub(super) fn apply_manifest(
    manifest: &Manifest,
    entries: Vec<NamedScenario>,
) -> CommandResult<Vec<NamedScenario>> {
    let fit = |entry: NamedScenario| {
        let fitted =
            manifest.fit(&entry).inspect_err(|why| eprintln!("skipped {}: {why}", entry.name));
        Some(NamedScenario { scenario: fitted.ok()?, ..entry })
    };
    let fitted: Vec<NamedScenario> = entries.into_iter().filter_map(fit).collect();
    if fitted.is_empty() {
        return Err(bad_input_error(
            "every scenario contradicts the manifest. Edit the lines named above, or use \
             `scenarios assess`",
        ));
    }
    Ok(fitted)
}

pub(super) fn resolve_seed(from_command_line: Option<u64>, entry: &NamedScenario) -> u64 {
    from_command_line.or(entry.scenario.run_as.seed).unwrap_or(1)
}

pub(super) fn resolve_planted_bug(
    from_command_line: Option<&'static PlantedBug>,
    entry: &NamedScenario,
) -> CommandResult<Option<&'static PlantedBug>> {
    let named = entry.scenario.run_as.planted.as_ref().filter(|_| from_command_line.is_none());
    let named = named.map(|name| PlantedBug::parse(name)).transpose();
    Ok(from_command_line
        .or(named.map_err(|why| bad_input_error(format!("{}: {why}", entry.name)))?))
}

/// The settings that all runs of one command share.
pub(super) struct RunSetup<'a> {
    pub(super) options: &'a RunArgs,
    pub(super) world: PreparedWorld,
    pub(super) adapter: Option<Arc<Adapter>>,
    abilities: WorldAbilities,
}

impl<'a> RunSetup<'a> {
    pub(super) fn new(
        options: &'a RunArgs,
        world: PreparedWorld,
        adapter: Option<Arc<Adapter>>,
    ) -> CommandResult<Self> {
        let abilities = world.abilities().map_err(|it| CommandError::Cannot(it.to_string()))?;
        Ok(Self { options, world, adapter, abilities })
    }

    /// Returns the scenario of `entry` as it will run, and the lines that the adapter has removed from it.
    pub(super) fn scenario_to_run(
        &self,
        entry: &NamedScenario,
    ) -> CommandResult<(Scenario, Vec<String>)> {
        let (mut scenario, left_out) =
            adapter_setup::adapt_scenario(self.options, self.adapter.as_deref(), &entry.scenario)?;
        let nearest = self.abilities.etcd_version_for(&scenario);
        scenario.cluster.version = self.options.etcd_version.unwrap_or(nearest);
        if self.options.worlds.is_some() {
            let_status_catch_up(&mut scenario);
        }
        Ok((scenario, left_out))
    }

    /// Skips the runs that the world cannot run, if `--all` or a pattern selected them.
    ///
    /// # Errors
    ///
    /// If the user has named such a scenario, or if no run is left.
    pub(super) fn select_runnable<'b>(
        &self,
        mut runs: Vec<PlannedRun<'b>>,
    ) -> CommandResult<Vec<PlannedRun<'b>>> {
        let (mut unrunnable, mut substitutes) = (Vec::new(), BTreeSet::new());
        for seeds in runs.chunk_by(|one, other| one.entry.name == other.entry.name) {
            let PlannedRun { entry, planted, .. } = seeds[0];
            let scenario = self.scenario_to_run(entry)?.0;
            let (desired, actual) = (entry.scenario.cluster.version, scenario.cluster.version);
            match self.abilities.check_can_run(&scenario, planted) {
                Err(missing) => unrunnable.push((&entry.name, missing)),
                Ok(()) if self.options.etcd_version.is_some() => {}
                Ok(()) => substitutes.extend((actual != desired).then_some((desired, actual))),
            }
        }
        let names: BTreeSet<&String> = unrunnable.iter().map(|(name, _)| *name).collect();
        runs.retain(|run| !names.contains(&run.entry.name));
        let rejected = unrunnable
            .iter()
            .filter(|(name, _)| runs.is_empty() || self.options.scenarios.contains(name));
        let rejected: Vec<String> =
            rejected.map(|(name, missing)| format!("error: {name}: {missing}")).collect();
        if !rejected.is_empty() {
            return Err(CommandError::BadInput(rejected.join("\n")));
        }
        for (name, missing) in unrunnable {
            eprintln!("skipped {name}: {}", missing.summary());
        }
        for (desired, actual) in substitutes {
            eprintln!("warning: etcd {actual} runs instead of {desired}, which is not available");
        }
        Ok(runs)
    }
}

/// Adds a wait after the last expectation of `scenario`. An expectation can be met before the operator has finished
/// its reconcile, so the conditions at that moment depend on timing.
fn let_status_catch_up(scenario: &mut Scenario) {
    if let Some(step) = scenario.steps.last_mut()
        && let Some(Instruction::Expect(_)) = step.instructions.last()
    {
        let wait = Span::from_millis(STATUS_UPDATE_DELAY_MILLIS).map(Action::Wait);
        step.instructions.extend(wait.map(Instruction::Do));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_status_gets_time_once_after_the_last_expectation() {
        let ending_with = |lines: &str| {
            let header = "cluster demo: size 1, version 3.6.16\nstep \"a\"\ncreate the cluster";
            crate::scenario::parse(&format!("{header}\n{lines}\n")).expect("a scenario")
        };
        let mut scenario = ending_with("expect 1 member within 1m");
        let_status_catch_up(&mut scenario);
        let_status_catch_up(&mut scenario);
        assert_eq!(scenario, ending_with("expect 1 member within 1m\nwait 10s"));
    }
}
