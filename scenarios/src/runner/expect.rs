//! Checks scenario expectations, polling until they are met or time out. A failure names what was missing or what
//! changed.

use std::time::Duration;

use chaos::{Observation, traffic::REQUEST_TIMEOUT};

use super::{LOOK_EVERY, Run, Stopped, data::holds};
use crate::{
    report::Verdict,
    run::Event,
    scenario::{Condition, Expectation, Span},
    user::User,
    world::WorldFailed,
};

/// Time the operator has to update the status and delete unneeded objects before it must be idle.
const TIDIES_UP: Duration = Duration::from_secs(10);

/// Time after a fault ends in which the operator's watches may still reconnect and cause status writes.
const SEES_AGAIN: Duration = Duration::from_secs(15);

/// Time after a fault ends in which a leader that was isolated may still step down and cause an election. etcd checks
/// its quorum once per election timeout (1 s by default).
const ELECTS_ANEW: Duration = Duration::from_secs(5);

/// Time after a member fault ends in which the status may still show the member as not ready, because a health check
/// was already in flight.
const LAST_LOOK: Duration = Duration::from_secs(3);

/// Interval between observations of a cluster that must stay stable. Shorter changes still show up as pod restarts or
/// operator writes.
const STEADY_LOOK: Duration = Duration::from_secs(1);

/// Minimum time for which the operator's idle API traffic is measured after a fault.
const AT_REST: Duration = Duration::from_secs(5);

/// Time that clients have to get a first write acknowledged before the read-back check fails.
const FIRST_WRITE: Duration = Duration::from_secs(10);

