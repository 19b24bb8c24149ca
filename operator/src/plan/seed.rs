//! Bootstrap of an empty cluster.
//!
//! 1. The operator creates the PVCs, which record the number of first members.
//! 2. A seed pod creates the data directory on each volume (`resources/seed_pod.rs`).
//! 3. The status records the cluster ID and the members. From then on no seed pod is created again.
//! 4. The operator deletes the seed pods and starts the members, like those of a cluster that was scaled to zero.
//!
//! No member exists before step 3. A volume that is lost after it is therefore reported as lost, even if the operator never
//! saw the cluster serve.

use std::{collections::BTreeMap, fmt};

use jiff::{SignedDuration, Timestamp};

use super::{Plan, Waiting, crash_backoff::needs_resync, quorum};
use crate::{
    api::MAX_SIZE,
    observe::{Observed, SeedView},
    resources::seed_pod::{inputs, seed_pod_name},
    validate::Desired,
};

/// How long a majority of seeded volumes waits for the others. A member without a seeded volume joins later.
const WAIT_FOR_ALL: SignedDuration = SignedDuration::from_secs(10);

/// How long a failed seed pod is kept, so that the status can report its error.
const RETRY_AFTER: SignedDuration = SignedDuration::from_secs(10);

/// The next step in the bootstrap of an empty cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seeding {
    /// Create what these ordinals lack: first the PVC, then the seed pod.
    Create {
        /// Number of first members.
        members: u32,
        /// The ordinals that have no seed pod.
        ordinals: Vec<u32>,
    },
    /// Annotate a seed pod, so that the kubelet notices that its PVC is bound.
    Resync {
        /// Its ordinal.
        ordinal: u32,
    },
    /// Record the cluster in its status.
    Record {
        /// Number of first members.
        members: u32,
        /// UIDs of the PVCs that have a data directory, by ordinal.
        volumes: BTreeMap<u32, String>,
    },
    /// Delete seed pods.
    Delete {
        /// Their UIDs, by ordinal.
        pods: BTreeMap<u32, String>,
    },
}

impl fmt::Display for Seeding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { members, .. } => {
                write!(f, "create the PVCs and seed pods of {members} first members")
            }
            Self::Resync { ordinal } => write!(f, "trigger a resync of seed pod {ordinal}"),
            Self::Record { .. } => f.write_str("record the cluster ID and the first members"),
            Self::Delete { pods } => write!(f, "delete {} seed pods", pods.len()),
        }
    }
}

/// The next step for a cluster that has neither an ID nor a StatefulSet.
pub(super) fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    // A data directory cannot be rewritten for another member list, so an edit of the size takes effect after the bootstrap.
    let recorded = observed.claims.values().find_map(|claim| claim.initial_members);
    let members = recorded.unwrap_or(desired.size).clamp(1, MAX_SIZE);
    let first = FirstMembers { desired, observed, members, now };
    let trouble = (0..members).find_map(|ordinal| first.trouble(ordinal));
    Plan {
        seeding: first.next_step(),
        ..Plan::wait(Waiting::FirstMembers { answering: 0, wanted: members, trouble })
    }
}

/// Deletes all seed pods, if there are any.
pub(super) fn clean_up(observed: &Observed) -> Option<Seeding> {
    delete(observed.seeds.iter())
}

fn delete<'a>(seeds: impl Iterator<Item = (&'a u32, &'a SeedView)>) -> Option<Seeding> {
    let pods: BTreeMap<_, _> = seeds.map(|(ordinal, it)| (*ordinal, it.pod.uid.clone())).collect();
    (!pods.is_empty()).then_some(Seeding::Delete { pods })
}

struct FirstMembers<'a> {
    desired: &'a Desired,
    observed: &'a Observed,
    members: u32,
    now: Timestamp,
}

impl FirstMembers<'_> {
    fn next_step(&self) -> Option<Seeding> {
        let seeds = self.observed.seeds.iter();
        let useless = seeds.filter(|(ordinal, seed)| self.is_useless(**ordinal, seed));
        self.record()
            .or_else(|| delete(useless))
            .or_else(|| self.resync())
            .or_else(|| self.create())
    }

    fn resync(&self) -> Option<Seeding> {
        let mut seeds = self.observed.seeds.iter();
        let stuck = seeds.find(|(it, seed)| needs_resync(self.observed, **it, &seed.pod, self.now));
        stuck.map(|(ordinal, _)| Seeding::Resync { ordinal: *ordinal })
    }

    fn record(&self) -> Option<Seeding> {
        let seeded = (0..self.members).filter_map(|ordinal| {
            let seed = self.observed.seeds.get(&ordinal)?;
            let is_seeded = seed.pod.ready && self.is_current(ordinal, seed);
            Some((ordinal, seed, self.usable_claim(ordinal).filter(|_| is_seeded)?))
        });
        let seeded: Vec<_> = seeded.collect();
        let wanted = usize::try_from(self.members).ok()?;
        let latest = seeded.iter().filter_map(|(_, seed, _)| seed.pod.started).max();
        let has_waited = latest.is_some_and(|it| self.now.duration_since(it) >= WAIT_FOR_ALL);
        let is_enough = seeded.len() == wanted || has_waited && seeded.len() >= quorum(wanted);
        let volumes = seeded.into_iter().map(|(ordinal, _, uid)| (ordinal, uid.to_owned()));
        is_enough.then(|| Seeding::Record { members: self.members, volumes: volumes.collect() })
    }

    fn create(&self) -> Option<Seeding> {
        let Observed { seeds, claims, .. } = self.observed;
        let can_be_seeded = |it: &u32| !claims.contains_key(it) || self.usable_claim(*it).is_some();
        let missing = (0..self.members).filter(|it| !seeds.contains_key(it));
        let ordinals: Vec<u32> = missing.filter(can_be_seeded).collect();
        (!ordinals.is_empty()).then_some(Seeding::Create { members: self.members, ordinals })
    }

    /// UID of the PVC, unless it is being deleted or was seeded for another member list.
    fn usable_claim(&self, ordinal: u32) -> Option<&str> {
        let claim = self.observed.claims.get(&ordinal).filter(|it| !it.terminating)?;
        claim.initial_members.is_none_or(|it| it == self.members).then_some(&claim.uid)
    }

    fn is_current(&self, ordinal: u32, seed: &SeedView) -> bool {
        let claim = self.usable_claim(ordinal).filter(|_| ordinal < self.members);
        claim.is_some_and(|uid| seed.inputs == inputs(self.desired, self.members, uid))
    }

    fn is_useless(&self, ordinal: u32, seed: &SeedView) -> bool {
        let ended = seed.pod.last_exit.as_ref().and_then(|it| it.finished).max(seed.pod.created);
        let may_retry = ended.is_none_or(|it| self.now.duration_since(it) >= RETRY_AFTER);
        !self.is_current(ordinal, seed)
            || seed.pod.terminating
            || seed.failure.is_some() && may_retry
    }

    fn trouble(&self, ordinal: u32) -> Option<String> {
        let identity = &self.desired.identity;
        if let Some(claim) = self.observed.claims.get(&ordinal)
            && self.usable_claim(ordinal).is_none()
        {
            let why = match claim.terminating {
                true => "is being deleted",
                false => {
                    "was prepared for a different number of members, and has no client data: delete it"
                }
            };
            return Some(format!("PVC {} {why}", identity.claim(ordinal)));
        }
        let seed = self.observed.seeds.get(&ordinal)?;
        let why = seed.failure.as_ref().or(seed.pod.trouble.as_ref())?;
        Some(format!("{}: {why}", seed_pod_name(identity, ordinal)))
    }
}
