//! Faults of running etcd members: pauses, network partitions, latency, and slow or full disks.
//!
//! Invariant: each fault is temporary and loses no data that was on disk.

use std::time::Duration;

use simulator::etcd::Disk;

use super::{DEFAULT_DEFINITION, FaultDefinition, ready_future};
use crate::world::{ActiveFault, NetworkFault, WorldResult};

/// The fsync latency of a slow disk. Longer than etcd's election timeout of one second.
const SLOW_FSYNC_DELAY: Duration = Duration::from_millis(1200);

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        words: "pause <member> for <duration>",
        cause: "simulates an etcd process that is suspended by a VM live migration, a frozen \
                cgroup or SIGSTOP",
        begin: |it| it.world.freeze(it),
        ..DEFAULT_DEFINITION
    },
    FaultDefinition {
        words: "partition <member> for <duration>",
        older_words: Some("cut off <member> for <duration>"),
        cause: "simulates a network partition caused by a failed switch or overlay network",
        begin: |it| it.world.disturb(it, NetworkFault::Lost { to: true, from: true }),
        ..DEFAULT_DEFINITION
    },
    FaultDefinition {
        words: "drop traffic to <member> for <duration>",
        older_words: Some("cut what reaches <member> for <duration>"),
        cause: "simulates a firewall rule or asymmetric route that drops the member's inbound \
                packets",
        begin: |it| it.world.disturb(it, NetworkFault::Lost { to: true, from: false }),
        ..DEFAULT_DEFINITION
    },
    FaultDefinition {
        words: "drop traffic from <member> for <duration>",
        older_words: Some("cut what leaves <member> for <duration>"),
        cause: "simulates a firewall rule or asymmetric route that drops the member's outbound \
                packets",
        begin: |it| it.world.disturb(it, NetworkFault::Lost { to: false, from: true }),
        ..DEFAULT_DEFINITION
    },
    FaultDefinition {
        words: "partition <member> from <peer> for <duration>",
        older_words: Some("cut the link between <member> and <peer> for <duration>"),
        cause: "simulates a partial network partition: two members cannot reach each other, but \
                all other members reach both",
        is_drawn: false,
        begin: |it| it.world.disturb(it, NetworkFault::Lost { to: true, from: true }),
        ..DEFAULT_DEFINITION
    },
    FaultDefinition {
        words: "slow down the network of <member> for <duration>",
        cause: "simulates a congested or lossy link: each packet takes 300 ms longer",
        begin: |it| it.world.disturb(it, NetworkFault::Late),
        ..DEFAULT_DEFINITION
    },
    FaultDefinition {
        words: "slow down the disk of <member> for <duration>",
        cause: "simulates an overloaded disk, or a volume that is out of burst credits: each \
                fsync takes 1.2 s",
        begin: |it| {
            let slow_down = |disk: &Disk| disk.set_fsync_latency(SLOW_FSYNC_DELAY);
            ready_future(alter_disks_during_fault(it, slow_down, Disk::reset_fsync_latency))
        },
        ..DEFAULT_DEFINITION
    },
    // The member exits as soon as it has to write.
    FaultDefinition {
        words: "fill the disk of <member> for <duration>",
        cause: "simulates a disk that has filled up with log files, or with a database that is \
                never compacted",
        begin: |it| {
            let (fill, free) = (|it: &Disk| it.set_full(true), |it: &Disk| it.set_full(false));
            ready_future(alter_disks_during_fault(it, fill, free))
        },
        ..DEFAULT_DEFINITION
    },
];

/// Calls `change` on each disk of the targeted member. Calls `undo` when the fault ends, even if the pod is gone.
fn alter_disks_during_fault(it: &ActiveFault, change: fn(&Disk), undo: fn(&Disk)) -> WorldResult {
    let disks = it.pods()?.disks_of_pod(&it.victim);
    disks.iter().for_each(change);
    it.add_undo(move || disks.iter().for_each(undo));
    Ok(())
}
