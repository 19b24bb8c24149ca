//! Builds the optional command-line arguments of the backup agent.
//!
//! Invariants: every backup uses its cluster's compression and encryption settings, even if a user created it or it has
//! its own store. The encryption also applies while `spec.backup` is omitted.

use kube::{Api, ResourceExt};
use serde_json::json;

use super::outdated_pod::quorum_recovery_count;
use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    api::MemberRole,
    api::{
        Compression, EtcdBackup, EtcdCluster, REASON_RESTORE_REJECTED, RestorePhase,
        restore_target::RESTORE_TARGET_PREFIX,
    },
    backup::{BackupAttempt, SCHEDULED_BACKUP_ANNOTATION},
    cluster::identity::ClusterIdentity,
    cluster::identity::RESTORE_ANNOTATION,
    k8s::lookup::find_by_name,
    observe::ParsedBeforeRestoreAnnotation,
    resources::backup::agent_keys::encryption_recipient_args,
    validate::SpecForBackups,
};

pub(super) fn optional_backup_args(
    backup: &EtcdBackup,
    effective_spec: &SpecForBackups<'_>,
    attempt: &BackupAttempt,
) -> Vec<String> {
    let cluster = &*effective_spec.cluster;
    let mut args = retention_args(backup, effective_spec);
    // A recreated cluster may reuse its predecessor's backup of the requested name. The pod reuses a backup only if it
    // predates this time, because a later one may belong to an unrelated cluster that has the same name.
    if let Some(created) = cluster.creation_timestamp() {
        args.extend(["--cluster-since".to_owned(), created.0.to_string()]);
    }
    // The attempt must look up an existing backup in the store instead of taking a snapshot.
    if attempt.only_found {
        args.push("--only-found".to_owned());
    }
    // The number of quorum recoveries orders backups, because a recovery can lower the revision.
    args.extend(["--recoveries".to_owned(), quorum_recovery_count(cluster).to_string()]);
    let options = cluster.spec.backup.as_ref();
    if let Some(hours) = options.and_then(|it| it.continuous.as_ref()?.retention_hours()) {
        args.extend(["--log-hours".to_owned(), hours.to_string()]);
    }
    if options.and_then(|it| it.compression) == Some(Compression::Zstd) {
        args.push("--compress".to_owned());
    }
    args.extend(encryption_recipient_args(effective_spec.encryption.as_ref()));
    args
}

/// Returns the `--keep` argument, which makes the backup pod delete expired backups. Returns no argument if `backup` is
/// not a scheduled backup.
fn retention_args(backup: &EtcdBackup, effective_spec: &SpecForBackups<'_>) -> Vec<String> {
    let options = effective_spec.cluster.spec.backup.as_ref();
    let is_scheduled = backup.annotations().contains_key(SCHEDULED_BACKUP_ANNOTATION);
    let mut rule = options.filter(|_| is_scheduled).map(|it| it.keep.clone());
    // An invalid spec makes the retention policy uncertain, and a restore may need any backup.
    let keeps_all = !effective_spec.may_prune || is_restore_requested(&effective_spec.cluster);
    if let Some(rule) = rule.as_mut().filter(|_| keeps_all) {
        // Omitting `--keep` would exempt this backup from retention forever.
        rule.last = u32::MAX;
    }
    let rule = rule.map(|rule| ["--keep".to_owned(), json!(rule).to_string()]);
    rule.into_iter().flatten().collect()
}

/// Whether the cluster has an in-place restore request that is neither completed nor rejected.
///
/// With an older CRD that lacks `status.restore`, a request never expires. To keep it from staying open forever, this
/// function returns `false` once a status condition reports the request as pending or rejected.
fn is_restore_requested(cluster: &EtcdCluster) -> bool {
    let request = cluster.annotations().get(RESTORE_ANNOTATION);
    let Some((request, status)) = request.zip(cluster.status.as_ref()) else { return false };
    let mut reasons = status.conditions.iter().map(|it| it.reason.as_str());
    let is_open = match &status.restore {
        Some(it) => it.request.as_ref() != Some(request) || it.phase != RestorePhase::Rejected,
        None => !reasons.any(|it| ["RestorePending", REASON_RESTORE_REJECTED].contains(&it)),
    };
    is_open && request.split('/').next().map(str::trim) == status.cluster_id.as_deref()
}

/// Returns extra arguments for the safety backup that precedes a restore. With them, the backup pod also checks that
/// the data to restore exists and can be decrypted. A problem thus shows up before any member is stopped.
pub(super) async fn args_for_restore_preflight_check(
    backup: &EtcdBackup,
    backups: &Api<EtcdBackup>,
) -> kube::Result<Vec<String>> {
    let Some(restore) = ParsedBeforeRestoreAnnotation::from_backup(backup) else {
        return Ok(Vec::new());
    };
    let goal = restore.target;
    if goal == LATEST_RESTORE_TARGET {
        return Ok(vec!["--opens".to_owned(), goal.to_owned()]);
    }
    if let Some(target) = goal.strip_prefix(RESTORE_TARGET_PREFIX) {
        return Ok(vec!["--leads-to".to_owned(), target.to_owned()]);
    }
    // The cache drops the location of completed backups.
    let status = find_by_name(backups, goal).await?.and_then(|it| it.status);
    let cluster = status.and_then(|it| it.cluster);
    let args = cluster.map(|cluster| ["--opens", goal, "--opens-of", &cluster].map(str::to_owned));
    Ok(args.into_iter().flatten().collect())
}

/// Names the healthy voters other than `source`. The leader comes last, because hashing its database adds load.
pub(super) fn args_for_comparison(
    cluster: &EtcdCluster,
    identity: &ClusterIdentity,
    source: &str,
) -> Vec<String> {
    let members = cluster.status.iter().flat_map(|it| &it.members);
    let mut others: Vec<_> = members
        .filter(|it| it.healthy && !it.learner && it.endpoints.is_empty() && it.name != source)
        .collect();
    others.sort_by_key(|it| it.role == MemberRole::Leader);
    let ordinals = others.into_iter().filter_map(|it| identity.ordinal_of_name(&it.name));
    ordinals.flat_map(|it| ["--compare-with".to_owned(), identity.member_dns_name(it)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::Keep;

    #[test]
    fn a_backup_under_an_invalid_spec_prunes_nothing_but_can_expire_later() {
        let options = json!({"store": {"volume": {"claimName": "b"}}});
        let cluster = json!({"metadata": {"name": "demo"}, "spec": {"backup": options}});
        let cluster = serde_json::from_value(cluster).expect("a cluster");
        let backup = serde_json::from_value(json!({
            "metadata": {"name": "b", "annotations": {SCHEDULED_BACKUP_ANNOTATION: "2026-12-20T06:00:00Z"}},
            "spec": {"clusterRef": {"name": "demo"}},
        }));
        let args = retention_args(
            &backup.expect("a backup"),
            &SpecForBackups { cluster, may_prune: false, encryption: None },
        );
        let keep_all = json!(Keep { last: u32::MAX, ..Keep::default() }).to_string();
        assert_eq!(args, ["--keep", &keep_all]);
    }
}
