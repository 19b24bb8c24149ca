//! The output files of `scenarios run`: JUnit report, trace, client history and HTML pages.
//!
//! Invariants: unwritable paths are rejected before anything runs, and each result is on disk before the next run
//! starts.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{BufWriter, Write},
    path::{Path, PathBuf},
};

use chaos::history::{History, export};

use super::{CommandError, CommandResult, failed_operation_error};
use crate::{
    cli::{
        RunArgs,
        output::{index, junit},
    },
    lost_output::record_error,
    report::{Report, RunParameters, Verdict, files::write_atomically},
};

pub(super) struct RunOutputWriter<'a> {
    options: &'a RunArgs,
    /// The index and per-run HTML pages, if `--html` names a directory or is used with several runs.
    pages: Option<MultiRunHtmlOutput>,
    has_trace_of_a_failure: bool,
    /// The open `--history` file, which receives the client operations. `None` until the first run has ended.
    histories: Option<BufWriter<File>>,
    /// The scenarios for which the "no client operations" warning has been printed.
    without_history: BTreeSet<String>,
}

/// The HTML output for several runs: a page for each failed run, and an index of all runs.
struct MultiRunHtmlOutput {
    index: PathBuf,
    folder: PathBuf,
    /// The URL prefix for links from the index page to the pages in `folder`.
    link: String,
    names: Vec<Option<String>>,
}

impl<'a> RunOutputWriter<'a> {
    pub(super) fn new(options: &'a RunArgs, several: bool) -> CommandResult<Self> {
        let html = options.html.as_deref();
        let pages =
            html.filter(|path| several || path.is_dir()).map(MultiRunHtmlOutput::for_output_path);
        let html = pages.as_ref().map(|pages| pages.index.as_path()).or(html);
        let asked = [
            ("junit", options.junit.as_deref()),
            ("trace", options.trace.as_deref()),
            ("history", options.history.as_deref()),
            ("page", options.page.as_deref()),
            ("html", html),
        ];
        for (option, path) in asked.into_iter().filter_map(|(it, path)| Some((it, path?))) {
            check_output_path(option, path)?;
        }
        Ok(Self {
            options,
            pages,
            has_trace_of_a_failure: false,
            histories: None,
            without_history: BTreeSet::new(),
        })
    }

    /// Writes empty reports when there are no runs, replacing any left by earlier invocations.
    pub(super) fn write_empty_reports(&self) -> CommandResult {
        if let Some(path) = &self.options.junit {
            write_output_file("junit", path, &junit::render_xml(&[]))?;
        }
        if let Some(path) = &self.options.history {
            write_output_file("history", path, "")?;
        }
        let index = self.pages.as_ref().map(|it| &it.index).or(self.options.html.as_ref());
        index.map_or(Ok(()), |path| write_output_file("html", path, &index::render_html(&[])))
    }

    pub(super) fn append_client_histories(
        &mut self,
        subject: &RunParameters,
        histories: &[History],
    ) -> CommandResult {
        let Some(path) = &self.options.history else { return Ok(()) };
        if histories.is_empty() && self.without_history.insert(subject.scenario.clone()) {
            eprintln!(
                "warning: scenario {} recorded no client operations for --history. Recording requires a \
                 `traffic:` line in the scenario and a running cluster",
                subject.scenario
            );
        }
        let mut append = || {
            let file = match &mut self.histories {
                Some(file) => file,
                unopened => unopened.insert(BufWriter::new(File::create(path)?)),
            };
            for (number, history) in histories.iter().enumerate() {
                let header =
                    export::OperationHistoryHeader::new(&subject.scenario, subject.seed, number);
                export::write_history(file, &header, history)?;
            }
            file.flush()
        };
        append().map_err(|error| output_file_error("history", path, &error))
    }

