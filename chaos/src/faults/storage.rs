//! Faults of stored data: a volume that is rolled back, and backup objects that are missing or late.

use std::collections::BTreeMap;

use rand::{RngExt, seq::IndexedRandom};

use super::{
    DEFAULT_FAULT_DEFINITION, FaultDefinition, FaultLocation, pods::kill_if_running, ready_future,
};
use crate::{
    Observation,
    targeting::{FaultDamageKind, FaultTarget, FaultVictim},
    world::{
        Ability, ActiveFault, BackupStoreFile, FaultState, PodAccess, World, WorldResult,
        volume_error,
    },
};

const DEFAULTS_FOR_BACKUP_FILE_FAULTS: FaultDefinition = FaultDefinition {
    place: FaultLocation::Around,
    needs: &[Ability::ImpairBackupStore],
    is_drawn: false,
    damage: Some(FaultDamageKind::StoreObject),
    can_hit: |world, _, _| {
        world.pod_access().is_none_or(|pods| !pods.list_backup_store_objects().is_empty())
    },
    ..DEFAULT_FAULT_DEFINITION
};

pub(super) static FAULTS: &[FaultDefinition] = &[
    FaultDefinition {
        name: "roll back the volume of",
        syntax: "roll back the volume of <member>",
        cause: "kills etcd and restores the member's volume from an older snapshot. The fault is \
                injected only if the other members form a quorum that has every committed write",
        needs: &[Ability::InspectVolumes, Ability::DamageVolumes, Ability::KillMember],
        probability: 0.3,
        is_drawn: false,
        destroys_data: true,
        damage: Some(FaultDamageKind::Rollback),
        can_hit: can_roll_back_volume,
        inject: |it| Box::pin(roll_back_volume(it)),
        ..DEFAULT_FAULT_DEFINITION
    },
    FaultDefinition {
        name: "lose an object in the store of backups",
        syntax: "lose an object in the backup store",
        cause: "permanently deletes one random snapshot, manifest or log file from the backup \
                store, as a bucket lifecycle rule or a user's mistake might",
        inject: |it| ready_future(remove_random_backup_object(it).map(drop)),
        ..DEFAULTS_FOR_BACKUP_FILE_FAULTS
    },
    FaultDefinition {
        name: "delay an object in the store of backups",
        syntax: "delay an object in the backup store for <duration>",
        cause: "hides one random backup file until the fault ends, as when a bucket replicates \
                files out of order",
        inject: |it| ready_future(hide_backup_object_temporarily(it)),
        ..DEFAULTS_FOR_BACKUP_FILE_FAULTS
    },
];

/// Whether the volume of `victim` can safely be rolled back to a snapshot.
///
/// A rollback makes the member forget entries that it acknowledged, which Raft assumes never happens. So the other
/// members must include a quorum that has every committed entry. With three voters, both others must have them all.
fn can_roll_back_volume(world: &dyn World, observed: &Observation, victim: &FaultVictim) -> bool {
    let Some(pods) = world.pod_access() else { return true };
    let Some((_, list)) = observed.newest_applied_index_and_member_list() else { return false };
    let voters = list.voter_ids();
    let mut copies = Vec::new();
    for member in FaultTarget::All.ranked_victims(observed, 0) {
        for disk in pods.volumes_of_pod(&member.pod) {
            let is_victim = member.pod == victim.pod;
            let data = disk.data_dirs().into_iter();
            let of_voters = data.filter(|it| voters.contains(&it.member));
            copies.extend(of_voters.map(|it| (is_victim, disk.clone(), it.committed)));
        }
    }
    let newest = copies.iter().map(|(.., committed)| committed).max_by_key(|it| it.index);
    let peers = copies.iter().filter(|(is_victim, ..)| !is_victim);
    let complete =
        peers.filter(|(_, disk, _)| newest.is_some_and(|entry| disk.contains_entry(entry)));
    complete.count() > voters.len() / 2 && !pods.rollbacks_of_pod(&victim.pod).is_empty()
}

async fn roll_back_volume(fault: &ActiveFault) -> WorldResult {
    let snapshots = fault.pod_access()?.rollbacks_of_pod(&fault.victim.pod);
    kill_if_running(fault).await?;
    let chosen = snapshots.choose(&mut fault.seed.stream("snapshot"));
    chosen.map_or(Ok(()), |roll_back| roll_back().map_err(volume_error))
}

fn hide_backup_object_temporarily(fault: &ActiveFault) -> WorldResult {
    if let Some(object) = remove_random_backup_object(fault)? {
        fault.add_undo(move || object.restore_if_absent());
    }
    Ok(())
}

fn remove_random_backup_object(fault: &ActiveFault) -> WorldResult<Option<BackupStoreFile>> {
    let chosen = choose_backup_object(fault.pod_access()?, &mut fault.seed.stream("object"));
    if let Some(object) = &chosen {
        object.remove();
        let message = format!("removed {} from the backup store", object.key);
        fault.kubernetes()?.trace().record("fault", message);
    } else {
        fault.set_state(FaultState::NoEffect);
    }
    Ok(chosen)
}

/// Picks a random file in the backup store. Each file type is equally likely, even though log files far outnumber
/// snapshots.
fn choose_backup_object(pods: &PodAccess, random: &mut impl RngExt) -> Option<BackupStoreFile> {
    let objects = pods.list_backup_store_objects();
    let mut by_extension: BTreeMap<&str, Vec<&BackupStoreFile>> = BTreeMap::new();
    for object in &objects {
        // A name may have a dot in its timestamp, and no extension has a digit.
        let end = object.key.rsplit(|c: char| c.is_ascii_digit()).next().unwrap_or_default();
        let extension = end.split_once('.').map_or("", |(_, extension)| extension);
        by_extension.entry(extension).or_default().push(object);
    }
    let types: Vec<_> = by_extension.into_values().collect();
    let of_type = types.choose(random)?;
    // Favor the newest file, because a restore reads it first.
    let chosen = if random.random_bool(0.3) { of_type.last() } else { of_type.choose(random) };
    chosen.map(|object| (*object).clone())
}
