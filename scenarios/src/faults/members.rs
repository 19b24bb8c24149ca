//! Faults of running etcd members: pauses, network partitions, latency, and slow or full disks.
//!
//! Invariant: each fault is temporary and loses no data that was on disk.

use std::time::Duration;

use simulator::etcd::Disk;

use super::{Row, USUAL, at_once};
use crate::world::{Done, Packets, Strike};

/// The fsync latency of a slow disk. Longer than etcd's election timeout of one second.
const SLOW_SYNC: Duration = Duration::from_millis(1200);

pub(super) static ROWS: &[Row] = &[
    Row {
        words: "pause <member> for <duration>",
        cause: "a VM live migration, a frozen cgroup, SIGSTOP",
        begin: |it| it.world.freeze(it),
        ..USUAL
    },
    Row {
        words: "cut off <member> for <duration>",
        cause: "a network partition from a failed switch or overlay network",
        begin: |it| it.world.disturb(it, Packets::Lost { to: true, from: true }),
        ..USUAL
    },
    Row {
        words: "cut what reaches <member> for <duration>",
        cause: "a firewall rule or an asymmetric route",
        begin: |it| it.world.disturb(it, Packets::Lost { to: true, from: false }),
        ..USUAL
    },
    Row {
        words: "cut what leaves <member> for <duration>",
        cause: "a firewall rule or an asymmetric route, in the outbound direction",
        begin: |it| it.world.disturb(it, Packets::Lost { to: false, from: true }),
        ..USUAL
    },
    Row {
        words: "cut the link between <member> and <peer> for <duration>",
        cause: "a partial network partition: all other members still reach both",
        is_drawn: false,
        begin: |it| it.world.disturb(it, Packets::Lost { to: true, from: true }),
        ..USUAL
    },
    Row {
        words: "slow down the network of <member> for <duration>",
        cause: "a congested or lossy link: each packet takes 300 ms longer",
        begin: |it| it.world.disturb(it, Packets::Late),
        ..USUAL
    },
    Row {
        words: "slow down the disk of <member> for <duration>",
        cause: "a noisy neighbour on the disk, or a volume out of burst credit: an fsync takes 1.2 s",
        begin: |it| {
            at_once(change_disks(it, |it| it.set_sync_time(SLOW_SYNC), Disk::reset_sync_time))
        },
        ..USUAL
    },
    // The member exits as soon as it has to write.
    Row {
        words: "fill the disk of <member> for <duration>",
        cause: "a database that is never compacted, or logs on the same disk",
        begin: |it| at_once(change_disks(it, |it| it.set_full(true), |it| it.set_full(false))),
        ..USUAL
    },
];

/// Applies `change` to the victim's disks, and `back` when the fault ends. The disks may outlive the pod.
fn change_disks(it: &Strike, change: fn(&Disk), back: fn(&Disk)) -> Done {
    let disks = it.pods()?.disks(&it.victim);
    disks.iter().for_each(change);
    it.ends_by(move || disks.iter().for_each(back));
    Ok(())
}
