//! Safety rules for the operator's actions.
//!
//! Unlike the plan audit, which checks the observed state, these rules check the true state. An action is checked when
//! the operator requests it, even if etcd would reject it.

use operator::plan::{Removal, Restart};

use crate::{
    decision::Act,
    etcd::quorum,
    world::{Claim, Data, File, Role, World, slots, small},
};

/// A safety or liveness rule that the operator broke.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Broken {
    /// The plan fails the operator's own audit.
    #[error("the plan fails the operator's audit: {0}")]
    Audit(String),
    /// The action costs the cluster its quorum.
    #[error("the operator's action loses quorum: {live} of {voters} voters are left running")]
    Quorum {
        /// The number of voters that are running after the action.
        live: usize,
        voters: usize,
    },
    /// A voter is removed without a scale-down.
    #[error("voter {0} is removed although the spec does not ask for fewer voters")]
    RemovedUnasked(u8),
    /// A member that still has its data is removed for data loss.
    #[error("member {0} is removed for data loss although it still has its data")]
    RemovedWithData(u8),
    /// A learner is added beyond etcd's limit.
    #[error("a learner is added although the cluster already has {0}, the most that etcd allows")]
    TooManyLearners(usize),
    /// A member is added beyond the desired size.
    #[error(
        "a member is added although the cluster already has {0} and the spec does not ask for more"
    )]
    AddedBeyond(usize),
    /// A learner that is not running is promoted.
    #[error("learner {0} is promoted while it is not running")]
    PromotedAsleep(u8),
    /// A running voter is restarted while another voter is down.
    #[error("running member {0} is restarted while another voter is down")]
    RestartBesideSick(u8),
    /// A rollout restarts a voter while a learner is joining.
    #[error("running member {0} is restarted for a spec edit while a learner is joining")]
    RestartBesideLearner(u8),
    /// A volume with a current member's data is deleted.
    #[error("the volume of member {0} is deleted with its data")]
    MembersVolume(u8),
    /// The StatefulSet is scaled below a member that has data.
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
    /// A voter rejoins under its old ID without its Raft log and votes.
    #[error("voter {0} rejoins under its old member ID with an empty data directory")]
    Forgotten(u8),
    /// The cluster does not converge to the spec after faults have stopped.
    #[error("the cluster does not converge to the spec after faults stop; it is stuck at: {0}")]
    Stuck(String),
}

/// Checks the operator's changes to the StatefulSet and the member configuration.
pub fn declaration(before: &World, after: &World) -> Result<(), Broken> {
    let pods = |world: &World| world.kube.set.map_or(0, |set| set.replicas);
    let replicas = pods(after);
    if before.kube.size > 0 && replicas < pods(before) {
        let mut beyond = slots().skip(usize::from(replicas));
        let needed = |slot: &usize| before.members[*slot].data == Data::Here;
        if let Some(slot) = beyond.find(needed).map(small) {
            return Err(Broken::PodsBelowMembers { replicas, slot });
        }
    }
    let exists = |file: File| matches!(file, File::Join | File::Started | File::Earlier);
    let files = |world: &World| world.kube.slots.map(|seen| seen.file);
    let begun = before.kube.has_id || files(before).into_iter().any(exists);
    let told = |slot: &usize| files(after)[*slot] == File::New && files(before)[*slot] != File::New;
    match slots().find(told) {
        Some(slot) if begun => Err(Broken::SecondBirth(small(slot))),
        _ => Ok(()),
    }
}

/// Checks that an action is safe in the true state of the cluster.
pub fn act(world: &World, act: Act, learner_limit: usize) -> Result<(), Broken> {
    match act {
        Act::Add(_) => addition(world, learner_limit),
        Act::Promote(slot) => promotion(world, slot),
        Act::Remove(slot, why) => removal(world, slot, why),
        Act::Restart(slot, why) => restart(world, slot, why),
        Act::DeleteClaim(slot) => {
            let at = usize::from(slot);
            let needed = world.members[at].role != Role::None
                && world.members[at].data == Data::Here
                && world.is_same_claim(at);
            if needed {
                return Err(Broken::MembersVolume(slot));
            }
            Ok(())
        }
        Act::MoveLeader(_) => Ok(()),
    }
}

