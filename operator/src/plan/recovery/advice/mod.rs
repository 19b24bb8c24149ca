//! The advice for a cluster that has lost quorum: recover from a surviving voter, restore a learner's copy, or restore from
//! the backup store.
//!
//! The first command in the advice is the one that reaches the highest revision.

mod database_file;
mod deleted_pvc;
mod external_members;
mod render;
mod restore_request;
mod survivor;
mod total_loss;
mod unresponsive;

pub(in crate::plan) use database_file::advice_for_wal_behind_database;
pub(in crate::plan) use deleted_pvc::{
    SAVE_DATA_FIRST_HINT, advice_for_deleted_pvc, advice_for_saving_member_data,
};
pub(super) use external_members::external_login_failure_advice;
use jiff::Timestamp;
pub(in crate::plan) use render::RecoveryAdvice;
pub(in crate::plan) use restore_request::build_restore_approval_for_outage;

use super::quorum_loss::LearnerDataCopy;
use crate::{observe::Observed, plan::QuorumLoss, validate::Desired};

const IF_MAJORITY_STAYS_DOWN: Option<&str> =
    Some("if you cannot bring back a majority of the voters");

/// Returns the advice for a cluster without quorum. `approval` is the annotation value with which the user can approve
/// a recovery, or `None` if no recovery may start yet.
pub(in crate::plan) fn quorum_loss_advice(
    desired: &Desired,
    observed: &Observed,
    loss: &QuorumLoss,
    approval: Option<String>,
    now: Timestamp,
) -> RecoveryAdvice {
    let (identity, may_recover) = (&desired.identity, approval.is_some());
    let learner = LearnerDataCopy::find_copy_with_highest_revision(desired, observed, now);
    let learner = learner.as_ref().filter(|_| may_recover);
    let advice = match loss.survivors.first().zip(approval) {
        Some((survivor, approval)) => {
            survivor::advice_for_survivor(desired, observed, survivor, approval, learner, now)
        }
        None => external_members::advice_if_external_member_responds(observed, loss)
            .or_else(|| {
                unresponsive::advice_if_voter_may_return(
                    identity,
                    observed,
                    loss,
                    learner,
                    may_recover,
                )
            })
            .unwrap_or_else(|| total_loss::advice_for_total_loss(desired, observed, learner, now)),
    };
    advice.render()
}
