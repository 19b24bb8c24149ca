//! Records the last valid spec in a StatefulSet annotation, as a fallback for three cases:
//!
//! - The current spec is invalid. The cluster then keeps running unchanged. As an exception, backups pause if the
//!   invalid spec also turns on backup encryption.
//! - An older CRD made the API server drop fields. The recorded values keep features such as TLS and backups on.
//! - The spec omits a field whose default could harm the cluster (`validate/omitted_fields.rs`).

use std::{borrow::Cow, collections::BTreeSet};

use k8s_openapi::api::{apps::v1::StatefulSet, core::v1::PersistentVolumeClaim};
use kube::ResourceExt;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    Desired, InvalidSpec, cluster_identity,
    omitted_fields::{
        KEPT_VALUES_ANNOTATION, KeptValues, SettingsInEffect, describe_kept_fields,
        fill_omitted_fields, find_field, values_from_volumes,
    },
    pruned_fields::{
        explain_conflict, explain_policy_violation, pruned_fields_message, restore_pruned_fields,
        was_pruned_by_old_crd,
    },
    validate_without_template_hash,
    working_image::WorkingImage,
};
use crate::{
    api::{
        DEFAULT_IMAGE, Encryption, EtcdCluster, EtcdClusterSpec, Maintenance, PodTemplate,
        RetentionPolicy, SpecError, TenantPolicy, repeated_flag_errors,
    },
    cluster::identity::{ClusterIdentity, DEFAULT_DOMAIN, DRILL_ANNOTATION},
    k8s::spec_filter::is_within_spec_limits,
    observe::is_owned_by,
    resources::LAST_VALID_SPEC_ANNOTATION,
};

/// The last valid spec of a cluster, as stored in JSON in the StatefulSet's `followed-spec` annotation.
#[derive(Serialize, Deserialize)]
struct StoredLastValidSpec {
    generation: Option<i64>,
    /// The names of the spec fields that the API server dropped from the EtcdCluster because an older CRD lacks them.
    /// Also lists the `kept` fields, so that an earlier release never turns TLS off after a rollback.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost: Vec<String>,
    /// The fields that the user's spec omits, and that `spec` has. `None` if an earlier release wrote the record.
    kept: Option<Vec<String>>,
    /// The backup settings from before `spec.backup` was omitted.
    #[serde(default, skip_serializing_if = "KeptValues::is_empty")]
    dormant: KeptValues,
    /// The last image that the members have run, unless that is the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ran: Option<WorkingImage>,
    spec: Map<String, Value>,
}

impl StoredLastValidSpec {
    fn of(desired: &Desired) -> Option<Self> {
        serde_json::from_str(desired.followed.as_ref()?).ok()
    }

    fn parse(text: &str, cluster: &EtcdCluster, set: &StatefulSet) -> Option<Self> {
        let mut stored: Self = serde_json::from_str(text).ok()?;
        if stored.kept.is_none() {
            // After a rollback, the earlier release has recorded the kept fields as lost.
            let is_omitted = |path: &&String| cluster.spec.omitted.0.contains(&path.as_str());
            stored.kept = Some(stored.lost.iter().filter(is_omitted).cloned().collect());
        }
        // A kept image has run, even if the StatefulSet that recorded that was deleted.
        let was_kept = stored.ran.is_none() && stored.kept_fields().iter().any(|it| it == "image");
        let is_settled =
            cluster.status.as_ref().is_some_and(|it| it.is_up_to_date(stored.generation));
        let image = WorkingImage::from_spec(&stored.spec)
            .filter(|it| was_kept || it.is_run_by(set, is_settled));
        stored.ran = image.or(stored.ran).filter(|it| it.image != DEFAULT_IMAGE);
        Some(stored)
    }

    fn kept_fields(&self) -> &[String] {
        self.kept.as_deref().unwrap_or_default()
    }

