//! An operator's score card: the result of each run, and a summary per check category.
//!
//! Invariant: the operator is not blamed for limitations of the test environment. A run that such a limitation stops
//! does not count as a failure to converge. Violations found earlier in that run still count.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::Value;

use self::ScoreCardFailureCategory::{Data, GetsThere, Manners, Service, Status};
use crate::report::AdapterNotes;
pub use crate::report::ScoreCardFailureCategory;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ScoredRun {
    pub story: String,
    pub seed: u64,
    /// The first failure in each check category.
    pub wrong: BTreeMap<ScoreCardFailureCategory, String>,
    /// Why the run is left out of the convergence score, such as a simulator limitation. `None` if the run counts.
    pub not_judged: Option<String>,
    pub remarks: AdapterNotes,
    /// Faults that were never injected, because the operator behaviour that triggers them did not occur.
    pub never_came: Vec<String>,
    pub took_ms: u64,
    pub longest_stall_ms: u64,
    pub reproduce: String,
    /// The URL of the run's HTML report, relative to the score card page.
    pub page: Option<String>,
}

impl ScoredRun {
    /// Fills in the results from a report in the format of `run --json`.
    #[must_use]
    pub(crate) fn with_report(mut self, report: &Value) -> Self {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let items = |key: &str| report[key].as_array().into_iter().flatten();
        for violation in items("violations") {
            let aspect = ScoreCardFailureCategory::from_invariant(&text(&violation["invariant"]));
            self.wrong.entry(aspect).or_insert(text(&violation["evidence"]));
        }
        let stopped = items("steps").find_map(|step| step["failed"].as_str());
        let stopped = stopped.or(report["reason"].as_str().filter(|_| self.wrong.is_empty()));
        self.remarks = serde_json::from_value(report["remarks"].clone()).unwrap_or_default();
        match (stopped, self.remarks.stopped_by) {
            (Some(why), Some(aspect)) => drop(self.wrong.entry(aspect).or_insert(why.to_owned())),
            // The world failed, or the scenario does not apply because a fault found no target.
            (why, _) => self.not_judged = why.map(str::to_owned),
        }
        self.not_judged = self.remarks.not_modelled.clone().or(self.not_judged);
        if self.not_judged.is_some() {
            self.wrong.remove(&GetsThere);
        }
        self.never_came = items("never_came").map(text).collect();
        self.took_ms = report["world_ms"].as_u64().unwrap_or_default();
        self.longest_stall_ms = report["traffic"]["longest_stall_ms"].as_u64().unwrap_or_default();
        self
    }
}

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct ScoreCard {
    pub operator: String,
    pub runs: Vec<ScoredRun>,
    /// The scenarios that were skipped, each with the line in it that the operator does not support.
    pub not_offered: BTreeMap<String, String>,
}

impl ScoreCard {
    pub(crate) fn conclusive_runs(&self) -> impl Iterator<Item = &ScoredRun> {
        self.runs.iter().filter(|run| run.not_judged.is_none())
    }

    /// Returns the summary rows of the score card as pairs of heading and text.
    #[must_use]
    pub(crate) fn summary_rows(&self) -> Vec<(&'static str, String)> {
        let runs =
            self.runs.iter().filter(|it| it.not_judged.is_none() || !it.wrong.is_empty()).count();
        let unread = match self.conclusive_runs().filter(|run| run.remarks.unread).count() {
            0 => String::new(),
            unread => format!(
                ". Separately, the final check for lost writes could not read the data in \
                 {unread} of the {runs} runs"
            ),
        };
        let wrong = |aspect| self.runs.iter().filter(|run| run.wrong.contains_key(&aspect)).count();
        let longest = |of: fn(&ScoredRun) -> u64| {
            self.conclusive_runs().map(of).max().unwrap_or(0) as f64 / 1000.0
        };
        let (gap, false_for) =
            (longest(|it| it.longest_stall_ms), longest(|it| it.remarks.overstated_ms));
        let gap = if gap > 0.0 { format!("{gap:.1} s") } else { "not measured".to_owned() };
        let gap = format!(". Longest gap between acknowledged writes: {gap}");
        let overcount = format!(
            ". The status overstated the number of ready members for up to {false_for:.1} s"
        );
        let bad_manners = "the operator left objects behind or modified objects it does not own";
        let line = |aspect: ScoreCardFailureCategory, what: &str, more: &str| {
            (aspect.name(), format!("{what} in {} of {runs} runs{more}", wrong(aspect)))
        };
        let unscored: BTreeSet<&str> =
            self.runs.iter().flat_map(|it| &it.remarks.unscored).map(String::as_str).collect();
        let unscored = if unscored.is_empty() {
            "nothing".to_owned()
        } else {
            let practices = Vec::from_iter(unscored).join(", and ");
            format!("for information only: the operator {practices}")
        };
        let skipped = self.not_offered.len();
        let not_offered = format!("the operator lacks features for {skipped} of the scenarios");
        let inconclusive = self.runs.len() - self.conclusive_runs().count();
        vec![
            line(Data, "lost or put at risk", &unread),
            line(Service, "the operator's actions put etcd's quorum at risk", &gap),
            (GetsThere.name(), self.convergence_summary()),
            line(Status, "inaccurate for too long", &overcount),
            line(Manners, bad_manners, ""),
            ("not offered", not_offered),
            ("inconclusive", format!("{inconclusive} of the runs")),
            ("not scored", unscored),
        ]
    }

