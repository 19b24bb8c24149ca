//! Tests of the fallback to the last valid spec, and of restoring pruned fields.

use super::*;
use crate::{
    api::version::DEFAULT_VERSION, resources::stateful_set::stateful_set, validate::validate,
};

const RECIPIENT: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";

fn resolve_valid_spec<'a>(
    cluster: &'a EtcdCluster,
    set: Option<&StatefulSet>,
) -> Result<LastValidSpec<'a>, InvalidSpec> {
    super::resolve_valid_spec(cluster, set, |_| Vec::new(), &TenantPolicy::default())
}

fn spec_for_backups<'a>(cluster: &'a EtcdCluster, set: Option<&StatefulSet>) -> SpecForBackups<'a> {
    super::spec_for_backups(cluster, set, |_| Vec::new(), &TenantPolicy::default())
}

fn cluster(generation: i64, spec: Value) -> EtcdCluster {
    let status = json!({"clusterID": "c", "version": DEFAULT_VERSION, "retentionPolicy": "Retain"});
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
        let followed = resolve_valid_spec(&cluster, Some(&before)).expect("the last valid spec");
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
    let had = json!({"size": 3, "tls": {}, "backup": {"store": {"volume": {"claimName": "b"}}}});
    let before = annotated_stateful_set(&cluster(1, had), None);
    let has_tls = |cluster: &EtcdCluster, set: &StatefulSet| {
        let followed = resolve_valid_spec(cluster, Some(set)).expect("a spec");
        assert_eq!(followed.why.is_some(), followed.cluster.spec.backup.is_some());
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
        cluster(generation, json!({"size": 3, "backup": {"store": store, "schedule": "0 * * * *"}}))
    };
    let backup = |cluster: &EtcdCluster, set: &StatefulSet| {
        json!(spec_for_backups(cluster, Some(set)).cluster.spec.backup)
    };
    assert_eq!(backup(&without(1), &before), json!(had.spec.backup), "pruned without an edit");
    let since = annotated_stateful_set(&without(1), Some(&before));
    assert_eq!(backup(&without(2), &since), json!(had.spec.backup), "edited since");
    let mut removed = json!(without(2).spec.backup);
    removed["encryption"] = json!({"recipients": [RECIPIENT]});
    removed["store"] = json!(had.spec.backup)["store"].clone();
    assert_eq!(backup(&without(2), &before), removed, "removed by the user");
    assert_eq!(backup(&cluster(2, json!({"size": 3})), &since), Value::Null, "backups turned off");
    let no_schedule = cluster(2, json!({"size": 3, "backup": {"store": store}}));
    assert_eq!(backup(&no_schedule, &since), json!(had.spec.backup), "a conflicting edit");
    assert!(spec_for_backups(&without(2), Some(&since)).may_prune);
    assert!(!spec_for_backups(&no_schedule, Some(&since)).may_prune);
    let why = resolve_valid_spec(&no_schedule, Some(&since)).expect("a spec").why;
    assert!(why.is_some_and(|it| it.contains("which an older CRD dropped")));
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
        let keys = effective.spec.backup.as_ref().and_then(|it| it.identity_secret_ref.as_ref());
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
    TenantPolicy { restricted: true, ..TenantPolicy::default() }.enforce_on_cluster(&mut rejected);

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
        ("backup.resources", json!({"requests": {"cpu": "1"}})),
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
        let expected = if ["networkPolicy.clientsFrom", "tls.issuerRef"].contains(&path) {
            &had
        } else {
            &edited
        };
        assert_eq!(spec_for_backups(&edited, Some(&set)).cluster.spec, expected.spec, "{path}");
    }
}

