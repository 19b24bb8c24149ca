//! Models one reconcile pass (observe, plan, apply objects, act, write the status) and the points at which it can fail.
//!
//! Invariants: the model checks the same preconditions as the real executor (desired size, pod and PVC), and deletions
//! target only the observed object.

use operator::plan::Removal;

use crate::{
    decision::{Act, Decision, Decisions},
    picture::{Age, Picture},
    safety::{self, Broken},
    world::{
        Claim, Data, File, Member, Pod, Proposal, Record, Role, SLOTS, Set, Template, Told, Volume,
        Whom, World, slots, small,
    },
};

/// The way in which a reconcile pass completes or fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The pass completes. The operator does not remember whether its action succeeded, so this covers both cases.
    Whole,
    /// The API server rejects every write except the status.
    NotDeclared,
    /// The operator crashes after applying the Kubernetes objects.
    AfterDeclaring,
    /// The operator crashes after its action, before writing the status.
    BeforeReporting,
    /// The membership change returns an error, but etcd commits it later.
    Late,
}

/// The conditions under which a reconcile pass observes the cluster, and how it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pass {
    /// The time since the cluster last changed.
    pub age: Age,
    /// The ordinal of a member that the operator cannot reach.
    pub unreachable: Option<usize>,
    pub end: End,
}

impl Pass {
    /// Returns a pass without faults.
    #[must_use]
    pub fn calm(age: Age) -> Self {
        Self { age, unreachable: None, end: End::Whole }
    }
}

/// Returns the state after a reconcile pass, or `None` if the pass changes nothing or cannot end as `pass.end` says.
pub fn pass(
    world: &World,
    pass: Pass,
    decisions: &mut Decisions<'_>,
) -> Option<Result<World, Broken>> {
    let limit = decisions.learner_limit();
    let decision = decisions.on(&Picture::of(world, pass.age, pass.unreachable));
    if pass.end == End::Late && (world.pending.is_some() || proposal(decision.act).is_none()) {
        return None;
    }
    let after = run(world, pass.end, decision, limit);
    if matches!(&after, Ok(after) if after == world) {
        return None;
    }
    Some(after)
}

fn run(world: &World, end: End, decision: &Decision, limit: usize) -> Result<World, Broken> {
    if let Some(finding) = &decision.finding {
        return Err(Broken::Audit(finding.clone()));
    }
    let mut after = *world;
    if end == End::NotDeclared {
        report(world, &mut after, decision);
        return Ok(after);
    }
    if let Some(members) = decision.seeds {
        seed(&mut after, members);
        return Ok(after);
    }
    declare(&mut after, decision);
    safety::declaration(world, &after)?;
    if end == End::AfterDeclaring {
        return Ok(after);
    }
    if let Some(act) = decision.act.filter(|act| is_confirmed(world, *act)) {
        safety::act(world, act, limit)?;
        match (end, proposal(Some(act))) {
            (End::Late, Some(change)) => after.pending = Some(change),
            _ => perform(&mut after, act, limit),
        }
    }
    if end != End::BeforeReporting {
        report(world, &mut after, decision);
    }
    Ok(after)
}

/// Seeds the volumes and records the cluster ID in one step, since no member runs in between. Like the executor, it
/// first checks that the cluster has no ID.
fn seed(world: &mut World, members: u8) {
    if world.kube.has_id {
        return;
    }
    for slot in 0..usize::from(members) {
        world.members[slot] = Member { role: Role::Voter, told: Told::Name, data: Data::Here };
        let seen = &mut world.kube.slots[slot];
        seen.claim = Claim::Bound;
        seen.record = Record { whom: Whom::Present, learner: false, volume: Volume::Same };
        if let Some(cache) = &mut world.cache {
            cache.same_claim[slot] = false;
        }
    }
    (world.kube.has_id, world.formed) = (true, true);
}

