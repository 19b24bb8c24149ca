//! The objects that an API server has when it starts, such as the `default` namespace and the default RBAC roles.
//!
//! Most are in `initial_objects.jsonl`, which `simulator/tests/kubernetes/tables.rs` records from a real server. All
//! servers of a process share those, so they cost a new server neither revisions nor random numbers.

use std::sync::{Arc, LazyLock};

use jiff::Timestamp;
use rand::{SeedableRng, rngs::SmallRng};
use serde_json::{Value, json};

use super::{
    ApiServer, Resource,
    kinds::system_priority_classes,
    names,
    resource::{BUILT_INS, CLUSTER_ROLES, NAMESPACES, PRIORITY_CLASSES, SERVICES},
    storage::store::INITIAL_RESOURCE_VERSION,
};
use crate::{object::Meta, selector::selects};

/// The creation time of the shared objects: the release day of Kubernetes 1.34.
const CREATION_TIME: &str = "2025-08-27T00:00:00Z";

type SharedObjects = Vec<(&'static Resource, Arc<Value>)>;

static STANDALONE_OBJECTS: LazyLock<SharedObjects> = LazyLock::new(|| {
    let lines = include_str!("initial_objects.jsonl").lines();
    let recorded = lines.map(|line| serde_json::from_str(line).expect("the recording is JSON"));
    let statuses = ["controller-manager", "etcd-0", "scheduler"].map(|name| {
        let healthy = json!({"type": "Healthy", "status": "True", "message": "ok"});
        json!({"apiVersion": "v1", "kind": "ComponentStatus", "metadata": {"name": name}, "conditions": [healthy]})
    });
    let mut rng = SmallRng::seed_from_u64(u64::MAX);
    recorded.chain(statuses).map(|object| with_server_metadata(object, &mut rng)).collect()
});

/// The same objects after the controller manager has filled in the aggregated ClusterRoles.
static CLUSTER_OBJECTS: LazyLock<SharedObjects> = LazyLock::new(|| {
    let mut objects = STANDALONE_OBJECTS.clone();
    // Each of these roles includes the one before it.
    for name in ["view", "edit", "admin"] {
        let is_role = |it: &(&Resource, Arc<Value>)| it.0.id == CLUSTER_ROLES.id;
        let index = objects.iter().position(|it| is_role(it) && it.1.name() == name);
        let index = index.expect("the recording has the user-facing roles");
        let selector = &objects[index].1["aggregationRule"]["clusterRoleSelectors"][0];
        let sources = objects
            .iter()
            .filter(|it| is_role(it) && selects(selector, &it.1["metadata"]["labels"]));
        let rules = sources.flat_map(|(_, role)| role.items("/rules")).cloned().collect();
        Arc::make_mut(&mut objects[index].1)["rules"] = rules;
    }
    objects
});

fn with_server_metadata(mut object: Value, rng: &mut SmallRng) -> (&'static Resource, Arc<Value>) {
    object["metadata"]["uid"] = names::generate_uid(rng).into();
    object["metadata"]["resourceVersion"] = INITIAL_RESOURCE_VERSION.into();
    object["metadata"]["creationTimestamp"] = CREATION_TIME.into();
    let resource = BUILT_INS.iter().find(|it| object["kind"] == *it.kind);
    (resource.expect("an initial object has a built-in kind"), Arc::new(object))
}

impl ApiServer {
    pub(super) fn create_initial_objects(&mut self, now: Timestamp) {
        let range = self.options.service_range;
        let cidr = json!({
            "apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": "kubernetes"},
            "spec": {"cidrs": [range.to_cidr()]}, "status": {},
        });
        let cidr = with_server_metadata(cidr, &mut SmallRng::seed_from_u64(u64::MAX - 1));
        let shared =
            if self.options.is_standalone { &STANDALONE_OBJECTS } else { &CLUSTER_OBJECTS };
        for (resource, object) in shared.iter().chain([&cidr]) {
            self.store.preload(&resource.id, Arc::clone(object));
        }
        let namespaces = ["default", "kube-node-lease", "kube-public", "kube-system"];
        let namespaces = namespaces.map(|name| (&NAMESPACES, json!({"metadata": {"name": name}})));
        let own_service = json!({
            "metadata": {
                "namespace": "default", "name": "kubernetes",
                "labels": {"component": "apiserver", "provider": "kubernetes"},
            },
            "spec": {
                "clusterIP": range.address(1).to_string(),
                "ports": [{"name": "https", "port": 443, "targetPort": 6443}],
            },
        });
        let classes = system_priority_classes().map(|class| (&PRIORITY_CLASSES, class));
        for (r, object) in namespaces.into_iter().chain([(&SERVICES, own_service)]).chain(classes) {
            let created = self.create(now, "kube-apiserver", r, object);
            created.expect("creating the initial objects of a new cluster should succeed");
        }
    }
}
