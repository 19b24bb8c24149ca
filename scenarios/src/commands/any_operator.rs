//! Setup shared by the commands that accept an adapter: validates options, filters scenarios and enters the world.

use std::{path::Path, sync::Arc};

use super::CommandFailed;
use crate::{
    adapter::Adapter,
    card::{
        fair::fair,
        offered::{offered, unknown},
    },
    cli::Run,
    kubernetes::{KubeOptions, OperatorChoice},
    library::Entry,
    run::WorldKind,
    scenario::Scenario,
    world::CannotBegin,
    worlds::{self, Entered, Ground},
};

fn refused(why: impl std::fmt::Display) -> CommandFailed {
    CommandFailed::BadInput(format!("error: {why}"))
}

pub(super) fn adapter(path: &Path) -> Result<Arc<Adapter>, CommandFailed> {
    let adapter = Adapter::find(path).map_err(|why| refused(format!("failed to {why}")))?;
    if let Some(words) = unknown(&adapter) {
        let path = path.display();
        return Err(refused(format!(
            "{path}: the `cannot` entry `{words}` does not match the start of any sentence: \
             `scenarios language` lists them"
        )));
    }
    Ok(Arc::new(adapter))
}

/// Loads the adapter passed to `scenarios run`, if any, and checks that the other options are compatible with it.
pub(super) fn of_run(options: &Run) -> Result<Option<Arc<Adapter>>, CommandFailed> {
    let Some(path) = &options.any.adapter else { return Ok(None) };
    let others =
        KubeOptions { operator: OperatorChoice::default(), ..options.kube.clone() }.words();
    match (options.world, &options.kube.operator, others.first()) {
        (WorldKind::Sim, ..) => {
            Err(refused("an external operator cannot run in virtual time: remove `--world sim`"))
        }
        (WorldKind::Kube, OperatorChoice::Deployed, _) => adapter(path).map(Some),
        (WorldKind::Kube, ..) => Err(refused(
            "on a real cluster, --adapter tests the operator that is already deployed: remove \
             --operator",
        )),
        (_, _, Some(option)) => Err(refused(format!("{option} requires `--world kube`"))),
        (_, OperatorChoice::Program(_), None) => adapter(path).map(Some),
        _ => Err(refused(
            "--adapter requires the command that starts the operator, such as --operator \
             './manager'",
        )),
    }
}

/// Removes the scenarios that the operator does not support, and returns a message for each one removed.
pub(super) fn keep_offered(
    adapter: Option<&Adapter>,
    entries: &mut Vec<Entry>,
) -> Result<Vec<String>, CommandFailed> {
    let mut told = Vec::new();
    entries.retain(|entry| {
        let why = adapter.and_then(|adapter| offered(adapter, &entry.scenario).err());
        told.extend(why.iter().map(|why| format!("{}: {why}", entry.name)));
        why.is_none()
    });
    if entries.is_empty() && !told.is_empty() {
        return Err(refused(told.join("\n")));
    }
    Ok(told)
}

/// Returns the scenario as it will run with this adapter, and the sentences that were skipped.
pub(super) fn as_played(
    options: &Run,
    adapter: Option<&Adapter>,
    scenario: &Scenario,
) -> Result<(Scenario, Vec<String>), CommandFailed> {
    let Some(adapter) = adapter else { return Ok((scenario.clone(), Vec::new())) };
    let offered = offered(adapter, scenario).map_err(refused)?;
    let scenario = if options.any.fair { fair(offered.scenario) } else { offered.scenario };
    Ok((scenario, [offered.undone, offered.unjudged].concat()))
}

pub(super) fn enter(
    options: &Run,
    adapter: Option<&Arc<Adapter>>,
) -> Result<Ground, CommandFailed> {
    let (world, etcd, operator) =
        (options.world, options.etcd.as_deref(), options.kube.operator.to_string());
    ground(match adapter.filter(|_| world != WorldKind::Kube) {
        Some(it) => worlds::enter_with(world, etcd, it, (&operator, options.any.beside.as_deref())),
        None => worlds::enter(world, etcd, &options.kube),
    })
}

pub(super) fn ground(entered: Result<Entered, CannotBegin>) -> Result<Ground, CommandFailed> {
    match entered {
        Ok(Entered::Here(ground)) => Ok(ground),
        Ok(Entered::Elsewhere(code)) => Err(CommandFailed::EndedElsewhere(code)),
        Err(error) => Err(CommandFailed::BadInput(error.to_string())),
    }
}
