//! Generates *unscripted* scenarios: random, overlapping sequences of spec edits, annotations, faults and waits.
//!
//! Each seed uses only a random subset of the [inputs](crate::inputs) and operations, so that the chosen ones often
//! interact (Groce et al., "Swarm Testing", ISSTA 2012). The generator does not predict what should happen. Instead,
//! generic checks ([oracles](crate::checks::oracles)) judge the run.

mod ending;
mod episode;
mod fairness;
mod operations;
mod prefix;
mod routine;
mod scarcity;
mod spec;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use chaos::{faults::Fault, targeting::FaultDamageKind};
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use simulator::{determinism::Seed, kubernetes::control_plane::VolumeTopology};

use self::{ending::Ending, spec::SpecGenerator};
pub(super) use self::{
    episode::{generate_episode, generate_overlapping_faults},
    fairness::check_scenario_is_feasible,
};
use super::{
    generate,
    neighbours::maybe_add_other_tenant_clusters,
    swarm::{FaultGenerator, environment},
};
use crate::{
    inputs::{INPUT_TABLE, ScenarioOpeningLines},
    scenario::{
        Action, Cluster, Expectation, Instruction, KubernetesSetup, Scenario, ScenarioOptions,
        Span, Step, Traffic,
        actions::clients::{COMPACT_PERIODICALLY, PIN_CLIENTS, WATCH_EVERY_MEMBER},
        parse::parse_instruction,
        state::ScenarioState,
    },
};

/// The probability that a scenario is limited to a few kinds of operation and one or two spec fields.
///
/// Some cluster states arise only when two particular operations run back to back. The fewer kinds there are, the less
/// likely it is that a third operation comes in between.
const FEW_OPERATION_KINDS_PROBABILITY: f64 = 0.5;

/// The probability that a scenario is a [`routine`] one.
const ROUTINE_PROBABILITY: f64 = 0.4;

/// The probability of zonal volumes in place of the drawn topology. They are the rule in a cloud.
const EXTRA_ZONES_PROBABILITY: f64 = 0.2;

/// The probability of each action that adds or pins clients.
const CLIENT_ACTION_PROBABILITY: f64 = 0.15;

/// Generates the unscripted scenario for `seed`, using only faults of the given `kinds`.
#[must_use]
pub(crate) fn generate_unscripted_scenario(seed: u64, kinds: &[Fault]) -> Scenario {
    let seed = Seed(seed).derive("unscripted");
    let is_routine = seed.stream("routine").random_bool(ROUTINE_PROBABILITY);
    let (mut generator, mut surroundings) = if is_routine {
        UnscriptedGenerator::for_routine(seed, kinds)
    } else {
        let mut surroundings = random_surroundings(seed);
        (UnscriptedGenerator::new(seed, kinds, &mut surroundings), surroundings)
    };
    let push_operations = match is_routine {
        true => UnscriptedGenerator::push_routine_tasks,
        false => UnscriptedGenerator::push_random_operations,
    };
    let mut steps = vec![
        generator.build_step("create", UnscriptedGenerator::push_cluster_creation_phase),
        generator.build_step("overlapping operations", push_operations),
        generator.build_step("heal and recover", UnscriptedGenerator::push_recovery_phase),
    ];
    steps[0].instructions.extend(random_client_actions(&mut seed.stream("clients")));
    steps.push(generator.build_step("converge", UnscriptedGenerator::append_convergence_steps));
    // The external members have no probes.
    surroundings.environment.requires_probes &= !generator.spec.has_field("bootstrap.join");
    let scenario = Scenario {
        story: Vec::new(),
        run_as: ScenarioOptions::default(),
        cluster: generator.cluster,
        traffic: Some(Traffic { puts: 1, reads: 1, keys: 4 }),
        surroundings,
        unscripted: true,
        invariants: Vec::new(),
        steps,
        finally: vec![Expectation::NoViolation],
    };
    maybe_add_other_tenant_clusters(scenario, seed)
}

