//! Finds the backup to restore, either into a new cluster (`spec.bootstrap.restore`) or in place (the `restore`
//! annotation). This module writes nothing.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::{Api, Client, ResourceExt, api::ListParams};

use super::{
    discarded::discarded_cluster_ids,
    pre_restore_backup::{
        PreRestoreBackupProgress, has_completed_pre_restore_backup, pre_restore_backup_state,
    },
    preparation::{PreparedData, classify_prepared_data},
    restore_annotation::{ParsedRestoreAnnotation, parse_restore_annotation},
    restores::{
        InPlaceRestoreRequest, RestoreView, has_member_0_been_restored, leftover_data_dir,
        unused_data_dirs,
    },
    skip_backup::may_skip_pre_restore_backup,
};
use crate::{
    agent::protocol::{
        LATEST_BACKUP, LATEST_RESTORE_TARGET, MISSING_DECRYPTION_KEY_MESSAGE,
        NO_AGENT_IMAGE_MESSAGE, RESTORE_NEEDS_CLIENT_CERTS_MESSAGE,
    },
    api::{
        BackupOptions, BackupPhase, EtcdBackup, EtcdBackupSpec, EtcdBackupStatus, EtcdCluster,
        RestorePhase, SecretReference,
        restore_target::{
            InvalidRestoreTarget, RESTORE_TARGET_PREFIX, RestoreTarget, missing_at_sign_hint,
        },
        version::{EtcdVersion, MIN_ETCD_VERSION_FOR_RESTORE},
    },
    cluster::{
        desired::{Desired, RestoreSource},
        identity::{DRILL_ANNOTATION, RESTORE_ANNOTATION},
    },
    error::error_chain_to_string,
    k8s::lookup::find_by_name,
    k8s::spec_filter::RESTORE_REQUEST_FIELD,
    observe::{ObjectCaches, Observed},
};

#[derive(Clone, Debug, PartialEq, Eq)]
enum RestoreSourceError {
    /// The API server did not answer. The operator retries in the next reconcile.
    Transient(String),
    /// The user has to fix the request or the spec.
    Permanent(String),
}

impl RestoreSourceError {
    fn from_api_error(action: &str, error: &kube::Error) -> Self {
        Self::Transient(format!("failed to {action}: {}", error_chain_to_string(error)))
    }

    fn into_message(self) -> String {
        let (Self::Transient(message) | Self::Permanent(message)) = self;
        message
    }
}

impl From<String> for RestoreSourceError {
    fn from(message: String) -> Self {
        Self::Permanent(message)
    }
}

/// Adds `keys`, the Secret with the decryption keys, to `source`.
///
/// Fails if an encrypted backup has no keys. The error asks the user to set `{spec_path}.identitySecretRef`.
fn with_decryption_keys(
    source: RestoreSource,
    keys: Option<SecretReference>,
    spec_path: &str,
) -> Result<RestoreSource, String> {
    // A point-in-time restore is not checked, because the operator does not know which backup it will use.
    if source.by_name && source.is_encrypted && keys.is_none() {
        return Err(format!(
            "EtcdBackup {} {MISSING_DECRYPTION_KEY_MESSAGE} {spec_path}.identitySecretRef",
            source.backup
        ));
    }
    Ok(RestoreSource { keys, ..source })
}

/// Returns the last full backup before the point-in-time `target`, or the oldest backup if there is none before it.
/// Used to estimate the disk space and the etcd version that the restore needs.
fn nearest_full_backup<'a>(
    backups: &'a [EtcdBackup],
    cluster: &str,
    target: Option<RestoreTarget>,
) -> Option<&'a EtcdBackupStatus> {
    let statuses = backups.iter().filter_map(|it| it.status.as_ref());
    let own = statuses.filter(|it| it.cluster.as_deref() == Some(cluster));
    let completed = |it: &&EtcdBackupStatus| it.completed.as_ref().map(|it| it.0);
    let own = own.filter(|it| completed(it).is_some());
    let before = own.clone().filter(|it| match target {
        Some(RestoreTarget::Revision(target)) => it.revision <= Some(target),
        Some(RestoreTarget::Time(target)) => it.completed.as_ref().is_some_and(|it| it.0 <= target),
        None => true,
    });
    before.max_by_key(completed).or_else(|| own.min_by_key(completed))
}

