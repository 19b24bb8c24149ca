//! Additional findings about a third-party operator, which is tested through an adapter file.

use serde::{Deserialize, Serialize};

use super::ScoreCardFailureCategory;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AdapterNotes {
    /// Scenario lines that were skipped because the operator does not support them.
    pub left_out: Vec<String>,
    /// Bad practices that are reported but do not affect the score, such as writing an object in a hot loop. Only this
    /// project's own operator is required to avoid them.
    pub unscored: Vec<String>,
    /// A feature that the simulator does not model and that may have caused the failure.
    pub not_modelled: Option<String>,
    /// Whether reading back the acknowledged writes failed at the end of the run.
    pub unread: bool,
    /// Longest time for which the status reported more ready members than there were running pods.
    pub overstated_ms: u64,
    /// The category of the operator failure that ended the run, if any.
    pub stopped_by: Option<ScoreCardFailureCategory>,
}

impl AdapterNotes {
    #[must_use]
    pub(crate) fn to_report_lines(&self) -> Vec<String> {
        let skipped = |it| format!("skipped `{it}` because this operator does not support it");
        let left_out = self.left_out.iter().map(skipped);
        let unscored = |it| format!("the operator {it} (this does not affect its score)");
        let unscored = self.unscored.iter().map(unscored);
        let lacking = self.not_modelled.iter().map(|it| {
            format!(
                "the run may have failed only because the simulator lacks a feature. To find \
                 out, test on a real cluster with --world kube. The error was `{it}`"
            )
        });
        left_out.chain(unscored).chain(lacking).collect()
    }
}
