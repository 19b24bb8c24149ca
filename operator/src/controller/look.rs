//! One look at a cluster.
//!
//! Owns: the picture on which a round is planned, and seeing that there is none yet.
//! Always holds: what members say counts before what was known of them. Two writes that cannot wait for a plan are made
//! here: whose volumes are, and what has the StatefulSet make missing pods.
//! Deliberately does not know: what follows from it; that is the planner's.

use std::{collections::BTreeSet, ops::ControlFlow};

use tokio::time::Instant;

use super::{
    ReconcileFailed,
    member_setup::other_setup,
    progress::{Again, Reconcile},
    surroundings::Surroundings,
};
use crate::{
    api::RetentionPolicy,
    execute::WriteFailed,
    observe::{LiveObjects, Objects, Observed, live_pods, observe},
    plan::is_closed,
    resources::{follow_pod::made_from, stateful_set::RENDERING},
};

/// What Kubernetes refuses to have written before anything was looked at is told, and holds up nothing else: a rule for
/// volumes may be made later than they are, and a webhook may be away.
fn is_refusal(observed: &mut Observed, written: &Result<(), WriteFailed>) -> bool {
    let objection = written.as_ref().err().and_then(WriteFailed::objection);
    let is_refused = objection.is_some();
    observed.refused_write = observed.refused_write.take().or(objection);
    is_refused
}

/// What a round has seen.
pub(super) struct Look {
    pub(super) observed: Observed,
    pub(super) live: LiveObjects,
    pub(super) began: Instant,
}

impl Reconcile<'_> {
    /// Kubernetes beyond the caches, then every member. Breaks off where what was seen is no picture to plan on.
    pub(super) async fn look(
        &mut self,
        mut objects: Objects,
    ) -> Result<ControlFlow<Again, Look>, ReconcileFailed> {
        let (context, desired) = (self.context, self.desired);
        let began = Instant::now();
        objects.observed.status = self.progress.written.clone();
        objects.observed.certificates = self.certificates.state.clone();
        objects.observed.corruption = context.memory.corruption(self.cluster);
        let looked_afresh = self.progress.pods.is_some();
        if let Some(pods) = self.progress.pods.take() {
            objects.observed.pods = pods;
        }
        self.look_around(&mut objects).await?;
        let Objects { observed, live } = objects;
        let dial = context.backend.etcd.as_ref();
        let observed = observe(&desired.identity, observed, dial, self.connections).await;
        context.memory.know_corruption(self.cluster, &observed.corruption);
        let is_compacting = context.memory.is_compacting(self.cluster, &observed.databases);
        let mut observed = Observed { is_compacting, ..observed };
        if let Some(host) = observed.others.host.as_mut().filter(|_| context.old_crd.is_known()) {
            // Nobody could note down where its members are.
            let why = "the CustomResourceDefinition etcdclusters.etcd.etcd.io is that of an earlier release: apply the one of this release first";
            host.found = Err(why.to_owned());
        }
        let now = context.backend.clock.now();
        if let Some(setup) = other_setup(&self.progress.setup, desired, &observed, now) {
            self.progress.setup = setup;
            self.progress.certificates = None;
            self.progress.pods = looked_afresh.then_some(observed.pods);
            return Ok(ControlFlow::Break(Again::Now));
        }
        if !looked_afresh && self.is_worse(&observed) {
            let pods = live_pods(&context.backend.kube, &desired.identity).await;
            self.progress.pods = pods.ok().filter(|pods| *pods != observed.pods);
            if self.progress.pods.is_some() {
                return Ok(ControlFlow::Break(Again::Now));
            }
        }
        Ok(ControlFlow::Continue(Look { observed, live, began }))
    }

    /// Which volumes are deleted with the cluster is put right before anything that takes its time.
    async fn look_around(&self, objects: &mut Objects) -> Result<(), ReconcileFailed> {
        if self.desired.deleting {
            return Ok(());
        }
        let (context, executor) = (self.context, self.executor());
        // Whoever says it may delete the cluster in the next moment.
        let keeps = self.desired.retention == RetentionPolicy::Retain;
        let is_left_alone = self.desired.paused;
        objects.observed.refused_write = context.memory.refused_lately(self.cluster);
        if objects.observed.refused_write.is_none() && (keeps || !is_left_alone) {
            let owned = executor.own_claims(&objects.live, &objects.observed.status).await;
            if !is_refusal(&mut objects.observed, &owned) {
                owned?;
            }
            if let Some(write) = &objects.observed.refused_write {
                context.memory.refused(self.cluster, write.clone());
            }
        }
        objects.observed.release_waits = self.waits_for_others(&objects.observed);
        let surroundings = Surroundings {
            backend: &context.backend,
            stores: &context.stores,
            clusters: &context.clusters,
            cluster: self.cluster,
            desired: self.desired,
            has_image: context.options.agent_image.is_some(),
            is_ours: &|object| context.memory.was_applied_lately(self.cluster, object),
        };
        let may_be_made = surroundings.look(objects).await.map_err(ReconcileFailed::Objects)?;
        let follower = executor.follower(&objects.observed);
        if let Some(backups) = &mut objects.observed.backups {
            backups.log.made_from = follower.as_ref().and_then(made_from);
        }
        if let Some(set) =
            objects.live.stateful_set.as_ref().filter(|_| may_be_made && !is_left_alone)
        {
            let asked = executor.ask_for_pods(set, context.backend.clock.now()).await;
            if !is_refusal(&mut objects.observed, &asked) {
                asked?;
            }
        }
        Ok(())
    }

    /// Whether members are outdated only since this release makes pods in another way, and other clusters
    /// come first.
    fn waits_for_others(&self, observed: &Observed) -> Option<String> {
        let memory = &self.context.memory;
        let pods = observed.pods.values();
        let outdated =
            pods.filter(|pod| pod.template.as_ref() != Some(&self.desired.template_hash));
        let (mut count, mut by_release) = (0, true);
        for pod in outdated {
            count += 1;
            by_release &= pod.rendering < RENDERING;
        }
        let now = self.context.backend.clock.now();
        if count == 0 || self.desired.paused || is_closed(self.desired, observed, now) {
            memory.end_turn(self.cluster);
            return None;
        }
        let edited = !by_release || observed.status.observed_generation != self.desired.generation;
        memory.turns_ahead(self.cluster, count, edited)
    }

    /// Whether a member that was ready does not answer, or cannot be asked.
    fn is_worse(&self, observed: &Observed) -> bool {
        let answer = observed.reports.iter().filter(|(_, it)| it.is_ok());
        let answer = answer.map(|(ordinal, _)| self.desired.identity.member(*ordinal));
        let answer: BTreeSet<String> = answer.collect();
        let mut members = self.progress.written.members.iter();
        members.any(|it| it.healthy && it.endpoints.is_empty() && !answer.contains(&it.name))
    }
}
