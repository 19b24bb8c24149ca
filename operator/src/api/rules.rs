//! Spec validation that a schema cannot express: cross-field rules and the syntax of durations, URLs and names.
//!
//! Every error names the field and says how to fix it. Checks that need the cluster's state are in [`crate::validate`].

use jiff::{SignedDuration, Span};
use k8s_openapi::api::core::v1::ResourceRequirements;

use super::{
    AutoCompactionMode, BackupOptions, Bootstrap, ClientService, Continuous, EtcdBackupSpec,
    EtcdClusterSpec, EtcdOptions, EtcdUserSpec, Maintenance, PodMetadata, Restore, SecretReference,
    SpecError, Store, TlsOptions, contains_age_secret_key,
    flags::{conflicting_flags_error, find_flag_problem},
    google_token_audiences,
    membership_change::{DEFAULT_REPLACE_MEMBER_AFTER, parse_replace_member_after},
    parse_recipients,
    references::object_name_errors,
};
use crate::k8s::quantity::is_less;

/// The annotation that stops Argo CD from deleting PVCs. The operator sets this annotation itself, so validation
/// rejects it in `spec.storage.metadata`.
const ARGO_SYNC_OPTIONS_ANNOTATION: &str = "argocd.argoproj.io/sync-options";

/// The maximum number of labels in `spec.podTemplate.metadata`, matching the schema. It bounds the cost of filtering
/// these labels for backup pods, which is quadratic.
pub(super) const MAX_POD_LABELS: usize = 64;

pub(super) type ValidationErrors = Vec<String>;

impl EtcdClusterSpec {
    pub(super) fn validation_errors(&self) -> Vec<SpecError> {
        let pruned = self.storage.metadata.annotations.keys();
        let pruned = pruned.map(String::as_str).find(|key| *key == ARGO_SYNC_OPTIONS_ANNOTATION);
        let reserved = self.storage.metadata.first_reserved_key().or(pruned).map(|key| {
            format!(
                "spec.storage.metadata sets the label or annotation {key}, which is reserved: choose another key"
            )
        });
        let tls = self.tls.iter().filter_map(TlsOptions::find_validation_problem);
        let secret = self.tls.iter().filter_map(|it| it.client_secret_metadata.as_ref());
        let tls =
            tls.chain(secret.filter_map(|it| it.find_problem("spec.tls.clientSecretMetadata")));
        let common =
            self.common_metadata.iter().filter_map(|it| it.find_problem("spec.commonMetadata"));
        let maintenance = self.maintenance.iter().flat_map(Maintenance::validation_errors);
        let service = self.client_service.iter().flat_map(ClientService::validation_errors);
        let backup = self.backup.iter().flat_map(BackupOptions::validation_errors);
        let bootstrap = self.bootstrap.iter().flat_map(Bootstrap::validation_errors);
        [
            SpecError::from_messages("spec.options", self.options.validation_errors()),
            SpecError::from_messages("spec.tls", tls),
            SpecError::from_messages("spec.maintenance", maintenance),
            SpecError::from_messages("spec.replaceMemberAfter", self.replacement_delay().err()),
            SpecError::from_messages("spec.podTemplate", self.pod_template.validation_errors()),
            SpecError::from_messages("spec.commonMetadata", common),
            SpecError::from_messages("spec.clientService", service),
            SpecError::from_messages("spec.storage", reserved),
            SpecError::from_messages("spec.backup", backup),
            SpecError::from_messages("spec.bootstrap", bootstrap),
        ]
        .concat()
    }

    /// Returns `replaceMemberAfter`, or `None` for `Never`.
    pub(crate) fn replacement_delay(&self) -> Result<Option<SignedDuration>, String> {
        let text = self.replace_member_after.as_deref();
        text.map_or(Ok(Some(DEFAULT_REPLACE_MEMBER_AFTER)), parse_replace_member_after)
    }

