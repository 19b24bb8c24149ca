//! The API server's rules for the fields that place a pod: label keys, node selectors and scheduling gates.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::{
    api::{
        StatusCause,
        kinds::{array_items, metadata_validation::validate_requirement},
    },
    object::Meta,
};

const REQUIRED_NODE_TERMS: &str =
    "/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
const LABEL_KEY_FIELDS: [(&str, &str); 2] =
    [("matchLabelKeys", "In"), ("mismatchLabelKeys", "NotIn")];

/// Adds the pod's own values of `matchLabelKeys` and `mismatchLabelKeys` to the selectors beside those fields.
pub(super) fn merge_label_keys(pod: &mut Value) {
    let labels = pod["metadata"]["labels"].clone();
    for field in ["affinity", "topologySpreadConstraints"] {
        if let Some(terms) = pod["spec"].get_mut(field) {
            merge_label_keys_below(terms, &labels);
        }
    }
}

fn merge_label_keys_below(value: &mut Value, labels: &Value) {
    if value["labelSelector"].is_object() {
        let mut expressions = value.items("/labelSelector/matchExpressions").to_vec();
        for (field, operator) in LABEL_KEY_FIELDS {
            let keys = array_items(&value[field]);
            let known = keys.filter_map(|key| Some((key, labels.get(key.as_str()?)?)));
            expressions.extend(
                known.map(|(key, own)| json!({"key": key, "operator": operator, "values": [own]})),
            );
        }
        if !expressions.is_empty() {
            value["labelSelector"]["matchExpressions"] = expressions.into();
        }
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(|it| merge_label_keys_below(it, labels));
    } else if let Value::Object(fields) = value {
        fields.values_mut().for_each(|it| merge_label_keys_below(it, labels));
    }
}

/// Checks the label keys of an affinity term or a topology spread constraint.
pub(crate) fn check_label_keys(term: &Value) -> Vec<StatusCause> {
    let fields = LABEL_KEY_FIELDS.into_iter().map(|(field, _)| field);
    let unusable = fields.filter(|field| term[field].is_array() && term["labelSelector"].is_null());
    let why = "must not be specified when labelSelector is not set";
    unusable.map(|field| StatusCause::forbidden(field, why)).collect()
}

pub(crate) fn check_node_requirement(requirement: &Value) -> Vec<StatusCause> {
    let mut causes = validate_requirement(requirement);
    if matches!(requirement.text("/operator"), "Gt" | "Lt")
        && requirement.items("/values").len() != 1
    {
        let why = "must be specified single value when `operator` is 'Lt' or 'Gt'";
        causes.insert(0, StatusCause::required("values", why));
    }
    causes
}

pub(crate) fn check_spread_constraints_differ(spec: &Value) -> Vec<StatusCause> {
    let (mut later, mut causes) = (BTreeSet::new(), Vec::new());
    for (index, it) in spec.items("/topologySpreadConstraints").iter().enumerate().rev() {
        let pair = format!("{{{}, {}}}", it.text("/topologyKey"), it.text("/whenUnsatisfiable"));
        if !later.insert(pair.clone()) {
            let at =
                format!("topologySpreadConstraints[{index}].{{topologyKey, whenUnsatisfiable}}");
            causes.push(StatusCause::duplicate(at, format!("{pair:?}")));
        }
    }
    causes.reverse();
    causes
}

/// Checks that the update of a pod with scheduling gates only removes gates, and only narrows the choice of nodes.
pub(super) fn check_gated_update(spec: &Value, live: &Value) -> Vec<StatusCause> {
    let gates: BTreeSet<_> =
        live.items("/schedulingGates").iter().map(|it| it.text("/name")).collect();
    let mut causes = Vec::new();
    for (index, name) in
        spec.items("/schedulingGates").iter().map(|it| it.text("/name")).enumerate()
    {
        if !gates.contains(name) {
            let why = format!("only deletion is allowed, but found new scheduling gate '{name}'");
            causes.push(StatusCause::forbidden(format!("spec.schedulingGates[{index}].name"), why));
        }
    }
    let mut labels = live["nodeSelector"].as_object().into_iter().flatten();
    if labels.any(|(key, value)| spec["nodeSelector"][key] != *value) {
        let why = "only additions to spec.nodeSelector are allowed (no mutations or deletions)";
        causes.push(StatusCause::invalid("spec.nodeSelector", &spec["nodeSelector"], why));
    }
    let [new, old] = [spec, live].map(|it| it["affinity"].items(REQUIRED_NODE_TERMS));
    let is_narrowed = |(new, old): (&Value, &Value)| {
        ["/matchExpressions", "/matchFields"]
            .iter()
            .all(|it| new.items(it).starts_with(old.items(it)))
    };
    if !old.is_empty() && (new.len() != old.len() || !new.iter().zip(old).all(is_narrowed)) {
        let at = format!("spec.affinity{}", REQUIRED_NODE_TERMS.replace('/', "."));
        let why = "only additions are allowed (no mutations or deletions)";
        causes.push(StatusCause::invalid(at, json!(new), why));
    }
    causes
}
