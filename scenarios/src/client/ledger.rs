//! A test client that detects lost writes. It keeps updating one key with compare-and-swap, comparing against its own
//! last write, so a lost write fails the comparison. It runs through every outage, restore and deletion of the cluster.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use chaos::{
    traffic::{Connection, Connector},
    world::WorldResult,
};
use etcd_client::{Client, Compare, CompareOp, Txn, TxnOp, TxnOpResponse, TxnResponse};
use parking_lot::Mutex;
use simulator::clock::Clock;

use super::{
    User,
    write_ledger::{ClientWriteLedger, WriteId},
};

const WRITE_LEDGER_KEY: &str = "scenarios/ledger";
pub(crate) const LOST_WRITE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl User {
    /// Starts a client that writes `rate` times a second, but at least once and at most four times.
    pub(crate) fn start_lost_write_detector(&self, rate: u32) -> Arc<Mutex<ClientWriteLedger>> {
        let ledger = Arc::default();
        let (endpoint, clock) = (self.endpoint.clone(), self.world.clock());
        let interval = LOST_WRITE_CHECK_INTERVAL / rate.clamp(1, 4);
        let detect = detect_lost_writes(Arc::downgrade(&ledger), endpoint, clock, interval);
        self.world.spawn(Box::pin(detect));
        ledger
    }

    /// Deletes the key of an earlier detector, whose value a new one would mistake for its own.
    pub(crate) async fn forget_lost_write_detector(&self) -> WorldResult {
        self.retry_etcd_request(async |client| {
            client.delete(WRITE_LEDGER_KEY, None).await.map(drop)
        })
        .await
    }

    /// Whether a new client, using the current client Secret, can read from etcd.
    pub(crate) async fn can_new_client_read(&self) -> bool {
        self.endpoint.forget_cached_client_secret();
        let read = async |client: &mut Client| client.get(WRITE_LEDGER_KEY, None).await;
        Connection::new(0).send_request(&*self.endpoint, read).await.is_ok()
    }
}

async fn detect_lost_writes(
    ledger: Weak<Mutex<ClientWriteLedger>>,
    endpoint: Arc<dyn Connector>,
    clock: Clock,
    interval: Duration,
) {
    let mut connection = Connection::new(0);
    while let Some(ledger) = ledger.upgrade() {
        if connection.ensure_connected(&*endpoint).await.is_ok() {
            let (expected, id) = ledger.lock().record_next_compare_and_swap(clock.elapsed());
            let swap = async |client: &mut Client| client.txn(compare_and_swap(expected, id)).await;
            match connection.send_request(&*endpoint, swap).await {
                Ok(response) if response.succeeded() => {
                    let (revision, cluster_id) =
                        response.header().map_or((0, 0), |it| (it.revision(), it.cluster_id()));
                    ledger.lock().acknowledge(id, revision, cluster_id);
                }
                Ok(response) => {
                    let stored = stored_write_id(&response);
                    ledger.lock().record_failed_compare_and_swap(stored, clock.elapsed());
                }
                // The outcome is unknown. The next comparison shows whether the write was applied.
                Err(_) => {}
            }
        }
        tokio::time::sleep(interval).await;
    }
}

fn compare_and_swap(expected: Option<WriteId>, id: WriteId) -> Txn {
    let compare = match expected {
        Some(expected) => Compare::value(WRITE_LEDGER_KEY, CompareOp::Equal, expected.to_string()),
        None => Compare::version(WRITE_LEDGER_KEY, CompareOp::Equal, 0),
    };
    let put = TxnOp::put(WRITE_LEDGER_KEY, id.to_string(), None);
    Txn::new().when([compare]).and_then([put]).or_else([TxnOp::get(WRITE_LEDGER_KEY, None)])
}

fn stored_write_id(response: &TxnResponse) -> Option<WriteId> {
    let TxnOpResponse::Get(found) = response.op_responses().pop()? else { return None };
    found.kvs().first()?.value_str().ok()?.parse().ok()
}
