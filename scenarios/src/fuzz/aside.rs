//! What goes on beside the changes of a made-up story.
//!
//! Owns: lines that are put between those of a step: a second cluster, a rule of the house, a tenant, drills.
//! Always holds: what each expects comes after `heal everything`. Where no step fits, the story stays as it is.
//! Deliberately does not know: what a story is about.

use chaos::Span;
use rand::{Rng, rngs::SmallRng, seq::IndexedRandom};

use super::story::CONVERGES;
use crate::scenario::{
    Action, Expectation, Instruction, Step,
    actions::{
        cluster::{DISABLE_TLS, PREFER_TLS, REQUIRE_TLS},
        data::{NOTE_MOMENT, SCHEDULE, STORE_WRITES},
        meddling::OWN_SERVICE,
        others::{
            ANOTHER_AUTHORITY, CREATE_BESIDE, CREATE_TENANT, DELETE_TENANT, GIVE_UP, ISSUE, MAKE,
            SCALE_BESIDE,
        },
        upkeep::{APPROVE, HOLD, PAUSE, RESTART_ALL, RESUME},
    },
    own,
    slot::Value,
};

/// One that a theme is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aside {
    /// See [`switch_tls`].
    SwitchOfTls,
    /// See [`admit_tenant`].
    Tenant,
    /// See [`schedule_drills`].
    Drills,
}

/// How often the user has cert-manager sign when he switches TLS.
const ISSUED: f64 = 0.3;

/// How often the user pauses the cluster for a moment while things go wrong, and how often restarts wait for his approval
/// as shortly, or he has all members restarted.
const PAUSED: f64 = 0.04;
const HELD: f64 = 0.04;
const RESTARTED: f64 = 0.04;

/// How often every write is stored beside scheduled backups, so that drills go through the log.
const FOLLOWED: f64 = 0.5;

/// Milliseconds until a drill has passed: the kubelet lets a pod that has failed a few times wait for up to five minutes.
const DRILLED: u64 = 600_000;

/// One of the steps between the first and the last in which things go wrong until all is healed, and where that
/// is.
fn change_with_faults<'a>(
    steps: &'a mut [Step],
    random: &mut SmallRng,
    fits: impl Fn(&Step) -> bool,
) -> Option<(&'a mut Step, usize)> {
    let [_, changes @ .., _] = steps else {
        return None;
    };
    let fitting = changes.iter_mut().filter_map(|step| {
        let healed = first_heal(step)?;
        fits(step).then_some((step, healed))
    });
    let mut fitting: Vec<_> = fitting.collect();
    let chosen = (!fitting.is_empty()).then(|| random.random_range(0..fitting.len()))?;
    Some(fitting.swap_remove(chosen))
}

fn first_heal(step: &Step) -> Option<usize> {
    step.instructions.iter().position(|it| *it == Instruction::Do(Action::Heal))
}

/// The user changes how clients connect, some time before all is to be well.
pub(super) fn switch_tls(steps: &mut [Step], has_tls: bool, random: &mut SmallRng) {
    let other = if has_tls { &DISABLE_TLS } else { &REQUIRE_TLS };
    let mode = [other, &PREFER_TLS].choose(random).copied();
    let chosen = change_with_faults(steps, random, |_| true);
    let Some(((step, healed), mode)) = chosen.zip(mode) else {
        return;
    };
    let Some(before) = before_the_last_wait(step, healed) else {
        return;
    };
    let at = random.random_range(0..=before);
    if !random.random_bool(ISSUED) {
        return step.instructions.insert(at, mode.once());
    }
    if random.random_bool(0.5) {
        let later = random.random_range(at..=before);
        step.instructions.insert(later, ANOTHER_AUTHORITY.once());
    }
    step.instructions.insert(at, ISSUE.once());
    // From then on members restart whenever he signs, and as clients come to trust him.
    let lasts = |it: &Instruction| matches!(it, Instruction::Expect(Expectation::Stays { .. }));
    for step in steps {
        step.instructions.retain(|it| !lasts(it));
    }
}

/// The user keeps the operator from the cluster while things go wrong, and lets it go on before all is to be well.
pub(super) fn keep_hands_off(steps: &mut [Step], random: &mut SmallRng) {
    let (first, last) = match random.random::<f64>() {
        it if it < PAUSED => (&PAUSE, Some(&RESUME)),
        it if it < PAUSED + HELD => (&HOLD, Some(&APPROVE)),
        it if it < PAUSED + HELD + RESTARTED => (&RESTART_ALL, None),
        _ => return,
    };
    let Some((step, healed)) = change_with_faults(steps, random, is_change) else {
        return;
    };
    let at = random.random_range(0..=before_the_last_wait(step, healed).unwrap_or(0));
    step.instructions.splice(healed..healed, last.map(|it| it.once()));
    step.instructions.insert(at, first.once());
}

