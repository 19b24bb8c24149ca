//! A story that is made up as it goes.
//!
//! Owns: its steps: create, change while things go wrong, heal, converge, stay, end.
//! Always holds: each step goes on from where the one before it has left the cluster, and is fair (see
//! [`fair`](super::fair)).
//! Deliberately does not know: how faults are drawn; that is the swarm's.

mod edits;
mod mishaps;
mod moves;
mod triggers;
mod upkeep;

use std::time::Duration;

use chaos::{
    Span,
    fault::{Target, Trigger},
};
use rand::{Rng, rngs::SmallRng};
use simulator::{determinism::Seed, kubernetes::control_plane::Reach};

use self::triggers::{Resizes, UNLIKELY_KEPT};
use super::swarm::Swarm;
use crate::{
    faults::{Fault, Place, ScheduledFault},
    scenario::{
        Action, Cluster, Condition, EtcdVersion, Expectation, Instruction, Step,
        actions::{
            cluster::{CREATE, DELETE, SCALE},
            data::FILL,
        },
        slot::Value,
        story::Story as Told,
    },
};

/// Time for everything to be as wanted once nothing is wrong any more.
pub(super) const CONVERGES: u64 = 300_000;
/// Time in which nothing may change then.
const STAYS: u64 = 20_000;

/// Volumes do not become larger than this, in GiB: what fills them has to be copied in that time too.
const LARGEST_VOLUME: u32 = 5;

/// What clusters are upgraded to, step by step. From the first of them a cluster may go on to the
/// next minor version.
pub const UPGRADES: [EtcdVersion; 2] =
    [EtcdVersion { major: 3, minor: 5, patch: 26 }, EtcdVersion { major: 3, minor: 6, patch: 17 }];

/// A story that is made up as it goes.
pub struct Story {
    /// How the step that is being written changes the number of members.
    resizes: Resizes,
    random: SmallRng,
    swarm: Swarm,
    /// What has been told so far of what the user wants.
    told: Told,
    /// Whether members have come to run the wanted version: etcd does not skip a release, also not while nobody runs.
    runs_version: bool,
    /// What it may be upgraded to, the oldest first.
    upgrades: Vec<EtcdVersion>,
    volumes_grow: bool,
    /// From where volumes can be reached.
    pub(super) volumes: Reach,
    /// It is never scaled below this.
    pub(super) fewest: u32,
    /// A machine is gone for good.
    node_gone: bool,
    /// The database is made large as soon as there is one.
    pub(super) fills: bool,
    /// It reaches its quota.
    pub(super) fills_up: bool,
    /// Most members lose their data at once.
    pub(super) loses_quorum: bool,
    /// It goes back to a backup in place.
    pub(super) goes_back: bool,
    /// It has taken over from members that the user ran himself.
    has_moved: bool,
}

impl Story {
    /// A story about this cluster, before it was created, with faults out of this swarm.
    #[must_use]
    pub fn new(random: SmallRng, swarm: Swarm, cluster: &Cluster) -> Self {
        let mut told = Told::new(cluster, false, &[]);
        // It is there, or about to be.
        let _ = told.tell(&CREATE.once());
        Self {
            resizes: Resizes::default(),
            random,
            swarm,
            told,
            runs_version: true,
            upgrades: UPGRADES.to_vec(),
            volumes_grow: true,
            volumes: Reach::default(),
            fewest: 0,
            node_gone: false,
            fills: false,
            fills_up: false,
            loses_quorum: false,
            goes_back: false,
            has_moved: false,
        }
    }

    /// Volumes do not grow in it.
    #[must_use]
    pub fn with_volumes_as_they_are(self) -> Self {
        Self { volumes_grow: false, ..self }
    }

    /// Upgrades in it go to these versions only, the oldest first.
    #[must_use]
    pub fn with_upgrades_to(self, upgrades: Vec<EtcdVersion>) -> Self {
        Self { upgrades, ..self }
    }

    /// From now on draws faults out of another half of these kinds.
    pub fn swarm_anew(&mut self, kinds: &[Fault]) {
        self.swarm = Swarm::new(Seed(self.random.random()), kinds);
    }

