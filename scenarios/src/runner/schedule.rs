//! Tracks when faults start and end.
//!
//! Injecting a fault that is already active on the same target only postpones its end, so the fault is healed once.

use std::{collections::BTreeMap, time::Duration};

use chaos::{
    Observation,
    faults::{Fault, FaultLocation, ScheduledFault},
    targeting::{AwaitedClusterState, FaultDamageKind, FaultTarget, FaultTrigger, FaultVictim},
};

use self::FaultStartCondition::{Again, At, Postponed};

#[derive(Debug, Default)]
pub(crate) struct FaultSchedule {
    announced: Vec<(FaultStartCondition, ScheduledFault)>,
    lasting: Vec<UnhealedFault>,
    last_end: Option<Duration>,
    last_end_for_members: Option<Duration>,
    fired: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Debug)]
enum FaultStartCondition {
    At(Duration),
    /// The time of the next repetition, for a fault that repeats without limit.
    Again(Duration),
    When(AwaitedClusterState),
    /// The fault was due but no member matched its target. It is retried each time the cluster is observed.
    Postponed,
}

impl FaultStartCondition {
    fn is_met(self, now: Duration, observed: Option<&Observation>) -> bool {
        match self {
            Self::At(at) | Self::Again(at) => at <= now,
            Self::When(situation) => observed.is_some_and(|it| situation.matches_observation(it)),
            Self::Postponed => true,
        }
    }
}

#[derive(Debug)]
pub(crate) struct UnhealedFault {
    /// Injection time, relative to the start of the run.
    pub began: Duration,
    /// The time at which to heal the fault.
    pub until: Duration,
    pub fault: Fault,
    pub victim: Option<FaultVictim>,
}

impl FaultSchedule {
    /// Schedules a fault. Delays in its trigger are relative to `now`.
    pub(crate) fn schedule(&mut self, scheduled: ScheduledFault, now: Duration) {
        use FaultTrigger::*;
        let due = match scheduled.trigger {
            Now => At(now),
            In(span) | Every(span, _) => At(now + span.duration()),
            When(situation) => FaultStartCondition::When(situation),
        };
        self.announced.push((due, scheduled));
    }

    /// Queues a fault that found no target, to be retried until it finds one or is cancelled.
    pub(crate) fn postpone_until_target_exists(&mut self, fault: Fault) {
        let scheduled = ScheduledFault { trigger: FaultTrigger::Now, fault };
        if !self.announced.iter().any(|(_, known)| *known == scheduled) {
            self.announced.push((Postponed, scheduled));
        }
    }

    pub(crate) fn count_fault_injection(&mut self, fault: &Fault) {
        *self.fired.entry(fault.kind_name()).or_default() += 1;
    }

    #[must_use]
    pub(crate) fn injection_count_for_fault_kind(&self, fault: &Fault) -> u64 {
        self.fired.get(&fault.kind_name()).copied().unwrap_or_default()
    }

    /// Returns the next time at which a timed fault starts or an active one ends.
    #[must_use]
    pub(crate) fn next_event_time(&self) -> Option<Duration> {
        let comes = self.announced.iter().filter_map(|(due, _)| match due {
            At(at) | Again(at) => Some(*at),
            FaultStartCondition::When(_) | Postponed => None,
        });
        comes.chain(self.next_end_time()).min()
    }

    #[must_use]
    pub(crate) fn next_end_time(&self) -> Option<Duration> {
        self.lasting.iter().map(|it| it.until).min()
    }

    /// Removes and returns the faults that are due. A fault is due if its start time is `now` or earlier, or if
    /// `observed` shows the cluster state that it waits for. A repeating fault is scheduled again.
    pub(crate) fn take_due(&mut self, now: Duration, observed: Option<&Observation>) -> Vec<Fault> {
        let taken: Vec<_> =
            self.announced.extract_if(.., |(due, _)| due.is_met(now, observed)).collect();
        self.announced.extend(taken.iter().filter_map(|(_, fired)| next_repetition(*fired, now)));
        taken.into_iter().map(|(_, scheduled)| scheduled.fault).collect()
    }

    /// If the same fault is already active on `victim`, postpones its end and returns it.
    pub(crate) fn extend_fault_if_active(
        &mut self,
        fault: &Fault,
        victim: Option<&FaultVictim>,
        now: Duration,
    ) -> Option<&UnhealedFault> {
        let span = fault.duration()?;
        let known = self.lasting.iter_mut().find(|it| {
            it.fault.has_same_kind_and_strength(fault)
                && fault_target_key(&it.fault, it.victim.as_ref())
                    == fault_target_key(fault, victim)
        })?;
        known.until = known.until.max(now + span.duration());
        Some(known)
    }