/// An administrator limits what may be made while things go wrong. Until he takes that back, Kubernetes refuses
/// new pods or new volumes, and nobody who serves may be given up for one.
pub(super) fn make_a_rule(steps: &mut [Step], random: &mut SmallRng) {
    // No moment is stored while the pod for that is refused.
    let fits = |step: &Step| !step.instructions.contains(&NOTE_MOMENT.once());
    let Some((step, healed)) = change_with_faults(steps, random, fits) else {
        return;
    };
    let kind =
        if random.random_bool(0.5) { own::Kind::ResourceQuota } else { own::Kind::LimitRange };
    let rule = [Value::Kind(kind), Value::Text("of-the-house".to_owned())];
    let at = random.random_range(0..=healed);
    step.instructions.insert(healed, GIVE_UP.with(rule.clone()));
    step.instructions.insert(at, MAKE.with(rule));
}

/// The cluster is backed up on schedule while things go wrong, and each backup restored and compared once all is well.
/// Clients that come by a label must not get there.
pub(super) fn schedule_drills(steps: &mut [Step], random: &mut SmallRng) {
    let [Some(every), Some(stored), Some(within)] =
        [120_000, 10_000, DRILLED].map(Span::from_millis)
    else {
        return;
    };
    // Other steps take the cluster away, or have a backup of their own in mind.
    let fits = |step: &Step| is_change(step) && serves(step);
    let Some((step, _)) = change_with_faults(steps, random, fits) else {
        return;
    };
    let mut before = vec![OWN_SERVICE.once(), SCHEDULE.with([Value::Span(every)])];
    if random.random_bool(FOLLOWED) {
        before.push(STORE_WRITES.with([Value::Span(stored)]));
    }
    step.instructions.splice(0..0, before);
    // The second needs the first to have cleaned up, and has a backup before its own to begin with.
    let passes = Instruction::Expect(Expectation::Drilled { within });
    step.instructions.extend([passes.clone(), passes]);
}

/// The last place for a wish in a step. A status that has not heard of it yet would be taken for the end of it, so
/// everybody waits for a while afterwards.
fn before_the_last_wait(step: &Step, healed: usize) -> Option<usize> {
    step.instructions[..healed]
        .iter()
        .rposition(|it| matches!(it, Instruction::Do(Action::Wait(_))))
}

fn is_change(step: &Step) -> bool {
    step.title.strip_prefix("change ").is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Nobody is served by a cluster that is stopped.
fn serves(step: &Step) -> bool {
    step.instructions.iter().any(
        |it| matches!(it, Instruction::Expect(Expectation::Members { count, .. }) if *count > 0),
    )
}

/// An application gets a certificate while things go wrong, and reaches nothing with it once its EtcdUser is deleted.
/// etcd goes on asking everybody who he is.
pub(super) fn admit_tenant(steps: &mut [Step], random: &mut SmallRng) {
    let Some(within) = Span::from_millis(CONVERGES) else {
        return;
    };
    let Some((step, healed)) = change_with_faults(steps, random, serves) else {
        return;
    };
    let expect = |admitted| Instruction::Expect(Expectation::Tenant { admitted, within });
    let after = [expect(true), DELETE_TENANT.once(), expect(false)];
    step.instructions.splice(healed + 1..=healed, after);
    let at = random.random_range(0..=healed);
    step.instructions.insert(at, CREATE_TENANT.once());
}

/// A second cluster that is there from the beginning and wants something while things go wrong with
/// the first.
pub(super) fn put_beside(steps: &mut [Step], random: &mut SmallRng) {
    let [create, _, .., _] = steps else {
        return;
    };
    await_beside(create, 1);
    create.instructions.insert(0, CREATE_BESIDE.with([Value::Number(1)]));
    let Some((change, _)) = change_with_faults(steps, random, |_| true) else {
        return;
    };
    let Some(healed) = await_beside(change, 2) else {
        return;
    };
    let at = random.random_range(0..=healed);
    change.instructions.insert(at, SCALE_BESIDE.with([Value::Number(2)]));
}

/// Waits for the second cluster once everything is healed, and tells where that is. An operator that
/// still works for it is not at rest, as the first may expect it.
fn await_beside(step: &mut Step, count: u32) -> Option<usize> {
    let healed = first_heal(step)?;
    let within = Span::from_millis(CONVERGES)?;
    let expected = Instruction::Expect(Expectation::Beside { count, within });
    step.instructions.insert(healed + 1, expected);
    Some(healed)
}
