//! Selects the source member and the destination store of a backup.
//!
//! Invariants: an invalid spec never causes a backup to go to an unintended store, or to be stored unencrypted.

use kube::ResourceExt;

use super::ObservedBackup;
use crate::{
    agent::protocol::NO_AGENT_IMAGE_MESSAGE,
    api::{
        BackupWaitReason, EtcdBackup, EtcdCluster, MemberRole, MemberStatus, Store,
        restore_target::RESTORE_TARGET_PREFIX,
    },
    backup::copied_backup::is_copy_from_earlier_cluster,
    observe::ParsedBeforeRestoreAnnotation,
};

/// Returns the name of the source member and the store, or the reason why the backup must wait.
pub(super) fn select_member_and_store(
    seen: &ObservedBackup<'_>,
    attempt: u32,
) -> Result<(String, Store), (BackupWaitReason, String)> {
    let (cluster, store) =
        resolve_cluster_and_store(seen).map_err(|why| (BackupWaitReason::NotStarted, why))?;
    let member = select_snapshot_member(seen.backup, cluster, attempt).ok_or_else(|| {
        let name = &seen.backup.spec.cluster_ref.name;
        let why =
            format!("no member of EtcdCluster {name} is healthy, so no snapshot can be taken");
        (BackupWaitReason::NoHealthyMember, why)
    })?;
    Ok((member.name.clone(), store.clone()))
}

fn resolve_cluster_and_store<'a>(
    seen: &ObservedBackup<'a>,
) -> Result<(&'a EtcdCluster, &'a Store), String> {
    if let Some(why) = seen.backup.spec.refused.first() {
        return Err(why.message.clone());
    }
    let name = &seen.backup.spec.cluster_ref.name;
    let missing = || format!("there is no EtcdCluster named {name} in this namespace");
    let cluster = seen.cluster.ok_or_else(missing)?;
    if cluster.spec.encryption_unclear {
        return Err(format!(
            "EtcdCluster {name} requests encryption of backups, but has an invalid spec. The \
             operator takes no backups with that spec, because they might be stored unencrypted. \
             Fix the errors listed in the EtcdCluster's Ready condition"
        ));
    }
    let store = match &seen.backup.spec.store {
        Some(own) => updated_store_for_pre_restore_backup(seen, cluster, own).unwrap_or(own),
        None => backup_store_of_cluster(cluster)?,
    };
    if !seen.has_image {
        return Err(NO_AGENT_IMAGE_MESSAGE.to_owned());
    }
    Ok((cluster, store))
}

/// For a backup taken just before a restore, returns the store in the cluster's current spec if the restore will read
/// from that store. It then overrides `recorded`, the store that the operator copied into the EtcdBackup, because the
/// user may have corrected the spec since requesting the restore.
fn updated_store_for_pre_restore_backup<'a>(
    seen: &ObservedBackup<'_>,
    cluster: &'a EtcdCluster,
    recorded: &Store,
) -> Option<&'a Store> {
    let target = ParsedBeforeRestoreAnnotation::from_backup(seen.backup)?.target;
    if is_copy_from_earlier_cluster(seen.backup, cluster, seen.cluster_id) {
        return None;
    }
    // A named backup stays where it was stored, so only the credentials may change.
    let is_point_in_time = target.starts_with(RESTORE_TARGET_PREFIX);
    let store = backup_store_of_cluster(cluster).ok();
    store.filter(|it| is_point_in_time || it.is_same_location(recorded))
}

fn backup_store_of_cluster(cluster: &EtcdCluster) -> Result<&Store, String> {
    let name = cluster.name_any();
    let mut refused = cluster.spec.refused.iter();
    if let Some(why) = refused.find(|it| it.affects_backups()).map(|it| &it.message) {
        // Invalid fields were dropped, so the remaining ones may point to another location.
        return Err(format!("EtcdCluster {name} has invalid backup settings. {why}"));
    }
    let of_cluster = cluster.spec.backup.as_ref().map(|it| &it.store);
    of_cluster.ok_or_else(|| {
        format!(
            "no backup store is configured: set spec.store of this EtcdBackup, or spec.backup.store of \
             EtcdCluster {name}"
        )
    })
}

/// Selects a healthy voter to take the snapshot from, for the given attempt. Different backups and attempts use
/// different members, so that one member with diverged data cannot spoil every backup. The leader is tried last,
/// because a snapshot adds load.
fn select_snapshot_member<'a>(
    backup: &EtcdBackup,
    cluster: &'a EtcdCluster,
    attempt: u32,
) -> Option<&'a MemberStatus> {
    let members = cluster.status.iter().flat_map(|status| &status.members);
    // A backup pod has neither the address of an external member nor credentials for it.
    let healthy = members.filter(|it| it.healthy && !it.learner && it.endpoints.is_empty());
    let (leader, mut healthy): (Vec<_>, Vec<_>) =
        healthy.partition(|it| it.role == MemberRole::Leader);
    let first = uid_hash(backup) % healthy.len().max(1);
    healthy.rotate_left(first);
    healthy.extend(leader);
    let turn = usize::try_from(attempt - 1).unwrap_or_default() % healthy.len().max(1);
    healthy.get(turn).copied()
}

/// Hashes the backup's UID. The hash picks the member to try first, which spreads backups over the members.
fn uid_hash(backup: &EtcdBackup) -> usize {
    let uid = backup.metadata.uid.as_deref().unwrap_or_default();
    uid.bytes().map(usize::from).sum()
}
