//! `scenarios merge`: continues a campaign from the results of its shards.
//!
//! The merge sums the results, and then shrinks and reports exactly as a single campaign does. An
//! incomplete set of shards is still reported, so that its failures are not lost, but never passes.

use std::{path::Path, time::Duration};

use super::{
    campaign::{Campaign, Role, no_process},
    reports::own_build,
    shards::Shards,
};
use crate::{
    cli::{Command, Fuzz, Merge},
    commands::{CommandFailed, ci, save_report},
    fuzz::{
        found::{self, Found},
        group::by_cause,
        shard::{Merged, ShardResult, Suite},
        worker::Task,
    },
    report::Verdict,
    show::{campaign as show, index, summary},
    stop_signal,
};

pub(in crate::commands) fn merge(options: &Merge) -> Result<Verdict, CommandFailed> {
    let shards = Shards::read(&options.folders, &own_build()?);
    let problems: Vec<String> = shards.problems.iter().map(ToString::to_string).collect();
    let Some(first) = shards.first() else {
        let text = format!("error: there is no result to merge:\n  {}", problems.join("\n  "));
        return Err(CommandFailed::BadInput(text));
    };
    let (fuzz, count) = (campaign_options(options, first)?, first.shards);
    let mut results: Vec<_> = shards.results.into_values().map(|(_, result)| result).collect();
    let mut suite = Suite::default();
    results.iter_mut().filter_map(|result| result.suite.take()).for_each(|part| suite.add(part));
    let merged = Merged { joined: results.len(), shards: count, problems, suite };
    // If this fails, a signal ends the merge immediately. The shards' results remain on disk.
    let _ = stop_signal::listen();
    let mut campaign = Campaign::begin(&fuzz, Role::Merge(merged))?;
    // The shards report the files that no longer fail, so the merge needs only the causes.
    campaign.learn_known_causes()?;
    campaign.join(results);
    campaign.save_examples()?;
    // Shrinking takes minutes, and a job's time limit may kill the merge before it ends.
    write_reports(&campaign, &options.out)?;
    campaign.make_smaller()?;
    write_reports(&campaign, &options.out)?;
    ci::publish_summary(&options.out, &summary::campaign_page(&campaign.shown()))?;
    eprintln!("the reports are in {}: start with summary.md or index.html", options.out.display());
    campaign.conclude()?.exit()
}

/// Returns the `fuzz` options that the shards used, with the output options of the merge.
fn campaign_options(merge: &Merge, shard: &ShardResult) -> Result<Fuzz, CommandFailed> {
    let words = std::iter::once("fuzz".to_owned()).chain(shard.options.iter().cloned());
    let Command::Fuzz(shared) = ci::parsed(words.collect())? else {
        return Err(CommandFailed::BadInput(
            "error: the result file does not come from a fuzzing campaign".to_owned(),
        ));
    };
    Ok(Fuzz {
        out: merge.out.join("found"),
        junit: Some(merge.out.join("junit.xml")),
        html: true,
        json: merge.json,
        no_shrink: merge.no_shrink,
        shrink_for: merge.shrink_for,
        shrink_total: merge.shrink_total,
        require_coverage: merge.require_coverage || shared.require_coverage,
        ..shared
    })
}

impl Campaign<'_> {
    /// Adds up the shards' results. A cause that is known in one shard counts as known in all.
    fn join(&mut self, results: Vec<ShardResult>) {
        let longest = results.iter().map(|result| result.wall_ms).max().unwrap_or_default();
        self.took = Some(Duration::from_millis(longest));
        let mut failures = Vec::new();
        for result in results {
            self.tally.add_shard(&result.tally);
            self.texts.extend(result.examples);
            result.known.into_iter().for_each(|known| self.add_known(known));
            failures.extend(result.found);
        }
        failures.retain(|found| !self.count_if_known(&found.attempt));
        self.found = failures;
    }

    /// Saves one example scenario per failure cause in the output directory, and reruns it to render its HTML page.
    fn save_examples(&mut self) -> Result<(), CommandFailed> {
        let examples: Vec<_> = by_cause(&self.found).iter().map(|it| it.example.clone()).collect();
        for example in examples {
            let seed = example.attempt.seed;
            let scenario = self.scenario_of(seed)?;
            // An existing saved file keeps its name and its comments.
            if !example.is_saved || self.remembered.scenario(seed) != Some(&scenario) {
                self.write(seed, scenario.to_string(), None)?;
            }
            if let Some(page) = self.page_of(&example, scenario.to_string())? {
                self.write_page(seed, &page)?;
            }
            let file = self.file_of(seed);
            for found in self.found.iter_mut().filter(|found| found.attempt.seed == seed) {
                found.scenario = file.to_string_lossy().into_owned();
                found.reproduce = found::reproduce(&file, seed, self.options.planted);
            }
        }
        Ok(())
    }

    fn page_of(&self, found: &Found, scenario: String) -> Result<Option<String>, CommandFailed> {
        if found.attempt.lost {
            return Ok(None);
        }
        let task = Task { scenario: Some(scenario), ..Task::made_up(found.attempt.seed) };
        let mut page = None;
        let is_stopped = || stop_signal::received().is_some();
        let ran = self.crew().run(std::iter::once(task), is_stopped, |answer| {
            page = answer.page;
            true
        });
        ran.map(|()| page).map_err(no_process)
    }
}

fn write_reports(campaign: &Campaign<'_>, folder: &Path) -> Result<(), CommandFailed> {
    let shown = campaign.shown();
    let link = |seed| {
        let page =
            Path::new("found").join(campaign.file_of(seed).file_name()?).with_extension("html");
        folder.join(&page).exists().then(|| page.to_string_lossy().into_owned())
    };
    save_report(&folder.join("index.html"), &index::campaign_page(&shown, link))?;
    save_report(&folder.join("report.json"), &format!("{:#}\n", show::document(&shown)))?;
    save_report(&folder.join("summary.md"), &summary::campaign_page(&shown))?;
    campaign.report()
}
