//! Background etcd clients that write and read known keys, and record each request and response in a history.
//!
//! Clients connect through a [`Connector`]. The regular clients use numbered keys. Three more clients compete for two
//! shared keys with transactions, deletes and leases.
//!
//! Invariants: each numbered key has one writer, which sends one write at a time. No value is written twice. A write
//! that gets no response is recorded with an unknown outcome.

mod connection;
mod contender;
mod member_watcher;
mod request_mix;
mod rng;
mod watcher;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use etcd_client::Client;
use parking_lot::{Mutex, MutexGuard};
use simulator::{clock::Clock, net::BoxFuture};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};

pub(crate) use connection::RETRY_DELAY;
pub use connection::{Connection, REQUEST_TIMEOUT};
pub use member_watcher::{MEMBER_WATCH_RULE, MemberWatchFindings, MemberWatcher};
pub use request_mix::AllowedKeyRemovalMethods;
pub(crate) use rng::SplitMix64;
pub use watcher::{Watcher, WritesReceivedByWatcher};

use self::contender::{ContendingTrafficClient, SHARED_KEY_CLIENT_COUNT, value_as_string};
use crate::history::{History, RecordedPut, RecordedRead, latency::RequestKind};
use request_mix::RequestGenerator;

pub trait Connector: Send + Sync {
    /// Opens a new connection. `client` identifies the caller, so that clients can be spread across members.
    fn open(&self, client: u32) -> BoxFuture<Result<Client, String>>;

    /// Returns a number that changes whenever the clients must reconnect, because they were assigned to other members.
    fn generation(&self) -> u64 {
        0
    }

