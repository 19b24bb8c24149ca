//! Injects and heals faults according to the schedule, and chooses their targets. [`crate::faults`] implements the
//! injection.
//!
//! A scheduled fault without a target is reported and skipped. An immediate fault whose named target is missing fails
//! the run.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{
    Observation,
    fault::{Circumstance, Target, Trigger, Victim},
};

use super::{LOOK_EVERY, Run, Stopped, schedule::Lasting};
use crate::{
    faults::{Fault, Place, ScheduledFault, zones},
    report::Verdict,
    run::About,
    scenario::Cluster,
    user::User,
    world::{World, WorldFailed},
};

/// Interval between retries while the API server is unavailable.
const ASK_AGAIN: Duration = Duration::from_millis(250);

impl Run<'_> {
    /// Injects the fault now, or schedules it according to its trigger.
    pub(super) async fn strike(&mut self, scheduled: ScheduledFault) -> Result<(), Stopped> {
        if scheduled.trigger == Trigger::Now {
            // Choose targets from a fresh observation.
            self.look().await?;
            return self.begin(scheduled.fault, !self.scenario.unscripted).await;
        }
        self.faults.announce(scheduled, self.user.elapsed());
        Ok(())
    }

    /// Ends all active faults and cancels the scheduled ones.
    pub(super) async fn heal(&mut self) -> Result<(), Stopped> {
        self.faults.cancel(self.user.elapsed());
        loop {
            self.end_what_is_over().await?;
            if self.faults.is_over() {
                return Ok(());
            }
            self.user.pass(ASK_AGAIN).await;
        }
    }

    /// Sleeps until the next observation or fault event, for at most `limit`, then starts and ends the faults that are
    /// due.
    pub(super) async fn pass(&mut self, limit: Duration) -> Result<(), Stopped> {
        self.pass_up_to(limit, LOOK_EVERY).await
    }

    /// Like `advance_time`, with `look_every` as the observation interval.
    pub(super) async fn pass_up_to(
        &mut self,
        limit: Duration,
        look_every: Duration,
    ) -> Result<(), Stopped> {
        let now = self.user.elapsed();
        if let Some(traffic) = &self.traffic {
            traffic.multiply(self.faults.load());
        }
        let due = self.faults.next().map_or(limit, |at| at.saturating_sub(now));
        self.user.pass(look_every.min(limit).min(due)).await;
        self.due().await
    }

    /// Heals expired faults and injects those that are due.
    async fn due(&mut self) -> Result<(), Stopped> {
        self.end_what_is_over().await?;
        self.follow_links().await?;
        let now = self.user.elapsed();
        for fault in self.faults.take_due(now, self.last.as_ref()) {
            self.begin(fault, false).await?;
        }
        Ok(())
    }

    /// Moves link faults to recreated pods, so that the operator cannot escape a broken link by replacing a pod.
    async fn follow_links(&mut self) -> Result<(), Stopped> {
        let Some(look) = &self.last else { return Ok(()) };
        for (fault, before, now) in self.faults.follow(look) {
            self.note(format!("fault: `{fault}` continues on the new pod ({now})"));
            self.user.heal(&fault, Some(&before)).await?;
            self.user.inject(&self.scenario.cluster, fault, Some(&now)).await?;
        }
        Ok(())
    }

    async fn end_what_is_over(&mut self) -> Result<(), Stopped> {
        for lasting in self.faults.take_ended(self.user.elapsed()) {
            self.end(lasting).await?;
        }
        Ok(())
    }

    /// Retries `ask` on Kubernetes errors until the world's retry timeout. Keeps healing expired faults, because one of
    /// them may be the cause.
    pub(super) async fn patiently<T>(
        &mut self,
        ask: impl AsyncFn(&User, &Cluster) -> Result<T, WorldFailed>,
    ) -> Result<T, Stopped> {
        let (user, cluster) = (self.user, &self.scenario.cluster);
        let deadline = user.elapsed() + user.world.patience();
        loop {
            let next = self.faults.next_end().unwrap_or(Duration::MAX);
            let next = next.saturating_sub(user.elapsed());
            let answer = tokio::select! {
                biased;
                answer = ask(user, cluster) => Some(answer),
                () = user.pass(next), if !user.world.patience().is_zero() => None,
            };
            match answer {
                Some(Err(WorldFailed::Kubernetes { .. })) if user.elapsed() < deadline => {
                    user.pass(ASK_AGAIN).await;
                }
                Some(answer) => return Ok(answer?),
                None => {}
            }
            self.end_what_is_over().await?;
        }
    }

    async fn begin(&mut self, fault: Fault, must: bool) -> Result<(), Stopped> {
        let Some(target) = fault.target() else {
            let (world, nothing) = (&*self.user.world, Observation::default());
            let look = self.last.as_ref().unwrap_or(&nothing);
            if !(fault.row().can_hit)(world, look, &Victim::default()) {
                return self.nobody(fault, must);
            }
            return self.hit(fault, None, must).await;
        };
        let victims = self.victims(&fault, target).await?;
        if victims.is_empty() {
            return self.nobody(fault, must);
        }
        for victim in victims {
            self.hit(fault, Some(victim), must).await?;
        }
        Ok(())
    }

    async fn hit(
        &mut self,
        fault: Fault,
        victim: Option<Victim>,
        must: bool,
    ) -> Result<(), Stopped> {
        let whom = victim.as_ref().map_or(String::new(), |victim| format!(" ({victim})"));
        self.note(format!("fault: {fault}{whom}"));
        let now = self.user.elapsed();
        self.faults.count_firing(&fault);
        if self.faults.prolong(&fault, victim.as_ref(), now) {
            return Ok(());
        }
        self.allow_for(&fault);
        let cluster = &self.scenario.cluster;
        match self.user.inject(cluster, fault, victim.as_ref()).await {
            Err(WorldFailed::CannotDo { what, .. }) if self.leaves_out_what_cannot_be_done => {
                self.note(format!("skipped, not supported in this world: {what}"));
                return Ok(());
            }
            Err(failed @ WorldFailed::Kubernetes { .. })
                if !must && !self.user.world.patience().is_zero() =>
            {
                self.note(format!("fault not injected: {failed}"));
                return Ok(());
            }
            Err(failed @ (WorldFailed::Kubernetes { .. } | WorldFailed::Etcd(_)))
                if self.scenario.unscripted =>
            {
                self.note(format!("fault: skipped, {failed}"));
                self.missed(&fault);
                return Ok(());
            }
            done => done?,
        }
        self.count(&fault, victim.as_ref());
        self.unjudged.push(fault.to_string());
        self.faults.began(fault, victim, now);
        Ok(())
    }

    /// Chooses the members that the fault targets, from the last observation.
    async fn victims(&mut self, fault: &Fault, target: Target) -> Result<Vec<Victim>, Stopped> {
        let zones = match target {
            Target::Zone => self.patiently(async |user, _| zones(user.world.kube()).await).await?,
            _ => BTreeMap::new(),
        };
        let Some(look) = &self.last else { return Ok(Vec::new()) };
        let world = &*self.user.world;
        let choice = fault.seed(world.seed(), self.faults.fired(fault)).derive("victim").0;
        let can_hit = |victim: &Victim| can_hit(fault, world, look, victim);
        let mut victims: Vec<Victim> = match fault.peer() {
            Some(peer) => target.choose_link(peer, look, choice).into_iter().collect(),
            None if target.accepts_any() && !target.is_group() => {
                target.ranked(look, choice).into_iter().find(can_hit).into_iter().collect()
            }
            None => target.find_all(look, &zones),
        };
        victims.retain(can_hit);
        if fault.row().place == Place::Node {
            // Inject a node fault once per node, even if it runs several targets.
            let mut nodes = BTreeSet::new();
            victims.retain(|it| !it.node.is_empty() && nodes.insert(it.node.clone()));
        }
        Ok(victims)
    }

    /// Counts the fault by kind and cluster state, and emits its marker.
    fn count(&mut self, fault: &Fault, victim: Option<&Victim>) {
        let circumstance = Circumstance::of(self.last.as_ref());
        let met = format!("{} {}", fault.kind(), circumstance.words());
        *self.situations.entry(met).or_default() += 1;
        let about = if fault.lasts().is_some() { About::FaultBegins } else { About::Fault };
        let whom = victim.map(|victim| victim.pod.clone());
        self.mark(about, fault.to_string(), whom);
    }

    /// Tells the invariants and oracles what a fault is about to damage.
    fn allow_for(&mut self, fault: &Fault) {
        if self.scenario.unscripted {
            self.before_fault(fault);
        }
        if fault.row().destroys_data {
            self.destroyed = Some(self.user.elapsed());
        }
        if let Some(damage) = fault.row().damage {
            self.watch.allow_for(damage);
        }
    }

    fn nobody(&mut self, fault: Fault, must: bool) -> Result<(), Stopped> {
        if fault.chooses_its_victim() && !must {
            self.faults.postpone(fault);
            return Ok(());
        }
        let pods = self.last.iter().flat_map(|look| look.all_pods());
        let pods: Vec<&str> = pods.map(|pod| pod.name.as_str()).collect();
        let there = if pods.is_empty() { "none".to_owned() } else { pods.join(", ") };
        let reason = format!("`{fault}` found no target; existing pods: {there}");
        self.note(format!("fault: {reason}"));
        if must && !fault.chooses_its_victim() {
            let verdict = Verdict::Crash;
            return Err(Stopped::new(verdict, reason));
        }
        self.missed(&fault);
        Ok(())
    }

    async fn end(&mut self, lasting: Lasting) -> Result<(), Stopped> {
        let (fault, victim) = (&lasting.fault, lasting.victim.as_ref());
        let now = self.user.elapsed();
        match self.user.heal(fault, victim).await {
            // Retry later: another fault may be blocking the API server.
            Err(WorldFailed::Kubernetes { .. })
                if now < lasting.until + self.user.world.patience() =>
            {
                self.faults.try_again(lasting);
            }
            healed => {
                healed?;
                self.note(format!("fault ended: {fault}"));
                self.faults.ended(victim, self.user.elapsed());
                let whom = victim.map(|victim| victim.pod.clone());
                self.mark(About::FaultEnds, fault.to_string(), whom);
            }
        }
        Ok(())
    }
}

/// Whether the fault can target this member. A fault that chooses its own target skips members on which it would have
/// no effect.
fn can_hit(fault: &Fault, world: &dyn World, look: &Observation, victim: &Victim) -> bool {
    let row = fault.row();
    let has_effect = if row.place == Place::Node || row.destroys_data {
        !victim.node.is_empty()
    } else {
        look.pods.iter().any(|pod| pod.uid == victim.uid && pod.running)
    };
    (has_effect || !fault.chooses_its_victim()) && (row.can_hit)(world, look, victim)
}
