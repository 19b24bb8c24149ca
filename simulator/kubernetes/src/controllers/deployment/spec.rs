//! The settings of a Deployment, with percentages resolved to numbers of pods.

use jiff::SignedDuration;
use serde_json::Value;

use crate::controllers::workload::integer_at;

pub(super) struct DeploymentSpec {
    pub(super) replicas: i64,
    pub(super) paused: bool,
    /// Whether the strategy is `RollingUpdate` rather than `Recreate`.
    pub(super) rolling: bool,
    /// The maximum number of pods during a rollout: `replicas` plus `maxSurge`.
    pub(super) max_replicas: i64,
    /// The number of pods that must stay available during a rollout: `replicas` minus `maxUnavailable`.
    pub(super) min_available: i64,
    pub(super) progress_deadline: Option<SignedDuration>,
}

impl DeploymentSpec {
    pub(super) fn from_deployment(deployment: &Value) -> Self {
        let spec = &deployment["spec"];
        let replicas = integer_at(spec, "/replicas");
        let rolling = spec["strategy"]["type"] == "RollingUpdate";
        let resolve = |field: &str, round_up: i64| {
            let value = &spec["strategy"]["rollingUpdate"][field];
            let percent = value.as_str().and_then(|it| it.strip_suffix('%')?.parse::<i32>().ok());
            let share = percent.map(|percent| (i64::from(percent) * replicas + round_up) / 100);
            share.or(value.as_i64()).unwrap_or(0)
        };
        let (surge, unavailable) = match (resolve("maxSurge", 99), resolve("maxUnavailable", 0)) {
            // Rounding must not leave a rollout without room to move.
            (0, 0) if rolling => (0, 1),
            limits => limits,
        };
        let deadline = integer_at(spec, "/progressDeadlineSeconds");
        Self {
            replicas,
            paused: spec["paused"] == true,
            rolling,
            max_replicas: replicas + surge,
            min_available: (replicas - unavailable).max(0),
            progress_deadline: (deadline != i64::from(i32::MAX))
                .then(|| SignedDuration::from_secs(deadline)),
        }
    }
}