    /// Whether a new connection may go to a second endpoint. Clients then reconnect after any failure, which stands for
    /// the retry of etcd's clients on their next endpoint.
    fn has_fallback_endpoint(&self) -> bool {
        false
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrafficRates {
    /// The total number of writes that the clients send in each [`Self::per`] interval.
    pub puts: u32,
    /// The total number of reads that the clients send in each [`Self::per`] interval.
    pub reads: u32,
    /// The interval that the rates refer to: one second, or longer for light traffic.
    pub per: Duration,
    pub keys: u32,
    /// The largest factor that [`Traffic::set_rate_multiplier`] will get.
    pub peak_multiplier: u32,
    /// The ID of the history (the log of client operations). It determines the prefix of the clients' keys.
    ///
    /// Use a new ID when restarting the clients on existing data. Otherwise they would read old values whose writes are
    /// missing from the new history.
    pub history: u32,
}

/// The least number of writers, and also of readers. Each has its own connection, so a stuck one does not block the rest.
const MIN_CLIENTS_PER_OPERATION_TYPE: u32 = 4;

/// The requests per second of one client. It waits for each response, which takes about 10 ms.
const MAX_RATE_PER_CLIENT: u32 = 40;

impl TrafficRates {
    /// Returns the highest number of writes or reads per second that the clients must send.
    #[must_use]
    pub fn peak_per_second(self, kind: RequestKind) -> u64 {
        let rate = if kind == RequestKind::Write { self.puts } else { self.reads };
        let peak = f64::from(rate) * f64::from(self.peak_multiplier) / self.per.as_secs_f64();
        peak as u64
    }

    /// Returns the number of writers, and also of readers, that reach the peak rate if there are enough keys.
    fn clients_per_operation_type(self) -> u32 {
        let peak =
            self.peak_per_second(RequestKind::Write).max(self.peak_per_second(RequestKind::Read));
        let needed = u32::try_from(peak.div_ceil(MAX_RATE_PER_CLIENT.into())).unwrap_or(u32::MAX);
        // A client with no share of the base rate would send nothing.
        needed.min(self.puts.max(self.reads)).min(self.keys).max(MIN_CLIENTS_PER_OPERATION_TYPE)
    }
}

/// A handle to the running clients. Dropping it does not stop them; [`Traffic::stop`] does.
pub struct Traffic {
    stop: watch::Sender<bool>,
    ended: mpsc::Receiver<()>,
    factor: Arc<AtomicU32>,
    removals: Arc<Mutex<AllowedKeyRemovalMethods>>,
    history: Arc<Mutex<History>>,
}

impl Traffic {
    /// Starts the clients. `spawn` chooses the host that each one runs on.
    pub fn start(
        rates: TrafficRates,
        connector: &Arc<dyn Connector>,
        clock: Clock,
        mut spawn: impl FnMut(BoxFuture<()>),
    ) -> Self {
        let (stop, stopped) = watch::channel(false);
        let (alive, ended) = mpsc::channel(1);
        let mut spawn = |client: BoxFuture<()>| {
            let alive = alive.clone();
            spawn(Box::pin(async move {
                client.await;
                drop(alive);
            }));
        };
        let clients = rates.clients_per_operation_type().min(rates.keys.max(1));
        let request_intervals = [rates.puts, rates.reads]
            .map(|rate| operation_interval(rate, rates.per, clients, 0).unwrap_or_default());
        let history = History { began: clock.elapsed(), request_intervals, ..History::default() };
        let (history, factor) = (Arc::new(Mutex::new(history)), Arc::new(AtomicU32::new(1)));
        let roles = [(RequestKind::Write, rates.puts), (RequestKind::Read, rates.reads)];
        for index in 0..clients {
            for (role, rate) in roles {
                let period = operation_interval(rate, rates.per, clients, index);
                let Some(period) = period else { continue };
                let worker = TrafficClient {
                    role,
                    index,
                    clients,
                    keys: rates.keys.max(1),
                    history_number: rates.history,
                    period,
                    factor: Arc::clone(&factor),
                    connector: connector.clone(),
                    clock,
                    history: history.clone(),
                    stopped: stopped.clone(),
                };
                spawn(Box::pin(worker.run()));
            }
        }
        let removals = Arc::new(Mutex::new(AllowedKeyRemovalMethods::ALL));
        let traffic = Self { stop, ended, factor, removals, history };
        for contender in traffic.shared_key_clients(rates, connector, clock) {
            spawn(Box::pin(contender.run()));
        }
        traffic
    }

    fn shared_key_clients(
        &self,
        rates: TrafficRates,
        connector: &Arc<dyn Connector>,
        clock: Clock,
    ) -> Vec<ContendingTrafficClient> {
        let Some(interval) = contender::shared_key_request_interval(rates) else {
            return Vec::new();
        };
        let started = Instant::now();
        let contenders = (0..SHARED_KEY_CLIENT_COUNT).map(|index| ContendingTrafficClient {
            connection: Connection::persistent(2 * rates.clients_per_operation_type() + index),
            mix: RequestGenerator::new(index, rates.history),
            started,
            interval,
            factor: Arc::clone(&self.factor),
            removals: Arc::clone(&self.removals),
            connector: Arc::clone(connector),
            clock,
            history: Arc::clone(&self.history),
            stopped: self.stop.subscribe(),
        });
        contenders.collect()
    }

    /// Sets whether clients may remove shared keys by deleting them or by revoking leases.
    ///
    /// Call this right after [`Traffic::start`], before any client obtains a lease. A client that already holds a lease
    /// still revokes it.
    pub fn set_allowed_key_removals(&self, removals: AllowedKeyRemovalMethods) {
        *self.removals.lock() = removals;
    }

    /// Multiplies the configured request rate by `factor`, starting with each client's next operation. Slow responses
    /// can keep the actual rate lower.
    pub fn set_rate_multiplier(&self, factor: u32) {
        self.factor.store(factor.max(1), Relaxed);
    }

    /// Stops the clients and waits for their in-flight operations to finish.
    pub async fn stop(&mut self) {
        // Sending only fails if all clients have already stopped.
        let _ = self.stop.send(true);
        while self.ended.recv().await.is_some() {}
    }

    pub fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock()
    }
}

/// Returns the test clients' key prefix for a [history ID](TrafficRates::history): `k` for 0, `h1/k` for 1, and so on.
#[must_use]
pub fn key_prefix(history_id: u32) -> String {
    match history_id {
        0 => "k".to_owned(),
        number => format!("h{number}/k"),
    }
}

/// Returns the time between two operations of one client, or `None` if that client has none to send. The clients split
/// the `total_operations` of each `period` evenly.
fn operation_interval(
    total_operations: u32,
    period: Duration,
    client_count: u32,
    client_index: u32,
) -> Option<Duration> {
    let share =
        total_operations / client_count + u32::from(client_index < total_operations % client_count);
    (share > 0).then(|| period / share)
}

struct TrafficClient {
    role: RequestKind,
    index: u32,
    clients: u32,
    keys: u32,
    history_number: u32,
    period: Duration,
    factor: Arc<AtomicU32>,
    connector: Arc<dyn Connector>,
    clock: Clock,
    history: Arc<Mutex<History>>,
    stopped: watch::Receiver<bool>,
}

impl TrafficClient {
    async fn run(mut self) {
        let reader = self.role == RequestKind::Read;
        let mut connection =
            Connection::persistent(self.index + if reader { self.clients } else { 0 });
        let mut next = Instant::now() + self.period * self.index / self.clients;
        for turn in 0.. {
            tokio::select! {
                biased;
                _ = self.stopped.wait_for(|stop| *stop) => return,
                () = sleep_until(next) => {}
            }
            if connection.ensure_connected(&*self.connector).await.is_ok() {
                match self.role {
                    RequestKind::Write => self.put(&mut connection, turn).await,
                    RequestKind::Read => self.get(&mut connection, turn).await,
                }
            } else {
                let now = self.clock.elapsed();
                let lost_time = next.elapsed() + RETRY_DELAY;
                self.history.lock().record_read_or_connect_failure(self.role, now, lost_time);
                next = Instant::now() + RETRY_DELAY;
            }
            // After a stall, resume the normal pace without a burst to catch up.
            next = (next + self.period / self.factor.load(Relaxed)).max(Instant::now());
        }
    }

