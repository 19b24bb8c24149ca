//! The OpenAPI v3 documents, one per group and version, as used by `kubectl explain` and field validation.
//!
//! Only the parts that clients read are generated: schemas, and each operation's kind and parameters.
//!
//! Invariants: a document describes exactly the resources of its group and version, and contains every schema that it
//! references.

use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::response::Reply;
use crate::{
    api::{ApiResult, ApiServer, Resource, custom::ServedCrdVersion},
    schema::{builtin_openapi_schemas, referenced_schema_name},
};

impl ApiServer {
    pub(crate) fn openapi_index(&self) -> Value {
        let mut paths = Map::new();
        for ((group, version), resources) in self.resources_by_group_version() {
            let root = resources[0].api_path();
            // Clients cache the document by this hash, so it must change when a CRD does.
            let url = format!("/openapi/v3{root}?hash={:016X}", self.schema_hash(&group, &version));
            let path = root.trim_start_matches('/').to_owned();
            paths.insert(path, json!({"serverRelativeURL": url}));
        }
        json!({"paths": paths})
    }

    pub(crate) fn openapi_document(&self, group: &str, version: &str) -> ApiResult<Reply> {
        let resources = self.resources_in(group, version)?;
        let schemas = self.collect_schemas(&resources);
        let paths: Map<String, Value> = resources
            .iter()
            .filter(|it| it.rules.verbs.contains(&"patch"))
            .flat_map(openapi_paths_for_resource)
            .collect();
        let document = json!({
            "openapi": "3.0.0", "info": {"title": "Kubernetes", "version": "v1.34.4"},
            "paths": paths, "components": {"schemas": schemas},
        });
        Ok(Reply::json(200, &document))
    }

    /// Returns the schemas of `resources` and every schema that they reference.
    pub(crate) fn collect_schemas<'a>(
        &self,
        resources: impl IntoIterator<Item = &'a Arc<Resource>>,
    ) -> Map<String, Value> {
        let mut schemas = Map::new();
        for r in resources {
            let kind = (r.api_version(), r.kind.to_string());
            if let Some(version) = self.registry.find_crd_version(r) {
                schemas.insert(crd_openapi_schema_name(r), crd_openapi_schema(r, version));
                let object_meta = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta";
                add_schema_and_references(object_meta, &mut schemas);
            } else if let Some(name) = builtin_openapi_schemas().kinds.get(&kind) {
                add_schema_and_references(name, &mut schemas);
            }
        }
        schemas
    }

    fn schema_hash(&self, group: &str, version: &str) -> u64 {
        let mut hash = 0xcbf2_9ce4_8422_2325_u64;
        let served = self.registry.all_served_resources();
        let custom = served.filter(|r| r.group == group && r.version == version);
        for version in custom.filter_map(|r| self.registry.find_crd_version(r)) {
            for byte in version.openapi.to_string().bytes() {
                hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
        }
        hash
    }
}

fn add_schema_and_references(name: &str, schemas: &mut Map<String, Value>) {
    let schema = builtin_openapi_schemas().definitions.get(name);
    if let Some(schema) = schema.filter(|_| !schemas.contains_key(name)) {
        schemas.insert(name.to_owned(), schema.clone());
        add_referenced_schemas(schema, schemas);
    }
}

fn add_referenced_schemas(schema: &Value, schemas: &mut Map<String, Value>) {
    if let Some(name) = referenced_schema_name(schema) {
        add_schema_and_references(name, schemas);
    }
    let fields = schema.as_object().into_iter().flatten().map(|(_, value)| value);
    let items = schema.as_array().into_iter().flatten();
    fields.chain(items).for_each(|below| add_referenced_schemas(below, schemas));
}

fn crd_openapi_schema_name(resource: &Resource) -> String {
    let reversed: Vec<&str> = resource.group.split('.').rev().collect();
    format!("{}.{}.{}", reversed.join("."), resource.version, resource.kind)
}

fn crd_openapi_schema(resource: &Resource, version: &ServedCrdVersion) -> Value {
    let mut schema = version.openapi.clone();
    crate::api::metadata::ensure_object(&mut schema["properties"])
        .extend(builtin_openapi_schemas().object.clone());
    schema["x-kubernetes-group-version-kind"] = json!([group_version_kind(resource)]);
    schema
}

fn group_version_kind(resource: &Resource) -> Value {
    json!({"group": resource.group, "version": resource.version, "kind": resource.kind})
}

fn openapi_paths_for_resource(resource: &Arc<Resource>) -> Vec<(String, Value)> {
    let scope = if resource.namespaced { "/namespaces/{namespace}" } else { "" };
    let collection = format!("{}{scope}/{}", resource.api_path(), resource.plural);
    let operation = |action: &str, parameters: &[&str]| {
        let describe =
            |name: &&str| json!({"name": name, "in": "query", "schema": {"type": "string"}});
        let parameters: Vec<Value> = parameters.iter().map(describe).collect();
        json!({
            "x-kubernetes-action": action, "x-kubernetes-group-version-kind": group_version_kind(resource),
            "parameters": parameters, "responses": {"200": {"description": "OK"}},
        })
    };
    let write = ["dryRun", "fieldManager", "fieldValidation"];
    let patch = ["dryRun", "fieldManager", "fieldValidation", "force"];
    let select = ["fieldSelector", "labelSelector", "limit", "continue", "resourceVersion"];
    let object = json!({
        "get": operation("get", &[]),
        "put": operation("put", &write),
        "patch": operation("patch", &patch),
        "delete": operation("delete", &["dryRun", "propagationPolicy", "gracePeriodSeconds"]),
    });
    let whole = json!({
        "get": operation("list", &select),
        "post": operation("post", &write),
        "delete": operation("deletecollection", &select),
    });
    let mut paths = vec![(format!("{collection}/{{name}}"), object), (collection, whole)];
    if resource.namespaced {
        let everywhere = json!({"get": operation("list", &select)});
        paths.push((format!("{}/{}", resource.api_path(), resource.plural), everywhere));
    }
    paths
}
