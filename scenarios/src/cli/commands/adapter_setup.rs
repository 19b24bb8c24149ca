//! Shared setup for commands that accept an adapter, a file that describes the operator under test. Validates the
//! options, selects the scenarios, and prepares the environment in which they run.

use std::{path::Path, sync::Arc};

use chaos::{adapter::Adapter, world::WorldSetupError};

use super::{CommandError, CommandResult, bad_input_error};
use crate::{
    cli::RunArgs,
    report::{
        card::{
            fair::relax_timeouts_and_expectations,
            offered::{find_typo_in_unsupported_lines, remove_unsupported_scenario_lines},
        },
        run::WorldKind,
    },
    scenario::{Scenario, library::NamedScenario},
    worlds::{
        self, PreparedWorld, WorldSetupOutcome,
        kube::{KubeOptions, OperatorChoice},
    },
};

pub(super) fn load_adapter(path: &Path) -> CommandResult<Arc<Adapter>> {
    let adapter = Adapter::load(path).map_err(|why| bad_input_error(format!("failed to {why}")))?;
    if let Some(entry) = find_typo_in_unsupported_lines(&adapter) {
        let path = path.display();
        return Err(bad_input_error(format!(
            "{path}: `{entry}` is not a valid entry of the adapter's `cannot` list. Each entry \
             must be the first words of a scenario line. To list the valid lines, run `scenarios \
             language`"
        )));
    }
    Ok(Arc::new(adapter))
}

/// Loads the adapter passed to `scenarios run`, if any, and checks that the other options are compatible with it.
pub(super) fn adapter_for_run(options: &RunArgs) -> CommandResult<Option<Arc<Adapter>>> {
    let Some(path) = &options.any.adapter else { return Ok(None) };
    let kube_args =
        KubeOptions { operator: OperatorChoice::default(), ..options.kube.clone() }.to_arguments();
    match (options.world, &options.kube.operator, kube_args.first()) {
        (WorldKind::Sim, ..) => Err(bad_input_error(
            "--adapter runs the operator as a process, which `--world sim` cannot do. Remove \
             `--world sim`",
        )),
        (WorldKind::Kube, OperatorChoice::Deployed, _) => load_adapter(path).map(Some),
        (WorldKind::Kube, ..) => Err(bad_input_error(
            "with `--world kube`, an adapter can test only an operator that is already deployed \
             in the cluster. Deploy your operator, and remove --operator",
        )),
        (_, _, Some(option)) => Err(bad_input_error(format!("{option} requires `--world kube`"))),
        (_, OperatorChoice::Program(_), None) => load_adapter(path).map(Some),
        _ => Err(bad_input_error(
            "--adapter requires --operator with the command that starts your operator, for \
             example --operator './manager'",
        )),
    }
}

/// Removes the scenarios that the operator does not support, and returns a message for each one removed.
pub(super) fn retain_supported_scenarios(
    adapter: Option<&Adapter>,
    entries: &mut Vec<NamedScenario>,
) -> CommandResult<Vec<String>> {
    let mut skipped = Vec::new();
    entries.retain(|entry| {
        let why = adapter
            .and_then(|adapter| remove_unsupported_scenario_lines(adapter, &entry.scenario).err());
        skipped.extend(why.iter().map(|why| format!("{}: {why}", entry.name)));
        why.is_none()
    });
    if entries.is_empty() && !skipped.is_empty() {
        return Err(bad_input_error(skipped.join("\n")));
    }
    Ok(skipped)
}

/// Removes the scenario lines that the third-party operator described by `adapter` does not support. Returns the
/// remaining scenario and the removed lines. If `adapter` is `None`, nothing is removed.
pub(super) fn adapt_scenario(
    options: &RunArgs,
    adapter: Option<&Adapter>,
    scenario: &Scenario,
) -> CommandResult<(Scenario, Vec<String>)> {
    let Some(adapter) = adapter else { return Ok((scenario.clone(), Vec::new())) };
    let offered = remove_unsupported_scenario_lines(adapter, scenario).map_err(bad_input_error)?;
    let scenario = if options.any.fair {
        relax_timeouts_and_expectations(offered.scenario)
    } else {
        offered.scenario
    };
    Ok((scenario, [offered.undone, offered.unjudged].concat()))
}

pub(super) fn prepare_world_for_run(
    options: &RunArgs,
    adapter: Option<&Arc<Adapter>>,
) -> CommandResult<PreparedWorld> {
    let (world, etcd, operator) =
        (options.world, options.etcd.as_deref(), options.kube.operator.to_string());
    let (second_build, real_time) = (options.any.beside.as_deref(), options.any.real_time);
    let commands = (operator.as_str(), &worlds::ThirdPartyOptions { second_build, real_time });
    into_prepared_world(match adapter.filter(|_| world != WorldKind::Kube) {
        Some(it) => worlds::prepare_world_for_third_party_operator(world, etcd, it, commands),
        None => worlds::prepare_world(world, etcd, &options.kube),
    })
}

pub(super) fn into_prepared_world(
    setup_result: Result<WorldSetupOutcome, WorldSetupError>,
) -> CommandResult<PreparedWorld> {
    match setup_result {
        Ok(WorldSetupOutcome::Here(world)) => Ok(world),
        Ok(WorldSetupOutcome::Elsewhere(code)) => Err(CommandError::EndedElsewhere(code)),
        Err(error) => Err(CommandError::BadInput(error.to_string())),
    }
}
