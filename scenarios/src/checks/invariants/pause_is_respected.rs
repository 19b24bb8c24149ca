//! Invariant: the operator respects a pause and waits for maintenance approval.
//!
//! While an EtcdCluster is paused, the operator must not change its etcd members or their Kubernetes objects. While a
//! healthy cluster awaits the user's approval for maintenance, the operator must not restart any member.
//!
//! Source: this project's own guarantee, like CloudNativePG's `cnpg.io/reconciliationLoop` and maintenance windows.

use std::time::Duration;

use chaos::{
    Observation,
    destructive_call::ClusterChangeRestriction::NotNow,
    destructive_call::DestructiveCallEffect::{Disturbs, TouchesStranger},
    world::Ability,
};

use super::Invariant;

const PAUSED_ANNOTATION: &str = "etcd.etcd.io/paused";

/// How long the operator may keep making changes after the user pauses the cluster. The operator checks for a pause
/// only once, before it starts an action. An action that has passed this check continues despite a later pause.
pub(crate) const PAUSE_GRACE_PERIOD: Duration = Duration::from_secs(20);

#[derive(Default)]
pub(crate) struct PauseIsRespected {
    paused: Option<Duration>,
    unapproved: Option<Duration>,
    /// The time of the previous observation, if the operator was suspended then. Time during which the operator is
    /// suspended does not count towards the grace period for finishing an action after a pause.
    suspended_at: Option<Duration>,
}

impl Invariant for PauseIsRespected {
    fn name(&self) -> &'static str {
        "a paused cluster is not changed"
    }

    fn source(&self) -> &'static str {
        "the operator's guarantee to respect a pause and to wait for maintenance approval"
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::ControlKubernetes, Ability::InterceptOperator, Ability::OwnOperator]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let resource = observed.resource.as_ref().filter(|it| !it.deleting);
        let is_paused = resource.is_some_and(|it| it.annotations.contains_key(PAUSED_ANNOTATION));
        let waits = resource.is_some_and(|it| it.awaits_approval);
        // A suspended operator cannot finish its action, so the grace period does not run.
        let suspended = observed.at.saturating_sub(self.suspended_at.unwrap_or(observed.at));
        self.suspended_at = observed.is_operator_suspended.then_some(observed.at);
        let since =
            |before: Option<Duration>| Some(before.map_or(observed.at, |it| it + suspended));
        self.paused = since(self.paused).filter(|_| is_paused);
        self.unapproved = since(self.unapproved).filter(|_| waits);
        let long =
            |since: Option<Duration>, at| since.is_some_and(|it| at > it + PAUSE_GRACE_PERIOD);
        observed.destructive_calls.iter().find_map(|record| match &record.act {
            TouchesStranger(_) => None,
            Disturbs(NotNow) => long(self.unapproved, record.at).then(|| {
                format!(
                    "the operator sent {} while member restarts were waiting for the user's \
                         maintenance approval",
                    record.call
                )
            }),
            _ => long(self.paused, record.at)
                .then(|| format!("the operator sent {} to a paused cluster", record.call)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::{
        destructive_call::{
            ClusterChangeRestriction::Paused,
            DestructiveCallEffect::{self, RemovesMember},
        },
        example::{data_placement, observation_at, observation_with_call, voter},
    };

    fn observation_with(at: u64, paused: bool, act: DestructiveCallEffect) -> Observation {
        let mut observed = observation_at(at, 10, &[voter(1)], &[1]);
        observed.destructive_calls =
            observation_with_call(act, data_placement(1, 1, &[1])).destructive_calls;
        observed.destructive_calls[0].at = observed.at;
        let resource = observed.resource.as_mut().expect("there");
        resource.awaits_approval = true;
        if paused {
            resource.annotations.insert(PAUSED_ANNOTATION.into(), "true".into());
        }
        observed
    }

    const CHANGE: DestructiveCallEffect = Disturbs(Paused);

    #[test]
    fn a_paused_cluster_is_not_changed() {
        let check = |at, paused, act: DestructiveCallEffect| {
            let mut rule = PauseIsRespected::default();
            assert_eq!(rule.judge(&observation_with(1, true, CHANGE)), None);
            rule.judge(&observation_with(at, paused, act))
        };
        assert_eq!(check(5, true, CHANGE), None, "the call was already in flight");
        assert!(check(60, true, CHANGE).is_some());
        assert!(check(60, true, RemovesMember(1)).is_some());
        assert_eq!(check(60, false, RemovesMember(1)), None);
        assert!(check(60, false, Disturbs(NotNow)).is_some());
    }
}
