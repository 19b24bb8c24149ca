//! `scenarios list`: prints an overview of scenarios. Fails if a named file is not a valid scenario.

use serde_json::json;

use super::{CommandError, CommandResult, load_scenarios, run_plan::resolve_planted_bug};
use crate::{
    cli::{ListArgs, WorldKind, output::color::Colorizer},
    report::reproduce,
    scenario::{library, library::NamedScenario},
    worlds::WorldAbilities,
};

pub(super) fn list_scenarios(options: &ListArgs) -> CommandResult {
    let mut entries = load_scenarios(&options.scenarios)?;
    if let Some(world) = options.world {
        retain_runnable(&mut entries, world, options)?;
    }
    if options.json {
        let documents: Vec<_> = entries.iter().map(entry_to_json).collect();
        println!("{:#}", json!({ "scenarios": documents }));
        return Ok(());
    }
    if options.text {
        for NamedScenario { name, scenario } in &entries {
            let text = library::built_in_scenario_text(name).map(str::to_owned);
            print!("{}", text.unwrap_or_else(|| scenario.to_string()));
        }
        return Ok(());
    }
    if options.short {
        let width = entries.iter().map(|entry| entry.name.len()).max().unwrap_or_default();
        for NamedScenario { name, scenario } in &entries {
            println!("{name:<width$}  {}", scenario.story.first().map_or("", String::as_str));
        }
        return Ok(());
    }
    let paint = Colorizer::for_stdout();
    for NamedScenario { name, scenario } in &entries {
        println!("{}", paint.bold(name));
        for line in &scenario.story {
            println!("    {line}");
        }
        let steps: Vec<&str> = scenario.steps.iter().map(|step| step.title.as_str()).collect();
        println!("    {}", paint.dim(&scenario.cluster.to_string()));
        println!("    {}\n", paint.dim(&format!("steps: {}", steps.join(", "))));
    }
    let mut arguments = vec![entries.first().map_or("NAME", |entry| &entry.name).to_owned()];
    arguments.extend(options.world.map(|it| format!("--world={}", it.name())));
    arguments.extend(options.etcd.iter().map(|it| format!("--etcd={}", it.display())));
    arguments.extend(options.kube.to_arguments());
    println!("to run a scenario: scenarios run {}", reproduce::join(&arguments));
    Ok(())
}

/// Removes the scenarios that cannot run in `world`, and says on standard error what each one lacks.
fn retain_runnable(
    entries: &mut Vec<NamedScenario>,
    world: WorldKind,
    options: &ListArgs,
) -> CommandResult {
    let detected = WorldAbilities::detect(world, options.etcd.as_deref(), &options.kube);
    let (abilities, warning) = detected.map_err(|it| CommandError::BadInput(it.to_string()))?;
    warning.inspect(|warning| eprintln!("warning: {warning}"));
    entries.retain(|entry| {
        let planted = resolve_planted_bug(None, entry).unwrap_or_default();
        let can_run = abilities.fit(entry.scenario.clone(), planted);
        can_run.inspect_err(|it| eprintln!("not listed: {}: {}", entry.name, it.summary())).is_ok()
    });
    Ok(())
}

fn entry_to_json(entry: &NamedScenario) -> serde_json::Value {
    let scenario = &entry.scenario;
    let steps: Vec<&str> = scenario.steps.iter().map(|step| step.title.as_str()).collect();
    json!({
        "name": entry.name,
        "story": scenario.story.join("\n"),
        "cluster": scenario.cluster.to_string(),
        "steps": steps,
    })
}
