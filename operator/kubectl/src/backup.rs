//! A backup at once.
//!
//! Owns: asking for one, and following it until it is in the store or given up.

use std::{io::Write, pin::pin};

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
    causes::chain,
};
use serde_json::json;

use crate::{Failed, Session, asking, here};

/// Asks for a backup of a cluster, where its backups are stored, and waits for it.
///
/// # Errors
/// When it cannot be asked for, or fails.
pub async fn backup(session: &Session, name: &str, out: &mut impl Write) -> Result<(), Failed> {
    let cluster = session.cluster(name).await?;
    if cluster.spec.backup.is_none() {
        return Err(Failed::Refused(format!(
            "{name} has no place for backups: set spec.backup.store (`kubectl explain etcdcluster.spec.backup.store`)"
        )));
    }
    let backups = session.api::<EtcdBackup>();
    let wanted = json!({
        "apiVersion": "etcd.etcd.io/v1alpha1",
        "kind": "EtcdBackup",
        "metadata": {"generateName": format!("{name}-by-hand-")},
        "spec": {"clusterRef": ClusterReference { name: name.to_owned() }},
    });
    let failed = |error: serde_json::Error| Failed::Refused(error.to_string());
    let wanted: EtcdBackup = serde_json::from_value(wanted).map_err(failed)?;
    let made = backups.create(&PostParams::default(), &wanted).await;
    let made = made.map_err(asking("create an EtcdBackup"))?.name_any();
    let mut print = |text: &str| writeln!(out, "{text}").map_err(here("print"));
    print(&format!("EtcdBackup {made} is created, and goes on if you do not wait for it"))?;
    let status = follow(backups, &made, &mut print).await?;
    if status.phase == BackupPhase::Failed {
        let why = status.message.unwrap_or_default();
        return Err(Failed::Refused(format!("EtcdBackup {made} failed: {why}")));
    }
    let revision = status.revision.unwrap_or_default();
    let location = status.location.unwrap_or_default();
    print(&format!("{made} has every write up to revision {revision}: {location}"))
}

/// Tells each message once, and ends with the backup.
async fn follow(
    backups: Api<EtcdBackup>,
    name: &str,
    tell: &mut impl FnMut(&str) -> Result<(), Failed>,
) -> Result<EtcdBackupStatus, Failed> {
    // A connection that breaks is made anew, and the backup goes on meanwhile.
    let mut changes = pin!(watch_object(backups, name).default_backoff());
    let mut told = None;
    loop {
        let change = match changes.next().await {
            Some(Err(failure)) if !is_refusal(&failure) => continue,
            change => change.transpose().map_err(|failure| {
                Failed::Refused(format!("failed to follow EtcdBackup {name}: {}", chain(&failure)))
            })?,
        };
        let Some(Some(backup)) = change else {
            return Err(Failed::Refused(format!("EtcdBackup {name} was deleted")));
        };
        let status = backup.status.unwrap_or_default();
        if status.phase.is_final() {
            return Ok(status);
        }
        if status.message.is_some() && status.message != told {
            tell(status.message.as_deref().unwrap_or_default())?;
            told = status.message;
        }
    }
}

/// Whether trying again cannot help.
pub(crate) fn is_refusal(failure: &watcher::Error) -> bool {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match failure {
        WatchError(answer) => [403, 404].contains(&answer.code),
        InitialListFailed(kube::Error::Api(answer))
        | WatchStartFailed(kube::Error::Api(answer))
        | WatchFailed(kube::Error::Api(answer)) => [401, 403, 404].contains(&answer.code),
        _ => false,
    }
}
