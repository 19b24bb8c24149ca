//! Models one reconcile pass (observe, plan, apply objects, act, write the status) and the points at which it can fail.
//!
//! A plan may be based on a stale cache, so the model includes the real operator's two safeguards. Before acting, the
//! operator rereads the desired size, pod or PVC that the action depends on. The operator also never deletes an object
//! that was recreated after being cached.

use operator::plan::RemovalReason;

use crate::{
    decision::{ModelAction, PlannerDecision, PlannerDecisionCache},
    operator_view::{OperatorView, TimeSinceClusterChange},
    safety::{self, OperatorRuleViolation},
    world::{
        Claim, Data, File, MAX_MEMBERS, MemberState, MemberStatusEntry, MembershipChange,
        Published, RecordedMember, Role, StatefulSetState, Template, Volume, World,
        all_pod_ordinals, ordinal_to_u8,
    },
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReconcileOutcome {
    /// The reconcile pass runs to its end. A failed action needs no variant of its own: the operator does not remember
    /// failures, so the next pass behaves as if the action had never been tried.
    Whole,
    /// The API server rejects every write except the status.
    WritesRejected,
    CrashAfterApply,
    /// The operator crashes after its action, before writing the status.
    CrashBeforeStatus,
    /// The membership change returns an error, but etcd commits it later.
    Late,
}

/// The parameters of one reconcile pass in the model: the time since the cluster last changed, which member is
/// unreachable, and whether the pass completes or fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReconcilePass {
    pub age: TimeSinceClusterChange,
    /// The ordinal of a member that the operator cannot reach.
    pub unreachable: Option<usize>,
    pub end: ReconcileOutcome,
}

impl ReconcilePass {
    #[must_use]
    pub(crate) fn without_faults(age: TimeSinceClusterChange) -> Self {
        Self { age, unreachable: None, end: ReconcileOutcome::Whole }
    }
}

/// Returns the state after one reconcile pass, or the safety rule that the pass breaks.
///
/// Returns `None` if the pass changes nothing, or if the outcome `pass.end` is impossible. For example,
/// [`ReconcileOutcome::Late`] (a delayed membership change) is impossible if the plan changes no membership.
pub(crate) fn run_reconcile_pass(
    world: &World,
    pass: ReconcilePass,
    decisions: &mut PlannerDecisionCache<'_>,
) -> Option<Result<World, OperatorRuleViolation>> {
    let limit = decisions.learner_limit();
    let decision =
        decisions.decision_for(&OperatorView::from_world(world, pass.age, pass.unreachable));
    if pass.end == ReconcileOutcome::Late
        && (world.pending.is_some() || membership_change_of(decision.act).is_none())
    {
        return None;
    }
    let after = apply_decision(world, pass.end, decision, limit);
    let is_unchanged = matches!(&after, Ok(after) if after == world);
    (!is_unchanged).then_some(after)
}

fn apply_decision(
    world: &World,
    outcome: ReconcileOutcome,
    decision: &PlannerDecision,
    learner_limit: usize,
) -> Result<World, OperatorRuleViolation> {
    if let Some(finding) = &decision.finding {
        return Err(OperatorRuleViolation::Audit(finding.clone()));
    }
    let mut after = *world;
    if outcome == ReconcileOutcome::WritesRejected {
        write_status(world, &mut after, decision);
        return Ok(after);
    }
    if let Some(members) = decision.seeds {
        bootstrap_initial_members(&mut after, members);
        return Ok(after);
    }
    write_config_map_and_stateful_set(&mut after, decision);
    safety::check_scale_down_and_bootstrap(world, &after)?;
    if outcome == ReconcileOutcome::CrashAfterApply {
        return Ok(after);
    }
    if let Some(act) = decision.act.filter(|act| are_action_preconditions_met(world, *act)) {
        safety::check_action(world, act, learner_limit)?;
        match (outcome, membership_change_of(Some(act))) {
            (ReconcileOutcome::Late, Some(change)) => after.pending = Some(change),
            _ => execute_action(&mut after, act, learner_limit),
        }
    }
    if outcome != ReconcileOutcome::CrashBeforeStatus {
        write_status(world, &mut after, decision);
    }
    Ok(after)
}

/// Bootstraps the cluster: creates `member_count` voters with their data, and records the cluster ID in the status.
/// Like the real operator, it does nothing if the status already has an ID.
///
/// One atomic step is enough to model this, because no member is running yet.
fn bootstrap_initial_members(world: &mut World, member_count: u8) {
    if world.kube.has_id {
        return;
    }
    for slot in 0..usize::from(member_count) {
        world.members[slot] =
            MemberState { role: Role::Voter, published: Published::Name, data: Data::Here };
        let seen = &mut world.kube.slots[slot];
        seen.claim = Claim::Bound;
        let member_ref = RecordedMember::Present;
        seen.record = MemberStatusEntry { member_ref, learner: false, volume: Volume::Same };
        if let Some(cache) = &mut world.cache {
            cache.same_claim[slot] = false;
        }
    }
    (world.kube.has_id, world.formed) = (true, true);
}

