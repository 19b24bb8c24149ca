//! Adds background activity to a generated scenario, such as a second cluster, a ResourceQuota, an EtcdUser or
//! scheduled restore tests.
//!
//! Each activity is inserted into existing steps, or skipped if no step suits it. Its outcome is checked only after the
//! step's faults are healed.

use chaos::Span;
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};

use super::generator::{CONVERGE_TIMEOUT_MS, remove_stable_size_expectations};
use crate::scenario::{
    Action, Expectation, Instruction, Step,
    UserObjectKind::{LimitRange, ResourceQuota},
    actions::{
        cluster::{DISABLE_TLS, PREFER_TLS, REQUIRE_TLS},
        data::{ENABLE_CONTINUOUS_BACKUP, RECORD_RESTORE_TARGET, SCHEDULE_BACKUPS},
        external::{
            CREATE_ETCD_USER, CREATE_SECOND_CLUSTER, CREATE_UNMANAGED_OBJECT, DELETE_ETCD_USER,
            DELETE_UNMANAGED_OBJECT, REPLACE_ISSUER_CA, SCALE_SECOND_CLUSTER,
            USE_CERT_MANAGER_ISSUER,
        },
        maintenance::{APPROVE_RESTARTS, PAUSE, REQUIRE_RESTART_APPROVAL, RESTART_ALL, RESUME},
        manual_changes::CREATE_USER_SERVICE,
    },
    slot::SlotValue,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SideActivity {
    SwitchOfTls,
    Tenant,
    Drills,
}

const SWITCH_TO_CERT_MANAGER_PROBABILITY: f64 = 0.3;

/// The probability that the user pauses reconciliation while faults are active.
const PAUSE_RECONCILIATION_PROBABILITY: f64 = 0.04;
const REQUIRE_RESTART_APPROVAL_PROBABILITY: f64 = 0.04;
const RESTART_ALL_MEMBERS_PROBABILITY: f64 = 0.04;

/// The probability that a scenario with scheduled backups also enables continuous backup. In that case, the operator's
/// restore tests replay the archived writes on top of the snapshot.
const CONTINUOUS_BACKUP_PROBABILITY: f64 = 0.5;

/// Milliseconds allowed for a restore test to pass. The timeout is long because CrashLoopBackOff can delay a pod by up
/// to five minutes.
const RESTORE_TEST_TIMEOUT_MS: u64 = 600_000;

/// Picks a random step that satisfies `is_eligible` and has a `heal everything` instruction, which ends the step's
/// faults. The first and last steps are never picked. Returns the step and the index of that instruction.
fn pick_step_and_heal_index<'a>(
    steps: &'a mut [Step],
    random: &mut SmallRng,
    is_eligible: impl Fn(&Step) -> bool,
) -> Option<(&'a mut Step, usize)> {
    let [_, changes @ .., _] = steps else { return None };
    let fitting = changes.iter_mut().filter_map(|step| {
        let healed = index_of_first_heal_instruction(step)?;
        is_eligible(step).then_some((step, healed))
    });
    let mut fitting: Vec<_> = fitting.collect();
    let chosen = (!fitting.is_empty()).then(|| random.random_range(0..fitting.len()))?;
    Some(fitting.swap_remove(chosen))
}

fn index_of_first_heal_instruction(step: &Step) -> Option<usize> {
    step.instructions.iter().position(|it| *it == Instruction::Do(Action::Heal))
}

