//! PersistentVolume controllers: provisioning, binding, reclaiming and in-use protection.
//!
//! Invariants: a volume is bound only to the PVC whose UID is in its `claimRef`. The volume's data is deleted only
//! after the PersistentVolume is gone, and only if the reclaim policy is `Delete`.
//!
//! A manually created volume binds only to a PVC that names it. Snapshots and block volumes are not modelled.

mod binder;
mod protection;

pub(crate) use self::{binder::VolumeBinder, protection::VolumeProtectionController};
