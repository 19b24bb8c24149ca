//! `scenarios assess`: what a fixed set of failures does to the user's cluster.
//!
//! Invariant: every outcome and figure comes from a run. That includes the effect of a suggested change.
//!
//! [`failures`] has the scenarios, and [`improvements`] the changes to try.

mod failures;
mod improvements;

use std::{fmt, time::Duration};

use chaos::traffic::REQUEST_TIMEOUT;
use serde::Serialize;
use simulator::world::{CLIENT_KEEPALIVE_INTERVAL, CLIENT_KEEPALIVE_TIMEOUT};

pub use self::failures::Failure;
pub(crate) use self::improvements::candidates;
use crate::{
    manifest::Manifest,
    report::{ClientImpact, Report, UntestedFaultReason, Verdict},
};

const DEFAULT_ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Writes pause for longer than this if the cluster really has no quorum, and not only a member that is slow to answer.
const MIN_OUTAGE_WITHOUT_QUORUM: Duration = Duration::from_secs(1);

/// From best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Outcome {
    Survives,
    Outage,
    ManualRecovery,
    DataLoss,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Survives => "survives",
            Self::Outage => "outage",
            Self::ManualRecovery => "manual-recovery",
            Self::DataLoss => "data-loss",
        })
    }
}

/// The result of one run of a failure.
#[derive(Clone, Debug)]
pub(crate) struct Measurement {
    pub(crate) outcome: Outcome,
    pub(crate) impact: ClientImpact,
    /// Why the cluster was not healthy when the run ended. The outage and the loss are then lower bounds.
    pub(crate) unrecovered: Option<String>,
}

impl Measurement {
    /// Returns `None` if the run says nothing about the failure: the cluster did not start, or a check failed.
    pub(crate) fn from_report(
        report: &Report,
        manifest: &Manifest,
        failure: Failure,
    ) -> Option<Self> {
        let has_started = report.steps.len() > 1;
        let is_decided = matches!(report.verdict, Verdict::Pass | Verdict::Liveness);
        let mut impact = report.impact.clone().filter(|_| has_started && is_decided)?;
        if failure == Failure::NodeDrain && !impact.has_deleted_pod {
            let step =
                "power off the node without a drain, because Kubernetes refused every eviction";
            impact.manual_steps.push(step.to_owned());
        }
        let unrecovered = report.reason.clone().or_else(|| {
            let skipped = report.untested.iter().find(|it| it.why == UntestedFaultReason::Skipped);
            skipped.filter(|_| !impact.is_serving_at_end).map(ToString::to_string)
        });
        let outage = impact.longest_write_outage;
        let outcome = if !impact.writes_lost.is_zero() || !impact.has_member_with_data {
            Outcome::DataLoss
        } else if unrecovered.is_some() || !impact.manual_steps.is_empty() {
            Outcome::ManualRecovery
        } else if outage > longest_failover(manifest, failure)
            || impact.has_lost_quorum && outage > MIN_OUTAGE_WITHOUT_QUORUM
        {
            Outcome::Outage
        } else {
            Outcome::Survives
        };
        Some(Self { outcome, impact, unrecovered })
    }

    /// Returns `None` if all writes are lost, or if no client could check because the cluster never served again.
    pub(crate) fn writes_lost(&self) -> Option<Duration> {
        let is_known = !self.impact.is_all_data_lost && !self.has_lasting_outage();
        is_known.then_some(self.impact.writes_lost)
    }

    pub(crate) fn has_lasting_outage(&self) -> bool {
        self.unrecovered.is_some() && !self.impact.is_serving_at_end
    }

    /// Orders measurements from best to worst.
    pub(crate) fn severity(&self) -> impl Ord + use<> {
        let it = &self.impact;
        (self.outcome, it.is_all_data_lost, it.writes_lost, it.longest_write_outage)
    }

    /// Whether this is better than `other` by more than the noise between two runs.
    pub(crate) fn improves_on(&self, other: &Self) -> bool {
        let (ours, theirs) = (&self.impact, &other.impact);
        let loses_less = self.unrecovered.is_none()
            && !ours.is_all_data_lost
            && (theirs.is_all_data_lost || ours.writes_lost * 2 <= theirs.writes_lost);
        self.outcome < other.outcome || other.outcome == Outcome::DataLoss && loses_less
    }
}

/// Returns the longest pause of writes that an election explains. Followers wait for up to twice the election timeout.
/// A client waits for its request to time out, and may then connect to the failed member once more. If that member's
/// node is off, only the keepalive ends the connection, and all writers may have been connected to it.
fn longest_failover(manifest: &Manifest, failure: Failure) -> Duration {
    let timeout = manifest.input.spec["options"]["electionTimeoutMs"].as_u64();
    let election = 2 * timeout.map_or(DEFAULT_ELECTION_TIMEOUT, Duration::from_millis);
    let keepalive = match failure {
        Failure::NodeOutage | Failure::ZoneOutage => {
            CLIENT_KEEPALIVE_INTERVAL + CLIENT_KEEPALIVE_TIMEOUT
        }
        _ => Duration::ZERO,
    };
    election.max(keepalive) + 2 * REQUEST_TIMEOUT
}

/// One row of the table: the worst run of a failure.
pub(crate) struct Row {
    pub(crate) failure: Failure,
    pub(crate) worst: Measurement,
    /// The longest outage in any run, which need not be the worst one.
    pub(crate) longest_write_outage: Duration,
    pub(crate) report: Report,
    pub(crate) scenario: crate::scenario::Scenario,
    /// The timeline of the worst run, as HTML.
    pub(crate) timeline: String,
    /// A change to the manifest, and the result of a run with it.
    pub(crate) improvement: Option<(String, Measurement)>,
}

pub(crate) struct Assessment<'a> {
    pub(crate) manifest: &'a Manifest,
    pub(crate) world: &'static str,
    pub(crate) seeds: u64,
    pub(crate) rows: Vec<Row>,
    pub(crate) required: &'a [Failure],
}

impl Assessment<'_> {
    pub(crate) fn fails_requirement(&self, row: &Row) -> bool {
        self.required.contains(&row.failure) && row.worst.outcome != Outcome::Survives
    }

    /// Returns the longest time between two scheduled backups, if `row` lost everything since the last one. Its run
    /// fails a minute after a backup, whereas a real failure can come just before the next.
    pub(crate) fn backup_interval(&self, row: &Row) -> Option<Duration> {
        const CHECKED_BACKUPS: usize = 800;
        let (backup, impact) = (&self.manifest.input.spec["backup"], &row.worst.impact);
        let is_restored =
            !impact.is_all_data_lost && impact.writes_lost >= failures::BACKUP_AGE / 2;
        let schedule =
            backup["schedule"].as_str().filter(|_| is_restored && backup["continuous"].is_null());
        let schedule: operator::backup::Schedule = schedule?.parse().ok()?;
        let first = schedule.next_after(jiff::Timestamp::UNIX_EPOCH);
        let times = std::iter::successors(first, |it| schedule.next_after(*it));
        let times: Vec<_> = times.take(CHECKED_BACKUPS).collect();
        times.windows(2).filter_map(|it| it[1].duration_since(it[0]).try_into().ok()).max()
    }
}
