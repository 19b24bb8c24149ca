//! Problems that a cluster has without any failure. A trial run finds them before the failures run.

use super::{
    Assumptions,
    failures::{backup_lines, has_backups, opening},
};
use crate::{
    manifest::Manifest,
    report::{Report, Verdict},
    scenario::{Diagnostic, Scenario, parse},
};

/// In the order in which a trial run meets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FindingKind {
    Creation,
    Quota,
    Backups,
    UnhealthyMembers,
}

pub(crate) struct Finding {
    pub(crate) kind: FindingKind,
    /// A change with which the trial run no longer had the problem.
    pub(crate) remedy: Option<String>,
    /// The evidence, and what the other rows assume because of it.
    pub(crate) details: Vec<String>,
}

impl FindingKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Creation => "creation",
            Self::Quota => "database",
            Self::Backups => "backups",
            Self::UnhealthyMembers => "members",
        }
    }

    /// Returns the value for the column `outcome`.
    pub(crate) fn state(self) -> &'static str {
        match self {
            Self::Creation => "fails",
            Self::Quota => "over-quota",
            Self::Backups => "cannot-run",
            Self::UnhealthyMembers => "unhealthy",
        }
    }

    pub(crate) fn problem(self) -> &'static str {
        match self {
            Self::Creation => "the cluster does not get ready",
            Self::Quota => "the database exceeds etcd's quota",
            Self::Backups => "backups cannot run",
            Self::UnhealthyMembers => "the running cluster has unhealthy members",
        }
    }

    /// Whether the failures then run against a better cluster than the given one.
    pub(super) fn makes_rows_too_good(self) -> bool {
        matches!(self, Self::Quota | Self::UnhealthyMembers)
    }

    /// Returns the problem that a run of [`trial_scenario`] has shown, if any.
    pub(crate) fn shown_by(trial: &Report, assumptions: &Assumptions) -> Option<Self> {
        let is_late = trial.verdict == Verdict::Liveness;
        let rejects_writes = trial.impact.as_ref().is_none_or(|it| !it.is_serving_at_end);
        match trial.steps.len() {
            0 | 1 => is_late.then_some(Self::Creation),
            _ if trial.verdict == Verdict::Safety => None,
            _ if rejects_writes && assumptions.database_mebibytes > 0 => Some(Self::Quota),
            _ => is_late.then_some(Self::Backups),
        }
    }
}

impl Finding {
    pub(crate) fn from_trial(kind: FindingKind, trial: &Report, remedy: Option<String>) -> Self {
        let mut details = match kind {
            FindingKind::Quota => vec!["etcd rejects writes to a database of this size".to_owned()],
            _ => trial.reason.iter().cloned().chain(trial.failure_explanation()).collect(),
        };
        details.extend(match kind {
            FindingKind::Backups => {
                Some("the other rows assume that there is no backup".to_owned())
            }
            FindingKind::Quota => Some("the other rows assume a larger quota".to_owned()),
            _ => None,
        });
        Self { kind, remedy, details }
    }

    pub(crate) fn of_running_cluster(manifest: &Manifest) -> Option<Self> {
        let names = Vec::from_iter(manifest.input.running.unhealthy.iter().map(String::as_str));
        (!names.is_empty()).then(|| Self {
            kind: FindingKind::UnhealthyMembers,
            remedy: Some("repair the members, and dump the cluster again".to_owned()),
            details: vec![
                format!("not a healthy voter in the input: {}", names.join(", ")),
                "the other rows assume that every member is healthy".to_owned(),
            ],
        })
    }
}

/// Returns a scenario that creates the cluster, fills its database, and backs it up if the spec has backups.
pub(crate) fn trial_scenario(
    manifest: &Manifest,
    assumptions: &Assumptions,
    seed: u64,
) -> Result<Scenario, Vec<Diagnostic>> {
    let start = opening(manifest, assumptions, seed, "The cluster runs without a failure.");
    let backup = if has_backups(manifest) { backup_lines(assumptions) } else { String::new() };
    parse(&format!("{start}step \"use\"\nwait 1s\n{}\nwait 5s\n{backup}", assumptions.fill_line()))
}