impl Run<'_> {
    pub(super) async fn expect(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        match expectation {
            Expectation::Members { count, within } => {
                let settled = |look: &Observation| look.settled_at(*count);
                self.wait_for(expectation, within.duration(), settled).await
            }
            Expectation::Stays { count, lasting } => {
                self.stays(expectation, *count, *lasting).await
            }
            Expectation::Beside { count, within } => {
                self.settles_beside(expectation, *count, *within).await
            }
            Expectation::NothingLeft { within } => self.gone(expectation, *within, false).await,
            Expectation::OnlyVolumesLeft { within } => self.gone(expectation, *within, true).await,
            Expectation::Condition { kind, holds, within } => {
                let said = |look: &Observation| {
                    if *kind == Condition::Ready {
                        is_current(look)?;
                    }
                    says(look, kind.kind(), *holds)
                };
                self.wait_for(expectation, within.duration(), said).await
            }
            Expectation::Tenant { admitted, within } => {
                let lacks = async |user: &User| user.missing_for_tenant(*admitted).await;
                self.until_nothing_lacks(expectation, *within, lacks).await
            }
            Expectation::BackedUp { .. }
            | Expectation::BackupNames { .. }
            | Expectation::BackupReadable
            | Expectation::SameData
            | Expectation::Restored { .. }
            | Expectation::MomentStored { .. }
            | Expectation::MomentReadable => self.data_is_safe(expectation).await,
            Expectation::Drilled { within } => self.drilled(expectation, *within).await,
            Expectation::StatusNames { text, within } => {
                let named = |look: &Observation| names(look, text);
                self.wait_for(expectation, within.duration(), named).await
            }
            Expectation::Oracle { oracle, .. } => self.check(expectation, oracle).await,
            Expectation::NoStall { longest } => self.no_stall(expectation, *longest),
            Expectation::WritesReadable => self.read_back(expectation).await,
            Expectation::OwnUntouched => self.untouched(expectation).await,
            Expectation::NoViolation => self.no_violation(expectation).await,
        }
    }

    /// A read may have seen a write whose request is still open, and which the history therefore lacks. So a violation in the
    /// running history counts only if it remains after the open requests have ended.
    async fn no_violation(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        let mut violations = self.violations();
        if !violations.is_empty() && !self.verify(&self.history()).violations.is_empty() {
            self.user.pass(REQUEST_TIMEOUT + LOOK_EVERY).await;
            let remaining = self.violations();
            violations.retain(|it| remaining.iter().any(|other| other.invariant == it.invariant));
        }
        violations.first().map_or(Ok(()), |it| Err(unsafe_because(expectation, it)))
    }

    async fn drilled(&mut self, expectation: &Expectation, within: Span) -> Result<(), Stopped> {
        self.look().await?;
        let before = self.last.as_ref().and_then(last_drill);
        let another = |look: &Observation| match last_drill(look) {
            Some(now) if Some(&now) != before.as_ref() => Ok(()),
            Some(last) => Err(format!("no drill has passed since {last}; {}", said(look))),
            None => {
                Err(format!("no drill has finished yet, or the last one failed; {}", said(look)))
            }
        };
        self.wait_for(expectation, within.duration(), another).await
    }

    async fn wait_for(
        &mut self,
        expectation: &Expectation,
        within: Duration,
        mut come_true: impl FnMut(&Observation) -> Result<(), String>,
    ) -> Result<(), Stopped> {
        let deadline = self.user.elapsed() + within;
        loop {
            self.look().await?;
            let seen = self
                .last
                .as_ref()
                .map_or(Err("the cluster has not been observed yet".to_owned()), &mut come_true);
            let Err(missing) = seen else { return Ok(()) };
            self.wait(expectation, deadline, missing).await?;
        }
    }

    async fn settles_beside(
        &mut self,
        expectation: &Expectation,
        count: u32,
        within: Span,
    ) -> Result<(), Stopped> {
        let deadline = self.user.elapsed() + within.duration();
        loop {
            self.look().await?;
            let beside =
                self.patiently(async |user, cluster| user.look_beside(cluster).await).await?;
            let Err(missing) = beside.settled_at(count) else {
                return Ok(());
            };
            self.wait(expectation, deadline, missing).await?;
        }
    }

    /// Polls `lacks` until it reports nothing missing, or fails after `within`.
    pub(super) async fn until_nothing_lacks(
        &mut self,
        expectation: &Expectation,
        within: Span,
        lacks: impl AsyncFn(&User) -> Result<Option<String>, WorldFailed>,
    ) -> Result<(), Stopped> {
        let deadline = self.user.elapsed() + within.duration();
        loop {
            self.look().await?;
            let missing = self.patiently(async |user, _| lacks(user).await);
            let Some(missing) = missing.await? else {
                return Ok(());
            };
            self.wait(expectation, deadline, missing).await?;
        }
    }

    /// Waits for one poll interval, or fails with `missing` if the deadline has passed.
    async fn wait(
        &mut self,
        expectation: &Expectation,
        deadline: Duration,
        missing: String,
    ) -> Result<(), Stopped> {
        let at = self.user.elapsed();
        if at >= deadline {
            return Err(late(expectation, &missing));
        }
        (self.tell)(Event::Waiting { at, missing });
        self.pass(deadline - at).await
    }

    /// Waits out a possible election after the last fault. While the members agree, the status must too, unless it
    /// reflects a health check that began during the fault.
    async fn aftermath(&mut self, expectation: &Expectation, count: u32) -> Result<(), Stopped> {
        let Some(over) = self.faults.over_since() else {
            return Ok(());
        };
        let left_out_until = self.faults.over_for_members_since().map(|it| it + LAST_LOOK);
        let mut excused = false;
        while self.user.elapsed() < over + ELECTS_ANEW {
            self.look().await?;
            let Some(look) = &self.last else { continue };
            let leaves_out = look.resource.as_ref().is_some_and(|it| it.ready < count);
            excused |= leaves_out && Some(look.at) < left_out_until;
            excused |= look.members_agree(count).is_err();
            if !excused {
                let settled = look.settled_at(count);
                settled.map_err(|missing| changed(expectation, &missing))?;
            }
            self.pass(over + ELECTS_ANEW - self.user.elapsed()).await?;
        }
        let settled = |look: &Observation| look.settled_at(count);
        self.wait_for(expectation, ELECTS_ANEW, settled).await
    }

    /// Checks that the cluster stays settled with the same pods and members for `lasting`, and that the operator is
    /// idle.
    async fn stays(
        &mut self,
        expectation: &Expectation,
        count: u32,
        lasting: Span,
    ) -> Result<(), Stopped> {
        self.aftermath(expectation, count).await?;
        let began = self.user.elapsed();
        let seen = self.faults.over_since().map(|over| over + SEES_AGAIN);
        let rests = (began + TIDIES_UP).max(seen.unwrap_or_default());
        let end = (began + lasting.duration()).max(seen.map_or(began, |seen| seen + AT_REST));
        let mut first: Option<Observation> = None;
        let mut calls = None;
        loop {
            self.look().await?;
            let Some(look) = &self.last else { continue };
            look.settled_at(count).map_err(|missing| changed(expectation, &missing))?;
            let before = first.get_or_insert_with(|| look.clone());
            if identity(before) != identity(look) {
                return Err(changed(expectation, "a pod or member was replaced or restarted"));
            }
            let at = self.user.elapsed();
            // An operator with scheduled backups is never idle.
            let schedules = look.resource.as_ref().is_some_and(|it| it.backs_up());
            if calls.is_none() && at >= rests && !schedules {
                calls = self.user.world.calls().map(|calls| (at, calls));
            }
            if at >= end {
                // Skip the idle check if calls were not counted.
                let Some((now, (since, before))) = self.user.world.calls().zip(calls) else {
                    return Ok(());
                };
                let made = now.since(&before).kubernetes;
                let rest = chaos::rest::check(&made, at - since);
                if self.user.world.adapter().is_some() {
                    self.noted.is_restless |= rest.is_err();
                    return Ok(());
                }
                return rest.map_err(|what| changed(expectation, &what));
            }
            (self.tell)(Event::Waiting {
                at,
                missing: "nothing; checking that the cluster stays stable".to_owned(),
            });
            self.pass_up_to(end - at, STEADY_LOOK).await?;
        }
    }

    async fn gone(
        &mut self,
        expectation: &Expectation,
        within: Span,
        volumes_stay: bool,
    ) -> Result<(), Stopped> {
        let deadline = self.user.elapsed() + within.duration();
        loop {
            self.look().await?;
            let left = self.patiently(async |user, cluster| user.leftovers(cluster).await).await?;
            let mut too_much = left.others;
            if !volumes_stay {
                too_much.extend(left.volumes.iter().cloned());
            } else if left.volumes.is_empty() {
                return Err(changed(expectation, "no volume is left"));
            }
            if too_much.is_empty() {
                return Ok(());
            }
            let missing = format!("objects remain: {}", too_much.join(", "));
            self.wait(expectation, deadline, missing).await?;
        }
    }

    async fn untouched(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        let touched = self.patiently(async |user, _| user.touched().await);
        holds(expectation, touched.await?.into_iter().next())
    }

    fn no_stall(&self, expectation: &Expectation, longest: Span) -> Result<(), Stopped> {
        let now = self.user.elapsed();
        let stall = self.history().longest_stall(self.step_began, now);
        if stall <= longest.duration() {
            return Ok(());
        }
        let what = format!("no write was acknowledged for {} ms", stall.as_millis());
        Err(changed(expectation, &what))
    }

    async fn read_back(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        let deadline = self.user.elapsed() + FIRST_WRITE + self.per;
        while self.history().acknowledged().next().is_none() {
            let missing = "not a single write was acknowledged, so there is nothing to read back";
            self.wait(expectation, deadline, missing.to_owned()).await?;
        }
        let history = self.history();
        let result = self.user.read_back(&history).await?;
        self.note(format!(
            "clients: {} acknowledged writes read back, {} lost{}",
            result.found,
            result.lost.len(),
            match result.compacted {
                0 => String::new(),
                count => format!(", {count} compacted away"),
            },
        ));
        let lost = result.lost.first().cloned();
        self.settled_history.extend(result.lost);
        match lost {
            None => Ok(()),
            Some(violation) => Err(unsafe_because(expectation, &violation)),
        }
    }
}

