//! The PersistentVolumeClaim (PVC) kind: defaults, the default StorageClass, validation and expansion.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    KindDefinition, age, array_items, discovered, ensure_object, non_empty_str_or, set_if_empty,
    storage_class, volume, warnings,
};
use crate::{
    api::{
        AdmissionPlugin, ApiError, ApiResult, ApiServer, Resource, StatusCause,
        admission::limits,
        amounts::{ResourceAmounts, parse_resource_list},
        names,
        quantity::{self, ParsedQuantity},
        resource::STORAGE_CLASSES,
    },
    object::{Meta, STORAGE_CLASS_ANNOTATION, add_finalizer, storage_class_of},
};

pub static PERSISTENT_VOLUME_CLAIMS: Resource = Resource::from_built_in_kind(&KindDefinition {
    returns_deleted: true,
    default: |claim| set_if_empty(ensure_object(&mut claim["spec"]), "volumeMode", "Filesystem"),
    admit: admit_pvc,
    prepare_create: |claim| {
        claim["status"] = json!({"phase": "Pending"});
        copy_data_source(claim);
    },
    prepare_update: |claim, _| copy_data_source(claim),
    validate_update,
    admit_update: admit_pvc_expansion,
    warn: |claim| warnings::claim_warnings(&claim["spec"], "spec"),
    limits: Some(limits::pvc_limit_range_violations),
    grows: true,
    uses: quota_usage,
    columns: &[
        ("Name", 0),
        ("Status", 0),
        ("Volume", 0),
        ("Capacity", 0),
        ("Access Modes", 0),
        ("StorageClass", 0),
        ("VolumeAttributesClass", 0),
        ("Age", 0),
        ("VolumeMode", 1),
    ],
    cells: table_cells,
    ..discovered::CORE_V1_PERSISTENTVOLUMECLAIMS
});

const ACCESS_MODES: [&str; 4] =
    ["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"];

impl ApiServer {
    /// Returns the name of the default StorageClass. The newest one wins, and ties are broken by name.
    pub(crate) fn default_storage_class(&self) -> Option<String> {
        let classes = self.store.list(&STORAGE_CLASSES.id, None);
        let defaults = classes.filter(|class| storage_class::is_default_storage_class(class));
        let default = defaults.max_by_key(|class| {
            (class.text("/metadata/creationTimestamp"), std::cmp::Reverse(class.name()))
        });
        default.map(|class| class.name().to_owned())
    }
}

fn copy_data_source(claim: &mut Value) {
    let spec = ensure_object(&mut claim["spec"]);
    for (from, to) in [("dataSource", "dataSourceRef"), ("dataSourceRef", "dataSource")] {
        if let Some(source) = spec.get(from).filter(|it| it["namespace"].is_null()).cloned() {
            spec.entry(to).or_insert(source);
        }
    }
}

/// Assigns the default StorageClass to a PVC that names none, and adds the protection finalizer.
fn admit_pvc(api: &mut ApiServer, claim: &mut Value) -> ApiResult<()> {
    let is_annotated = claim.annotation(STORAGE_CLASS_ANNOTATION).is_some();
    let spec = ensure_object(&mut claim["spec"]);
    if !is_annotated
        && !spec.contains_key("storageClassName")
        && let Some(class) = api.default_storage_class()
    {
        spec.insert("storageClassName".to_owned(), class.into());
    }
    if api.is_enabled(AdmissionPlugin::StorageObjectInUseProtection) {
        add_finalizer(claim, "kubernetes.io/pvc-protection");
    }
    Ok(())
}

/// Validates the spec of a PVC or of a template for PVCs.
pub(super) fn validate_spec(spec: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    if array_items(&spec["accessModes"]).next().is_none() {
        let why = "at least 1 access mode is required";
        causes.push(StatusCause::required("accessModes", why));
    }
    for mode in array_items(&spec["accessModes"]).filter_map(Value::as_str) {
        if !ACCESS_MODES.contains(&mode) {
            causes.push(StatusCause::unsupported("accessModes", mode, &ACCESS_MODES));
        }
    }
    let class = spec.text("/storageClassName");
    let problem = names::find_dns_subdomain_problem(class).filter(|_| !class.is_empty());
    causes.extend(
        problem.map(|why| StatusCause::invalid_string_value("storageClassName", class, why)),
    );
    match spec["resources"]["requests"]["storage"].as_str() {
        None => causes.push(StatusCause::required("resources[storage]", "")),
        Some(size) if quantity::parse_quantity_as_nanos(size).is_none_or(|size| size <= 0) => {
            let why = "must be greater than zero";
            causes.push(StatusCause::invalid_string_value("resources[storage]", size, why));
        }
        Some(_) => {}
    }
    causes
}

