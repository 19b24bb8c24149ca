//! Safety rules that the model checker applies to each action of the operator.
//!
//! The rules see the true state of the cluster, unlike the operator's own safety checks, which see only what it
//! observed. An action is checked as soon as the operator requests it, even if etcd would reject it.

use operator::plan::{RemovalReason, RestartReason};

use crate::{
    decision::ModelAction,
    quorum::quorum,
    world::{Claim, Data, File, Role, World, all_pod_ordinals, ordinal_to_u8},
};

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OperatorRuleViolation {
    /// The operator's built-in safety check rejects the operator's own plan. Holds the reason.
    #[error("the operator's own safety check rejects its plan: {0}")]
    Audit(String),
    /// The operator's action makes the cluster lose quorum.
    #[error(
        "the operator's action makes the cluster lose quorum: only {live} of {voters} voters \
        are left running"
    )]
    Quorum {
        /// The number of voters that are running after the action.
        live: usize,
        voters: usize,
    },
    /// A voter is removed without a scale-down.
    #[error("the operator removes voter {0}, but the spec does not ask for fewer voters")]
    RemovedUnasked(u8),
    /// The operator removes a member because it supposedly lost its data, but the data is intact.
    #[error("the operator removes member {0} as if it had lost its data, but the data is intact")]
    RemovedWithData(u8),
    #[error("the operator adds a learner beyond etcd's limit of {0}")]
    TooManyLearners(usize),
    /// A member is added beyond the desired size.
    #[error(
        "the operator adds a member to a cluster that already has {0} members, but the spec does \
         not ask for more"
    )]
    AddedBeyond(usize),
    #[error("the operator promotes learner {0}, which is not running")]
    PromotedAsleep(u8),
    /// A running voter is restarted while another voter is down.
    #[error("the operator restarts running member {0} while another voter is down")]
    RestartBesideSick(u8),
    /// A rollout restarts a voter while a learner is joining.
    #[error(
        "the operator restarts running member {0} to apply a spec edit while a learner is joining"
    )]
    RestartBesideLearner(u8),
    /// A volume with a current member's data is deleted.
    #[error("the operator deletes the volume that holds the data of member {0}")]
    MembersVolume(u8),
    /// Scaling down the StatefulSet deletes the pod of a member that still has data.
    #[error(
        "scaling the StatefulSet to {replicas} replicas deletes the pod of member {slot}, which \
         is still needed"
    )]
    PodsBelowMembers {
        replicas: u8,
        /// The ordinal of the member that loses its pod.
        slot: u8,
    },
    /// A member of an existing cluster is configured to bootstrap, which risks a split brain.
    #[error("member {0} is configured to bootstrap a cluster that already exists")]
    SecondBirth(u8),
    /// A voter rejoins under its old ID, although it has lost its Raft log and the record of its votes.
    #[error("voter {0} rejoins under its old member ID with an empty data directory")]
    Forgotten(u8),
    /// The cluster does not converge to the spec after faults have stopped.
    #[error("the cluster does not converge to the spec after faults stop. Stuck state: {0}")]
    Stuck(String),
}

type RuleCheck = Result<(), OperatorRuleViolation>;

/// Checks two safety rules for the reconcile pass that turned `before` into `after`. A scale-down must not remove the
/// pod of a member that has data, unless the desired size is 0. An existing cluster must not be bootstrapped again.
pub(crate) fn check_scale_down_and_bootstrap(before: &World, after: &World) -> RuleCheck {
    let pods = |world: &World| world.kube.set.map_or(0, |set| set.replicas);
    let replicas = pods(after);
    if before.kube.size > 0 && replicas < pods(before) {
        let mut beyond = all_pod_ordinals().skip(usize::from(replicas));
        let needed = |slot: &usize| before.members[*slot].data == Data::Here;
        if let Some(slot) = beyond.find(needed).map(ordinal_to_u8) {
            return Err(OperatorRuleViolation::PodsBelowMembers { replicas, slot });
        }
    }
    let exists = |file: File| matches!(file, File::Join | File::Started | File::Earlier);
    let files = |world: &World| world.kube.slots.map(|seen| seen.file);
    let is_bootstrapped = before.kube.has_id || files(before).into_iter().any(exists);
    let bootstraps =
        |slot: &usize| files(after)[*slot] == File::New && files(before)[*slot] != File::New;
    match all_pod_ordinals().find(bootstraps) {
        Some(slot) if is_bootstrapped => {
            Err(OperatorRuleViolation::SecondBirth(ordinal_to_u8(slot)))
        }
        _ => Ok(()),
    }
}

