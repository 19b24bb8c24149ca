//! Follows all changes in the cluster during a trial, whoever makes them, and records each step once it has settled.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use tokio::time::Instant;

use super::{
    invariant::Invariant,
    journal::Journal,
    normalize::{GeneratedNames, is_compared, object_key},
    record::{RunFailure, StepRecord, StepTimes},
    snapshot::{Snapshot, SnapshotContext},
};
use crate::{
    api::{ApiServer, CreateDeleteCounts, ObjectChange},
    object::Meta,
};

pub(super) struct Observer {
    /// The revision at which the controller started.
    first_revision: u64,
    revision: u64,
    step: usize,
    pub(super) last_change: Instant,
    /// Even the names of deleted objects have to be masked, because a status may still mention them.
    generated_names: BTreeSet<String>,
    /// The step in which each object was created, by UID.
    creation_steps: BTreeMap<String, usize>,
    churn: BTreeMap<String, CreateDeleteCounts>,
    changed_resources: BTreeSet<String>,
    edited_resources: BTreeSet<String>,
}

impl Observer {
    pub(super) fn new(api: &ApiServer) -> Self {
        let (generated_names, creation_steps, churn, changed_resources) = Default::default();
        Self {
            first_revision: api.revision(),
            revision: api.revision(),
            step: 0,
            last_change: Instant::now(),
            generated_names,
            creation_steps,
            churn,
            changed_resources,
            edited_resources: BTreeSet::new(),
        }
    }

    pub(super) fn begin_step(&mut self, step: usize) {
        (self.churn, self.changed_resources, self.edited_resources) = Default::default();
        self.step = step;
    }

    /// Reads the new changes, and checks the invariants that they concern.
    pub(super) fn catch_up(
        &mut self,
        api: &ApiServer,
        journal: &Journal,
        invariants: &[Invariant],
    ) -> Result<(), RunFailure> {
        let mut changes = api.changes_since(std::mem::replace(&mut self.revision, api.revision()));
        changes.retain(|it| is_compared(it.resource_id(), &it.object));
        changes.iter().for_each(|change| self.record_change(change));
        if changes.iter().any(|it| !journal.heartbeats.contains(it.object.resource_version())) {
            self.last_change = Instant::now();
        }
        if journal.log.writes.is_empty() {
            self.edited_resources.clone_from(&self.changed_resources);
        }
        let is_concerned =
            |it: &&Invariant| changes.iter().any(|change| it.reads_resource(plural_of(change)));
        invariants.iter().filter(is_concerned).try_for_each(|it| it.check(api, false))
    }

    fn record_change(&mut self, change: &ObjectChange) {
        self.changed_resources.insert(plural_of(change).to_owned());
        let (object, is_new) = (&change.object, change.previous.is_none());
        if is_new {
            self.creation_steps.insert(object.uid().to_owned(), self.step);
        }
        if is_new || change.deleted {
            self.generated_names.extend(GeneratedNames::name_if_generated(object));
            let counts = self.churn.entry(object_key(object)).or_default();
            counts.created += u64::from(is_new);
            counts.deleted += u64::from(change.deleted);
        }
    }

    pub(super) fn record_step(
        &self,
        api: &ApiServer,
        journal: &Journal,
        ignored: &Arc<[(String, String)]>,
        previous: Option<Arc<StepRecord>>,
    ) -> StepRecord {
        let context = SnapshotContext {
            first_revision: self.first_revision,
            generated_names: &self.generated_names,
            creation_steps: &self.creation_steps,
            has_written: &|uid| journal.has_written(uid),
            ignored,
        };
        let state = Snapshot::capture(api, &context);
        let mut churn = BTreeMap::<String, CreateDeleteCounts>::new();
        for (key, counts) in self.churn.iter().filter(|(key, _)| !context.ignores_object(key)) {
            let sum = churn.entry(state.names.mask_any_name(key)).or_default();
            (sum.created, sum.deleted) =
                (sum.created + counts.created, sum.deleted + counts.deleted);
        }
        let mut log = journal.log.clone();
        for texts in [&mut log.commands, &mut log.deleted] {
            *texts = texts.iter().map(|it| state.names.mask_any_name(it)).collect();
        }
        log.commands.retain(|it| !context.ignores_command(it));
        let remaining = state.objects.iter().filter(|it| {
            // Deleting a CRD would delete the objects of other users too.
            let is_kept = it.object["kind"] == "CustomResourceDefinition";
            it.object.is_terminating() || (journal.created.contains(it.object.uid()) && !is_kept)
        });
        let remaining_objects = remaining.map(|it| it.key.clone()).collect();
        let changed_resources = self.changed_resources.clone();
        let last_requests = journal.excerpt();
        let edited_resources = self.edited_resources.clone();
        StepRecord {
            state,
            log,
            changed_resources,
            edited_resources,
            churn,
            previous,
            times: StepTimes {
                start: journal.step_start,
                last_change: self.last_change.max(journal.last_activity),
                end: Instant::now(),
            },
            remaining_objects,
            last_requests,
        }
    }
}

fn plural_of(change: &ObjectChange) -> &str {
    change.resource_id().split('.').next().unwrap_or_default()
}
