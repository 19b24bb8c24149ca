//! Faults of running etcd members: pauses, network partitions, latency, and slow or full disks.
//!
//! Invariant: each fault is temporary and loses no data that was on disk.

use super::{DEFAULT_FAULT_DEFINITION, FaultDefinition, ready_future};
use crate::world::{Ability, DiskFault, NetworkFault};

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        name: "pause",
        syntax: "pause <member> for <duration>",
        cause: "suspends the member's etcd process, as a VM live migration, a frozen cgroup or \
                SIGSTOP would",
        needs: &[Ability::PauseMember],
        inject: |it| it.world.freeze(it),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "cut off",
        syntax: "partition <member> for <duration>",
        cause: "drops all packets to and from the member, as when a switch or the overlay network \
                fails",
        needs: &[Ability::DropPackets],
        inject: |it| it.world.impair_network(it, NetworkFault::Lost { to: true, from: true }),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "cut what reaches",
        syntax: "drop traffic to <member> for <duration>",
        cause: "drops the member's inbound packets, as a firewall rule or an asymmetric route \
                would",
        needs: &[Ability::DropPackets],
        inject: |it| it.world.impair_network(it, NetworkFault::Lost { to: true, from: false }),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "cut what leaves",
        syntax: "drop traffic from <member> for <duration>",
        cause: "drops the member's outbound packets, as a firewall rule or an asymmetric route \
                would",
        needs: &[Ability::DropPackets],
        inject: |it| it.world.impair_network(it, NetworkFault::Lost { to: false, from: true }),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "cut the link between",
        syntax: "partition <member> from <peer> for <duration>",
        cause: "drops all packets between the two members. The other members can still reach both",
        needs: &[Ability::DropPackets],
        is_drawn: false,
        inject: |it| it.world.impair_network(it, NetworkFault::Lost { to: true, from: true }),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "slow down the network of",
        syntax: "slow down the network of <member> for <duration>",
        cause: "delays the member's packets by 300 ms, as on a congested or lossy link",
        needs: &[Ability::DelayPackets],
        inject: |it| it.world.impair_network(it, NetworkFault::Late),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "slow down the network of a member by a delay",
        syntax: "slow down the network of <member> by <delay> for <duration>",
        cause: "delays each packet to and from the member by DELAY, as on a link to a distant zone",
        needs: &[Ability::DelayPackets],
        probability: 0.25,
        inject: |it| it.world.impair_network(it, NetworkFault::LateBy(it.delay)),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "lose some of the packets of",
        syntax: "drop <percent> of the packets of <member> for <duration>",
        cause: "drops this share of the packets to and from the member, as a faulty cable would. \
                TCP retransmits a packet after 200 ms, and doubles that time with each further loss",
        needs: &[Ability::DelayPackets],
        probability: 0.25,
        inject: |it| it.world.impair_network(it, NetworkFault::Lossy(it.percent)),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "slow down the disk of a member by a delay",
        syntax: "slow down the disk of <member> by <delay> for <duration>",
        cause: "makes each fsync take DELAY longer, as on a throttled or busy volume",
        needs: &[Ability::ImpairDisks],
        probability: 0.25,
        inject: |it| ready_future(it.impair_disks(DiskFault::SlowBy(it.delay))),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "slow down the disk of",
        syntax: "slow down the disk of <member> for <duration>",
        cause: "makes each fsync take 1.2 s, as on an overloaded disk or a volume that is out of \
                burst credits",
        needs: &[Ability::ImpairDisks],
        inject: |it| ready_future(it.impair_disks(DiskFault::Slow)),
        ..DEFAULT_FAULT_DEFINITION
    },
    // The member exits as soon as it has to write.
    FaultDefinition {
        name: "fill the disk of",
        syntax: "fill the disk of <member> for <duration>",
        cause: "leaves no free space on the member's disk, so etcd exits at its next write. This \
                simulates a disk filled by log files or an uncompacted database",
        needs: &[Ability::ImpairDisks],
        inject: |it| ready_future(it.impair_disks(DiskFault::Full)),
        ..DEFAULT_FAULT_DEFINITION
    },
];
