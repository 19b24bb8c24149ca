//! Putting a backup in place of what a cluster has.
//!
//! Owns: what is made sure of before the operator is asked for it.
//! Always holds: the annotation names the cluster as it is now, so it counts once.

pub(crate) mod request;
mod verdict;

use std::time::Duration;

use operator::{
    EtcdCluster,
    agent::WANTS_IDENTITY,
    api::{BackupPhase, EtcdBackup},
    moment::{Moment, NoMoment},
};

use crate::{Failed, Session, asking};

/// How long a restore waits for the operator's verdict by default. The operator backs up the current data first.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(600);

/// The target that stands for the highest revision in the backup store.
const LATEST: &str = "@latest";

/// Calls [`restore_with_timeout`] with [`DEFAULT_TIMEOUT`] and without progress messages.
///
/// # Errors
/// See [`restore_with_timeout`].
pub async fn restore(
    session: &Session,
    name: &str,
    backup: &str,
    is_sure: impl FnOnce(&str) -> bool,
) -> Result<String, Failed> {
    restore_with_timeout(session, name, backup, is_sure, Some(DEFAULT_TIMEOUT), |_| {}).await
}

/// Requests an in-place restore to an EtcdBackup, `@REVISION`, `@TIME` or `@latest`, and waits until the operator
/// accepts it.
///
/// # Errors
/// When the target cannot be restored, the user does not confirm, another restore is running, or the operator rejects
/// the request, which is then withdrawn. After a timeout the request stays in place.
pub async fn restore_with_timeout(
    session: &Session,
    name: &str,
    backup: &str,
    is_sure: impl FnOnce(&str) -> bool,
    timeout: Option<Duration>,
    mut progress: impl FnMut(&str),
) -> Result<String, Failed> {
    let cluster = session.cluster(name).await?;
    let to = match backup.strip_prefix('@') {
        Some(_) if backup == LATEST => to_latest(&cluster)?,
        Some(moment) => to_moment(&cluster, moment)?,
        None => to_backup(session, &cluster, backup).await?,
    };
    if cluster.is_paused() {
        let resume = session.command("resume", name);
        return Err(Failed::Refused(format!("{name} is paused: {resume} first")));
    }
    let id = cluster.status.as_ref().and_then(|it| it.cluster_id.as_ref()).ok_or_else(|| {
        Failed::Refused(format!(
            "{name} has never begun: name the backup in spec.bootstrap.restore.backupRef"
        ))
    })?;
    let question = format!(
        "{name} in {}{to}. What it has now is backed up first; what is written meanwhile is lost, and nobody is served until it has the backup",
        session.namespace
    );
    if !is_sure(&question) {
        return Err(Failed::Refused("nothing is changed; --yes answers for you".to_owned()));
    }
    let value = format!("{id}/{backup}");
    request::submit_and_wait(session, &cluster, &value, timeout, &mut progress).await?;
    let status = session.command("status", name);
    Ok(format!(
        "the operator accepted the restore of {name}. {status} shows its progress; to undo it, restore the backup that the operator made first\n"
    ))
}

fn to_latest(cluster: &EtcdCluster) -> Result<String, Failed> {
    if cluster.spec.backup.is_none() {
        let why = "@latest needs a backup store: set spec.backup.store, or name an EtcdBackup";
        return Err(Failed::Refused(why.to_owned()));
    }
    check_decryption_key(cluster)?;
    Ok(" goes back to the highest revision in the backup store".to_owned())
}

fn check_decryption_key(cluster: &EtcdCluster) -> Result<(), Failed> {
    let options = cluster.spec.backup.as_ref();
    if options.is_some_and(|it| it.encryption.is_some() && it.identity_secret_ref.is_none()) {
        let why = format!("what is stored {WANTS_IDENTITY} spec.backup.identitySecretRef");
        return Err(Failed::Refused(why));
    }
    Ok(())
}

fn to_moment(cluster: &EtcdCluster, moment: &str) -> Result<String, Failed> {
    let moment: Moment = moment.parse().map_err(|it: NoMoment| Failed::Refused(it.to_string()))?;
    let status = cluster.status.as_ref().and_then(|it| it.backup.as_ref());
    if status.is_none_or(|it| it.continuous.is_none()) {
        let why = "only some moments are in the store, since spec.backup.continuous is not set: name an EtcdBackup or @latest";
        return Err(Failed::Refused(why.to_owned()));
    }
    check_decryption_key(cluster)?;
    Ok(match moment {
        Moment::Revision(revision) => format!(" goes back to revision {revision}"),
        Moment::Time(time) => format!(" goes back to {time}"),
    })
}

async fn to_backup(
    session: &Session,
    cluster: &EtcdCluster,
    backup: &str,
) -> Result<String, Failed> {
    let backups = session.api::<EtcdBackup>();
    let found = backups.get_opt(backup).await;
    let found = found.map_err(asking(format!("read EtcdBackup {backup}")))?;
    let found = found.ok_or_else(|| {
        Failed::Refused(format!(
            "there is no EtcdBackup {backup}: `kubectl get etcdbackups -n {}` lists them",
            session.namespace
        ))
    })?;
    let of = &found.spec.cluster_ref.name;
    let other = format!(" gets the data of ANOTHER cluster, {of}, and");
    let other = if Some(of) == cluster.metadata.name.as_ref() { "" } else { &other };
    let status = found.status.unwrap_or_default();
    if status.phase != BackupPhase::Completed {
        let (phase, why) = (format!("{:?}", status.phase), status.message.unwrap_or_default());
        let why = format!("EtcdBackup {backup} is not complete ({phase}) {why}");
        return Err(Failed::Refused(why));
    }
    let options = cluster.spec.backup.as_ref();
    if status.is_encrypted() && options.is_none_or(|it| it.identity_secret_ref.is_none()) {
        let why = format!("EtcdBackup {backup} {WANTS_IDENTITY} spec.backup.identitySecretRef");
        return Err(Failed::Refused(why));
    }
    let made = status.completed.map(|it| it.0.to_string()).unwrap_or_default();
    let revision = status.revision.unwrap_or_default();
    Ok(format!("{other} goes back to {made} (revision {revision})"))
}
