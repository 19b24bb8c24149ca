//! One cluster that lives long.
//!
//! Owns: episode after episode on the same cluster, and the calm after each.
//! Always holds: what is kept does not grow with time: each hour has a history of its own, which is
//! judged and forgotten, in etcd too.
//! Deliberately does not know: what happens in an episode, and how long an hour takes in its world.

use std::time::Duration;

use super::{Run, Stopped};
use crate::{
    report::Verdict,
    run::{Episode, Event, Soak, SoakProgress},
    scenario::{Cluster, version},
};

/// Between two looks at a cluster with which nothing is wrong, and nothing is to happen.
const CALM_LOOK: Duration = Duration::from_secs(10);

/// Before something happens again, a world has been roused for at least this long.
const ROUSED: Duration = Duration::from_secs(10);

/// How much of a calm time is judged at once.
const PAGE: Duration = Duration::from_secs(3600);

impl Run<'_> {
    /// The scenario's steps first, then episodes until time is up.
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
        // The last report has everything.
        self.turn_the_page(played).await
    }

    /// The cluster with the size and version that its user wants by now.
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
            // The next look comes only after this one.
            let rests = left > ROUSED + CALM_LOOK && self.faults.next().is_none();
            self.user.rest(rests);
            self.pass_up_to(left, CALM_LOOK).await?;
            self.look().await?;
        }
        Ok(())
    }

    /// Judges the history up to now, and begins another one.
    async fn turn_the_page(&mut self, episodes: u32) -> Result<(), Stopped> {
        self.stop_traffic().await;
        if let Some(violation) = self.violations().first() {
            return Err(Stopped::new(Verdict::Safety, violation.to_string()));
        }
        self.ended_histories.require_decided()?;
        if let Err(why) = self.user.forget(self.histories).await {
            self.note(format!("not deleted: {why}"));
        }
        if let Err(why) = self.user.compact().await {
            self.note(format!("not compacted: {why}"));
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
