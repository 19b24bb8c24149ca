//! Rules that recover a cluster from quorum loss.

pub(super) mod advice;
pub(super) mod approval;
pub(super) mod quorum_loss;
pub(super) mod ranking;
pub(super) mod recover;
pub(super) mod stored_revisions;
pub(super) mod wal_commit;
