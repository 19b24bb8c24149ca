//! Records the last valid spec in a StatefulSet annotation, as a fallback for two cases:
//!
//! - The current spec is invalid. The cluster then keeps running unchanged. As an exception, backups pause if the
//!   invalid spec also turns on backup encryption.
//! - An older CRD made the API server drop fields. The recorded values keep features such as TLS and backups on.

use std::{borrow::Cow, collections::BTreeSet};

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    Desired, InvalidSpec,
    pruned_fields::{
        explain_conflict, explain_policy_violation, pruned_fields_message, restore_pruned_fields,
        was_pruned_by_old_crd,
    },
    validate_without_template_hash,
};
use crate::{
    api::{
        EtcdCluster, EtcdClusterSpec, Maintenance, PodTemplate, RetentionPolicy, SpecError,
        TenantPolicy, repeated_flag_errors,
    },
    cluster::identity::{DEFAULT_DOMAIN, DRILL_ANNOTATION},
    observe::is_owned_by,
    resources::LAST_VALID_SPEC_ANNOTATION,
};

/// The last valid spec of a cluster, as stored in JSON in the StatefulSet's `followed-spec` annotation.
#[derive(Serialize, Deserialize)]
struct StoredLastValidSpec {
    generation: Option<i64>,
    /// The names of the spec fields that the API server dropped from the EtcdCluster because an older CRD lacks them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost: Vec<String>,
    spec: Map<String, Value>,
}

/// An EtcdCluster with its current spec if that is valid, or else with the last spec that was valid.
pub(crate) struct LastValidSpec<'a> {
    pub(crate) cluster: Cow<'a, EtcdCluster>,
    /// The reason for falling back to the last valid spec. `None` if the current spec is used unchanged.
    why: Option<String>,
    note: Option<String>,
    /// Whether the retention settings in `cluster` are certain to be what the user wants.
    may_prune: bool,
}

impl LastValidSpec<'_> {
    /// Adds two things to `desired`: the last valid spec, to be saved in a StatefulSet annotation, and the reason why
    /// the current spec is not used, if there is one.
    pub(super) fn attach_spec_and_fallback_reason(&self, mut desired: Desired) -> Desired {
        desired.refused = self.why.clone().or(desired.refused);
        desired.followed.clone_from(&self.note);
        desired
    }
}

/// Returns the cluster with its current spec if that is valid, or else with the last valid one.
///
/// # Errors
/// Fails if the spec is invalid and no earlier valid spec is recorded.
pub(crate) fn resolve_valid_spec<'a>(
    cluster: &'a EtcdCluster,
    set: Option<&StatefulSet>,
    policy: &TenantPolicy,
) -> Result<LastValidSpec<'a>, InvalidSpec> {
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let set = set.filter(|set| is_owned_by(*set, uid));
    let text = set.and_then(|set| set.annotations().get(LAST_VALID_SPEC_ANNOTATION));
    let last = text.and_then(|text| serde_json::from_str::<StoredLastValidSpec>(text).ok());
    let last_spec = last.as_ref().map(|it| &it.spec);
    let checked = validate_without_template_hash(cluster, DEFAULT_DOMAIN);
    let checked = checked.and_then(|_| check_spec_against_newer_rules(cluster, last_spec));
    let is_valid_by_itself = checked.is_ok();
    let invalid = match checked
        .and_then(|()| recover_fields_pruned_by_old_crd(cluster, last.as_ref(), policy))
    {
        Ok(recovered) => return Ok(recovered),
        Err(invalid) => invalid,
    };
    let earlier = last.and_then(|last| cluster_with_json_spec(cluster, last.spec));
    let earlier = earlier.filter(|it| validate_without_template_hash(it, DEFAULT_DOMAIN).is_ok());
    let mut earlier = earlier.ok_or_else(|| invalid.clone())?;
    if cluster.spec.storage.retention_policy == RetentionPolicy::Retain {
        // An unrecognized policy also parses as `Retain`. That is the safe choice: retained volumes can still
        // be deleted.
        earlier.spec.storage.retention_policy = RetentionPolicy::Retain;
    }
    let earlier = with_current_decryption_keys(&cluster.spec, &earlier).unwrap_or(earlier);
    let mut earlier = with_current_backup_encryption(&cluster.spec, &earlier).unwrap_or(earlier);
    let but = match suspend_backups_if_encryption_missing(&cluster.spec, &mut earlier.spec) {
        true => ". Meanwhile, backups are suspended, so that none is stored unencrypted",
        false => "",
    };
    let fallback = format!("The cluster keeps its last valid spec until you fix this{but}");
    Ok(LastValidSpec {
        cluster: Cow::Owned(earlier),
        why: Some(SpecError::join_as_sentences(&[invalid.to_string(), fallback])),
        note: text.cloned(),
        // If the spec is valid by itself, the error comes from pruned fields, which may be backup settings.
        may_prune: !is_valid_by_itself && !has_backup_error(&cluster.spec),
    })
}

