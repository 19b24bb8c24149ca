//! Liveness check: once faults and edits stop, the cluster converges to its spec from every state.
//!
//! A fault-free run reverts bad edits, refreshes the caches and takes every enabled step. Two deterministic schedules
//! are checked: one prefers steps of etcd and Kubernetes, the other prefers reconcile passes. A run ends early when it
//! reaches a state that is already known to converge.

use crate::{
    decision::Decisions,
    packed::Packed,
    pass::{Pass, pass},
    picture::{Age, Picture},
    prints::Prints,
    safety::Broken,
    steps::{Next, Step, arrive, calm_step},
    world::{
        Claim, Data, File, Left, Member, Pod, Role, Seen, Set, Template, Told, Whom, World, slots,
    },
};

/// The number of steps after which a run counts as a livelock.
const ENDLESS: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Order {
    /// etcd and Kubernetes take all their steps before the next reconcile pass.
    World,
    /// The operator reconciles until nothing changes before each step of etcd or Kubernetes.
    Operator,
}

/// A fault-free run that gets stuck or breaks a safety rule.
pub struct Lost {
    /// The steps of the run, each with the state before it.
    pub taken: Vec<(Step, World)>,
    /// The rule that the run breaks.
    pub broken: Broken,
}

/// Checks convergence and remembers, for each schedule, the states that are known to converge.
pub struct Calm {
    by_order: [(Order, Prints); 2],
}

impl Calm {
    pub fn new() -> Self {
        Self { by_order: [Order::World, Order::Operator].map(|order| (order, Prints::new())) }
    }

    /// Runs `world` without further faults until it matches the spec, once for each schedule.
    ///
    /// # Errors
    ///
    /// The run, with [`BrokenRule::Stuck`] if it does not converge, or with the safety rule that it breaks.
    pub fn follow(&mut self, world: &World, decisions: &mut Decisions<'_>) -> Result<(), Lost> {
        let calmed = calmed(world);
        if is_doomed(&calmed) {
            return Ok(());
        }
        for (order, well) in &mut self.by_order {
            let mut world = calmed;
            let (mut way, mut taken) = (Vec::new(), Vec::new());
            loop {
                let print = Packed::new(&world).fingerprint();
                // A permanent quorum loss needs a user-approved recovery, which is not modelled.
                if well.has(print) || world.is_lost_for_good() {
                    break;
                }
                way.push(print);
                let end = match next(&world, *order, decisions) {
                    Some((step, Err(broken))) => (Some(step), broken),
                    Some((step, Ok(next))) if way.len() < ENDLESS => {
                        taken.push((step, world));
                        world = next;
                        continue;
                    }
                    None if has_arrived(&world, decisions) => break,
                    _ => (None, Broken::Stuck(stuck(&world, decisions))),
                };
                taken.extend(end.0.map(|step| (step, world)));
                return Err(Lost { taken, broken: end.1 });
            }
            for print in way {
                well.insert(print);
            }
        }
        Ok(())
    }
}

/// Whether the only voter's PVC is being deleted. No action can save its data, so the operator reports that and waits
/// for the user.
fn is_doomed(world: &World) -> bool {
    let mut voters = world.voters();
    match (voters.next(), voters.next()) {
        (Some(only), None) => world.kube.slots[only].claim == Claim::Going,
        _ => false,
    }
}

/// Returns `world` with fresh caches, a valid spec, no pending proposal and no fault or edit budget.
fn calmed(world: &World) -> World {
    let mut calmed = World { cache: None, left: Left { edits: 0, faults: 0 }, ..*world };
    calmed.kube.bad = false;
    match calmed.pending {
        Some(change) => arrive(&calmed, change),
        None => calmed,
    }
}

fn next(world: &World, order: Order, decisions: &mut Decisions<'_>) -> Option<(Step, Next)> {
    let mut look = |age| {
        let calm = Pass::calm(age);
        Some((Step::Pass(calm), pass(world, calm, decisions)?))
    };
    let going_on = match order {
        Order::World => go_on(world).or_else(|| look(Age::Settled)),
        Order::Operator => look(Age::Settled).or_else(|| go_on(world)),
    };
    // Timeouts expire only when no other step is enabled.
    going_on.or_else(|| look(Age::Old))
}

fn go_on(world: &World) -> Option<(Step, Next)> {
    let mut first = None;
    for slot in slots() {
        calm_step(world, slot, &mut |step, next| {
            first.get_or_insert((step, next));
        });
        if first.is_some() {
            break;
        }
    }
    first
}

/// Whether the cluster matches the spec and the planner has nothing to do or wait for.
fn has_arrived(world: &World, decisions: &mut Decisions<'_>) -> bool {
    let size = usize::from(world.kube.size);
    let picture = Picture::of(world, Age::Settled, None);
    let as_wanted = if size == 0 {
        world.kube.slots.iter().all(|seen| seen.pod == Pod::None)
    } else {
        let set = Set { replicas: world.kube.size, template: Template::Good };
        world.serves()
            && world.kube.set == Some(set)
            && slots().all(|slot| {
                let (member, seen) = (&world.members[slot], &world.kube.slots[slot]);
                if slot < size { is_well(member, seen) } else { is_clear(member, seen) }
            })
    };
    as_wanted && decisions.on(&picture).settled
}

fn is_well(member: &Member, seen: &Seen) -> bool {
    *member == Member { role: Role::Voter, told: Told::All, data: Data::Here }
        && (seen.pod, seen.template) == (Pod::Running, Template::Good)
        && (seen.claim, seen.file) == (Claim::Bound, File::Started)
        && seen.record.whom == Whom::Present
        && !seen.record.learner
}

fn is_clear(member: &Member, seen: &Seen) -> bool {
    member.role == Role::None
        && (seen.pod, seen.claim, seen.file) == (Pod::None, Claim::None, File::None)
        && seen.record.whom == Whom::Nobody
}

fn stuck(world: &World, decisions: &Decisions<'_>) -> String {
    let picture = Picture::of(world, Age::Old, None);
    let words = decisions.in_words(&picture);
    format!("{world}\n     operator's plan after ten minutes: {words}")
}
