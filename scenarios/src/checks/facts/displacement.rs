//! A new member does not keep a voter from its node.

use std::{collections::BTreeMap, time::Duration};

use super::{Facts, Stopwatch};
use crate::checks::room::Room;

/// How long the operator may take to give the node back.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(80);

#[derive(Debug, Default)]
pub(super) struct DisplacementCheck {
    /// The pod name and node of each voter when it last responded, and the voters of that moment, by member ID.
    homes: BTreeMap<u64, Home>,
    displaced: Stopwatch,
}

#[derive(Debug)]
struct Home {
    pod: String,
    node: String,
    voters: Vec<u64>,
}

impl DisplacementCheck {
    pub(super) fn check(&mut self, facts: Facts) -> Option<String> {
        let (pods, names) = (&facts.observed.pods, &facts.resource.member_names);
        self.homes.retain(|id, _| names.contains_key(id));
        let voters = Vec::from_iter(facts.observed.newest_voter_ids().unwrap_or_default());
        for pod in pods.iter().filter(|it| !it.deleting) {
            if let Some(member) = pod.member.as_ref().filter(|it| voters.contains(&it.id)) {
                let home =
                    Home { pod: pod.name.clone(), node: pod.node.clone(), voters: voters.clone() };
                self.homes.insert(member.id, home);
            }
        }
        let found = self.homes.values().find_map(|home| {
            pods.iter().find(|it| it.name == home.pod && it.node.is_empty())?;
            let was_voter =
                |name: &String| home.voters.iter().any(|id| names.get(id) == Some(name));
            let mut there = pods.iter().filter(|it| it.node == home.node && !it.deleting);
            Some((home, there.find(|it| !was_voter(&it.name))?))
        });
        let has_room = || Room::new(facts.objects).on_node(&found?.0.node);
        let is_displaced = !facts.has_fault && found.is_some() && has_room() == Some(1);
        let is_overdue =
            self.displaced.has_held_for(is_displaced, RELEASE_TIMEOUT, facts.observed.at);
        let (home, new) = found.filter(|_| is_overdue)?;
        Some(format!(
            "a voter is unschedulable, and a new member has its node ({}, {}, {})",
            home.pod, new.name, home.node
        ))
    }
}
