//! Clients that compete for a few shared keys with transactions, deletes and leases.
//!
//! All clients send at the same instant, once per round. Otherwise their requests would hardly ever overlap, because
//! the request rate is low and each request takes only milliseconds.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering::Relaxed},
    },
    time::Duration,
};

use etcd_client::{
    Client, Compare, CompareOp, DeleteOptions, Error, KeyValue, LeaseGrantOptions, PutOptions,
    ResponseHeader, Txn, TxnOp, TxnOpResponse,
};
use parking_lot::Mutex;
use simulator::clock::Clock;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until},
};

use super::{
    AllowedKeyRemovalMethods, Connection, Connector, TrafficRates, request_mix::RequestGenerator,
};
use crate::history::{History, Operation, OperationOutcome, Request};

pub(super) const SHARED_KEY_CLIENT_COUNT: u32 = 3;

/// The TTL of the test clients' leases: one week. The linearizability checker assumes that no lease expires.
const LEASE_TTL_SECONDS: i64 = 7 * 24 * 3600;

const LEASE_NOT_FOUND: &str = "requested lease not found";

/// Returns the time between two requests of one [`ContendingTrafficClient`], or `None` if the configured write rate is zero.
pub(super) fn shared_key_request_interval(rates: TrafficRates) -> Option<Duration> {
    // To limit the load, these clients together send at half the write rate, and each at most once per `rates.per`.
    Some((rates.per * 2 * SHARED_KEY_CLIENT_COUNT).checked_div(rates.puts)?.max(rates.per))
}

pub(super) struct ContendingTrafficClient {
    pub(super) connection: Connection,
    pub(super) mix: RequestGenerator,
    /// When the first round of requests began. All clients share this time, so that they send simultaneously.
    pub(super) started: Instant,
    pub(super) interval: Duration,
    pub(super) factor: Arc<AtomicU32>,
    pub(super) removals: Arc<Mutex<AllowedKeyRemovalMethods>>,
    pub(super) connector: Arc<dyn Connector>,
    pub(super) clock: Clock,
    pub(super) history: Arc<Mutex<History>>,
    pub(super) stopped: watch::Receiver<bool>,
}

impl ContendingTrafficClient {
    pub(super) async fn run(mut self) {
        loop {
            let round = self.next_simultaneous_request_time();
            tokio::select! {
                biased;
                _ = self.stopped.wait_for(|stop| *stop) => return,
                () = sleep_until(round) => {}
            }
            if self.connection.ensure_connected(&*self.connector).await.is_ok() {
                self.send_next_request().await;
            }
        }
    }

    /// Returns the next instant at which all clients send a request together. Instants that have passed are skipped.
    fn next_simultaneous_request_time(&self) -> Instant {
        let now = Instant::now();
        let interval = self.interval / self.factor.load(Relaxed);
        let into_round = (now - self.started).as_nanos() % interval.as_nanos().max(1);
        now + (interval - Duration::from_nanos(into_round as u64))
    }

    async fn send_next_request(&mut self) {
        let removals = *self.removals.lock();
        let (key, request) = self.mix.next_request(removals);
        let began = self.clock.elapsed();
        let (sent_key, sent_request) = (key.clone(), request.clone());
        let call = async |client: &mut Client| match send(client, sent_key, sent_request).await {
            Err(Error::GRpcStatus(status)) if status.message().contains(LEASE_NOT_FOUND) => {
                Ok(OperationOutcome::LeaseNotFound)
            }
            other => other,
        };
        let response = self.connection.send_request(&*self.connector, call).await;
        let response = response.unwrap_or(OperationOutcome::Unknown);
        let operation = Operation { key, began, ended: self.clock.elapsed(), request, response };
        self.mix.record_result(&operation);
        let mut history = self.history.lock();
        if operation.request == Request::Get && operation.response == OperationOutcome::Unknown {
            history.failed_reads += 1;
        } else {
            history.shared.push(operation);
        }
    }
}

/// Sends `request` for `key`. Swaps and deletes also ask etcd for the key's previous value, which gives the
/// linearizability checker one more result to verify.
async fn send(
    client: &mut Client,
    key: String,
    request: Request,
) -> Result<OperationOutcome, Error> {
    Ok(match request {
        Request::Get => {
            let answer = client.get(key, None).await?;
            ok_response(answer.header(), answer.kvs().first())
        }
        Request::Put { value } => ok_response(client.put(key, value, None).await?.header(), None),
        Request::Swap { value, lease } => {
            // To etcd, lease 0 means no lease.
            let options = PutOptions::new().with_prev_key().with_lease(lease.unwrap_or(0));
            let answer = client.put(key, value, Some(options)).await?;
            ok_response(answer.header(), answer.prev_key())
        }
        Request::CompareAndSwap { expected, value } => {
            compare_and_swap(client, key, expected, value).await?
        }
        Request::Delete => {
            let answer = client.delete(key, Some(DeleteOptions::new().with_prev_key())).await?;
            ok_response(answer.header(), answer.prev_kvs().first())
        }
        Request::Grant { lease } => {
            let options = LeaseGrantOptions::new().with_id(lease);
            ok_response(client.lease_grant(LEASE_TTL_SECONDS, Some(options)).await?.header(), None)
        }
        Request::Revoke { lease } => ok_response(client.lease_revoke(lease).await?.header(), None),
    })
}

async fn compare_and_swap(
    client: &mut Client,
    key: String,
    expected: Option<String>,
    value: String,
) -> Result<OperationOutcome, Error> {
    let comparison = match expected {
        Some(expected) => Compare::value(key.clone(), CompareOp::Equal, expected),
        None => Compare::create_revision(key.clone(), CompareOp::Equal, 0),
    };
    let put = TxnOp::put(key.clone(), value, Some(PutOptions::new().with_prev_key()));
    let transaction =
        Txn::new().when([comparison]).and_then([put]).or_else([TxnOp::get(key, None)]);
    let answer = client.txn(transaction).await?;
    Ok(match (answer.succeeded(), answer.header(), &answer.op_responses()[..]) {
        (true, header, [TxnOpResponse::Put(put)]) => ok_response(header, put.prev_key()),
        (false, Some(header), [TxnOpResponse::Get(get)]) => OperationOutcome::CompareFailed {
            revision: header.revision(),
            found: get.kvs().first().map(value_as_string),
        },
        _ => OperationOutcome::Unknown,
    })
}

fn ok_response(header: Option<&ResponseHeader>, found: Option<&KeyValue>) -> OperationOutcome {
    let Some(header) = header else { return OperationOutcome::Unknown };
    OperationOutcome::Ok { revision: header.revision(), found: found.map(value_as_string) }
}

pub(super) fn value_as_string(pair: &KeyValue) -> String {
    String::from_utf8_lossy(pair.value()).into_owned()
}
