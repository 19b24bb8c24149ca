//! Applying manifests.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind},
};
use simulator_kubernetes::{Cluster, ClusterError};

use crate::fixtures::{config_map, config_maps, value};

const WIDGETS: &str = "
---
# A document with only a comment.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  names: {kind: Widget, plural: widgets}
  scope: Namespaced
  versions:
    - name: v1
      served: true
      storage: true
      schema:
        openAPIV3Schema:
          type: object
          properties:
            size: {type: integer, maximum: 5, default: 2}
---
apiVersion: v1
kind: List
items:
  - {apiVersion: v1, kind: Namespace, metadata: {name: shop}}
  - {apiVersion: example.com/v1, kind: Widget, metadata: {name: a, namespace: shop}}
";

#[tokio::test(start_paused = true)]
async fn a_manifest_can_define_a_kind_use_it_and_be_applied_again() {
    let cluster = Cluster::start();
    cluster.apply(WIDGETS).unwrap();
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("example.com", "v1", "Widget"));
    let widgets = Api::<DynamicObject>::namespaced_with(cluster.client(), "shop", &kind);
    assert_eq!(widgets.get("a").await.unwrap().data["size"], 2);

    let before = tokio::time::Instant::now();
    widgets.create(&Default::default(), &DynamicObject::new("b", &kind)).await.unwrap();
    assert!(before.elapsed() < Duration::from_secs(1), "the CRD still counted as new");

    let large = "{apiVersion: example.com/v1, kind: Widget, metadata: {name: c}, size: 9}";
    let error = cluster.apply(large).unwrap_err();
    assert!(error.to_string().contains("should be less than or equal to 5"), "{error}");
    cluster.apply(&WIDGETS.replace("maximum: 5", "maximum: 9")).unwrap();
    cluster.apply(large).unwrap();
}

#[tokio::test(start_paused = true)]
async fn applying_an_object_takes_over_fields_of_other_managers() {
    let cluster = Cluster::start();
    let maps = config_maps(cluster.client());
    maps.create(&Default::default(), &config_map("a", "old")).await.unwrap();
    cluster.apply_object(&config_map("a", "new")).unwrap();
    assert_eq!(value(&maps.get("a").await.unwrap()), "new");
}

#[tokio::test(start_paused = true)]
async fn bad_manifests_are_errors() {
    let cluster = Cluster::start();
    assert!(matches!(cluster.apply("a: ["), Err(ClusterError::Syntax(_))));
    assert!(matches!(cluster.apply("# nothing"), Err(ClusterError::EmptyManifest)));
    assert!(matches!(cluster.apply("deploy/crd.yaml"), Err(ClusterError::MissingKind)));
    let unknown = cluster.apply("{apiVersion: example.com/v1, kind: Widget}");
    assert!(matches!(unknown, Err(ClusterError::UnknownKind { .. })));
    for metadata in ["{}", "{name: 'a b'}", "{name: 'a?b'}", "{name: a, namespace: missing}"] {
        let result =
            cluster.apply(&format!("{{apiVersion: v1, kind: Secret, metadata: {metadata}}}"));
        assert!(matches!(result, Err(ClusterError::Rejected { .. })), "{metadata}: {result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_manifest_may_have_octal_numbers_crlf_and_a_byte_order_mark() {
    let cluster = Cluster::start();
    let pod = "\u{feff}apiVersion: v1\r\nkind: Pod\r\nmetadata: {name: a}\r\nspec:\r\n  \
        containers: [{name: a, image: a}]\r\n  \
        volumes: [{name: a, secret: {secretName: a, defaultMode: 0640}}]\r\n---\r\n";
    cluster.apply(pod).unwrap();
    let pod = Api::<Pod>::default_namespaced(cluster.client()).get("a").await.unwrap();
    assert_eq!(serde_json::json!(pod.spec)["volumes"][0]["secret"]["defaultMode"], 0o640);
}