fn validate_update(claim: &Value, live: &Value) -> Vec<StatusCause> {
    let fixed = |object: &Value| {
        let mut spec = object["spec"].clone();
        if live["status"]["phase"] == "Bound" {
            spec["resources"]["requests"] = Value::Null;
        }
        spec["volumeAttributesClassName"] = Value::Null;
        // A PVC without a class may get one later.
        if live["spec"]["storageClassName"].is_null() {
            spec["storageClassName"] = Value::Null;
        }
        // The PV controller may set `volumeName` once.
        if live["spec"]["volumeName"].as_str().is_none_or(str::is_empty) {
            spec["volumeName"] = Value::Null;
        }
        spec
    };
    if fixed(claim) != fixed(live) {
        let why = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims";
        return vec![StatusCause::forbidden("spec", why)];
    }
    let requested = requested_storage_nanobytes(claim);
    let capacity =
        live["status"]["capacity"]["storage"].as_str().and_then(quantity::parse_quantity_as_nanos);
    if requested < requested_storage_nanobytes(live) && requested < capacity.max(Some(0)) {
        let why = "field can not be less than status.capacity";
        return vec![StatusCause::forbidden("spec.resources.requests.storage", why)];
    }
    Vec::new()
}

fn requested_storage_nanobytes(claim: &Value) -> Option<i128> {
    quantity::parse_quantity_as_nanos(claim["spec"]["resources"]["requests"]["storage"].as_str()?)
}

/// Rejects expanding a PVC that is unbound or whose StorageClass does not allow expansion.
fn admit_pvc_expansion(api: &ApiServer, claim: &Value, live: &Value) -> ApiResult<()> {
    if requested_storage_nanobytes(claim) <= requested_storage_nanobytes(live) {
        return Ok(());
    }
    let name = live.name();
    if live["status"]["phase"] != "Bound" {
        let why = "Only bound persistent volume claims can be expanded";
        return Err(ApiError::forbidden(&PERSISTENT_VOLUME_CLAIMS, name, why));
    }
    let class = api.store.get(&STORAGE_CLASSES.id, "", storage_class_of(live));
    if class.is_some_and(|class| class["allowVolumeExpansion"] == true) {
        return Ok(());
    }
    let why = "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support resize";
    Err(ApiError::forbidden(&PERSISTENT_VOLUME_CLAIMS, name, why))
}

fn quota_usage(claim: &Value) -> ResourceAmounts {
    let spec = &claim["spec"];
    let size = parse_resource_list(&spec["resources"]["requests"]);
    let size = size.get("storage").copied().unwrap_or_default();
    let one = ParsedQuantity::from_count(1);
    let mut used = ResourceAmounts::from([
        ("persistentvolumeclaims".to_owned(), one),
        ("requests.storage".to_owned(), size),
    ]);
    if let Some(class) = Some(storage_class_of(claim)).filter(|it| !it.is_empty()) {
        let of_class = |what: &str| format!("{class}.storageclass.storage.k8s.io/{what}");
        used.insert(of_class("persistentvolumeclaims"), one);
        used.insert(of_class("requests.storage"), size);
    }
    used
}

fn table_cells(now: Timestamp, claim: &Value) -> Vec<Value> {
    let (spec, status) = (&claim["spec"], &claim["status"]);
    let bound = non_empty_str_or(&spec["volumeName"], "");
    let (capacity, access) = if bound.is_empty() {
        (String::new(), String::new())
    } else {
        let capacity = volume::storage_size_table_cell(&status["capacity"]["storage"]);
        (capacity, volume::format_access_modes(&status["accessModes"]))
    };
    vec![
        claim.name().into(),
        volume::displayed_phase(claim).into(),
        bound.into(),
        capacity.into(),
        access.into(),
        storage_class_of(claim).into(),
        non_empty_str_or(&spec["volumeAttributesClassName"], "<unset>").into(),
        age::age_cell(now, claim),
        non_empty_str_or(&spec["volumeMode"], "<unset>").into(),
    ]
}
