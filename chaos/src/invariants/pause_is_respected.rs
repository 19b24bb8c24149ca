//! Invariant: the operator respects a pause and waits for maintenance approval.
//!
//! While an EtcdCluster is paused, the operator changes neither its members nor their objects. While maintenance awaits
//! approval, it restarts no member of a healthy cluster.
//!
//! Source: this project's own guarantee, comparable to `cnpg.io/reconciliationLoop` and maintenance windows.

use std::time::Duration;

use super::Invariant;
use crate::{
    Observation,
    destructive_call::{CallEffect, ChangeRestriction},
};

/// The annotation that pauses a cluster.
const PAUSED_ANNOTATION: &str = "etcd.etcd.io/paused";

/// The time that the operator has to finish work that began before the pause. It checks only once that its spec is
/// current.
pub const IN_FLIGHT_GRACE_PERIOD: Duration = Duration::from_secs(20);

#[derive(Default)]
pub struct PauseIsRespected {
    paused: Option<Duration>,
    not_now: Option<Duration>,
}

impl Invariant for PauseIsRespected {
    fn name(&self) -> &'static str {
        "a cluster is left alone when its user says so"
    }

    fn source(&self) -> &'static str {
        "this project's own guarantee"
    }

    fn judge(&mut self, look: &Observation) -> Option<String> {
        let resource = look.resource.as_ref().filter(|it| !it.deleting);
        let is_paused = resource.is_some_and(|it| it.annotations.contains_key(PAUSED_ANNOTATION));
        let waits = resource.is_some_and(|it| it.awaits_approval);
        let since = |before: Option<Duration>| Some(before.unwrap_or(look.at));
        self.paused = since(self.paused).filter(|_| is_paused);
        self.not_now = since(self.not_now).filter(|_| waits);
        let long =
            |since: Option<Duration>, at| since.is_some_and(|it| at > it + IN_FLIGHT_GRACE_PERIOD);
        look.destructive_calls.iter().find_map(|deed| match &deed.act {
            CallEffect::TouchesStranger(_) => None,
            CallEffect::Disturbs(ChangeRestriction::NotNow) => long(self.not_now, deed.at)
                .then(|| format!("{} before the user approved maintenance", deed.call)),
            _ => long(self.paused, deed.at)
                .then(|| format!("{} while the cluster was paused", deed.call)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        destructive_call::example::{data_placement, observation_with_call},
        observation::example::{observation_at, voter},
    };

    fn observation_with(at: u64, paused: bool, act: CallEffect) -> Observation {
        let calls = observation_with_call(act, data_placement(1, 1, &[1])).destructive_calls;
        let calls = calls.into_iter().map(|mut call| {
            call.at = Duration::from_secs(at);
            call
        });
        let mut look = Observation {
            destructive_calls: calls.collect(),
            ..observation_at(at, 10, &[voter(1)], &[1])
        };
        let resource = look.resource.as_mut().expect("there");
        resource.awaits_approval = true;
        if paused {
            resource.annotations.insert(PAUSED_ANNOTATION.into(), "true".into());
        }
        look
    }

    const CHANGE: CallEffect = CallEffect::Disturbs(ChangeRestriction::Paused);

    #[test]
    fn a_paused_cluster_is_not_changed() {
        let judged = |at, paused, act: CallEffect| {
            let mut rule = PauseIsRespected::default();
            assert_eq!(rule.judge(&observation_with(1, true, CHANGE)), None);
            rule.judge(&observation_with(at, paused, act))
        };
        assert_eq!(judged(5, true, CHANGE), None, "the call was already in flight");
        assert!(judged(60, true, CHANGE).is_some());
        assert!(judged(60, true, CallEffect::RemovesMember(1)).is_some());
        assert_eq!(judged(60, false, CallEffect::RemovesMember(1)), None);
        assert!(judged(60, false, CallEffect::Disturbs(ChangeRestriction::NotNow)).is_some());
    }
}
