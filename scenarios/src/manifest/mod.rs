//! Turns a user's Kubernetes manifests into the header of a scenario, for `--manifest` and `scenarios assess`.
//!
//! Invariants: the header has no endpoint, annotation or Secret value from the input. Whatever it replaces or leaves out is in
//! the [`Notes`]. A scenario with this header needs no other file.
//!
//! Reading order: [`read`], this file, [`spec`], [`unmodelled`], [`objects`], [`nodes`], [`volumes`], and [`fit`], which adapts existing
//! scenarios.

mod fit;
mod names;
mod nodes;
mod notes;
mod objects;
mod read;
mod spec;
#[cfg(test)]
mod tests;
mod unmodelled;
mod volumes;

use std::path::PathBuf;

use chaos::{
    faults::{Fault, FaultLocation, RUN_OTHER_OPERATOR_VERSION},
    targeting::FaultDamageKind,
};
use serde_json::Value;
use simulator::kubernetes::{control_plane::VolumeTopology, object::Meta};

pub(crate) use self::{
    names::is_zone_key,
    notes::{Notes, printable},
    spec::stand_in_bucket,
};
use crate::{
    inputs::YamlFlowMapping,
    scenario::{
        Cluster, Expectation, Instruction, KubernetesSetup, Scenario, ScenarioOptions, Span, Step,
        Traffic, UserAction,
        actions::{
            cluster::CREATE, external::INSTALL_CERT_MANAGER_ISSUER, generic::APPLY_MANIFEST,
        },
        slot::SlotValue,
    },
};

const MAX_APPLIED_OBJECTS: usize = 200;
const CREATION_TIMEOUT_MS: u64 = 10 * 60_000;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ManifestError {
    #[error("failed to read {file}: {why}")]
    Unreadable { file: String, why: String },
    #[error(
        "the manifests are larger than {} MiB. Pass only the EtcdCluster and the objects that it uses",
        read::MAX_INPUT_BYTES >> 20
    )]
    TooLarge,
    #[error(
        "the manifests have {0} Nodes, and the limit is {max}. Pass only the node pool that runs etcd",
        max = nodes::MAX_NODES
    )]
    TooManyNodes(usize),
    #[error(
        "the manifests have {0} StorageClasses and other objects to apply, and the limit is \
         {MAX_APPLIED_OBJECTS}. Pass only those that affect the EtcdCluster"
    )]
    TooManyObjects(usize),
    #[error("the manifests have no EtcdCluster with `apiVersion: {}`{hint}", spec::API_VERSION)]
    NoCluster { hint: String },
    #[error("the manifests have several EtcdClusters ({0}). Pass one at a time")]
    SeveralClusters(String),
    #[error("EtcdCluster {name} is invalid: {why}")]
    InvalidCluster { name: String, why: String },
}

/// The user's EtcdCluster, with its spec as the operator reads it, and the other objects.
#[derive(Clone, Debug)]
pub(crate) struct ManifestInput {
    name: String,
    pub(crate) spec: Value,
    pub(crate) objects: Vec<Value>,
    /// Whether Kubernetes is simulated. A real cluster has its own Nodes and StorageClasses, and models everything.
    is_simulated: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Manifest {
    pub(crate) input: ManifestInput,
    pub(crate) cluster: Cluster,
    pub(crate) notes: Notes,
    nodes: nodes::Nodes,
    volumes: volumes::Volumes,
    objects: Vec<Value>,
}

impl Manifest {
    /// Reads `files` as one set of objects. `-` is standard input.
    pub(crate) fn load(files: &[PathBuf], is_simulated: bool) -> Result<Self, ManifestError> {
        Self::from_objects(read::read_objects(files)?, is_simulated)
    }

    fn from_objects(all: Vec<Value>, is_simulated: bool) -> Result<Self, ManifestError> {
        let mut notes = Notes::default();
        let (cluster, objects) = objects::split_off_cluster(all, &mut notes)?;
        let spec = spec::validated_spec(&cluster, &mut notes)?;
        ManifestInput { name: cluster.name().to_owned(), spec, objects, is_simulated }
            .resolve(notes)
    }

    /// Returns a scenario that creates the cluster, and waits until it is healthy.
    pub(crate) fn creation_scenario(&self, traffic: Traffic) -> Scenario {
        let count = self.cluster.size;
        let healthy = Span::from_millis(CREATION_TIMEOUT_MS)
            .map(|within| Instruction::Expect(Expectation::Members { count, within }));
        let instructions = [CREATE.to_instruction()].into_iter().chain(healthy).collect();
        let preparations = self.preparations(&self.nodes.all, VolumeTopology::Zone);
        Scenario {
            story: Vec::new(),
            run_as: ScenarioOptions::default(),
            cluster: self.cluster.clone(),
            traffic: Some(traffic),
            surroundings: KubernetesSetup { preparations, ..KubernetesSetup::default() },
            unscripted: false,
            invariants: Vec::new(),
            steps: vec![Step { title: "create".to_owned(), instructions }],
            finally: Vec::new(),
        }
    }

    /// Whether a generator may draw `fault`. It may not if the fault changes the spec, or takes away a node that the
    /// members may need.
    pub(crate) fn allows_fault(&self, fault: &Fault) -> bool {
        let definition = fault.definition();
        let removes_node = definition.place == FaultLocation::Node && definition.destroys_data;
        let is_replaceable =
            fault.duration().is_some() && self.volumes.of_members != Some(VolumeTopology::Node);
        (is_replaceable || !removes_node)
            && definition.damage != Some(FaultDamageKind::Schema)
            && *definition != RUN_OTHER_OPERATOR_VERSION
    }

    /// Returns the header's actions. The stand-in StorageClasses provision volumes with the topology `stand_in`.
    fn preparations(&self, nodes: &[Value], stand_in: VolumeTopology) -> Vec<UserAction> {
        let classes = self.volumes.classes(stand_in);
        let objects = nodes.iter().chain(&classes).chain(&self.objects).map(|object| {
            APPLY_MANIFEST
                .to_user_action([SlotValue::Yaml(YamlFlowMapping::literal(object.clone()))])
        });
        let needs_issuer = self.cluster.to_etcd_cluster_spec()["tls"]["issuerRef"].is_object();
        objects
            .chain(needs_issuer.then(|| INSTALL_CERT_MANAGER_ISSUER.to_user_action([])))
            .collect()
    }
}

impl ManifestInput {
    pub(crate) fn resolve(self, mut notes: Notes) -> Result<Manifest, ManifestError> {
        let mut spec = self.spec.clone();
        let mut objects = objects::objects_to_apply(&self, &mut notes);
        let count =
            objects.len() + self.objects.iter().filter(|it| it["kind"] == "StorageClass").count();
        if count > MAX_APPLIED_OBJECTS {
            return Err(ManifestError::TooManyObjects(count));
        }
        objects.extend(spec::replace_references(&mut spec, &self, &mut notes));
        unmodelled::remove_unmodelled_settings(&mut spec, self.is_simulated, &mut notes);
        let (volumes, nodes) = if self.is_simulated {
            let volumes = volumes::Volumes::new(&spec, &self.objects, &objects, &mut notes);
            let nodes = nodes::Nodes::new(&spec, &self.objects, volumes.zones.clone(), &mut notes)?;
            (volumes, nodes)
        } else {
            notes.add_environment("the Nodes and StorageClasses of the real cluster".to_owned());
            Default::default()
        };
        let cluster = spec::into_cluster(&self.name, spec)?;
        Ok(Manifest { input: self, cluster, notes, nodes, volumes, objects })
    }
}
