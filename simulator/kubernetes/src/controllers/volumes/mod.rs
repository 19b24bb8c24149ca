//! PersistentVolume controllers: provisioning, binding, reclaiming and in-use protection.
//!
//! Invariants: a volume is bound only to the PVC whose UID is in its `claimRef`. The volume's data is deleted only
//! after the PersistentVolume is gone, and only if the reclaim policy is `Delete`.
//!
//! Snapshots and block volumes are not modelled.

mod binder;
pub(super) mod binding;
mod protection;

pub(crate) use self::{binder::VolumeBinder, protection::VolumeProtectionController};
