//! Runs the real planner, audit and status code on an [`OperatorView`] and translates the result into the model's
//! types.
//!
//! Results are memoized by view, which is sound because the planner is a pure function.

#![expect(clippy::disallowed_types, reason = "looked up and never iterated, with a fixed hasher")]

use std::{
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
};

use jiff::Timestamp;
use operator::{
    observe::Observed,
    plan::{Action, Plan, Removal, Restart, Seeding, audit::audit},
    report,
    validate::Desired,
    version::EtcdVersion,
};

use crate::{
    packed::fold,
    picture::{NOW, Picture},
    terms::Terms,
    world::{File, Record, SLOTS},
};

/// A planner function: the real one, or one with a planted bug.
pub type Planner<'a> = &'a dyn Fn(&Desired, &Observed, Timestamp) -> Plan;

/// A planned action, with the member identified by its ordinal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    Add(u8),
    Promote(u8),
    Remove(u8, Removal),
    MoveLeader(u8),
    Restart(u8, Restart),
    DeleteClaim(u8),
}

/// A plan and the resulting status, in the model's types.
#[derive(Clone, Debug)]
pub struct Decision {
    /// The desired replica count of the StatefulSet.
    pub replicas: Option<u8>,
    /// Every member's configuration file.
    pub files: Option<[File; SLOTS]>,
    pub act: Option<Act>,
    /// The number of initial members whose volumes are to be seeded.
    pub seeds: Option<u8>,
    /// The member entries of the resulting status.
    pub records: [Record; SLOTS],
    /// Whether the resulting status has the cluster ID.
    pub has_id: bool,
    /// Whether the plan has no action and waits for nothing.
    pub settled: bool,
    /// The first audit rule that the plan breaks.
    pub finding: Option<String>,
}

pub struct Decisions<'a> {
    planner: Planner<'a>,
    terms: Terms,
    learner_limit: usize,
    by_picture: HashMap<u128, u32, BuildHasherDefault<Folding>>,
    all: Vec<Decision>,
}

impl<'a> Decisions<'a> {
    pub fn new(planner: Planner<'a>, version: EtcdVersion) -> Self {
        Self {
            planner,
            terms: Terms::new(version),
            learner_limit: version.learner_limit(),
            by_picture: HashMap::default(),
            all: Vec::new(),
        }
    }

    /// Returns the number of distinct views that the planner was run on.
    pub fn asked(&self) -> usize {
        self.all.len()
    }

    /// Returns the maximum number of learners that this etcd version allows.
    pub fn learner_limit(&self) -> usize {
        self.learner_limit
    }

    /// Returns the decision for a view, running the planner only if it is not cached.
    pub fn on(&mut self, picture: &Picture) -> &Decision {
        let key = picture.key();
        let index = match self.by_picture.get(&key) {
            Some(index) => *index,
            None => {
                let decision = self.ask(picture);
                let index = u32::try_from(self.all.len()).unwrap_or(u32::MAX);
                self.all.push(decision);
                self.by_picture.insert(key, index);
                index
            }
        };
        &self.all[usize::try_from(index).unwrap_or(usize::MAX)]
    }

    /// Returns the planned action or waiting reason for a view, as text for traces.
    pub fn in_words(&self, picture: &Picture) -> String {
        let (_, _, plan) = self.plan(picture);
        match (&plan.action, &plan.waiting) {
            (Some(action), _) => action.to_string(),
            (None, Some(waiting)) => format!("waits: {}", waiting.reason()),
            (None, None) => "nothing to do".to_owned(),
        }
    }

    fn plan(&self, picture: &Picture) -> (&Desired, Observed, Plan) {
        let desired = self.terms.desired(picture);
        let observed = self.terms.observed(picture);
        let plan = (self.planner)(desired, &observed, NOW);
        (desired, observed, plan)
    }

    fn ask(&self, picture: &Picture) -> Decision {
        let (desired, observed, plan) = self.plan(picture);
        let mut records = [Record::NONE; SLOTS];
        for member in report::member_statuses(desired, &observed, NOW) {
            if let Some((slot, record)) = self.terms.read_record(&member) {
                records[slot] = record;
            }
        }
        let finding = audit(desired, &observed, &plan).into_iter().next();
        Decision {
            replicas: plan.replicas.map(|count| u8::try_from(count).unwrap_or(u8::MAX)),
            files: plan.config.as_ref().map(|files| self.terms.read_files(files)),
            act: plan.action.as_ref().map(act),
            seeds: match &plan.seeding {
                Some(Seeding::Create { cluster, .. }) => u8::try_from(cluster.members).ok(),
                _ => None,
            },
            records,
            has_id: report::cluster_id(&observed).is_some(),
            settled: plan.action.is_none() && plan.waiting.is_none(),
            finding: finding.map(|finding| finding.to_string()),
        }
    }
}

fn act(action: &Action) -> Act {
    let slot = |ordinal: &u32| u8::try_from(*ordinal).unwrap_or(u8::MAX);
    match action {
        Action::AddLearner { ordinal } => Act::Add(slot(ordinal)),
        Action::Promote { ordinal, .. } => Act::Promote(slot(ordinal)),
        Action::MoveLeader { to, .. } => Act::MoveLeader(slot(to)),
        Action::RemoveMember { ordinal, why, .. } => Act::Remove(slot(ordinal), *why),
        Action::RestartPod { ordinal, why, .. } => Act::Restart(slot(ordinal), *why),
        Action::DeleteClaim { ordinal, .. } => Act::DeleteClaim(slot(ordinal)),
        // The model has no volume or database growth, alarms, quorum recovery, TLS, upgrades or external members.
        Action::WakeKubelet { .. }
        | Action::UpdateImage { .. }
        | Action::GrowVolume { .. }
        | Action::KeepVolume { .. }
        | Action::UpdatePeerUrl { .. }
        | Action::Defragment { .. }
        | Action::DisarmSpaceAlarm { .. }
        | Action::EnableDowngrade { .. }
        | Action::CancelDowngrade
        | Action::PassLeadership { .. }
        | Action::RemoveOther { .. }
        | Action::DisarmAlarm { .. } => {
            unreachable!("not modelled: {action}")
        }
    }
}

/// An unseeded hasher, so that every run produces the same hashes.
#[derive(Default)]
struct Folding(u64);

impl Hasher for Folding {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = fold(&[self.0, u64::from(*byte)]);
        }
    }

    fn write_u128(&mut self, number: u128) {
        let bytes = number.to_le_bytes();
        let (low, high) = bytes.split_at(8);
        let word = |half: &[u8]| half.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte));
        self.0 = fold(&[word(low), word(high)]);
    }
}
