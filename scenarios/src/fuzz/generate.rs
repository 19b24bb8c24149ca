//! A scenario from a seed.
//!
//! Owns: what a made-up scenario begins with, and which parts it has: changes under faults, its theme, and
//! what comes along by chance, such as a second cluster or an error of somebody.
//! Always holds: the scenario makes sense, and its schedule is fair (see [`super::fair`]): what it
//! expects is what a right operator brings about.
//! Deliberately does not know: what happens in each step; that is the [`Story`]'s.

use chaos::Span;
use rand::{
    Rng,
    rngs::SmallRng,
    seq::{IndexedMutRandom, IndexedRandom},
};
use simulator::{
    determinism::Seed,
    kubernetes::{
        api::Installed,
        control_plane::{Places, Reach},
    },
};

use super::{
    story::{CONVERGES, Story},
    swarm::Swarm,
    theme::Theme,
};
use crate::faults::Fault;
use crate::scenario::{
    Action, Cluster, EtcdVersion, Expectation, Instruction, RunAs, Scenario, Step, Surroundings,
    Traffic, Volumes,
    actions::{
        cluster::{DISABLE_TLS, PREFER_TLS, REQUIRE_TLS},
        data::{NOTE_MOMENT, SCHEDULE},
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

/// How often there is a second cluster.
const ANOTHER: f64 = 0.15;

/// How often clients are busy. Answering them is a fifth of what a story costs, and a few writes show most losses.
const BUSY: f64 = 0.25;

/// How often there is a database that takes its time to be copied.
const FILLED: f64 = 0.07;

/// How often databases may become only as large as their volumes allow.
const QUOTA_FOLLOWS: f64 = 0.5;

/// How often a cluster goes back to its backup in place although the story is about something else.
const GOES_BACK: f64 = 0.06;

/// How often clients connect over TLS from the beginning, and how often the user switches it on or off, in such a story.
const TLS: f64 = 0.15;
const ANOTHER_MODE: f64 = 0.1;

/// How often he has cert-manager sign for it then.
const ISSUED: f64 = 0.3;

/// How often an administrator makes a rule that no new pod or volume meets, and takes it back.
const RULED: f64 = 0.15;

/// How often somebody errs, with nothing else wrong that day.
const ERRS: f64 = 0.06;

/// How often backups and drills are scheduled in a story about something else.
const SCHEDULED: f64 = 0.03;

/// How often a mesh has its container in every pod, and how often a policy refuses pods without an owner.
const MESHED: f64 = 0.05;
const OWNED: f64 = 0.1;

/// How often the user pauses the cluster for a moment while things go wrong, and how often restarts wait for his approval
/// as shortly, or he has all members restarted.
const PAUSED: f64 = 0.04;
const HELD: f64 = 0.04;
const RESTARTED: f64 = 0.04;

const OLD: EtcdVersion = EtcdVersion { major: 3, minor: 5, patch: 21 };
const NEW: EtcdVersion = EtcdVersion { major: 3, minor: 6, patch: 16 };

/// The scenario of a seed, with faults of these kinds.
#[must_use]
pub fn scenario(seed: u64, kinds: &[Fault]) -> Scenario {
    let (theme, seed) = (Theme::of(seed), Seed(seed).derive("fuzz"));
    let comes = |what, odds| seed.stream(what).random_bool(odds);
    let surroundings = surroundings(seed, theme);
    let needs_room = matches!(theme, Theme::FillsUp | Theme::Joins | Theme::MovesOut);
    let fills = comes("data", FILLED) && !needs_room && !theme.restores();
    let cluster = cluster(seed, theme, fills);
    let mut story = Story::new(seed.stream("story"), Swarm::new(seed, kinds), &cluster);
    if matches!(theme, Theme::MovesOut | Theme::LosesEverything) {
        // Members elsewhere, and those that begin again, are of the first release.
        story = story.with_upgrades_to(Vec::new());
    }
    (story.volumes, story.fewest) = (surroundings.places.volumes, theme.fewest_members());
    (story.fills, story.fills_up) = (fills, theme == Theme::FillsUp);
    (story.joins, story.moves_out) = (theme == Theme::Joins, theme == Theme::MovesOut);
    story.loses_quorum = theme == Theme::LosesQuorum;
    let is_plain = cluster.volumes == Volumes::Deleted;
    story.goes_back = matches!(theme, Theme::GoesBack | Theme::GoesBackToAMoment)
        || comes("back", GOES_BACK) && is_plain;
    let mut steps = steps(&mut story, theme, &cluster, &mut seed.stream("people"));
    if comes("beside", ANOTHER) {
        put_beside(&mut steps, &mut seed.stream("its size"));
    }
    let may_switch = theme.tls().is_none() || story.joins;
    if theme == Theme::SwitchesTls || comes("another mode", ANOTHER_MODE) && may_switch {
        switch_tls(&mut steps, cluster.tls, &mut seed.stream("which mode"));
    } else if theme == Theme::AdmitsATenant {
        admit_tenant(&mut steps, &mut seed.stream("tenant"));
    }
    if comes("rules", RULED) {
        make_a_rule(&mut steps, &mut seed.stream("which rule"));
    }
    let drills =
        theme == Theme::Drills || comes("schedule", SCHEDULED) && is_plain && !story.loses_quorum;
    if drills {
        schedule_drills(&mut steps, &mut seed.stream("its time"));
    }
    keep_hands_off(&mut steps, &mut seed.stream("upkeep"));
    let is_busy = comes("clients", BUSY) && !drills && !theme.waits_long();
    let (puts, reads) = if is_busy { (4, 4) } else { (2, 1) };
    Scenario {
        story: vec![],
        run_as: RunAs::default(),
        cluster,
        // What only the lost members had acknowledged is gone, and no client can tell which it was.
        traffic: (!story.loses_quorum).then_some(Traffic { puts, reads, keys: 8 }),
        surroundings,
        steps,
        finally: vec![Expectation::NoViolation],
    }
}

fn cluster(seed: Seed, theme: Theme, fills: bool) -> Cluster {
    let mut random = seed.stream("cluster");
    let size = *[1, 1, 3, 3, 3, 5].choose(&mut random).unwrap_or(&3);
    // The operator defragments no member of the older one.
    let is_new = random.random_bool(0.3) || theme == Theme::FillsUp;
    Cluster {
        name: "demo".to_owned(),
        size: theme.fewest_members().max(size),
        version: if is_new { NEW } else { OLD },
        volumes: if theme == Theme::KeepsVolumes { Volumes::Kept } else { Volumes::Deleted },
        tls: theme.tls().unwrap_or_else(|| random.random_bool(TLS)),
        quota_follows: match theme {
            Theme::FillsUp => true,
            Theme::AdmitsATenant => false,
            _ => random.random_bool(QUOTA_FOLLOWS) && !fills,
        },
    }
}

/// Changes under faults, one less where the theme brings faults of its own, and then what it is about.
fn steps(story: &mut Story, theme: Theme, cluster: &Cluster, people: &mut SmallRng) -> Vec<Step> {
    let mut steps = vec![story.create()];
    let has_no_step = matches!(theme, Theme::SwitchesTls | Theme::AdmitsATenant | Theme::Drills);
    let changes = people.random_range(1..=if has_no_step { 3 } else { 2 });
    steps.extend((1..=changes).map(|number| story.change(number)));
    if story.size() > 0 && theme != Theme::LosesClaims && people.random_bool(ERRS) {
        steps.push(story.err(people.random_bool(0.3)));
    }
    steps.extend(match theme {
        Theme::LosesClaims => Some(story.err(true)),
        Theme::IsRenewed if story.may_upgrade() => Some(story.renew()),
        Theme::IsPaused => Some(story.stay_paused()),
        Theme::IsHeld => Some(story.await_approval()),
        Theme::MovesOut if story.may_move_out(cluster.version) => Some(story.move_out()),
        Theme::FillsUp if story.may_fill_up() => Some(story.fill_up()),
        Theme::LosesQuorum => Some(story.lose_quorum()),
        _ => None,
    });
    if story.may_go_back() {
        let is_to_a_moment = theme == Theme::GoesBackToAMoment;
        steps.push(if is_to_a_moment { story.go_back_to_a_moment() } else { story.go_back() });
    }
    steps.extend(match theme {
        Theme::LosesEverything if story.may_lose_everything(cluster.version) => {
            Some(story.lose_everything())
        }
        Theme::ChangesAuthority => Some(story.change_authority()),
        _ => None,
    });
    steps.push(if theme == Theme::KeepsVolumes { story.come_again() } else { story.end() });
    steps
}

/// Most stories take place in a plain cluster.
fn surroundings(seed: Seed, theme: Theme) -> Surroundings {
    let mut random = seed.stream("surroundings");
    let volumes = match random.random_range(0..10) {
        _ if theme.restores() => Reach::Everywhere,
        0 => Reach::Node,
        1 => Reach::Zone,
        _ => Reach::Everywhere,
    };
    let control_plane = random.random_bool(0.1);
    let places = Places { volumes, control_plane };
    let installed =
        Installed { mesh: random.random_bool(MESHED), owned_pods_only: random.random_bool(OWNED) };
    Surroundings { places, installed, own: vec![] }
}

/// One of the steps between the first and the last in which things go wrong until all is healed, and where that
/// is.
fn change_with_faults<'a>(
    steps: &'a mut [Step],
    random: &mut SmallRng,
    fits: impl Fn(&Step, usize) -> bool,
) -> Option<(&'a mut Step, usize)> {
    let [_, changes @ .., _] = steps else {
        return None;
    };
    let heal = Instruction::Do(Action::Heal);
    let fitting = changes.iter_mut().filter_map(|step| {
        let healed = step.instructions.iter().position(|it| *it == heal)?;
        fits(step, healed).then_some((step, healed))
    });
    let mut fitting: Vec<_> = fitting.collect();
    let chosen = (!fitting.is_empty()).then(|| random.random_range(0..fitting.len()))?;
    Some(fitting.swap_remove(chosen))
}

/// The user changes how clients connect, some time before all is to be well: a status that has not heard of it yet
/// would be taken for the end of it.
fn switch_tls(steps: &mut [Step], has_tls: bool, random: &mut SmallRng) {
    let other = if has_tls { &DISABLE_TLS } else { &REQUIRE_TLS };
    let mode = [other, &PREFER_TLS].choose(random).copied();
    let chosen = change_with_faults(steps, random, |_, healed| healed > 0);
    let Some(((step, healed), mode)) = chosen.zip(mode) else {
        return;
    };
    // Everybody waits for a while right before.
    let before = healed - 1;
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
fn keep_hands_off(steps: &mut [Step], random: &mut SmallRng) {
    let (first, last) = match random.random::<f64>() {
        it if it < PAUSED => (&PAUSE, Some(&RESUME)),
        it if it < PAUSED + HELD => (&HOLD, Some(&APPROVE)),
        it if it < PAUSED + HELD + RESTARTED => (&RESTART_ALL, None),
        _ => return,
    };
    let Some((step, healed)) =
        change_with_faults(steps, random, |it, _| it.title.starts_with("change"))
    else {
        return;
    };
    let at = random.random_range(0..=healed);
    step.instructions.splice(healed..healed, last.map(|it| it.once()));
    step.instructions.insert(at, first.once());
}

/// An administrator limits what may be made while things go wrong. Until he takes that back, Kubernetes refuses
/// new pods or new volumes, and nobody who serves may be given up for one.
fn make_a_rule(steps: &mut [Step], random: &mut SmallRng) {
    // No moment is stored while the pod for that is refused.
    let fits = |step: &Step, _| !step.instructions.contains(&NOTE_MOMENT.once());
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
fn schedule_drills(steps: &mut [Step], random: &mut SmallRng) {
    let spans = (Span::from_millis(120_000), Span::from_millis(300_000));
    let Some((step, healed)) = change_with_faults(steps, random, |_, _| true) else {
        return;
    };
    let (Some(every), Some(twice)) = spans else {
        return;
    };
    let after = Instruction::Do(Action::Wait(twice));
    step.instructions.insert(healed + 1, after);
    let before = [OWN_SERVICE.once(), SCHEDULE.with([Value::Span(every)])];
    step.instructions.splice(0..0, before);
}

/// An application gets a certificate while things go wrong, and reaches nothing with it once its EtcdUser is deleted.
/// etcd goes on asking everybody who he is.
fn admit_tenant(steps: &mut [Step], random: &mut SmallRng) {
    // Nobody is served by a cluster that is stopped.
    let serves = |step: &Step| {
        let mut instructions = step.instructions.iter();
        instructions.any(|it| {
            matches!(it, Instruction::Expect(Expectation::Members { count, .. }) if *count > 0)
        })
    };
    let Some(within) = Span::from_millis(CONVERGES) else {
        return;
    };
    let Some((step, healed)) = change_with_faults(steps, random, |step, _| serves(step)) else {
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
fn put_beside(steps: &mut [Step], random: &mut SmallRng) {
    let [create, changes @ .., _] = steps else {
        return;
    };
    await_beside(create, 1);
    create.instructions.insert(0, CREATE_BESIDE.with([Value::Number(1)]));
    let Some(change) = changes.choose_mut(random) else {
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
    let heal = Instruction::Do(Action::Heal);
    let healed = step.instructions.iter().position(|it| *it == heal)?;
    let within = Span::from_millis(CONVERGES)?;
    let expected = Instruction::Expect(Expectation::Beside { count, within });
    step.instructions.insert(healed + 1, expected);
    Some(healed)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use chaos::fault::Trigger;

    use super::*;
    use crate::{fuzz::fair, scenario::parse};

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
        let titles = [
            (Theme::GoesBack, "back to an earlier state"),
            (Theme::GoesBackToAMoment, "back to a moment"),
            (Theme::LosesEverything, "everything is lost"),
            (Theme::FillsUp, "the database is full"),
            (Theme::IsRenewed, "larger and newer"),
            (Theme::MovesOut, "out and in again"),
        ];
        for (theme, title) in titles {
            let seeds = (1..=16 * 30).filter(|seed| Theme::of(*seed) == theme);
            let made = seeds.map(|seed| scenario(seed, &Fault::kinds()));
            let told = made.filter(|it| it.steps.iter().any(|step| step.title == title)).count();
            // A machine that is gone for good leaves no room for a restore.
            assert!(told >= 25, "{theme:?}: {told} of 30");
        }
    }

    /// Whether every fault that comes after a while does so before `heal everything` calls it off.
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