    /// Records an injected fault as active, unless it is instantaneous.
    pub(crate) fn record_start(
        &mut self,
        fault: Fault,
        victim: Option<FaultVictim>,
        now: Duration,
    ) {
        let until = match (fault.duration(), fault.triggering_call_number_and_kind()) {
            (Some(span), _) => now + span.duration(),
            // A fault that waits for an API call stays active until it is healed.
            (None, Some(_)) => Duration::MAX,
            (None, None) => return,
        };
        self.lasting.push(UnhealedFault { began: now, until, fault, victim });
    }

    pub(crate) fn take_expired(&mut self, now: Duration) -> Vec<UnhealedFault> {
        self.lasting.extract_if(.., |it| it.until <= now).collect()
    }

    pub(crate) fn active_faults(&self) -> impl Iterator<Item = &UnhealedFault> {
        self.lasting.iter()
    }

    /// Removes and returns the active faults for which `is_over` returns true.
    pub(crate) fn take_if(
        &mut self,
        is_over: impl Fn(&UnhealedFault) -> bool,
    ) -> Vec<UnhealedFault> {
        self.lasting.extract_if(.., |it| is_over(it)).collect()
    }

    pub(crate) fn track_active_fault(&mut self, injected: UnhealedFault) {
        self.lasting.push(injected);
    }

    pub(crate) fn record_fault_end(&mut self, victim: Option<&FaultVictim>, now: Duration) {
        self.last_end = Some(now);
        if victim.is_some() {
            self.last_end_for_members = Some(now);
        }
    }

    /// Returns the scenario lines of the scheduled faults that have not fired yet.
    #[must_use]
    pub(crate) fn describe_pending_faults(&self) -> Vec<String> {
        let faults = self.announced.iter().filter(|(due, _)| !matches!(due, Again(_)));
        faults.map(|(_, scheduled)| scheduled.to_string()).collect()
    }

    #[must_use]
    pub(crate) fn describe_faults_younger_than(&self, age: Duration, now: Duration) -> Vec<String> {
        // Exclude faults that wait for an API call, which have no duration.
        let young =
            self.lasting.iter().filter(|it| it.fault.triggering_call_number_and_kind().is_none());
        let young = young.filter(|it| now.saturating_sub(it.began) < age);
        young.map(|it| it.fault.to_string()).collect()
    }

    /// Drops all scheduled faults and makes the active ones expire now.
    pub(crate) fn cancel_all(&mut self, now: Duration) {
        self.announced.clear();
        for lasting in &mut self.lasting {
            lasting.until = lasting.until.min(now);
        }
    }

    /// Returns the largest client traffic multiplier of any active fault, or 1.
    #[must_use]
    pub(crate) fn traffic_multiplier(&self) -> u32 {
        self.lasting.iter().filter_map(|it| it.fault.client_traffic_multiplier()).max().unwrap_or(1)
    }

    #[must_use]
    pub(crate) fn has_no_active_faults(&self) -> bool {
        self.lasting.is_empty()
    }

    /// Whether a fault may disturb the cluster. A node that stays dead becomes the normal state, in which all checks apply.
    #[must_use]
    pub(crate) fn has_disturbing_fault(&self, now: Duration) -> bool {
        /// Kubernetes evicts the pods of a dead node after five minutes and 40 seconds.
        const SETTLING_TIME: Duration = Duration::from_secs(7 * 60);
        let has_settled = |it: &UnhealedFault| {
            it.fault.target() == Some(FaultTarget::Expendable) && now >= it.began + SETTLING_TIME
        };
        !self.lasting.iter().all(has_settled)
    }

    /// Whether an older CRD is installed, so that the API server prunes newer fields from every reply.
    pub(crate) fn is_spec_pruned(&self) -> bool {
        self.lasting.iter().any(|it| it.fault.definition().damage == Some(FaultDamageKind::Schema))
    }

    #[must_use]
    pub(crate) fn last_fault_end(&self) -> Option<Duration> {
        self.last_end
    }

    #[must_use]
    pub(crate) fn last_member_fault_end_time(&self) -> Option<Duration> {
        self.last_end_for_members
    }
}

