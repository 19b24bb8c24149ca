//! The API discovery documents, in the legacy form (one per group version) and the aggregated form.
//!
//! Invariants: groups and resources are sorted by name.

use std::{collections::BTreeMap, sync::Arc};

use serde_json::{Value, json};

use crate::api::{
    ApiError, ApiResult, ApiServer, Resource, kind_definition::SubresourceDefinition,
    names::api_version_sort_key,
};

type ResourcesByGroupVersion = BTreeMap<(String, String), Vec<Arc<Resource>>>;

const SUBRESOURCE_VERBS: &[&str] = &["get", "patch", "update"];

impl ApiServer {
    /// Returns the served resources of each group and version, sorted by plural name.
    pub(crate) fn resources_by_group_version(&self) -> ResourcesByGroupVersion {
        let mut served = ResourcesByGroupVersion::new();
        for r in self.registry.all_served_resources() {
            let key = (r.group.to_string(), r.version.to_string());
            served.entry(key).or_default().push(Arc::clone(r));
        }
        for resources in served.values_mut() {
            resources.sort_by(|one, other| one.plural.cmp(&other.plural));
        }
        served
    }

    /// Returns the resources of one group and version, of which there is at least one.
    pub(super) fn resources_in(&self, group: &str, version: &str) -> ApiResult<Vec<Arc<Resource>>> {
        let key = (group.to_owned(), version.to_owned());
        self.resources_by_group_version().remove(&key).ok_or_else(ApiError::plain_text_not_found)
    }

    fn versions_by_group(&self) -> BTreeMap<String, Vec<String>> {
        let mut groups: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (group, version) in self.resources_by_group_version().into_keys() {
            groups.entry(group).or_default().push(version);
        }
        for versions in groups.values_mut() {
            versions.sort_by_key(|version| std::cmp::Reverse(api_version_sort_key(version)));
        }
        groups.remove("");
        groups
    }

    pub(crate) fn api_group_list(&self) -> Value {
        let groups: Vec<Value> =
            self.versions_by_group().iter().map(api_group_discovery_entry).collect();
        json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": groups})
    }

    pub(crate) fn api_group(&self, name: &str) -> Option<Value> {
        let groups = self.versions_by_group();
        let mut group = api_group_discovery_entry(groups.get_key_value(name)?);
        group["kind"] = "APIGroup".into();
        group["apiVersion"] = "v1".into();
        Some(group)
    }

    pub(crate) fn api_resource_list(&self, group: &str, version: &str) -> ApiResult<Value> {
        let resources = self.resources_in(group, version)?;
        let listed: Vec<Value> = resources.iter().flat_map(api_resource_entries).collect();
        Ok(json!({
            "kind": "APIResourceList", "apiVersion": "v1", "groupVersion": resources[0].api_version(),
            "resources": listed,
        }))
    }

    pub(crate) fn aggregated_discovery(&self, is_core_group: bool) -> Value {
        let served = self.resources_by_group_version();
        let groups = if is_core_group {
            BTreeMap::from([(String::new(), vec!["v1".to_owned()])])
        } else {
            self.versions_by_group()
        };
        let mut items = Vec::new();
        for (group, versions) in groups {
            let describe = |version: String| {
                let resources = &served[&(group.clone(), version.clone())];
                let resources: Vec<Value> =
                    resources.iter().map(aggregated_resource_entry).collect();
                json!({"version": version, "resources": resources, "freshness": "Current"})
            };
            let versions: Vec<Value> = versions.into_iter().map(describe).collect();
            let metadata = if group.is_empty() { json!({}) } else { json!({"name": group}) };
            items.push(json!({"metadata": metadata, "versions": versions}));
        }
        json!({
            "kind": "APIGroupDiscoveryList", "apiVersion": "apidiscovery.k8s.io/v2",
            "metadata": {}, "items": items,
        })
    }
}

fn api_group_discovery_entry((name, versions): (&String, &Vec<String>)) -> Value {
    let entry =
        |version: &String| json!({"groupVersion": format!("{name}/{version}"), "version": version});
    let versions: Vec<Value> = versions.iter().map(entry).collect();
    json!({"name": name, "versions": versions, "preferredVersion": versions[0]})
}

fn subresources(resource: &Resource) -> Vec<SubresourceDefinition> {
    let mut all = resource.rules.subresources.to_vec();
    if resource.status {
        all.push(("status", ["", "", ""], SUBRESOURCE_VERBS));
    }
    if resource.scale {
        all.push(("scale", ["autoscaling", "v1", "Scale"], SUBRESOURCE_VERBS));
    }
    all.sort_by_key(|(name, ..)| *name);
    all
}

fn add_short_names_and_categories(resource: &Resource, entry: &mut Value) {
    for (field, names) in
        [("shortNames", &resource.short_names), ("categories", &resource.categories)]
    {
        if !names.is_empty() {
            entry[field] = json!(names);
        }
    }
}

fn api_resource_entries(resource: &Arc<Resource>) -> Vec<Value> {
    let mut own = json!({
        "name": resource.plural, "singularName": resource.singular, "namespaced": resource.namespaced,
        "kind": resource.kind, "verbs": resource.rules.verbs,
    });
    add_short_names_and_categories(resource, &mut own);
    let subresources = subresources(resource).into_iter().map(|(name, [group, version, kind], verbs)| {
        let mut described = json!({
            "name": format!("{}/{name}", resource.plural), "singularName": "",
            "namespaced": resource.namespaced, "kind": if kind.is_empty() { &resource.kind } else { kind },
            "verbs": verbs,
        });
        if !kind.is_empty() && group != resource.group {
            described["group"] = group.into();
            described["version"] = version.into();
        }
        described
    });
    std::iter::once(own).chain(subresources).collect()
}

fn aggregated_resource_entry(resource: &Arc<Resource>) -> Value {
    let own_kind =
        json!({"group": resource.group, "version": resource.version, "kind": resource.kind});
    let scope = if resource.namespaced { "Namespaced" } else { "Cluster" };
    let mut described = json!({
        "resource": resource.plural, "responseKind": own_kind, "scope": scope,
        "singularResource": resource.singular, "verbs": resource.rules.verbs,
    });
    add_short_names_and_categories(resource, &mut described);
    let describe = |(name, [group, version, kind], verbs): SubresourceDefinition| {
        let kind = if kind.is_empty() {
            own_kind.clone()
        } else {
            json!({"group": group, "version": version, "kind": kind})
        };
        json!({"subresource": name, "responseKind": kind, "verbs": verbs})
    };
    let subresources: Vec<Value> = subresources(resource).into_iter().map(describe).collect();
    if !subresources.is_empty() {
        described["subresources"] = subresources.into();
    }
    described
}
