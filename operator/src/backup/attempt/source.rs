//! From which member a backup is made, and where it goes.
//!
//! Always holds: no backup goes to a store that its user may not have meant, nor as plain text where encryption may be.

use super::Seen;
use crate::{
    agent::NO_IMAGE,
    api::{BackupWaitReason, EtcdBackup, EtcdCluster, MemberRole, MemberStatus, Store},
};

/// Name of the member to read, and the store; or what is missing.
pub(super) fn find(
    seen: &Seen<'_>,
    number: u32,
) -> Result<(String, Store), (BackupWaitReason, String)> {
    let (cluster, store) =
        cluster_and_store(seen).map_err(|why| (BackupWaitReason::NotStarted, why))?;
    let member = member(seen.backup, cluster, number).ok_or_else(|| {
        let name = &seen.backup.spec.cluster_ref.name;
        let why = format!("no member of {name} is healthy: a backup is made once one is");
        (BackupWaitReason::NoHealthyMember, why)
    })?;
    Ok((member.name.clone(), store.clone()))
}

fn cluster_and_store<'a>(seen: &Seen<'a>) -> Result<(&'a EtcdCluster, &'a Store), String> {
    if let Some(why) = seen.backup.spec.refused.first() {
        return Err(why.message.clone());
    }
    let name = &seen.backup.spec.cluster_ref.name;
    let cluster = seen
        .cluster
        .ok_or_else(|| format!("there is no EtcdCluster named {name} in this namespace"))?;
    if cluster.spec.encryption_unclear {
        return Err(format!(
            "EtcdCluster {name} asks for encryption in a spec that cannot be followed: correct what its conditions name"
        ));
    }
    let store = store(seen.backup, cluster)?;
    if !seen.has_image {
        return Err(NO_IMAGE.to_owned());
    }
    Ok((cluster, store))
}

fn store<'a>(backup: &'a EtcdBackup, cluster: &'a EtcdCluster) -> Result<&'a Store, String> {
    if let Some(own) = &backup.spec.store {
        return Ok(own);
    }
    let name = &backup.spec.cluster_ref.name;
    let mut refused = cluster.spec.refused.iter();
    if let Some(why) = refused.find(|it| it.affects_backups()).map(|it| &it.message) {
        // What was refused is left out, and what is left may be another place.
        return Err(format!("EtcdCluster {name} does not say where to store it: {why}"));
    }
    let of_cluster = cluster.spec.backup.as_ref().map(|it| &it.store);
    of_cluster.ok_or_else(|| {
        format!(
            "there is no store: set spec.store here, or spec.backup.store of EtcdCluster {name}"
        )
    })
}

/// The leader has enough to do. Another try asks another member, and another backup begins with another one: a member
/// whose data differs would else be in all of them.
fn member<'a>(
    backup: &EtcdBackup,
    cluster: &'a EtcdCluster,
    number: u32,
) -> Option<&'a MemberStatus> {
    let members = cluster.status.iter().flat_map(|status| &status.members);
    let healthy = members.filter(|it| it.healthy && !it.learner);
    let (leader, mut healthy): (Vec<_>, Vec<_>) =
        healthy.partition(|it| it.role == MemberRole::Leader);
    let first = lot(backup) % healthy.len().max(1);
    healthy.rotate_left(first);
    healthy.extend(leader);
    let turn = usize::try_from(number - 1).unwrap_or_default() % healthy.len().max(1);
    healthy.get(turn).copied()
}

/// A number that is always the same for one backup, and most often another for the next.
fn lot(backup: &EtcdBackup) -> usize {
    let uid = backup.metadata.uid.as_deref().unwrap_or_default();
    uid.bytes().map(usize::from).sum()
}
