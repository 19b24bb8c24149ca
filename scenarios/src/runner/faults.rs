//! Injects and heals faults on schedule, and chooses their targets. [`chaos::faults`] implements the injection.
//!
//! A fault that names a nonexistent target fails the run. There are two exceptions, which are only reported and
//! skipped: faults that were scheduled for later, and faults in `unscripted` scenarios.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{
    Observation,
    faults::{Fault, FaultLocation, ScheduledFault, node_zones},
    targeting::{FaultTarget, FaultTrigger, FaultVictim},
    world::{
        FaultState, World,
        WorldOperationError::{self, CannotDo, Etcd, Kubernetes},
    },
};

use super::{OBSERVE_INTERVAL, RunFailure, ScenarioRun, StepResult, schedule::UnhealedFault};
use crate::{
    client::User,
    report::{
        TimelineEntrySource, UntestedFault,
        UntestedFaultReason::{self, EndedEarly, HadNoEffect, HitNobody, NeverTookEffect},
        Verdict,
        run::DiagramMarkerKind,
    },
    scenario::Cluster,
};

const API_RETRY_INTERVAL: Duration = Duration::from_millis(250);

impl ScenarioRun<'_> {
    pub(super) async fn inject_or_schedule_fault(
        &mut self,
        scheduled: ScheduledFault,
    ) -> StepResult {
        if scheduled.trigger == FaultTrigger::Now {
            // Choose targets from a fresh observation.
            self.observe_and_check_invariants().await?;
            return self.start_fault(scheduled.fault, !self.is_unscripted).await;
        }
        self.faults.schedule(scheduled, self.user.elapsed());
        Ok(())
    }

    pub(super) async fn heal_all_faults(&mut self) -> StepResult {
        self.faults.cancel_all(self.user.elapsed());
        loop {
            self.heal_expired_faults().await?;
            if self.faults.has_no_active_faults() {
                return Ok(());
            }
            self.user.sleep_for(API_RETRY_INTERVAL).await;
        }
    }

    /// Sleeps until the next observation is due, then starts and heals the faults that are due. Wakes up early if a
    /// fault is due sooner, and never sleeps longer than `max_sleep`.
    pub(super) async fn advance_time(&mut self, max_sleep: Duration) -> StepResult {
        self.advance_time_with_observe_interval(max_sleep, OBSERVE_INTERVAL).await
    }

    pub(super) async fn advance_time_with_observe_interval(
        &mut self,
        max_sleep: Duration,
        observe_interval: Duration,
    ) -> StepResult {
        let now = self.user.elapsed();
        self.clients.set_rate_multiplier(self.faults.traffic_multiplier());
        let due = self.faults.next_event_time().map_or(max_sleep, |at| at.saturating_sub(now));
        self.user.sleep_for(observe_interval.min(max_sleep).min(due)).await;
        self.process_due_faults().await
    }

    async fn process_due_faults(&mut self) -> StepResult {
        self.heal_expired_faults().await?;
        self.user.faults.follow_members().await?;
        let now = self.user.elapsed();
        for fault in self.faults.take_due(now, self.last.as_ref()) {
            self.start_fault(fault, false).await?;
        }
        Ok(())
    }

    /// Returns the faults that the run has not tested. Call at the end of a passing run.
    pub(super) fn take_untested_faults(&mut self) -> Vec<UntestedFault> {
        let active = self.faults.active_faults();
        let found: Vec<_> = active
            .filter_map(|it| Some((it.fault, shortfall(self.user, self.last.as_ref(), it)?)))
            .collect();
        for (fault, reason) in found {
            self.record_untested_fault(&fault, reason);
        }
        self.fault_ledger.take_untested_faults(&self.faults)
    }

    fn add_fault_note(&mut self, message: String) {
        self.events.add(TimelineEntrySource::Fault, message);
    }

    async fn heal_expired_faults(&mut self) -> StepResult {
        self.heal_faults_that_ended_early().await?;
        for lasting in self.faults.take_expired(self.user.elapsed()) {
            self.heal_fault(lasting).await?;
        }
        Ok(())
    }

    async fn heal_faults_that_ended_early(&mut self) -> StepResult {
        let (user, observed) = (self.user, self.last.as_ref());
        for lasting in self.faults.take_if(|it| shortfall(user, observed, it) == Some(EndedEarly)) {
            self.heal_fault(lasting).await?;
        }
        Ok(())
    }

    /// Runs `request`, and retries it on Kubernetes errors until the test environment's retry timeout expires.
    pub(super) async fn with_api_retries<T>(
        &mut self,
        request: impl AsyncFn(&User, &Cluster) -> Result<T, WorldOperationError>,
    ) -> Result<T, RunFailure> {
        let (user, cluster) = (self.user, &self.scenario.cluster);
        let deadline = user.elapsed() + user.world.request_retry_timeout();
        loop {
            let next = self.faults.next_end_time().unwrap_or(Duration::MAX);
            let next = next.saturating_sub(user.elapsed());
            let answer = tokio::select! {
                biased;
                answer = request(user, cluster) => Some(answer),
                () = user.sleep_for(next), if !user.world.request_retry_timeout().is_zero() => None,
            };
            match answer {
                Some(Err(Kubernetes { .. })) if user.elapsed() < deadline => {
                    user.sleep_for(API_RETRY_INTERVAL).await;
                }
                Some(answer) => return Ok(answer?),
                None => {}
            }
            // A fault may be causing the errors, so faults must still end on time.
            self.heal_expired_faults().await?;
        }
    }

    async fn start_fault(&mut self, fault: Fault, must_inject: bool) -> StepResult {
        // Otherwise this fault could be taken for an extension of one that has just ended early.
        self.heal_faults_that_ended_early().await?;
        let Some(target) = fault.target() else {
            let (world, nothing) = (&*self.user.world, Observation::default());
            let observed = self.last.as_ref().unwrap_or(&nothing);
            if !(fault.definition().can_hit)(world, observed, &FaultVictim::default()) {
                return self.handle_fault_without_target(fault, must_inject);
            }
            return self.inject_fault(fault, None, must_inject).await;
        };
        let victims = self.choose_victims(&fault, target).await?;
        if victims.is_empty() {
            return self.handle_fault_without_target(fault, must_inject);
        }
        for victim in victims {
            self.inject_fault(fault, Some(victim), must_inject).await?;
        }
        Ok(())
    }

    async fn inject_fault(
        &mut self,
        fault: Fault,
        victim: Option<FaultVictim>,
        must_inject: bool,
    ) -> StepResult {
        let suffix = victim.as_ref().map_or(String::new(), |victim| format!(" ({victim})"));
        self.add_fault_note(format!("fault: {fault}{suffix}"));
        let now = self.user.elapsed();
        self.faults.count_fault_injection(&fault);
        if let Some(active) = self.faults.extend_fault_if_active(&fault, victim.as_ref(), now) {
            self.user.faults.postpone_end(&active.fault, active.until.saturating_sub(now));
            return Ok(());
        }
        if self.is_unscripted {
            self.oracles.record_fault(&fault);
        }
        self.checks.record_fault(&fault, self.user.elapsed());
        let (cluster, world) = (&self.scenario.cluster, &*self.user.world);
        let state = match self.user.faults.start_fault(&cluster.name, fault, victim.as_ref()).await
        {
            Err(CannotDo { what, .. }) if self.is_soak => {
                self.events.add_note(format!(
                    "skipped a fault, because this test environment cannot {what}"
                ));
                return Ok(());
            }
            Err(failed @ Kubernetes { .. })
                if !must_inject && !world.request_retry_timeout().is_zero() =>
            {
                self.add_fault_note(format!("could not inject the fault `{fault}`: {failed}"));
                return self.abandon_fault(&fault, victim.as_ref()).await;
            }
            Err(failed @ (Kubernetes { .. } | Etcd(_))) if self.is_unscripted => {
                self.add_fault_note(format!("fault: skipped, {failed}"));
                return self.abandon_fault(&fault, victim.as_ref()).await;
            }
            done => done?,
        };
        let lacks_traffic =
            fault.client_traffic_multiplier().is_some() && self.scenario.traffic.is_none();
        if state == FaultState::NoEffect || lacks_traffic {
            self.add_fault_note(format!("fault: `{fault}` found nothing to act on{suffix}"));
            return self.abandon_fault(&fault, victim.as_ref()).await;
        }
        self.fault_ledger.record_injection(&fault, self.last.as_ref());
        let about =
            fault.duration().map_or(DiagramMarkerKind::Fault, |_| DiagramMarkerKind::FaultBegins);
        self.events.mark(about, fault.to_string(), victim.as_ref().map(|it| it.pod.clone()));
        self.faults.record_start(fault, victim, now);
        Ok(())
    }

    /// Records a fault as untested, and undoes the part of it that was injected.
    async fn abandon_fault(&mut self, fault: &Fault, victim: Option<&FaultVictim>) -> StepResult {
        self.record_untested_fault(fault, HadNoEffect);
        match self.user.faults.end_fault(fault, victim).await {
            // The cleanup at the end of the run tries again.
            Ok(()) | Err(Kubernetes { .. }) => Ok(()),
            Err(failed) => Err(failed.into()),
        }
    }

    async fn choose_victims(
        &mut self,
        fault: &Fault,
        target: FaultTarget,
    ) -> Result<Vec<FaultVictim>, RunFailure> {
        let zones: BTreeMap<String, String> = if target == FaultTarget::Zone || fault.hits_zone() {
            self.with_api_retries(async |user, _| node_zones(user.world.kube()).await).await?
        } else {
            // Each node is a failure domain of its own.
            let pods = self.last.iter().flat_map(|observed| &observed.pods);
            pods.map(|pod| (pod.node.clone(), pod.node.clone())).collect()
        };
        let Some(observed) = &self.last else { return Ok(Vec::new()) };
        let world = &*self.user.world;
        let injections = self.faults.injection_count_for_fault_kind(fault);
        let choice = fault.derive_seed(world.seed(), injections).derive("victim").0;
        let can_hit = |victim: &FaultVictim| can_inject_into(fault, world, observed, victim);
        let mut victims: Vec<FaultVictim> = match fault.peer() {
            Some(peer) => target.choose_victim_pair(peer, observed, choice).into_iter().collect(),
            None if target.accepts_any_member() && !target.selects_multiple_members() => {
                let ranked = target.ranked_victims(observed, choice);
                ranked.into_iter().find(can_hit).into_iter().collect()
            }
            None => target.find_all_victims(observed, &zones),
        };
        victims.retain(can_hit);
        if fault.definition().place == FaultLocation::Node {
            // Inject a node fault once per node, even if it runs several targets.
            let mut nodes = BTreeSet::new();
            victims.retain(|it| !it.node.is_empty() && nodes.insert(it.node.clone()));
        }
        Ok(victims)
    }

    /// Does nothing in a soak run, to limit memory use.
    fn record_untested_fault(&mut self, fault: &Fault, reason: UntestedFaultReason) {
        if !self.is_soak {
            self.fault_ledger.record_untested_fault(fault, reason);
        }
    }

    fn handle_fault_without_target(&mut self, fault: Fault, must_inject: bool) -> StepResult {
        if fault.has_random_target() && !must_inject {
            self.faults.postpone_until_target_exists(fault);
            return Ok(());
        }
        let pods = self.last.iter().flat_map(|observed| observed.all_pods());
        let pods: Vec<&str> = pods.map(|pod| pod.name.as_str()).collect();
        let there = if pods.is_empty() { "none".to_owned() } else { pods.join(", ") };
        let reason = format!("`{fault}` found no target among the existing pods ({there})");
        self.add_fault_note(format!("fault: {reason}"));
        if must_inject && !fault.has_random_target() {
            return Err(RunFailure::new(Verdict::Crash, reason));
        }
        self.record_untested_fault(&fault, HitNobody);
        Ok(())
    }

    async fn heal_fault(&mut self, injected: UnhealedFault) -> StepResult {
        let (fault, victim) = (&injected.fault, injected.victim.as_ref());
        let now = self.user.elapsed();
        let untested = shortfall(self.user, self.last.as_ref(), &injected);
        if let Some(reason) = untested {
            self.record_untested_fault(fault, reason);
        }
        match self.user.faults.end_fault(fault, victim).await {
            // Retry later: another fault may be blocking the API server.
            Err(Kubernetes { .. })
                if now < injected.until + self.user.world.request_retry_timeout() =>
            {
                self.faults.track_active_fault(injected);
            }
            healed => {
                healed?;
                let early = if untested == Some(EndedEarly) {
                    " (early: its process or pod is gone)"
                } else {
                    ""
                };
                self.add_fault_note(format!("fault ended: {fault}{early}"));
                self.faults.record_fault_end(victim, self.user.elapsed());
                let pod = victim.map(|victim| victim.pod.clone());
                self.events.mark(DiagramMarkerKind::FaultEnds, fault.to_string(), pod);
            }
        }
        Ok(())
    }
}

