//! Restores the spec fields that the API server pruned because an older CRD was installed.

use serde_json::{Map, Value};

use super::InvalidSpec;
use crate::api::{EtcdCluster, SpecError};

/// The spec fields to restore from the last valid spec after an older CRD has pruned them. `bootstrap` is not restored,
/// because it matters only when the cluster is created.
///
/// The nested fields are newer than their parents, so a CRD can lack them alone. A parent precedes its fields. Fields
/// that every CRD has are not listed, so that the user can still remove them while an older CRD is installed.
const FIELDS_RESTORED_IF_PRUNED: [&str; 29] = [
    "tls",
    "networkPolicy",
    "backup",
    "defragmentation",
    "maintenance",
    "replaceMemberAfter",
    "clientService",
    "commonMetadata",
    "backup.encryption",
    "backup.identitySecretRef",
    "backup.continuous",
    "backup.compression",
    "backup.resources",
    "backup.store.azure.account",
    "backup.store.azure.serviceAccountName",
    "backup.store.gcs.serviceAccountName",
    "backup.store.gcs.workloadIdentityProvider",
    "backup.store.s3.checksums",
    "backup.store.s3.serviceAccountName",
    "networkPolicy.clientsFrom",
    "options.compactHashCheck",
    "options.flags",
    "podTemplate.securityContext",
    "podTemplate.spec",
    "storage.metadata",
    "tls.clientSecretMetadata",
    "tls.issuerRef",
    "tls.trustIssuerForClients",
    "tls.trustJoinedCAForClients",
];

/// Restored only if the spec has neither, because S3 rejects a KMS key together with `AES256`.
const S3_ENCRYPTION_FIELDS: [&str; 2] =
    ["backup.store.s3.serverSideEncryption", "backup.store.s3.kmsKeyId"];

/// Copies the missing fields for which `is_lost` is true from `last_valid` to `spec`, and returns their paths.
pub(super) fn restore_pruned_fields(
    last_valid: &Map<String, Value>,
    spec: &mut Map<String, Value>,
    is_lost: impl Fn(&str) -> bool,
) -> Vec<String> {
    let s3 = spec.get("backup").and_then(|it| it.pointer("/store/s3"));
    let has_s3_encryption =
        s3.is_some_and(|it| it.get("serverSideEncryption").or(it.get("kmsKeyId")).is_some());
    let s3_fields = S3_ENCRYPTION_FIELDS.into_iter().filter(|_| !has_s3_encryption);
    let lost = FIELDS_RESTORED_IF_PRUNED.into_iter().chain(s3_fields).filter(|it| is_lost(it));
    lost.filter(|field| copy_field_if_missing(field, last_valid, spec)).map(str::to_owned).collect()
}

/// Copies the field at the dotted `path` from `from` to `to`, if `to` has its parent but not the field. Returns whether
/// it copied the field.
fn copy_field_if_missing(
    path: &str,
    from: &Map<String, Value>,
    to: &mut Map<String, Value>,
) -> bool {
    if let Some((parent, rest)) = path.split_once('.') {
        return match (from.get(parent), to.get_mut(parent)) {
            (Some(Value::Object(from)), Some(Value::Object(to))) => {
                copy_field_if_missing(rest, from, to)
            }
            _ => false,
        };
    }
    if to.contains_key(path) {
        return false;
    }
    let Some(value) = from.get(path) else { return false };
    to.insert(path.to_owned(), value.clone());
    true
}

/// Whether the API server has dropped fields from `cluster` because an outdated CRD (the first release's) is installed.
pub(crate) fn was_pruned_by_old_crd(cluster: &EtcdCluster) -> bool {
    let status = cluster.status.as_ref();
    // The operator always sets these two fields together, but the first CRD lacks `status.retentionPolicy`.
    status.is_some_and(|it| it.cluster_id.is_some() && it.retention_policy.is_none())
}

fn join_field_paths(fields: &[String]) -> String {
    let paths: Vec<String> = fields.iter().map(|field| format!("spec.{field}")).collect();
    paths.join(" and ")
}

/// Explains a validation error that is caused by restored fields, which the user cannot see in the spec.
pub(super) fn explain_conflict(error: &InvalidSpec, lost: &[String]) -> InvalidSpec {
    InvalidSpec::Fields(format!(
        "your latest spec edit conflicts with {}, which an older CRD dropped from the spec but the \
         operator still uses. Step 1: install the current CRD. Step 2: apply your complete \
         manifest from before the edit, and wait until this message clears. Step 3: redo the edit \
         in a way that avoids this error: {error}",
        join_field_paths(lost)
    ))
}

/// Explains that the tenant policy forbids restored fields, which the user can neither remove nor add back.
pub(super) fn explain_policy_violation(errors: &[SpecError], lost: &[String]) -> InvalidSpec {
    InvalidSpec::Fields(format!(
        "the operator still uses a forbidden setting that an older CRD dropped from the spec. \
         Install the current CRD. Then, in one edit, add {} back with allowed values. Only after \
         that can you remove a field. The error is: {}",
        join_field_paths(lost),
        SpecError::join_as_sentences(errors)
    ))
}

pub(super) fn pruned_fields_message(lost: &[String]) -> String {
    let off = if lost.iter().any(|it| it == "tls") {
        ". TLS stays as it was. To turn it off, write `tls: {mode: Disabled}`"
    } else {
        ""
    };
    format!(
        "the API server dropped {} from the spec, because an older CRD was installed. The operator \
         still uses the dropped settings. Install the current CRD, then add those settings to the \
         spec again{off}",
        join_field_paths(lost)
    )
}