    /// Updates the output files after a run. `reports` covers all runs so far, with the new one last.
    pub(super) fn record_run(
        &mut self,
        reports: &[Report],
        trace: &[String],
        page: impl FnOnce(&Report) -> String,
    ) {
        let Some(report) = reports.last() else { return };
        let has_failed = report.verdict != Verdict::Pass;
        // Later runs must not overwrite the trace of the first failure.
        if let Some(path) = &self.options.trace
            && !self.has_trace_of_a_failure
        {
            self.has_trace_of_a_failure = has_failed;
            write_output_file("trace", path, &(trace.join("\n") + "\n"))
                .unwrap_or_else(record_error);
        }
        if let Some(path) = &self.options.junit {
            write_output_file("junit", path, &junit::render_xml(reports))
                .unwrap_or_else(record_error);
        }
        let html = match (&mut self.pages, &self.options.html) {
            (Some(pages), _) => pages.add_run(reports, has_failed.then(|| page(report))),
            (None, Some(path)) => write_output_file("html", path, &page(report)),
            (None, None) => Ok(()),
        };
        html.unwrap_or_else(record_error);
    }
}

impl MultiRunHtmlOutput {
    /// Chooses the layout for `--html path`. If `path` is an `.html` file, it becomes the index, and the pages go in a
    /// sibling directory of the same name. Otherwise `path` is a directory that holds the pages and `index.html`.
    fn for_output_path(path: &Path) -> Self {
        let is_page = path.extension().is_some_and(|it| it == "html" || it == "htm");
        let folder = if is_page { path.with_extension("") } else { path.to_owned() };
        let name = folder.file_name().map(|name| format!("{}/", name.to_string_lossy()));
        Self {
            index: if is_page { path.to_owned() } else { path.join("index.html") },
            link: name.filter(|_| is_page).unwrap_or_default(),
            folder,
            names: Vec::new(),
        }
    }

    fn add_run(&mut self, reports: &[Report], page: Option<String>) -> CommandResult {
        let name = page.as_ref().and(reports.last()).map(|report| {
            let subject = &report.subject;
            let name = Path::new(&subject.scenario).file_stem().unwrap_or_default();
            format!("{}-{}-{}.html", reports.len(), name.to_string_lossy(), subject.seed)
        });
        if let (Some(name), Some(page)) = (&name, page) {
            write_output_file("html", &self.folder.join(name), &page).unwrap_or_else(record_error);
        }
        self.names.push(name.map(|name| format!("{}{name}", self.link)));
        let names = self.names.iter().map(Option::as_deref);
        let runs: Vec<_> = reports.iter().zip(names).collect();
        write_output_file("html", &self.index, &index::render_html(&runs))
    }
}

/// Fails with bad input if `path`, the value of `option`, cannot be written.
pub(super) fn check_output_path(option: &str, path: &Path) -> CommandResult {
    check_writable(path)
        .map_err(|error| output_file_error(option, path, &error).reclassify_as_bad_input())
}

fn check_writable(path: &Path) -> std::io::Result<()> {
    let was_there = path.exists();
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::OpenOptions::new().append(true).create(true).open(path)?;
    if was_there { Ok(()) } else { fs::remove_file(path) }
}

/// Writes `text` to `path` atomically. An error names `option`, the command-line flag that supplied the path.
pub(super) fn write_output_file(option: &str, path: &Path, text: &str) -> CommandResult {
    write_atomically(path, text).map_err(|error| output_file_error(option, path, &error))
}

fn output_file_error(option: &str, path: &Path, error: &std::io::Error) -> CommandError {
    failed_operation_error(format!("write --{option} {}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_links_to_the_page_directory() {
        for (path, expected) in [
            ("out/last.html", ["out/last.html", "out/last", "last/"]),
            ("out/runs", ["out/runs/index.html", "out/runs", ""]),
        ] {
            let MultiRunHtmlOutput { index, folder, link, .. } =
                MultiRunHtmlOutput::for_output_path(Path::new(path));
            assert_eq!([index.display().to_string(), folder.display().to_string(), link], expected);
        }
    }
}
