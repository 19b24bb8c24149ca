//! Tests that the generated resources work with platform-assigned user IDs, mixed-OS nodes, GitOps tools and node
//! drains.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{
    EtcdCluster,
    resources::{pod_disruption_budget, stateful_set},
    validate::{Desired, validate},
};
use serde_json::{Value, json};

fn desired_from_spec(spec: &Value) -> Desired {
    let cluster: EtcdCluster = serde_json::from_value(json!({
        "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
        "metadata": {"name": "demo", "namespace": "n", "uid": "u"}, "spec": spec,
    }))
    .expect("an EtcdCluster");
    validate(&cluster, "cluster.local").expect("a valid one")
}

fn pod_spec(spec: &Value) -> Value {
    let set = stateful_set::stateful_set(&desired_from_spec(spec), 3, &Quantity("1Gi".into()));
    set["spec"]["template"]["spec"].clone()
}

#[test]
fn user_ids_can_be_left_to_the_platform() {
    let context = |spec: Value| pod_spec(&spec)["securityContext"].clone();
    let usual = context(json!({}));
    assert_eq!([&usual["runAsUser"], &usual["fsGroup"]], [65532, 65532]);
    let left = context(json!({"podTemplate": {"securityContext": {}}}));
    assert_eq!([&left["runAsUser"], &left["fsGroup"]], [&Value::Null, &Value::Null]);
    assert_eq!(left["runAsNonRoot"], true);
    let own = context(json!({"podTemplate": {"securityContext": {"runAsUser": 1_000_800_000}}}));
    assert_eq!(own["runAsUser"], 1_000_800_000);
}

#[test]
fn members_are_scheduled_on_linux_nodes() {
    let selector = |spec: Value| pod_spec(&spec)["nodeSelector"].clone();
    assert_eq!(selector(json!({})), json!({"kubernetes.io/os": "linux"}));
    let fast = json!({"podTemplate": {"nodeSelector": {"disk": "fast"}}});
    assert_eq!(selector(fast.clone())["kubernetes.io/os"], "linux");
    assert_eq!(selector(fast)["disk"], "fast");
}

#[test]
fn gitops_tools_do_not_prune_retained_pvcs() {
    let claim = stateful_set::claim_template(
        &desired_from_spec(&json!({})),
        "c".into(),
        &Quantity("1Gi".into()),
    );
    let annotations = claim.metadata.annotations.expect("annotations");
    let argo = &annotations["argocd.argoproj.io/sync-options"];
    assert_eq!(argo, "Prune=false,Delete=false");
}

#[test]
fn operator_namespace_is_not_pruned_and_its_pdb_allows_drains() {
    let read = |file: &str| {
        let path = format!("{}/../kind-config/{file}", env!("CARGO_MANIFEST_DIR"));
        std::fs::read_to_string(path).expect("it is there")
    };
    let namespace: Value = serde_saphyr::from_str(&read("namespace/namespace.yaml")).expect("YAML");
    let definition = json!(operator::cluster_crd().metadata.annotations);
    for tool in ["argocd.argoproj.io/sync-options", "kustomize.toolkit.fluxcd.io/prune"] {
        let word = &namespace["metadata"]["annotations"][tool];
        assert!(word.is_string() && *word == definition[tool], "{tool}");
    }
    for file in ["operator/operator.yaml", "chart/templates/operator.yaml"] {
        let text = read(file);
        let budget = text.split("\n---\n").find(|it| it.contains("kind: PodDisruptionBudget"));
        let budget = budget.expect("a budget");
        assert!(budget.contains("unhealthyPodEvictionPolicy: AlwaysAllow"), "{file}");
    }
}

#[test]
fn pdb_allows_draining_one_and_two_member_clusters() {
    let least = |voters| {
        pod_disruption_budget(&desired_from_spec(&json!({})), voters)["spec"]["minAvailable"]
            .clone()
    };
    assert_eq!([1, 2, 3, 4, 5].map(least), [0, 1, 2, 3, 3]);
}
