//! Custom resource types, parsed from CRDs: versions, schemas, subresources and printer columns.
//!
//! Invariants: a custom kind's storage key is its CRD's name (`plural.group`).

use std::{borrow::Cow, sync::Arc};

use serde_json::Value;

use super::{
    Resource, jsonpath::JsonPath, kind_definition::KindDefinition, names::api_version_sort_key,
};
use crate::schema::{SchemaError, StructuralSchema, TypeSchema};

/// A custom resource kind with all its served versions.
pub(crate) struct CustomResourceKind {
    pub(crate) versions: Vec<ServedCrdVersion>,
    /// Whether the CRD has been updated since its creation. If so, stored objects may follow an older schema.
    pub(crate) changed: bool,
    definition: Arc<Value>,
}

pub(crate) struct ServedCrdVersion {
    pub(crate) resource: Arc<Resource>,
    pub(crate) is_storage: bool,
    pub(crate) openapi: Value,
    /// The structural schema used for defaulting, pruning and validation.
    pub(crate) schema: StructuralSchema,
    /// The schema that tells server-side apply how to merge lists and maps.
    pub(crate) shape: TypeSchema,
    pub(crate) columns: Vec<PrinterColumn>,
    pub(crate) scale: Option<ScaleSubresourcePaths>,
    /// The paths that field selectors may use, such as `spec.color`. They come from the CRD's `selectableFields`.
    pub(crate) selectable: Vec<String>,
    pub(crate) deprecation: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct PrinterColumn {
    pub(crate) name: String,
    pub(crate) kind: String,
    pub(crate) format: String,
    pub(crate) description: String,
    pub(crate) priority: i64,
    pub(crate) path: JsonPath,
}

#[derive(Clone, Debug)]
pub(crate) struct ScaleSubresourcePaths {
    pub(crate) spec: String,
    pub(crate) status: String,
    pub(crate) selector: Option<String>,
}

impl CustomResourceKind {
    /// Builds the kind that `crd` defines. `changed` is `true` if `crd` is an update of an existing CRD.
    pub(crate) fn from_crd(crd: &Arc<Value>, changed: bool) -> Result<Self, SchemaError> {
        let versions = crd["spec"]["versions"].as_array().into_iter().flatten();
        let served = versions.filter(|version| version["served"] == true);
        let versions: Result<Vec<_>, _> =
            served.map(|version| ServedCrdVersion::from_crd(crd, version)).collect();
        Ok(Self { versions: versions?, changed, definition: Arc::clone(crd) })
    }

    /// Whether this kind was built from a CRD with the same `spec` and `status.acceptedNames` as `definition`.
    pub(crate) fn matches_crd(&self, definition: &Value) -> bool {
        self.definition["spec"] == definition["spec"]
            && self.definition["status"]["acceptedNames"] == definition["status"]["acceptedNames"]
    }

    /// Returns the CRD's `spec.conversion.webhook`, if a webhook converts between the kind's versions.
    pub(crate) fn conversion_webhook(&self) -> Option<&Value> {
        let conversion = &self.definition["spec"]["conversion"];
        (conversion["strategy"] == "Webhook").then(|| &conversion["webhook"])
    }

    /// Returns the version that `object` is in, unless that version is not served.
    pub(crate) fn version_of(&self, object: &Value) -> Option<&ServedCrdVersion> {
        self.versions.iter().find(|it| object["apiVersion"] == it.resource.api_version())
    }

    /// Applies the current schema of a stored object's version, as kube-apiserver does when it reads the object.
    pub(crate) fn prune_and_default(&self, stored: Arc<Value>) -> Arc<Value> {
        let Some(version) = self.version_of(&stored).filter(|_| self.changed) else {
            return stored;
        };
        let mut shaped = (*stored).clone();
        version.schema.prune(&mut shaped);
        version.schema.apply_defaults(&mut shaped);
        if shaped == *stored { stored } else { Arc::new(shaped) }
    }

    pub(crate) fn served_version_for(&self, resource: &Resource) -> Option<&ServedCrdVersion> {
        self.versions.iter().find(|version| version.resource.version == resource.version)
    }