    /// Wanted members at this point.
    #[must_use]
    pub fn size(&self) -> u32 {
        self.told.size.unwrap_or_default()
    }

    /// Has the user do something next.
    fn act(&mut self, instructions: &mut Vec<Instruction>, next: Instruction) {
        // It makes sense here, or nobody could read what is made up.
        let _ = self.told.tell(&next);
        instructions.push(next);
    }

    pub(super) fn create(&mut self) -> Step {
        let count = self.random.random_range(0..=2);
        let mut instructions = self.strikes(count, Duration::from_secs(8), false, false);
        instructions.push(CREATE.once());
        self.settle(&mut instructions, count > 0);
        if self.fills && self.size() > 0 {
            let mebibytes = self.random.random_range(1..=10) * 200;
            instructions.push(FILL.with([Value::Number(mebibytes)]));
        }
        Step { title: "create".to_owned(), instructions }
    }

    /// Something changes while things go wrong; then all is well again.
    pub fn change(&mut self, number: u32) -> Step {
        let before = self.size();
        let mut edits = Vec::new();
        let what = self.random.random_range(0..10);
        if what < 7 {
            self.scale(&mut edits);
            if self.random.random_bool(0.3) {
                self.pause(&mut edits);
                self.scale(&mut edits);
            }
        }
        if (6..9).contains(&what) {
            self.edit(&mut edits);
        }
        let sizes = edits.iter().filter_map(|edit| match edit {
            Instruction::Do(Action::User(deed)) if deed.is(&SCALE) => Some(deed.number()),
            _ => None,
        });
        let least = sizes.clone().chain([before]).min().unwrap_or(0);
        self.resizes = Resizes { grows: sizes.max() > Some(before), shrinks: least < before };
        let count = self.random.random_range(1..=4);
        let mut instructions = self.strikes(count, Duration::from_secs(20), true, least >= 3);
        self.resizes = Resizes::default();
        instructions.extend(edits);
        self.settle(&mut instructions, true);
        Step { title: format!("change {number}"), instructions }
    }

    pub(super) fn may_go_back(&self) -> bool {
        self.goes_back && self.may_restore()
    }

    /// The operator defragments no member of an earlier release, which might come out of it with other data.
    pub(super) fn may_fill_up(&self) -> bool {
        let release = |it: EtcdVersion| (it.major, it.minor, it.patch);
        self.fills_up
            && self.size() > 0
            && self.runs_version
            && release(self.told.version) >= (3, 5, 23)
    }

    fn may_grow_volumes(&self) -> bool {
        self.volumes_grow && self.told.volume < LARGEST_VOLUME
    }

    pub(super) fn may_restore(&self) -> bool {
        let has_data = self.size() > 0 && !self.node_gone;
        // A volume that is nearly full has no room for another copy.
        has_data && !self.fills && !self.fills_up && self.volumes == Reach::Everywhere
    }

    pub(super) fn has_noted_a_moment(&self) -> bool {
        self.told.moment.is_some()
    }

    pub(super) fn end(&mut self) -> Step {
        let mut instructions = Vec::new();
        if self.size() > 0 && !self.loses_quorum {
            instructions.push(Instruction::Expect(Expectation::WritesReadable));
        }
        // A recovery keeps the volumes of the others, also when the cluster goes.
        if self.random.random_bool(0.3) && !self.loses_quorum && !self.has_moved {
            let strikes = self.strikes(1, Duration::from_secs(3), false, false);
            let struck = !strikes.is_empty();
            instructions.extend(strikes);
            self.act(&mut instructions, DELETE.once());
            if struck {
                instructions.extend(wait(10_000));
                heal(&mut instructions);
            }
            if let Some(within) = Span::from_millis(CONVERGES) {
                instructions.push(Instruction::Expect(Expectation::NothingLeft { within }));
            }
        }
        if instructions.is_empty() {
            instructions.extend(wait(1_000));
        }
        Step { title: "end".to_owned(), instructions }
    }