/// Returns a key that identifies the target of a fault: a node name, a pod UID, or the UIDs of two pods.
fn fault_target_key<'a>(fault: &Fault, victim: Option<&'a FaultVictim>) -> Option<[&'a str; 2]> {
    let victim = victim?;
    let own =
        if fault.definition().place == FaultLocation::Node { &victim.node } else { &victim.uid };
    let mut ends = [own.as_str(), victim.peer.as_ref().map_or("", |peer| &peer.uid)];
    // Ignore the direction of a fault between two pods.
    ends.sort_unstable();
    Some(ends)
}

fn next_repetition(
    fired: ScheduledFault,
    now: Duration,
) -> Option<(FaultStartCondition, ScheduledFault)> {
    let FaultTrigger::Every(span, times) = fired.trigger else { return None };
    let at = now + span.duration();
    let trigger = match times {
        None => return Some((Again(at), fired)),
        Some(0 | 1) => return None,
        Some(times) => FaultTrigger::Every(span, Some(times - 1)),
    };
    Some((At(at), ScheduledFault { trigger, ..fired }))
}

#[cfg(test)]
mod tests {
    use chaos::Span;

    use super::*;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    fn pause_fault(for_s: u64) -> Fault {
        let span = Span::from_millis(for_s * 1000).expect("a span");
        Fault::from_name("pause").expect("a fault").with_duration(span)
    }

    fn victim(uid: &str) -> Option<FaultVictim> {
        let (pod, node) = ("demo-0".to_owned(), "node-1".to_owned());
        Some(FaultVictim { pod, uid: uid.to_owned(), node, peer: None })
    }

    #[test]
    fn repeated_fault_extends_the_active_one() {
        let mut schedule = FaultSchedule::default();
        schedule.record_start(pause_fault(10), victim("a"), seconds(0));
        let (again, now) = (pause_fault(10), seconds(5));
        assert!(schedule.extend_fault_if_active(&again, victim("a").as_ref(), now).is_some());
        assert!(schedule.extend_fault_if_active(&again, victim("b").as_ref(), now).is_none());
        let young = schedule.describe_faults_younger_than(seconds(3), seconds(2));
        assert_eq!(young, [pause_fault(10).to_string()]);
        assert!(schedule.describe_faults_younger_than(seconds(3), seconds(3)).is_empty());
        assert!(schedule.take_expired(seconds(14)).is_empty());
        assert_eq!(schedule.take_expired(seconds(15)).len(), 1);
        assert!(schedule.has_no_active_faults());
    }

    #[test]
    fn a_postponed_fault_is_due_once_at_the_next_observation() {
        let mut schedule = FaultSchedule::default();
        schedule.postpone_until_target_exists(pause_fault(1));
        schedule.postpone_until_target_exists(pause_fault(1));
        assert_eq!(schedule.next_event_time(), None);
        assert_eq!(schedule.describe_pending_faults().len(), 1);
        assert_eq!(schedule.take_due(seconds(0), None), [pause_fault(1)]);
        assert!(schedule.describe_pending_faults().is_empty());
    }

    #[test]
    fn fault_repeats_n_times_or_forever() {
        for (times, expected) in [(Some(3), &[1, 2, 3][..]), (None, &[1, 2, 3, 4, 5])] {
            let mut schedule = FaultSchedule::default();
            let trigger = FaultTrigger::Every(Span::SECOND, times);
            schedule.schedule(ScheduledFault { trigger, fault: pause_fault(1) }, seconds(0));
            assert_eq!(schedule.describe_pending_faults().len(), 1);
            let came = (0..=5).filter(|at| !schedule.take_due(seconds(*at), None).is_empty());
            assert_eq!(came.collect::<Vec<_>>(), expected);
            assert!(schedule.describe_pending_faults().is_empty(), "no occurrence is pending");
        }
    }

    #[test]
    fn scheduled_fault_fires_once_unless_cancelled() {
        let mut schedule = FaultSchedule::default();
        let scheduled =
            ScheduledFault { trigger: FaultTrigger::In(Span::SECOND), fault: pause_fault(1) };
        schedule.schedule(scheduled, seconds(1));
        assert_eq!(schedule.next_event_time(), Some(seconds(2)));
        assert!(schedule.take_due(seconds(1), None).is_empty());
        assert_eq!(schedule.take_due(seconds(2), None), [pause_fault(1)]);
        assert!(schedule.take_due(seconds(2), None).is_empty());
        schedule.schedule(scheduled, seconds(2));
        assert_eq!(schedule.describe_pending_faults(), [scheduled.to_string()]);
        schedule.cancel_all(seconds(2));
        assert!(schedule.take_due(seconds(9), None).is_empty());
    }
}
