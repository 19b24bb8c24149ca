//! Generates scenario steps one at a time: create the cluster, change it under faults, heal, and expect convergence.
//!
//! Invariants: each step continues from the state that the previous one left, and a correct operator passes it (see
//! [`fairness`](super::fairness)).

mod disasters;
mod edits;
mod maintenance;
mod migration;
mod triggers;

use std::time::Duration;

use chaos::{
    Span,
    faults::{Fault, FaultLocation, RUN_OTHER_OPERATOR_VERSION, ScheduledFault},
    targeting::{FaultTarget, FaultTrigger},
};
use rand::{RngExt, rngs::SmallRng};
use simulator::{determinism::Seed, kubernetes::control_plane::VolumeTopology};

pub(super) use self::migration::randomize_join_settings;
use self::triggers::{FAULT_WITH_UNLIKELY_TRIGGER_PROBABILITY, ResizeDirection};
use super::swarm::FaultGenerator;
use crate::scenario::{
    Action, Cluster, Condition, EtcdVersion, Expectation, Instruction, Step,
    actions::{
        cluster::{CREATE, DELETE, SCALE},
        data::FILL_DATABASE,
    },
    state::ScenarioState,
};

/// Milliseconds allowed for the cluster to reach its desired state after all faults are healed.
pub(super) const CONVERGE_TIMEOUT_MS: u64 = 300_000;
/// Milliseconds for which a converged cluster must stay unchanged.
const REQUIRED_STABLE_PERIOD_MS: u64 = 20_000;
/// Milliseconds that the operator gets to replace a status from another operator version. That version may report
/// `Ready` for pods that this one must restart.
const STATUS_TAKEOVER_DELAY_MS: u64 = 15_000;

/// The largest volume size in generated scenarios, in GiB. It must be small enough that copying a full volume takes
/// less than [`CONVERGE_TIMEOUT_MS`].
const MAX_VOLUME_GIB: u32 = 5;

/// The etcd versions that generated scenarios upgrade to, in order. etcd supports an upgrade to 3.6 only from a recent
/// 3.5 patch release, so such a release comes first.
pub(crate) const UPGRADE_TARGET_VERSIONS: [EtcdVersion; 2] =
    [EtcdVersion { major: 3, minor: 5, patch: 26 }, EtcdVersion { major: 3, minor: 6, patch: 17 }];

/// Generates random scenario steps, and tracks the cluster state that they lead to.
pub(crate) struct ScenarioGenerator {
    /// Whether the current step adds or removes members. Some faults can trigger only during such a change.
    resizes: ResizeDirection,
    random: SmallRng,
    swarm: FaultGenerator,
    /// The desired state after the instructions generated so far.
    state: ScenarioState,
    /// Whether all members are known to run the etcd version in the spec.
    ///
    /// The generator adds another upgrade only if this is true. Otherwise a member could skip a release, which etcd
    /// forbids even for a stopped cluster.
    runs_version: bool,
    /// The etcd versions that the cluster may be upgraded to, the oldest first.
    upgrades: Vec<EtcdVersion>,
    volumes_grow: bool,
    pub(super) volumes: VolumeTopology,
    /// The minimum size that the cluster is scaled to.
    pub(super) fewest: u32,
    /// Whether a node has been removed permanently.
    node_gone: bool,
    /// Whether the database is filled with a large amount of data right after creation.
    pub(super) fills: bool,
    /// Whether the scenario may fill the database up to its quota.
    pub(super) fills_up: bool,
    /// Whether this scenario includes a step that destroys the data of a majority of the members at once.
    pub(super) loses_quorum: bool,
    /// Whether the scenario may restore the cluster in place.
    pub(super) goes_back: bool,
    /// Whether the cluster has already migrated from external etcd members.
    has_moved: bool,
    /// Whether the spec is the user's, so that no step may edit it.
    keeps_spec: bool,
}

