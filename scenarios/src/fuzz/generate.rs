//! Generates a scripted scenario from a seed.
//!
//! This module chooses the initial cluster, the theme and optional extras such as a second cluster or a user error.
//! [`ScenarioGenerator`] writes the individual steps.
//!
//! Invariant: every generated scenario is valid, and a correct operator passes it (see [`super::fairness`]).

use rand::{Rng, rngs::SmallRng, seq::IndexedRandom};
use simulator::{
    determinism::Seed,
    kubernetes::{
        api::Installed,
        control_plane::{Places, Reach},
    },
};

use super::{
    aside::{self, Aside},
    story::Story,
    swarm::Swarm,
    theme::Theme,
};
use crate::{
    faults::Fault,
    scenario::{
        Cluster, EtcdVersion, Expectation, RunAs, Scenario, Step, Surroundings, Traffic, Volumes,
    },
};

/// The probability that a scenario has a second cluster.
const ANOTHER: f64 = 0.15;

/// The probability of heavy client traffic. It takes a fifth of a run's time, and light traffic reveals most data loss.
const BUSY: f64 = 0.25;

/// The probability that the database is pre-filled, so that copying it takes noticeable time.
const FILLED: f64 = 0.07;

/// The probability that the etcd backend quota is derived from the volume size.
const QUOTA_FOLLOWS: f64 = 0.5;

/// The probability of an in-place restore in a scenario whose theme does not require one.
const GOES_BACK: f64 = 0.06;

/// The probabilities of starting with client TLS and of changing the TLS mode, unless the theme decides.
const TLS: f64 = 0.15;
const ANOTHER_MODE: f64 = 0.1;

/// The probability that a ResourceQuota or LimitRange temporarily rejects all new pods or PVCs.
const RULED: f64 = 0.15;

/// The probability of a step in which the user makes a mistake while no fault is active.
const ERRS: f64 = 0.06;

/// The probability of scheduled backups and restore drills in a scenario whose theme does not require them.
const SCHEDULED: f64 = 0.03;

/// The probabilities of a service mesh sidecar in every pod, and of an admission policy that rejects pods without an
/// owner.
const MESHED: f64 = 0.05;
const OWNED: f64 = 0.1;

const OLD: EtcdVersion = EtcdVersion { major: 3, minor: 5, patch: 21 };
const NEW: EtcdVersion = EtcdVersion { major: 3, minor: 6, patch: 16 };

/// Generates the scenario for `seed`, using only faults of the given `kinds`.
#[must_use]
pub fn scenario(seed: u64, kinds: &[Fault]) -> Scenario {
    let (theme, seed) = (Theme::of(seed), Seed(seed).derive("fuzz"));
    let comes = |what, odds| seed.stream(what).random_bool(odds);
    let surroundings = surroundings_of(seed, theme.restores);
    let fills = comes("data", FILLED) && theme.may_be_filled;
    let cluster = cluster(seed, theme, fills);
    let mut story = Story::new(seed.stream("story"), Swarm::new(seed, kinds), &cluster);
    if !theme.may_upgrade {
        story = story.with_upgrades_to(Vec::new());
    }
    (story.volumes, story.fewest) = (surroundings.places.volumes, theme.fewest_members);
    (story.fills, story.loses_quorum) = (fills, theme.loses_quorum);
    let is_plain = cluster.volumes == Volumes::Deleted && !theme.loses_quorum;
    story.goes_back = comes("back", GOES_BACK) && is_plain;
    let mut steps = steps(&mut story, theme, &mut seed.stream("people"));
    if comes("beside", ANOTHER) {
        aside::put_beside(&mut steps, &mut seed.stream("its size"));
    }
    let is_about = |aside| theme.aside == Some(aside);
    if is_about(Aside::SwitchOfTls) || comes("another mode", ANOTHER_MODE) && theme.may_switch_tls {
        aside::switch_tls(&mut steps, cluster.tls, &mut seed.stream("which mode"));
    }
    if is_about(Aside::Tenant) {
        aside::admit_tenant(&mut steps, &mut seed.stream("tenant"));
    }
    if comes("rules", RULED) {
        aside::make_a_rule(&mut steps, &mut seed.stream("which rule"));
    }
    let drills = is_about(Aside::Drills) || comes("schedule", SCHEDULED) && is_plain;
    if drills {
        aside::schedule_drills(&mut steps, &mut seed.stream("its time"));
    }
    aside::keep_hands_off(&mut steps, &mut seed.stream("upkeep"));
    let is_busy = comes("clients", BUSY) && !drills && !theme.waits_long;
    let (puts, reads) = if is_busy { (4, 4) } else { (2, 1) };
    Scenario {
        story: vec![],
        run_as: RunAs::default(),
        cluster,
        traffic: (!theme.loses_quorum).then_some(Traffic { puts, reads, keys: 8 }),
        surroundings,
        unscripted: false,
        steps,
        finally: vec![Expectation::NoViolation],
    }
}

fn cluster(seed: Seed, theme: &Theme, fills: bool) -> Cluster {
    let mut random = seed.stream("cluster");
    let size = *[1, 1, 3, 3, 3, 5].choose(&mut random).unwrap_or(&3);
    let is_new = random.random_bool(0.3) || theme.is_recent;
    Cluster {
        name: "demo".to_owned(),
        size: theme.size.unwrap_or(theme.fewest_members.max(size)),
        version: if is_new { NEW } else { OLD },
        volumes: theme.volumes,
        tls: theme.tls.unwrap_or_else(|| random.random_bool(TLS)),
        quota_follows: (theme.quota_follows)
            .unwrap_or_else(|| random.random_bool(QUOTA_FOLLOWS) && !fills),
    }
}

