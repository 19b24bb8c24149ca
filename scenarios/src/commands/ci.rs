//! `scenarios ci`.
//!
//! Owns: what a commit is held to: the scenarios, what campaigns have found before, and new stories;
//! and the summary of it that people read.
//! Always holds: both parts run, also when the first one fails; all that they write is in one folder.
//! Deliberately does not know: how either does its work.

use std::{
    fs::{self, OpenOptions},
    io::{ErrorKind, Write},
    path::Path,
};

use super::{CommandFailed, fuzz, run, save_report};
use crate::{
    cli::{Ci, Cli, Command, Fuzz, Run},
    fuzz::shard::{Suite, result_file},
    report::Verdict,
    show::summary,
};

/// Where the usual forge shows a summary, if it runs this.
const FORGE: &str = "GITHUB_STEP_SUMMARY";

pub(super) fn ci(options: &Ci) -> Result<Verdict, CommandFailed> {
    let (scenarios, stories) = parts(options)?;
    remove_old_result(options)?;
    let reports = run::reports(&scenarios)?;
    let counted = reports.iter().map(crate::report::Report::counted);
    let verdict = counted.fold(Verdict::Pass, Verdict::worse);
    println!("\nnew stories, for {}:", options.lasting);
    let role = fuzz::Role::Shard { folder: options.out.clone(), suite: Some(Suite::of(&reports)) };
    let campaign = fuzz::campaign(&stories, role)?;
    let page = summary::page(&reports, &campaign.found, campaign.runs) + &campaign.notes;
    publish_summary(&options.out, &page)?;
    println!("everything is in {}: begin with summary.md", options.out.display());
    match campaign.stopped {
        Some(signal) if verdict.worse(campaign.verdict) == Verdict::Pass => {
            Err(CommandFailed::StoppedBy(signal))
        }
        _ => Ok(verdict.worse(campaign.verdict)),
    }
}

/// If this run ends before its campaign starts, `merge` must not take an earlier result for it.
fn remove_old_result(options: &Ci) -> Result<(), CommandFailed> {
    let path = result_file(&options.out, options.shard);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(CommandFailed::BadInput(format!(
            "error: failed to remove {}: {error}",
            path.display()
        ))),
        _ => Ok(()),
    }
}

/// Writes `summary.md`, and appends it to the job summary when running on GitHub Actions.
pub(super) fn publish_summary(folder: &Path, page: &str) -> Result<(), CommandFailed> {
    save_report(&folder.join("summary.md"), page)?;
    if let Some(forge) = std::env::var_os(FORGE).filter(|path| !path.is_empty()) {
        tell(Path::new(&forge), page);
    }
    Ok(())
}

/// The two commands that it stands for.
fn parts(options: &Ci) -> Result<(Run, Fuzz), CommandFailed> {
    let shard = format!("{}/{}", options.shard.index + 1, options.shard.of);
    let file = |name: &str| options.out.join(name).to_string_lossy().into_owned();
    let mut run =
        vec!["run".to_owned(), "--strict".to_owned(), "--shard".to_owned(), shard.clone()];
    run.extend(["--junit".to_owned(), file("scenarios.xml")]);
    run.extend(["--html".to_owned(), file("scenarios.html")]);
    run.extend([format!("--jobs={}", options.jobs), format!("--timeout={}", options.timeout)]);
    match &options.scenarios[..] {
        [] => run.push("*".to_owned()),
        named => run.extend(named.iter().cloned()),
    }
    let others = fuzz::left_out(&options.out.join("found"));
    run.extend(others.iter().map(|path| path.to_string_lossy().into_owned()));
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
    match (parsed(run)?, parsed(fuzz)?) {
        (Command::Run(run), Command::Fuzz(fuzz)) => {
            let Ci { no_shrink, require_coverage, generator, .. } = *options;
            Ok((run, Fuzz { no_shrink, require_coverage, generator, ..fuzz }))
        }
        _ => Err(CommandFailed::BadInput("error: `ci` stands for other commands".to_owned())),
    }
}

pub(super) fn parsed(words: Vec<String>) -> Result<Command, CommandFailed> {
    use clap::Parser;
    let words = std::iter::once("scenarios".to_owned()).chain(words);
    let parsed = Cli::try_parse_from(words).map(|cli| cli.command);
    parsed.map_err(|error| CommandFailed::BadInput(error.render().to_string()))
}

/// Who cannot read it there still has the file.
fn tell(forge: &Path, page: &str) {
    let opened = OpenOptions::new().append(true).create(true).open(forge);
    if let Err(error) = opened.and_then(|mut file| file.write_all(page.as_bytes())) {
        eprintln!("failed to write the summary to {}: {error}", forge.display());
    }
}
