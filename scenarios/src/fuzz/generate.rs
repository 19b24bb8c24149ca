//! Generates a scenario from a seed, by combining predefined kinds of step.
//!
//! This module chooses the initial cluster, the theme (the feature under test, such as restores) and optional extras
//! such as a second cluster or a user error. [`ScenarioGenerator`] writes the individual steps.
//!
//! Invariant: every generated scenario is valid, and a correct operator passes it (see [`super::fairness`]).

use chaos::faults::Fault;
use rand::{RngExt, rngs::SmallRng, seq::IndexedRandom};
use simulator::{
    determinism::Seed,
    kubernetes::{
        api::AdmissionAddOns,
        control_plane::{ClusterTopology, VolumeTopology},
    },
};

use super::{
    generator::ScenarioGenerator,
    neighbours::maybe_add_other_tenant_clusters,
    side_activity::{self, SideActivity},
    swarm::FaultGenerator,
    theme::Theme,
};
use crate::scenario::{
    Cluster, EtcdVersion, Expectation, KubernetesSetup, Scenario, ScenarioOptions, Step, Traffic,
    VolumeRetention,
};

const SECOND_CLUSTER_PROBABILITY: f64 = 0.15;

/// The probability that a generated scenario has heavy client traffic. It is low because simulating that traffic costs
/// a fifth of the run time, and light traffic already reveals most data loss.
const HEAVY_TRAFFIC_PROBABILITY: f64 = 0.25;

/// The probability that the database is pre-filled, so that copying it takes noticeable time.
const LARGE_DATABASE_PROBABILITY: f64 = 0.07;

const QUOTA_FOLLOWS_VOLUME_SIZE_PROBABILITY: f64 = 0.5;

/// The probability of adding an in-place restore to a scenario that mainly tests another feature.
const IN_PLACE_RESTORE_PROBABILITY: f64 = 0.06;

/// The probability of starting with client TLS, unless the feature under test needs a specific TLS mode.
const TLS_PROBABILITY: f64 = 0.15;
const TLS_SWITCH_PROBABILITY: f64 = 0.1;

/// The probability that a ResourceQuota or LimitRange temporarily rejects all new pods or PVCs.
const QUOTA_OR_LIMIT_RANGE_PROBABILITY: f64 = 0.15;

/// The probability of a step in which the user makes a mistake while no fault is active.
const USER_ERROR_PROBABILITY: f64 = 0.06;

/// The probability of adding scheduled backups and restore tests to a scenario that mainly tests another feature.
const SCHEDULED_BACKUP_PROBABILITY: f64 = 0.03;

const SERVICE_MESH_PROBABILITY: f64 = 0.05;
const REJECT_UNOWNED_PODS_PROBABILITY: f64 = 0.1;

const ETCD_3_5: EtcdVersion = EtcdVersion { major: 3, minor: 5, patch: 21 };
const ETCD_3_6: EtcdVersion = EtcdVersion { major: 3, minor: 6, patch: 16 };

/// Generates the scenario for `seed`, using only faults of the given `kinds`.
#[must_use]
pub fn scenario(seed: u64, kinds: &[Fault]) -> Scenario {
    let (theme, seed) = (Theme::for_seed(seed), Seed(seed).derive("fuzz"));
    let happens = |what, odds| seed.stream(what).random_bool(odds);
    let surroundings = random_kubernetes_setup(seed, theme.restores);
    let fills = happens("data", LARGE_DATABASE_PROBABILITY) && theme.may_be_filled;
    let cluster = random_cluster_settings(seed, theme, fills);
    let mut generator =
        ScenarioGenerator::new(seed.stream("story"), FaultGenerator::new(seed, kinds), &cluster);
    if !theme.may_upgrade {
        generator = generator.with_upgrades_to(Vec::new());
    }
    (generator.volumes, generator.fewest) = (surroundings.places.volumes, theme.fewest_members);
    (generator.fills, generator.loses_quorum) = (fills, theme.loses_quorum);
    let is_plain = cluster.volumes == VolumeRetention::Deleted && !theme.loses_quorum;
    generator.goes_back = happens("back", IN_PLACE_RESTORE_PROBABILITY) && is_plain;
    let mut steps = generate_steps(&mut generator, theme, &mut seed.stream("people"));
    let has_join_secret =
        super::generator::randomize_join_settings(&mut steps, &mut seed.stream("join"));
    if happens("beside", SECOND_CLUSTER_PROBABILITY) {
        side_activity::add_second_cluster(&mut steps, &mut seed.stream("its size"));
    }
    let is_about = |aside| theme.aside == Some(aside);
    if is_about(SideActivity::SwitchOfTls)
        || happens("another mode", TLS_SWITCH_PROBABILITY)
            && theme.may_switch_tls
            && !has_join_secret
    {
        side_activity::add_tls_mode_change(&mut steps, cluster.tls, &mut seed.stream("which mode"));
    }
    if is_about(SideActivity::Tenant) {
        side_activity::add_etcd_user(&mut steps, &mut seed.stream("tenant"));
    }
    if happens("rules", QUOTA_OR_LIMIT_RANGE_PROBABILITY) {
        side_activity::add_quota_or_limit_range(&mut steps, &mut seed.stream("which rule"));
    }
    let drills = is_about(SideActivity::Drills)
        || happens("schedule", SCHEDULED_BACKUP_PROBABILITY) && is_plain;
    if drills {
        side_activity::add_scheduled_restore_tests(&mut steps, &mut seed.stream("its time"));
    }
    side_activity::maybe_add_pause_or_restart_actions(&mut steps, &mut seed.stream("upkeep"));
    let is_busy = happens("clients", HEAVY_TRAFFIC_PROBABILITY) && !drills && !theme.waits_long;
    let (puts, reads) = if is_busy { (4, 4) } else { (2, 1) };
    let scenario = Scenario {
        story: vec![],
        run_as: ScenarioOptions::default(),
        cluster,
        traffic: (!theme.loses_quorum).then_some(Traffic { puts, reads, keys: 8 }),
        surroundings,
        unscripted: false,
        invariants: Vec::new(),
        steps,
        finally: vec![Expectation::NoViolation],
    };
    maybe_add_other_tenant_clusters(scenario, seed)
}

