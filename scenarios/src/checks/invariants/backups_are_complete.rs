//! Invariant: a store never has a backup manifest without the complete snapshot that it names.
//!
//! Source: the backup format (`operator/src/agent/manifest.rs`). The manifest is written last and deleted first, so
//! that an interrupted upload is never mistaken for a backup.

use chaos::{
    Observation, observation::ForbiddenBehavior, targeting::FaultDamageKind, world::Ability,
};

use super::Invariant;

pub(super) struct BackupsAreComplete;

impl Invariant for BackupsAreComplete {
    fn name(&self) -> &'static str {
        "a stored backup is complete"
    }

    fn source(&self) -> &'static str {
        "the backup format, which requires the snapshot to be stored before its manifest"
    }

    fn still_applies_after_data_damage(&mut self, damage: FaultDamageKind) -> bool {
        damage != FaultDamageKind::StoreObject
    }

    fn needs(&self) -> &'static [Ability] {
        &[Ability::InspectVolumes]
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        observed.forbidden_acts.iter().find_map(|act| match act {
            ForbiddenBehavior::HalfABackup(what) => Some(what.clone()),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifest_without_snapshot_is_a_violation() {
        let mut observed = Observation::default();
        assert_eq!(BackupsAreComplete.judge(&observed), None);
        let half = ForbiddenBehavior::HalfABackup("a.json names a.db".to_owned());
        observed.forbidden_acts.push(half);
        assert!(BackupsAreComplete.judge(&observed).is_some());
    }
}
