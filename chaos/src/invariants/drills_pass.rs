//! What was backed up can be restored.
//!
//! Statement: no drill finds anything wrong with a backup.
//! Source: backups that nobody has ever restored are the ones that fail (GitLab's outage of 31 January 2017: of five
//! kinds of backups none worked).

use super::Invariant;
use crate::{Observation, fault::Damage};

/// What the condition `BackedUp` says after such a drill.
const REASON: &str = "DrillFailed";

/// Has no memory: the status tells how the last drill went until there is another one.
pub struct DrillsPass;

impl Invariant for DrillsPass {
    fn name(&self) -> &'static str {
        "what was backed up can be restored"
    }

    fn source(&self) -> &'static str {
        "GitLab's outage of 31 January 2017"
    }

    /// A drill is right to fail on an incomplete backup, and on one of a corrupt database.
    fn allow_for(&mut self, damage: Damage) -> bool {
        !matches!(damage, Damage::StoreObject | Damage::Database)
    }

    fn judge(&mut self, look: &Observation) -> Option<String> {
        let mut conditions = look.resource.as_ref()?.conditions.iter();
        let failed = conditions.find(|condition| condition.reason == REASON)?;
        Some(failed.message.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::{Condition, Resource};

    #[test]
    fn a_drill_that_failed_is_a_violation() {
        let look = |reason: &str| Observation {
            resource: Some(Resource {
                conditions: vec![Condition {
                    kind: "BackedUp".to_owned(),
                    reason: reason.to_owned(),
                    message: "backup b is damaged".to_owned(),
                    ..Condition::default()
                }],
                ..Resource::default()
            }),
            ..Observation::default()
        };
        assert_eq!(DrillsPass.judge(&look("Fresh")), None);
        let told = DrillsPass.judge(&look(REASON));
        assert_eq!(told.as_deref(), Some("backup b is damaged"));
    }
}
