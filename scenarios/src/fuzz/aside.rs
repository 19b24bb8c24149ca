//! Inserts concurrent activities into the steps of a generated scenario, such as a second cluster, a quota, an EtcdUser
//! or restore drills.
//!
//! Invariants: the inserted expectations come after `heal everything`. If no step fits, the scenario is unchanged.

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

/// A concurrent activity that a scenario theme can require.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Aside {
    /// See [`switch_tls`].
    SwitchOfTls,
    /// See [`add_etcd_user`].
    Tenant,
    /// See [`schedule_drills`].
    Drills,
}

/// The probability that a TLS change switches to certificates issued by cert-manager.
const ISSUED: f64 = 0.3;

/// The probabilities that, during faults, the user pauses the cluster, holds restarts for approval, or restarts all
/// members.
const PAUSED: f64 = 0.04;
const HELD: f64 = 0.04;
const RESTARTED: f64 = 0.04;

/// The probability that continuous backup is enabled along with scheduled backups, so that drills replay the write log.
const FOLLOWED: f64 = 0.5;

/// Milliseconds allowed for a restore drill to pass. The kubelet's crash back-off can delay a pod by up to five
/// minutes.
const DRILLED: u64 = 600_000;

/// Picks a random step, other than the first and the last, that satisfies `fits` and contains `heal everything`.
/// Returns the step and the index of that instruction.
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

/// Inserts a change of the client TLS mode into a random step, before its faults are healed.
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
    // Members restart whenever cert-manager issues a certificate or clients pick up its CA, so the cluster is not
    // stable.
    let lasts = |it: &Instruction| matches!(it, Instruction::Expect(Expectation::Stays { .. }));
    for step in steps {
        step.instructions.retain(|it| !lasts(it));
    }
}

/// Occasionally pauses the cluster or holds restarts until a step's faults are healed, or requests a restart of all
/// members.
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

/// Adds a ResourceQuota or LimitRange that rejects new PVCs or pods until a step's faults are healed. Meanwhile the
/// operator must not take down a serving member that it cannot replace.
pub(super) fn make_a_rule(steps: &mut [Step], random: &mut SmallRng) {
    // A restore target cannot be archived while the log archiver pod is rejected.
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

/// Schedules backups during a step's faults and expects two restore drills to pass afterwards. Also adds a user's
/// Service with its own label selector, which must not route clients to the drill cluster.
pub(super) fn schedule_drills(steps: &mut [Step], random: &mut SmallRng) {
    let [Some(every), Some(stored), Some(within)] =
        [120_000, 10_000, DRILLED].map(Span::from_millis)
    else {
        return;
    };
    // Other steps delete the cluster or depend on a specific backup.
    let fits = |step: &Step| is_change(step) && serves(step);
    let Some((step, _)) = change_with_faults(steps, random, fits) else {
        return;
    };
    let mut before = vec![OWN_SERVICE.once(), SCHEDULE.with([Value::Span(every)])];
    if random.random_bool(FOLLOWED) {
        before.push(STORE_WRITES.with([Value::Span(stored)]));
    }
    step.instructions.splice(0..0, before);
    // The second drill checks that the first one cleaned up, and runs with an older backup in the store.
    let passes = Instruction::Expect(Expectation::Drilled { within });
    step.instructions.extend([passes.clone(), passes]);
}

/// Returns the index of the last `wait` before `healed`, which is the latest position for a user request. Without a
/// wait after the request, a stale status would look as if the request were complete.
fn before_the_last_wait(step: &Step, healed: usize) -> Option<usize> {
    step.instructions[..healed]
        .iter()
        .rposition(|it| matches!(it, Instruction::Do(Action::Wait(_))))
}

fn is_change(step: &Step) -> bool {
    step.title.strip_prefix("change ").is_some_and(|number| number.parse::<u32>().is_ok())
}

/// Whether the step expects the cluster to have at least one member.
fn serves(step: &Step) -> bool {
    step.instructions.iter().any(
        |it| matches!(it, Instruction::Expect(Expectation::Members { count, .. }) if *count > 0),
    )
}

/// Creates an EtcdUser during a step's faults. Expects its certificate to be accepted, and to be denied once the
/// EtcdUser is deleted. etcd authentication stays enabled.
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

/// Adds a second EtcdCluster that exists from the first step and is scaled up while the main cluster has faults.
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

/// Inserts an expectation for the second cluster right after `heal everything`, and returns the index of the heal. It
/// comes first because later expectations may require an idle operator.
fn await_beside(step: &mut Step, count: u32) -> Option<usize> {
    let healed = first_heal(step)?;
    let within = Span::from_millis(CONVERGES)?;
    let expected = Instruction::Expect(Expectation::Beside { count, within });
    step.instructions.insert(healed + 1, expected);
    Some(healed)
}