/// Returns a merge patch that adds the settings which an older CRD dropped from the spec, if there are any.
pub(crate) fn patch_for_dropped_settings(desired: &Desired) -> Option<Value> {
    let stored: StoredLastValidSpec = serde_json::from_str(desired.followed.as_ref()?).ok()?;
    let is_dropped = |key: &str| stored.lost.iter().any(|it| it.split('.').next() == Some(key));
    let patch: Map<_, _> = stored.spec.into_iter().filter(|(key, _)| is_dropped(key)).collect();
    (!patch.is_empty()).then(|| patch.into())
}

/// Checks the spec against the validation rules that earlier operator releases did not have.
///
/// Ignores errors that `last_valid_spec` also has. Otherwise an operator upgrade could make the spec of a running
/// cluster invalid, and the operator would stop repairing that cluster.
pub(super) fn check_spec_against_newer_rules(
    cluster: &EtcdCluster,
    last_valid_spec: Option<&Map<String, Value>>,
) -> Result<(), InvalidSpec> {
    let mut found = violations_of_newer_validation_rules(&cluster.spec);
    if found.is_empty() {
        return Ok(());
    }
    let known = match last_valid_spec.and_then(|it| serde_json::from_value(json!(it)).ok()) {
        Some(spec) => violations_of_newer_validation_rules(&spec),
        None if cluster.is_bootstrapped() => return Ok(()),
        // A drill copies the flags that its source cluster runs with.
        None if cluster.annotations().contains_key(DRILL_ANNOTATION) => {
            find_repeated_flags(&cluster.spec)
        }
        None => Vec::new(),
    };
    let known: BTreeSet<String> = known.into_iter().map(|it| it.message).collect();
    found.retain(|it| !known.contains(&it.message));
    let found = SpecError::truncate_and_count_omitted(found);
    if found.is_empty() {
        return Ok(());
    }
    Err(InvalidSpec::Fields(SpecError::join_as_sentences(&found)))
}

/// Returns all violations of the validation rules that earlier operator releases did not have.
///
/// The list is never truncated, because the caller compares the lists of two specs to find new errors.
fn violations_of_newer_validation_rules(spec: &EtcdClusterSpec) -> Vec<SpecError> {
    let windows = spec.maintenance.iter().flat_map(Maintenance::warnings_for_impossible_schedules);
    let windows = windows.map(|it| SpecError::new("spec.maintenance", &it));
    let suites =
        spec.describe_cipher_suite_conflict().map(|it| SpecError::new("spec.options", &it));
    let others = spec.find_invalid_object_names().into_iter().chain(spec.check_pod_label_count());
    windows.chain(suites).chain(find_repeated_flags(spec)).chain(others).collect()
}

fn find_repeated_flags(spec: &EtcdClusterSpec) -> Vec<SpecError> {
    let messages = repeated_flag_errors(&spec.options.flags);
    messages.iter().map(|it| SpecError::new("spec.options", it)).collect()
}

fn has_backup_error(spec: &EtcdClusterSpec) -> bool {
    let newer = violations_of_newer_validation_rules(spec);
    spec.refused.iter().chain(&newer).any(SpecError::affects_backups)
}

/// Returns a copy of `last_valid` that uses the decryption keys of the `current` spec, so that an unrelated error does
/// not block a restore.
///
/// Returns `None` if `current` has no keys or has a backup-related error, or if `last_valid` has no backups.
fn with_current_decryption_keys(
    current: &EtcdClusterSpec,
    last_valid: &EtcdCluster,
) -> Option<EtcdCluster> {
    let keys = current.backup.as_ref()?.identity_secret_ref.clone()?;
    if has_backup_error(current) {
        return None;
    }
    let mut cluster = last_valid.clone();
    cluster.spec.backup.as_mut()?.identity_secret_ref = Some(keys);
    Some(cluster)
}

/// Returns a copy of `last_valid` that uses the backup encryption settings of the `current` spec.
///
/// Returns `None` if `current` has no encryption settings or has a backup-related error, if `last_valid` has no
/// backups, or if the copy would be invalid.
fn with_current_backup_encryption(
    current: &EtcdClusterSpec,
    last_valid: &EtcdCluster,
) -> Option<EtcdCluster> {
    let is_clear =
        !current.encryption_unclear && !current.refused.iter().any(SpecError::affects_backups);
    let encryption = current.backup.as_ref()?.encryption.clone().filter(|_| is_clear)?;
    let mut cluster = last_valid.clone();
    cluster.spec.backup.as_mut()?.encryption = Some(encryption);
    validate_without_template_hash(&cluster, DEFAULT_DOMAIN).is_ok().then_some(cluster)
}

