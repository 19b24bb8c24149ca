//! Tests which member each hash check reports when the leader's database is corrupt.

use std::time::Duration;

use etcd_client::{AlarmAction, AlarmType};
use tokio::time::sleep;

use super::{
    BOTH,
    fixture::{World, run},
};

const MEMBERS: [&str; 3] = ["m0", "m1", "m2"];

/// Corrupts the leader of a new cluster and waits 10 s. Returns the members named in alarms, the
/// leader, and the follower with the lowest ID.
async fn corrupt_the_leader(mut world: World, flags: &str) -> (Vec<u64>, u64, u64) {
    world.extra = flags.to_owned();
    world.cluster(&MEMBERS).await;
    let leader = world.leader().await;
    let mut client = world.client(&leader).await;
    let written = client.put("key", "value", None).await.expect("a write");
    client.compact(written.header().expect("a header").revision(), None).await.expect("compacted");
    assert!(world.running(&leader).flip_database_bit());
    sleep(Duration::from_secs(10)).await;
    let alarms = client.alarm(AlarmAction::Get, AlarmType::None, None).await.expect("alarms");
    let named: Vec<u64> = alarms.alarms().iter().map(|alarm| alarm.member_id()).collect();
    assert_eq!(world.running(&leader).has_corrupt_alarm(), !named.is_empty());
    let id = |name: &str| world.running(name).status_snapshot().expect("the member serves").id;
    let followers = MEMBERS.into_iter().filter(|name| *name != leader);
    (named, id(&leader), followers.map(id).min().expect("a follower"))
}

#[test]
fn the_periodic_check_names_a_healthy_follower() {
    for version in BOTH {
        run(version, async |world| {
            let flags = "--experimental-corrupt-check-time=3s";
            let (named, _, first_follower) = corrupt_the_leader(world, flags).await;
            assert_eq!(named, [first_follower]);
        });
    }
}

#[test]
fn the_compact_hash_check_of_3_6_names_the_leader() {
    run(BOTH[1], async |world| {
        let flags = "--feature-gates=CompactHashCheck=true --compact-hash-check-time=3s";
        let (named, leader, _) = corrupt_the_leader(world, flags).await;
        assert_eq!(named, [leader]);
    });
}

#[test]
fn a_check_interval_of_zero_disables_the_periodic_check() {
    run(BOTH[1], async |world| {
        let (named, ..) = corrupt_the_leader(world, "--corrupt-check-time=0s").await;
        assert_eq!(named, [0; 0]);
    });
}
