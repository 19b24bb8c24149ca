//! Maps the user's StorageClasses to simulated ones, and adds stand-ins for those that are missing.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use simulator::kubernetes::{control_plane::VolumeTopology, object::Meta};

use super::{
    Notes,
    names::{is_name, is_zone_key},
    provisioners::{DiskTimings, known_topology, timings_of, topology_of},
};
use crate::scenario::kubernetes_setup::{DEFAULT_CLASS_ANNOTATION, ZONE_LABEL};

/// The stand-in class of a volume that every node can mount.
pub(super) const SHARED_CLASS: &str = "stand-in-shared";

#[derive(Clone, Debug, Default)]
pub(super) struct Volumes {
    given: Vec<Value>,
    /// The name of each stand-in class, and whether it is the default.
    stand_ins: Vec<(String, bool)>,
    /// The topology of the members' volumes, unless their class is a stand-in.
    pub(super) of_members: Option<VolumeTopology>,
    /// The zones to which the members' class limits their volumes.
    pub(super) zones: Option<BTreeSet<String>>,
    pub(super) timings: DiskTimings,
}

impl Volumes {
    /// `applied` holds the objects that the run creates, among them the backup PVC.
    pub(super) fn new(spec: &Value, input: &[Value], applied: &[Value], notes: &mut Notes) -> Self {
        let given: Vec<&Value> =
            input.iter().filter(|it| it["kind"] == "StorageClass" && is_name(it.name())).collect();
        // Of several defaults, Kubernetes takes the newest, and then the first by name.
        let defaults =
            given.iter().filter(|it| it.annotation(DEFAULT_CLASS_ANNOTATION) == Some("true"));
        let default = defaults.rev().max_by_key(|it| it.text("/metadata/creationTimestamp"));
        let is_given = |name: &str| given.iter().any(|it| it.name() == name);
        let free = if is_given("standard") { "stand-in-default" } else { "standard" };
        let default = default.map_or(free, |it| it.name());
        let of_members = spec["storage"]["storageClassName"].as_str().unwrap_or(default);
        let claims = applied.iter().filter_map(|it| it["spec"]["storageClassName"].as_str());
        let used: BTreeSet<&str> =
            claims.chain([default, of_members]).filter(|it| is_name(it)).collect();
        let missing = used.iter().filter(|it| !is_given(it));
        let mut volumes = Self {
            given: given.iter().map(|it| simulated_class(it, it.name() == default)).collect(),
            stand_ins: missing.map(|it| ((*it).to_owned(), *it == default)).collect(),
            ..Self::default()
        };
        match given.iter().find(|it| it.name() == of_members) {
            Some(class) => {
                add_notes_on_class(class, notes);
                volumes.timings = timings_of(class);
                (volumes.of_members, volumes.zones) =
                    (Some(topology_of(class)), allowed_zones(class));
            }
            None if of_members == default => notes.add_environment(
                "zonal volumes, assumed because the input has no default StorageClass".to_owned(),
            ),
            None => notes.add_environment(format!(
                "zonal volumes, assumed because the input has no StorageClass {of_members}"
            )),
        }
        volumes
    }

    pub(super) fn classes(&self, stand_in: VolumeTopology) -> Vec<Value> {
        let stand_ins = self.stand_ins.iter().map(|(name, is_default)| {
            let topology = if name == SHARED_CLASS { VolumeTopology::Everywhere } else { stand_in };
            let mut class = class_object(name, topology, *is_default);
            class["allowVolumeExpansion"] = true.into();
            class
        });
        self.given.iter().cloned().chain(stand_ins).collect()
    }
}

fn add_notes_on_class(class: &Value, notes: &mut Notes) {
    let (name, provisioner, topology) =
        (class.name(), class.text("/provisioner"), topology_of(class));
    let volumes = match topology {
        VolumeTopology::Everywhere => "volumes that every node can mount",
        VolumeTopology::Node => "node-local volumes",
        VolumeTopology::Zone => "zonal volumes",
    };
    notes.add_environment(match known_topology(class) {
        Some(_) => {
            format!("{volumes}, judging by the provisioner {provisioner} of StorageClass {name}")
        }
        None => format!(
            "{volumes}, assumed as the worst case, because the provisioner {provisioner} of \
             StorageClass {name} is unknown. If they can move within a zone, replace it with {}",
            VolumeTopology::Zone.provisioner()
        ),
    });
    if topology != VolumeTopology::Everywhere
        && class["volumeBindingMode"] != "WaitForFirstConsumer"
    {
        notes.add_not_modelled(format!(
            "StorageClass {name} binds volumes immediately, and may put them all in one place. The \
             run assumes `volumeBindingMode: WaitForFirstConsumer`"
        ));
    }
    let terms = class.items("/allowedTopologies").iter();
    let keys = terms.flat_map(|it| it.items("/matchLabelExpressions")).map(|it| it.text("/key"));
    for key in keys.filter(|it| !is_zone_key(it)) {
        notes.add_not_modelled(format!(
            "StorageClass {name} limits volumes by {key}. If that leaves fewer zones or nodes, the \
             results are too good"
        ));
    }
    if class["parameters"].as_object().is_some_and(|it| !it.is_empty()) {
        notes.add_not_modelled(format!(
            "the parameters of StorageClass {name}, such as its IOPS or a second zone"
        ));
    }
}

fn simulated_class(given: &Value, is_default: bool) -> Value {
    let mut class = class_object(given.name(), topology_of(given), is_default);
    for field in ["allowVolumeExpansion", "reclaimPolicy"] {
        if !given[field].is_null() {
            class[field] = given[field].clone();
        }
    }
    // A CSI driver has its own label for the zone, which the nodes may lack.
    if let Some(zones) = allowed_zones(given) {
        class["allowedTopologies"] =
            json!([{"matchLabelExpressions": [{"key": ZONE_LABEL, "values": zones}]}]);
    }
    class
}

fn allowed_zones(class: &Value) -> Option<BTreeSet<String>> {
    let terms =
        class.items("/allowedTopologies").iter().flat_map(|it| it.items("/matchLabelExpressions"));
    let values = terms.filter(|it| is_zone_key(it.text("/key"))).flat_map(|it| it.items("/values"));
    let zones: BTreeSet<String> = values.filter_map(|it| it.as_str().map(str::to_owned)).collect();
    (!zones.is_empty()).then_some(zones)
}

fn class_object(name: &str, topology: VolumeTopology, is_default: bool) -> Value {
    let mut class = json!({
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name},
        "provisioner": topology.provisioner(),
        "volumeBindingMode": "WaitForFirstConsumer",
    });
    if is_default {
        class["metadata"]["annotations"] = json!({DEFAULT_CLASS_ANNOTATION: "true"});
    }
    class
}