    fn convergence_summary(&self) -> String {
        let mut scenarios: BTreeMap<&str, BTreeSet<bool>> = BTreeMap::new();
        for run in self.conclusive_runs() {
            let converged = !run.wrong.contains_key(&GetsThere);
            scenarios.entry(&run.story).or_default().insert(converged);
        }
        let count = |seen: &[bool]| scenarios.values().filter(|it| it.iter().eq(seen)).count();
        let (always, sometimes, never) = (count(&[true]), count(&[false, true]), count(&[false]));
        let all = scenarios.len();
        format!(
            "{always} of {all} scenarios converged in every run, {sometimes} converged only in \
             some runs, and {never} never converged"
        )
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn scored_run(story: &str, report: &Value) -> ScoredRun {
        ScoredRun { story: story.to_owned(), ..ScoredRun::default() }.with_report(report)
    }

    #[test]
    fn lost_data_counts_however_the_run_ends() {
        let lost = json!([{"invariant": "no acknowledged write is lost", "evidence": "e"}]);
        let run =
            scored_run("a", &json!({"violations": lost, "steps": [{"failed": "nobody to hit"}]}));
        let lines = ScoreCard { runs: vec![run], ..ScoreCard::default() }.summary_rows();
        assert_eq!(lines[0].1, "lost or put at risk in 1 of 1 runs");
    }

    #[test]
    fn an_undecided_run_is_inconclusive() {
        let run = scored_run("a", &json!({"verdict": "undecided", "reason": "could not decide"}));
        let card = ScoreCard { runs: vec![run], ..ScoreCard::default() };
        let lines = BTreeMap::from_iter(card.summary_rows());
        assert_eq!(lines["inconclusive"], "1 of the runs");
        assert!(
            lines["service"].ends_with("Longest gap between acknowledged writes: not measured"),
            "{lines:?}"
        );
    }

    #[test]
    fn each_failure_counts_in_its_aspect() {
        let late = json!([{"failed": "`expect 3 members within 3m` did not come true"}]);
        let remarks = json!({"stopped_by": "gets_there"});
        let broken =
            |rule| json!({"violations": [{"invariant": rule, "evidence": "e"}], "reason": "e"});
        let runs = vec![
            scored_run("a", &broken("READY is never above the pods that run")),
            scored_run("a", &json!({"steps": late, "remarks": remarks})),
            scored_run("b", &broken("no acknowledged write is lost")),
            scored_run("c", &json!({"steps": late, "remarks": remarks})),
            scored_run("d", &json!({"steps": late, "remarks": {"not_modelled": "Jobs"}})),
            scored_run("e", &json!({"reason": "the run was stuck"})),
        ];
        let lines = BTreeMap::from_iter(ScoreCard { runs, ..ScoreCard::default() }.summary_rows());
        assert_eq!(
            lines["convergence"],
            "1 of 3 scenarios converged in every run, 1 converged only in some runs, and 1 never \
             converged"
        );
        assert!(lines["data"].contains("1 of 4") && lines["status"].contains("1 of 4"));
        assert!(lines["service"].contains("0 of 4"));
        assert_eq!(lines["inconclusive"], "2 of the runs");
    }
}
