//! The bit flip fault: silently corrupts the database of a running member.

use std::time::Duration;

use etcd_client::{Compare, CompareOp, Txn, TxnOp};
use tokio::time::{sleep, timeout};

use crate::{
    inspect::{MemberDialer, status},
    world::{ActiveFault, WorldOperationError, WorldResult},
};

/// How long a real member may take to write the fault's key to its database file. etcd does so every 100 ms.
const TARGET_WRITE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(20);

pub(super) async fn flip_database_bit(fault: &ActiveFault) -> WorldResult {
    let containers = &fault.pod_access()?.containers;
    let flip = || containers.flip_database_bit(&fault.victim.pod);
    let failed =
        |why| WorldOperationError::Etcd(format!("cannot corrupt the database because {why}"));
    let Some((key, value)) = containers.bit_flip_target(&fault.victim.pod) else {
        return flip().then_some(()).ok_or_else(|| failed("etcd is not running in the pod"));
    };
    let write_and_flip = async {
        while !flip() {
            // A failed write is repeated.
            let _ = put_if_absent(fault, key, value).await;
            sleep(RETRY_INTERVAL).await;
        }
    };
    let flipped = timeout(TARGET_WRITE_TIMEOUT, write_and_flip).await;
    flipped.map_err(|_| failed("the member did not store the key that the fault corrupts"))
}

/// Writes the key only once, so that every flip corrupts the same revision.
async fn put_if_absent(fault: &ActiveFault, key: &str, value: &str) -> Option<()> {
    let (world, namespace) = (&fault.world, &fault.namespace);
    let found = status::get_cluster(world.kube(), namespace, &fault.cluster, world.adapter()).await;
    let endpoint = found.ok()??.1?;
    let dialer = MemberDialer::new(world.clone(), namespace);
    let mut client = dialer.dial(&endpoint, &endpoint.host, endpoint.port).await.ok()?;
    let is_absent = Compare::version(key, CompareOp::Equal, 0);
    let put = Txn::new().when([is_absent]).and_then([TxnOp::put(key, value, None)]);
    client.txn(put).await.ok().map(drop)
}