    /// Returns `storage.metadata` with `commonMetadata`.
    pub(crate) fn claim_metadata(&self) -> PodMetadata {
        let mut common = self.common_metadata.clone().unwrap_or_default();
        common.annotations.remove(ARGO_SYNC_OPTIONS_ANNOTATION);
        self.storage.metadata.over(&common)
    }

    /// Returns `podTemplate` in its normal form, with `commonMetadata`.
    pub(crate) fn member_pod_template(&self) -> super::PodTemplate {
        let mut template = self.pod_template.with_spec_fields_moved_to_top_level();
        if let Some(common) = &self.common_metadata {
            template.metadata = template.metadata.over(common);
        }
        template
    }

    pub(crate) fn check_pod_label_count(&self) -> Option<SpecError> {
        let path = "spec.podTemplate.metadata.labels";
        (self.pod_template.metadata.labels.len() > MAX_POD_LABELS).then(|| {
            let message = format!("{path} has more than {MAX_POD_LABELS} labels: remove some");
            SpecError::new(path, &message)
        })
    }
}

impl EtcdBackupSpec {
    pub(super) fn validation_errors(&self) -> Vec<SpecError> {
        let messages = self.store.iter().flat_map(|it| it.validation_errors("spec.store"));
        let cluster = [("spec.clusterRef.name".to_owned(), self.cluster_ref.name.as_str())];
        let store = self.store.iter().flat_map(|it| it.object_references("spec.store"));
        let names = object_name_errors(cluster.into_iter().chain(store));
        [names, SpecError::from_messages("spec.store", messages)].concat()
    }
}

impl EtcdUserSpec {
    pub(super) fn validation_errors(&self) -> Vec<SpecError> {
        let all = self.permissions.iter().enumerate();
        let ambiguous = all.filter(|(_, it)| it.key.is_some() == it.prefix.is_some());
        let messages = ambiguous.map(|(at, _)| {
            format!("spec.permissions[{at}] must have either key or prefix, but not both")
        });
        let cluster = [("spec.clusterRef.name".to_owned(), self.cluster_ref.name.as_str())];
        [object_name_errors(cluster), SpecError::from_messages("spec.permissions", messages)]
            .concat()
    }
}

impl EtcdOptions {
    fn validation_errors(&self) -> impl Iterator<Item = String> {
        let flags = self.flags.iter();
        let invalid =
            flags.filter_map(|(name, value)| Some((name, find_flag_problem(name, value)?)));
        let invalid = invalid.map(|(name, why)| format!("spec.options.flags.{name} {why}"));
        let conflict =
            conflicting_flags_error(&self.flags).map(|why| format!("spec.options.flags: {why}"));
        invalid.chain(conflict).chain(self.compaction_retention_error())
    }

    fn compaction_retention_error(&self) -> Option<String> {
        let retention = self.auto_compaction_retention.as_ref()?;
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
        let number = retention.strip_suffix(['s', 'm', 'h']).unwrap_or(retention);
        let by_revision = self.auto_compaction_mode == Some(AutoCompactionMode::Revision);
        let why = if by_revision && !is_number(retention) {
            "a number of revisions, such as 1000, because autoCompactionMode is `revision`"
        } else if !is_number(number) {
            "a duration such as 30m or 12h, or 0 to keep all history"
        } else {
            return None;
        };
        Some(format!("spec.options.autoCompactionRetention is {retention:?}: it must be {why}"))
    }
}

impl TlsOptions {
    fn find_validation_problem(&self) -> Option<String> {
        let both = self.secret_ref.is_some() && self.issuer_ref.is_some();
        both.then(|| {
            "spec.tls.secretRef and spec.tls.issuerRef are mutually exclusive: set one of them"
                .to_owned()
        })
    }
}