/// Writes the ConfigMap and StatefulSet if they differ from the cached ones. Like the executor, it rechecks the live
/// state before it bootstraps members or scales to zero.
fn declare(world: &mut World, decision: &Decision) {
    let read = *world.read();
    let differ = |files: &[File; SLOTS]| slots().any(|slot| files[slot] != read.slots[slot].file);
    if let Some(files) = decision.files.filter(differ) {
        let exists = |file: File| matches!(file, File::Join | File::Started | File::Earlier);
        let begun = world.kube.slots.iter().any(|seen| exists(seen.file));
        if begun && !files.into_iter().any(exists) {
            return;
        }
        for slot in slots() {
            world.kube.slots[slot].file = files[slot];
        }
    }
    let template = if read.bad { Template::Bad } else { Template::Good };
    let set = decision.replicas.map(|replicas| Set { replicas, template });
    if let Some(set) = set.filter(|set| read.set != Some(*set)) {
        let stops = set.replicas == 0 && read.set.is_some_and(|set| set.replicas > 0);
        if !stops || read.size == world.kube.size {
            world.declare_set(set);
        }
    }
}

/// Whether the action's preconditions hold: the executor's live reads before a member removal, and the API server's
/// check before a pod deletion.
fn is_confirmed(world: &World, act: Act) -> bool {
    match act {
        Act::Remove(_, Removal::ScaleDown) => world.read().size == world.kube.size,
        Act::Remove(slot, Removal::DataLost(_)) => {
            let slot = usize::from(slot);
            world.is_same_pod(slot) && world.is_same_claim(slot)
        }
        Act::Restart(slot, _) => {
            let slot = usize::from(slot);
            let unchanged = world.read().slots[slot].pod == world.kube.slots[slot].pod;
            world.is_same_pod(slot) && unchanged
        }
        _ => true,
    }
}

fn proposal(act: Option<Act>) -> Option<Proposal> {
    match act? {
        Act::Add(slot) => Some(Proposal::Add(slot)),
        Act::Promote(slot) => Some(Proposal::Promote(slot)),
        Act::Remove(slot, _) => Some(Proposal::Remove(slot)),
        Act::MoveLeader(_) | Act::Restart(..) | Act::DeleteClaim(_) => None,
    }
}

fn perform(world: &mut World, act: Act, limit: usize) {
    if let Some(change) = proposal(Some(act)) {
        if world.takes(change, limit) {
            world.change(change);
        }
        return;
    }
    match act {
        Act::MoveLeader(slot) => {
            if world.serves() && world.runs(usize::from(slot)) {
                world.leader = Some(slot);
            }
        }
        Act::Restart(slot, _) => {
            let slot = usize::from(slot);
            let pod = &mut world.kube.slots[slot].pod;
            if !matches!(pod, Pod::None | Pod::Ending) {
                *pod = Pod::Ending;
                world.settle();
            }
        }
        Act::DeleteClaim(slot) => {
            let slot = usize::from(slot);
            if world.is_same_claim(slot) && world.kube.slots[slot].claim == Claim::Bound {
                world.kube.slots[slot].claim = Claim::Going;
            }
        }
        Act::Add(_) | Act::Promote(_) | Act::Remove(..) => {}
    }
}

/// Writes the status, translating the observed member entries to the current members and PVCs.
fn report(before: &World, after: &mut World, decision: &Decision) {
    for slot in slots() {
        let mut record = decision.records[slot];
        let left = decision
            .act
            .is_some_and(|act| matches!(act, Act::Remove(other, _) if other == small(slot)))
            && before.members[slot] != after.members[slot];
        if record.whom == Whom::Earlier || (record.whom == Whom::Present && left) {
            record = Record { whom: Whom::Earlier, volume: Volume::None, ..record };
        }
        if record.volume == Volume::Same && !after.is_same_claim(slot) {
            record.volume = Volume::Other;
        }
        after.kube.slots[slot].record = record;
    }
    after.kube.has_id |= decision.has_id;
}
