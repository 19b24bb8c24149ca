//! Tracks when faults start and end.
//!
//! Invariants: injecting a fault that is already active on the same target extends it, so it is healed only once.

use std::{collections::BTreeMap, time::Duration};

use chaos::{
    Observation,
    fault::{Situation, Trigger, Victim},
};

use crate::faults::{Fault, Place, ScheduledFault};

/// The scheduled and active faults of a run.
#[derive(Debug, Default)]
pub struct FaultSchedule {
    announced: Vec<(Due, ScheduledFault)>,
    lasting: Vec<Lasting>,
    /// When the most recent fault ended.
    last_end: Option<Duration>,
    /// When the most recent fault that targeted a member ended.
    last_end_for_members: Option<Duration>,
    /// How often each kind of fault has fired.
    fired: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Debug)]
enum Due {
    At(Duration),
    /// The next occurrence of a fault that has fired before and repeats until cancelled.
    Again(Duration),
    When(Situation),
    /// The fault found no target, and is retried after every observation.
    Postponed,
}

impl Due {
    fn is_now(self, now: Duration, look: Option<&Observation>) -> bool {
        match self {
            Self::At(at) | Self::Again(at) => at <= now,
            Self::When(situation) => look.is_some_and(|look| situation.is_seen(look)),
            Self::Postponed => true,
        }
    }
}

/// An injected fault that has not been healed yet.
#[derive(Debug)]
pub struct Lasting {
    /// Injection time, relative to the start of the run.
    pub began: Duration,
    /// The time at which to heal the fault.
    pub until: Duration,
    pub fault: Fault,
    /// The targeted member, if any.
    pub victim: Option<Victim>,
}

impl FaultSchedule {
    /// Schedules a fault. Delays in its trigger are relative to `now`.
    pub fn announce(&mut self, scheduled: ScheduledFault, now: Duration) {
        let due = match scheduled.trigger {
            Trigger::Now => Due::At(now),
            Trigger::In(span) | Trigger::Every(span, _) => Due::At(now + span.duration()),
            Trigger::When(situation) => Due::When(situation),
        };
        self.announced.push((due, scheduled));
    }

    /// Queues a fault that found no target, to be retried until it finds one or is cancelled.
    pub fn postpone(&mut self, fault: Fault) {
        let scheduled = ScheduledFault { trigger: Trigger::Now, fault };
        if !self.announced.iter().any(|(_, known)| *known == scheduled) {
            self.announced.push((Due::Postponed, scheduled));
        }
    }

    /// Records that a fault has fired.
    pub fn count_firing(&mut self, fault: &Fault) {
        *self.fired.entry(fault.kind()).or_default() += 1;
    }

    /// How often faults of this kind have fired.
    #[must_use]
    pub fn fired(&self, fault: &Fault) -> u64 {
        self.fired.get(&fault.kind()).copied().unwrap_or_default()
    }

    /// Returns the next time at which a timed fault starts or an active one ends.
    #[must_use]
    pub fn next(&self) -> Option<Duration> {
        let comes = self.announced.iter().filter_map(|(due, _)| match due {
            Due::At(at) | Due::Again(at) => Some(*at),
            Due::When(_) | Due::Postponed => None,
        });
        comes.chain(self.next_end()).min()
    }

    /// Returns the next time at which an active fault ends.
    #[must_use]
    pub fn next_end(&self) -> Option<Duration> {
        self.lasting.iter().map(|it| it.until).min()
    }

    /// Removes and returns the faults that are triggered by `now` or by the observation `look`. Reschedules repeating
    /// ones.
    pub fn take_due(&mut self, now: Duration, look: Option<&Observation>) -> Vec<Fault> {
        let due = |due: &Due| due.is_now(now, look);
        let taken: Vec<_> = self.announced.extract_if(.., |(it, _)| due(it)).collect();
        self.announced.extend(taken.iter().filter_map(|(_, scheduled)| next_time(*scheduled, now)));
        taken.into_iter().map(|(_, scheduled)| scheduled.fault).collect()
    }