impl ScenarioGenerator {
    /// Creates a generator whose first step will create `cluster`. `swarm` supplies the random faults.
    #[must_use]
    pub(crate) fn new(random: SmallRng, swarm: FaultGenerator, cluster: &Cluster) -> Self {
        let mut state = ScenarioState::new(cluster, false, &[]);
        // Every generated step assumes that the cluster exists or is being created.
        let _ = state.apply_instruction(&CREATE.to_instruction());
        Self {
            resizes: ResizeDirection::default(),
            random,
            swarm,
            state,
            runs_version: true,
            upgrades: UPGRADE_TARGET_VERSIONS.to_vec(),
            volumes_grow: true,
            volumes: VolumeTopology::default(),
            fewest: 0,
            node_gone: false,
            fills: false,
            fills_up: false,
            loses_quorum: false,
            goes_back: false,
            has_moved: false,
            keeps_spec: cluster.spec.is_some(),
        }
    }

    #[must_use]
    pub(crate) fn without_volume_expansion(self) -> Self {
        Self { volumes_grow: false, ..self }
    }

    /// Restricts upgrades to these versions, which must be sorted oldest first.
    #[must_use]
    pub(crate) fn with_upgrades_to(self, upgrades: Vec<EtcdVersion>) -> Self {
        Self { upgrades, ..self }
    }

    /// Picks a new random subset of `kinds`. Steps generated from now on inject only faults from that subset.
    pub(crate) fn pick_new_subset_of_fault_kinds(&mut self, kinds: &[Fault]) {
        self.swarm = FaultGenerator::new(Seed(self.random.random()), kinds);
    }

    /// Returns the desired number of members after the steps generated so far.
    #[must_use]
    pub(crate) fn desired_size(&self) -> u32 {
        self.state.size.unwrap_or_default()
    }

    /// Appends a user action to `instructions` and applies it to the tracked state.
    fn push_action(&mut self, instructions: &mut Vec<Instruction>, action: Instruction) {
        // Callers pass only valid actions; an invalid one would make the scenario fail to parse.
        let _ = self.state.apply_instruction(&action);
        instructions.push(action);
    }

    pub(super) fn creation_step(&mut self) -> Step {
        let count = self.random.random_range(0..=2);
        let mut instructions = self.pick_random_faults(count, Duration::from_secs(8), false, false);
        instructions.push(CREATE.to_instruction());
        self.push_convergence_checks(&mut instructions, count > 0);
        if self.fills && self.desired_size() > 0 {
            let mebibytes = self.random.random_range(1..=10) * 200;
            instructions.push(FILL_DATABASE.with_number(mebibytes));
        }
        Step { title: "create".to_owned(), instructions }
    }

    /// Generates a step that scales or edits the cluster under faults, heals them, and expects convergence.
    pub(crate) fn random_change_step(&mut self, step_number: u32) -> Step {
        const FAULTS_ONLY: i32 = 9;
        let before = self.desired_size();
        let mut edits = Vec::new();
        let what = if self.keeps_spec { FAULTS_ONLY } else { self.random.random_range(0..10) };
        if what < 7 {
            self.push_random_size_change(&mut edits);
            if self.random.random_bool(0.3) {
                self.push_short_wait(&mut edits);
                self.push_random_size_change(&mut edits);
            }
        }
        if (6..9).contains(&what) {
            self.push_random_edit(&mut edits);
        }
        let sizes = edits.iter().filter_map(|edit| Some(edit.action_of(&SCALE)?.number_arg()));
        let least = sizes.clone().chain([before]).min().unwrap_or(0);
        self.resizes =
            ResizeDirection { grows: sizes.max() > Some(before), shrinks: least < before };
        let count = self.random.random_range(1..=4);
        let mut instructions =
            self.pick_random_faults(count, Duration::from_secs(20), true, least >= 3);
        self.resizes = ResizeDirection::default();
        instructions.extend(edits);
        self.push_convergence_checks(&mut instructions, true);
        Step { title: format!("change {step_number}"), instructions }
    }

