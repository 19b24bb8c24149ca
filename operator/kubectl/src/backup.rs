//! The `backup` command: creates an on-demand EtcdBackup and waits until it completes or fails.

use std::{
    io::{ErrorKind, Write},
    pin::pin,
};

use futures::StreamExt;
use kube::{
    Api, ResourceExt,
    api::PostParams,
    runtime::{
        WatchStreamExt,
        watcher::{self, watch_object},
    },
};
use operator::{
    api::{BackupPhase, ClusterReference, EtcdBackup, EtcdBackupStatus},
    error::error_chain_to_string,
};
use serde_json::json;

use crate::{PluginError, PluginResult, Session, fail_with_message, map_io_error, map_kube_error};

/// Creates an EtcdBackup in the cluster's configured backup store and waits for it to finish.
///
/// # Errors
/// Fails if the EtcdBackup cannot be created or the backup fails.
pub async fn backup(session: &Session, name: &str, out: &mut impl Write) -> PluginResult<()> {
    let cluster = session.get_cluster(name).await?;
    if cluster.spec.backup.is_none() {
        return fail_with_message(format!(
            "EtcdCluster {name} has no backup store: set spec.backup.store. For its fields, run \
             `kubectl explain etcdcluster.spec.backup.store`"
        ));
    }
    let backups = session.namespaced_api::<EtcdBackup>();
    let request = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1",
        "kind": "EtcdBackup",
        "metadata": {"generateName": format!("{name}-by-hand-")},
        "spec": {"clusterRef": ClusterReference { name: name.to_owned() }},
    });
    let failed = |error: serde_json::Error| PluginError::Refused(error.to_string());
    let request: EtcdBackup = serde_json::from_value(request).map_err(failed)?;
    let created = backups.create(&PostParams::default(), &request).await;
    let created = created.map_err(map_kube_error("create an EtcdBackup"))?.name_any();
    let mut print = |text: &str| match writeln!(out, "{text}") {
        // The exit code must report the backup's result even if the reader has closed the pipe, as `head` does.
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
        written => written.map_err(map_io_error("print")),
    };
    print(&format!("created EtcdBackup {created}. The backup continues even if you stop waiting"))?;
    let status = wait_for_backup(backups, &created, &mut print).await?;
    if status.phase == BackupPhase::Failed {
        let why = status.message.unwrap_or_default();
        return fail_with_message(format!(
            "EtcdBackup {created} failed and will not be retried. Fix the cause, then run this \
             command again. Cause: {why}"
        ));
    }
    let revision = status.revision.unwrap_or_default();
    let location = status.location.unwrap_or_default();
    print(&format!(
        "EtcdBackup {created} is complete. It has every write up to revision {revision} and is \
         stored at {location}"
    ))
}

/// Watches the EtcdBackup until it finishes, passing each new status message to `progress`.
async fn wait_for_backup(
    backups: Api<EtcdBackup>,
    name: &str,
    progress: &mut impl FnMut(&str) -> PluginResult<()>,
) -> PluginResult<EtcdBackupStatus> {
    // The watch reconnects after a dropped connection. The backup is unaffected.
    let mut changes = pin!(watch_object(backups, name).default_backoff());
    let mut last_message = None;
    loop {
        let change = match changes.next().await {
            Some(Err(failure)) if !is_permanent_watch_error(&failure) => continue,
            change => change.transpose().map_err(|failure| {
                let why = error_chain_to_string(&failure);
                PluginError::Refused(format!("failed to watch EtcdBackup {name}: {why}"))
            })?,
        };
        let Some(Some(backup)) = change else {
            return fail_with_message(format!(
                "EtcdBackup {name} was deleted before the backup finished"
            ));
        };
        let status = backup.status.unwrap_or_default();
        if status.phase.is_final() {
            return Ok(status);
        }
        if status.message.is_some() && status.message != last_message {
            progress(status.message.as_deref().unwrap_or_default())?;
            last_message = status.message;
        }
    }
}

pub(crate) fn is_permanent_watch_error(failure: &watcher::Error) -> bool {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match failure {
        WatchError(status) => [403, 404].contains(&status.code),
        InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status))
        | WatchFailed(kube::Error::Api(status)) => [401, 403, 404].contains(&status.code),
        _ => false,
    }
}
