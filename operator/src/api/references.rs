//! Validates the names of the Kubernetes objects that a spec refers to.
//!
//! The `kube` crate puts object names into request URLs without escaping them. A name such as `../x` could therefore
//! address a different resource, and must be rejected.

use super::{
    EtcdClusterSpec, PodTemplate, SecretReference, SpecError, Store, field_selector::select_fields,
};

const MAX_OBJECT_NAME_LENGTH: usize = 253;

/// The fields of a PodSpec that name an object, apart from those of its containers.
const POD_FIELDS_REFERRING_TO_OBJECTS: [&str; 12] = [
    "serviceAccountName",
    "serviceAccount",
    "runtimeClassName",
    "resourceClaims[].resourceClaimName",
    "resourceClaims[].resourceClaimTemplateName",
    "volumes[].configMap.name",
    "volumes[].secret.secretName",
    "volumes[].persistentVolumeClaim.claimName",
    "volumes[].csi.nodePublishSecretRef.name",
    "volumes[].ephemeral.volumeClaimTemplate.spec.storageClassName",
    "volumes[].projected.sources[].configMap.name",
    "volumes[].projected.sources[].secret.name",
];

const CONTAINER_REFERENCE_FIELDS: [&str; 4] = [
    "env[].valueFrom.configMapKeyRef.name",
    "env[].valueFrom.secretKeyRef.name",
    "envFrom[].configMapRef.name",
    "envFrom[].secretRef.name",
];

pub(super) type FieldPathAndObjectName<'a> = (String, &'a str);

/// Returns an error for each reference whose name is not a valid Kubernetes object name. Empty names are skipped,
/// because they mean that an optional reference is unset.
pub(super) fn object_name_errors<'a>(
    references: impl IntoIterator<Item = FieldPathAndObjectName<'a>>,
) -> Vec<SpecError> {
    let invalid = references.into_iter().filter(|(_, it)| !it.is_empty() && !is_object_name(it));
    let errors = invalid.map(|(path, name)| {
        let message = format!(
            "{path} is {name:?}, which is not a valid object name: use at most \
             {MAX_OBJECT_NAME_LENGTH} lower-case letters, digits, `-` and `.`. Each dot-separated \
             part must start and end with a letter or digit"
        );
        SpecError::new(&path, &message)
    });
    errors.collect()
}

/// Whether `name` is a DNS subdomain name, as in Kubernetes' `IsDNS1123Subdomain`.
fn is_object_name(name: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    };
    name.len() <= MAX_OBJECT_NAME_LENGTH && name.split('.').all(is_label)
}

fn name_field<'a>(path: &str, name: Option<&'a String>) -> Option<FieldPathAndObjectName<'a>> {
    name.map(|name| (path.to_owned(), name.as_str()))
}

fn secret_name_field<'a>(
    path: &str,
    secret: Option<&'a SecretReference>,
) -> Option<FieldPathAndObjectName<'a>> {
    secret.map(|it| (format!("{path}.name"), it.name.as_str()))
}

impl EtcdClusterSpec {
    pub(crate) fn find_invalid_object_names(&self) -> Vec<SpecError> {
        let (tls, backup) = (self.tls.as_ref(), self.backup.as_ref());
        let restore = self.bootstrap.as_ref().map(|it| &it.restore);
        let issuer = tls.and_then(|it| it.issuer_ref.as_ref()).map(|it| &it.name);
        let source = restore.and_then(|it| it.backup_ref.as_ref()).map(|it| &it.name);
        let backup_keys = backup.and_then(|it| it.identity_secret_ref.as_ref());
        let restore_keys = restore.and_then(|it| it.identity_secret_ref.as_ref());
        let join = self.bootstrap.as_ref().and_then(|it| it.join.as_ref()?.secret_ref.as_ref());
        let single = [
            name_field("spec.storage.storageClassName", self.storage.storage_class_name.as_ref()),
            secret_name_field("spec.tls.secretRef", tls.and_then(|it| it.secret_ref.as_ref())),
            name_field("spec.tls.issuerRef.name", issuer),
            secret_name_field("spec.backup.identitySecretRef", backup_keys),
            name_field("spec.bootstrap.restore.backupRef.name", source),
            secret_name_field("spec.bootstrap.restore.identitySecretRef", restore_keys),
            secret_name_field("spec.bootstrap.join.secretRef", join),
        ];
        let stores = self.backup_stores_with_field_paths();
        let stores = stores.flat_map(|(path, store)| store.object_references(path));
        let all = single.into_iter().flatten().chain(stores);
        object_name_errors(all.chain(self.pod_template.references()))
    }

