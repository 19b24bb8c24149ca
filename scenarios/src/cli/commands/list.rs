//! `scenarios list`: prints an overview of scenarios. Fails if a named file is not a valid scenario.

use serde_json::json;

use super::{CommandResult, load_scenarios};
use crate::{
    cli::{ListArgs, output::color::Colorizer},
    scenario::{library, library::NamedScenario},
};

pub(super) fn list_scenarios(options: &ListArgs) -> CommandResult {
    let entries = load_scenarios(&options.scenarios)?;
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
    println!(
        "to run a scenario: scenarios run {}",
        entries.first().map_or("NAME", |entry| &entry.name)
    );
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
