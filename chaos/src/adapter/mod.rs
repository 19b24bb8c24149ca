//! Adapters: YAML files that describe how to drive an etcd operator through its custom resource.
//!
//! An adapter writes the resource with a [`Template`] and reads it with a CEL [`Expression`]. Where possible, mistakes
//! in the file are reported before anything runs.

mod crds;
mod expression;
mod load;
mod template;

use std::{collections::BTreeMap, path::PathBuf};

use kube::api::{ApiResource, GroupVersionKind};
pub use load::AdapterError;
use serde::Deserialize;

pub use self::{
    expression::{Expression, ExpressionEvaluationSummary},
    template::Template,
};

/// Describes how to create, change and read the clusters of one operator. See `docs/harness/other-operators.md`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Adapter {
    pub operator: String,
    #[serde(default)]
    install: Vec<PathBuf>,
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    pub cluster: ClusterKind,
    pub create: Template,
    #[serde(default)]
    pub change: BTreeMap<ChangeableClusterSetting, Template>,
    pub read: ClusterFieldExpressions,
    pub pods: Expression,
    pub service: Option<String>,
    pub secret: Option<String>,
    #[serde(default)]
    pub images: BTreeMap<String, NonEtcdImageBehavior>,
    pub deployed: Option<String>,
    #[serde(default)]
    pub cannot: Vec<String>,
    /// The directory of the adapter file; `None` for a built-in adapter.
    #[serde(skip)]
    folder: Option<PathBuf>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ClusterKind {
    pub api_version: String,
    pub kind: String,
    plural: Option<String>,
}

/// A cluster setting that a scenario can change through an adapter.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum ChangeableClusterSetting {
    Size,
    Version,
    Memory,
    Volume,
    Image,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterFieldExpressions {
    pub wanted: Expression,
    pub version: Expression,
    pub ready: Expression,
    pub target: Option<Expression>,
    pub generation: Option<Expression>,
    pub available: Option<Expression>,
    pub memory: Option<Expression>,
    pub volume: Option<Expression>,
}

/// What the simulated kubelet does with a container whose image is not etcd: let it idle, or run its command.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum NonEtcdImageBehavior {
    Idles,
    /// Runs the container's command with the host's busybox.
    Busybox,
}

impl ChangeableClusterSetting {
    /// Returns the setting's name. An adapter file uses the name as a key under `change` and as a `${placeholder}`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Size => "size",
            Self::Version => "version",
            Self::Memory => "memory",
            Self::Volume => "volume",
            Self::Image => "image",
        }
    }
}

impl Adapter {
    /// Returns every CEL expression of the adapter, with its key in the adapter file.
    pub fn expressions(&self) -> impl Iterator<Item = (&'static str, &Expression)> {
        let ClusterFieldExpressions {
            wanted,
            target,
            version,
            ready,
            generation,
            available,
            memory,
            volume,
        } = &self.read;
        let all = [
            ("read.wanted", Some(wanted)),
            ("read.target", target.as_ref()),
            ("read.version", Some(version)),
            ("read.generation", generation.as_ref()),
            ("read.ready", Some(ready)),
            ("read.available", available.as_ref()),
            ("read.memory", memory.as_ref()),
            ("read.volume", volume.as_ref()),
            ("pods", Some(&self.pods)),
        ];
        all.into_iter().filter_map(|(key, expression)| Some((key, expression?)))
    }
}

/// Returns the API version and kind of the custom resource that describes an etcd cluster. If `adapter` is `None`, that
/// is this project's `EtcdCluster`.
#[must_use]
pub fn cluster_kind(adapter: Option<&Adapter>) -> (&str, &str) {
    let kind = adapter.map(|it| (it.cluster.api_version.as_str(), it.cluster.kind.as_str()));
    kind.unwrap_or(("etcd.etcd.io/v1alpha1", "EtcdCluster"))
}

/// Returns the [`ApiResource`] of the custom resource that describes an etcd cluster. If `adapter` is `None`, that is
/// this project's `EtcdCluster`.
#[must_use]
pub fn api_resource_for_cluster_kind(adapter: Option<&Adapter>) -> ApiResource {
    let (api_version, kind) = cluster_kind(adapter);
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let kind = GroupVersionKind::gvk(group, version, kind);
    match adapter.and_then(|it| it.cluster.plural.as_ref()) {
        Some(plural) => ApiResource::from_gvk_with_plural(&kind, plural),
        None => ApiResource::from_gvk(&kind),
    }
}
