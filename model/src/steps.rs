//! Lists the transitions that are possible from a model state, in a fixed order.
//!
//! A state has a budget of spec edits and a budget of faults. Each spec edit or failure uses one unit of its budget.
//! Other steps are not limited.

use std::fmt;

use crate::{
    decision::PlannerDecisionCache,
    operator_view::{OperatorView, TimeSinceClusterChange},
    reconcile::{ReconcileOutcome, ReconcilePass, run_reconcile_pass},
    safety::OperatorRuleViolation,
    world::{MAX_MEMBERS, MembershipChange, Pod, RemainingEditsAndFaults, World, all_pod_ordinals},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Pass(ReconcilePass),
    Gone(usize),
    ClaimGone(usize),
    Create(usize),
    ScaleDown(usize),
    Start(usize),
    Publish(usize),
    Elect(usize),
    Arrive,
    Thaw,
    Resize(u8),
    Edit,
    Mistake(bool),
    Crash(usize),
    DeletePod(usize),
    LoseData(usize),
    DeleteClaim(usize),
    Freeze,
}

pub(crate) type ModelStepResult = Result<World, OperatorRuleViolation>;

/// A function that receives each possible step with its result.
type StepVisitor<'a> = &'a mut dyn FnMut(Step, ModelStepResult);

pub(crate) fn for_each_step(
    world: &World,
    max_cluster_size: u8,
    decisions: &mut PlannerDecisionCache<'_>,
    visit: StepVisitor<'_>,
) {
    for age in TimeSinceClusterChange::ALL {
        let pass = ReconcilePass::without_faults(age);
        if let Some(next) = run_reconcile_pass(world, pass, decisions) {
            visit(Step::Pass(pass), next);
        }
    }
    for slot in all_pod_ordinals() {
        visit_environment_steps(world, slot, visit);
    }
    if let Some(change) = world.pending {
        visit(Step::Arrive, Ok(commit_pending_change(world, change)));
    }
    if let Some(next) = world.state_after_cache_refresh() {
        visit(Step::Thaw, Ok(next));
    }
    if world.left.edits > 0 {
        visit_spec_edit_steps(world, max_cluster_size, visit);
    }
    if world.left.faults > 0 {
        for_each_fault_step(world, max_cluster_size, visit);
        for_each_faulty_reconcile_pass(world, decisions, visit);
    }
}

/// Calls `visit` for each normal action that etcd or Kubernetes can take for pod ordinal `slot`, such as creating the
/// pod or electing its member as leader.
pub(crate) fn visit_environment_steps(world: &World, slot: usize, visit: StepVisitor<'_>) {
    let infallible = [
        (Step::Gone(slot), world.finish_pod_deletion(slot)),
        (Step::ClaimGone(slot), world.finish_claim_deletion(slot)),
        (Step::Create(slot), world.create_pod(slot)),
        (Step::ScaleDown(slot), world.delete_excess_pod(slot)),
        (Step::Publish(slot), world.publish_client_urls(slot)),
        (Step::Elect(slot), world.elect_leader(slot)),
    ];
    if let Some(next) = world.start_container(slot) {
        visit(Step::Start(slot), next);
    }
    for (step, next) in infallible {
        if let Some(next) = next {
            visit(step, Ok(next));
        }
    }
}

pub(crate) fn commit_pending_change(world: &World, change: MembershipChange) -> World {
    let mut next = World { pending: None, ..*world };
    next.commit_membership_change(change);
    next
}

fn visit_spec_edit_steps(world: &World, max_cluster_size: u8, visit: StepVisitor<'_>) {
    let left = RemainingEditsAndFaults { edits: world.left.edits - 1, ..world.left };
    let mut edit = |step, next: Option<World>| {
        if let Some(next) = next {
            visit(step, Ok(World { left, ..next }));
        }
    };
    for size in 0..=max_cluster_size {
        edit(Step::Resize(size), world.edit_desired_size(size));
    }
    edit(Step::Edit, Some(world.with_edited_pod_template()));
    edit(Step::Mistake(true), world.with_pod_template_broken(true));
    edit(Step::Mistake(false), world.with_pod_template_broken(false));
}

fn budget_minus_one_fault(world: &World) -> RemainingEditsAndFaults {
    RemainingEditsAndFaults { faults: world.left.faults - 1, ..world.left }
}

