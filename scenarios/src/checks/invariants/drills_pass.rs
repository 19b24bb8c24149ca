//! Invariant: every drill (restore test) of a backup succeeds.
//!
//! Source: untested backups fail when they are needed. In GitLab's outage of 31 January 2017, none of five backup
//! mechanisms worked.

use chaos::{Observation, targeting::FaultDamageKind};

use super::Invariant;

const DRILL_FAILED_REASON: &str = "DrillFailed";

pub(super) struct DrillsPass;

impl Invariant for DrillsPass {
    fn name(&self) -> &'static str {
        "every backup can be restored"
    }

    fn source(&self) -> &'static str {
        "GitLab's outage of 31 January 2017, in which none of five backup mechanisms worked"
    }

    /// Returns `false`, which disables this invariant, if an injected fault damaged a backup file or an etcd database.
    /// A restore test is then expected to fail.
    fn still_applies_after_data_damage(&mut self, damage: FaultDamageKind) -> bool {
        !matches!(damage, FaultDamageKind::StoreObject | FaultDamageKind::Database)
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let mut conditions = observed.resource.as_ref()?.conditions.iter();
        let failed = conditions.find(|condition| condition.reason == DRILL_FAILED_REASON)?;
        Some(failed.message.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::observation::{Condition, ObservedCluster};

    #[test]
    fn a_drill_that_failed_is_a_violation() {
        let observed = |reason: &str| {
            let (kind, message) = ("BackedUp".to_owned(), "backup b is damaged".to_owned());
            let condition = Condition { kind, holds: None, reason: reason.to_owned(), message };
            let cluster = ObservedCluster { conditions: vec![condition], ..Default::default() };
            Observation { resource: Some(cluster), ..Observation::default() }
        };
        assert_eq!(DrillsPass.judge(&observed("Fresh")), None);
        let evidence = DrillsPass.judge(&observed(DRILL_FAILED_REASON));
        assert_eq!(evidence.as_deref(), Some("backup b is damaged"));
    }
}
