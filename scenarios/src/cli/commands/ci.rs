//! `scenarios ci`: runs the scenarios and saved failures, then a fuzzing campaign, and writes a summary.
//!
//! Fuzzing runs even if a scenario fails. All output goes to one directory.

use std::{
    fmt::Display,
    fs::{self, OpenOptions},
    io::{self, ErrorKind, Write},
    path::{Path, PathBuf},
};

use super::{CommandError, CommandResult, bad_input_error, fuzz, run, save_report};
use crate::{
    campaign::{FuzzCampaignMode, unloadable_scenario_files},
    cli::{
        CiArgs, Cli, Command, FuzzArgs, RunArgs,
        output::{json, summary},
    },
    fuzz::shard::{ScenarioSuiteResult, shard_result_path},
    lost_output::record_error,
    report::Verdict,
};

/// The environment variable in which GitHub Actions passes the path of the job summary.
const JOB_SUMMARY_ENV: &str = "GITHUB_STEP_SUMMARY";

const DEFAULT_REGRESSIONS_FOLDER: &str = "scenarios/regressions";

pub(super) fn run_ci(options: &CiArgs) -> CommandResult<Verdict> {
    let (scenarios, campaign_options) = split_into_run_and_fuzz_args(options)?;
    remove_old_shard_result(options)?;
    let reports = run::run_with_regressions(&scenarios, &campaign_options.regressions)?;
    let verdict = json::overall_verdict(&reports);
    println!("\nfuzzing for {}:", options.lasting);
    let suite = Some(ScenarioSuiteResult::from_reports(&reports));
    let role = FuzzCampaignMode::Shard { folder: options.out.clone(), suite };
    let campaign = match fuzz::run_campaign(&campaign_options, role) {
        Err(error) if verdict != Verdict::Pass => {
            record_error(error);
            return Ok(verdict);
        }
        ran => ran?,
    };
    let page = summary::render_markdown(&reports, &campaign.found, campaign.runs) + &campaign.notes;
    publish_ci_job_summary(&options.out, &page).unwrap_or_else(record_error);
    println!(
        "\nthe reports are in the directory `{}`. Start with summary.md",
        options.out.display()
    );
    let failed = reports.iter().filter(|it| it.verdict_ignoring_known_failure() != Verdict::Pass);
    let label = match verdict.worse(campaign.verdict) {
        Verdict::Pass if campaign.stopped.is_some() => "STOPPED",
        Verdict::Pass => "PASS",
        Verdict::Undecided => "UNDECIDED",
        _ => "FAILED",
    };
    let is_too_short = campaign.runs == 0 && campaign.verdict != Verdict::Pass;
    let hint = if is_too_short { ". No generated scenario finished: increase --for" } else { "" };
    println!(
        "{label}  {} of {} scenario files failed, and {} of {} generated scenarios{hint}",
        failed.count(),
        reports.len(),
        campaign.found.len(),
        campaign.runs
    );
    match (campaign.stopped, verdict.worse(campaign.verdict)) {
        (Some(signal), Verdict::Pass) => Err(CommandError::StoppedBy(signal)),
        (_, worst) => Ok(worst),
    }
}

/// Deletes this shard's result file from an earlier run. Otherwise `scenarios merge` would read the stale file if this
/// run ended before writing a new one.
fn remove_old_shard_result(options: &CiArgs) -> CommandResult {
    let path = shard_result_path(&options.out, options.shard);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(bad_input_error(format!("failed to remove {}: {error}", path.display())))
        }
        _ => Ok(()),
    }
}

/// Writes `summary.md`, and appends it to the job summary when running on GitHub Actions.
pub(super) fn publish_ci_job_summary(folder: &Path, page: &str) -> CommandResult {
    save_report(&folder.join("summary.md"), page)?;
    if let Some(path) = std::env::var_os(JOB_SUMMARY_ENV).filter(|path| !path.is_empty()) {
        append_job_summary(Path::new(&path), page);
    }
    Ok(())
}

