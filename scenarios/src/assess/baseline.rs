//! Compares an assessment with an earlier `--json` result.

use std::path::Path;

use chaos::text;
use serde::Deserialize;

use super::{Failure, Figures, FindingKind, Period};
use crate::manifest::printable;

/// Any change to a manifest reshuffles a run, so a time counts as worse only if it grows by this factor and by a margin.
const NOISE_FACTOR: f64 = 1.25;

/// The margin of outages and lost writes: one timeout of a client's request.
const REQUEST_MARGIN_SECS: f64 = 3.0;

/// The margin of the time until full redundancy, which the kubelet's backoff of 10 s and then 20 s can delay.
const REDUNDANCY_MARGIN_SECS: f64 = 30.0;

#[derive(Debug, Deserialize)]
pub(crate) struct Baseline {
    results: Vec<BaselineRow>,
    #[serde(default)]
    findings: Vec<BaselineFinding>,
}

#[derive(Debug, Deserialize)]
struct BaselineRow {
    failure: String,
    #[serde(flatten)]
    figures: Figures,
}

#[derive(Debug, Deserialize)]
struct BaselineFinding {
    finding: String,
}

#[derive(Debug, thiserror::Error)]
#[error("failed to read --baseline {file}: {why}. Pass the output of `scenarios assess --json`")]
pub(crate) struct UnreadableBaseline {
    file: String,
    why: String,
}

impl Baseline {
    pub(crate) fn read(path: &Path) -> Result<Self, UnreadableBaseline> {
        let unreadable = |why: String| UnreadableBaseline {
            file: path.display().to_string(),
            why: printable(&why),
        };
        let text = text::read_file(path).map_err(|it| unreadable(it.to_string()))?;
        if text.trim().is_empty() {
            return Err(unreadable(
                "the file is empty, as after `>` with the same name".to_owned(),
            ));
        }
        serde_json::from_str(&text).map_err(|it| unreadable(it.to_string()))
    }

    fn figures_of(&self, failure: Failure) -> Option<&Figures> {
        self.results.iter().find(|it| it.failure == failure.to_string()).map(|it| &it.figures)
    }

    pub(crate) fn has_row(&self, failure: Failure) -> bool {
        self.figures_of(failure).is_some()
    }

    pub(crate) fn has_finding(&self, kind: FindingKind) -> bool {
        self.findings.iter().any(|it| it.finding == kind.name())
    }

    /// Returns each way in which `now` is worse than the baseline's row for `failure`.
    pub(super) fn regressions(&self, failure: Failure, now: &Figures) -> Vec<String> {
        let changes = self.figures_of(failure).map(|it| compare(it, now)).unwrap_or_default();
        changes.iter().map(|it| format!("{failure} is worse than in the baseline: {it}")).collect()
    }
}

fn compare(before: &Figures, now: &Figures) -> Vec<String> {
    let mut changes = Vec::new();
    if now.outcome > before.outcome {
        changes.push(format!("the outcome is {} instead of {}", now.outcome, before.outcome));
    }
    // The scenario sets the reaction time, which would hide a slower recovery in the noise.
    let outage = |it: &Figures| match it.outage() {
        Period::Seconds(all) => Period::Seconds(all - it.reaction_time_s),
        other => other,
    };
    if has_grown(outage(before), outage(now), REQUEST_MARGIN_SECS) {
        changes.push(format!("the outage lasts {} instead of {}", now.outage(), before.outage()));
    }
    let has_lost_all = now.all_data_lost && !before.all_data_lost;
    if has_lost_all || has_grown(before.worst_loss(), now.worst_loss(), REQUEST_MARGIN_SECS) {
        let (before, now) = (before.describe_worst_loss(), now.describe_worst_loss());
        changes.push(format!("it loses {now} instead of {before}"));
    }
    let (before, now) = (before.without_redundancy(), now.without_redundancy());
    if has_grown(before, now, REDUNDANCY_MARGIN_SECS) {
        changes.push(format!("a voter is missing {now} instead of {before}"));
    }
    changes
}

fn has_grown(before: Period, now: Period, margin_secs: f64) -> bool {
    now > match before {
        Period::Seconds(it) => Period::Seconds((it * NOISE_FACTOR).max(it + margin_secs)),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_figure_can_get_worse_but_not_by_noise() {
        let before = Figures::example(json!({}));
        for (change, is_worse) in [
            (json!({"longest_write_outage_s": 5.5, "full_redundancy_s": 35}), false),
            (json!({"outcome": "outage"}), true),
            (json!({"longest_write_outage_s": 7}), true),
            (json!({"outage_lasts_until_node_returns": true}), true),
            (json!({"writes_lost_s": 9}), true),
            (json!({"backup_interval_s": 3600}), true),
            (json!({"full_redundancy_s": 90}), true),
            (json!({"full_redundancy_s": null, "recovered": false}), true),
        ] {
            let now = Figures::example(change.clone());
            assert_eq!(compare(&before, &now).len(), usize::from(is_worse), "{change}");
            assert_eq!(compare(&now, &before), [""; 0], "{change}");
        }
    }
}
