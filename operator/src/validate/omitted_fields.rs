//! Gives values to the spec fields that are omitted, and whose default could harm a running cluster.
//!
//! A new cluster gets TLS. An existing one, or one that adopts volumes, keeps what is in effect. The source is the last
//! valid spec. While the StatefulSet that records it is missing, the PVCs and the status stand in.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use serde_json::{Map, Value, json};

use super::working_image::WorkingImage;
use crate::{
    api::{
        DEFAULT_IMAGE, DEFAULT_REPLACE_MEMBER_AFTER, EtcdCluster, TlsMode, TlsOptions,
        default_size, parse_replace_member_after, version::EtcdVersion,
    },
    k8s::spec_filter::is_within_spec_limits,
    resources::member_annotation::{PVC_MEMBER_IDENTITY_ANNOTATION, PvcMemberAnnotation},
};

/// The PVC annotation with the [`KeptValues`], in JSON.
pub(super) const KEPT_VALUES_ANNOTATION: &str = "etcd.etcd.io/kept-settings";

const COMPACTION_MODE: &str = "options.autoCompactionMode";
const COMPACTION_RETENTION: &str = "options.autoCompactionRetention";
const S3_BUCKET: &str = "backup.store.s3.bucket";
const S3_ENCRYPTION: &str = "backup.store.s3.serverSideEncryption";
const S3_KMS_KEY: &str = "backup.store.s3.kmsKeyId";

/// The values of omitted fields, by dotted path. Has no entry where the parser's default is right.
pub(super) type KeptValues = BTreeMap<String, Value>;

/// What an existing cluster runs with.
pub(super) enum SettingsInEffect<'a> {
    Recorded {
        last_valid_spec: &'a Map<String, Value>,
        /// The fields that were already omitted from it.
        kept: &'a [String],
        dormant: &'a KeptValues,
        /// The last image that has run.
        working: Option<&'a WorkingImage>,
    },
    /// The cluster's own PVCs, or those that it adopts.
    OnVolumes(&'a [PersistentVolumeClaim]),
}

/// Adds the values in effect to `spec`, the JSON form of the spec of `cluster`. Returns them, and the dormant values:
/// the backup settings that apply again once `spec.backup` is back.
pub(super) fn fill_omitted_fields(
    cluster: &EtcdCluster,
    spec: &mut Map<String, Value>,
    in_effect: &SettingsInEffect<'_>,
    is_filled: impl Fn(&str) -> bool,
) -> (KeptValues, KeptValues) {
    let omitted = &cluster.spec.omitted.0;
    let mut values = match in_effect {
        SettingsInEffect::Recorded { last_valid_spec, kept, dormant, working } => {
            let mut values = KeptValues::clone(dormant);
            values.extend(values_from_last_spec(cluster, last_valid_spec, kept));
            let kept_version = values.get("version").filter(|_| omitted.contains(&"version"));
            let version = kept_version.cloned().unwrap_or_else(|| json!(cluster.spec.version));
            let image = working.map_or(DEFAULT_IMAGE, |it| it.for_version(&version));
            values.insert("image".to_owned(), json!(image));
            values
        }
        SettingsInEffect::OnVolumes(claims) => values_from_volumes(cluster, claims),
    };
    // The retention counts in the unit of its mode, so one is not kept beside a new value of the other.
    let has_new_mode = !omitted.contains(&COMPACTION_MODE)
        && find_field(spec, COMPACTION_MODE) != values.get(COMPACTION_MODE);
    if has_new_mode || !omitted.contains(&COMPACTION_RETENTION) {
        values.retain(|path, _| ![COMPACTION_MODE, COMPACTION_RETENTION].contains(&path.as_str()));
    }
    // Kubernetes rejects source ranges on any other Service.
    if find_field(spec, "clientService.spec.type").is_none_or(|it| it != "LoadBalancer") {
        values.remove("clientService.spec.loadBalancerSourceRanges");
    }
    forget_replaced_tls_settings(cluster, &mut values);
    // A short delay or a small size protects nothing, and removing it must undo a wrong edit.
    values.retain(|path, value| match path.as_str() {
        "replaceMemberAfter" => is_longer_than_default(value),
        "size" => value.as_u64() > Some(default_size().into()),
        _ => true,
    });
    let mut dormant = KeptValues::new();
    if spec.contains_key("backup") {
        forget_replaced_s3_encryption(spec, &mut values);
    } else if omitted.contains(&"backup.encryption") {
        // With `backup: false`, no field of it counts as omitted.
        dormant.clone_from(&values);
        dormant.retain(|path, _| path.starts_with("backup."));
    }
    let mut kept = KeptValues::new();
    for path in omitted.iter().filter(|it| !is_filled(it)) {
        let Some(value) = values.remove(*path) else { continue };
        // The next release may have another default version.
        let is_needed = *path == "version" || find_field(spec, path) != Some(&value);
        if is_needed && insert_if_parent_exists(spec, path, &value) {
            kept.insert((*path).to_owned(), value);
        }
    }
    (kept, dormant)
}

/// Removes the fields of `tls` that no client depends on because TLS is or was off, and a replaced certificate source.
fn forget_replaced_tls_settings(cluster: &EtcdCluster, values: &mut KeptValues) {
    let tls = cluster.spec.tls.as_ref();
    let is_off = tls.is_some_and(|it| it.mode == TlsMode::Disabled)
        || values.get("tls.mode").is_some_and(|it| it == "Disabled");
    let has_source = tls.is_some_and(|it| it.issuer_ref.is_some() || it.secret_ref.is_some());
    values.retain(|path, _| match path.as_str() {
        "tls.mode" | "tls.clientCertificates" | "tls.dnsNames" => !is_off,
        "tls.issuerRef" | "tls.secretRef" => !is_off && !has_source,
        _ => true,
    });
}

