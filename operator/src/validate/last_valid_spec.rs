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
        explain_conflict, pruned_fields_message, restore_pruned_fields, was_pruned_by_old_crd,
    },
    validate_without_template_hash,
};
use crate::{
    api::{
        EtcdCluster, EtcdClusterSpec, Maintenance, PodTemplate, RetentionPolicy, SpecError,
        TenantPolicy,
    },
    cluster::identity::DEFAULT_DOMAIN,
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
        true => {
            ". Until then, backups are suspended, because your edit also asks for backup \
             encryption, and the last valid spec would store backups unencrypted"
        }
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
    windows.chain(suites).chain(others).collect()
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
        policy.enforce_on_cluster(cluster.to_mut());
        validate_without_template_hash(&cluster, DEFAULT_DOMAIN)
            .map_err(|error| explain_conflict(&error, &lost))?;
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
mod tests {
    use super::*;
    use crate::{resources::stateful_set::stateful_set, validate::validate};

    const RECIPIENT: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";

    fn resolve_valid_spec<'a>(
        cluster: &'a EtcdCluster,
        set: Option<&StatefulSet>,
    ) -> Result<LastValidSpec<'a>, InvalidSpec> {
        super::resolve_valid_spec(cluster, set, &TenantPolicy::default())
    }

    fn spec_for_backups<'a>(
        cluster: &'a EtcdCluster,
        set: Option<&StatefulSet>,
    ) -> SpecForBackups<'a> {
        super::spec_for_backups(cluster, set, &TenantPolicy::default())
    }

    fn cluster(generation: i64, spec: Value) -> EtcdCluster {
        let status = json!({"clusterID": "c", "version": "3.6.17", "retentionPolicy": "Retain"});
        serde_json::from_value(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": "demo", "namespace": "n", "uid": "u-1", "generation": generation},
            "spec": spec, "status": status,
        }))
        .expect("a cluster")
    }

    /// Builds the StatefulSet for `cluster`, including its `followed-spec` annotation.
    fn annotated_stateful_set(cluster: &EtcdCluster, before: Option<&StatefulSet>) -> StatefulSet {
        let followed = resolve_valid_spec(cluster, before).expect("a spec");
        let desired = validate(&followed.cluster, DEFAULT_DOMAIN).expect("a spec");
        let desired = followed.attach_spec_and_fallback_reason(desired);
        let set = stateful_set(&desired, 3, &desired.storage_size);
        serde_json::from_value(set).expect("a StatefulSet")
    }

    #[test]
    fn invalid_spec_falls_back_to_the_last_valid_spec() {
        let before = annotated_stateful_set(&cluster(1, json!({"size": 5, "tls": {}})), None);
        for wrong in [
            json!({"size": 11}),
            json!({"size": 5, "version": "3.8.0"}),
            json!({"size": 3, "storage": {"retentionPolicy": "Keep"}}),
            json!({"size": 3, "options": {"snapshotCount": "many"}}),
        ] {
            let wrong = cluster(2, wrong);
            assert!(resolve_valid_spec(&wrong, None).is_err(), "no earlier spec is recorded");
            let followed = resolve_valid_spec(&wrong, Some(&before)).expect("the last valid spec");
            assert_eq!(followed.cluster.spec.size, 5);
            assert!(followed.cluster.spec.tls.is_some());
            let why = followed.why.expect("a reason");
            assert!(why.contains("spec.") && why.contains("last valid spec"), "{why}");
        }
    }

    #[test]
    fn no_period_follows_an_error_that_ends_in_a_question_mark() {
        let before = annotated_stateful_set(&cluster(1, json!({"size": 3})), None);
        let wrong = cluster(2, json!({"replicas": 5}));
        let why = resolve_valid_spec(&wrong, Some(&before)).unwrap().why.unwrap();
        assert!(why.contains("did you mean spec.size? The cluster keeps"), "{why}");
    }

    #[test]
    fn retain_policy_applies_even_if_the_spec_is_invalid() {
        let policy = |policy: &str| json!({"size": 3, "storage": {"retentionPolicy": policy}});
        let before = annotated_stateful_set(&cluster(1, policy("Delete")), None);
        let effective = |spec: Value| {
            let cluster = cluster(2, spec);
            let followed =
                resolve_valid_spec(&cluster, Some(&before)).expect("the last valid spec");
            followed.cluster.spec.storage.retention_policy
        };
        for name in ["Retain", "retain", "Keep"] {
            let mut wrong = policy(name);
            wrong["size"] = json!(11);
            assert_eq!(effective(wrong), RetentionPolicy::Retain, "{name}");
        }
        let mut wrong = policy("Delete");
        wrong["size"] = json!(11);
        assert_eq!(effective(wrong), RetentionPolicy::Delete, "as before");
    }

    #[test]
    fn invalid_backup_settings_neither_prune_nor_move_backups() {
        let backup = |claim: &str, daily: u32| {
            json!({"size": 3, "backup": {
                "store": {"volume": {"claimName": claim}}, "keep": {"daily": daily},
            }})
        };
        let before = annotated_stateful_set(&cluster(1, backup("b", 30)), None);
        let right = cluster(2, backup("b", 60));
        let effective = spec_for_backups(&right, Some(&before));
        assert!(effective.may_prune);
        let wrong = cluster(2, backup("elsewhere", 3650));
        let effective = spec_for_backups(&wrong, Some(&before));
        let options = effective.cluster.spec.backup.as_ref().expect("backups");
        assert_eq!(json!(options.store), json!({"volume": {"claimName": "b"}}));
        assert_eq!((options.keep.daily, effective.may_prune), (30, false));
        assert!(!spec_for_backups(&wrong, None).may_prune);

        let mut elsewhere = backup("b", 60);
        elsewhere["size"] = json!(11);
        let elsewhere = cluster(2, elsewhere);
        assert!(spec_for_backups(&elsewhere, Some(&before)).may_prune);
        assert!(!spec_for_backups(&elsewhere, None).may_prune, "nothing is known");
    }

    #[test]
    fn fields_pruned_by_an_old_crd_are_restored_but_removed_fields_are_not() {
        let had =
            json!({"size": 3, "tls": {}, "backup": {"store": {"volume": {"claimName": "b"}}}});
        let before = annotated_stateful_set(&cluster(1, had), None);
        let has_tls = |cluster: &EtcdCluster, set: &StatefulSet| {
            let followed = resolve_valid_spec(cluster, Some(set)).expect("a spec");
            assert_eq!(followed.why.is_some(), followed.cluster.spec.tls.is_some());
            followed.cluster.spec.tls.is_some() && followed.cluster.spec.backup.is_some()
        };
        assert!(!has_tls(&cluster(2, json!({"size": 3})), &before), "an edit");
        let dropped = cluster(1, json!({"size": 3}));
        assert!(has_tls(&dropped, &before), "pruned without an edit");
        let since = annotated_stateful_set(&dropped, Some(&before));
        assert!(has_tls(&cluster(2, json!({"size": 5})), &since), "scaled since");
        let mut edited = cluster(7, json!({"size": 5}));
        edited.status.as_mut().expect("a status").retention_policy = None;
        assert!(has_tls(&edited, &before), "edited under the old CRD");
        let off = cluster(3, json!({"size": 3, "tls": {"mode": "Disabled"}}));
        let off = resolve_valid_spec(&off, Some(&since)).expect("a spec").cluster;
        let tls = off.spec.tls.as_ref().map(|tls| tls.mode);
        assert_eq!(tls, Some(crate::api::TlsMode::Disabled));
    }

    #[test]
    fn backups_stay_encrypted_if_an_old_crd_prunes_only_the_newer_backup_fields() {
        let store = json!({"s3": {"bucket": "b", "credentialsSecretRef": {"name": "c"}}});
        let mut with_kms = store.clone();
        with_kms["s3"]["serverSideEncryption"] = json!("aws:kms");
        with_kms["s3"]["kmsKeyId"] = json!("alias/etcd");
        let had = json!({"size": 3, "backup": {
            "store": with_kms, "continuous": {}, "encryption": {"recipients": [RECIPIENT]},
            "identitySecretRef": {"name": "keys"}, "schedule": "0 * * * *",
        }});
        let had = cluster(1, had);
        let before = annotated_stateful_set(&had, None);
        let without = |generation| {
            cluster(
                generation,
                json!({"size": 3, "backup": {"store": store, "schedule": "0 * * * *"}}),
            )
        };
        let backup = |cluster: &EtcdCluster, set: &StatefulSet| {
            json!(spec_for_backups(cluster, Some(set)).cluster.spec.backup)
        };
        assert_eq!(backup(&without(1), &before), json!(had.spec.backup), "pruned without an edit");
        let since = annotated_stateful_set(&without(1), Some(&before));
        assert_eq!(backup(&without(2), &since), json!(had.spec.backup), "edited since");
        assert_eq!(
            backup(&without(2), &before),
            json!(without(2).spec.backup),
            "removed by the user"
        );
        assert_eq!(
            backup(&cluster(2, json!({"size": 3})), &since),
            Value::Null,
            "backups turned off"
        );
        let no_schedule = cluster(2, json!({"size": 3, "backup": {"store": store}}));
        assert_eq!(backup(&no_schedule, &since), json!(had.spec.backup), "a conflicting edit");
        assert!(spec_for_backups(&without(2), Some(&since)).may_prune);
        assert!(!spec_for_backups(&no_schedule, Some(&since)).may_prune);
        let why = resolve_valid_spec(&no_schedule, Some(&since)).expect("a spec").why;
        assert!(why.is_some_and(|it| it.contains("An older CRD dropped spec.")));
        let mut with_aes = without(2);
        let s3 = with_aes.spec.backup.as_mut().and_then(|it| it.store.s3.as_mut()).expect("S3");
        s3.server_side_encryption = serde_json::from_value(json!("AES256")).expect("a mode");
        assert_eq!(backup(&with_aes, &since)["store"]["s3"]["kmsKeyId"], Value::Null);
        let mut with_key = without(2);
        let s3 = with_key.spec.backup.as_mut().and_then(|it| it.store.s3.as_mut()).expect("S3");
        s3.kms_key_id = Some("alias/other".to_owned());
        assert_eq!(backup(&with_key, &since)["store"]["s3"]["serverSideEncryption"], Value::Null);
        let why = resolve_valid_spec(&without(1), Some(&before)).expect("a spec").why;
        assert!(why.is_some_and(|it| it.contains("dropped spec.backup.encryption")));
    }

    #[test]
    fn valid_decryption_keys_apply_even_if_another_field_is_invalid() {
        let before = annotated_stateful_set(&with_claim(1, "b"), None);
        for (secret, applies) in [("keys", true), ("../keys", false)] {
            let store = json!({"volume": {"claimName": "b"}});
            let backup = json!({"store": store, "identitySecretRef": {"name": secret}});
            let wrong = cluster(2, json!({"size": 11, "backup": backup}));
            let effective = resolve_valid_spec(&wrong, Some(&before)).expect("a spec").cluster;
            let keys =
                effective.spec.backup.as_ref().and_then(|it| it.identity_secret_ref.as_ref());
            assert_eq!(keys.map(|it| it.name.as_str()), applies.then_some(secret));
        }
    }

    fn with_claim(generation: i64, claim: &str) -> EtcdCluster {
        cluster(generation, json!({"backup": {"store": {"volume": {"claimName": claim}}}}))
    }

    #[test]
    fn an_invalid_reference_is_rejected_unless_the_cluster_already_runs_with_it() {
        let wrong = with_claim(2, "../b");
        let before = annotated_stateful_set(&with_claim(1, "b"), None);
        let why = resolve_valid_spec(&wrong, Some(&before)).unwrap().why.unwrap();
        assert!(why.contains("spec.backup.store.volume.claimName"), "{why}");
        assert!(!spec_for_backups(&wrong, Some(&before)).may_prune);

        let upgraded = annotated_stateful_set(&wrong, None);
        assert_eq!(resolve_valid_spec(&wrong, Some(&upgraded)).unwrap().why, None);
        assert!(resolve_valid_spec(&with_claim(3, "../c"), Some(&upgraded)).unwrap().why.is_some());
    }

    #[test]
    fn errors_of_newer_rules_are_bounded() {
        let labels: Value = (0..65).map(|at| (format!("a{at}"), "b")).collect();
        let secrets = vec![json!({"name": "?"}); 1000];
        let template = json!({"imagePullSecrets": secrets, "metadata": {"labels": labels}});
        let mut new = cluster(1, json!({"podTemplate": template}));
        new.status = None;
        let message = check_spec_against_newer_rules(&new, None).unwrap_err().to_string();
        assert!(message.len() < 2000, "{message}");
        assert!(message.ends_with("996 more errors are not shown"), "{message}");
    }

    #[test]
    fn backups_continue_without_pruning_if_the_spec_is_over_the_limit() {
        let valid = with_claim(1, "b");
        let before = annotated_stateful_set(&valid, None);
        let measured =
            json!({"bytes": 1_000_000, "depth": 3, "values": 3, "mentions_encryption": false});
        let large = cluster(2, json!({"etcd.etcd.io/over-limit": measured}));
        let effective = spec_for_backups(&large, Some(&before));
        assert_eq!(effective.cluster.spec, valid.spec);
        assert!(!effective.may_prune);
    }

    #[test]
    fn backup_pods_never_use_what_restricted_mode_rejects() {
        let store = json!({"s3": {"bucket": "b", "serviceAccountName": "admin"}});
        let template = json!({"securityContext": {"runAsUser": 0}});
        let mut rejected = cluster(2, json!({"podTemplate": template, "backup": {"store": store}}));
        TenantPolicy { restricted: true, ..TenantPolicy::default() }
            .enforce_on_cluster(&mut rejected);

        let valid = with_claim(1, "b");
        let before = annotated_stateful_set(&valid, None);
        assert_eq!(spec_for_backups(&rejected, Some(&before)).cluster.spec, valid.spec);
        let without_history = spec_for_backups(&rejected, None).cluster;
        assert_eq!(without_history.spec.pod_template, PodTemplate::default());
        assert!(without_history.spec.refused.iter().any(SpecError::affects_backups));
    }

    #[test]
    fn nested_fields_pruned_by_an_old_crd_are_restored() {
        let s3 = json!({"bucket": "b", "credentialsSecretRef": {"name": "c"}});
        let old = json!({"tls": {}, "networkPolicy": {}, "backup": {"store": {"s3": s3}}});
        for (path, value) in [
            ("backup.compression", json!("Zstd")),
            ("backup.store.s3.checksums", json!(false)),
            ("networkPolicy.clientsFrom", json!([{"podSelector": {}}])),
            ("options.compactHashCheck", json!(false)),
            ("options.flags", json!({"max-wals": "10"})),
            ("podTemplate.securityContext", json!({"runAsUser": 1234})),
            ("podTemplate.spec", json!({"hostNetwork": true})),
            ("storage.metadata", json!({"labels": {"team": "shop"}})),
            ("tls.issuerRef", json!({"name": "issuer"})),
            ("tls.trustIssuerForClients", json!(false)),
        ] {
            let mut had = old.clone();
            *path.split('.').fold(&mut had, |parent, name| &mut parent[name]) = value;
            let had = cluster(1, had);
            let set = annotated_stateful_set(&had, None);
            let (pruned, edited) = (cluster(1, old.clone()), cluster(2, old.clone()));
            assert_eq!(spec_for_backups(&pruned, Some(&set)).cluster.spec, had.spec, "{path}");
            assert_eq!(spec_for_backups(&edited, Some(&set)).cluster.spec, edited.spec, "{path}");
        }
    }

    #[test]
    fn restricted_mode_also_applies_to_restored_fields() {
        let privileged = cluster(1, json!({"podTemplate": {"spec": {"hostNetwork": true}}}));
        let before = annotated_stateful_set(&privileged, None);
        let pruned = annotated_stateful_set(&cluster(1, json!({})), Some(&before));
        let edited = cluster(2, json!({"image": "example.org/other"}));
        let policy = TenantPolicy { restricted: true, ..TenantPolicy::default() };
        let used = super::resolve_valid_spec(&edited, Some(&pruned), &policy).expect("a spec");
        assert_eq!(used.cluster.spec, privileged.spec);
    }

    #[test]
    fn a_spec_that_an_earlier_build_saved_without_normalizing_has_lost_nothing() {
        let spec = json!({"podTemplate": {"spec": {"nodeSelector": {"disk": "ssd"}}}});
        let cluster = cluster(1, spec.clone());
        let mut set = annotated_stateful_set(&cluster, None);
        let saved = json!({"generation": 1, "spec": spec}).to_string();
        set.annotations_mut().insert(LAST_VALID_SPEC_ANNOTATION.to_owned(), saved);
        assert_eq!(resolve_valid_spec(&cluster, Some(&set)).expect("a spec").why, None);
    }
}
