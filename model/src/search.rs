//! Breadth-first search of every model state within the configured bounds.
//!
//! The order is deterministic. Because it is breadth-first, no violation takes fewer steps than the first one found.
//! For each state, only a 64-bit hash and its parent are stored. The steps to a state are recomputed when needed.

use operator::api::version::EtcdVersion;

use crate::{
    convergence::{ConvergenceChecker, ConvergenceFailure},
    decision::{Planner, PlannerDecisionCache},
    fingerprint_set::FingerprintSet,
    packed::PackedWorld,
    safety::OperatorRuleViolation,
    steps::{Step, for_each_step},
    world::{MAX_MEMBERS, RemainingEditsAndFaults, World},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SearchBounds {
    /// The largest cluster size. Every initial size up to it is searched.
    pub largest: u8,
    /// The maximum number of spec edits in a run.
    pub edits: u8,
    pub faults: u8,
    pub version: EtcdVersion,
    /// The maximum number of states. A search that reaches this limit stops, and is reported as incomplete.
    pub states: usize,
}

/// Counters of a running or finished search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SearchProgress {
    pub states: usize,
    /// The number of states whose successors have all been generated.
    pub done: usize,
    pub steps: u64,
    /// The current depth of the breadth-first search, in steps from an initial state.
    pub depth: usize,
    /// The number of planner runs. Plans are cached, so the planner runs once per distinct input.
    pub pictures: usize,
}

#[derive(Clone, Debug)]
pub struct SearchReport {
    pub progress: SearchProgress,
    /// Whether every state within the bounds was visited.
    pub complete: bool,
    pub violation: Option<ViolationWithTrace>,
}

/// A broken rule, with the trace that leads to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ViolationWithTrace {
    pub broken: OperatorRuleViolation,
    /// A description of each step from the initial state, and of the state after it.
    pub trace: Vec<(String, String)>,
}

/// The fingerprints and parents of all discovered states, in order of discovery.
struct VisitedStates {
    prints: FingerprintSet,
    in_order: Vec<u64>,
    from: Vec<u32>,
}

impl VisitedStates {
    fn insert_if_new(&mut self, fingerprint: u64, parent_id: u32) -> Option<u32> {
        self.prints.insert(fingerprint).then(|| {
            self.in_order.push(fingerprint);
            self.from.push(parent_id);
            to_state_id(self.in_order.len() - 1)
        })
    }

    fn path_to(&self, state_id: u32) -> Vec<u64> {
        let mut at = to_vec_index(state_id);
        let mut path = vec![self.in_order[at]];
        while self.from[at] != to_state_id(at) {
            at = to_vec_index(self.from[at]);
            path.push(self.in_order[at]);
        }
        path.reverse();
        path
    }
}

fn to_state_id(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

fn to_vec_index(index: u32) -> usize {
    usize::try_from(index).unwrap_or(usize::MAX)
}

/// Visits every state within the bounds, stopping at the first violation. Calls `on_progress` periodically.
///
/// # Panics
///
/// If `bounds.largest` exceeds [`MAX_MEMBERS`].
pub fn search(
    bounds: &SearchBounds,
    planner: Planner<'_>,
    on_progress: &mut dyn FnMut(&SearchProgress),
) -> SearchReport {
    assert!(
        usize::from(bounds.largest) <= MAX_MEMBERS,
        "the model supports at most {MAX_MEMBERS} members"
    );
    let mut search = StateSpaceSearch {
        bounds: *bounds,
        decisions: PlannerDecisionCache::new(planner, bounds.version),
        convergence: ConvergenceChecker::new(),
        known: VisitedStates { prints: FingerprintSet::new(), in_order: vec![], from: vec![] },
        progress: SearchProgress::default(),
    };
    let found = search.run(on_progress);
    search.update_progress();
    SearchReport {
        progress: search.progress,
        complete: found.is_none() && search.progress.done == search.progress.states,
        violation: found.map(|found| search.build_trace(found)),
    }
}

struct StateSpaceSearch<'a> {
    bounds: SearchBounds,
    decisions: PlannerDecisionCache<'a>,
    convergence: ConvergenceChecker,
    known: VisitedStates,
    progress: SearchProgress,
}

/// A rule violation with only the end of its trace: the steps from `state` to the violation. The steps that lead from
/// the initial state to `state` are reconstructed later.
struct ViolationWithPartialTrace {
    state: u32,
    /// The steps from `state` to the violation, each paired with the state in which it was taken.
    taken: Vec<(Step, World)>,
    /// Whether the violation was found while checking convergence, that is, after all faults had stopped.
    is_fault_free: bool,
    broken: OperatorRuleViolation,
}