    /// Returns the key for the write with this index. Each client cycles through keys that no other client writes.
    fn key_to_write(&self, operation_index: u32) -> String {
        let own = (self.keys - self.index).div_ceil(self.clients).max(1);
        self.key_name(self.index + self.clients * (operation_index % own))
    }

    fn key_name(&self, key_index: u32) -> String {
        format!("{}{key_index:05}", key_prefix(self.history_number))
    }

    async fn put(&self, connection: &mut Connection, operation_index: u32) {
        let (key, value) =
            (self.key_to_write(operation_index), format!("w{}-{operation_index}", self.index));
        let began = self.clock.elapsed();
        let (sent_key, sent_value) = (key.clone(), value.clone());
        let request = async |client: &mut Client| client.put(sent_key, sent_value, None).await;
        let answer = connection.send_request(&*self.connector, request).await;
        let ended = self.clock.elapsed();
        let acknowledged = answer.ok().and_then(|response| Some(response.header()?.revision()));
        self.history.lock().puts.push(RecordedPut { key, value, began, ended, acknowledged });
    }

    async fn get(&self, connection: &mut Connection, operation_index: u32) {
        let key = (u64::from(operation_index) * 7 + u64::from(self.index)) % u64::from(self.keys);
        let key = self.key_name(key as u32);
        let began = self.clock.elapsed();
        let sent_key = key.clone();
        let request = async |client: &mut Client| client.get(sent_key, None).await;
        let answer = connection.send_request(&*self.connector, request).await;
        let ended = self.clock.elapsed();
        let mut history = self.history.lock();
        let header = answer.as_ref().ok().and_then(|response| response.header());
        let (Ok(response), Some(header)) = (&answer, header) else {
            history.failed_reads += 1;
            history.record_read_or_connect_failure(self.role, ended, ended - began);
            return;
        };
        let found = response.kvs().first().map(|pair| (value_as_string(pair), pair.mod_revision()));
        history.reads.push(RecordedRead { key, began, ended, revision: header.revision(), found });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_of_all_clients_make_up_the_rate() {
        let minute = Duration::from_secs(60);
        for rate in [0, 1, 3, 4, 7, 20] {
            let shares = (0..4).filter_map(|index| operation_interval(rate, minute, 4, index));
            let sum: f64 = shares.map(|period| 60.0 / period.as_secs_f64()).sum();
            assert!((sum - f64::from(rate)).abs() < 0.01, "{rate}: {sum}");
        }
    }
}
