//! Faults of shared infrastructure: DNS, the image registry, the backup store, etcd elections and GitOps pruning.
//!
//! Invariant: each fault ends after its duration, and does not directly cause permanent damage.

use std::sync::atomic::Ordering::Relaxed;

use super::{
    DEFAULT_FAULT_DEFINITION, FaultDefinition, FaultLocation, election_storm, pruning, ready_future,
};
use crate::world::{Ability, ActiveFault, PodAccess, SharedEffect, WorldResult};

const INFRASTRUCTURE_FAULT_DEFAULTS: FaultDefinition =
    FaultDefinition { place: FaultLocation::Around, ..DEFAULT_FAULT_DEFINITION };

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        name: "keep moving the leader",
        syntax: "keep moving the leader for <duration>",
        cause: "changes the etcd leader twice a second, as when slow disks or starved CPUs cause \
                repeated elections",
        is_expensive: true,
        inject: |it| ready_future(election_storm::start_election_storm(it)),
        ..INFRASTRUCTURE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "let DNS fail",
        syntax: "let DNS fail for <duration>",
        cause: "makes DNS lookups fail, as when the cluster's DNS service is overloaded or \
                restarting",
        needs: &[Ability::ControlKubernetes],
        inject: |it| ready_future(fail_dns(it)),
        ..INFRASTRUCTURE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "take the image registry away",
        syntax: "stop the image registry for <duration>",
        cause: "makes image pulls fail, as during a registry outage or under a pull rate limit",
        needs: &[Ability::StopImageRegistry],
        inject: |it| ready_future(disable_image_registry(it)),
        ..INFRASTRUCTURE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "take the store of backups away",
        syntax: "stop the backup store for <duration>",
        cause: "makes all requests to the backup store fail, as during a restart or an outage of \
                the store",
        needs: &[Ability::ImpairBackupStore],
        inject: |it| ready_future(stop_backup_store(it)),
        ..INFRASTRUCTURE_FAULT_DEFAULTS
    },
    // Every snapshot upload or download takes more than a minute.
    FaultDefinition {
        name: "slow down the store of backups",
        syntax: "slow down the backup store for <duration>",
        cause: "makes each snapshot upload or download take more than a minute, as with a very \
                large database or a slow link",
        needs: &[Ability::ImpairBackupStore],
        inject: |it| ready_future(slow_down_backup_store(it)),
        ..INFRASTRUCTURE_FAULT_DEFAULTS
    },
    FaultDefinition {
        name: "let a tool prune what is not in git",
        syntax: "let GitOps prune untracked objects for <duration>",
        cause: "deletes objects that have Argo CD's tracking label but are not in git, as Argo CD \
                does when `prune` and `selfHeal` are enabled",
        is_expensive: true,
        inject: |it| ready_future(pruning::start_gitops_pruning(it)),
        ..INFRASTRUCTURE_FAULT_DEFAULTS
    },
    // Clients are not part of a world, so the scenario runner changes their rate while this fault lasts.
    FaultDefinition {
        name: "multiply the traffic by",
        syntax: "multiply the traffic by <factor> for <duration>",
        cause: "raises the request rate of the etcd clients, as when a batch job starts or all \
                clients reconnect at once",
        is_expensive: true,
        is_drawn: false,
        ..INFRASTRUCTURE_FAULT_DEFAULTS
    },
];

fn fail_dns(fault: &ActiveFault) -> WorldResult {
    let names = fault.kubernetes()?.resolver().clone();
    names.set_dns_outage(true);
    fault.hold(SharedEffect::DnsDown, move || names.set_dns_outage(false));
    Ok(())
}

fn disable_image_registry(fault: &ActiveFault) -> WorldResult {
    switch_during_fault(fault, SharedEffect::RegistryDown, |pods, is_on| {
        pods.containers.set_image_registry_down(is_on)
    })
}

fn stop_backup_store(fault: &ActiveFault) -> WorldResult {
    switch_during_fault(fault, SharedEffect::StoreDown, |pods, is_on| {
        pods.store.away.store(is_on, Relaxed);
        pods.containers.set_store_volume_down(is_on);
    })
}

fn slow_down_backup_store(fault: &ActiveFault) -> WorldResult {
    switch_during_fault(fault, SharedEffect::StoreSlow, |pods, is_on| {
        pods.store.slow.store(is_on, Relaxed)
    })
}

/// Calls `switch` with `true` now, and with `false` when no fault holds `effect` any longer.
fn switch_during_fault(
    fault: &ActiveFault,
    effect: SharedEffect,
    switch: fn(&PodAccess, bool),
) -> WorldResult {
    let pods = fault.pod_access()?.clone();
    switch(&pods, true);
    fault.hold(effect, move || switch(&pods, false));
    Ok(())
}