/// Inserts a change of the client TLS mode into a random step, before its faults are healed.
pub(super) fn add_tls_mode_change(steps: &mut [Step], has_tls: bool, random: &mut SmallRng) {
    let other = if has_tls { &DISABLE_TLS } else { &REQUIRE_TLS };
    let mode = [other, &PREFER_TLS].choose(random).copied();
    let chosen = pick_step_and_heal_index(steps, random, |_| true);
    let Some(((step, healed), mode)) = chosen.zip(mode) else { return };
    let Some(before) = index_of_last_wait_before_heal(step, healed) else { return };
    let at = random.random_range(0..=before);
    if !random.random_bool(SWITCH_TO_CERT_MANAGER_PROBABILITY) {
        return step.instructions.insert(at, mode.to_instruction());
    }
    if random.random_bool(0.5) {
        let later = random.random_range(at..=before);
        step.instructions.insert(later, REPLACE_ISSUER_CA.to_instruction());
    }
    step.instructions.insert(at, USE_CERT_MANAGER_ISSUER.to_instruction());
    // Members restart whenever cert-manager issues a certificate or clients pick up its CA, so the cluster is not
    // stable.
    remove_stable_size_expectations(steps);
}

/// Occasionally makes the user do one of three things in a random step: pause the cluster, require approval for
/// restarts, or restart all members. The user resumes or approves just before the step's faults are healed.
pub(super) fn maybe_add_pause_or_restart_actions(steps: &mut [Step], random: &mut SmallRng) {
    let pause_or_hold = PAUSE_RECONCILIATION_PROBABILITY + REQUIRE_RESTART_APPROVAL_PROBABILITY;
    let (first, last) = match random.random::<f64>() {
        it if it < PAUSE_RECONCILIATION_PROBABILITY => (&PAUSE, Some(&RESUME)),
        it if it < pause_or_hold => (&REQUIRE_RESTART_APPROVAL, Some(&APPROVE_RESTARTS)),
        it if it < pause_or_hold + RESTART_ALL_MEMBERS_PROBABILITY => (&RESTART_ALL, None),
        _ => return,
    };
    let chosen = pick_step_and_heal_index(steps, random, is_titled_change_with_number);
    let Some((step, healed)) = chosen else { return };
    let at = random.random_range(0..=index_of_last_wait_before_heal(step, healed).unwrap_or(0));
    step.instructions.splice(healed..healed, last.map(|it| it.to_instruction()));
    step.instructions.insert(at, first.to_instruction());
    // `Ready` stays True during requested restarts, so the scenario cannot wait for the last one.
    let restart = RESTART_ALL.to_instruction();
    if let Some(start) = steps.iter().position(|it| it.instructions.contains(&restart)) {
        remove_stable_size_expectations(&mut steps[start..]);
    }
}

/// Makes a random step create a ResourceQuota or LimitRange, which blocks new pods or PVCs until the step's faults end.
/// This tests that the operator does not take down a working member that it cannot replace.
pub(super) fn add_quota_or_limit_range(steps: &mut [Step], random: &mut SmallRng) {
    // A restore target cannot be archived while the log archiver pod is rejected.
    let fits = |step: &Step| !step.instructions.contains(&RECORD_RESTORE_TARGET.to_instruction());
    let Some((step, healed)) = pick_step_and_heal_index(steps, random, fits) else { return };
    let kind = if random.random_bool(0.5) { ResourceQuota } else { LimitRange };
    let rule = [SlotValue::Kind(kind), SlotValue::Text("of-the-house".to_owned())];
    let at = random.random_range(0..=healed);
    step.instructions
        .insert(healed, DELETE_UNMANAGED_OBJECT.to_instruction_with_args(rule.clone()));
    step.instructions.insert(at, CREATE_UNMANAGED_OBJECT.to_instruction_with_args(rule));
}

