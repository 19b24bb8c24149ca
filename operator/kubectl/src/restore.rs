//! Putting a backup in place of what a cluster has.
//!
//! Owns: what is made sure of before the operator is asked for it.
//! Always holds: the annotation names the cluster as it is now, so it counts once.

use operator::{
    EtcdCluster,
    agent::WANTS_IDENTITY,
    api::{BackupPhase, EtcdBackup},
    identity::RESTORE_ANNOTATION,
    moment::{Moment, NoMoment},
};

use crate::{Failed, Session, asking};

/// Asks the operator to go back to a backup, or, behind an `@`, to a moment.
///
/// # Errors
/// When there is no such backup, or the cluster has never begun.
pub async fn restore(
    session: &Session,
    name: &str,
    backup: &str,
    is_sure: impl FnOnce(&str) -> bool,
) -> Result<String, Failed> {
    let cluster = session.cluster(name).await?;
    let to = match backup.strip_prefix('@') {
        Some(moment) => to_moment(&cluster, moment)?,
        None => to_backup(session, &cluster, backup).await?,
    };
    if cluster.is_paused() {
        let resume = session.command("resume", name);
        return Err(Failed::Refused(format!("{name} is paused: {resume} first")));
    }
    let id = cluster.status.and_then(|it| it.cluster_id).ok_or_else(|| {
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
    session.annotate(name, RESTORE_ANNOTATION, Some(&format!("{id}/{backup}"))).await?;
    let status = session.command("status", name);
    Ok(format!(
        "{name} goes back. {status} says how far it is; the backup that is made now undoes it in the same way\n"
    ))
}

fn to_moment(cluster: &EtcdCluster, moment: &str) -> Result<String, Failed> {
    let moment: Moment = moment.parse().map_err(|it: NoMoment| Failed::Refused(it.to_string()))?;
    let status = cluster.status.as_ref().and_then(|it| it.backup.as_ref());
    if status.is_none_or(|it| it.continuous.is_none()) {
        let why = "only some moments are in the store, since spec.backup.continuous is not set: name an EtcdBackup";
        return Err(Failed::Refused(why.to_owned()));
    }
    let options = cluster.spec.backup.as_ref();
    if options.is_some_and(|it| it.encryption.is_some() && it.identity_secret_ref.is_none()) {
        let why = format!("what is stored {WANTS_IDENTITY} spec.backup.identitySecretRef");
        return Err(Failed::Refused(why));
    }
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
