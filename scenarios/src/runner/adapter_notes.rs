//! Collects findings about a third-party operator (one tested through an adapter) that do not fail the run.

use std::collections::BTreeSet;

use chaos::observation::ForbiddenBehavior;
use simulator::kubernetes::api::resource::PODS;

use super::{RunFailure, ScenarioRun, StepResult};
use crate::{
    checks::invariants::ready_count_is_accurate::ReadyCountIsAccurate,
    report::{AdapterNotes, ScoreCardFailureCategory, Verdict},
};

/// Error texts that indicate a simulator limitation. The simulator reports "not modelled". Go clients report "no
/// matches for kind" when the API server does not serve a kind.
const SIMULATOR_LIMITATION_ERROR_TEXTS: [&str; 2] = ["not modelled", "no matches for kind"];

/// The maximum number of lines, and of characters per line, of the operator's log to quote in a failure report.
const LOG_EXCERPT_LINES: usize = 3;
const LOG_EXCERPT_WIDTH: usize = 500;

#[derive(Default)]
pub(super) struct ThirdPartyOperatorFindings {
    /// Whether the operator kept making API calls when it should have been idle.
    pub(super) is_not_idle: bool,
    unread: bool,
    /// Tracks how long the status overstated the number of ready members.
    pub(super) ready: ReadyCountIsAccurate,
}

impl ScenarioRun<'_> {
    /// Decides whether the operator's exit fails the run.
    ///
    /// The exit is tolerated only if the operator runs as a separate process and a fault is affecting it. Most
    /// operators exit on purpose when they lose their Lease or their connection to the API server.
    pub(super) fn handle_operator_exit(&mut self, reason: String) -> StepResult {
        if self.user.world.program().is_none() || !self.user.faults.is_operator_impaired() {
            let category = Some(ScoreCardFailureCategory::GetsThere);
            return Err(RunFailure { category, ..RunFailure::new(Verdict::Crash, reason) });
        }
        self.add_timeline_note(format!(
            "{reason}. This does not fail the run, because an injected fault was affecting the \
            operator. The operator will be restarted"
        ));
        Ok(())
    }

    /// Reads back the acknowledged writes after a failure, so that the score card can still report data loss.
    pub(super) async fn read_back_writes_after_failure(&mut self) {
        if self.user.world.program().is_some() && self.history_violations.is_empty() {
            match self.user.read_back_writes(&self.clone_history()).await {
                Ok(read) => self.history_violations.extend(read.lost.into_iter().take(1)),
                Err(_) => self.findings.unread = true,
            }
        }
    }

    /// Returns a few lines of the operator's log, without stack frames: the start of a panic, or else the last lines.
    pub(super) fn operator_log_excerpt(&self) -> Vec<String> {
        let is_frame =
            |line: &str| line.starts_with(char::is_whitespace) || !line.contains([' ', '{', '\t']);
        let mut lines = self.user.world.program().map(|it| it.last_lines()).unwrap_or_default();
        lines.retain(|line| !is_frame(line));
        let panic = lines.iter().position(|line| line.starts_with("panic: "));
        let first = panic.unwrap_or(lines.len().saturating_sub(LOG_EXCERPT_LINES));
        let excerpt = lines.iter().skip(first).take(LOG_EXCERPT_LINES);
        excerpt.map(|line| format!("operator: {line:.LOG_EXCERPT_WIDTH$}")).collect()
    }

    /// Returns a warning for each expression in the adapter file that never returned a value. These expressions read a
    /// third-party operator's state. If one is broken, the test wrongly concludes that the operator did nothing.
    pub(super) fn adapter_warnings(&self) -> Vec<String> {
        let all = self.user.world.adapter().into_iter().flat_map(|it| it.expressions());
        let required = all.filter(|(key, _)| *key != "read.memory");
        let readings = required.map(|(key, it)| (key, it.evaluation_summary()));
        let warnings = readings.filter(|(_, it)| !it.has_said).filter_map(|(key, it)| {
            // 0 or `false` can be a valid reading, except for the `pods` selector.
            let last = it.last?.map_or_else(Some, |value| (key == "pods").then_some(value))?;
            Some(format!(
                "the expression `{key}` in the adapter file never returned a usable value (last \
                 result: {last}). Test the file with `scenarios adapter`"
            ))
        });
        warnings.collect()
    }

    pub(super) async fn notes_on_third_party_operator(
        &self,
        run_result: &StepResult,
    ) -> Option<AdapterNotes> {
        self.user.world.adapter()?;
        let acts = self
            .user
            .world
            .operator_interceptor()
            .map(|it| it.forbidden_requests())
            .unwrap_or_default();
        use ForbiddenBehavior::*;
        let acts = acts.iter().filter_map(|act| match act {
            BlindDeletion(_) => Some("deletes objects without a UID precondition"),
            WriteStorm(_) => Some("writes the same object in a hot loop"),
            HalfABackup(_) | Stray(_) | WriteForNeighbour(_) => None,
        });
        let restless =
            self.findings.is_not_idle.then_some("keeps making API calls while the cluster is idle");
        let unscored: BTreeSet<_> = acts.chain(restless).collect();
        let is_stuck = run_result.as_ref().is_err_and(|it| it.verdict != Verdict::Safety);
        let overstated = self.findings.ready.longest_ready_overcount_duration();
        Some(AdapterNotes {
            left_out: Vec::new(),
            unscored: unscored.into_iter().map(str::to_owned).collect(),
            not_modelled: if is_stuck { self.find_simulator_limitation().await } else { None },
            unread: self.findings.unread,
            stopped_by: run_result.as_ref().err().and_then(|it| it.category),
            overstated_ms: u64::try_from(overstated.as_millis()).unwrap_or(u64::MAX),
        })
    }

    /// Returns an error message, if any, showing that the operator used a feature that the simulator lacks.
    async fn find_simulator_limitation(&self) -> Option<String> {
        let kubernetes = self.user.world.kubernetes()?;
        let trace = kubernetes.trace().lines_since(0).into_iter().map(|line| line.what);
        let pods = kubernetes.with_api_server_state(|api| api.list(&PODS, None));
        let statuses = pods.iter().flat_map(|pod| {
            ["initContainerStatuses", "containerStatuses"].map(|it| pod["status"][it].as_array())
        });
        let containers = statuses.flatten().flatten();
        let waiting = containers.filter_map(|it| it["state"]["waiting"]["message"].as_str());
        let warnings = self.warning_events().await.into_iter().map(|it| it.message);
        warnings.chain(waiting.map(str::to_owned)).chain(trace).find_map(|text| {
            let start = SIMULATOR_LIMITATION_ERROR_TEXTS.iter().find_map(|it| text.find(it))?;
            Some(format!("{:.200}", &text[start..]))
        })
    }
}
