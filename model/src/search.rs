//! Breadth-first search of every state within the bounds.
//!
//! The order is deterministic, and the first violation found has a shortest trace. Only a state's 64-bit fingerprint
//! and its parent are stored; the steps of a trace are recomputed when it is needed.

use operator::version::EtcdVersion;

use crate::{
    calm::Calm,
    decision::{Decisions, Planner},
    packed::Packed,
    prints::Prints,
    safety::Broken,
    steps::{Step, each},
    world::{Left, SLOTS, World},
};

/// The limits of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The largest cluster size. Every initial size up to it is searched.
    pub largest: u8,
    /// The maximum number of spec edits in a run.
    pub edits: u8,
    pub faults: u8,
    pub version: EtcdVersion,
    /// The number of states after which the search stops incomplete.
    pub states: usize,
}

/// Counters of a running or finished search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    pub states: usize,
    /// The number of states whose successors have all been generated.
    pub done: usize,
    pub steps: u64,
    /// The number of steps from an initial state to the current layer.
    pub depth: usize,
    /// The number of distinct views that the planner was run on.
    pub pictures: usize,
}

/// The result of a search.
#[derive(Clone, Debug)]
pub struct Report {
    /// The final counters.
    pub progress: Progress,
    /// Whether every state within the bounds was visited.
    pub complete: bool,
    /// The first violation, if there is one.
    pub violation: Option<Violation>,
}

/// A broken rule, with the trace that leads to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub broken: Broken,
    /// A description of each step from the initial state, and of the state after it.
    pub trace: Vec<(String, String)>,
}

/// The fingerprints and parents of all discovered states, in order of discovery.
struct Known {
    prints: Prints,
    in_order: Vec<u64>,
    from: Vec<u32>,
}

impl Known {
    fn add(&mut self, print: u64, from: u32) -> Option<u32> {
        self.prints.insert(print).then(|| {
            self.in_order.push(print);
            self.from.push(from);
            index(self.in_order.len() - 1)
        })
    }

    /// Returns the fingerprints on the path from an initial state to the state `to`.
    fn way(&self, to: u32) -> Vec<u64> {
        let mut at = position(to);
        let mut way = vec![self.in_order[at]];
        while self.from[at] != index(at) {
            at = position(self.from[at]);
            way.push(self.in_order[at]);
        }
        way.reverse();
        way
    }
}

fn index(at: usize) -> u32 {
    u32::try_from(at).unwrap_or(u32::MAX)
}

fn position(index: u32) -> usize {
    usize::try_from(index).unwrap_or(usize::MAX)
}

/// Visits every state within the bounds, stopping at the first violation. Calls `tell` periodically with the progress.
///
/// # Panics
///
/// If `bounds.largest` exceeds [`MAX_MEMBERS`].
pub fn search(bounds: &Bounds, planner: Planner<'_>, tell: &mut dyn FnMut(&Progress)) -> Report {
    assert!(usize::from(bounds.largest) <= SLOTS, "at most {SLOTS} members");
    let mut search = Search {
        bounds: *bounds,
        decisions: Decisions::new(planner, bounds.version),
        calm: Calm::new(),
        known: Known { prints: Prints::new(), in_order: Vec::new(), from: Vec::new() },
        progress: Progress::default(),
    };
    let found = search.run(tell);
    search.told();
    Report {
        progress: search.progress,
        complete: found.is_none() && search.progress.done == search.progress.states,
        violation: found.map(|found| search.explain(found)),
    }
}

struct Search<'a> {
    bounds: Bounds,
    decisions: Decisions<'a>,
    calm: Calm,
    known: Known,
    progress: Progress,
}

/// A violation on a path that starts at `state`, before it is turned into a trace.
struct Found {
    state: u32,
    /// The steps of that path, each with the state before it.
    taken: Vec<(Step, World)>,
    /// Whether the path is a fault-free run of the convergence check.
    calm: bool,
    broken: Broken,
}

/// The number of expanded states between two progress reports.
const TELL_EVERY: usize = 1 << 16;

impl Search<'_> {
    fn beginnings(&self) -> impl Iterator<Item = World> + use<> {
        let Bounds { largest, edits, faults, .. } = self.bounds;
        (1..=largest).map(move |size| World::new(size, Left { edits, faults }))
    }

    fn run(&mut self, tell: &mut dyn FnMut(&Progress)) -> Option<Found> {
        let mut layer = Vec::new();
        for world in self.beginnings() {
            let packed = Packed::new(&world);
            let own = index(self.known.in_order.len());
            if let Some(state) = self.known.add(packed.fingerprint(), own) {
                layer.push((state, packed));
            }
        }
        while !layer.is_empty() {
            let mut next_layer = Vec::new();
            for (state, packed) in layer {
                if self.known.in_order.len() >= self.bounds.states {
                    return None;
                }
                if let Some(found) = self.expand(state, &packed.world(), &mut next_layer) {
                    return Some(found);
                }
                self.progress.done += 1;
                if self.progress.done.is_multiple_of(TELL_EVERY) {
                    self.told();
                    tell(&self.progress);
                }
            }
            layer = next_layer;
            self.progress.depth += 1;
        }
        None
    }

    fn told(&mut self) {
        self.progress.states = self.known.in_order.len();
        self.progress.pictures = self.decisions.asked();
    }

    /// Checks that a state converges, and adds its new successors to `layer`.
    fn expand(
        &mut self,
        state: u32,
        world: &World,
        layer: &mut Vec<(u32, Packed)>,
    ) -> Option<Found> {
        if let Err(lost) = self.calm.follow(world, &mut self.decisions) {
            return Some(Found { state, taken: lost.taken, calm: true, broken: lost.broken });
        }
        let (known, steps) = (&mut self.known, &mut self.progress.steps);
        let mut found = None;
        each(world, self.bounds.largest, &mut self.decisions, &mut |step, next| match next {
            Err(why) => {
                found.get_or_insert((step, why));
            }
            Ok(next) => {
                *steps += 1;
                let packed = Packed::new(&next);
                if let Some(state) = known.add(packed.fingerprint(), state) {
                    layer.push((state, packed));
                }
            }
        });
        let (step, broken) = found?;
        Some(Found { state, taken: vec![(step, *world)], calm: false, broken })
    }

    /// Replays the path to a violation and describes each step.
    fn explain(&mut self, found: Found) -> Violation {
        let way = self.known.way(found.state);
        let mut world = self
            .beginnings()
            .find(|world| Packed::new(world).fingerprint() == way[0])
            .unwrap_or_else(|| World::new(0, Left { edits: 0, faults: 0 }));
        let mut trace = vec![("the user creates the cluster".to_owned(), world.to_string())];
        for print in &way[1..] {
            let mut taken = None;
            each(&world, self.bounds.largest, &mut self.decisions, &mut |step, next| {
                if let Ok(next) = next
                    && taken.is_none()
                    && Packed::new(&next).fingerprint() == *print
                {
                    taken = Some((step, next));
                }
            });
            let Some((step, next)) = taken else { break };
            trace.push((step.describe(&world, &self.decisions), next.to_string()));
            world = next;
        }
        if found.calm {
            trace.push(("no more faults or edits occur from here on".to_owned(), String::new()));
        }
        for (at, (step, before)) in found.taken.iter().enumerate() {
            let words = step.describe(before, &self.decisions);
            let after = found.taken.get(at + 1).map(|(_, world)| world.to_string());
            trace.push((words, after.unwrap_or_default()));
        }
        Violation { broken: found.broken, trace }
    }
}