/// Returns why an active fault would count as untested if it ended now.
fn shortfall(
    user: &User,
    observed: Option<&Observation>,
    active: &UnhealedFault,
) -> Option<UntestedFaultReason> {
    let (fault, victim) = (&active.fault, active.victim.as_ref());
    // A fault follows its member by pod name, and a generated name never comes back.
    let is_gone = |victim: &FaultVictim| {
        let has_ordinal = victim.pod.rsplit('-').next().is_some_and(|it| it.parse::<u32>().is_ok());
        !has_ordinal && observed.is_some_and(|it| it.all_pods().all(|pod| pod.name != victim.pod))
    };
    let has_lost_pod =
        fault.definition().place == FaultLocation::Member && victim.is_some_and(is_gone);
    if has_lost_pod || user.faults.is_in_state(fault, victim, FaultState::EndedEarly) {
        return Some(EndedEarly);
    }
    user.faults.is_in_state(fault, victim, FaultState::Waiting).then_some(NeverTookEffect)
}

/// Whether `fault` can be injected into the pod `victim`. A fault with a random target also requires a pod on which it
/// has an effect: a scheduled pod for node and data-loss faults, and a running pod for all others.
fn can_inject_into(
    fault: &Fault,
    world: &dyn World,
    observed: &Observation,
    victim: &FaultVictim,
) -> bool {
    let definition = fault.definition();
    let has_effect = if definition.place == FaultLocation::Node || definition.destroys_data {
        !victim.node.is_empty()
    } else {
        observed.pods.iter().any(|pod| pod.uid == victim.uid && pod.running)
    };
    (has_effect || !fault.has_random_target()) && (definition.can_hit)(world, observed, victim)
}