fn random_surroundings(seed: Seed) -> KubernetesSetup {
    let environment = environment::random_environment(seed);
    let mut surroundings =
        KubernetesSetup { environment, ..generate::random_kubernetes_setup(seed, false) };
    if seed.stream("zones").random_bool(EXTRA_ZONES_PROBABILITY) {
        surroundings.places.volumes = VolumeTopology::Zone;
    }
    surroundings
}

fn random_client_actions(random: &mut SmallRng) -> Vec<Instruction> {
    let interval = span_from_secs(*[1, 5, 60].choose(random).unwrap_or(&1));
    let actions = [
        WATCH_EVERY_MEMBER.to_instruction(),
        PIN_CLIENTS.to_instruction(),
        COMPACT_PERIODICALLY.with_duration(interval),
    ];
    actions.into_iter().filter(|_| random.random_bool(CLIENT_ACTION_PROBABILITY)).collect()
}

struct UnscriptedGenerator {
    random: SmallRng,
    swarm: FaultGenerator,
    /// The kinds of faults that the command line allows.
    kinds: Vec<Fault>,
    ending: Ending,
    is_narrow: bool,
    /// Whether every operation must be reversible, because a soak run continues afterwards.
    is_episode: bool,
    /// How many times slower this environment is than the default one. Timeouts grow with it.
    slowdown: u64,
    snapshot_transfer_secs: u64,
    requested_backups: u64,
    /// How many more times the generator must pick a wait of only a few seconds. Short waits make the next operations
    /// run while the cluster is still starting.
    short_waits_left: u32,
    /// The kinds of data corruption that faults have caused so far.
    damages: Vec<FaultDamageKind>,
    cluster: Cluster,
    spec: SpecGenerator,
    prefix: Option<&'static ScenarioOpeningLines>,
    /// The cluster state after the instructions so far. Used to drop a new instruction that is invalid in that state.
    state: ScenarioState,
    annotations: BTreeSet<&'static str>,
    /// The names of the prerequisite objects that were already created.
    prepared: BTreeSet<&'static str>,
    lines: Vec<Instruction>,
}

impl UnscriptedGenerator {
    fn new(seed: Seed, kinds: &[Fault], surroundings: &mut KubernetesSetup) -> Self {
        let is_tainted = surroundings.environment.tainted;
        let mut spec =
            SpecGenerator::with_random_initial_spec(&mut seed.stream("spec"), is_tainted, |_| true);
        let prefix =
            prefix::maybe_choose_scenario_prefix(&mut seed.stream("prefix"), kinds, &mut spec);
        if prefix.is_none() {
            scarcity::add_scarcity(&mut seed.stream("scarcity"), surroundings, &mut spec);
        }
        let ending = Ending::draw(&mut seed.stream("ending"));
        Self { ending, ..Self::with_spec(seed, kinds, surroundings, spec, prefix) }
    }

    fn with_spec(
        seed: Seed,
        kinds: &[Fault],
        surroundings: &KubernetesSetup,
        mut spec: SpecGenerator,
        prefix: Option<&'static ScenarioOpeningLines>,
    ) -> Self {
        let mut random = seed.stream("operations");
        let is_narrow = random.random_bool(FEW_OPERATION_KINDS_PROBABILITY);
        if is_narrow {
            spec.restrict_edits_to_one_or_two_fields(&mut random);
        }
        let cluster = spec.declared_cluster_for_scenario();
        let mut state = ScenarioState::new(&cluster, true, &surroundings.own);
        state.unscripted = true;
        let snapshot_transfer = surroundings.environment.snapshot_transfer;
        Self {
            ending: Ending::Healed,
            is_narrow,
            is_episode: false,
            short_waits_left: match !is_narrow && random.random_bool(0.4) {
                true => random.random_range(1..=6),
                false => 0,
            },
            random,
            swarm: FaultGenerator::new(seed, kinds),
            kinds: kinds.to_vec(),
            slowdown: surroundings.environment.scenario_timeout_multiplier().into(),
            snapshot_transfer_secs: snapshot_transfer.map_or(0, |it| it.duration().as_secs()),
            requested_backups: 0,
            damages: Vec::new(),
            cluster,
            spec,
            prefix,
            state,
            annotations: BTreeSet::new(),
            prepared: BTreeSet::new(),
            lines: Vec::new(),
        }
    }

