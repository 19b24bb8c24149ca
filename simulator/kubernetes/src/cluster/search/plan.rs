//! Derives the faults to try from what the controller did in the reference runs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    fault::{PlannedFault, StepMoment, WriteFault, WriteId},
    record::{RunRecord, StepRecord},
};
use crate::cluster::{ApiRequest, Verb};

#[derive(Clone, Debug)]
pub struct FaultInPlan {
    pub fault: PlannedFault,
    /// Whether all reference runs had the occasion for it. Other faults depend on a race, and may not occur.
    pub is_certain: bool,
}

/// Returns the faults for the steps that one of `references` has finished, ordered by step.
#[must_use]
pub fn plan_faults(references: &[&RunRecord]) -> Vec<FaultInPlan> {
    let step_count = references.iter().map(|run| run.steps.len()).max().unwrap_or(0);
    let references: Vec<_> =
        references.iter().copied().filter(|run| run.steps.len() == step_count).collect();
    let stable_names =
        references.iter().copied().map(written_names).reduce(|all, more| &all & &more);
    let stable_names = stable_names.unwrap_or_default();
    let (mut faults, mut occasions) = (Vec::new(), BTreeMap::<PlannedFault, usize>::new());
    for run in &references {
        for (step, record) in &run.steps {
            let writes = identify_writes(*step, record, &stable_names);
            let planner = StepPlanner { step: *step, step_count, record, writes };
            for fault in planner.plan() {
                let count = occasions.entry(fault.clone()).or_default();
                *count += 1;
                faults.extend((*count == 1).then_some(fault));
            }
        }
    }
    faults.sort_by_key(PlannedFault::first_step);
    let is_certain = |fault: &PlannedFault| occasions[fault] == references.len();
    faults.into_iter().map(|fault| FaultInPlan { is_certain: is_certain(&fault), fault }).collect()
}

type ObjectName<'a> = (Option<&'a str>, &'a str);

fn name_of(request: &ApiRequest) -> Option<ObjectName<'_>> {
    Some((request.namespace.as_deref(), request.name.as_deref()?))
}

fn written_names(run: &RunRecord) -> BTreeSet<ObjectName<'_>> {
    run.steps.values().flat_map(|step| &step.log.writes).filter_map(name_of).collect()
}

/// Names each write by its object, or only by its resource if the object's name is random.
fn identify_writes(
    step: usize,
    record: &StepRecord,
    stable_names: &BTreeSet<ObjectName>,
) -> Vec<WriteId> {
    let mut counts = BTreeMap::<ApiRequest, usize>::new();
    let identify = |call: &ApiRequest| {
        let unnamed = ApiRequest { namespace: None, name: None, ..call.clone() };
        let is_named = name_of(call).is_some_and(|name| stable_names.contains(&name));
        let request = if is_named { call.clone() } else { unnamed.clone() };
        for covering in BTreeSet::from([unnamed, request.clone()]) {
            *counts.entry(covering).or_default() += 1;
        }
        WriteId { step, occurrence: counts[&request], request }
    };
    record.log.writes.iter().map(identify).collect()
}

struct StepPlanner<'a> {
    step: usize,
    step_count: usize,
    record: &'a Arc<StepRecord>,
    writes: Vec<WriteId>,
}

impl StepPlanner<'_> {
    fn plan(&self) -> Vec<PlannedFault> {
        let mut faults: Vec<_> = self.writes.iter().flat_map(faults_at_write).collect();
        let step = self.step;
        if step > 0 {
            faults.extend(self.watch_faults());
            faults.extend([PlannedFault::Restart { step }, PlannedFault::Downtime { step }]);
            faults
                .extend((step + 1 < self.step_count).then_some(PlannedFault::MissedStep { step }));
            faults.extend(self.stale_restarts());
        }
        faults
    }

    fn watch_faults(&self) -> impl Iterator<Item = PlannedFault> {
        let changed = self.record.log.watched.intersection(&self.record.changed_resources);
        changed.flat_map(|resource| {
            let (step, name) = (self.step, || resource.clone());
            let first_write = self.writes.iter().find(|it| it.request.plural() == resource);
            let lag = match first_write {
                Some(write) => PlannedFault::AtWrite(write.clone(), WriteFault::LaggingWatch),
                None => PlannedFault::LaggingWatch { step, resource: name() },
            };
            [lag, PlannedFault::ExpiredWatch { step, resource: name() }]
        })
    }

    /// A stale cache does harm if the controller repeats a decision. So the cache is from just before its first
    /// reaction to the step, or its first deletion of each resource. If only the step's own objects are stale, it
    /// repeats that reaction on objects that are current, or takes the previous spec for a new edit.
    fn stale_restarts(&self) -> Vec<PlannedFault> {
        if !self.record.log.accepts_stale_lists || self.writes.is_empty() {
            return Vec::new();
        }
        let (cached_step, mut deleted) = (self.step, BTreeSet::new());
        let deletions = self.writes[1..].iter().filter(|write| {
            matches!(write.request.verb, Verb::Delete | Verb::DeleteCollection)
                && deleted.insert(&write.request.resource)
        });
        let restart = |later: usize, cached_before: StepMoment, resource: Option<&String>| {
            let (step, resource) = (cached_step + later, resource.cloned());
            (step < self.step_count).then_some(PlannedFault::StaleRestart {
                step,
                cached_step,
                cached_before,
                resource,
            })
        };
        let decisions = deletions.cloned().map(StepMoment::Write);
        let decisions = std::iter::once(StepMoment::FirstWrite).chain(decisions);
        let of_all =
            decisions.flat_map(|moment| [0, 1].map(|later| restart(later, moment.clone(), None)));
        let edited = self.record.log.watched.intersection(&self.record.edited_resources);
        let of_one = edited.flat_map(|it| {
            [restart(0, StepMoment::Edit, Some(it)), restart(1, StepMoment::FirstWrite, Some(it))]
        });
        of_all.chain(of_one).flatten().collect()
    }
}

fn faults_at_write(write: &WriteId) -> impl Iterator<Item = PlannedFault> {
    use WriteFault::{Conflict, CrashAfter, CrashBefore, LostReply, ServerError};
    let request = &write.request;
    // Nothing else can have created an object with a random name.
    let can_conflict =
        !request.is_exec() && (request.verb != Verb::Create || request.name.is_some());
    let faults = [CrashAfter, CrashBefore, LostReply, ServerError].into_iter();
    let faults = faults.chain(can_conflict.then_some(Conflict));
    faults.map(|fault| PlannedFault::AtWrite(write.clone(), fault))
}
