//! What the user and the faults have done to the cluster, so that the checks do not blame the operator for it.

use std::time::Duration;

use chaos::Observation;

#[derive(Default)]
pub(crate) struct Disruptions {
    pub(crate) cluster_deleted_at: Option<Duration>,
    pub(crate) data_destroyed_at: Option<Duration>,
    /// When the user last changed the size, and the previous size.
    last_resize: Option<(Duration, u32)>,
    /// How many changes of the etcd cluster ID the checks accept. Each restore allows one more.
    pub(crate) allowed_cluster_id_changes: u32,
}

impl Disruptions {
    pub(crate) fn record_resize(&mut self, before: Option<&Observation>, now: Duration) {
        let before = before.and_then(|observed| observed.resource.as_ref());
        self.last_resize = before.map(|before| (now, before.wanted));
    }

    pub(super) fn add_to(&self, observed: &mut Observation) {
        observed.deleted = self.cluster_deleted_at;
        observed.destroyed = self.data_destroyed_at;
        observed.resized = self.last_resize;
        observed.in_place_restores = self.allowed_cluster_id_changes;
    }
}