    fn build_step(&mut self, title: &str, push_instructions: fn(&mut Self)) -> Step {
        push_instructions(self);
        Step { title: title.to_owned(), instructions: std::mem::take(&mut self.lines) }
    }

    /// Appends an instruction if it is valid in the current state. Returns whether it was appended.
    fn push_if_valid(&mut self, line: Instruction) -> bool {
        let makes_sense = self.state.apply_instruction(&line).is_ok();
        self.requested_backups += u64::from(makes_sense && requests_backup(&line));
        self.lines.extend(makes_sense.then_some(line));
        makes_sense
    }

    /// Parses a random one of `lines` and appends it. Returns whether it was appended.
    fn try_append_random_instruction(&mut self, lines: &[String]) -> bool {
        let line = lines.choose(&mut self.random).and_then(|line| parse_instruction(line));
        line.is_some_and(|line| self.push_if_valid(line))
    }

    fn create_objects_referenced_by_spec(&mut self) {
        let fields = INPUT_TABLE.fields_set_in_spec(self.spec.valid_spec());
        let names: Vec<_> = fields.flat_map(|(_, it)| &it.prepare).collect();
        for name in names {
            if self.prepared.insert(name) {
                self.try_append_random_instruction(&INPUT_TABLE.prerequisites[name]);
            }
        }
    }

    fn push_wait_instruction(&mut self, millis: u64) {
        self.lines.extend(Span::from_millis(millis).map(|it| Instruction::Do(Action::Wait(it))));
    }

    /// Appends a wait of random length before the next operation. Most waits are short, so that operations overlap.
    /// Some take several minutes, so that the operator's one-minute and five-minute timeouts expire.
    fn push_random_wait(&mut self) {
        let millis = match self.random.random_range(0..100) {
            _ if self.short_waits_left > 0 => self.random.random_range(1..40) * 100,
            0..40 if self.is_narrow => self.random.random_range(30..100) * 1_000,
            0..10 => 0,
            10..25 => self.random.random_range(1..10) * 100,
            25..65 => self.random.random_range(1..15) * 1_000,
            65..95 => self.random.random_range(15..100) * 1_000,
            _ => self.random.random_range(10..35) * 10_000,
        };
        self.short_waits_left = self.short_waits_left.saturating_sub(1);
        self.push_wait_instruction(millis);
    }
}

fn choose_weighted<T: Copy>(
    random: &mut SmallRng,
    items: &[T],
    weight: impl Fn(&T) -> f64,
) -> Option<T> {
    let mut left = items.iter().map(&weight).sum::<f64>() * random.random_range(0.0..1.0);
    items.iter().copied().find(|it| {
        left -= weight(it);
        left < 0.0
    })
}

/// Picks up to `count` distinct items, each drawn like [`choose_weighted`].
fn choose_weighted_subset<T: Copy>(
    random: &mut SmallRng,
    mut items: Vec<T>,
    count: usize,
    weight: impl Fn(&T) -> f64,
) -> Vec<T> {
    let draw = || {
        let indexes: Vec<usize> = (0..items.len()).collect();
        let index = choose_weighted(random, &indexes, |index| weight(&items[*index]))?;
        Some(items.swap_remove(index))
    };
    std::iter::from_fn(draw).take(count).collect()
}

fn span_from_secs(count: u64) -> Span {
    Span::from_millis(count * 1_000).unwrap_or(Span::SECOND)
}

fn requests_backup(line: &Instruction) -> bool {
    line.user_action().is_some_and(|it| it.yaml_argument().value()["kind"] == "EtcdBackup")
}