    /// Extends the same fault if it is already active on this target, and returns whether it was. Otherwise the first
    /// to expire would heal both.
    pub fn prolong(&mut self, fault: &Fault, victim: Option<&Victim>, now: Duration) -> bool {
        let Some(span) = fault.lasts() else {
            return false;
        };
        let known = self
            .lasting
            .iter_mut()
            .find(|it| it.fault.is_like(fault) && it.place() == place(fault, victim));
        let is_known = known.is_some();
        if let Some(known) = known {
            known.until = known.until.max(now + span.duration());
        }
        is_known
    }

    /// Records an injected fault as active, unless it is instantaneous.
    pub fn began(&mut self, fault: Fault, victim: Option<Victim>, at: Duration) {
        let until = match (fault.lasts(), fault.call()) {
            (Some(span), _) => at + span.duration(),
            // A fault that waits for an API call stays active until it is healed.
            (None, Some(_)) => Duration::MAX,
            (None, None) => return,
        };
        self.lasting.push(Lasting { began: at, until, fault, victim });
    }

    /// Removes and returns the active faults that have expired.
    pub fn take_ended(&mut self, now: Duration) -> Vec<Lasting> {
        self.lasting.extract_if(.., |it| it.until <= now).collect()
    }

    /// Moves link faults to the pods that replaced their endpoints. Returns each moved fault with its old and new
    /// target.
    pub fn follow(&mut self, look: &Observation) -> Vec<(Fault, Victim, Victim)> {
        let moved = self.lasting.iter_mut().filter_map(|it| {
            let ends = it.victim.as_mut().filter(|victim| victim.peer.is_some())?;
            let now = ends.successor(look).filter(|now| now != ends)?;
            Some((it.fault, std::mem::replace(ends, now.clone()), now))
        });
        moved.collect()
    }

    /// Requeues a fault that could not be healed.
    pub fn try_again(&mut self, lasting: Lasting) {
        self.lasting.push(lasting);
    }

    /// Records that a fault was healed at `now`.
    pub fn ended(&mut self, victim: Option<&Victim>, now: Duration) {
        self.last_end = Some(now);
        if victim.is_some() {
            self.last_end_for_members = Some(now);
        }
    }

    /// Returns the scenario lines of the scheduled faults that have not fired yet.
    #[must_use]
    pub fn announced(&self) -> Vec<String> {
        let faults = self.announced.iter().filter(|(due, _)| !matches!(due, Due::Again(_)));
        faults.map(|(_, scheduled)| scheduled.to_string()).collect()
    }

    /// Returns the scenario lines of the faults that have been active for less than `least`.
    #[must_use]
    pub fn younger_than(&self, least: Duration, now: Duration) -> Vec<String> {
        // Exclude faults that wait for an API call, which have no duration.
        let young = self.lasting.iter().filter(|it| it.fault.call().is_none());
        let young = young.filter(|it| now.saturating_sub(it.began) < least);
        young.map(|it| it.fault.to_string()).collect()
    }

    /// Drops all scheduled faults and makes the active ones expire now.
    pub fn cancel(&mut self, now: Duration) {
        self.announced.clear();
        for lasting in &mut self.lasting {
            lasting.until = lasting.until.min(now);
        }
    }

    /// Returns the largest client traffic multiplier of any active fault, or 1.
    #[must_use]
    pub fn load(&self) -> u32 {
        self.lasting.iter().filter_map(|it| it.fault.factor()).max().unwrap_or(1)
    }

    /// Whether no fault is active.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.lasting.is_empty()
    }

    /// When the most recent fault ended, or `None` if none has.
    #[must_use]
    pub fn over_since(&self) -> Option<Duration> {
        self.last_end
    }

    /// When the most recent fault that targeted a member ended, or `None` if none has.
    #[must_use]
    pub fn over_for_members_since(&self) -> Option<Duration> {
        self.last_end_for_members
    }
}

impl Lasting {
    fn place(&self) -> Option<[&str; 2]> {
        place(&self.fault, self.victim.as_ref())
    }
}