    pub(super) fn can_restore_in_place(&self) -> bool {
        self.goes_back && self.can_add_restore_step()
    }

    /// Whether a generated step may fill the database to its quota. Recovering from that takes a defragmentation. The
    /// operator defragments only etcd 3.5.23 or later, because older releases can corrupt their data in the process.
    pub(super) fn can_fill_database(&self) -> bool {
        let release = |it: EtcdVersion| (it.major, it.minor, it.patch);
        self.fills_up
            && self.desired_size() > 0
            && self.runs_version
            && release(self.state.version) >= (3, 5, 23)
    }

    fn can_expand_volumes(&self) -> bool {
        self.volumes_grow && self.state.volume < MAX_VOLUME_GIB
    }

    pub(super) fn can_add_restore_step(&self) -> bool {
        let has_data = self.desired_size() > 0 && !self.node_gone;
        // A nearly full volume has no room for the restored copy.
        has_data && !self.fills && !self.fills_up && self.volumes == VolumeTopology::Everywhere
    }

    pub(super) fn has_point_in_time_restore_setup_begun(&self) -> bool {
        self.state.moment.is_some()
    }

    pub(super) fn generate_final_step(&mut self) -> Step {
        let mut instructions = Vec::new();
        if self.desired_size() > 0 && !self.loses_quorum {
            instructions.push(Instruction::Expect(Expectation::WritesReadable));
        }
        // A quorum recovery retains the PVCs of the other members, even after the cluster is deleted.
        if self.random.random_bool(0.3) && !self.loses_quorum && !self.has_moved {
            let faults = self.pick_random_faults(1, Duration::from_secs(3), false, false);
            let has_faults = !faults.is_empty();
            instructions.extend(faults);
            self.push_action(&mut instructions, DELETE.to_instruction());
            if has_faults {
                instructions.extend(wait_instruction(10_000));
                push_heal(&mut instructions);
            }
            instructions.extend(expect_in_time(|within| Expectation::NothingLeft { within }));
        }
        if instructions.is_empty() {
            instructions.extend(wait_instruction(1_000));
        }
        Step { title: "end".to_owned(), instructions }
    }

    /// Returns `false` if `fault` destroys a node and the cluster could not recover from that.
    fn is_node_loss_survivable(&self, fault: &Fault) -> bool {
        match (destroys_node(fault), fault.duration()) {
            // The node is lost for good. Only one node may be, and its volumes must be mountable on every other node.
            (true, None) => self.volumes == VolumeTopology::Everywhere && !self.node_gone,
            // A replacement node joins later.
            (true, Some(_)) => self.volumes != VolumeTopology::Node,
            (false, _) => true,
        }
    }

    /// Picks up to `count` random faults, each delayed by at most `max_delay`. `may_target_members` allows faults that
    /// hit a member. `may_lose_data` allows at most one fault that destroys data.
    fn pick_random_faults(
        &mut self,
        count: usize,
        max_delay: Duration,
        may_target_members: bool,
        mut may_lose_data: bool,
    ) -> Vec<Instruction> {
        let mut faults = Vec::new();
        for _ in 0..count * 8 {
            let Some(scheduled) = self.swarm.pick_random_scheduled_fault(max_delay) else { break };
            if scheduled.fault.target().is_some() && !may_target_members
                || !self.is_node_loss_survivable(&scheduled.fault)
            {
                continue;
            }
            if !self.resizes.will_trigger_fault(&scheduled)
                && !self.swarm.random_bool(FAULT_WITH_UNLIKELY_TRIGGER_PROBABILITY)
            {
                continue;
            }
            if scheduled.fault.definition().destroys_data && !std::mem::take(&mut may_lose_data) {
                continue;
            }
            self.node_gone |=
                destroys_node(&scheduled.fault) && scheduled.fault.duration().is_none();
            faults.push(Instruction::Do(Action::InjectFault(scheduled)));
            if faults.len() == count {
                break;
            }
        }
        faults
    }

