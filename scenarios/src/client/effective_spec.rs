//! Translates between the spec that the API server stores and the one that scenarios and checks use.
//!
//! In a scenario, a cluster without `tls` is plaintext. For the operator, an omitted `tls` means a new cluster's
//! default or the value in effect, as with some other fields. So the user writes `tls: false`, and the checks get a spec
//! in which every omitted field has the value that the operator has recorded for it.

use std::sync::Arc;

use chaos::json_path;
use serde_json::{Value, json};
use simulator::kubernetes::object::Meta;

const LAST_VALID_SPEC_ANNOTATION: &str = "etcd.etcd.io/followed-spec";

/// Makes `spec` ask for plaintext if it has no `tls`, and for the default of each field of `tls` that is `null`.
pub(crate) fn opt_out_of_default_tls(spec: &mut Value) {
    if spec.is_object() && spec["tls"].is_null() {
        spec["tls"] = json!(false);
    }
    for (name, value) in spec.get_mut("tls").and_then(Value::as_object_mut).into_iter().flatten() {
        match name.as_str() {
            "mode" if value.is_null() => *value = json!("Required"),
            "clientCertificates" if value.is_null() => *value = json!(true),
            "dnsNames" if value.is_null() => *value = json!([]),
            "issuerRef" | "secretRef" if value.is_null() => *value = json!(false),
            _ => {}
        }
    }
}

/// The last translation, which most observations can reuse.
#[derive(Default)]
pub(super) struct EffectiveClusterCache(Option<[Arc<Value>; 3]>);

impl EffectiveClusterCache {
    pub(super) fn translate(&mut self, cluster: Arc<Value>, set: Option<Arc<Value>>) -> Arc<Value> {
        let Some(set) = set else { return Arc::new(with_effective_spec(&cluster, &Value::Null)) };
        match &self.0 {
            Some([stored, of, known]) if Arc::ptr_eq(stored, &cluster) && Arc::ptr_eq(of, &set) => {
                Arc::clone(known)
            }
            _ => {
                let effective = Arc::new(with_effective_spec(&cluster, &set));
                self.0 = Some([cluster, set, Arc::clone(&effective)]);
                effective
            }
        }
    }
}

pub(super) fn with_effective_spec(cluster: &Value, stateful_set: &Value) -> Value {
    let is_own = stateful_set
        .items("/metadata/ownerReferences")
        .iter()
        .any(|it| it["uid"] == cluster["metadata"]["uid"]);
    let record = stateful_set.annotation(LAST_VALID_SPEC_ANNOTATION).filter(|_| is_own);
    let record: Value = record.and_then(|it| serde_json::from_str(it).ok()).unwrap_or_default();
    let status = &cluster["status"];
    // A record of an earlier generation has the value that the latest edit omits.
    let tls = match record.is_null() {
        true => {
            json!((status["clusterID"].is_null() || status["tls"].is_object()).then(|| json!({})))
        }
        false => record["spec"]["tls"].clone(),
    };
    let defaults = [
        ("tls", &tls),
        ("version", &record["spec"]["version"]),
        ("version", &status["version"]),
        ("size", &json!(record["spec"]["size"].as_u64().unwrap_or_default().max(3))),
    ];
    let kept = record.items("/kept").iter().filter_map(Value::as_str);
    let kept = kept.filter_map(|it| Some((it, json_path::get(&record["spec"], it)?)));
    let mut cluster = cluster.clone();
    let spec = &mut cluster["spec"];
    for (path, value) in kept.chain(defaults).filter(|it| !it.1.is_null()) {
        let has_parent = path.rsplit_once('.').is_none_or(|(parent, _)| {
            ["storage", "options"].contains(&parent)
                || json_path::get(spec, parent).is_some_and(Value::is_object)
        });
        if has_parent && json_path::get(spec, path).is_none() {
            json_path::set(spec, path, value.clone());
        }
    }
    if let Some(tls) = spec.get_mut("tls").and_then(Value::as_object_mut) {
        tls.retain(|name, value| match name.as_str() {
            "dnsNames" => *value != json!([]),
            "issuerRef" | "secretRef" => value.as_bool() != Some(false),
            _ => true,
        });
    }
    if spec["tls"] == false {
        json_path::remove(spec, "tls");
    }
    cluster
}