/// Turns on scheduled backups in a random step with faults, then expects two restore tests to pass. Each test restores
/// a backup into a temporary cluster. Also adds a user-defined Service, which must not route clients to that cluster.
pub(super) fn add_scheduled_restore_tests(steps: &mut [Step], random: &mut SmallRng) {
    let spans = [120_000, 10_000, RESTORE_TEST_TIMEOUT_MS].map(Span::from_millis);
    let [Some(every), Some(stored), Some(within)] = spans else { return };
    // Other steps delete the cluster or depend on a specific backup.
    let fits = |step: &Step| is_titled_change_with_number(step) && expects_running_members(step);
    let Some((step, _)) = pick_step_and_heal_index(steps, random, fits) else { return };
    let schedule = SCHEDULE_BACKUPS.with_duration(every);
    let mut before = vec![CREATE_USER_SERVICE.to_instruction(), schedule];
    if random.random_bool(CONTINUOUS_BACKUP_PROBABILITY) {
        before.push(ENABLE_CONTINUOUS_BACKUP.with_duration(stored));
    }
    step.instructions.splice(0..0, before);
    // The second drill checks that the first one cleaned up, and runs with an older backup in the store.
    let passes = Instruction::Expect(Expectation::Drilled { within });
    step.instructions.extend([passes.clone(), passes]);
}

/// Returns the index of the step's last `wait` before its `heal everything` instruction, which is at `heal_index`.
///
/// Callers insert a user action before this wait, so that the operator has time to report the action's effect before
/// the scenario checks the cluster's status.
fn index_of_last_wait_before_heal(step: &Step, heal_index: usize) -> Option<usize> {
    let before_heal = &step.instructions[..heal_index];
    before_heal.iter().rposition(|it| matches!(it, Instruction::Do(Action::Wait(_))))
}

fn is_titled_change_with_number(step: &Step) -> bool {
    step.title.strip_prefix("change ").is_some_and(|number| number.parse::<u32>().is_ok())
}

fn expects_running_members(step: &Step) -> bool {
    let mut lines = step.instructions.iter();
    lines.any(|it| matches!(it, Instruction::Expect(Expectation::Members { count: 1.., .. })))
}

/// Adds an EtcdUser test to a randomly chosen step that injects faults. The step creates an EtcdUser and, once the
/// faults are healed, expects etcd to accept the user's certificate. It then deletes the EtcdUser and expects etcd to
/// deny the certificate. etcd authentication stays enabled afterwards.
pub(super) fn add_etcd_user(steps: &mut [Step], random: &mut SmallRng) {
    let Some(within) = Span::from_millis(CONVERGE_TIMEOUT_MS) else { return };
    let chosen = pick_step_and_heal_index(steps, random, expects_running_members);
    let Some((step, healed)) = chosen else { return };
    let expect = |admitted| Instruction::Expect(Expectation::Tenant { admitted, within });
    let after = [expect(true), DELETE_ETCD_USER.to_instruction(), expect(false)];
    step.instructions.splice(healed + 1..=healed, after);
    let at = random.random_range(0..=healed);
    step.instructions.insert(at, CREATE_ETCD_USER.to_instruction());
}

/// Adds a second EtcdCluster that exists from the first step and is scaled up while the main cluster has faults.
pub(super) fn add_second_cluster(steps: &mut [Step], random: &mut SmallRng) {
    let [create, _, .., _] = steps else { return };
    expect_second_cluster_size_after_heal(create, 1);
    create.instructions.insert(0, CREATE_SECOND_CLUSTER.with_number(1));
    let Some((change, _)) = pick_step_and_heal_index(steps, random, |_| true) else { return };
    let Some(healed) = expect_second_cluster_size_after_heal(change, 2) else { return };
    let at = random.random_range(0..=healed);
    change.instructions.insert(at, SCALE_SECOND_CLUSTER.with_number(2));
}

/// Inserts an expectation that the second cluster has `member_count` members, right after the step's first `heal
/// everything` instruction. Returns that instruction's index. If the step has no such instruction, inserts nothing and
/// returns `None`.
fn expect_second_cluster_size_after_heal(step: &mut Step, member_count: u32) -> Option<usize> {
    let healed = index_of_first_heal_instruction(step)?;
    let within = Span::from_millis(CONVERGE_TIMEOUT_MS)?;
    let expected = Instruction::Expect(Expectation::Beside { count: member_count, within });
    // This goes first, because later expectations may need the operator to be done with the second cluster.
    step.instructions.insert(healed + 1, expected);
    Some(healed)
}
