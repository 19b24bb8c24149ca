//! Soak runs: generated episodes on one long-lived cluster, each followed by an idle period.
//!
//! Invariants: memory use does not grow over time. The client history is checked and discarded at least hourly, and its
//! keys are deleted from etcd.

use std::time::Duration;

use super::{Run, Stopped};
use crate::{
    report::Verdict,
    run::{Episode, Event, Soak, SoakProgress},
    scenario::{Cluster, version},
};

/// Interval between observations during an idle period.
const CALM_LOOK: Duration = Duration::from_secs(10);

/// Minimum time for which the world is out of idle mode before the next episode.
const ROUSED: Duration = Duration::from_secs(10);

/// Maximum idle time that one client history covers.
const PAGE: Duration = Duration::from_secs(3600);

impl Run<'_> {
    /// Runs the scenario's steps, then episodes until the soak duration has elapsed.
    pub(super) async fn soak(&mut self, soak: &Soak) -> Result<(), Stopped> {
        self.all().await?;
        let mut episodes = soak.episodes.of(&self.scenario.cluster);
        let page = soak.report_every.min(PAGE);
        let mut played = 0;
        for number in 1_u32.. {
            let began = self.user.elapsed();
            if began >= soak.lasting {
                break;
            }
            let Some(step) = episodes.next() else { break };
            let cluster = self.as_wanted();
            let episode = Episode { number, cluster, step: step.clone() };
            (self.tell)(Event::Episode(Box::new(episode)));
            self.one(number as usize, &step).await?;
            played = number;
            let end = (began + soak.episode).min(soak.lasting);
            loop {
                self.turn_the_page(number).await?;
                self.calm_until(end.min(self.user.elapsed() + page)).await?;
                if self.user.elapsed() >= end {
                    break;
                }
            }
        }
        // Emit a final report that covers the whole run.
        self.turn_the_page(played).await
    }

    /// Returns the scenario's cluster with the currently desired size and version.
    fn as_wanted(&self) -> Cluster {
        let cluster = self.scenario.cluster.clone();
        let Some(resource) = self.last.as_ref().and_then(|look| look.resource.as_ref()) else {
            return cluster;
        };
        let version = version(&resource.version).unwrap_or(cluster.version);
        Cluster { size: resource.wanted, version, ..cluster }
    }

    async fn calm_until(&mut self, end: Duration) -> Result<(), Stopped> {
        while self.user.elapsed() < end {
            let left = end - self.user.elapsed();
            // Idle mode can only be left at the next observation, so allow for that interval.
            let rests = left > ROUSED + CALM_LOOK && self.faults.next().is_none();
            self.user.rest(rests);
            self.pass_up_to(left, CALM_LOOK).await?;
            self.look().await?;
        }
        Ok(())
    }

    /// Checks the current client history, deletes its keys, starts a new one and reports progress.
    async fn turn_the_page(&mut self, episodes: u32) -> Result<(), Stopped> {
        self.stop_traffic().await;
        if let Some(violation) = self.violations().first() {
            return Err(Stopped::new(Verdict::Safety, violation.to_string()));
        }
        self.ended_histories.require_decided()?;
        if let Err(why) = self.user.forget(self.histories).await {
            self.note(format!("failed to delete the previous history's keys: {why}"));
        }
        if let Err(why) = self.user.compact().await {
            self.note(format!("failed to compact etcd: {why}"));
        }
        self.start_traffic_anew();
        let progress = SoakProgress {
            at: self.user.elapsed(),
            episodes: u64::from(episodes),
            faults: self.situations.values().sum(),
            drills: self.drills,
            database: std::mem::take(&mut self.largest_database),
            clients: self.summary,
        };
        (self.tell)(Event::Turned(progress));
        Ok(())
    }
}