    fn dropped_fields(&self) -> impl Iterator<Item = &String> {
        self.lost.iter().filter(|it| !self.kept_fields().contains(it))
    }

    fn kept_values(&self) -> KeptValues {
        let value = |path: &String| Some((path.clone(), find_field(&self.spec, path)?.clone()));
        self.kept_fields().iter().filter_map(value).collect()
    }
}

/// An EtcdCluster with its current spec if that is valid, or else with the last spec that was valid.
pub(crate) struct LastValidSpec<'a> {
    pub(crate) cluster: Cow<'a, EtcdCluster>,
    /// The reason for falling back to the last valid spec. `None` if the current spec is used unchanged.
    why: Option<String>,
    note: Option<String>,
    /// Whether the retention settings in `cluster` are certain to be what the user wants.
    may_prune: bool,
    kept: KeptValues,
}

impl LastValidSpec<'_> {
    pub(super) fn is_kept(&self, path: &str) -> bool {
        self.kept.contains_key(path)
    }

    /// Returns `spec.backup.encryption`, or its dormant value while `spec.backup` is omitted.
    fn backup_encryption(&self) -> Option<Encryption> {
        match &self.cluster.spec.backup {
            Some(options) => options.encryption.clone(),
            None => Encryption::deserialize(self.kept.get("backup.encryption")?).ok(),
        }
    }

    /// Adds to `desired` what the StatefulSet and the PVCs record about the spec, and the reason why the current spec
    /// is not used, if there is one.
    pub(super) fn attach_spec_and_fallback_reason(&self, mut desired: Desired) -> Desired {
        desired.refused = self.why.clone().or(desired.refused);
        desired.followed.clone_from(&self.note);
        let kept = json!(self.kept).to_string();
        desired.claims.annotations.insert(KEPT_VALUES_ANNOTATION.to_owned(), kept);
        desired
    }
}

/// Returns the cluster with its current spec if that is valid, or else with the last valid one. `read_claims` returns the
/// PVCs that the cluster owns or adopts.
///
/// # Errors
/// Fails if the spec is invalid and no earlier valid spec is recorded.
pub(crate) fn resolve_valid_spec<'a>(
    cluster: &'a EtcdCluster,
    set: Option<&StatefulSet>,
    read_claims: impl FnOnce(&ClusterIdentity) -> Vec<PersistentVolumeClaim>,
    policy: &TenantPolicy,
) -> Result<LastValidSpec<'a>, InvalidSpec> {
    let uid = cluster.metadata.uid.as_deref().unwrap_or_default();
    let set = set.filter(|set| is_owned_by(*set, uid));
    let text = set.and_then(|set| set.annotations().get(LAST_VALID_SPEC_ANNOTATION));
    let last = text.zip(set).and_then(|(text, set)| StoredLastValidSpec::parse(text, cluster, set));
    let last_spec = last.as_ref().map(|it| &it.spec);
    let checked = validate_without_template_hash(cluster, DEFAULT_DOMAIN);
    let checked = checked.and_then(|_| check_spec_against_newer_rules(cluster, last_spec));
    let is_valid_by_itself = checked.is_ok();
    let replicas = set.and_then(|it| it.spec.as_ref()?.replicas).unwrap_or_default();
    let running = last.as_ref().filter(|_| cluster.is_bootstrapped() || replicas > 0);
    let identity = cluster_identity(cluster, DEFAULT_DOMAIN).ok().filter(|_| running.is_none());
    let claims = identity.as_ref().map(read_claims).unwrap_or_default();
    let in_effect =
        running.map_or(SettingsInEffect::OnVolumes(&claims), |it| SettingsInEffect::Recorded {
            last_valid_spec: &it.spec,
            kept: it.kept_fields(),
            dormant: &it.dormant,
            working: it.ran.as_ref(),
        });
    let invalid =
        match checked.and_then(|()| complete_spec(cluster, last.as_ref(), &in_effect, policy)) {
            Ok(completed) => return Ok(completed),
            Err(invalid) => invalid,
        };
    let kept = last.iter().flat_map(|it| it.kept_values().into_iter().chain(it.dormant.clone()));
    let kept: KeptValues = kept.collect();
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
        kept,
    })
}

