//! A long-lived client that watches all keys and records every write it receives.
//!
//! After losing its connection, the client resumes from the last revision it received. If that revision was compacted,
//! it restarts from the current revision, like a Kubernetes informer. [`history`](crate::history) checks the records.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use etcd_client::{Client, Error, EventType, GetOptions, WatchOptions};
use parking_lot::{Mutex, MutexGuard};
use simulator::{clock::Clock, net::BoxFuture};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::Connector;

/// How long to wait for a response before reconnecting. A partitioned member sends no watch events.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

const RECONNECT_DELAY: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WritesReceivedByWatcher {
    /// The time from which the watcher must receive every write. It is reset whenever the watch starts from the current
    /// revision instead of resuming, for example after a compaction.
    pub since: Option<Duration>,
    /// The key-value pairs of all received put events.
    pub values: BTreeSet<(String, String)>,
}

/// A handle to a client that watches all keys. Dropping it stops the client.
pub struct Watcher {
    _stop: watch::Sender<()>,
    received: Arc<Mutex<WritesReceivedByWatcher>>,
}

impl Watcher {
    /// Starts the watching client. `spawn` chooses the host that it runs on.
    pub fn start(
        connector: Arc<dyn Connector>,
        clock: Clock,
        spawn: impl FnOnce(BoxFuture<()>),
    ) -> Self {
        let (stop, mut stopped) = watch::channel(());
        let received = Arc::default();
        let listener = WatchLoop { connector, clock, received: Arc::clone(&received) };
        spawn(Box::pin(async move {
            tokio::select! {
                biased;
                // Nothing is ever sent, so this only completes when the sender is dropped.
                _ = stopped.changed() => {}
                () = listener.run() => {}
            }
        }));
        Self { _stop: stop, received }
    }

    pub fn received_writes(&self) -> MutexGuard<'_, WritesReceivedByWatcher> {
        self.received.lock()
    }
}

struct WatchLoop {
    connector: Arc<dyn Connector>,
    clock: Clock,
    received: Arc<Mutex<WritesReceivedByWatcher>>,
}

impl WatchLoop {
    async fn run(self) {
        let mut next = None;
        loop {
            // After any error, the next connection resumes from the same revision.
            let _ = self.watch_until_disconnected(&mut next).await;
            sleep(RECONNECT_DELAY).await;
        }
    }

    async fn watch_until_disconnected(&self, next_revision: &mut Option<i64>) -> Result<(), Error> {
        let opened = with_idle_timeout(self.connector.open(0)).await?;
        let mut client = opened.map_err(Error::EndpointError)?;
        let from = match *next_revision {
            Some(from) => from,
            None => *next_revision.insert(self.read_current_revision(&mut client).await? + 1),
        };
        let options = WatchOptions::new().with_from_key().with_start_revision(from);
        let mut stream = with_idle_timeout(client.watch([0u8], Some(options))).await??;
        loop {
            let Some(response) = with_idle_timeout(stream.message()).await?? else { return Ok(()) };
            for event in response.events() {
                let Some(written) = event.kv() else { continue };
                *next_revision = Some(written.mod_revision() + 1);
                if event.event_type() == EventType::Put {
                    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                    let value = (text(written.key()), text(written.value()));
                    self.received.lock().values.insert(value);
                }
            }
            if response.canceled() {
                if response.compact_revision() > 0 {
                    *next_revision = None;
                }
                return Ok(());
            }
        }
    }

    /// Reads etcd's current revision. Also records that the watcher must receive every write from now on.
    async fn read_current_revision(&self, client: &mut Client) -> Result<i64, Error> {
        let all = GetOptions::new().with_from_key().with_count_only();
        let answer = with_idle_timeout(client.get([0u8], Some(all))).await??;
        self.received.lock().since = Some(self.clock.elapsed());
        Ok(answer.header().map_or(0, |header| header.revision()))
    }
}

async fn with_idle_timeout<T>(request: impl Future<Output = T>) -> Result<T, Error> {
    let answer = timeout(IDLE_TIMEOUT, request).await;
    answer
        .map_err(|_| Error::EndpointError("the watch client timed out waiting for etcd".to_owned()))
}
