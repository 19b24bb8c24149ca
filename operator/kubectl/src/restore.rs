//! The `restore` command: validates the target, then asks the operator to replace the cluster's data with a backup.
//!
//! Invariant: a request runs only once. The request is an annotation that names the current etcd cluster ID. The
//! restore changes that ID, so the annotation no longer matches afterwards.

pub(crate) mod request;
pub(crate) mod verdict;

use std::time::Duration;

use k8s_openapi::api::apps::v1::StatefulSet;
use operator::{
    EtcdCluster,
    agent::MISSING_DECRYPTION_KEY_MESSAGE,
    api::{
        BackupPhase, EtcdBackup,
        restore_target::{RestoreTarget, missing_at_sign_hint},
    },
    k8s::lookup::find_by_name,
    validate::is_decryption_key_missing,
};

use crate::{PluginError, PluginResult, Session, fail_with_message, map_kube_error};

/// Default time to wait for the operator to accept or reject a restore. It is long because the operator first backs up
/// the current data.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);

/// The restore target that selects the highest revision in the backup store.
const LATEST_RESTORE_TARGET: &str = "@latest";

/// Calls [`restore_with_timeout`] with [`DEFAULT_TIMEOUT`] and without progress messages.
///
/// # Errors
/// See [`restore_with_timeout`].
pub async fn restore(
    session: &Session,
    name: &str,
    backup: &str,
    confirm: impl FnOnce(&str) -> bool,
) -> PluginResult<String> {
    restore_with_timeout(session, name, backup, confirm, Some(DEFAULT_TIMEOUT), |_| {}).await
}

/// Requests an in-place restore to an EtcdBackup, `@REVISION`, `@TIME` or `@latest`, and waits until it is accepted.
///
/// # Errors
/// Fails if the target cannot be restored, the user does not confirm, another restore is running, or the operator
/// rejects the request. A rejected request is withdrawn; a request that times out stays in place.
pub async fn restore_with_timeout(
    session: &Session,
    name: &str,
    backup: &str,
    confirm: impl FnOnce(&str) -> bool,
    timeout: Option<Duration>,
    mut progress: impl FnMut(&str),
) -> PluginResult<String> {
    let cluster = session.get_cluster(name).await?;
    let to = match backup.strip_prefix('@') {
        Some(_) if backup == LATEST_RESTORE_TARGET => prompt_for_latest_revision(&cluster)?,
        Some(target) => prompt_for_point_in_time(&cluster, target)?,
        None => prompt_for_backup(session, &cluster, backup).await?,
    };
    if backup.starts_with('@') {
        check_decryption_key_configured(session, name, &cluster).await?;
    }
    if cluster.is_paused() {
        let resume = session.format_plugin_command("resume", name);
        return fail_with_message(format!(
            "EtcdCluster {name} is paused, so it cannot be restored: run {resume} first"
        ));
    }
    let id = cluster.status.as_ref().and_then(|it| it.cluster_id.as_ref()).ok_or_else(|| {
        PluginError::Refused(format!(
            "EtcdCluster {name} has not been bootstrapped yet. To create it from a backup, set \
             spec.bootstrap.restore.backupRef"
        ))
    })?;
    let prompt = format!(
        "EtcdCluster {name} in namespace {}{to}. The restore replaces all current data and causes \
         downtime. The operator first takes a safety backup, but writes made after that backup \
         starts may be lost for good",
        session.namespace
    );
    if !confirm(&prompt) {
        return fail_with_message(
            "the restore was not confirmed, so nothing was changed. Confirm at the prompt, or \
             pass --yes",
        );
    }
    if cluster.spec.size == 0 {
        progress(&format!(
            "EtcdCluster {name} is scaled to 0, and the safety backup needs a running member. The \
             restore starts once you raise spec.size, for example from another terminal"
        ));
    }
    let value = format!("{id}/{backup}");
    request::request_restore_and_wait(session, &cluster, &value, timeout, &mut progress).await?;
    let status = session.format_plugin_command("status", name);
    Ok(format!(
        "the operator accepted the restore of EtcdCluster {name}. Run {status} to follow the \
         progress. The previous data is kept in the safety backup, which you can restore later\n"
    ))
}