/// Checks the planner's action against the cluster's actual state, which may differ from what the operator saw.
pub(crate) fn check_action(world: &World, action: ModelAction, learner_limit: usize) -> RuleCheck {
    match action {
        ModelAction::Add(_) => check_member_addition(world, learner_limit),
        ModelAction::Promote(slot) => check_learner_promotion_is_safe(world, slot),
        ModelAction::Remove(slot, why) => check_member_removal(world, slot, why),
        ModelAction::Restart(slot, why) => check_restart_is_safe(world, slot, why),
        ModelAction::DeleteClaim(slot) => {
            let at = usize::from(slot);
            let needed = world.members[at].role != Role::None
                && world.members[at].data == Data::Here
                && world.is_cached_claim_current(at);
            if needed { Err(OperatorRuleViolation::MembersVolume(slot)) } else { Ok(()) }
        }
        ModelAction::MoveLeader(_) => Ok(()),
    }
}

fn check_member_addition(world: &World, learner_limit: usize) -> RuleCheck {
    let learners = world.learner_count();
    let members = learners + world.voters().count();
    if learners >= learner_limit {
        return Err(OperatorRuleViolation::TooManyLearners(learners));
    }
    // One extra member is allowed while an ordinal below the desired size is vacant.
    let size = usize::from(world.kube.size);
    let complete = (0..size).all(|slot| world.members[slot].role != Role::None);
    // One is also allowed to copy the data of a member that is about to lose its volume.
    let loses_volume = |slot: usize| runs_on_deleted_pvc(world, slot);
    let is_safe = world.voters().any(|slot| !loses_volume(slot));
    let evacuates = all_pod_ordinals().any(loses_volume) && (members <= size || !is_safe);
    if world.cache.is_none() && !evacuates && (complete || members > size) {
        return Err(OperatorRuleViolation::AddedBeyond(members));
    }
    Ok(())
}

fn check_learner_promotion_is_safe(world: &World, slot: u8) -> RuleCheck {
    let runs = world.is_pod_running(usize::from(slot));
    let live = world.running_voter_count() + usize::from(runs);
    check_quorum_kept(world, live, world.voters().count() + 1)?;
    // A stale cache may show a stopped pod as running. etcd itself then checks that the learner is in sync.
    if world.cache.is_none() && !runs {
        return Err(OperatorRuleViolation::PromotedAsleep(slot));
    }
    Ok(())
}

fn check_member_removal(world: &World, slot: u8, reason: RemovalReason) -> RuleCheck {
    let at = usize::from(slot);
    if world.members[at].role != Role::Voter {
        return Ok(());
    }
    let voters = world.voters().count();
    let live = world.running_voter_count() - usize::from(world.is_pod_running(at));
    check_quorum_kept(world, live, voters - 1)?;
    // A scale-up that the operator has not seen yet could as well have come just after the removal.
    let size = world.kube.size.min(world.cached_kube_state().size);
    let is_spare = voters > usize::from(size) && runs_on_deleted_pvc(world, at);
    let is_kept = world.kube.slots[at].claim == Claim::Bound || runs_on_deleted_pvc(world, at);
    let has_data = world.members[at].data == Data::Here && is_kept && !is_spare;
    match reason {
        RemovalReason::DataLost(_) if has_data => Err(OperatorRuleViolation::RemovedWithData(slot)),
        RemovalReason::DataLost(_) => Ok(()),
        RemovalReason::ScaleDown if voters > usize::from(world.kube.size) => Ok(()),
        RemovalReason::ScaleDown
        | RemovalReason::VolumeOutdated
        | RemovalReason::Misplaced
        | RemovalReason::NoRoom
        | RemovalReason::Down
        | RemovalReason::LearnerTimedOut
        | RemovalReason::LearnerUnverified
        | RemovalReason::LeftByRecovery
        | RemovalReason::RecoveryOvertaken
        | RemovalReason::LearnerHasRemovedId => Err(OperatorRuleViolation::RemovedUnasked(slot)),
    }
}