/// Fails unless the status's `observedGeneration` matches the current spec.
fn is_current(look: &Observation) -> Result<(), String> {
    let resource = look.resource.as_ref().ok_or("there is no EtcdCluster")?;
    let is_current = resource.observed_generation == Some(resource.generation);
    is_current
        .then_some(())
        .ok_or_else(|| "the status does not reflect the latest spec yet".to_owned())
}

fn says(look: &Observation, kind: &str, holds: bool) -> Result<(), String> {
    let resource = look.resource.as_ref().ok_or("there is no EtcdCluster")?;
    match resource.condition(kind) {
        Some(said) if said == holds => Ok(()),
        Some(said) => Err(format!("the status says {kind}={said}")),
        None => Err(format!("the status has no True or False value for condition {kind}")),
    }
}

fn names(look: &Observation, text: &str) -> Result<(), String> {
    let resource = look.resource.as_ref().ok_or("there is no EtcdCluster")?;
    let mut conditions = resource.conditions.iter();
    if conditions.any(|it| it.reason.contains(text) || it.message.contains(text)) {
        return Ok(());
    }
    Err(said(look))
}

/// Returns the completion time of the last drill, if it passed.
pub(super) fn last_drill(look: &Observation) -> Option<String> {
    look.resource.as_ref()?.drilled.clone()
}

fn said(look: &Observation) -> String {
    let conditions = look.resource.iter().flat_map(|it| &it.conditions);
    let said: Vec<String> = conditions.map(|it| format!("{}: {}", it.reason, it.message)).collect();
    format!("the status says: {}", said.join("; "))
}

/// Returns each pod's UID, restart count and member ID, which must not change in a stable cluster.
fn identity(look: &Observation) -> Vec<(&str, u32, Option<u64>)> {
    let pods = look.pods.iter();
    pods.map(|pod| (pod.uid.as_str(), pod.restarts, pod.member.as_ref().map(|it| it.id))).collect()
}

fn late(expectation: &Expectation, missing: &str) -> Stopped {
    Stopped::new(Verdict::Liveness, format!("`{expectation}` did not come true: {missing}"))
}

fn changed(expectation: &Expectation, what: &str) -> Stopped {
    Stopped::new(Verdict::Liveness, format!("`{expectation}` did not hold: {what}"))
}

fn unsafe_because(expectation: &Expectation, violation: &chaos::Violation) -> Stopped {
    Stopped::new(Verdict::Safety, format!("`{expectation}` does not hold: {violation}"))
}
