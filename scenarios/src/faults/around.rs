//! Faults of what everybody shares: DNS, the image registry, the store of backups, elections, and tools that tidy up.
//!
//! Always holds: each ends, and leaves no damage of its own behind.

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

/// Between two deeds of somebody who goes on.
pub(super) const EVERY: Duration = Duration::from_millis(500);

const OF_EVERYBODY: Row = Row { place: Place::Around, ..USUAL };

pub(super) static ROWS: &[Row] = &[
    Row {
        words: "keep moving the leader for <duration>",
        cause: "heartbeats that come late: slow disks, starved CPUs; twice a second",
        is_expensive: true,
        begin: |it| at_once(election_storm::begin(it)),
        ..OF_EVERYBODY
    },
    Row {
        words: "let DNS fail for <duration>",
        cause: "cluster DNS that is overloaded or being rolled",
        begin: |it| at_once(fail_names(it)),
        ..OF_EVERYBODY
    },
    Row {
        words: "take the image registry away for <duration>",
        cause: "a registry that is down, or limits pulls",
        begin: |it| at_once(take_registry_away(it)),
        ..OF_EVERYBODY
    },
    Row {
        words: "take the store of backups away for <duration>",
        cause: "a store that is restarted, or lets nobody in for a while",
        begin: |it| at_once(it.pods().map(|pods| switch(it, &pods.store.away))),
        ..OF_EVERYBODY
    },
    // Each snapshot is on its way to or from it for more than a minute.
    Row {
        words: "slow down the store of backups for <duration>",
        cause: "a database of many gigabytes, or a thin line: a snapshot takes more than a minute",
        begin: |it| at_once(it.pods().map(|pods| switch(it, &pods.store.slow))),
        ..OF_EVERYBODY
    },
    Row {
        words: "let a tool prune what is not in git for <duration>",
        cause: "Argo CD with `prune` and `selfHeal`: it knows its own by a label",
        is_expensive: true,
        begin: |it| at_once(pruning::begin(it)),
        ..OF_EVERYBODY
    },
    // Clients are no part of a world: whoever runs them sets their pace while this lasts.
    Row {
        words: "multiply the traffic by <factor> for <duration>",
        cause: "a batch job, or clients that all come back at once",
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

/// Has somebody on the user's machine do something again and again, until it is over.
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
