//! Liveness check: once faults and edits stop, the cluster converges to its spec from every state.
//!
//! The check first reverts a broken pod template and refreshes the operator's caches. It then runs the model until
//! nothing changes, or until it reaches a state that is known to converge. Each state is checked twice: once with etcd
//! and Kubernetes acting first, and once with the operator acting first. Both schedules are weakly fair: a step of etcd
//! or Kubernetes that stays possible is eventually taken.

use crate::{
    decision::PlannerDecisionCache,
    fingerprint_set::FingerprintSet,
    operator_view::{OperatorView, TimeSinceClusterChange},
    packed::PackedWorld,
    reconcile::{ReconcilePass, run_reconcile_pass},
    safety::OperatorRuleViolation,
    steps::{ModelStepResult, Step, commit_pending_change, visit_environment_steps},
    world::{
        Claim, Data, File, KubeObjectsAtOrdinal, MemberState, Pod, Published, RecordedMember,
        RemainingEditsAndFaults, Role, StatefulSetState, Template, World, all_pod_ordinals,
    },
};

const MAX_STEPS_TO_CONVERGE: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorldOrOperatorFirst {
    /// etcd and Kubernetes take all their steps before the next reconcile pass.
    World,
    /// Before each step of etcd or Kubernetes, the operator reconciles until a pass changes nothing.
    Operator,
}

/// A sequence of steps in which the cluster gets stuck or a safety rule is broken, although all faults have stopped.
pub(crate) struct ConvergenceFailure {
    /// The steps of the run, each with the state before it.
    pub taken: Vec<(Step, World)>,
    pub broken: OperatorRuleViolation,
}

/// Checks that the cluster converges to its spec once faults stop. Remembers which states are known to converge.
pub(crate) struct ConvergenceChecker {
    by_schedule: [(WorldOrOperatorFirst, FingerprintSet); 2],
}

impl ConvergenceChecker {
    pub(crate) fn new() -> Self {
        let schedules = [WorldOrOperatorFirst::World, WorldOrOperatorFirst::Operator];
        Self { by_schedule: schedules.map(|schedule| (schedule, FingerprintSet::new())) }
    }

    /// Checks that the cluster in `world` reaches its spec if no more faults occur. The check runs once for each
    /// [`WorldOrOperatorFirst`], which decides the order of the steps.
    ///
    /// # Errors
    /// Returns the steps taken and the safety rule that they break, or [`OperatorRuleViolation::Stuck`] if the spec is never
    /// reached.
    pub(crate) fn check_convergence(
        &mut self,
        world: &World,
        decisions: &mut PlannerDecisionCache<'_>,
    ) -> Result<(), ConvergenceFailure> {
        let start = with_faults_cleared(world);
        if is_sole_voter_pvc_terminating(&start) {
            return Ok(());
        }
        for (schedule, converging) in &mut self.by_schedule {
            let mut world = start;
            let (mut path, mut taken) = (Vec::new(), Vec::new());
            loop {
                let fingerprint = PackedWorld::new(&world).fingerprint();
                // A permanent quorum loss needs a user-approved recovery, which is not modelled.
                if converging.contains(fingerprint) || world.is_quorum_permanently_lost() {
                    break;
                }
                let cycle_start = path.iter().rposition(|it| *it == fingerprint);
                let starved = cycle_start.and_then(|it| find_starved_step(&world, &taken[it..]));
                path.push(fingerprint);
                let end = match starved.or_else(|| next_step(&world, *schedule, decisions)) {
                    Some((step, Err(broken))) => (Some(step), broken),
                    Some((step, Ok(next))) if path.len() < MAX_STEPS_TO_CONVERGE => {
                        taken.push((step, world));
                        world = next;
                        continue;
                    }
                    None if has_converged(&world, decisions) => break,
                    _ => (None, stuck_violation(&world, decisions)),
                };
                taken.extend(end.0.map(|step| (step, world)));
                return Err(ConvergenceFailure { taken, broken: end.1 });
            }
            for fingerprint in path {
                converging.insert(fingerprint);
            }
        }
        Ok(())
    }
}

/// Whether the PVC of the cluster's only voter is being deleted. In that state the operator cannot save the data, and
/// is expected to report the problem and wait for the user.
fn is_sole_voter_pvc_terminating(world: &World) -> bool {
    let mut voters = world.voters();
    match (voters.next(), voters.next()) {
        (Some(only), None) => world.kube.slots[only].claim == Claim::Going,
        _ => false,
    }
}

