//! Without a fault or a request of the user, the operator does not add and remove the same member again and again.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use super::Facts;

const MAX_ATTEMPTS: u32 = 3;

#[derive(Debug, Default)]
pub(super) struct CycleCheck {
    /// The generation, the annotations, and when data was last destroyed. Any change is a new cause for changes.
    cause: (i64, BTreeMap<String, String>, Option<Duration>),
    /// The IDs of the members that existed when the cause arose.
    earlier: BTreeSet<u64>,
    /// The names of the members that were added since, and still exist, by ID.
    added: BTreeMap<u64, String>,
    removals: BTreeMap<String, u32>,
}

impl CycleCheck {
    pub(super) fn check(&mut self, facts: Facts) -> Option<String> {
        let (resource, members) = (facts.resource, &facts.resource.member_names);
        let (generation, annotations, destroyed) = &self.cause;
        if facts.has_fault
            || (*generation, annotations, *destroyed)
                != (resource.generation, &resource.annotations, facts.observed.destroyed)
        {
            *self = Self {
                cause: (
                    resource.generation,
                    resource.annotations.clone(),
                    facts.observed.destroyed,
                ),
                earlier: members.keys().copied().collect(),
                ..Self::default()
            };
        }
        for (_, name) in self.added.iter().filter(|(id, _)| !members.contains_key(id)) {
            *self.removals.entry(name.clone()).or_default() += 1;
        }
        let new = members.iter().filter(|(id, _)| !self.earlier.contains(id));
        self.added = new.map(|(id, name)| (*id, name.clone())).collect();
        let (name, count) = self.removals.iter().find(|(_, count)| **count >= MAX_ATTEMPTS)?;
        Some(format!("the operator added and removed one member {count} times ({name})"))
    }
}