/// Whether the voter is running on a deleted PVC, so that its data is lost when its pod stops.
fn runs_on_deleted_pvc(world: &World, slot: usize) -> bool {
    let member = world.members[slot];
    let has_data = member.role == Role::Voter && member.data == Data::Here;
    has_data && world.kube.slots[slot].claim == Claim::Going && world.is_pod_running(slot)
}

fn check_restart_is_safe(world: &World, slot: u8, reason: RestartReason) -> RuleCheck {
    let at = usize::from(slot);
    if world.cache.is_none() && runs_on_deleted_pvc(world, at) {
        return Err(OperatorRuleViolation::MembersVolume(slot));
    }
    let is_running_voter = world.members[at].role == Role::Voter && world.is_pod_running(at);
    // Without a leader the cluster is already unavailable, and a restart may repair it.
    if !is_running_voter || !world.has_leader() {
        return Ok(());
    }
    if world.running_voter_count() < world.voters().count() {
        return Err(OperatorRuleViolation::RestartBesideSick(slot));
    }
    if reason.can_be_postponed() && world.learner_count() > 0 {
        return Err(OperatorRuleViolation::RestartBesideLearner(slot));
    }
    Ok(())
}

fn check_quorum_kept(world: &World, running_voters: usize, voters: usize) -> RuleCheck {
    if world.has_quorum() && running_voters < quorum(voters) {
        return Err(OperatorRuleViolation::Quorum { live: running_voters, voters });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use operator::plan::DataLossEvidence;

    use super::{OperatorRuleViolation::*, *};
    use crate::world::{
        MemberState, Pod, Published, RemainingEditsAndFaults, StatefulSetState, Template,
    };

    fn running_cluster(voters: u8) -> World {
        let mut world = World::new(voters, RemainingEditsAndFaults::default());
        for slot in 0..usize::from(voters) {
            world.members[slot] =
                MemberState { role: Role::Voter, published: Published::All, data: Data::Here };
            world.kube.slots[slot].pod = Pod::Running;
            world.kube.slots[slot].claim = Claim::Bound;
            world.kube.slots[slot].file = File::Started;
        }
        world.kube.set = Some(StatefulSetState { replicas: voters, template: Template::Good });
        (world.formed, world.leader) = (true, Some(0));
        world
    }

    fn modified(mut world: World, change: impl FnOnce(&mut World)) -> World {
        change(&mut world);
        world
    }

    fn data_loss_removal() -> RemovalReason {
        RemovalReason::DataLost(DataLossEvidence::VolumeReplaced)
    }

    #[test]
    fn removal_requires_scale_down_or_data_loss_and_keeps_quorum() {
        let three = running_cluster(3);
        let remove = |world: &World, why| check_action(world, ModelAction::Remove(2, why), 1);
        let unasked = Err(RemovedUnasked(2));
        assert_eq!(remove(&three, RemovalReason::ScaleDown), unasked);
        let shrinking = modified(three, |world| world.kube.size = 2);
        assert_eq!(remove(&shrinking, RemovalReason::ScaleDown), Ok(()));
        assert_eq!(remove(&three, data_loss_removal()), Err(RemovedWithData(2)));
        let dead = modified(three, |world| world.members[2].data = Data::Lost);
        assert_eq!(remove(&dead, data_loss_removal()), Ok(()));
        let degraded = modified(shrinking, |world| world.mark_container_crashed(1));
        let no_quorum = Err(Quorum { live: 1, voters: 2 });
        assert_eq!(remove(&degraded, RemovalReason::ScaleDown), no_quorum);
    }

    #[test]
    fn learner_is_promoted_only_if_running_and_added_only_within_limits() {
        let growing = modified(running_cluster(2), |world| {
            world.kube.size = 3;
            world.members[2].role = Role::Learner;
        });
        let asleep = Err(PromotedAsleep(2));
        assert_eq!(check_action(&growing, ModelAction::Promote(2), 1), asleep);
        let awake = modified(growing, |world| world.kube.slots[2].pod = Pod::Running);
        assert_eq!(check_action(&awake, ModelAction::Promote(2), 1), Ok(()));
        let many = Err(TooManyLearners(1));
        assert_eq!(check_action(&growing, ModelAction::Add(3), 1), many);
        let beyond = Err(AddedBeyond(3));
        assert_eq!(check_action(&running_cluster(3), ModelAction::Add(3), 1), beyond);
        let moving = modified(running_cluster(2), |world| world.kube.size = 3);
        assert_eq!(check_action(&moving, ModelAction::Add(2), 1), Ok(()));
    }

    #[test]
    fn restart_requires_all_voters_running_and_no_learner() {
        let act = ModelAction::Restart(1, RestartReason::Outdated);
        let restart = |world: &World| check_action(world, act, 1);
        assert_eq!(restart(&running_cluster(3)), Ok(()));
        let one_down = modified(running_cluster(3), |world| world.mark_container_crashed(2));
        assert_eq!(restart(&one_down), Err(RestartBesideSick(1)));
        let growing = modified(running_cluster(3), |world| world.members[3].role = Role::Learner);
        assert_eq!(restart(&growing), Err(RestartBesideLearner(1)));
    }

    #[test]
    fn member_keeps_its_volume_pod_and_config() {
        let three = running_cluster(3);
        let delete = |world: &World| check_action(world, ModelAction::DeleteClaim(1), 1);
        assert_eq!(delete(&three), Err(MembersVolume(1)));
        let left = modified(three, |world| world.members[1] = MemberState::NONE);
        assert_eq!(delete(&left), Ok(()));

        let two_pods = StatefulSetState { replicas: 2, template: Template::Good };
        let fewer = modified(three, |world| world.kube.set = Some(two_pods));
        let too_few = Err(PodsBelowMembers { replicas: 2, slot: 2 });
        assert_eq!(check_scale_down_and_bootstrap(&three, &fewer), too_few);
        let again = modified(three, |world| world.kube.slots[0].file = File::New);
        assert_eq!(check_scale_down_and_bootstrap(&three, &again), Err(SecondBirth(0)));
        assert_eq!(check_scale_down_and_bootstrap(&three, &three), Ok(()));
    }

    #[test]
    fn a_voter_without_its_data_must_not_come_back() {
        let forgetful = modified(running_cluster(3), |world| {
            world.kube.slots[2].pod = Pod::Crashed;
            world.kube.slots[2].file = File::Join;
            world.members[2].published = Published::Nothing;
            world.members[2].lose_data();
        });
        assert_eq!(forgetful.start_container(2), Some(Err(Forgotten(2))));
    }

    #[test]
    fn an_unseen_scale_up_does_not_forbid_removing_a_spare_member() {
        let remove =
            |world: &World| check_action(world, ModelAction::Remove(1, data_loss_removal()), 1);
        let with_spare = modified(running_cluster(2), |world| {
            world.kube.size = 1;
            world.kube.slots[1].claim = Claim::Going;
        });
        let scale_up = |world: World| modified(world, |world| world.kube.size = 2);
        let stale = with_spare.with_operator_caches_frozen().expect("current caches");
        assert_eq!(remove(&scale_up(stale)), Ok(()));
        assert_eq!(remove(&scale_up(with_spare)), Err(RemovedWithData(1)));
    }
}