/// Suspends backups in `last_valid`, the spec that the operator uses while `current` is invalid, if only `current` asks
/// for encryption. Returns whether backups were suspended.
///
/// Otherwise the operator would take unencrypted backups, which could leak secrets that the user believes to be
/// protected.
fn suspend_backups_if_encryption_missing(
    current: &EtcdClusterSpec,
    last_valid: &mut EtcdClusterSpec,
) -> bool {
    let encrypts =
        |spec: &EtcdClusterSpec| spec.backup.as_ref().is_some_and(|it| it.encryption.is_some());
    let suspends = (current.encryption_unclear || encrypts(current)) && !encrypts(last_valid);
    last_valid.encryption_unclear = suspends;
    if let Some(options) = last_valid.backup.as_mut().filter(|_| suspends) {
        options.continuous = None;
    }
    suspends
}

pub(crate) struct SpecForBackups<'a> {
    pub(crate) cluster: Cow<'a, EtcdCluster>,
    /// Whether the retention settings are valid, so that expired backups can be deleted.
    pub(crate) may_prune: bool,
}

/// Returns the spec to use for backups, and whether expired backups may be deleted.
///
/// Backups use the last valid spec. Expired backups are deleted only if such a spec exists and the current spec has no
/// backup-related error.
pub(crate) fn spec_for_backups<'a>(
    cluster: &'a EtcdCluster,
    set: Option<&StatefulSet>,
    policy: &TenantPolicy,
) -> SpecForBackups<'a> {
    let Ok(followed) = resolve_valid_spec(cluster, set, policy) else {
        let cluster = Cow::Owned(without_settings_invalid_for_backups(cluster));
        return SpecForBackups { cluster, may_prune: false };
    };
    SpecForBackups { cluster: followed.cluster, may_prune: followed.may_prune }
}

/// Returns a copy of `cluster` in which invalid store or pod template settings cannot reach a backup pod.
///
/// Used if the spec is invalid and there is no last valid spec to fall back to, for example because the StatefulSet
/// that stored it was deleted.
fn without_settings_invalid_for_backups(cluster: &EtcdCluster) -> EtcdCluster {
    let mut copy = cluster.clone();
    // The errors in `spec.refused` keep backup pods from using an invalid store.
    for error in violations_of_newer_validation_rules(&cluster.spec) {
        error.append_to_capped_list(&mut copy.spec.refused);
    }
    if copy.spec.refused.iter().any(SpecError::affects_pod_template) {
        copy.spec.pod_template = PodTemplate::default();
    }
    copy
}

/// Returns `cluster` with the fields that an older CRD pruned.
///
/// # Errors
/// Fails if a later edit conflicts with those fields, or if `policy` forbids them.
fn recover_fields_pruned_by_old_crd<'a>(
    cluster: &'a EtcdCluster,
    last: Option<&StoredLastValidSpec>,
    policy: &TenantPolicy,
) -> Result<LastValidSpec<'a>, InvalidSpec> {
    let Value::Object(mut spec) = json!(cluster.spec) else {
        return Ok(LastValidSpec {
            cluster: Cow::Borrowed(cluster),
            why: None,
            note: None,
            may_prune: true,
        });
    };
    let mut lost = Vec::new();
    if let Some(last) = last {
        let was_dropped =
            last.generation == cluster.metadata.generation || was_pruned_by_old_crd(cluster);
        let is_lost = |field: &str| was_dropped || last.lost.iter().any(|it| it == field);
        lost = restore_pruned_fields(&last.spec, &mut spec, is_lost);
    }
    let may_prune = lost.is_empty() || !has_backup_error(&cluster.spec);
    let restored = (!lost.is_empty()).then(|| cluster_with_json_spec(cluster, spec.clone()));
    // An earlier build may have saved the same spec in another form, which only looks like a pruned field.
    let restored = restored.flatten();
    if restored.as_ref().is_some_and(|it| it.spec == cluster.spec) {
        return recover_fields_pruned_by_old_crd(cluster, None, policy);
    }
    let mut cluster = restored.map_or(Cow::Borrowed(cluster), Cow::Owned);
    if !lost.is_empty() {
        validate_without_template_hash(&cluster, DEFAULT_DOMAIN)
            .map_err(|error| explain_conflict(&error, &lost))?;
        policy.enforce_on_cluster(cluster.to_mut());
        if !cluster.spec.refused.is_empty() {
            return Err(explain_policy_violation(&cluster.spec.refused, &lost));
        }
    }
    let note = StoredLastValidSpec { generation: cluster.metadata.generation, lost, spec };
    Ok(LastValidSpec {
        why: (!note.lost.is_empty()).then(|| pruned_fields_message(&note.lost)),
        note: serde_json::to_string(&note).ok(),
        cluster,
        may_prune,
    })
}

fn cluster_with_json_spec(cluster: &EtcdCluster, spec: Map<String, Value>) -> Option<EtcdCluster> {
    let spec = serde_json::from_value(Value::Object(spec)).ok()?;
    Some(EtcdCluster { metadata: cluster.metadata.clone(), spec, status: cluster.status.clone() })
}

#[cfg(test)]
mod tests;