    pub(super) fn backup_stores_with_field_paths(
        &self,
    ) -> impl Iterator<Item = (&'static str, &Store)> {
        let backup = self.backup.as_ref().map(|it| ("spec.backup.store", &it.store));
        let restore = self.bootstrap.as_ref().and_then(|it| it.restore.store.as_ref());
        backup.into_iter().chain(restore.map(|it| ("spec.bootstrap.restore.store", it)))
    }
}

impl PodTemplate {
    /// Returns the template's references to Kubernetes objects, such as Secrets and ConfigMaps.
    ///
    /// Call [`Self::with_spec_fields_moved_to_top_level`] first, because this method does not look for
    /// `priorityClassName` or `imagePullSecrets` in `podTemplate.spec`.
    fn references(&self) -> Vec<FieldPathAndObjectName<'_>> {
        let (path, spec_path) = ("spec.podTemplate", "spec.podTemplate.spec");
        let class = self.priority_class_name.as_ref();
        let class = name_field("spec.podTemplate.priorityClassName", class);
        let secrets = self.image_pull_secrets.iter().enumerate();
        let secrets = secrets
            .map(|(at, it)| (format!("{path}.imagePullSecrets[{at}].name"), it.name.as_str()));
        let mut fields = Vec::new();
        for pattern in POD_FIELDS_REFERRING_TO_OBJECTS {
            fields.extend(select_fields(&self.spec, spec_path, pattern));
        }
        for (path, container) in self.all_containers() {
            for pattern in CONTAINER_REFERENCE_FIELDS {
                fields.extend(select_fields(container, &path, pattern));
            }
        }
        let fields = fields.into_iter().filter_map(|(path, name)| Some((path, name.as_str()?)));
        class.into_iter().chain(secrets).chain(fields).collect()
    }
}

