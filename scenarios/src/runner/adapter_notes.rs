//! Collects findings about a third-party operator (one tested through an adapter) that do not fail the run.

use std::collections::BTreeSet;

use chaos::observation::ForbiddenBehavior;
use simulator::kubernetes::api::resource::PODS;

use super::{StepResult, clients::TestClients, status_summary::warning_events};
use crate::{
    checks::invariants::ready_count_is_accurate::ReadyCountIsAccurate,
    client::User,
    report::{AdapterNotes, Verdict},
};

/// Error texts that indicate a simulator limitation. The simulator reports "not modelled". Go clients report "no
/// matches for kind" when the API server does not serve a kind.
const SIMULATOR_LIMITATION_ERROR_TEXTS: [&str; 2] = ["not modelled", "no matches for kind"];

#[derive(Default)]
pub(super) struct ThirdPartyOperatorFindings {
    /// Whether the operator kept making API calls when it should have been idle.
    pub(super) is_not_idle: bool,
    unread: bool,
    /// Tracks how long the status overstated the number of ready members.
    pub(super) ready: ReadyCountIsAccurate,
}

impl ThirdPartyOperatorFindings {
    /// Reads back the acknowledged writes after a failure, so that the score card can still report data loss.
    pub(super) async fn read_back_writes_after_failure(
        &mut self,
        user: &User,
        clients: &mut TestClients<'_>,
    ) {
        if user.world.program().is_some() && clients.checks.violations.is_empty() {
            match user.read_back_writes(&clients.clone_history()).await {
                Ok(read) => clients.checks.violations.extend(read.lost.into_iter().take(1)),
                Err(_) => self.unread = true,
            }
        }
    }

    pub(super) async fn to_notes(
        &self,
        user: &User,
        run_result: &StepResult,
    ) -> Option<AdapterNotes> {
        user.world.adapter()?;
        let acts =
            user.world.operator_interceptor().map(|it| it.forbidden_requests()).unwrap_or_default();
        use ForbiddenBehavior::*;
        let acts = acts.iter().filter_map(|act| match act {
            BlindDeletion(_) => Some("deletes objects without a UID precondition"),
            WriteStorm(_) => Some("writes the same object in a hot loop"),
            HalfABackup(_) | Stray(_) | WriteForNeighbour(_) => None,
        });
        let restless =
            self.is_not_idle.then_some("keeps making API calls while the cluster is idle");
        let unscored: BTreeSet<_> = acts.chain(restless).collect();
        let is_stuck = run_result.as_ref().is_err_and(|it| it.verdict != Verdict::Safety);
        let overstated = self.ready.longest_ready_overcount_duration();
        Some(AdapterNotes {
            left_out: Vec::new(),
            unscored: unscored.into_iter().map(str::to_owned).collect(),
            not_modelled: if is_stuck { find_simulator_limitation(user).await } else { None },
            unread: self.unread,
            stopped_by: run_result.as_ref().err().and_then(|it| it.category),
            overstated_ms: u64::try_from(overstated.as_millis()).unwrap_or(u64::MAX),
        })
    }
}

/// Returns an error message, if any, showing that the operator used a feature that the simulator lacks.
async fn find_simulator_limitation(user: &User) -> Option<String> {
    let kubernetes = user.world.kubernetes()?;
    let trace = kubernetes.trace().lines_since(0).into_iter().map(|line| line.what);
    let pods = kubernetes.with_api_server_state(|api| api.list(&PODS, None));
    let statuses = pods.iter().flat_map(|pod| {
        ["initContainerStatuses", "containerStatuses"].map(|it| pod["status"][it].as_array())
    });
    let containers = statuses.flatten().flatten();
    let waiting = containers.filter_map(|it| it["state"]["waiting"]["message"].as_str());
    let warnings = warning_events(user).await.into_iter().map(|it| it.message);
    warnings.chain(waiting.map(str::to_owned)).chain(trace).find_map(|text| {
        let start = SIMULATOR_LIMITATION_ERROR_TEXTS.iter().find_map(|it| text.find(it))?;
        Some(format!("{:.200}", &text[start..]))
    })
}
