//! Faults of shared infrastructure: DNS, the image registry, the backup store, etcd elections and GitOps pruning.
//!
//! Invariant: each fault is temporary and causes no permanent damage by itself.

use std::{
    future::Future,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use super::{Place, Row, USUAL, at_once, election_storm, pruning};
use crate::world::{Done, Strike};

/// The interval between the actions of a repeating fault.
pub(super) const EVERY: Duration = Duration::from_millis(500);

const OF_EVERYBODY: Row = Row { place: Place::Around, ..USUAL };

pub(super) static ROWS: &[Row] = &[
    Row {
        words: "keep moving the leader for <duration>",
        cause: "late heartbeats from slow disks or starved CPUs: the leader changes twice a second",
        is_expensive: true,
        begin: |it| at_once(election_storm::begin(it)),
        ..OF_EVERYBODY
    },
    Row {
        words: "let DNS fail for <duration>",
        cause: "cluster DNS is overloaded or being restarted",
        begin: |it| at_once(fail_names(it)),
        ..OF_EVERYBODY
    },
    Row {
        words: "take the image registry away for <duration>",
        cause: "a registry outage or pull rate limit",
        begin: |it| at_once(take_registry_away(it)),
        ..OF_EVERYBODY
    },
    Row {
        words: "take the store of backups away for <duration>",
        cause: "the backup store restarts, or temporarily rejects all requests",
        begin: |it| at_once(it.pods().map(|pods| switch(it, &pods.store.away))),
        ..OF_EVERYBODY
    },
    // Every snapshot upload or download takes more than a minute.
    Row {
        words: "slow down the store of backups for <duration>",
        cause: "a very large database or a slow link: transferring a snapshot takes more than a minute",
        begin: |it| at_once(it.pods().map(|pods| switch(it, &pods.store.slow))),
        ..OF_EVERYBODY
    },
    Row {
        words: "let a tool prune what is not in git for <duration>",
        cause: "Argo CD with `prune` and `selfHeal`, which tracks its resources by a label",
        is_expensive: true,
        begin: |it| at_once(pruning::begin(it)),
        ..OF_EVERYBODY
    },
    // Clients are not part of a world, so the scenario runner changes their rate while this fault lasts.
    Row {
        words: "multiply the traffic by <factor> for <duration>",
        cause: "a batch job, or all clients reconnecting together",
        is_expensive: true,
        is_drawn: false,
        ..OF_EVERYBODY
    },
];

fn fail_names(it: &Strike) -> Done {
    let names = it.kubernetes()?.names().clone();
    names.set_dns_fails(true);
    it.ends_by(move || names.set_dns_fails(false));
    Ok(())
}

fn take_registry_away(it: &Strike) -> Done {
    let runtime = it.pods()?.runtime.clone();
    runtime.set_registry_away(true);
    it.ends_by(move || runtime.set_registry_away(false));
    Ok(())
}

fn switch(it: &Strike, trouble: &Arc<AtomicBool>) {
    let trouble = Arc::clone(trouble);
    trouble.store(true, Relaxed);
    it.ends_by(move || trouble.store(false, Relaxed));
}

/// Runs `once` repeatedly on the user's host until the fault ends.
pub(super) fn go_on<F>(it: &Strike, once: impl Fn() -> F + Send + Sync + 'static) -> Done
where
    F: Future<Output = ()> + Send + 'static,
{
    let over = Arc::new(AtomicBool::new(false));
    let is_over = Arc::clone(&over);
    it.ends_by(move || over.store(true, Relaxed));
    it.world.spawn(Box::pin(async move {
        while !is_over.load(Relaxed) {
            once().await;
            tokio::time::sleep(EVERY).await;
        }
    }));
    Ok(())
}