/// Identifies a fault's target: the node for node faults, otherwise the pod. The ends of a link are sorted, so its
/// direction is ignored.
fn place<'a>(fault: &Fault, victim: Option<&'a Victim>) -> Option<[&'a str; 2]> {
    let victim = victim?;
    let own = if fault.row().place == Place::Node { &victim.node } else { &victim.uid };
    let mut ends = [own.as_str(), victim.peer.as_ref().map_or("", |peer| &peer.uid)];
    ends.sort_unstable();
    Some(ends)
}

/// Returns the next occurrence of a repeating fault that has just fired, if any.
fn next_time(came: ScheduledFault, now: Duration) -> Option<(Due, ScheduledFault)> {
    let Trigger::Every(span, times) = came.trigger else { return None };
    let at = now + span.duration();
    let trigger = match times {
        None => return Some((Due::Again(at), came)),
        Some(0 | 1) => return None,
        Some(times) => Trigger::Every(span, Some(times - 1)),
    };
    Some((Due::At(at), ScheduledFault { trigger, ..came }))
}

#[cfg(test)]
mod tests {
    use chaos::Span;

    use super::*;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    fn paused(for_s: u64) -> Fault {
        let span = Span::from_millis(for_s * 1000).expect("a span");
        Fault::named("pause").expect("a fault").lasting(span)
    }

    fn victim(uid: &str) -> Option<Victim> {
        Some(Victim {
            pod: "demo-0".to_owned(),
            uid: uid.to_owned(),
            node: "node-1".to_owned(),
            peer: None,
        })
    }

    #[test]
    fn a_fault_that_comes_again_has_one_end() {
        let mut schedule = FaultSchedule::default();
        schedule.began(paused(10), victim("a"), seconds(0));
        assert!(schedule.prolong(&paused(10), victim("a").as_ref(), seconds(5)));
        assert!(!schedule.prolong(&paused(10), victim("b").as_ref(), seconds(5)));
        let young = schedule.younger_than(seconds(3), seconds(2));
        assert_eq!(young, [paused(10).to_string()]);
        assert!(schedule.younger_than(seconds(3), seconds(3)).is_empty());
        assert!(schedule.take_ended(seconds(14)).is_empty());
        assert_eq!(schedule.take_ended(seconds(15)).len(), 1);
        assert!(schedule.is_over());
    }

    #[test]
    fn a_postponed_fault_is_due_once_at_the_next_observation() {
        let mut schedule = FaultSchedule::default();
        schedule.postpone(paused(1));
        schedule.postpone(paused(1));
        assert_eq!((schedule.next(), schedule.announced().len()), (None, 1));
        assert_eq!(schedule.take_due(seconds(0), None), [paused(1)]);
        assert!(schedule.announced().is_empty());
    }

    #[test]
    fn a_fault_repeats_so_many_times_or_for_ever() {
        for (times, expected) in [(Some(3), &[1, 2, 3][..]), (None, &[1, 2, 3, 4, 5])] {
            let mut schedule = FaultSchedule::default();
            let trigger = Trigger::Every(Span::SECOND, times);
            schedule.announce(ScheduledFault { trigger, fault: paused(1) }, seconds(0));
            assert_eq!(schedule.announced().len(), 1);
            let came = (0..=5).filter(|at| !schedule.take_due(seconds(*at), None).is_empty());
            assert_eq!(came.collect::<Vec<_>>(), expected);
            assert!(schedule.announced().is_empty(), "no occurrence is pending");
        }
    }

    #[test]
    fn an_announced_fault_comes_once_and_not_after_it_was_cancelled() {
        let mut schedule = FaultSchedule::default();
        let scheduled = ScheduledFault { trigger: Trigger::In(Span::SECOND), fault: paused(1) };
        schedule.announce(scheduled, seconds(1));
        assert_eq!(schedule.next(), Some(seconds(2)));
        assert!(schedule.take_due(seconds(1), None).is_empty());
        assert_eq!(schedule.take_due(seconds(2), None), [paused(1)]);
        assert!(schedule.take_due(seconds(2), None).is_empty());
        schedule.announce(scheduled, seconds(2));
        assert_eq!(schedule.announced(), [scheduled.to_string()]);
        schedule.cancel(seconds(2));
        assert!(schedule.take_due(seconds(9), None).is_empty());
    }
}
