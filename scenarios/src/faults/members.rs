//! Faults of members that live.
//!
//! Always holds: each ends, and leaves no damage of its own behind; what was on a disk is there.

use std::time::Duration;

use simulator::etcd::Disk;

use super::{Row, USUAL, at_once};
use crate::world::{Done, Packets, Strike};

/// A sync on a slow disk: longer than etcd's election timeout of a second.
const SLOW_SYNC: Duration = Duration::from_millis(1200);

pub(super) static ROWS: &[Row] = &[
    Row {
        words: "pause <member> for <duration>",
        cause: "a virtual machine that is moved, a frozen cgroup, SIGSTOP",
        begin: |it| it.world.freeze(it),
        ..USUAL
    },
    Row {
        words: "cut off <member> for <duration>",
        cause: "a switch or an overlay network that fails",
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
        cause: "a firewall rule or an asymmetric route, the other way",
        begin: |it| it.world.disturb(it, Packets::Lost { to: false, from: true }),
        ..USUAL
    },
    Row {
        words: "cut the link between <member> and <peer> for <duration>",
        cause: "a switch that fails halfway: everybody else still reaches both",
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
        cause: "a neighbour that uses the same disk, a volume out of credit: a sync takes 1.2 s",
        begin: |it| {
            at_once(change_disks(it, |it| it.set_sync_time(SLOW_SYNC), Disk::reset_sync_time))
        },
        ..USUAL
    },
    // It ends as soon as it has something to write.
    Row {
        words: "fill the disk of <member> for <duration>",
        cause: "a database that nobody compacts, logs on the same disk",
        begin: |it| at_once(change_disks(it, |it| it.set_full(true), |it| it.set_full(false))),
        ..USUAL
    },
];

/// Changes the disks of a member for a while; they may outlive its pod.
fn change_disks(it: &Strike, change: fn(&Disk), back: fn(&Disk)) -> Done {
    let disks = it.pods()?.disks(&it.victim);
    disks.iter().for_each(change);
    it.ends_by(move || disks.iter().for_each(back));
    Ok(())
}
