//! Renders a Markdown table of all scenarios and their latest results. A scenario that passed is listed with the code
//! version that was tested. Any other scenario is listed with its verdict.

use std::time::Duration;

use super::{format_seconds, format_short_duration};
use crate::{
    report::{Report, Verdict},
    scenario::{Scenario, library::built_in_source},
};

/// Renders a Markdown page with one table row per run. `code_version` names the tested code, such as a commit and date.
#[must_use]
pub fn render_markdown(runs: &[(&Report, &Scenario)], code_version: &str) -> String {
    let passed = runs.iter().filter(|(run, _)| run.verdict == Verdict::Pass);
    let world: Duration = runs.iter().map(|(run, _)| run.took).sum();
    let wall: Duration = runs.iter().map(|(run, _)| run.wall).sum();
    let mut page = format!(
        "# Corpus\n\nEvery scenario, what it tests, and its latest result. Written by \
         `scenarios run --all --page FILE --as-of TEXT`, as of {code_version}: {} of {} passed, {} \
         scenario time, {} wall time.\n\n| scenario | description | world | etcd | scenario time \
         | wall time | last reproduced | command |\n|---|---|---|---|---|---|---|---|\n",
        passed.count(),
        runs.len(),
        format_seconds(world),
        format_short_duration(wall),
    );
    for (run, scenario) in runs {
        let subject = &run.subject;
        let story = scenario.story.first().map_or("", String::as_str);
        let reproduced = match run.verdict {
            Verdict::Pass => code_version.to_owned(),
            other => format!("**{other}**"),
        };
        // Only built-in scenarios have a file in the repository to link to.
        let name = match built_in_source(&subject.scenario) {
            Some(_) => format!("[{0}](files/{0}.scenario)", subject.scenario),
            None => subject.scenario.clone(),
        };
        page += &format!(
            "| {name} | {} | {} | {} | {} | {} | {reproduced} | `{}` |\n",
            story.replace('|', "\\|"),
            subject.world,
            subject.etcd_version,
            format_seconds(run.took),
            format_short_duration(run.wall),
            subject.reproduce,
        );
    }
    page
}