fn for_each_fault_step(world: &World, max_cluster_size: u8, visit: StepVisitor<'_>) {
    let left = budget_minus_one_fault(world);
    let mut fault = |step, next: Option<World>| {
        if let Some(next) = next {
            visit(step, Ok(World { left, ..next }));
        }
    };
    for slot in all_pod_ordinals() {
        fault(Step::Crash(slot), world.crash_container(slot));
        fault(Step::DeletePod(slot), world.delete_pod(slot));
        fault(Step::LoseData(slot), world.lose_data(slot));
        // The operator replaces a mounted PVC by first adding an extra member, which needs a spare ordinal.
        let is_mounted = !matches!(world.kube.slots[slot].pod, Pod::None | Pod::Pending);
        if !is_mounted || usize::from(max_cluster_size) < MAX_MEMBERS {
            fault(Step::DeleteClaim(slot), world.delete_claim(slot));
        }
    }
    fault(Step::Freeze, world.with_operator_caches_frozen());
}

/// Calls `visit` for each way in which a reconcile can go wrong: a rejected write, an operator crash, a lost response
/// or an unreachable member.
fn for_each_faulty_reconcile_pass(
    world: &World,
    decisions: &mut PlannerDecisionCache<'_>,
    visit: StepVisitor<'_>,
) {
    use ReconcileOutcome::{CrashAfterApply, CrashBeforeStatus, Late, Whole, WritesRejected};
    let left = budget_minus_one_fault(world);
    let mut try_pass = |one: ReconcilePass| {
        if let Some(next) = run_reconcile_pass(world, one, decisions) {
            visit(Step::Pass(one), next.map(|next| World { left, ..next }));
        }
    };
    for age in TimeSinceClusterChange::ALL {
        for end in [WritesRejected, CrashAfterApply, CrashBeforeStatus, Late] {
            try_pass(ReconcilePass { age, unreachable: None, end });
        }
    }
    for age in [TimeSinceClusterChange::Settled, TimeSinceClusterChange::Old] {
        for slot in all_pod_ordinals().filter(|slot| world.is_pod_running(*slot)) {
            try_pass(ReconcilePass { age, unreachable: Some(slot), end: Whole });
        }
    }
}

impl Step {
    /// Describes the step for a trace. A reconcile pass includes its plan.
    #[must_use]
    pub(crate) fn describe(&self, world: &World, decisions: &PlannerDecisionCache<'_>) -> String {
        let Self::Pass(pass) = self else { return self.to_string() };
        let view = OperatorView::from_world(world, pass.age, pass.unreachable);
        format!("{self}. Its plan: {}", decisions.describe_plan(&view))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Pass(pass) => fmt_reconcile_pass(f, pass),
            Self::Gone(slot) => write!(f, "pod {slot} finishes terminating"),
            Self::ClaimGone(slot) => write!(f, "PVC {slot} finishes terminating"),
            Self::Create(slot) => write!(f, "pod {slot} is created"),
            Self::ScaleDown(slot) => write!(f, "pod {slot} is deleted by a scale-down"),
            Self::Start(slot) => write!(f, "container {slot} starts"),
            Self::Publish(slot) => write!(f, "member {slot} publishes its client URLs"),
            Self::Elect(slot) => write!(f, "member {slot} is elected leader"),
            Self::Arrive => write!(f, "etcd commits the pending membership change"),
            Self::Thaw => write!(f, "the operator's caches catch up"),
            Self::Resize(size) => write!(f, "the user sets the cluster size to {size}"),
            Self::Edit => write!(f, "the user changes the pod template"),
            Self::Mistake(true) => {
                write!(f, "the user sets a broken pod template, with which etcd cannot start")
            }
            Self::Mistake(false) => write!(f, "the user reverts the broken pod template"),
            Self::Crash(slot) => write!(f, "! member {slot} crashes"),
            Self::DeletePod(slot) => write!(f, "! pod {slot} is deleted"),
            Self::LoseData(slot) => write!(f, "! member {slot} loses its data"),
            Self::DeleteClaim(slot) => write!(f, "! PVC {slot} is deleted"),
            Self::Freeze => write!(f, "! the operator's caches stop updating"),
        }
    }
}

fn fmt_reconcile_pass(f: &mut fmt::Formatter<'_>, pass: &ReconcilePass) -> fmt::Result {
    use ReconcileOutcome::*;
    let when = match pass.age {
        TimeSinceClusterChange::Young => "immediately",
        TimeSinceClusterChange::Settled => "after half a minute",
        TimeSinceClusterChange::Old => "after ten minutes",
    };
    write!(f, "the operator reconciles {when}")?;
    if let Some(slot) = pass.unreachable {
        write!(f, " and cannot reach member {slot}")?;
    }
    f.write_str(match pass.end {
        Whole => return Ok(()),
        WritesRejected => ", but the API server rejects every write except the status update",
        CrashAfterApply => {
            ", applies the Kubernetes objects, then crashes before the planned action"
        }
        CrashBeforeStatus => ", runs the planned action, then crashes before writing the status",
        Late => {
            ". Its request to change the membership returns an error, but etcd commits it later"
        }
    })
}