/// Returns `world` with fresh caches, a valid spec, pending changes committed, and no more faults or edits allowed.
fn with_faults_cleared(world: &World) -> World {
    let mut start = World { cache: None, left: RemainingEditsAndFaults::default(), ..*world };
    start.kube.bad = false;
    match start.pending {
        Some(change) => commit_pending_change(&start, change),
        None => start,
    }
}

fn next_step(
    world: &World,
    priority: WorldOrOperatorFirst,
    decisions: &mut PlannerDecisionCache<'_>,
) -> Option<(Step, ModelStepResult)> {
    use TimeSinceClusterChange::{Old, Settled};
    let mut reconcile = |age| {
        let pass = ReconcilePass::without_faults(age);
        Some((Step::Pass(pass), run_reconcile_pass(world, pass, decisions)?))
    };
    let next_enabled = match priority {
        WorldOrOperatorFirst::World => next_environment_step(world).or_else(|| reconcile(Settled)),
        WorldOrOperatorFirst::Operator => {
            reconcile(Settled).or_else(|| next_environment_step(world))
        }
    };
    // Timeouts expire only when no other step is enabled.
    next_enabled.or_else(|| reconcile(Old))
}

fn next_environment_step(world: &World) -> Option<(Step, ModelStepResult)> {
    all_pod_ordinals().find_map(|slot| {
        let mut first = None;
        visit_environment_steps(world, slot, &mut |step, next| {
            first.get_or_insert((step, next));
        });
        first
    })
}

/// Returns a step of etcd or Kubernetes that was possible in every state of `cycle`, but was never taken. The cycle
/// starts and ends at `world`.
fn find_starved_step(world: &World, cycle: &[(Step, World)]) -> Option<(Step, ModelStepResult)> {
    let possible_steps = |world: &World| {
        let mut steps = Vec::new();
        for slot in all_pod_ordinals() {
            visit_environment_steps(world, slot, &mut |step, next| steps.push((step, next)));
        }
        steps
    };
    possible_steps(world).into_iter().find(|(step, _)| {
        cycle.iter().all(|(taken, before)| {
            taken != step && possible_steps(before).iter().any(|(it, _)| it == step)
        })
    })
}

/// Whether the cluster matches the spec and the planner has nothing to do or wait for.
fn has_converged(world: &World, decisions: &mut PlannerDecisionCache<'_>) -> bool {
    let size = usize::from(world.kube.size);
    let view = OperatorView::from_world(world, TimeSinceClusterChange::Settled, None);
    let matches_spec = if size == 0 {
        world.kube.slots.iter().all(|seen| seen.pod == Pod::None)
    } else {
        let set = StatefulSetState { replicas: world.kube.size, template: Template::Good };
        let is_as_specified = |slot: usize| {
            let (member, seen) = (&world.members[slot], &world.kube.slots[slot]);
            if slot < size {
                is_healthy_voter(member, seen)
            } else {
                is_ordinal_unused(member, seen)
            }
        };
        world.has_leader() && world.kube.set == Some(set) && all_pod_ordinals().all(is_as_specified)
    };
    matches_spec && decisions.decision_for(&view).settled
}

fn is_healthy_voter(member: &MemberState, objects: &KubeObjectsAtOrdinal) -> bool {
    *member == MemberState { role: Role::Voter, published: Published::All, data: Data::Here }
        && (objects.pod, objects.template) == (Pod::Running, Template::Good)
        && (objects.claim, objects.file) == (Claim::Bound, File::Started)
        && objects.record.member_ref == RecordedMember::Present
        && !objects.record.learner
}

fn is_ordinal_unused(member: &MemberState, objects: &KubeObjectsAtOrdinal) -> bool {
    member.role == Role::None
        && (objects.pod, objects.claim, objects.file) == (Pod::None, Claim::None, File::None)
        && objects.record.member_ref == RecordedMember::Nobody
}

fn stuck_violation(world: &World, decisions: &PlannerDecisionCache<'_>) -> OperatorRuleViolation {
    let view = OperatorView::from_world(world, TimeSinceClusterChange::Old, None);
    let plan = decisions.describe_plan(&view);
    let state = format!(
        "{world}\n     the operator does not get out of this state. After ten minutes, \
                 its plan is: {plan}"
    );
    OperatorRuleViolation::Stuck(state)
}