/// Writes the planned ConfigMap and StatefulSet, each only if it differs from the operator's cached copy.
///
/// Like the real operator, it skips two dangerous writes:
///
/// - A ConfigMap that would bootstrap an existing cluster again.
/// - A scale-down to zero that is based on an outdated spec.
fn write_config_map_and_stateful_set(world: &mut World, decision: &PlannerDecision) {
    let read = *world.cached_kube_state();
    let differ = |files: &[File; MAX_MEMBERS]| {
        all_pod_ordinals().any(|slot| files[slot] != read.slots[slot].file)
    };
    if let Some(files) = decision.files.filter(differ) {
        let exists = |file: File| matches!(file, File::Join | File::Started | File::Earlier);
        let is_bootstrapped = world.kube.slots.iter().any(|seen| exists(seen.file));
        if is_bootstrapped && !files.into_iter().any(exists) {
            return;
        }
        for slot in all_pod_ordinals() {
            world.kube.slots[slot].file = files[slot];
        }
    }
    let template = if read.bad { Template::Bad } else { Template::Good };
    let set = decision.replicas.map(|replicas| StatefulSetState { replicas, template });
    if let Some(set) = set.filter(|set| read.set != Some(*set)) {
        let stops = set.replicas == 0 && read.set.is_some_and(|set| set.replicas > 0);
        if !stops || read.size == world.kube.size {
            world.write_stateful_set(set);
        }
    }
}

/// Whether `action` may go ahead. A removal or restart is skipped if it was planned from outdated cached objects.
fn are_action_preconditions_met(world: &World, action: ModelAction) -> bool {
    let cached = world.cached_kube_state();
    match action {
        // Before removing a member, the operator rereads the spec, pod or PVC to confirm the reason.
        ModelAction::Remove(_, RemovalReason::ScaleDown) => cached.size == world.kube.size,
        ModelAction::Remove(slot, RemovalReason::DataLost(_)) => {
            let slot = usize::from(slot);
            world.is_cached_pod_current(slot) && world.is_cached_claim_current(slot)
        }
        // The API server deletes the pod only if it matches the cached copy.
        ModelAction::Restart(slot, _) => {
            let slot = usize::from(slot);
            world.is_cached_pod_current(slot)
                && cached.slots[slot].pod == world.kube.slots[slot].pod
        }
        _ => true,
    }
}

fn membership_change_of(action: Option<ModelAction>) -> Option<MembershipChange> {
    match action? {
        ModelAction::Add(slot) => Some(MembershipChange::Add(slot)),
        ModelAction::Promote(slot) => Some(MembershipChange::Promote(slot)),
        ModelAction::Remove(slot, _) => Some(MembershipChange::Remove(slot)),
        ModelAction::MoveLeader(_) | ModelAction::Restart(..) | ModelAction::DeleteClaim(_) => None,
    }
}

fn execute_action(world: &mut World, action: ModelAction, learner_limit: usize) {
    if let Some(change) = membership_change_of(Some(action)) {
        if world.etcd_accepts(change, learner_limit) {
            world.commit_membership_change(change);
        }
        return;
    }
    match action {
        ModelAction::MoveLeader(slot) => {
            if world.has_leader() && world.is_pod_running(usize::from(slot)) {
                world.leader = Some(slot);
            }
        }
        ModelAction::Restart(slot, _) => *world = world.delete_pod(slot.into()).unwrap_or(*world),
        ModelAction::DeleteClaim(slot) => {
            let slot = usize::from(slot);
            if world.is_cached_claim_current(slot) && world.kube.slots[slot].claim == Claim::Bound {
                world.kube.slots[slot].claim = Claim::Going;
            }
        }
        ModelAction::Add(_) | ModelAction::Promote(_) | ModelAction::Remove(..) => {}
    }
}

/// Models the operator writing `status.members`, by copying the entries from `decision` to `after`.
///
/// An entry can be outdated by the time it is written. If its member was removed, it is marked
/// [`RecordedMember::Earlier`]. If its PVC was replaced, it is marked [`Volume::Other`].
fn write_status(before: &World, after: &mut World, decision: &PlannerDecision) {
    // The real write has a `resourceVersion` precondition, so a status from before the bootstrap cannot replace the
    // initial members. The model allows other stale writes, which only makes the check stricter.
    if before.kube.has_id && !before.cached_kube_state().has_id {
        return;
    }
    for slot in all_pod_ordinals() {
        let mut record = decision.records[slot];
        let ordinal = ordinal_to_u8(slot);
        let left = matches!(decision.act, Some(ModelAction::Remove(other, _)) if other == ordinal)
            && before.members[slot] != after.members[slot];
        if record.member_ref == RecordedMember::Earlier
            || (record.member_ref == RecordedMember::Present && left)
        {
            record.member_ref = RecordedMember::Earlier;
            record.volume = Volume::None;
        }
        if record.volume == Volume::Same && !after.is_cached_claim_current(slot) {
            record.volume = Volume::Other;
        }
        after.kube.slots[slot].record = record;
    }
    after.kube.has_id |= decision.has_id;
}