    /// Machines go only where a right operator can do without them: not with the disks of several
    /// members, not with the only node of a zone, and one at most.
    fn may_go(&self, fault: &Fault) -> bool {
        match (takes_machine(fault), fault.lasts()) {
            (true, None) => self.volumes == Reach::Everywhere && !self.node_gone,
            // Another one joins.
            (true, Some(_)) => self.volumes != Reach::Node,
            (false, _) => true,
        }
    }

    /// Announced faults; members can be hit only once there are some, and one may lose its data
    /// when the others can go on without it.
    fn strikes(
        &mut self,
        count: usize,
        within: Duration,
        members: bool,
        one_may_lose_data: bool,
    ) -> Vec<Instruction> {
        let mut may_lose_data = one_may_lose_data;
        let mut strikes = Vec::new();
        for _ in 0..count * 8 {
            let Some(strike) = self.swarm.strike(within) else {
                break;
            };
            if strike.fault.target().is_some() && !members || !self.may_go(&strike.fault) {
                continue;
            }
            if !self.resizes.will_trigger(&strike) && !self.swarm.keeps(UNLIKELY_KEPT) {
                continue;
            }
            if strike.fault.row().destroys_data && !std::mem::take(&mut may_lose_data) {
                continue;
            }
            self.node_gone |= takes_machine(&strike.fault) && strike.fault.lasts().is_none();
            strikes.push(Instruction::Do(Action::Strike(strike)));
            if strikes.len() == count {
                break;
            }
        }
        strikes
    }

    /// A fault that a step is about, unless the user has left its kind out. Announced, for the pod may be away by another.
    fn until_healed(&self, kind: &str, ordinal: u32) -> Option<Instruction> {
        let fault = self.swarm.allowed(kind)?.hitting(Target::Ordinal(ordinal));
        let fault = fault.lasting(Span::from_millis(1_200_000)?);
        let trigger = Trigger::In(Span::from_millis(1)?);
        Some(Instruction::Do(Action::Strike(ScheduledFault { trigger, fault })))
    }

    fn settle(&mut self, instructions: &mut Vec<Instruction>, struck: bool) {
        if struck {
            let time = self.random.random_range(3..=25);
            instructions.extend(wait(time * 1_000));
            heal(instructions);
        }
        let spans = (Span::from_millis(CONVERGES), Span::from_millis(STAYS));
        if let (Some(within), Some(lasting)) = spans {
            let count = self.size();
            // To see that nothing moves takes long; now and then is enough.
            let stays = self.random.random_bool(0.4);
            if stays {
                // A repair may have to wait, for etcd takes no new member within seconds of a restart.
                instructions.push(Instruction::Expect(Expectation::Condition {
                    kind: Condition::Ready,
                    holds: true,
                    within,
                }));
            }
            self.runs_version |= count > 0;
            let members = Expectation::Members { count, within };
            instructions.push(Instruction::Expect(members));
            if stays {
                let stays = Expectation::Stays { count, lasting };
                instructions.push(Instruction::Expect(stays));
            }
        }
    }
}

/// Ends what goes wrong, once all of it has come: what is called off has tested nothing.
fn heal(instructions: &mut Vec<Instruction>) {
    let heal = Instruction::Do(Action::Heal);
    let healed = instructions.iter().rposition(|it| *it == heal).map_or(0, |last| last + 1);
    let mut left = Duration::ZERO;
    for instruction in &instructions[healed..] {
        match instruction {
            Instruction::Do(Action::Wait(span)) => left = left.saturating_sub(span.duration()),
            Instruction::Do(Action::Strike(strike)) => {
                if let Trigger::In(span) = strike.trigger {
                    left = left.max(span.duration());
                }
            }
            _ => {}
        }
    }
    if !left.is_zero() {
        instructions.extend(wait(left.as_secs() * 1_000 + 2_000));
    }
    instructions.push(heal);
}

fn takes_machine(fault: &Fault) -> bool {
    fault.row().place == Place::Node && fault.row().destroys_data
}

fn wait(millis: u64) -> Option<Instruction> {
    let span = Span::from_millis(millis)?;
    Some(Instruction::Do(Action::Wait(span)))
}
