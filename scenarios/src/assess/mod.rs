//! `scenarios assess`: what a fixed set of failures does to the user's cluster.
//!
//! Invariant: every outcome and figure comes from a run. That includes the effect of a suggested change.
//!
//! [`failures`] has the scenarios, which run under [`assumptions`]. [`measurement`] reads one run, and [`figures`] combines
//! several. [`findings`] are problems that need no failure, and [`improvements`] the changes to try. [`requirement`] and
//! [`baseline`] decide the exit code.

mod assumptions;
mod baseline;
mod failures;
mod figures;
mod findings;
mod improvements;
mod measurement;
mod requirement;

pub(crate) use self::{
    assumptions::{AssumptionOptions, Assumptions, MAX_MEBIBYTES},
    baseline::Baseline,
    figures::{Figures, Period, format_time},
    findings::{Finding, FindingKind, trial_scenario},
    improvements::{candidates, remedies, without_backups},
    measurement::{Measurement, Outcome},
    requirement::parse_time_or_zero,
};
pub use self::{
    failures::Failure,
    requirement::{InvalidRequirement, Requirement},
};
use crate::{manifest::Manifest, report::Report, scenario::Scenario};

/// One row of the table: the runs of a failure.
pub(crate) struct Row {
    pub(crate) failure: Failure,
    pub(crate) figures: Figures,
    /// The run with the worst outcome, to which the other fields belong.
    pub(crate) worst: Measurement,
    pub(crate) report: Report,
    pub(crate) scenario: Scenario,
    /// The timeline, as HTML.
    pub(crate) timeline: String,
    /// A change to the manifest, and the result of a run with it.
    pub(crate) improvement: Option<(String, Measurement)>,
}

pub(crate) struct Assessment<'a> {
    /// The manifest as the user gave it.
    pub(crate) manifest: &'a Manifest,
    pub(crate) assumptions: &'a Assumptions,
    pub(crate) world: &'static str,
    pub(crate) seeds: u64,
    pub(crate) findings: Vec<Finding>,
    pub(crate) rows: Vec<Row>,
    pub(crate) required: &'a [Requirement],
    pub(crate) baseline: Option<&'a Baseline>,
}

impl Assessment<'_> {
    /// Returns each way in which `row` misses a requirement or is worse than the baseline.
    pub(crate) fn objections_to_row(&self, row: &Row) -> Vec<String> {
        let required = self.required.iter().filter(|it| it.failure == row.failure);
        let unmet = required.flat_map(|it| it.check(&row.figures));
        let worse = self.baseline.iter().flat_map(|it| it.regressions(row.failure, &row.figures));
        unmet.chain(worse).collect()
    }

    /// Returns why `finding` fails the assessment, if it does.
    pub(crate) fn objection_to_finding(&self, finding: &Finding) -> Option<String> {
        let (kind, problem) = (finding.kind, finding.kind.problem());
        if kind == FindingKind::Creation {
            Some(format!("{problem}, so no failure was run"))
        } else if kind.makes_rows_too_good() && !self.required.is_empty() {
            Some(format!("{problem}, so the runs cannot confirm any requirement"))
        } else {
            let is_new = self.baseline.is_some_and(|it| !it.has_finding(kind));
            is_new.then(|| format!("{problem}, unlike in the baseline"))
        }
    }

    /// Returns every reason for which the assessment fails.
    pub(crate) fn objections(&self) -> Vec<String> {
        let of_findings = self.findings.iter().filter_map(|it| self.objection_to_finding(it));
        of_findings.chain(self.rows.iter().flat_map(|it| self.objections_to_row(it))).collect()
    }
}
