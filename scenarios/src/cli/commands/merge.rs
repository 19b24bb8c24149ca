//! `scenarios merge`: adds up the results of a campaign's shards, then shrinks and reports the failures.
//!
//! If any shard's result is missing, the command fails, but still reports the failures that the other shards found.

use std::path::Path;

use super::{CommandResult, bad_input_error, ci, fuzz::with_campaign, save_report};
use crate::{
    campaign::{FuzzCampaign, FuzzCampaignMode, read_shard_results},
    cli::{
        Command, FuzzArgs, MergeShardResultsArgs,
        output::{campaign as show, index, summary},
    },
    fuzz::shard::ShardResult,
    report::Verdict,
    stop_signal,
};

pub(super) fn merge_shards(options: &MergeShardResultsArgs) -> CommandResult<Verdict> {
    let (merged, results) = read_shard_results(&options.folders)?;
    let args = fuzz_args_of_shard(options, &results[0])?;
    // If this fails, a signal ends the merge immediately. The shards' results remain on disk.
    let _ = stop_signal::install_stop_signal_handlers();
    let outcome = with_campaign(&args, FuzzCampaignMode::Merge(merged), |campaign| {
        campaign.merge(results)?;
        // Shrinking takes minutes, and a job's time limit may kill the merge before it ends.
        write_reports(campaign, &options.out)?;
        campaign.shrink_failures()?;
        write_reports(campaign, &options.out)?;
        let page = summary::render_campaign_markdown(&campaign.summary());
        ci::publish_ci_job_summary(&options.out, &page)?;
        eprintln!(
            "the reports are in the directory `{}`. Start with summary.md or index.html",
            options.out.display()
        );
        Ok(())
    });
    outcome?.to_command_result()
}

/// Rebuilds the `scenarios fuzz` options that `shard` ran with, taking the output and shrink options from `merge`.
fn fuzz_args_of_shard(
    merge: &MergeShardResultsArgs,
    shard: &ShardResult,
) -> CommandResult<FuzzArgs> {
    let args = std::iter::once("fuzz".to_owned()).chain(shard.options.iter().cloned());
    let Command::Fuzz(shared) = ci::parse_command(args.collect())? else {
        return Err(bad_input_error(
            "a shard's result file was not written by `scenarios fuzz` or `scenarios ci`. Run the shards again",
        ));
    };
    Ok(FuzzArgs {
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

fn write_reports(campaign: &FuzzCampaign<'_>, folder: &Path) -> CommandResult {
    let shown = campaign.summary();
    let link = |seed| {
        let scenario = campaign.scenario_path(seed);
        let page = Path::new("found").join(scenario.file_name()?).with_extension("html");
        folder.join(&page).exists().then(|| page.to_string_lossy().into_owned())
    };
    save_report(&folder.join("index.html"), &index::render_campaign_html(&shown, link))?;
    save_report(&folder.join("report.json"), &format!("{:#}\n", show::render_json(&shown)))?;
    save_report(&folder.join("summary.md"), &summary::render_campaign_markdown(&shown))?;
    Ok(campaign.write_junit_report()?)
}
