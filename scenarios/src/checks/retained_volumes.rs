//! Tracks the PersistentVolumes that may outlive a cluster whose volumes are otherwise deleted with it.
//!
//! If a member's PVC is deleted or its data is destroyed, a removed member's volume can be the last durable copy. The
//! operator then retains that volume until the user deletes it. So it does with a restored volume that it has not read.

use std::collections::BTreeSet;

use chaos::Observation;

#[derive(Default)]
pub(crate) struct RetainedVolumes {
    /// Whether the scenario has given the operator a reason to retain a volume. Without one, a retained volume is a leak.
    was_data_at_risk: bool,
    /// Every name seen in `status.keptVolumes`, because the status is deleted with the cluster.
    reported: BTreeSet<String>,
}

impl RetainedVolumes {
    pub(crate) fn record_risk_caused_by_user(&mut self) {
        self.was_data_at_risk = true;
    }

    pub(super) fn record_observation(&mut self, observed: &Observation) {
        self.was_data_at_risk |= observed.destroyed.is_some();
        self.reported.extend(observed.resource.iter().flat_map(|it| &it.kept_volumes).cloned());
    }

    /// Whether `object`, given as `KIND/NAME`, may remain after the cluster is deleted.
    pub(crate) fn may_remain(&self, object: &str) -> bool {
        let volume = object.strip_prefix("PersistentVolume/");
        self.was_data_at_risk && volume.is_some_and(|name| self.reported.contains(name))
    }
}

#[cfg(test)]
mod tests {
    use chaos::observation::ObservedCluster;

    use super::*;

    #[test]
    fn a_volume_may_remain_only_if_it_was_reported_and_data_was_at_risk() {
        let cluster = ObservedCluster { kept_volumes: vec!["a".to_owned()], ..Default::default() };
        let mut retained = RetainedVolumes::default();
        retained.record_observation(&Observation { resource: Some(cluster), ..Default::default() });
        assert!(!retained.may_remain("PersistentVolume/a"));

        retained.record_risk_caused_by_user();
        retained.record_observation(&Observation::default());
        assert!(retained.may_remain("PersistentVolume/a"));
        assert!(!retained.may_remain("PersistentVolume/b"));
        assert!(!retained.may_remain("PersistentVolumeClaim/a"));
    }
}