    pub(crate) fn storage_version(&self) -> Option<&ServedCrdVersion> {
        self.versions.iter().find(|version| version.is_storage).or(self.versions.first())
    }
}

impl ServedCrdVersion {
    fn from_crd(definition: &Value, version: &Value) -> Result<Self, SchemaError> {
        let subresources = &version["subresources"];
        let scale = subresources.get("scale").filter(|scale| scale.is_object());
        let columns = version["additionalPrinterColumns"].as_array().into_iter().flatten();
        let selectable = version["selectableFields"].as_array().into_iter().flatten();
        let schema = &version["schema"]["openAPIV3Schema"];
        Ok(Self {
            resource: Arc::new(resource_from_crd(definition, version)),
            is_storage: version["storage"] == true,
            openapi: schema.clone(),
            schema: StructuralSchema::from_crd(schema)?,
            shape: TypeSchema::from_crd(schema)
                .with_status_subresource(subresources.get("status").is_some_and(Value::is_object)),
            columns: columns.filter_map(PrinterColumn::from_crd).collect(),
            scale: scale.map(ScaleSubresourcePaths::from_crd),
            selectable: selectable.map(|field| strip_leading_dot(&field["jsonPath"])).collect(),
            deprecation: (version["deprecated"] == true)
                .then(|| deprecation_warning(definition, version)),
        })
    }
}

/// Returns the warning for clients of a deprecated CRD version. If the version sets no `deprecationWarning`, the text
/// suggests a newer version (`defaultDeprecationWarning` in `customresource_handler.go`).
fn deprecation_warning(definition: &Value, version: &Value) -> String {
    if let Some(own) = version["deprecationWarning"].as_str() {
        return own.to_owned();
    }
    let (spec, old) = (&definition["spec"], string_or_empty(&version["name"]));
    let (group, kind) = (string_or_empty(&spec["group"]), string_or_empty(&spec["names"]["kind"]));
    let versions = spec["versions"].as_array().into_iter().flatten();
    let in_use = versions.filter(|it| it["served"] == true && it["deprecated"] != true);
    let newer = in_use.map(|it| string_or_empty(&it["name"]));
    let newer = newer.filter(|it| api_version_sort_key(it) > api_version_sort_key(&old));
    let newest = newer.max_by_key(|it| api_version_sort_key(it));
    let instead = newest.map(|newest| format!("; use {group}/{newest} {kind}"));
    format!("{group}/{old} {kind} is deprecated{}", instead.unwrap_or_default())
}

impl PrinterColumn {
    fn from_crd(column: &Value) -> Option<Self> {
        let path = column["jsonPath"].as_str()?;
        Some(Self {
            name: string_or_empty(&column["name"]),
            kind: string_or_empty(&column["type"]),
            format: string_or_empty(&column["format"]),
            description: match column["description"].as_str().unwrap_or_default() {
                "" => format!("Custom resource definition column (in JSONPath format): {path}"),
                given => given.to_owned(),
            },
            priority: column["priority"].as_i64().unwrap_or(0),
            path: JsonPath::parse(path)?,
        })
    }
}

impl ScaleSubresourcePaths {
    fn from_crd(scale: &Value) -> Self {
        let path = |name: &str| strip_leading_dot(&scale[name]);
        Self {
            spec: path("specReplicasPath"),
            status: path("statusReplicasPath"),
            selector: scale["labelSelectorPath"].is_string().then(|| path("labelSelectorPath")),
        }
    }
}

fn resource_from_crd(definition: &Value, version: &Value) -> Resource {
    let spec = &definition["spec"];
    let names = &definition["status"]["acceptedNames"];
    let (group, plural) = (string_or_empty(&spec["group"]), string_or_empty(&names["plural"]));
    let list = |field: &str| {
        let listed = names[field].as_array().into_iter().flatten();
        listed.map(|name| Cow::Owned(string_or_empty(name))).collect::<Vec<_>>().into()
    };
    let subresource = |name: &str| version["subresources"].get(name).is_some_and(Value::is_object);
    Resource {
        id: format!("{plural}.{group}").into(),
        group: group.into(),
        version: string_or_empty(&version["name"]).into(),
        singular: string_or_empty(&names["singular"]).into(),
        kind: string_or_empty(&names["kind"]).into(),
        short_names: list("shortNames"),
        categories: list("categories"),
        plural: plural.into(),
        namespaced: spec["scope"] == "Namespaced",
        status: subresource("status"),
        scale: subresource("scale"),
        generation: true,
        unconditional_update: false,
        returns_deleted: false,
        rules: &KindDefinition::DEFAULTS,
    }
}

fn strip_leading_dot(path: &Value) -> String {
    path.as_str().unwrap_or_default().trim_start_matches('.').to_owned()
}

fn string_or_empty(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
