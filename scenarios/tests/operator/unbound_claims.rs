//! Tests a new member's PVC that its provisioner never binds.

use std::time::Duration;

use k8s_openapi::api::{core::v1::PersistentVolumeClaim, storage::v1::StorageClass};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, Patch, PatchParams},
};
use serde_json::json;
use simulator::determinism::simulate;
use tokio::time::sleep;

use crate::one_cluster::Stage;

#[test]
fn a_pvc_that_stays_unbound_gives_up_its_selected_node() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        stage.create(1).await;
        stage.until_settled(1).await;
        let classes = Api::<StorageClass>::all(stage.user.clone());
        classes.delete("standard", &DeleteParams::default()).await.expect("the default class");
        stage.scale(2).await;
        stage
            .until("a new PVC", async || stage.all::<PersistentVolumeClaim>().await.len() == 2)
            .await;
        // The Node object exists, so its lookup proves nothing, as for an operator that may not read it.
        let node =
            json!({"metadata": {"annotations": {"volume.kubernetes.io/selected-node": "node-1"}}});
        let (claims, name) = (stage.objects::<PersistentVolumeClaim>(), stage.claim_of(1).await);
        let stuck = claims.patch(&name, &PatchParams::default(), &Patch::Merge(node)).await;
        let stuck = stuck.expect("patched").uid();
        let is_replaced =
            async || claims.get_opt(&name).await.expect("read").is_some_and(|it| it.uid() != stuck);
        sleep(Duration::from_mins(9)).await;
        assert!(!is_replaced().await, "a slow provisioner gets as long as the scheduler waits");
        stage.until("the PVC is replaced", is_replaced).await;
    })
    .expect("the simulation ends");
}
