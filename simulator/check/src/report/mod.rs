//! The result of a search. Its fields are the keys of `--json`.

mod html;
mod junit;
mod notes;
mod text;

use std::{
    fs,
    io::{Write, stdout},
    path::Path,
};

use serde::Serialize;
use simulator_kubernetes::{object::Meta, search::excerpt};

pub(crate) use self::notes::Notes;
use crate::{
    error::{CheckError, EXIT_UNDECIDED},
    findings::{Alarm, FindingKind},
    inputs::Steps,
    options::{CheckOptions, NO_FAULT},
    search::{AlarmGroup, Evidence},
    trial::TrialRunner,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    Pass,
    Fail,
    Undecided,
}

impl Verdict {
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Fail => 1,
            Self::Undecided => EXIT_UNDECIDED,
        }
    }
}

/// The reason that a search without findings is no pass.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Undecided {
    #[error("the controller does not start: it {0}. See its log")]
    DoesNotStart(String),
    #[error(
        "the controller changed no object in any step. Check its log, and that the steps create objects for it"
    )]
    DidNothing,
    #[error("{step} could not be applied: {why}")]
    StepNotApplied { step: String, why: String },
    #[error("the controller needs something that the simulator does not model")]
    NotModelled,
    #[error("RBAC denied requests of the controller. Allow them in its role")]
    Denied,
    #[error(
        "no fault matches --fault. A fault reads like \"{example}\". One that depends on a race may need another try"
    )]
    NoMatchingFault { example: String },
    #[error("no run without a fault has finished all steps")]
    NoCompleteReference,
    #[error("no fault was injected")]
    NoFaultInjected,
    #[error(
        "a trial failed or differed from the reference, but too rarely to confirm it. This is probably a race: see the unconfirmed alarms"
    )]
    UnconfirmedAlarm,
    #[error(
        "the controller could not connect to {}, so the code behind that was not tested. The check has no network, and runs no sidecar or node agent: choose steps that need none, or add --ignore-connection for each address that does not matter",
        excerpt(&.0.join(", "), None)
    )]
    FailedConnections(Vec<String>),
}

#[derive(Serialize)]
pub(crate) struct Report {
    pub(crate) verdict: Verdict,
    reason: Option<String>,
    pub(crate) findings: Vec<Finding>,
    /// The alarms that did not recur often enough to be findings.
    pub(crate) unconfirmed: Vec<Finding>,
    /// `KIND NAMESPACE/NAME` of the workload, and the container.
    controller: String,
    pub(crate) command_line: Vec<String>,
    /// `virtual` or `real`.
    clock: &'static str,
    real_time_reason: Option<String>,
    /// The name of each step, from step 0.
    steps: Vec<String>,
    fault_filter: Option<String>,
    pub(crate) trials: u64,
    pub(crate) faults_injected: usize,
    pub(crate) seconds: f64,
    #[serde(flatten)]
    pub(crate) notes: Notes,
    /// The controller's last output, if the search could not start.
    pub(crate) log: Vec<String>,
}

#[derive(Serialize)]
pub(crate) struct Finding {
    kind: FindingKind,
    summary: String,
    step: usize,
    step_name: String,
    /// `None` if it happens without a fault.
    fault: Option<String>,
    /// The number of trials with that fault, and of those that showed it.
    trials: usize,
    occurrences: usize,
    other_faults: Vec<String>,
    difference: Vec<String>,
    requests: Vec<String>,
    log: Vec<String>,
    reproduce: String,
}

impl Finding {
    pub(crate) fn new(group: &AlarmGroup, options: &CheckOptions, steps: &Steps) -> Self {
        let Evidence { alarm, occurrences, trials } = group.strongest().clone();
        let Alarm { cause, fault, step, summary, details, requests, log } = alarm;
        let others = group.faults().filter(|it| Some(*it) != fault.as_ref());
        let other_faults = others.map(ToString::to_string).collect();
        let fault = fault.map(|it| it.to_string());
        // Reproducing an intermittent finding without a fault may take the whole search.
        let filter = match &fault {
            None if occurrences < trials => options.fault.as_deref(),
            _ => fault.as_deref().or(Some(NO_FAULT)),
        };
        Self {
            kind: cause.kind,
            summary,
            step,
            step_name: steps.name(step).to_owned(),
            reproduce: options.command_to_repeat(filter),
            fault,
            trials,
            occurrences,
            other_faults,
            difference: details,
            requests,
            log,
        }
    }
}