fn is_longer_than_default(replace_member_after: &Value) -> bool {
    let delay = replace_member_after.as_str().and_then(|it| parse_replace_member_after(it).ok());
    delay.is_some_and(|delay| delay.is_none_or(|it| it > DEFAULT_REPLACE_MEMBER_AFTER))
}

/// Removes the S3 encryption settings that belong to another bucket, or that conflict with those in `spec`.
fn forget_replaced_s3_encryption(spec: &Map<String, Value>, values: &mut KeptValues) {
    let is_other_bucket =
        values.get(S3_BUCKET).is_some_and(|it| find_field(spec, S3_BUCKET) != Some(it));
    let (mode, has_key) = (find_field(spec, S3_ENCRYPTION), find_field(spec, S3_KMS_KEY).is_some());
    // A key implies `aws:kms`, which is weaker only than the dual-layer mode.
    let is_dual_layer = values.get(S3_ENCRYPTION).is_some_and(|it| it == "aws:kms:dsse");
    if is_other_bucket || mode.is_some() || has_key && !is_dual_layer {
        values.remove(S3_ENCRYPTION);
    }
    if is_other_bucket || has_key || mode.is_some_and(|it| it == "AES256") {
        values.remove(S3_KMS_KEY);
    }
}

fn values_from_last_spec(
    cluster: &EtcdCluster,
    last: &Map<String, Value>,
    kept: &[String],
) -> KeptValues {
    let paths =
        cluster.spec.omitted.0.iter().copied().chain([COMPACTION_MODE, S3_BUCKET, "tls.mode"]);
    let mut values: KeptValues =
        paths.filter_map(|path| Some((path.to_owned(), find_field(last, path)?.clone()))).collect();
    // A value that the user has just removed may never have taken effect.
    let is_just_removed = |path: &str| kept.iter().all(|it| it != path);
    if let Some(running) = running_version(cluster).filter(|_| is_just_removed("version")) {
        values.insert("version".to_owned(), running);
    }
    let reported = cluster.status.as_ref().and_then(|it| it.volume_size.as_ref());
    if let Some((size, reported)) = values.get_mut("storage.size").zip(reported)
        && is_just_removed("storage.size")
        && *size != json!(cluster.spec.storage.size)
    {
        *size = json!(reported);
    }
    values
}

pub(super) fn values_from_volumes(
    cluster: &EtcdCluster,
    claims: &[PersistentVolumeClaim],
) -> KeptValues {
    let annotation = |key| claims.iter().filter_map(move |it| it.annotations().get(key));
    let data: Vec<PvcMemberAnnotation> =
        annotation(PVC_MEMBER_IDENTITY_ANNOTATION).filter_map(|it| it.parse().ok()).collect();
    let status = cluster.status.as_ref().filter(|_| cluster.is_bootstrapped());
    let is_new = status.is_none() && data.is_empty();
    let kept = annotation(KEPT_VALUES_ANNOTATION)
        .filter(|it| is_within_spec_limits(it))
        .find_map(|it| serde_json::from_str(it).ok());
    let mut values: KeptValues = kept.filter(|_| !is_new).unwrap_or_default();
    let has_tls = status.map_or_else(|| data.iter().any(|it| it.over_tls), |it| it.tls.is_some());
    if is_new || has_tls {
        values.entry("tls".to_owned()).or_insert_with(|| json!(TlsOptions::default()));
    }
    let on_volumes = || data.iter().filter_map(|it| supported_version(&it.version)).max();
    let version = running_version(cluster).or_else(|| Some(json!(on_volumes()?.to_string())));
    values.insert("version".to_owned(), version.unwrap_or_else(|| json!(cluster.spec.version)));
    values
}

fn running_version(cluster: &EtcdCluster) -> Option<Value> {
    let version = supported_version(cluster.status.as_ref()?.version.as_ref()?)?;
    Some(json!(version.to_string()))
}

fn supported_version(text: &str) -> Option<EtcdVersion> {
    text.parse::<EtcdVersion>().ok().filter(|it| it.is_supported())
}

pub(super) fn find_field<'a>(spec: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let mut names = path.split('.');
    let top = spec.get(names.next()?)?;
    names.try_fold(top, |value, name| value.get(name)).filter(|it| !it.is_null())
}

fn insert_if_parent_exists(spec: &mut Map<String, Value>, path: &str, value: &Value) -> bool {
    let Some((parent, rest)) = path.split_once('.') else {
        spec.insert(path.to_owned(), value.clone());
        return true;
    };
    let parent = spec.get_mut(parent).and_then(Value::as_object_mut);
    parent.is_some_and(|it| insert_if_parent_exists(it, rest, value))
}

/// Returns a sentence that names the `kept` fields, except for those that only have a new cluster's default.
pub(super) fn describe_kept_fields(kept: &KeptValues) -> Option<String> {
    let is_default = |path: &str, value| {
        path == "version" || path == "tls" && value == &json!(TlsOptions::default())
    };
    let named = kept.iter().filter(|(path, value)| !is_default(path, *value));
    let paths: Vec<String> = named.map(|(path, _)| format!("spec.{path}")).collect();
    (!paths.is_empty()).then(|| {
        format!("The spec omits {}, so the last values stay until you set others", paths.join(", "))
    })
}