const STATES_PER_PROGRESS_REPORT: usize = 1 << 16;

impl StateSpaceSearch<'_> {
    fn initial_states(&self) -> impl Iterator<Item = World> + use<> {
        let SearchBounds { largest, edits, faults, .. } = self.bounds;
        (1..=largest).map(move |size| World::new(size, RemainingEditsAndFaults { edits, faults }))
    }

    fn run(
        &mut self,
        on_progress: &mut dyn FnMut(&SearchProgress),
    ) -> Option<ViolationWithPartialTrace> {
        let mut layer = Vec::new();
        for world in self.initial_states() {
            let packed = PackedWorld::new(&world);
            let own = to_state_id(self.known.in_order.len());
            if let Some(state) = self.known.insert_if_new(packed.fingerprint(), own) {
                layer.push((state, packed));
            }
        }
        while !layer.is_empty() {
            let mut next_layer = Vec::new();
            for (state, packed) in layer {
                if self.known.in_order.len() >= self.bounds.states {
                    return None;
                }
                if let Some(found) = self.visit_state(state, &packed.unpack(), &mut next_layer) {
                    return Some(found);
                }
                self.progress.done += 1;
                if self.progress.done.is_multiple_of(STATES_PER_PROGRESS_REPORT) {
                    self.update_progress();
                    on_progress(&self.progress);
                }
            }
            layer = next_layer;
            self.progress.depth += 1;
        }
        None
    }

    fn update_progress(&mut self) {
        self.progress.states = self.known.in_order.len();
        self.progress.pictures = self.decisions.planner_call_count();
    }

    /// Checks that `world` converges to the spec once faults stop, and queues its unvisited successors in `next_layer`.
    fn visit_state(
        &mut self,
        state: u32,
        world: &World,
        next_layer: &mut Vec<(u32, PackedWorld)>,
    ) -> Option<ViolationWithPartialTrace> {
        if let Err(failure) = self.convergence.check_convergence(world, &mut self.decisions) {
            let ConvergenceFailure { taken, broken } = failure;
            return Some(ViolationWithPartialTrace { state, taken, is_fault_free: true, broken });
        }
        let (known, steps) = (&mut self.known, &mut self.progress.steps);
        let mut found = None;
        let largest = self.bounds.largest;
        for_each_step(world, largest, &mut self.decisions, &mut |step, next| match next {
            Err(why) => {
                found.get_or_insert((step, why));
            }
            Ok(next) => {
                *steps += 1;
                let packed = PackedWorld::new(&next);
                if let Some(successor) = known.insert_if_new(packed.fingerprint(), state) {
                    next_layer.push((successor, packed));
                }
            }
        });
        let (step, broken) = found?;
        let taken = vec![(step, *world)];
        Some(ViolationWithPartialTrace { state, taken, is_fault_free: false, broken })
    }

    fn build_trace(&mut self, violation: ViolationWithPartialTrace) -> ViolationWithTrace {
        let path = self.known.path_to(violation.state);
        let mut world = self
            .initial_states()
            .find(|world| PackedWorld::new(world).fingerprint() == path[0])
            .unwrap_or_else(|| World::new(0, RemainingEditsAndFaults::default()));
        let mut trace = vec![("the user creates the cluster".to_owned(), world.to_string())];
        for print in &path[1..] {
            let mut taken = None;
            for_each_step(&world, self.bounds.largest, &mut self.decisions, &mut |step, next| {
                if let Ok(next) = next
                    && taken.is_none()
                    && PackedWorld::new(&next).fingerprint() == *print
                {
                    taken = Some((step, next));
                }
            });
            let Some((step, next)) = taken else { break };
            trace.push((step.describe(&world, &self.decisions), next.to_string()));
            world = next;
        }
        if violation.is_fault_free {
            let note = "no more faults or spec edits occur from here on";
            trace.push((note.to_owned(), String::new()));
        }
        for (at, (step, before)) in violation.taken.iter().enumerate() {
            let description = step.describe(before, &self.decisions);
            let after = violation.taken.get(at + 1).map(|(_, world)| world.to_string());
            trace.push((description, after.unwrap_or_default()));
        }
        ViolationWithTrace { broken: violation.broken, trace }
    }
}