fn random_cluster_settings(seed: Seed, theme: &Theme, prefills_database: bool) -> Cluster {
    let mut random = seed.stream("cluster");
    let size = *[1, 1, 3, 3, 3, 5].choose(&mut random).unwrap_or(&3);
    let is_new = random.random_bool(0.3) || theme.is_recent;
    Cluster {
        name: "demo".to_owned(),
        size: theme.size.unwrap_or(theme.fewest_members.max(size)),
        version: if is_new { ETCD_3_6 } else { ETCD_3_5 },
        volumes: theme.volumes,
        tls: theme.tls.unwrap_or_else(|| random.random_bool(TLS_PROBABILITY)),
        quota_follows: (theme.quota_follows).unwrap_or_else(|| {
            random.random_bool(QUOTA_FOLLOWS_VOLUME_SIZE_PROBABILITY) && !prefills_database
        }),
        spec: None,
    }
}

/// Generates the steps of a scenario. `theme` is the feature under test, such as restores, and supplies the first and
/// last steps. In between come up to three random cluster changes under faults.
fn generate_steps(
    generator: &mut ScenarioGenerator,
    theme: &Theme,
    random: &mut SmallRng,
) -> Vec<Step> {
    let mut steps = (theme.begin)(generator);
    // A theme that only adds background activity has no step of its own, so it may get one more change.
    let changes = random.random_range(1..=if theme.aside.is_some() { 3 } else { 2 });
    steps.extend((1..=changes).map(|number| generator.random_change_step(number)));
    if generator.desired_size() > 0 && random.random_bool(USER_ERROR_PROBABILITY) {
        steps.push(generator.user_mistake_step(random.random_bool(0.3)));
    }
    steps.extend((theme.middle)(generator));
    // Once a restore target is recorded, restored data is compared with that target, so a restore from a backup would
    // fail.
    if generator.can_restore_in_place() && !generator.has_point_in_time_restore_setup_begun() {
        steps.push(generator.in_place_restore_step());
    }
    steps.extend((theme.end)(generator));
    // A random step can duplicate a theme's step, and step titles must be unique.
    for later in 1..steps.len() {
        if steps[..later].iter().any(|it| it.title == steps[later].title) {
            steps[later].title.push_str(" (repeated)");
        }
    }
    steps
}