    /// Returns an instruction that injects fault `kind` into member `ordinal`, to last until the next `heal
    /// everything`. Returns `None` if `kind` is disabled.
    fn lasting_member_fault(&self, kind: &str, ordinal: u32) -> Option<Instruction> {
        let fault =
            self.swarm.find_allowed_fault_kind(kind)?.with_target(FaultTarget::Ordinal(ordinal));
        let fault = fault.with_duration(Span::from_millis(1_200_000)?);
        // Delayed by 1 ms, because an immediate fault fails the run if the member's pod is missing.
        let trigger = FaultTrigger::In(Span::from_millis(1)?);
        Some(Instruction::Do(Action::InjectFault(ScheduledFault { trigger, fault })))
    }

    fn push_convergence_checks(&mut self, instructions: &mut Vec<Instruction>, has_faults: bool) {
        if has_faults {
            let time = self.random.random_range(3..=25);
            instructions.extend(wait_instruction(time * 1_000));
            push_heal(instructions);
        }
        let count = self.desired_size();
        // The stability check is slow, so only some steps include it.
        let stays = self.random.random_bool(0.4);
        if stays {
            if instructions.iter().any(runs_other_operator_version) {
                instructions.extend(wait_instruction(STATUS_TAKEOVER_DELAY_MS));
            }
            // A repair may be delayed, because etcd rejects new members for a few seconds after a restart.
            instructions.extend(condition_expectation(Condition::Ready));
        }
        self.runs_version |= count > 0;
        instructions.extend(expect_in_time(|within| Expectation::Members { count, within }));
        if let Some(lasting) = Span::from_millis(REQUIRED_STABLE_PERIOD_MS).filter(|_| stays) {
            instructions.push(Instruction::Expect(Expectation::Stays { count, lasting }));
        }
    }
}

fn runs_other_operator_version(instruction: &Instruction) -> bool {
    let Instruction::Do(Action::InjectFault(scheduled)) = instruction else { return false };
    *scheduled.fault.definition() == RUN_OTHER_OPERATOR_VERSION
}

/// Removes every `expect N members for ...` line from `steps`. Such a line fails when a member restarts.
pub(super) fn remove_stable_size_expectations(steps: &mut [Step]) {
    for step in steps {
        step.instructions
            .retain(|it| !matches!(it, Instruction::Expect(Expectation::Stays { .. })));
    }
}

fn expect_in_time(expectation: impl FnOnce(Span) -> Expectation) -> Option<Instruction> {
    Span::from_millis(CONVERGE_TIMEOUT_MS).map(expectation).map(Instruction::Expect)
}

fn condition_expectation(kind: Condition) -> Option<Instruction> {
    expect_in_time(|within| Expectation::Condition { kind, holds: true, within })
}

/// Appends a `heal everything` instruction. If delayed faults have yet to fire, first appends a wait for them, because
/// healing would cancel them.
fn push_heal(instructions: &mut Vec<Instruction>) {
    let heal = Instruction::Do(Action::Heal);
    let healed = instructions.iter().rposition(|it| *it == heal).map_or(0, |last| last + 1);
    let mut left = Duration::ZERO;
    for instruction in &instructions[healed..] {
        match instruction {
            Instruction::Do(Action::Wait(span)) => left = left.saturating_sub(span.duration()),
            Instruction::Do(Action::InjectFault(scheduled)) => {
                if let FaultTrigger::In(span) = scheduled.trigger {
                    left = left.max(span.duration());
                }
            }
            _ => {}
        }
    }
    if !left.is_zero() {
        instructions.extend(wait_instruction(left.as_secs() * 1_000 + 2_000));
    }
    instructions.push(heal);
}

fn destroys_node(fault: &Fault) -> bool {
    fault.definition().place == FaultLocation::Node && fault.definition().destroys_data
}

fn wait_instruction(millis: u64) -> Option<Instruction> {
    Span::from_millis(millis).map(Action::Wait).map(Instruction::Do)
}