fn prompt_for_latest_revision(cluster: &EtcdCluster) -> PluginResult<String> {
    if cluster.spec.backup.is_none() {
        let why =
            "restoring @latest needs a backup store: set spec.backup.store, or name an EtcdBackup";
        return fail_with_message(why);
    }
    Ok(" will be restored to the highest revision in the backup store".to_owned())
}

async fn check_decryption_key_configured(
    session: &Session,
    name: &str,
    cluster: &EtcdCluster,
) -> PluginResult<()> {
    if cluster.spec.backup.as_ref().is_none_or(|it| it.identity_secret_ref.is_some()) {
        return Ok(());
    }
    // The StatefulSet records an omitted `encryption`. A user who may not read it gets the operator's rejection instead.
    let set = find_by_name(&session.namespaced_api::<StatefulSet>(), name).await.ok().flatten();
    if is_decryption_key_missing(cluster, set.as_ref()) {
        let why = format!(
            "the stored backup {MISSING_DECRYPTION_KEY_MESSAGE} spec.backup.identitySecretRef"
        );
        return fail_with_message(why);
    }
    Ok(())
}

fn prompt_for_point_in_time(cluster: &EtcdCluster, revision_or_time: &str) -> PluginResult<String> {
    let target = revision_or_time.parse::<RestoreTarget>();
    let target = target.map_err(|it| PluginError::Refused(it.to_string()))?;
    let status = cluster.status.as_ref().and_then(|it| it.backup.as_ref());
    if status.is_none_or(|it| it.continuous.is_none()) {
        let why = if cluster.spec.backup.as_ref().is_some_and(|it| it.continuous.is_some()) {
            "restoring to a revision or time needs continuous backup, which the cluster's status \
             does not show yet. Try again later. To restore now, name an EtcdBackup or use \
             @latest: both work without continuous backup"
        } else if cluster.spec.backup.is_some() {
            "point-in-time recovery needs spec.backup.continuous, which is not set. Name an \
             EtcdBackup instead, or use @latest to restore the newest data in the backup store"
        } else {
            "point-in-time recovery needs spec.backup.continuous, which is not set. Name an \
             EtcdBackup instead"
        };
        return fail_with_message(why);
    }
    Ok(match target {
        RestoreTarget::Revision(revision) => format!(" will be restored to revision {revision}"),
        RestoreTarget::Time(time) => format!(" will be restored to its state at {time}"),
    })
}

async fn prompt_for_backup(
    session: &Session,
    cluster: &EtcdCluster,
    backup: &str,
) -> PluginResult<String> {
    let backups = session.namespaced_api::<EtcdBackup>();
    let found = find_by_name(&backups, backup).await;
    let found = found.map_err(map_kube_error(format!("read EtcdBackup {backup}")))?;
    if let (None, Some(hint)) = (&found, missing_at_sign_hint(backup)) {
        return fail_with_message(format!("there is no EtcdBackup {backup}: {hint}"));
    }
    let found = found.ok_or_else(|| {
        PluginError::Refused(format!(
            "there is no EtcdBackup {backup}. To list the backups, run `kubectl get etcdbackups \
             -n {}`",
            session.namespace
        ))
    })?;
    let of = &found.spec.cluster_ref.name;
    let other = format!(". That backup has the data of ANOTHER cluster, {of}");
    let other = if Some(of) == cluster.metadata.name.as_ref() { "" } else { &other };
    let status = found.status.unwrap_or_default();
    if status.phase != BackupPhase::Completed {
        let (phase, why) = (status.phase, status.message.unwrap_or_default());
        let separator = if why.is_empty() { "" } else { ": " };
        return fail_with_message(format!(
            "EtcdBackup {backup} is not complete (its phase is {phase}){separator}{why}"
        ));
    }
    let options = cluster.spec.backup.as_ref();
    if status.is_encrypted() && options.is_none_or(|it| it.identity_secret_ref.is_none()) {
        let why = format!(
            "EtcdBackup {backup} {MISSING_DECRYPTION_KEY_MESSAGE} spec.backup.identitySecretRef"
        );
        return fail_with_message(why);
    }
    let completed = status.completed.map(|it| it.0.to_string()).unwrap_or_default();
    let revision = status.revision.unwrap_or_default();
    Ok(format!(
        " will be restored to EtcdBackup {backup}, completed at {completed} (revision \
         {revision}){other}"
    ))
}
