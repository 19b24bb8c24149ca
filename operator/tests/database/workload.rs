//! Generates a random client workload for a real etcd.

use etcd_client::{
    Client, CompactionOptions, DeleteOptions, LeaseGrantOptions, PutOptions, Txn, TxnOp,
};
use fastrand::Rng;

/// Performs `count` random puts, deletes, transactions and lease operations. Some values have `largest` bytes.
pub(crate) async fn write_randomly(
    client: &mut Client,
    random: &mut Rng,
    count: usize,
    largest: usize,
) {
    let mut leases = Vec::new();
    for _ in 0..count {
        let key = |random: &mut Rng| format!("/{}/{}", random.u8(0..4), random.u8(0..12));
        let value = |random: &mut Rng| {
            let length = if random.u8(0..20) == 0 { largest } else { random.usize(0..40) };
            vec![random.u8(b'a'..=b'z'); length]
        };
        match random.u8(0..10) {
            0 => {
                let options = LeaseGrantOptions::new().with_id(random.i64(1..i64::MAX));
                let lease = client.lease_grant(3600, Some(options)).await.expect("a lease");
                leases.push(lease.id());
            }
            1 if !leases.is_empty() => {
                let lease = leases.swap_remove(random.usize(0..leases.len()));
                client.lease_revoke(lease).await.expect("its end");
            }
            2 | 3 if !leases.is_empty() => {
                let lease = leases[random.usize(0..leases.len())];
                let options = PutOptions::new().with_lease(lease);
                let put = client.put(key(random), value(random), Some(options));
                put.await.expect("a put");
            }
            4 => drop(client.delete(key(random), None).await.expect("a deletion")),
            5 => {
                let folder = format!("/{}/", random.u8(0..4));
                let options = DeleteOptions::new().with_prefix();
                let deleted = client.delete(folder, Some(options)).await;
                deleted.expect("a deletion");
            }
            6 => {
                let put = |n: u8| TxnOp::put(format!("/t/{n}"), vec![n; 5], None);
                let operations: Vec<TxnOp> = (0..random.u8(2..20)).map(put).collect();
                client.txn(Txn::new().and_then(operations)).await.expect("a transaction");
            }
            _ => drop(client.put(key(random), value(random), None).await.expect("a put")),
        }
    }
}

/// Compacts history up to `revision` and waits until the old versions are physically removed.
pub(crate) async fn compact(client: &mut Client, revision: i64) {
    let options = CompactionOptions::new().with_physical();
    let compacted = client.compact(revision, Some(options)).await;
    compacted.expect("a compaction");
}

pub(crate) async fn current_revision(client: &mut Client) -> i64 {
    let read = client.get("k", None).await.expect("a read");
    read.header().expect("a header").revision()
}