fn split_into_run_and_fuzz_args(options: &CiArgs) -> CommandResult<(RunArgs, FuzzArgs)> {
    let shard = options.shard.to_string();
    let file = |name: &str| options.out.join(name).to_string_lossy().into_owned();
    let (junit, html) = (file("scenarios.xml"), file("scenarios.html"));
    let run = ["run", "--shard", &shard, "--junit", &junit, "--html", &html];
    let mut run = run.map(str::to_owned).to_vec();
    run.extend([format!("--jobs={}", options.jobs), format!("--timeout={}", options.timeout)]);
    match &options.scenarios[..] {
        [] => run.push("*".to_owned()),
        named => run.extend(named.iter().cloned()),
    }
    let skipped = unloadable_scenario_files(&options.out.join("found"));
    run.extend(skipped.iter().map(|path| path.to_string_lossy().into_owned()));
    let mut fuzz = vec!["fuzz".to_owned(), "--keep-going".to_owned(), "--html".to_owned()];
    let (seed, jobs) = (options.seed.to_string(), options.jobs.to_string());
    let more = [
        ("--shard", shard),
        ("--for", options.lasting.to_string()),
        ("--seed", seed),
        ("--jobs", jobs),
        ("--out", file("found")),
        ("--junit", file("stories.xml")),
    ];
    fuzz.extend(more.into_iter().flat_map(|(option, value)| [option.to_owned(), value]));
    match (parse_command(run)?, parse_command(fuzz)?) {
        (Command::Run(run), Command::Fuzz(fuzz)) => {
            let CiArgs { no_shrink, require_coverage, generator, .. } = *options;
            let regressions = regression_files(options.regressions.as_deref())?;
            let manifest = options.manifest.clone();
            let run = RunArgs { manifest: manifest.clone(), ..run };
            Ok((
                run,
                FuzzArgs { manifest, no_shrink, require_coverage, generator, regressions, ..fuzz },
            ))
        }
        _ => Err(bad_input_error(
            "internal error: failed to convert the options of `scenarios ci` into \
         `run` and `fuzz` commands. Report this as a bug",
        )),
    }
}

/// Returns the scenario files below `folder`, in the same order on every shard. Only the default folder may be missing
/// or have none.
fn regression_files(folder: Option<&Path>) -> CommandResult<Vec<PathBuf>> {
    let path = folder.unwrap_or(Path::new(DEFAULT_REGRESSIONS_FOLDER));
    if folder.is_none() && !path.is_dir() {
        return Ok(Vec::new());
    }
    let unusable = |why: &dyn Display| {
        bad_input_error(format!(
            "failed to read the regression tests in `{}`: {why}. Set --regressions to a directory \
             of .scenario files",
            path.display()
        ))
    };
    let mut files = visible_files_below(path).map_err(|error| unusable(&error))?;
    files.sort();
    files.retain(|file| match file.extension().and_then(|it| it.to_str()) {
        Some("scenario") => true,
        Some("md" | "html") => false,
        _ => {
            eprintln!("warning: skipping {}, whose name does not end in .scenario", file.display());
            false
        }
    });
    if files.is_empty() && folder.is_some() {
        return Err(unusable(&"it has none"));
    }
    Ok(files)
}

fn visible_files_below(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            _ if entry.file_name().as_encoded_bytes().starts_with(b".") => {}
            true => files.extend(visible_files_below(&entry.path())?),
            false => files.push(entry.path()),
        }
    }
    Ok(files)
}

pub(super) fn parse_command(args: Vec<String>) -> CommandResult<Command> {
    use clap::Parser;
    let args = std::iter::once("scenarios".to_owned()).chain(args);
    let parsed = Cli::try_parse_from(args).map(|cli| cli.command);
    parsed.map_err(|error| CommandError::BadInput(error.render().to_string()))
}

/// Appends `page` to the GitHub job summary. A failure is only logged, because `summary.md` has the same text.
fn append_job_summary(path: &Path, page: &str) {
    let opened = OpenOptions::new().append(true).create(true).open(path);
    if let Err(error) = opened.and_then(|mut file| file.write_all(page.as_bytes())) {
        eprintln!("failed to write the summary to {}: {error}", path.display());
    }
}