pub(crate) struct RestoreRequestResolver<'a> {
    pub kube: &'a Client,
    pub stores: &'a ObjectCaches,
    pub cluster: &'a EtcdCluster,
    pub desired: &'a Desired,
    /// Whether the operator knows which container image to run in the restore pod.
    pub has_image: bool,
}

impl RestoreRequestResolver<'_> {
    /// Returns the progress of the requested restore, and the parsed `restore` annotation if there is one.
    ///
    /// If the status shows that the operator has already rejected the request, returns `None` as the progress and makes
    /// no API call.
    pub(crate) async fn observe_requested_restore(
        &self,
        observed: &Observed,
        now: Timestamp,
    ) -> (Option<RestoreView>, Option<InPlaceRestoreRequest>) {
        let Some(id) = &observed.status.cluster_id else {
            let source = self.resolve_bootstrap_source().await;
            let view =
                source.map(|it| self.build_restore_view(it, PreRestoreBackupProgress::Done, now));
            return (view, None);
        };
        let value = self.cluster.annotations().get(RESTORE_ANNOTATION);
        let parsed = value.and_then(|it| parse_restore_annotation(it, id));
        let Some((value, parsed)) = value.zip(parsed) else { return (None, None) };
        let outage = parsed.as_ref().ok().and_then(|it| it.outage);
        let managers =
            self.cluster.managed_fields().iter().filter(|it| manages_restore_annotation(it));
        let made_by = managers.filter_map(|it| Some(it.time.as_ref()?.0)).max();
        let mut request =
            InPlaceRestoreRequest { value: value.clone(), outage, made_by, ..Default::default() };
        let recorded =
            observed.status.restore.as_ref().filter(|it| it.request.as_ref() == Some(value));
        if recorded.is_some_and(|it| it.phase == RestorePhase::Rejected) {
            return (None, Some(request));
        }
        let since = recorded.and_then(|it| it.requested_at.as_ref()).map(|it| it.0);
        let resolved =
            self.resolve_in_place_restore(id, parsed, observed, &mut request, since, now);
        let view = match resolved.await {
            Ok((source, first)) => self.build_restore_view(Ok(source), first, now),
            Err(error) => {
                request.is_source_unknown = matches!(error, RestoreSourceError::Transient(_));
                self.build_restore_view(Err(error), PreRestoreBackupProgress::Done, now)
            }
        };
        // The cache may have moved on since the view was built.
        let pod = self.stores.cached_restore_pod(&self.desired.identity);
        request.preparation.data = view.pod.as_ref().and_then(|seen| {
            match pod.filter(|it| it.metadata.uid.as_ref() == Some(&seen.uid)) {
                Some(pod) => classify_prepared_data(
                    &pod,
                    (value, view.source.as_ref().ok()),
                    self.desired,
                    observed,
                    now,
                ),
                None => Some(PreparedData::Outdated),
            }
        });
        (Some(view), Some(request))
    }

    fn build_restore_view(
        &self,
        source: Result<RestoreSource, RestoreSourceError>,
        pre_restore_backup: PreRestoreBackupProgress,
        now: Timestamp,
    ) -> RestoreView {
        let is_too_old = self.version_after_restore() < MIN_ETCD_VERSION_FOR_RESTORE;
        let source = match source {
            _ if !self.has_image => Err(NO_AGENT_IMAGE_MESSAGE.to_owned()),
            // A drill cluster has no watchers, so it needs no revision bump.
            _ if is_too_old && !self.is_restore_test_cluster() => Err(format!(
                "restoring requires etcd {MIN_ETCD_VERSION_FOR_RESTORE} or later. Raise \
                 spec.version"
            )),
            source => source.map_err(RestoreSourceError::into_message),
        };
        let pod = self.stores.observe_restore_pod(self.desired, source.as_ref().ok(), now);
        RestoreView { source, pod, first: pre_restore_backup }
    }

    fn is_restore_test_cluster(&self) -> bool {
        self.cluster.annotations().contains_key(DRILL_ANNOTATION)
    }

    async fn resolve_bootstrap_source(&self) -> Option<Result<RestoreSource, RestoreSourceError>> {
        let restore = &self.cluster.spec.bootstrap.as_ref()?.restore;
        if restore.is_unset() {
            return None;
        }
        let found = match (&restore.store, &restore.cluster, &restore.file) {
            (Some(store), Some(cluster), _) => {
                self.find_discarded_clusters(cluster).await.map(|discarded| RestoreSource {
                    store: store.clone(),
                    cluster: cluster.clone(),
                    backup: restore.from.clone(),
                    discarded,
                    ..RestoreSource::default()
                })
            }
            (Some(store), None, Some(file)) => Ok(RestoreSource {
                store: store.clone(),
                backup: file.clone(),
                is_file: true,
                ..RestoreSource::default()
            }),
            (Some(store), None, None) if restore.data_dir.is_some() => Ok(RestoreSource {
                store: store.clone(),
                backup: restore.data_dir.clone().unwrap_or_default(),
                is_data_dir: true,
                ..RestoreSource::default()
            }),
            _ => {
                let named = restore.backup_ref.as_ref().map(|it| it.name.as_str());
                self.resolve_backup(named.unwrap_or_default()).await
            }
        };
        let exact = self.is_restore_test_cluster();
        let to = restore.parse_restore_target();
        let keys = restore.identity_secret_ref.clone().or_else(|| self.decryption_secret());
        let found =
            found.and_then(|it| Ok(with_decryption_keys(it, keys, "spec.bootstrap.restore")?));
        Some(found.and_then(|source| Ok(RestoreSource { exact, to: to?, ..source })))
    }

    /// Returns the IDs of the etcd clusters that in-place restores of `cluster` have discarded. `cluster` begins with
    /// `NAMESPACE/NAME`. Nothing is known about one in another namespace.
    async fn find_discarded_clusters(
        &self,
        cluster: &str,
    ) -> Result<Vec<String>, RestoreSourceError> {
        let mut parts = cluster.split('/');
        let is_local = parts.next() == Some(&self.desired.identity.namespace);
        // An etcd outside Kubernetes may have a name that is no label value.
        let is_label = |name: &&str| {
            name.len() <= 63
                && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
                && name.trim_matches('-') == *name
        };
        let Some(name) = parts.next().filter(|it| is_local && is_label(it)) else {
            return Ok(Vec::new());
        };
        Ok(discarded_cluster_ids(&self.list_backups_created_by_operator(name).await?))
    }

    fn decryption_secret(&self) -> Option<SecretReference> {
        self.cluster.spec.backup.as_ref()?.identity_secret_ref.clone()
    }

    /// Resolves a request for an in-place restore, and completes `request`. Returns the backup to restore, and the
    /// progress of the pre-restore backup, which saves the current data first.
    async fn resolve_in_place_restore(
        &self,
        cluster_id: &str,
        parsed: Result<ParsedRestoreAnnotation<'_>, String>,
        observed: &Observed,
        request: &mut InPlaceRestoreRequest,
        requested_at: Option<Timestamp>,
        now: Timestamp,
    ) -> Result<(RestoreSource, PreRestoreBackupProgress), RestoreSourceError> {
        let parsed = parsed?;
        request.preparation.is_skipped = parsed.anyway;
        let source = RestoreSource {
            replaces: Some(cluster_id.to_owned()),
            abandoned: unused_data_dirs(&self.desired.identity, observed, None),
            backed_up: leftover_data_dir(&self.desired.identity, observed),
            ..match parsed.backup.strip_prefix(RESTORE_TARGET_PREFIX) {
                Some(target) => self.resolve_point_in_time(target, parsed.backup).await?,
                None => self.resolve_backup(parsed.backup).await?,
            }
        };
        if has_member_0_been_restored(&self.desired.identity, observed) {
            // The old data is no longer served, so it cannot be backed up.
            return Ok((source, PreRestoreBackupProgress::Done));
        }
        let source = with_decryption_keys(source, self.decryption_secret(), "spec.backup")?;
        let name = &self.desired.identity.name;
        let first = self.list_backups_created_by_operator(name).await.map(|backups| {
            request.preparation.has_safety_backup =
                has_completed_pre_restore_backup(&backups, &source, requested_at);
            pre_restore_backup_state(
                &backups,
                name,
                &source,
                observed,
                requested_at,
                parsed.anyway,
                now,
            )
        });
        let is_saved = matches!(first, Ok((PreRestoreBackupProgress::Done, _)));
        let reason = first.as_ref().ok().and_then(|(_, reason)| *reason);
        if parsed.anyway && may_skip_pre_restore_backup(is_saved, reason, &source, observed) {
            let source = RestoreSource { unsaved: !is_saved, ..source };
            return Ok((source, PreRestoreBackupProgress::Done));
        }
        request.backup_reason = reason;
        Ok((source, first?.0))
    }

    /// Returns the restore source for a point-in-time recovery from this cluster's backup store. `target` is a
    /// revision, a time or `latest`. `prefixed_target` is the same text with its leading `@`.
    async fn resolve_point_in_time(
        &self,
        target: &str,
        prefixed_target: &str,
    ) -> Result<RestoreSource, RestoreSourceError> {
        let (to, name) = match target.trim().eq_ignore_ascii_case(LATEST_BACKUP) {
            true => (None, LATEST_RESTORE_TARGET),
            false => (
                Some(target.parse().map_err(|why: InvalidRestoreTarget| why.to_string())?),
                prefixed_target,
            ),
        };
        let Some(options) = &self.cluster.spec.backup else {
            let why = "point-in-time recovery needs a backup store. Set spec.backup.store";
            return Err(why.to_owned().into());
        };
        let (identity, tracker) = (&self.desired.identity, &self.stores.latest_backups);
        let backups = self.list_backups_created_by_operator(&identity.name).await?;
        // Adopted volumes continue their cluster's history.
        let earlier = tracker.predecessor_with_latest_backup(self.cluster, identity);
        let cluster =
            earlier.filter(|_| to.is_none()).unwrap_or_else(|| identity.namespace_name_and_uid());
        let base = nearest_full_backup(&backups, &cluster, to);
        let mut statuses = backups.iter().filter_map(|it| it.status.as_ref());
        let encrypts = options.encryption.is_some() || options.identity_secret_ref.is_some();
        Ok(RestoreSource {
            store: options.store.clone(),
            cluster,
            backup: name.to_owned(),
            to,
            discarded: discarded_cluster_ids(&backups),
            size: base.and_then(|it| it.size),
            etcd_version: base.and_then(|it| it.etcd_version.as_ref()?.parse().ok()),
            is_encrypted: encrypts || statuses.any(EtcdBackupStatus::is_encrypted),
            ..RestoreSource::default()
        })
    }

    /// Lists the EtcdBackups that the operator created for clusters called `name` in this namespace.
    async fn list_backups_created_by_operator(
        &self,
        name: &str,
    ) -> Result<Vec<EtcdBackup>, RestoreSourceError> {
        let label = format!("app.kubernetes.io/instance={name}");
        let known = self.etcd_backup_api().list(&ListParams::default().labels(&label)).await;
        let known = known.map_err(|it| RestoreSourceError::from_api_error("list EtcdBackups", &it));
        Ok(known?.items)
    }

    async fn resolve_backup(&self, name: &str) -> Result<RestoreSource, RestoreSourceError> {
        let namespace = &self.desired.identity.namespace;
        let found = find_by_name(&self.etcd_backup_api(), name).await;
        let found = found.map_err(|error| {
            RestoreSourceError::from_api_error(&format!("read EtcdBackup {name}"), &error)
        })?;
        let backup = found.ok_or_else(|| {
            let hint = missing_at_sign_hint(name).filter(|_| self.cluster.is_bootstrapped());
            let hint = hint.map_or_else(String::new, |hint| format!(". Hint: {hint}"));
            format!("there is no EtcdBackup named {name} in namespace {namespace}{hint}")
        })?;
        let (spec, backup_uid) = (backup.spec, backup.metadata.uid);
        let status = backup.status.unwrap_or_default();
        let is_unknown = status.attempts == 0 && status.store.is_none();
        if is_unknown
            && !self.cluster.is_bootstrapped()
            && let Some(found) = self.source_from_backup_without_status(name, spec).await?
        {
            return Ok(found);
        }
        self.check_backup_is_restorable(name, &status)?;
        let is_encrypted = status.is_encrypted();
        match (status.phase, status.store, status.cluster) {
            (BackupPhase::Completed, Some(store), Some(cluster)) => {
                let today = self.current_backup_options().await?;
                // About every second drill also tests the continuous backup's log. The hash decides, because under
                // steady writes all revisions may be odd.
                let through_log = self.is_restore_test_cluster()
                    && today.as_ref().is_some_and(|it| it.continuous.is_some())
                    && status.hash.is_some_and(|it| it % 2 == 0);
                // Prefer the current store settings: the credentials used for the backup may be gone.
                let today = today.map(|it| it.store).filter(|it| it.is_same_location(&store));
                Ok(RestoreSource {
                    store: today.unwrap_or(store),
                    cluster,
                    backup: name.to_owned(),
                    by_name: true,
                    backup_uid,
                    size: status.size,
                    etcd_version: status.etcd_version.and_then(|it| it.parse().ok()),
                    through_log,
                    is_encrypted,
                    ..RestoreSource::default()
                })
            }
            (phase, _, _) => {
                let (problem, phase) = match phase {
                    BackupPhase::Pending => ("is not complete", "Pending"),
                    BackupPhase::Running => ("is not complete", "Running"),
                    BackupPhase::Failed => ("is not complete", "Failed"),
                    BackupPhase::Completed => (
                        "cannot be located",
                        "Completed, but status.store or status.cluster is missing",
                    ),
                };
                Err(format!("EtcdBackup {name} {problem}: its phase is {phase}").into())
            }
        }
    }

    /// Returns this cluster's current `spec.backup`. If this is a temporary cluster created for a restore test, returns
    /// the `spec.backup` of the EtcdCluster that owns it instead.
    async fn current_backup_options(&self) -> Result<Option<BackupOptions>, RestoreSourceError> {
        if !self.is_restore_test_cluster() {
            return Ok(self.cluster.spec.backup.clone());
        }
        let Some(owner) = self.cluster.owner_references().first() else { return Ok(None) };
        Ok(self.read_cluster(&owner.name).await?.and_then(|it| it.spec.backup))
    }

    async fn read_cluster(&self, name: &str) -> Result<Option<EtcdCluster>, RestoreSourceError> {
        let clusters: Api<EtcdCluster> =
            Api::namespaced(self.kube.clone(), &self.desired.identity.namespace);
        let found = find_by_name(&clusters, name).await;
        found.map_err(|it| {
            RestoreSourceError::from_api_error(&format!("read EtcdCluster {name}"), &it)
        })
    }

    /// Returns the restore source for an EtcdBackup without a status, such as one copied from another namespace. The
    /// data is assumed to be in the backup store under `name`.
    ///
    /// Returns `None` if the EtcdBackup refers to another cluster that is bootstrapped, because that backup may still
    /// be pending.
    async fn source_from_backup_without_status(
        &self,
        name: &str,
        spec: EtcdBackupSpec,
    ) -> Result<Option<RestoreSource>, RestoreSourceError> {
        let (namespace, of) = (&self.desired.identity.namespace, &spec.cluster_ref.name);
        let is_other = *of != self.desired.identity.name;
        // Another cluster that is already bootstrapped may still take this backup.
        if is_other && self.read_cluster(of).await?.is_some_and(|it| it.is_bootstrapped()) {
            return Ok(None);
        }
        let of_cluster = self.cluster.spec.backup.as_ref().map(|it| it.store.clone());
        let store = spec.store.or(of_cluster).ok_or_else(|| {
            format!(
                "EtcdBackup {name} has no store in its spec or status. Set this EtcdCluster's \
                 spec.backup.store to the store that holds the backup"
            )
        })?;
        Ok(Some(RestoreSource {
            store,
            cluster: format!("{namespace}/{of}"),
            backup: name.to_owned(),
            by_name: true,
            ..RestoreSource::default()
        }))
    }

    /// Checks, before any member is stopped, that this cluster can use the backup. The backup must not be from a later
    /// minor release of etcd. If the backup has authentication enabled, the cluster must require client certificates.
    fn check_backup_is_restorable(
        &self,
        name: &str,
        status: &EtcdBackupStatus,
    ) -> Result<(), String> {
        let made = status.etcd_version.as_deref().unwrap_or_default();
        if let Err(why) = self.version_after_restore().check_can_restore(made) {
            return Err(format!("EtcdBackup {name} {why}. Set spec.version to {}", why.made));
        }
        if status.authentication == Some(true) && !self.desired.can_operator_log_in() {
            return Err(format!("EtcdBackup {name} {RESTORE_NEEDS_CLIENT_CERTS_MESSAGE}"));
        }
        Ok(())
    }

    /// Returns the newest etcd version that the restored cluster can run. This includes the version of a postponed
    /// upgrade, because the operator applies that upgrade if the restore needs it.
    fn version_after_restore(&self) -> EtcdVersion {
        self.desired.version.max(self.desired.postponed_version.unwrap_or(self.desired.version))
    }

    fn etcd_backup_api(&self) -> Api<EtcdBackup> {
        Api::namespaced(self.kube.clone(), &self.desired.identity.namespace)
    }
}