/// Returns a sentence that names the omitted fields whose last values are in effect, if there are any.
pub(crate) fn describe_kept_settings(desired: &Desired) -> Option<String> {
    describe_kept_fields(&StoredLastValidSpec::of(desired)?.kept_values())
}

/// Returns a merge patch that adds the settings which an older CRD dropped from the spec, if there are any.
pub(crate) fn patch_for_dropped_settings(desired: &Desired) -> Option<Value> {
    let stored = StoredLastValidSpec::of(desired)?;
    let is_dropped =
        |key: &str| stored.dropped_fields().any(|it| it.split('.').next() == Some(key));
    let patch: Map<_, _> = stored.spec.clone().into_iter().filter(|it| is_dropped(&it.0)).collect();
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
    /// The encryption of every backup. It outlasts an omitted `spec.backup`, because an EtcdBackup can name its own store.
    pub(crate) encryption: Option<Encryption>,
}

/// Returns the spec to use for backups, and whether expired backups may be deleted.
///
/// Backups use the last valid spec. Expired backups are deleted only if such a spec exists and the current spec has no
/// backup-related error.
pub(crate) fn spec_for_backups<'a>(
    cluster: &'a EtcdCluster,
    set: Option<&StatefulSet>,
    read_claims: impl Fn(&ClusterIdentity) -> Vec<PersistentVolumeClaim>,
    policy: &TenantPolicy,
) -> SpecForBackups<'a> {
    let Ok(followed) = resolve_valid_spec(cluster, set, &read_claims, policy) else {
        let encryption = cluster.spec.backup.as_ref().and_then(|it| it.encryption.clone());
        let claims = cluster_identity(cluster, DEFAULT_DOMAIN).map(|it| read_claims(&it));
        let kept = values_from_volumes(cluster, &claims.unwrap_or_default());
        let mut cluster = without_settings_invalid_for_backups(cluster);
        cluster.spec.encryption_unclear |=
            encryption.is_none() && kept.contains_key("backup.encryption");
        return SpecForBackups { cluster: Cow::Owned(cluster), may_prune: false, encryption };
    };
    let encryption = followed.backup_encryption();
    SpecForBackups { cluster: followed.cluster, may_prune: followed.may_prune, encryption }
}

/// Whether the settings in effect encrypt backups and name no key to decrypt them. `set` is the cluster's StatefulSet.
#[must_use]
pub fn is_decryption_key_missing(cluster: &EtcdCluster, set: Option<&StatefulSet>) -> bool {
    let in_effect = spec_for_backups(cluster, set, |_| Vec::new(), &TenantPolicy::default());
    let options = in_effect.cluster.spec.backup.as_ref();
    options.is_some_and(|it| it.encryption.is_some() && it.identity_secret_ref.is_none())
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

/// Returns `cluster` with the fields that an older CRD pruned, and with values for the omitted ones.
///
/// # Errors
/// Fails if a later edit conflicts with those fields, or if `policy` forbids them.
fn complete_spec<'a>(
    cluster: &'a EtcdCluster,
    last: Option<&StoredLastValidSpec>,
    in_effect: &SettingsInEffect<'_>,
    policy: &TenantPolicy,
) -> Result<LastValidSpec<'a>, InvalidSpec> {
    let mut spec = match json!(cluster.spec) {
        Value::Object(fields) => fields,
        _ => Map::new(),
    };
    let lost = last.map(|it| restore_lost_fields(cluster, it, &mut spec)).unwrap_or_default();
    let is_restored = |path: &str| lost.iter().any(|it| path.starts_with(it.as_str()));
    let (mut kept, dormant) = fill_omitted_fields(cluster, &mut spec, in_effect, is_restored);
    let may_prune = lost.is_empty() || !has_backup_error(&cluster.spec);
    let is_changed = !lost.is_empty() || !kept.is_empty();
    let completed = is_changed.then(|| cluster_with_json_spec(cluster, spec.clone())).flatten();
    let mut cluster = completed.map_or(Cow::Borrowed(cluster), Cow::Owned);
    if let Cow::Owned(completed) = &mut cluster {
        check_completed_spec(completed, &lost, &kept, policy)?;
    }
    let why = (!lost.is_empty()).then(|| pruned_fields_message(&lost));
    let note = StoredLastValidSpec {
        generation: cluster.metadata.generation,
        lost: lost.into_iter().chain(kept.keys().cloned()).collect(),
        kept: Some(kept.keys().cloned().collect()),
        dormant,
        ran: last.and_then(|it| it.ran.clone()),
        spec,
    };
    kept.extend(note.dormant.clone());
    let text = serde_json::to_string(&note).ok();
    Ok(LastValidSpec { why, note: text, cluster, may_prune, kept })
}