#[test]
fn restricted_mode_also_applies_to_restored_fields() {
    let privileged = cluster(1, json!({"podTemplate": {"spec": {"hostNetwork": true}}}));
    let before = annotated_stateful_set(&privileged, None);
    let pruned = annotated_stateful_set(&cluster(1, json!({})), Some(&before));
    let edited = cluster(2, json!({"image": "example.org/other"}));
    let policy = TenantPolicy { restricted: true, ..TenantPolicy::default() };
    let used =
        super::resolve_valid_spec(&edited, Some(&pruned), |_| Vec::new(), &policy).expect("a spec");
    assert_eq!(used.cluster.spec, privileged.spec);
    let why = used.why.expect("a rejection");
    assert!(why.contains("add spec.podTemplate.spec back"), "{why}");
    assert!(why.contains("back with allowed values"), "{why}");
    let allowed = cluster(3, json!({"podTemplate": {"spec": {"hostNetwork": false}}}));
    assert_eq!(
        super::resolve_valid_spec(&allowed, Some(&pruned), |_| Vec::new(), &policy)
            .expect("a spec")
            .why,
        None
    );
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

#[test]
fn two_values_for_one_flag_are_rejected_unless_the_cluster_already_runs_with_them() {
    let before = annotated_stateful_set(&cluster(1, json!({})), None);
    let why = |cluster: &EtcdCluster, set: &StatefulSet| {
        resolve_valid_spec(cluster, Some(set)).expect("a spec").why
    };
    for (one, other) in [
        ("--max-wals", "max-wals"),
        ("compaction-batch-limit", "experimental-compaction-batch-limit"),
        ("experimental-snapshot-catch-up-entries", "snapshot-catchup-entries"),
    ] {
        let with =
            |value: &str| cluster(2, json!({"options": {"flags": {one: "6", other: value}}}));
        assert_eq!(why(&with("6"), &before), None, "{one}");
        let error = why(&with("7"), &before).expect(one);
        assert!(error.contains(&format!("{one} to \"6\" and {other} to \"7\"")), "{error}");

        let upgraded = annotated_stateful_set(&with("7"), None);
        assert_eq!(why(&with("7"), &upgraded), None, "{one}");
        assert!(why(&with("8"), &upgraded).is_some(), "{one}");
    }
}

#[test]
fn only_a_drill_may_start_with_two_values_for_one_flag() {
    let mut new = cluster(1, json!({"options": {"flags": {"--max-wals": "6", "max-wals": "7"}}}));
    new.status = None;
    assert!(check_spec_against_newer_rules(&new, None).is_err());
    new.annotations_mut().insert("etcd.etcd.io/drill".to_owned(), "backup".to_owned());
    assert_eq!(check_spec_against_newer_rules(&new, None), Ok(()));
}

/// Returns the spec in effect after `before` was edited to `after`, and again after the StatefulSet has recorded that.
fn spec_after_edit(before: Value, after: &Value) -> Value {
    let set = annotated_stateful_set(&cluster(1, before), None);
    let edited = cluster(2, after.clone());
    let first = resolve_valid_spec(&edited, Some(&set)).expect("a spec");
    let set = annotated_stateful_set(&edited, Some(&set));
    let again = resolve_valid_spec(&edited, Some(&set)).expect("a spec");
    assert_eq!((&first.why, &again.why), (&None, &None));
    assert_eq!(first.cluster.spec, again.cluster.spec);
    json!(again.cluster.spec)
}

fn spec_with_harmful_defaults() -> Value {
    json!({
        "tls": {"dnsNames": ["etcd.example.org"]},
        "networkPolicy": {"clientsFrom": [{"podSelector": {}}]},
        "storage": {"size": "8Gi", "storageClassName": "encrypted"},
        "options": {"autoCompactionMode": "revision", "autoCompactionRetention": "900000"},
        "clientService": {"spec": {"type": "LoadBalancer", "loadBalancerSourceRanges": ["192.0.2.0/24"]}},
        "backup": {
            "store": {"volume": {"claimName": "b"}}, "schedule": "0 * * * *", "keep": {"daily": 90},
            "continuous": {"keep": "30d"}, "encryption": {"recipients": [RECIPIENT]},
        },
    })
}

#[test]
fn an_omitted_field_keeps_its_value_if_the_default_could_do_harm() {
    let before = spec_with_harmful_defaults();
    let store = &before["backup"]["store"];
    let after = json!({
        "clientService": {"spec": {"type": "LoadBalancer"}},
        "backup": {"store": store, "schedule": "0 * * * *", "continuous": {}},
    });
    assert_eq!(spec_after_edit(before.clone(), &after), json!(cluster(1, before).spec));
}

#[test]
fn false_and_new_values_replace_the_kept_ones() {
    let before = spec_with_harmful_defaults();
    let after = json!({
        "tls": false, "networkPolicy": false, "options": {"autoCompactionMode": "periodic"},
        "backup": {"store": before["backup"]["store"], "encryption": false},
    });
    let spec = spec_after_edit(before, &after);
    assert_eq!(spec["tls"]["mode"], "Disabled");
    for path in ["/networkPolicy", "/backup/encryption", "/options/autoCompactionRetention"] {
        assert_eq!(spec.pointer(path), None, "{path}");
    }
}

#[test]
fn only_a_cluster_without_data_gets_tls_by_default() {
    let has_tls = |cluster: &EtcdCluster, member: Option<&str>| {
        let claim = json!({"metadata": {"annotations": {"etcd.etcd.io/member": member}}});
        let claims = member.map(|_| serde_json::from_value(claim).expect("a PVC"));
        let read = |_: &_| claims.into_iter().collect();
        let valid = super::resolve_valid_spec(cluster, None, read, &TenantPolicy::default());
        valid.expect("a spec").cluster.spec.tls.is_some()
    };
    let running = cluster(1, json!({}));
    let new = EtcdCluster { status: None, ..running.clone() };
    assert!(has_tls(&new, None) && has_tls(&new, Some("c/1/u/3.6.17/tls")));
    assert!(!has_tls(&running, None) && !has_tls(&new, Some("c/1/u/3.6.17")));
    assert_eq!(spec_after_edit(json!({}), &json!({"size": 5})).get("tls"), None);
}

#[test]
fn an_invalid_spec_without_a_stateful_set_suspends_backups_whose_encryption_it_omits() {
    let invalid = cluster(2, json!({"size": 11}));
    let is_suspended = |kept: Value| {
        let claim =
            json!({"metadata": {"annotations": {KEPT_VALUES_ANNOTATION: kept.to_string()}}});
        let read = |_: &_| vec![serde_json::from_value(claim.clone()).expect("a PVC")];
        let in_effect = super::spec_for_backups(&invalid, None, read, &TenantPolicy::default());
        in_effect.cluster.spec.encryption_unclear
    };
    assert!(is_suspended(json!({"backup.encryption": {"recipients": [RECIPIENT]}})));
    assert!(!is_suspended(json!({})));
}

/// An earlier release restores the fields that the record lists as `lost`, whatever the generation.
#[test]
fn the_record_keeps_an_earlier_release_from_turning_tls_off() {
    let set = annotated_stateful_set(&EtcdCluster { status: None, ..cluster(1, json!({})) }, None);
    let record: Value =
        serde_json::from_str(&set.annotations()[LAST_VALID_SPEC_ANNOTATION]).unwrap();
    assert!(record["lost"].as_array().unwrap().contains(&json!("tls")), "{record}");
    assert_eq!(record["spec"]["tls"]["mode"], "Required");
}

#[test]
fn kept_fields_do_not_count_as_pruned_after_a_rollback() {
    let omitting = cluster(2, json!({}));
    let spec = cluster(1, json!({"tls": {}, "networkPolicy": {}})).spec;
    let of_earlier_release =
        json!({"generation": 2, "lost": ["tls", "networkPolicy"], "spec": spec});
    let mut set = annotated_stateful_set(&omitting, None);
    set.annotations_mut()
        .insert(LAST_VALID_SPEC_ANNOTATION.to_owned(), of_earlier_release.to_string());
    let rewritten = annotated_stateful_set(&omitting, Some(&set));
    for set in [&set, &rewritten] {
        let valid = resolve_valid_spec(&omitting, Some(set)).expect("a spec");
        assert_eq!((&valid.why, &valid.cluster.spec), (&None, &spec));
    }
}

/// Returns the spec in effect after the operator has recorded each of `specs` in turn.
fn spec_after_edits(specs: &[&Value]) -> Value {
    let mut set = None;
    let mut in_effect = Value::Null;
    for (generation, spec) in (1..).zip(specs) {
        let edited = cluster(generation, Value::clone(spec));
        set = Some(annotated_stateful_set(&edited, set.as_ref()));
        let valid = resolve_valid_spec(&edited, set.as_ref()).expect("a spec");
        assert_eq!(valid.why, None, "{spec}");
        in_effect = json!(valid.cluster.spec);
    }
    in_effect
}

fn with_bucket(bucket: &str, mode: Option<&str>, key: Option<&str>) -> Value {
    json!({"backup": {"store": {"s3": {
        "bucket": bucket, "credentialsSecretRef": {"name": "c"},
        "serverSideEncryption": mode, "kmsKeyId": key,
    }}}})
}

#[test]
fn backup_settings_return_with_an_omitted_backup_but_not_after_false() {
    let (plain, omitted) = (with_bucket("b", None, None), json!({}));
    let mut before = with_bucket("b", Some("aws:kms"), Some("alias/etcd"));
    before["backup"]["encryption"] = json!({"recipients": [RECIPIENT]});
    before["backup"]["keep"] = json!({"daily": 90});
    assert_eq!(spec_after_edits(&[&before, &omitted]).get("backup"), None);
    assert_eq!(
        spec_after_edits(&[&before, &omitted, &omitted, &plain]),
        spec_after_edits(&[&before])
    );
    let off = json!({"backup": false});
    assert_eq!(spec_after_edits(&[&before, &omitted, &off, &plain]), spec_after_edits(&[&plain]));
}

#[test]
fn s3_encryption_stays_unless_it_is_replaced_or_the_bucket_changes() {
    let (dsse, key) = (Some("aws:kms:dsse"), Some("alias/etcd"));
    let before = with_bucket("b", dsse, key);
    for after in [(None, None), (dsse, None), (None, key)] {
        let after = with_bucket("b", after.0, after.1);
        assert_eq!(spec_after_edits(&[&before, &after]), spec_after_edits(&[&before]));
    }
    for after in [with_bucket("b", Some("AES256"), None), with_bucket("other", None, None)] {
        assert_eq!(spec_after_edits(&[&before, &after]), spec_after_edits(&[&after]));
    }
}

#[test]
fn the_tls_settings_that_clients_depend_on_stay_until_they_are_replaced() {
    let before = json!({"tls": {
        "mode": "Preferred", "clientCertificates": false, "dnsNames": ["etcd.example.org"],
        "issuerRef": {"name": "issuer"},
    }});
    let bare = json!({"tls": {}});
    assert_eq!(spec_after_edits(&[&before, &bare]), spec_after_edits(&[&before]));
    let reset = json!({"tls": {
        "mode": "Required", "clientCertificates": true, "dnsNames": [], "issuerRef": false,
    }});
    for between in [reset, json!({"tls": false})] {
        assert_eq!(spec_after_edits(&[&before, &between, &bare]), spec_after_edits(&[&bare]));
    }
    let own = spec_after_edits(&[&before, &json!({"tls": {"secretRef": "own"}}), &bare]);
    assert_eq!(own["tls"].get("issuerRef"), None);
    assert_eq!(own["tls"]["secretRef"]["name"], "own");
}

#[test]
fn an_omitted_replacement_delay_never_gets_shorter() {
    for (delay, is_kept) in [("Never", true), ("2h", true), ("2m", false)] {
        let spec = spec_after_edits(&[&json!({"replaceMemberAfter": delay}), &json!({})]);
        assert_eq!(spec["replaceMemberAfter"].as_str(), is_kept.then_some(delay));
    }
}

#[test]
fn an_omitted_image_keeps_its_digest_only_with_its_version() {
    let pinned = "example.org/etcd@sha256:00";
    let before = cluster(1, json!({"image": pinned, "version": DEFAULT_VERSION}));
    let mut set = annotated_stateful_set(&before, None);
    let image = |set: &StatefulSet, spec| {
        let edited = cluster(2, spec);
        resolve_valid_spec(&edited, Some(set)).expect("a spec").cluster.spec.image.clone()
    };
    assert_eq!(image(&set, json!({})), DEFAULT_IMAGE, "no member has run it");
    let status = json!({"replicas": 3, "updatedReplicas": 3, "readyReplicas": 2});
    set.status = serde_json::from_value(status).expect("a status");
    assert_eq!(image(&set, json!({})), pinned);
    assert_eq!(image(&set, json!({"version": "3.7.5"})), "example.org/etcd");
}

#[test]
fn kept_encryption_needs_a_decryption_key() {
    let store = json!({"volume": {"claimName": "b"}});
    let backup = json!({"store": store, "encryption": {"recipients": [RECIPIENT]}});
    let encrypted = cluster(1, json!({"backup": backup}));
    let set = annotated_stateful_set(&encrypted, None);
    assert!(is_decryption_key_missing(&encrypted, None));
    assert!(is_decryption_key_missing(&with_claim(2, "b"), Some(&set)));
    assert!(!is_decryption_key_missing(&with_claim(2, "b"), None));
}