impl Maintenance {
    fn validation_errors(&self) -> ValidationErrors {
        let windows = self.windows.iter().enumerate();
        let invalid =
            windows.filter_map(|(at, it)| Some((at, it.parse_schedule_duration_and_zone().err()?)));
        invalid.map(|(at, why)| format!("spec.maintenance.windows[{at}].{why}")).collect()
    }
}

fn backup_requests_above_limits(resources: &ResourceRequirements) -> ValidationErrors {
    let limit = |name| resources.limits.as_ref()?.get(name);
    let requests = resources.requests.iter().flatten();
    let too_high = requests.filter(|(name, it)| limit(*name).is_some_and(|max| is_less(max, it)));
    let error = |name| format!("spec.backup.resources.requests.{name} exceeds its limit: lower it");
    too_high.map(|(name, _)| error(name)).collect()
}

impl BackupOptions {
    fn validation_errors(&self) -> ValidationErrors {
        let mut errors = self.store.validation_errors("spec.backup.store");
        let keys = self.encryption.as_ref().and_then(|it| parse_recipients(&it.recipients).err());
        errors.extend(keys.map(|why| format!("spec.backup.encryption.{why}")));
        let secret = self.identity_secret_ref.as_ref();
        errors.extend(error_if_secret_name_is_private_key(secret, "spec.backup"));
        errors.extend(self.resources.iter().flat_map(backup_requests_above_limits));
        let is_age = |text: &String| text.parse::<Span>().is_ok_and(|it| it.is_positive());
        if let Some(age) = self.max_age.as_ref().filter(|it| !is_age(it)) {
            let why = format!("spec.backup.maxAge is {age:?}: write a duration such as 13h or 90m");
            errors.push(why);
        }
        if let Some(continuous) = &self.continuous {
            let (path, Continuous { interval, keep }) = ("spec.backup.continuous", continuous);
            if self.schedule.is_none() {
                errors.push(format!(
                    "{path} needs spec.backup.schedule, because a continuous backup cannot be \
                     restored or pruned without regular full backups. Set a schedule"
                ));
            }
            if continuous.interval_seconds().is_none() {
                errors.push(format!(
                    "{path}.interval is {interval:?}: write a duration from 1s to 5m"
                ));
            }
            if continuous.retention_hours().is_none() {
                errors.push(format!("{path}.keep is {keep:?}: write a duration such as 36h or 7d"));
            }
        }
        errors
    }
}

fn error_if_secret_name_is_private_key(
    secret: Option<&SecretReference>,
    path: &str,
) -> Option<String> {
    secret.filter(|it| contains_age_secret_key(&it.name)).map(|_| {
        format!(
            "{path}.identitySecretRef contains an age secret key instead of the name of a Secret. \
             Move the key into a Secret, and write that Secret's name here. The key may have been \
             exposed, so keep it only to read existing backups. Encrypt new backups with a new \
             key"
        )
    })
}

impl Bootstrap {
    fn validation_errors(&self) -> ValidationErrors {
        match &self.join {
            None => self.restore.validation_errors(),
            Some(_) if !self.restore.is_unset() => vec![
                "spec.bootstrap has both restore and join, which are mutually exclusive: set \
                 one of them"
                    .to_owned(),
            ],
            Some(_) => ValidationErrors::new(),
        }
    }
}

