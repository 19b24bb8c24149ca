//! The message of each [`Waiting`] variant, in one file per topic.
//!
//! Invariant: a message says what the operator waits for and what the user can do.

mod bootstrap;
mod external;
mod members;
mod pods;
mod recovery;
mod storage;

use std::fmt;

use super::Waiting;

impl fmt::Display for Waiting {
    #[expect(clippy::too_many_lines, reason = "one call for each variant")]
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::FirstMembers { answering, wanted, trouble } => {
                bootstrap::first_members(*answering, *wanted, trouble)
            }
            Self::OtherCluster { expected, found } => bootstrap::other_cluster(expected, found),
            Self::NotOurs(object) => bootstrap::unowned_object(object),
            Self::VolumesNotTaken { name, why } => bootstrap::pvcs_not_adopted(name, why),
            Self::EarlierCluster { name, namespace, earlier, others, size } => {
                bootstrap::leftover_pvcs(name, namespace, earlier, others, *size)
            }
            Self::Restoring { trouble, fault, is_cancelled } => {
                recovery::restoring(trouble, *fault, *is_cancelled)
            }
            Self::RestorePending { why, .. } => recovery::restore_pending(why),
            Self::MembershipUnknown { why, trouble, advice } => {
                recovery::membership_unknown(why, trouble, advice)
            }
            Self::QuorumLost { loss, advice } => recovery::quorum_lost(loss, advice),
            Self::Recovering { member, trouble } => recovery::recovering(member, trouble),
            Self::DataDiffers { groups, commands } => recovery::data_differs(groups, commands),
            Self::CorruptAlarm => recovery::corrupt_alarm(),
            Self::CandidatePending { member, trouble, .. } => {
                members::candidate_pending(member, trouble)
            }
            Self::LearnerStarting { member, trouble } => members::learner_starting(member, trouble),
            Self::LearnerBehind { member, entries } => members::learner_behind(member, *entries),
            Self::OnlyEndpoint { member, unready } => members::only_endpoint(member, unready),
            Self::QuorumAtRisk { step, refusal } => members::quorum_at_risk(step, refusal),
            Self::NoRoom { member, why } => members::no_room(member, why),
            Self::Moving { member, why } => members::moving(member, why),
            Self::Leftovers { member, what } => members::leftovers(member, what),
            Self::VoterUnhealthy { member, why } => members::voter_unhealthy(member, why),
            Self::ForeignMember { peer_urls } => members::foreign_member(peer_urls),
            Self::LoginRequired => members::login_required(),
            Self::NoRoomForSpare { why } => storage::no_room_for_spare(why),
            Self::VolumeGoing { member } => storage::pvc_terminating(member),
            Self::VolumeReplacement { left, why } => storage::replacing_volumes(*left, why),
            Self::VolumeShrinkRefused { wanted, has, database } => {
                storage::shrink_rejected(wanted, has, *database)
            }
            Self::StorageClassRefused { wanted, has } => storage::class_rejected(wanted, has),
            Self::Defragmentation { member, why } => storage::defragmentation(member, why),
            Self::Rollout { next, asked: true, why, .. } => pods::requested_restart(next, why),
            Self::Rollout { change, done, total, next, why, .. } => {
                pods::rollout(change, *done, *total, next, why)
            }
            Self::OutsideWindow { what, opens, word, unread, .. } => {
                pods::outside_window(what, *opens, word, unread)
            }
            Self::Fenced { member, is_resized } => pods::fenced(member, *is_resized),
            Self::NotFenced { member, why } => pods::not_fenced(member, why),
            Self::NewerOperator => pods::newer_operator(),
            Self::Stopping => pods::stopping(),
            Self::KubernetesRefuses { what, why } => pods::write_rejected(what, why),
            Self::ExternalClusterRecreated => external::cluster_recreated(),
            Self::RemovalBeforeRollout { members, command } => {
                external::removal_first(members, command)
            }
            Self::JoinRefused { why, .. } => external::join_rejected(why),
            Self::Joining { cluster, others } => external::joining(*cluster, others),
            Self::OthersStay { others, word, votes, alone } => {
                external::joined(others, word, *votes, *alone)
            }
            Self::BackupBeforeRemoval { backup, trouble, command } => {
                external::backup_before_removal(backup, trouble, command)
            }
            Self::OtherMembers { others, word } => external::unexpected_members(others, word),
            Self::OthersTooFew { others, ours } => external::too_few_voters(*others, *ours),
            Self::VersionRefused(error) => error.to_string(),
            Self::SpecRefused { why } => why.clone(),
        })
    }
}

/// Rounds down to one significant digit, so that a changing number does not cause a status write on every reconcile.
fn round_down_to_one_significant_digit(number: u64) -> u64 {
    let unit = 10_u64.pow(number.checked_ilog10().unwrap_or(0));
    number / unit * unit
}
