//! What a run found out.
//!
//! Owns: verdicts with their exit codes, and the report that every output is made from.
//! Always holds: a report reproduces: it carries the command that runs the same thing again.

mod aspect;
mod remarks;
mod untested;

use std::{fmt, time::Duration};

use chaos::{Violation, history::Summary};
use serde::{Deserialize, Serialize};

pub use self::aspect::Aspect;
pub use self::remarks::Remarks;
pub use self::untested::{Untested, WhyUntested};
use crate::{scenario::run_as::fixed, world::Calls};

/// What belongs to a broken rule of the time after it: a campaign's run, a story that is cut short and the picture of a
/// failure go on for this long.
pub(crate) const AFTERWARDS: Duration = Duration::from_secs(3);

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// All that was expected came true.
    Pass,
    /// Something happened that must never happen.
    Safety,
    /// Something expected did not come true in time, or did not last.
    Liveness,
    /// The operator, the world or the run itself ended unexpectedly.
    Crash,
    /// The same seed gave different runs.
    Nondeterminism,
    /// Nothing failed, but a check could not reach a decision.
    Undecided,
}

/// Why `--strict` fails a run whose clients never got a write acknowledged.
const NO_WRITE: &str = "no write was acknowledged, so the checks on the data tested nothing";

/// Exit code for a command line or a scenario file that cannot be understood, or names what is not there (`EX_USAGE`).
pub const EXIT_BAD_INPUT: u8 = 64;

impl Verdict {
    /// Every verdict, in the order of their exit codes.
    pub const ALL: [Self; 6] = [
        Self::Pass,
        Self::Safety,
        Self::Liveness,
        Self::Crash,
        Self::Nondeterminism,
        Self::Undecided,
    ];

    /// The verdicts that show a failure. [`Verdict::Undecided`] is neither one of them nor a pass.
    pub const FAILED: [Self; 4] = [Self::Safety, Self::Liveness, Self::Crash, Self::Nondeterminism];

    /// The exit code that tells it.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Pass => 0,
            Self::Safety => 1,
            Self::Liveness => 2,
            Self::Crash => 3,
            Self::Nondeterminism => 4,
            Self::Undecided => 5,
        }
    }

    /// The worse of two verdicts, for several runs under one exit code.
    #[must_use]
    pub fn worse(self, other: Self) -> Self {
        let order = [
            Self::Pass,
            Self::Undecided,
            Self::Liveness,
            Self::Crash,
            Self::Nondeterminism,
            Self::Safety,
        ];
        let rank = |verdict| order.iter().position(|it| *it == verdict);
        if rank(other) > rank(self) { other } else { self }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pass => "pass",
            Self::Safety => "safety",
            Self::Liveness => "liveness",
            Self::Crash => "crash",
            Self::Nondeterminism => "nondeterminism",
            Self::Undecided => "undecided",
        })
    }
}

/// What runs: enough to run it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Subject {
    /// Name of the scenario, or the file it is in.
    pub scenario: String,
    /// Name of the world.
    pub world: String,
    /// The root of all randomness.
    pub seed: u64,
    pub etcd_version: String,
    /// The command that runs this again.
    pub reproduce: String,
}

#[derive(Clone, Debug, Serialize)]
pub struct Report {
    pub subject: Subject,
    pub verdict: Verdict,
    /// Why, when it did not pass.
    pub reason: Option<String>,
    /// Where it is written down that this fails: then it does not count.
    pub known: Option<String>,
    /// Each step that was begun.
    pub steps: Vec<StepReport>,
    /// What clients did; `None` when the scenario has no traffic.
    pub traffic: Option<Summary>,
    /// What must never happen, and did.
    pub violations: Vec<Violation>,
    /// What the status and the events said, when it did not pass.
    pub said: Vec<String>,
    /// Of a run with an adapter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remarks: Option<Remarks>,
    /// Faults that were announced and never came.
    pub never_came: Vec<String>,
    /// Faults that have tested nothing, with why; those that never came are among them.
    pub untested: Vec<Untested>,
    /// Time in the world.
    #[serde(rename = "world_ms", serialize_with = "millis")]
    pub took: Duration,
    /// Time on the clock on the wall.
    #[serde(rename = "wall_ms", serialize_with = "millis")]
    pub wall: Duration,
    /// Hash over the trace, in worlds that are deterministic.
    pub trace_hash: Option<String>,
    /// What the simulation took; `None` in worlds that are not one.
    pub effort: Option<Effort>,
}

impl Report {
    /// The verdict as it counts for whoever runs many.
    #[must_use]
    pub fn counted(&self) -> Verdict {
        if self.known.is_some() { Verdict::Pass } else { self.verdict }
    }

    /// Held to what is known: who was to fail and passes is not known any more. An undecided run
    /// shows neither the known failure nor its absence, so it stays undecided.
    #[must_use]
    pub fn knowing(mut self, known: Option<&str>) -> Self {
        let Some(known) = known else { return self };
        if self.verdict == Verdict::Pass {
            self.verdict = Verdict::Liveness;
            self.reason = Some(fixed(known));
        } else if self.verdict != Verdict::Undecided {
            self.known = Some(known.to_owned());
        }
        self
    }

