//! Renders a Markdown table of all scenarios and their latest results. If a scenario passed, its "last reproduced"
//! column shows the version of the code that was tested. Otherwise that column shows how the run ended.

use std::time::Duration;

use super::{format_seconds, format_short_duration};
use crate::{
    report::{Report, Verdict},
    scenario::{Scenario, library::built_in_source},
};

/// Renders the page for these runs. `code_version` identifies the code version, such as a commit and a date.
#[must_use]
pub fn render_markdown(runs: &[(&Report, &Scenario)], code_version: &str) -> String {
    let passed = runs.iter().filter(|(run, _)| run.verdict == Verdict::Pass);
    let world: Duration = runs.iter().map(|(run, _)| run.took).sum();
    let wall: Duration = runs.iter().map(|(run, _)| run.wall).sum();
    let mut page = format!(
        "# Corpus\n\nEvery scenario, what it tests, and when it was last reproduced. Written by \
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