/// Replaces the control characters that a manifest may have, which a terminal would act on.
pub(crate) fn printable(text: &str) -> String {
    text.replace(|it: char| it.is_control() && !['\n', '\t'].contains(&it), "?")
}

/// Fails now rather than after the search if a report cannot be written, and removes the report of an earlier run.
pub(crate) fn create_files(options: &CheckOptions) -> Result<(), CheckError> {
    [&options.junit, &options.html].into_iter().flatten().try_for_each(|path| write_file(path, ""))
}

fn write_file(path: &Path, content: &str) -> Result<(), CheckError> {
    let written =
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, content));
    written.map_err(|source| CheckError::Unwritable { path: path.to_owned(), source })
}

impl Report {
    pub(crate) fn new(options: &CheckOptions, runner: &TrialRunner) -> Self {
        let (installation, steps) = (&runner.installation, &runner.steps);
        let (workload, container) = (&installation.workload, &installation.container_name);
        let (kind, namespace, name) =
            (workload.text("/kind"), workload.namespace(), workload.name());
        Self {
            verdict: Verdict::Undecided,
            reason: None,
            findings: Vec::new(),
            unconfirmed: Vec::new(),
            controller: format!("{kind} {namespace}/{name}, container {container}"),
            command_line: options.command.clone(),
            clock: if runner.real_time_reason.is_some() { "real" } else { "virtual" },
            real_time_reason: runner.real_time_reason.clone(),
            steps: (0..=steps.recreation_step()).map(|it| steps.name(it).to_owned()).collect(),
            fault_filter: options.fault.clone(),
            trials: 0,
            faults_injected: 0,
            seconds: 0.0,
            notes: Notes::default(),
            log: Vec::new(),
        }
    }

    pub(crate) fn decide(&mut self, undecided: Option<Undecided>, options: &CheckOptions) {
        let unconfirmed = (!self.unconfirmed.is_empty()).then_some(Undecided::UnconfirmedAlarm);
        let denied = self.notes.lacks_permission.then_some(Undecided::Denied);
        let not_modelled = (!self.notes.not_modelled.is_empty()).then_some(Undecided::NotModelled);
        let unreachable =
            self.notes.needed_connections().filter(|it| !options.ignores_connection(it)).cloned();
        let unreachable = Some(Vec::from_iter(unreachable)).filter(|it| !it.is_empty());
        // A failed connection is the likely reason why a controller has done nothing.
        let undecided =
            undecided.filter(|it| unreachable.is_none() || !matches!(it, Undecided::DidNothing));
        let unreachable = unreachable.map(Undecided::FailedConnections);
        let reason = undecided.or(unconfirmed).or(denied).or(not_modelled).or(unreachable);
        (self.verdict, self.reason) = match reason {
            _ if !self.findings.is_empty() => (Verdict::Fail, None),
            Some(reason) => (Verdict::Undecided, Some(reason.to_string())),
            None => (Verdict::Pass, None),
        };
    }

    pub(crate) fn write(&self, options: &CheckOptions) -> Result<(), CheckError> {
        let json =
            || serde_json::to_string_pretty(self).expect("a report has only strings as keys");
        // The exit code still has the verdict if the output is closed.
        let _ = writeln!(
            stdout(),
            "{}",
            if options.json { json() } else { printable(&self.to_text()) }
        );
        options.junit.iter().try_for_each(|path| write_file(path, &self.to_junit()))?;
        options.html.iter().try_for_each(|path| write_file(path, &self.to_html()))
    }
}