impl Restore {
    fn validation_errors(&self) -> ValidationErrors {
        let path = "spec.bootstrap.restore";
        let secret = self.identity_secret_ref.as_ref();
        let mut errors = Vec::from_iter(error_if_secret_name_is_private_key(secret, path));
        let Self { backup_ref, cluster, file, data_dir, .. } = self;
        let fields = [backup_ref.is_some(), cluster.is_some(), file.is_some(), data_dir.is_some()];
        let is_one = fields.into_iter().filter(|it| *it).count() == 1;
        if !is_one || self.backup_ref.is_some() == self.store.is_some() {
            errors.push(format!(
                "{path} must have exactly one source: backupRef, cluster, file or dataDir. With \
                 backupRef, omit `store`. With any other source, `store` is required"
            ));
        }
        let is_on_a_volume = self.store.as_ref().is_none_or(|it| it.volume.is_some());
        if self.data_dir.is_some() && !is_on_a_volume {
            errors.push(format!(
                "{path}.dataDir works only with a PVC as the store (store.volume). If the data \
                 directory is in a bucket, set {path}.file to the directory's `member/snap/db` \
                 file instead"
            ));
        }
        if self.file.as_ref().is_some_and(|it| it.trim().is_empty()) {
            errors
                .push(format!("{path}.file is empty: write the path of the snapshot in the store"));
        }
        let store = self.store.iter();
        errors.extend(store.flat_map(|it| it.validation_errors(&format!("{path}.store"))));
        let is_name_byte = |it: u8| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-');
        let is_name = |part: &str| !part.is_empty() && part.bytes().all(is_name_byte);
        let is_cluster = |text: &String| {
            (2..=3).contains(&text.split('/').count()) && text.split('/').all(is_name)
        };
        if let Some(cluster) = self.cluster.as_ref().filter(|it| !is_cluster(it)) {
            errors.push(format!(
                "{path}.cluster is {cluster:?}: write the backed-up cluster as NAMESPACE/NAME"
            ));
        }
        errors
    }
}

impl Store {
    fn find_credentials_problem(&self) -> Option<&'static str> {
        let named = self.credentials().is_some() || self.service_account_name().is_some();
        let google = self.gcs.as_ref().filter(|it| it.service_account_name.is_some());
        let provider =
            google.map(|it| it.workload_identity_provider.as_deref().unwrap_or_default());
        let azure = self.azure.as_ref().filter(|it| it.service_account_name.is_some());
        let account = azure.map(|it| it.account.as_deref().unwrap_or_default());
        if self.volume.is_none() && !named {
            Some("has no credentials: set credentialsSecretRef or serviceAccountName")
        } else if provider.is_some_and(|it| google_token_audiences(it).is_none()) {
            Some(
                "has a serviceAccountName but no valid identity provider. On GKE, set \
                 workloadIdentityProvider to \
                 projects/PROJECT/locations/LOCATION/clusters/CLUSTER. Elsewhere, set it to \
                 projects/NUMBER/locations/global/workloadIdentityPools/POOL/providers/PROVIDER",
            )
        } else if account.is_some_and(|it| it.trim().is_empty()) {
            Some(
                "has a serviceAccountName but no Azure storage account: set azure.account to the \
                 name of the storage account",
            )
        } else {
            None
        }
    }

    fn validation_errors(&self, path: &str) -> ValidationErrors {
        let kinds =
            [self.s3.is_some(), self.gcs.is_some(), self.azure.is_some(), self.volume.is_some()];
        let mut errors = ValidationErrors::new();
        if kinds.into_iter().filter(|it| *it).count() != 1 {
            let named = ["s3", "gcs", "azure", "volume"].into_iter().zip(kinds);
            let named: Vec<&str> = named.filter(|(_, is)| *is).map(|(name, _)| name).collect();
            let rule = format!("{path} must have exactly one of s3, gcs, azure and volume");
            if named.is_empty() {
                return vec![format!("{rule}, but has none")];
            }
            let named = named.join(" and ");
            errors.push(format!("{rule}, but has {named}: set the unwanted fields to null"));
        }
        errors.extend(self.find_credentials_problem().map(|what| format!("{path} {what}")));
        let s3 = self.s3.as_ref().and_then(|it| it.endpoint.as_ref());
        let azure = self.azure.as_ref().and_then(|it| it.endpoint.as_ref());
        let is_url = |text: &str| text.starts_with("http://") || text.starts_with("https://");
        let other = s3.or(azure).filter(|it| !is_url(it));
        errors.extend(other.map(|url| {
            format!("the endpoint of {path} is {url:?}: use a full URL, for example https://{url}")
        }));
        errors
    }
}