/// Copies the fields that an older CRD pruned from `last` to `spec`, and returns their paths.
fn restore_lost_fields(
    cluster: &EtcdCluster,
    last: &StoredLastValidSpec,
    spec: &mut Map<String, Value>,
) -> Vec<String> {
    let was_dropped =
        last.generation == cluster.metadata.generation || was_pruned_by_old_crd(cluster);
    // A cluster without TLS stays so without that field.
    let is_tls_off = last.spec.get("tls").is_some_and(|it| it["mode"] == "Disabled");
    let is_lost = |field: &str| {
        let is_kept =
            last.kept_fields().iter().any(|it| it == field) || field == "tls" && is_tls_off;
        !is_kept
            && !cluster.spec.omitted.is_written(field)
            && (was_dropped || last.lost.iter().any(|it| it == field))
    };
    let mut restored = spec.clone();
    let lost = restore_pruned_fields(&last.spec, &mut restored, is_lost);
    // An earlier build may have saved the same spec in another form, which only looks like a pruned field.
    let is_same = |it: EtcdCluster| it.spec == cluster.spec;
    if lost.is_empty() || cluster_with_json_spec(cluster, restored.clone()).is_some_and(is_same) {
        return Vec::new();
    }
    *spec = restored;
    lost
}

fn check_completed_spec(
    cluster: &mut EtcdCluster,
    lost: &[String],
    kept: &KeptValues,
    policy: &TenantPolicy,
) -> Result<(), InvalidSpec> {
    let with_kept = |error: String| {
        let sentences: Vec<_> = [error].into_iter().chain(describe_kept_fields(kept)).collect();
        InvalidSpec::Fields(SpecError::join_as_sentences(&sentences))
    };
    if describe_kept_fields(kept).is_some()
        && !is_within_spec_limits(&json!(cluster.spec).to_string())
    {
        return Err(with_kept("the spec is too large".to_owned()));
    }
    validate_without_template_hash(cluster, DEFAULT_DOMAIN).map_err(|error| match lost {
        [] => with_kept(error.to_string()),
        _ => explain_conflict(&error, lost),
    })?;
    policy.enforce_on_cluster(cluster);
    match (cluster.spec.refused.as_slice(), lost) {
        ([], _) => Ok(()),
        (errors, []) => Err(with_kept(SpecError::join_as_sentences(errors))),
        (errors, _) => Err(explain_policy_violation(errors, lost)),
    }
}

fn cluster_with_json_spec(cluster: &EtcdCluster, spec: Map<String, Value>) -> Option<EtcdCluster> {
    let spec = serde_json::from_value(Value::Object(spec)).ok()?;
    Some(EtcdCluster { metadata: cluster.metadata.clone(), spec, status: cluster.status.clone() })
}

#[cfg(test)]
mod tests;