    /// Fails a run that passed although a fault or the traffic tested nothing.
    #[must_use]
    pub fn strictly(mut self) -> Self {
        if let (Verdict::Pass, Some(reason)) = (self.verdict, self.not_tested().into_iter().next())
        {
            self.verdict = Verdict::Liveness;
            self.reason = Some(reason);
        }
        self
    }

    /// One line for each fault that tested nothing, and one for traffic without an acknowledged write.
    pub(crate) fn not_tested(&self) -> Vec<String> {
        let no_write = self.traffic.filter(|it| it.acknowledged == 0).map(|_| NO_WRITE.to_owned());
        self.untested.iter().map(ToString::to_string).chain(no_write).collect()
    }

    /// What the failure means.
    #[must_use]
    pub fn explanation(&self) -> Vec<String> {
        let mut lines = explanation(&self.violations, &self.said);
        lines.extend(self.remarks.iter().flat_map(Remarks::lines));
        lines
    }
}

/// The rule that was broken, what else was, and what the cluster said. Each rule is told once.
#[must_use]
pub fn explanation(violations: &[Violation], said: &[String]) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for (index, violation) in violations.iter().enumerate() {
        let is_alike = |other: &&Violation| other.invariant == violation.invariant;
        if violations[..index].iter().any(|it| is_alike(&it)) {
            continue;
        }
        if index > 0 {
            lines.push(format!("also: {violation}"));
        }
        let again = match violations.iter().filter(is_alike).count() {
            1 => String::new(),
            times => format!(", {times} times in all"),
        };
        lines.push(format!("rule: {}{again}", violation.rule()));
    }
    lines.extend(said.iter().cloned());
    lines
}

/// What a simulation took, in counts that are the same in every run of the same build.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Effort {
    /// Times that a task was polled.
    pub polls: u64,
    /// Packets on the simulated network.
    pub packets: u64,
}

/// One step of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StepReport {
    pub title: String,
    /// When it began, since the world did.
    #[serde(rename = "began_ms", serialize_with = "millis")]
    pub began: Duration,
    /// How long it took in the world.
    #[serde(rename = "world_ms", serialize_with = "millis")]
    pub took: Duration,
    /// How long it took on the wall.
    #[serde(rename = "wall_ms", serialize_with = "millis")]
    pub wall: Duration,
    /// What the operator asked meanwhile; `None` where nobody counts.
    pub calls: Option<Calls>,
    /// What happened, in order.
    pub timeline: Vec<Moment>,
    /// Why it failed, when it did.
    pub failed: Option<String>,
}

/// One thing that happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Moment {
    /// When, since the world began.
    #[serde(rename = "at_ms", serialize_with = "millis")]
    pub at: Duration,
    pub what: String,
}

fn millis<S: serde::Serializer>(at: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_u64(u64::try_from(at.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
impl Report {
    /// One that passed, for tests that look at a part of it.
    pub(crate) fn sample() -> Self {
        Self {
            subject: Subject {
                scenario: "walk".to_owned(),
                world: "sim".to_owned(),
                seed: 7,
                etcd_version: "3.5.21".to_owned(),
                reproduce: "scenarios run walk --seed 7".to_owned(),
            },
            verdict: Verdict::Pass,
            reason: None,
            known: None,
            steps: Vec::new(),
            traffic: None,
            violations: Vec::new(),
            remarks: None,
            said: Vec::new(),
            never_came: Vec::new(),
            untested: Vec::new(),
            took: Duration::ZERO,
            wall: Duration::ZERO,
            trace_hash: None,
            effort: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_is_broken_over_and_over_is_told_once() {
        let broken = |(invariant, evidence): (&'static str, &str)| Violation {
            invariant,
            at: Duration::ZERO,
            evidence: evidence.to_owned(),
        };
        let all =
            [("a", "first"), ("b", "second"), ("a", "third"), ("b", "fourth"), ("a", "fifth")];
        let lines = explanation(&all.map(broken), &[]);
        let [a, also, b] = &lines[..] else { panic!("{lines:?}") };
        assert!(a.ends_with("3 times in all") && b.ends_with("2 times in all"), "{lines:?}");
        assert_eq!(also, "also: second");
    }

    #[test]
    fn every_verdict_has_its_own_exit_code() {
        let verdicts = Verdict::ALL;
        let codes: std::collections::BTreeSet<u8> =
            verdicts.iter().map(|verdict| verdict.exit_code()).chain([EXIT_BAD_INPUT]).collect();
        assert_eq!(codes.len(), verdicts.len() + 1);
    }

    #[test]
    fn of_many_runs_the_worst_counts() {
        assert_eq!(Verdict::Pass.worse(Verdict::Liveness), Verdict::Liveness);
        assert_eq!(Verdict::Safety.worse(Verdict::Crash), Verdict::Safety);
        assert_eq!(Verdict::Pass.worse(Verdict::Undecided), Verdict::Undecided);
        assert_eq!(Verdict::Undecided.worse(Verdict::Liveness), Verdict::Liveness);
    }

    #[test]
    fn a_known_failure_does_not_excuse_an_undecided_run() {
        let report = Report { verdict: Verdict::Undecided, ..Report::sample() };
        assert_eq!(report.knowing(Some("a bug")).counted(), Verdict::Undecided);
    }
}