fn manages_restore_annotation(manager: &ManagedFieldsEntry) -> bool {
    let fields = manager.fields_v1.as_ref();
    let annotations = fields.and_then(|it| it.0.pointer("/f:metadata/f:annotations"));
    annotations.is_some_and(|it| it.get(RESTORE_REQUEST_FIELD).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::identity::ClusterIdentity;

    #[test]
    fn a_target_has_a_size_with_or_without_an_earlier_backup() {
        let identity = ClusterIdentity::example();
        let backups = [(1, 10, 100), (2, 20, 200)].map(|(hour, revision, size)| {
            let backup = serde_json::json!({
                "metadata": {"name": "b"},
                "spec": {"clusterRef": {"name": "demo"}},
                "status": {
                    "phase": "Completed", "cluster": identity.namespace_name_and_uid(), "revision": revision,
                    "size": size, "completed": format!("2026-12-20T0{hour}:00:00Z"),
                },
            });
            serde_json::from_value::<EtcdBackup>(backup).expect("a backup")
        });
        let size = |to| {
            nearest_full_backup(&backups, &identity.namespace_name_and_uid(), to)
                .and_then(|it| it.size)
        };
        assert_eq!(size(Some(RestoreTarget::Revision(15))), Some(100));
        assert_eq!(size(None), Some(200));
        assert_eq!(size(Some(RestoreTarget::Revision(5))), Some(100));
    }
}