fn addition(world: &World, learner_limit: usize) -> Result<(), Broken> {
    let learners = world.learners();
    let members = learners + world.voters().count();
    if learners >= learner_limit {
        return Err(Broken::TooManyLearners(learners));
    }
    // One extra member is allowed while an ordinal below the desired size is vacant.
    let size = usize::from(world.kube.size);
    let complete = (0..size).all(|slot| world.members[slot].role != Role::None);
    // One is also allowed to copy the data of a member that is about to lose its volume.
    let goes = |slot: usize| holds_on_to_its_volume(world, slot);
    let mut voters = world.voters();
    let is_safe = voters.any(|slot| !goes(slot));
    let evacuates = slots().any(goes) && (members <= size || !is_safe);
    if world.cache.is_none() && !evacuates && (complete || members > size) {
        return Err(Broken::AddedBeyond(members));
    }
    Ok(())
}

fn promotion(world: &World, slot: u8) -> Result<(), Broken> {
    let runs = world.runs(usize::from(slot));
    majority(world, world.live() + usize::from(runs), world.voters().count() + 1)?;
    // A stale cache may show a stopped pod as running. etcd itself then checks that the learner is in sync.
    if world.cache.is_none() && !runs {
        return Err(Broken::PromotedAsleep(slot));
    }
    Ok(())
}

fn removal(world: &World, slot: u8, why: Removal) -> Result<(), Broken> {
    let at = usize::from(slot);
    if world.members[at].role != Role::Voter {
        return Ok(());
    }
    let voters = world.voters().count();
    majority(world, world.live() - usize::from(world.runs(at)), voters - 1)?;
    let is_spare = voters > usize::from(world.kube.size) && holds_on_to_its_volume(world, at);
    let is_kept = world.kube.slots[at].claim == Claim::Bound || holds_on_to_its_volume(world, at);
    let has_data = world.members[at].data == Data::Here && is_kept && !is_spare;
    match why {
        Removal::DataLost(_) if has_data => Err(Broken::RemovedWithData(slot)),
        Removal::DataLost(_) => Ok(()),
        Removal::ScaleDown if voters > usize::from(world.kube.size) => Ok(()),
        Removal::ScaleDown | Removal::LearnerLate | Removal::LearnerMisled => {
            Err(Broken::RemovedUnasked(slot))
        }
    }
}

/// Whether the voter is running on a deleted PVC, so that its data is lost when its pod stops.
fn holds_on_to_its_volume(world: &World, at: usize) -> bool {
    let member = world.members[at];
    let has_data = member.role == Role::Voter && member.data == Data::Here;
    has_data && world.kube.slots[at].claim == Claim::Going && world.runs(at)
}

fn restart(world: &World, slot: u8, why: Restart) -> Result<(), Broken> {
    let at = usize::from(slot);
    if world.cache.is_none() && holds_on_to_its_volume(world, at) {
        return Err(Broken::MembersVolume(slot));
    }
    let sound = world.members[at].role == Role::Voter && world.runs(at);
    // Without a leader the cluster is already unavailable, and a restart may repair it.
    if !sound || !world.serves() {
        return Ok(());
    }
    if world.live() < world.voters().count() {
        return Err(Broken::RestartBesideSick(slot));
    }
    if why.can_wait() && world.learners() > 0 {
        return Err(Broken::RestartBesideLearner(slot));
    }
    Ok(())
}

