//! PersistentVolume controllers: provisioning, binding, reclaiming and in-use protection.
//!
//! Invariants: a volume is bound only to the PVC whose UID it carries. Its data is deleted only after the
//! PersistentVolume is gone, and only if the reclaim policy is `Delete`.
//!
//! Manually created volumes are matched by name only. Snapshots and block volumes are not modelled.

mod binder;
mod protection;

pub use self::{binder::VolumeBinder, protection::VolumeProtection};
pub use crate::compat::controllers_volumes::*;
