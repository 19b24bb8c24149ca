//! Once the operator has refused a request or an edit, it removes no member until the user acts again.

use std::{collections::BTreeMap, time::Duration};

use chaos::destructive_call::DestructiveCallEffect::{BeginsAnew, RemovesMember};

use super::{Facts, Stopwatch};

/// How long a refusal must stand before it counts.
const CONFIRMATION_DELAY: Duration = Duration::from_secs(20);

#[derive(Debug, Default)]
pub(super) struct RefusalCheck {
    /// The generation and the annotations, by which the user asks for a change.
    request: (i64, BTreeMap<String, String>),
    standing: Stopwatch,
    /// The reason of the confirmed refusal.
    refused: Option<String>,
}

impl RefusalCheck {
    pub(super) fn check(&mut self, facts: Facts) -> Option<String> {
        let Facts { observed, resource, .. } = facts;
        // A repair may remove members.
        let needs_repair = facts.has_fault || observed.pods.iter().any(|it| it.volume_going);
        let (generation, annotations) = &self.request;
        if *generation != resource.generation
            || *annotations != resource.annotations
            || needs_repair
            || observed.destroyed.is_some_and(|at| Some(at) >= self.standing.0)
        {
            *self = Self {
                request: (resource.generation, resource.annotations.clone()),
                ..Self::default()
            };
        }
        if let Some(reason) = &self.refused {
            let mut calls = observed.destructive_calls.iter();
            let call = calls.find(|it| matches!(it.act, RemovesMember(_) | BeginsAnew))?;
            return Some(format!(
                "the operator refused a change ({reason}), and later sent {} although the user had \
                 not acted again",
                call.call
            ));
        }
        let mut reasons = resource.conditions.iter().map(|it| &it.reason);
        let reason = reasons.find(|it| it.ends_with("Refused") || it.ends_with("Rejected"));
        let is_healthy = observed.pods.iter().all(|it| it.ready);
        let stands = reason.is_some() && facts.is_status_current() && is_healthy;
        if self.standing.has_held_for(stands, CONFIRMATION_DELAY, observed.at) {
            self.refused = reason.cloned();
        }
        None
    }
}
