//! What counts as a backup is one.
//!
//! Statement: no store ever has the manifest of a backup without the whole snapshot that it names.
//! Source: the format of backups (`operator/src/agent/manifest.rs`): the manifest is written last and deleted first, so
//! that an upload which breaks off midway is never taken for a backup.

use super::Invariant;
use crate::{Observation, fault::Damage, observation::ForbiddenAct};

/// Has no memory: a look tells all that was seen so far.
pub struct BackupsAreWhole;

impl Invariant for BackupsAreWhole {
    fn name(&self) -> &'static str {
        "what counts as a backup is whole"
    }

    fn source(&self) -> &'static str {
        "the format of backups: the manifest is written last"
    }

    fn allow_for(&mut self, damage: Damage) -> bool {
        damage != Damage::StoreObject
    }

    fn judge(&mut self, look: &Observation) -> Option<String> {
        look.forbidden_acts.iter().find_map(|act| match act {
            ForbiddenAct::HalfABackup(what) => Some(what.clone()),
            ForbiddenAct::BlindDeletion(_)
            | ForbiddenAct::WriteStorm(_)
            | ForbiddenAct::Stray(_) => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_a_backup_is_a_violation() {
        let mut look = Observation::default();
        assert_eq!(BackupsAreWhole.judge(&look), None);
        look.forbidden_acts.push(ForbiddenAct::HalfABackup("a.json names a.db".to_owned()));
        assert!(BackupsAreWhole.judge(&look).is_some());
    }
}
