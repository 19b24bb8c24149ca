//! Tests of snapshot transfers of large databases: how long a new member lags, and what interrupts a transfer.

use std::time::Duration;

use tokio::time::sleep;
use tonic::Code;

use super::{
    BOTH,
    fixture::{World, refusal, run, timed},
};

const MIB: u64 = 1 << 20;

/// Starts a single-member cluster with a 1000 MiB database, then adds and starts a learner. Returns the learner's ID.
async fn start_large_cluster_with_learner(world: &mut World) -> u64 {
    world.sim.set_bandwidth(50 * MIB);
    world.cluster(&["m0"]).await;
    assert!(world.running("m0").grow_database(1000 * MIB));
    sleep(Duration::from_secs(1)).await;
    let mut client = world.client("m0").await;
    let options = etcd_client::MemberAddOptions::new().with_is_learner();
    let added = client.member_add(["http://m1:2380"], Some(options)).await;
    let id = added.expect("a learner is added").member().map(|it| it.id());
    world.start("m1", &["m0", "m1"], "existing");
    id.expect("the new member")
}

async fn promote_with_retries(world: &World, learner: u64) {
    let mut client = world.client("m0").await;
    loop {
        let promoted = client.member_promote(learner).await;
        if promoted.is_ok() {
            return;
        }
        assert_eq!(refusal(promoted).0, Code::FailedPrecondition);
        sleep(Duration::from_millis(100)).await;
    }
}

#[test]
fn learner_lags_until_snapshot_transfer_completes() {
    for version in BOTH {
        run(version, async |mut world| {
            let learner = start_large_cluster_with_learner(&mut world).await;
            let mut client = world.client("m0").await;
            client.put("k", "v", None).await.expect("writes go on");
            let ((), took) = timed(promote_with_retries(&world, learner)).await;
            assert!((20..22).contains(&took.as_secs()), "{took:?}");
            world.healthy("m1").await;
            let size = world.client("m1").await.status().await.expect("a status");
            assert_eq!(size.db_size().cast_unsigned() / MIB, 1000);
        });
    }
}

#[test]
fn snapshot_transfer_restarts_after_partition() {
    run(BOTH[0], async |mut world| {
        let learner = start_large_cluster_with_learner(&mut world).await;
        sleep(Duration::from_secs(15)).await;
        let (from, to) = (world.places["m0"].host, world.places["m1"].host);
        world.net.cut(from, to);
        sleep(Duration::from_secs(10)).await;
        world.net.heal(from, to);
        let ((), took) = timed(promote_with_retries(&world, learner)).await;
        assert!((20..30).contains(&took.as_secs()), "{took:?}");
    });
}

#[test]
fn restarted_member_needs_no_snapshot_transfer() {
    run(BOTH[1], async |mut world| {
        world.sim.set_bandwidth(MIB);
        world.cluster(&["m0", "m1", "m2"]).await;
        assert!(world.running("m0").grow_database(1000 * MIB));
        sleep(Duration::from_secs(1)).await;
        world.kill("m1");
        world.start("m1", &["m0", "m1", "m2"], "existing");
        let ((), took) = timed(world.healthy("m1")).await;
        assert!(took < Duration::from_secs(3), "{took:?}");
    });
}