/// Generates the steps: the theme's opening, one to three changes under faults, then the theme's own steps. A theme
/// with its own steps gets at most two changes.
fn steps(story: &mut Story, theme: &Theme, people: &mut SmallRng) -> Vec<Step> {
    let mut steps = (theme.begin)(story);
    let changes = people.random_range(1..=if theme.aside.is_some() { 3 } else { 2 });
    steps.extend((1..=changes).map(|number| story.change(number)));
    if story.size() > 0 && people.random_bool(ERRS) {
        steps.push(story.err(people.random_bool(0.3)));
    }
    steps.extend((theme.middle)(story));
    // Once a restore target is recorded, restored data is compared with that target, so a restore from a backup would
    // fail.
    if story.may_go_back() && !story.has_noted_a_moment() {
        steps.push(story.go_back());
    }
    steps.extend((theme.end)(story));
    // A random step can duplicate a theme's step, and step titles must be unique.
    for later in 1..steps.len() {
        if steps[..later].iter().any(|it| it.title == steps[later].title) {
            steps[later].title.push_str(", once more");
        }
    }
    steps
}

/// Draws the Kubernetes setup for a seed, which is usually the default one. `shares_volumes` forces volumes that every
/// node can mount.
pub(super) fn surroundings_of(seed: Seed, shares_volumes: bool) -> Surroundings {
    let mut random = seed.stream("surroundings");
    let volumes = match random.random_range(0..10) {
        _ if shares_volumes => Reach::Everywhere,
        0 => Reach::Node,
        1 => Reach::Zone,
        _ => Reach::Everywhere,
    };
    let control_plane = random.random_bool(0.1);
    let places = Places { volumes, control_plane };
    let installed =
        Installed { mesh: random.random_bool(MESHED), owned_pods_only: random.random_bool(OWNED) };
    Surroundings { places, installed, own: vec![], environment: Default::default() }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chaos::fault::Trigger;

    use super::*;
    use crate::{
        fuzz::{
            fair,
            theme::{ROUND, row_of},
        },
        scenario::{Action, Instruction, parse},
    };

    #[test]
    fn every_seed_gives_a_fair_scenario_that_reads_back() {
        for seed in 0..500 {
            let made = scenario(seed, &Fault::kinds());
            let read = parse(&made.to_string());
            assert_eq!(read.as_ref(), Ok(&made), "seed {seed}:\n{made}");
            assert_eq!(fair::check(&made), Ok(()), "seed {seed}:\n{made}");
        }
    }

    #[test]
    fn nearly_every_story_tells_of_its_theme() {
        // One marker per theme, in the order of `THEMES`; `|` separates alternatives.
        let signs: [&str; ROUND] = [
            "back to an earlier state",
            "back to a moment",
            "a survivor that has fallen behind",
            "everything is lost",
            "beside its volumes",
            "the database is full",
            "no eviction now",
            "step \"join\"",
            "out and in again",
            "serve clients|have cert-manager sign",
            "another authority",
            "create an EtcdUser",
            "expect a drill passes",
            "step \"paused\"",
            "restarts wait",
            "somebody errs",
        ];
        for (row, sign) in signs.into_iter().enumerate() {
            let seeds = (1..=ROUND as u64 * 30).filter(|seed| row_of(*seed) == row);
            let made = seeds.map(|seed| scenario(seed, &Fault::kinds()).to_string());
            let told = made.filter(|story| sign.split('|').any(|it| story.contains(it))).count();
            // A few scenarios skip their restore because a node was removed permanently.
            assert!(told >= 25, "{sign}: {told} of 30");
        }
    }

    #[test]
    fn no_theme_brings_a_fault_that_lasts_and_is_not_asked_for() {
        let kinds = Vec::from_iter(Fault::named("kill the operator"));
        assert_eq!(kinds.len(), 1);
        for seed in 1..=ROUND as u64 * 3 {
            let made = scenario(seed, &kinds).to_string();
            assert!(!made.contains("cut off") && !made.contains("kubelet"), "{made}");
        }
    }

    #[test]
    fn the_operator_has_time_to_hear_that_all_are_to_restart() {
        let made = (1..2_000).map(|seed| scenario(seed, &Fault::kinds()).to_string());
        let asked: Vec<String> = made.filter(|it| it.contains("all members restarted")).collect();
        assert!(asked.len() > 20);
        for story in asked {
            let lines = story.lines().skip_while(|it| !it.contains("all members restarted"));
            let mut until_healed = lines.take_while(|it| !it.contains("heal everything"));
            assert!(until_healed.any(|it| it.starts_with("  wait")), "{story}");
        }
    }

    /// Whether every delayed fault in the step fires before `heal everything` cancels it.
    fn all_come(step: &Step) -> bool {
        let (mut now, mut due) = (Duration::ZERO, Duration::ZERO);
        step.instructions.iter().all(|instruction| {
            match instruction {
                Instruction::Do(Action::Wait(span)) => now += span.duration(),
                Instruction::Do(Action::Strike(strike)) => {
                    if let Trigger::In(span) = strike.trigger {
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
    fn no_fault_is_called_off_before_it_comes() {
        for seed in 0..500 {
            let made = scenario(seed, &Fault::kinds());
            assert!(made.steps.iter().all(all_come), "seed {seed}:\n{made}");
        }
    }
}