/// Picks a random Kubernetes setup (volume topology, admission add-ons) for `seed`; usually the default. If
/// `needs_shared_volumes` is true, every node can mount every volume.
pub(super) fn random_kubernetes_setup(seed: Seed, needs_shared_volumes: bool) -> KubernetesSetup {
    let mut random = seed.stream("surroundings");
    let volumes = match random.random_range(0..10) {
        _ if needs_shared_volumes => VolumeTopology::Everywhere,
        0 => VolumeTopology::Node,
        1 => VolumeTopology::Zone,
        _ => VolumeTopology::Everywhere,
    };
    let control_plane = random.random_bool(0.1);
    let places = ClusterTopology { volumes, control_plane };
    let installed = AdmissionAddOns {
        mesh: random.random_bool(SERVICE_MESH_PROBABILITY),
        owned_pods_only: random.random_bool(REJECT_UNOWNED_PODS_PROBABILITY),
    };
    KubernetesSetup { places, installed, ..KubernetesSetup::default() }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chaos::targeting::FaultTrigger;

    use super::*;
    use crate::{
        fuzz::{
            fairness,
            theme::{THEME_COUNT, theme_index_for_seed},
        },
        scenario::{Action, Instruction, parse},
    };

    #[test]
    fn every_seed_gives_a_fair_scenario_that_round_trips() {
        for seed in 0..500 {
            let made = scenario(seed, &Fault::one_of_each_kind());
            let read = parse(&made.to_string());
            assert_eq!(read.as_ref(), Ok(&made), "seed {seed}:\n{made}");
            let fair = fairness::check_correct_operator_can_pass(&made);
            assert_eq!(fair, Ok(()), "seed {seed}:\n{made}");
        }
    }

    #[test]
    fn nearly_every_scenario_exercises_its_theme() {
        // One marker per theme, in the order of `THEMES`; `|` separates alternatives.
        let signs: [&str; THEME_COUNT] = [
            "in-place restore",
            "point-in-time recovery",
            "recover quorum using a lagging member",
            "recreate from a backup",
            "recreate with retained PVCs",
            "the database is full",
            "the PDB blocks an eviction",
            "step \"join an external cluster\"",
            "migrate out and back",
            "require TLS|serve clients|with cert-manager",
            "CA rotation|rotate the issuer's CA",
            "create an EtcdUser",
            "expect a drill passes",
            "step \"pause and resume\"",
            "restarts need approval|require approval",
            "the user makes a mistake",
        ];
        for (index, sign) in signs.into_iter().enumerate() {
            let seeds =
                (1..=THEME_COUNT as u64 * 30).filter(|seed| theme_index_for_seed(*seed) == index);
            let made = seeds.map(|seed| scenario(seed, &Fault::one_of_each_kind()).to_string());
            let count = made.filter(|text| sign.split('|').any(|it| text.contains(it))).count();
            // A few scenarios skip their restore because a node was removed permanently.
            assert!(count >= 25, "{sign}: {count} of 30");
        }
    }

    #[test]
    fn themes_add_no_lasting_faults_of_excluded_kinds() {
        let kinds = Vec::from_iter(Fault::from_name("kill the operator"));
        assert_eq!(kinds.len(), 1);
        for seed in 1..=THEME_COUNT as u64 * 3 {
            let made = scenario(seed, &kinds).to_string();
            assert!(!made.contains("  partition ") && !made.contains("kubelet"), "{made}");
        }
    }

    #[test]
    fn a_restart_request_is_followed_by_a_wait_and_by_no_stability_check() {
        let made = (1..2_000).map(|seed| scenario(seed, &Fault::one_of_each_kind()).to_string());
        let asked: Vec<String> = made.filter(|it| it.contains("a rolling restart")).collect();
        assert!(asked.len() > 20);
        for text in asked {
            let lines = text.lines().skip_while(|it| !it.contains("a rolling restart"));
            assert!(!lines.clone().any(|it| it.contains(" members for ")), "{text}");
            let mut until_healed = lines.take_while(|it| !it.contains("heal everything"));
            assert!(until_healed.any(|it| it.starts_with("  wait")), "{text}");
        }
    }

    /// Whether every delayed fault in the step fires before `heal everything` cancels it.
    fn all_faults_fire_before_heal(step: &Step) -> bool {
        let (mut now, mut due) = (Duration::ZERO, Duration::ZERO);
        step.instructions.iter().all(|instruction| {
            match instruction {
                Instruction::Do(Action::Wait(span)) => now += span.duration(),
                Instruction::Do(Action::InjectFault(scheduled)) => {
                    if let FaultTrigger::In(span) = scheduled.trigger {
                        due = due.max(now + span.duration());
                    }
                }
                Instruction::Do(Action::Heal) => return due <= now,
                _ => {}
            }
            true
        })
    }

    #[test]
    fn no_fault_is_cancelled_before_it_fires() {
        for seed in 0..500 {
            let made = scenario(seed, &Fault::one_of_each_kind());
            assert!(made.steps.iter().all(all_faults_fire_before_heal), "seed {seed}:\n{made}");
        }
    }

    #[test]
    fn a_stability_check_does_not_trust_the_status_of_another_operator_version() {
        let mut kinds = Fault::one_of_each_kind();
        kinds.retain(|it| *it.definition() == chaos::faults::RUN_OTHER_OPERATOR_VERSION);
        let texts: Vec<String> = (0..100).map(|seed| scenario(seed, &kinds).to_string()).collect();
        let steps = texts.iter().filter_map(|text| text.split("\nstep ").nth(1));
        let affected: Vec<&str> = steps
            .filter(|step| step.contains("of another version") && step.contains("members for"))
            .collect();
        assert!(!affected.is_empty());
        for step in affected {
            assert!(step.contains("wait 15s\n  expect ready is true"), "{step}");
        }
    }
}