impl Store {
    /// Returns this backup store's fields that name a Secret, ServiceAccount or PVC. `path` is the store's own field
    /// path, and becomes the prefix of the returned fields' paths.
    pub(super) fn object_references(&self, path: &str) -> Vec<FieldPathAndObjectName<'_>> {
        let Self { s3, gcs, azure, volume } = self;
        let names = [
            ("s3.credentialsSecretRef.name", s3.as_ref().map(|it| &it.credentials_secret_ref.name)),
            (
                "gcs.credentialsSecretRef.name",
                gcs.as_ref().map(|it| &it.credentials_secret_ref.name),
            ),
            (
                "azure.credentialsSecretRef.name",
                azure.as_ref().map(|it| &it.credentials_secret_ref.name),
            ),
            ("volume.claimName", volume.as_ref().map(|it| &it.claim_name)),
        ];
        let names = names
            .into_iter()
            .filter_map(|(field, name)| name_field(&format!("{path}.{field}"), name));
        names.chain(self.service_account_name_fields(path)).collect()
    }

    pub(super) fn service_account_name_fields(
        &self,
        path: &str,
    ) -> Vec<FieldPathAndObjectName<'_>> {
        let names = [
            ("s3", self.s3.as_ref().and_then(|it| it.service_account_name.as_ref())),
            ("gcs", self.gcs.as_ref().and_then(|it| it.service_account_name.as_ref())),
            ("azure", self.azure.as_ref().and_then(|it| it.service_account_name.as_ref())),
        ];
        let field = |kind: &str| format!("{path}.{kind}.serviceAccountName");
        names.into_iter().filter_map(|(kind, name)| name_field(&field(kind), name)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::{EtcdBackupSpec, EtcdUserSpec};

    fn errors(spec: Value) -> String {
        let spec: EtcdClusterSpec = serde_json::from_value(spec).unwrap();
        assert_eq!(spec.refused, [], "the rule must not make a running cluster's spec invalid");
        spec.find_invalid_object_names().join("; ")
    }

    #[test]
    fn an_object_name_is_a_dns_subdomain() {
        for name in ["a", "0", "demo-20261220-0600", "a.b", "a".repeat(253).as_str()] {
            assert!(is_object_name(name), "{name}");
        }
        let too_long = "a".repeat(254);
        for name in
            ["?watch=true", "../x", "..", "a/b", "A", "a b", "-a", "a.-b", too_long.as_str()]
        {
            assert!(!is_object_name(name), "{name}");
        }
    }

    #[test]
    fn every_reference_of_a_cluster_is_checked() {
        let backup = |store: Value| json!({"backup": {"store": store}});
        let restore = |restore: Value| json!({"bootstrap": {"restore": restore}});
        let pod = |spec: Value| json!({"podTemplate": {"spec": spec}});
        let (bad, volume) = ("?watch=true", json!({"volume": {"claimName": "b"}}));
        let container = json!({"name": "etcd", "envFrom": [{"secretRef": {"name": bad}}]});
        for (spec, field) in [
            (json!({"storage": {"storageClassName": bad}}), "spec.storage.storageClassName"),
            (json!({"tls": {"secretRef": bad}}), "spec.tls.secretRef.name"),
            (json!({"tls": {"issuerRef": bad}}), "spec.tls.issuerRef.name"),
            (
                json!({"backup": {"store": volume, "identitySecretRef": bad}}),
                "backup.identitySecretRef.name",
            ),
            (backup(json!({"volume": {"claimName": bad}})), "spec.backup.store.volume.claimName"),
            (
                backup(json!({"gcs": {"bucket": "b", "credentialsSecretRef": bad}})),
                "gcs.credentialsSecretRef.name",
            ),
            (
                backup(json!({"s3": {"bucket": "b", "serviceAccountName": bad}})),
                "s3.serviceAccountName",
            ),
            (restore(json!({"backupRef": bad})), "spec.bootstrap.restore.backupRef.name"),
            (
                restore(json!({"backupRef": "b", "identitySecretRef": bad})),
                "restore.identitySecretRef.name",
            ),
            (
                restore(json!({"file": "f", "store": {"volume": {"claimName": bad}}})),
                "restore.store.volume.claimName",
            ),
            (pod(json!({"priorityClassName": bad})), "spec.podTemplate.priorityClassName"),
            (pod(json!({"imagePullSecrets": [{"name": bad}]})), "imagePullSecrets[0].name"),
            (pod(json!({"serviceAccountName": bad})), "spec.podTemplate.spec.serviceAccountName"),
            (pod(json!({"containers": [container]})), "containers[0].envFrom[0].secretRef.name"),
        ] {
            let errors = errors(spec);
            let expected = format!("{field} is {bad:?}, which is not a valid");
            assert!(errors.contains(&expected), "{errors}");
        }
    }

    #[test]
    fn an_empty_name_is_accepted_where_it_means_none() {
        let pod = json!({"imagePullSecrets": [{"name": ""}], "spec": {"serviceAccountName": ""}});
        let store = json!({"s3": {"bucket": "b", "serviceAccountName": "backups\n"}});
        let storage = json!({"storageClassName": ""});
        let spec = json!({"storage": storage, "podTemplate": pod, "backup": {"store": store}});
        assert_eq!(errors(spec), "");
    }

    #[test]
    fn backups_and_users_reject_invalid_names() {
        let user: EtcdUserSpec = serde_json::from_value(json!({"clusterRef": "../x"})).unwrap();
        assert!(user.refused[0].message.starts_with("spec.clusterRef.name is \"../x\""));
        let backup = json!({"clusterRef": "../x", "store": {"volume": {"claimName": "B"}}});
        let backup: EtcdBackupSpec = serde_json::from_value(backup).unwrap();
        assert!(backup.refused[0].message.starts_with("spec.clusterRef.name is"));
        assert!(backup.refused[1].message.starts_with("spec.store.volume.claimName is"));
    }
}