fn majority(world: &World, live: usize, voters: usize) -> Result<(), Broken> {
    if world.has_quorum() && live < quorum(voters) {
        return Err(Broken::Quorum { live, voters });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use operator::plan::Damage;

    use super::*;
    use crate::world::{Left, Member, Pod, Set, Template, Told};

    /// Returns a converged cluster of `voters` running voters, with member 0 as leader.
    fn running(voters: u8) -> World {
        let left = Left { edits: 0, faults: 0 };
        let mut world = World::new(voters, left);
        for slot in 0..usize::from(voters) {
            world.members[slot] = Member { role: Role::Voter, told: Told::All, data: Data::Here };
            world.kube.slots[slot].pod = Pod::Running;
            world.kube.slots[slot].claim = Claim::Bound;
            world.kube.slots[slot].file = File::Started;
        }
        world.kube.set = Some(Set { replicas: voters, template: Template::Good });
        (world.formed, world.leader) = (true, Some(0));
        world
    }

    fn with(mut world: World, change: impl FnOnce(&mut World)) -> World {
        change(&mut world);
        world
    }

    fn lost() -> Removal {
        Removal::DataLost(Damage::VolumeReplaced)
    }

    #[test]
    fn a_removal_needs_a_wish_or_a_loss_and_leaves_a_majority() {
        let three = running(3);
        let remove = |world: &World, why| act(world, Act::Remove(2, why), 1);
        let unasked = Err(Broken::RemovedUnasked(2));
        assert_eq!(remove(&three, Removal::ScaleDown), unasked);
        let wished = with(three, |world| world.kube.size = 2);
        assert_eq!(remove(&wished, Removal::ScaleDown), Ok(()));
        assert_eq!(remove(&three, lost()), Err(Broken::RemovedWithData(2)));
        let dead = with(three, |world| world.members[2].data = Data::Lost);
        assert_eq!(remove(&dead, lost()), Ok(()));
        let others = with(wished, |world| world.stop(1));
        assert_eq!(remove(&others, Removal::ScaleDown), Err(Broken::Quorum { live: 1, voters: 2 }));
    }

    #[test]
    fn a_learner_is_promoted_only_while_it_runs_and_added_only_where_there_is_room() {
        let growing = with(running(2), |world| {
            world.kube.size = 3;
            world.members[2].role = Role::Learner;
        });
        let asleep = Err(Broken::PromotedAsleep(2));
        assert_eq!(act(&growing, Act::Promote(2), 1), asleep);
        let awake = with(growing, |world| world.kube.slots[2].pod = Pod::Running);
        assert_eq!(act(&awake, Act::Promote(2), 1), Ok(()));
        let many = Err(Broken::TooManyLearners(1));
        assert_eq!(act(&growing, Act::Add(3), 1), many);
        assert_eq!(act(&running(3), Act::Add(3), 1), Err(Broken::AddedBeyond(3)));
        let moving = with(running(2), |world| world.kube.size = 3);
        assert_eq!(act(&moving, Act::Add(2), 1), Ok(()));
    }

    #[test]
    fn a_member_that_runs_is_restarted_only_while_all_others_do_and_nobody_joins() {
        let restart = |world: &World| act(world, Act::Restart(1, Restart::Outdated), 1);
        assert_eq!(restart(&running(3)), Ok(()));
        let sick = with(running(3), |world| world.stop(2));
        assert_eq!(restart(&sick), Err(Broken::RestartBesideSick(1)));
        let growing = with(running(3), |world| world.members[3].role = Role::Learner);
        assert_eq!(restart(&growing), Err(Broken::RestartBesideLearner(1)));
    }

    #[test]
    fn what_a_member_needs_is_left_to_it() {
        let three = running(3);
        let delete = |world: &World| act(world, Act::DeleteClaim(1), 1);
        assert_eq!(delete(&three), Err(Broken::MembersVolume(1)));
        let left = with(three, |world| world.members[1] = Member::NONE);
        assert_eq!(delete(&left), Ok(()));

        let fewer = with(three, |world| {
            world.kube.set = Some(Set { replicas: 2, template: Template::Good });
        });
        assert_eq!(
            declaration(&three, &fewer),
            Err(Broken::PodsBelowMembers { replicas: 2, slot: 2 })
        );
        let again = with(three, |world| world.kube.slots[0].file = File::New);
        assert_eq!(declaration(&three, &again), Err(Broken::SecondBirth(0)));
        assert_eq!(declaration(&three, &three), Ok(()));
    }

    #[test]
    fn a_voter_without_its_data_must_not_come_back() {
        let forgetful = with(running(3), |world| {
            world.kube.slots[2].pod = Pod::Crashed;
            world.kube.slots[2].file = File::Join;
            world.members[2].told = Told::Nothing;
            world.members[2].lose_data();
        });
        assert_eq!(forgetful.start(2), Some(Err(Broken::Forgotten(2))));
    }
}
