//! Tests a cluster whose server certificate is issued by cert-manager.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering::SeqCst},
};

use chaos::world::reject_call;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, PostParams},
};
use operator::tls::ClusterCas;
use serde_json::json;
use simulator::{
    determinism::simulate,
    world::{InterceptDecision, OutgoingCall, OutgoingCallInterceptor},
};

use crate::one_cluster::Stage;

/// Creates the cert-manager Issuer `company`, backed by a private CA.
async fn create_issuer(stage: &Stage) {
    let signers = ClusterCas::new("company", stage.sim.world.clock().now()).expect("authorities");
    let authority = signers.clients.current;
    let secret = json!({
        "metadata": {"name": "company"},
        "stringData": {"tls.crt": authority.certificate, "tls.key": authority.key},
    });
    let secrets: Api<Secret> = Api::default_namespaced(stage.user.clone());
    let secret = serde_json::from_value(secret).expect("a Secret");
    secrets.create(&PostParams::default(), &secret).await.expect("stored");
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("cert-manager.io", "v1", "Issuer"));
    let issuers: Api<DynamicObject> = Api::default_namespaced_with(stage.user.clone(), &kind);
    let issuer = DynamicObject::new("company", &kind);
    let issuer = issuer.data(json!({"spec": {"ca": {"secretName": "company"}}}));
    issuers.create(&PostParams::default(), &issuer).await.expect("stored");
}

#[test]
fn new_cluster_waits_for_its_certificate_and_names_the_issuer() {
    simulate(1, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let tls = json!({"issuerRef": {"name": "company"}});
        stage.create_with(json!({"size": 1, "tls": tls})).await;
        let says = async |wanted: &str, reason: &str| {
            let (status, because, message) = stage.condition("Ready").await;
            status == "False" && because == reason && message.contains(wanted)
        };
        stage
            .until("cert-manager is reported as missing", || {
                says("cert-manager is not installed", "InvalidSpec")
            })
            .await;
        stage.sim.world.install_cert_manager().expect("installed");
        stage
            .until("the Issuer is reported as missing", || {
                says("with Issuer company yet", "CertificateAwaited")
            })
            .await;
        let (_, _, message) = stage.condition("Ready").await;
        assert!(message.contains("`kubectl describe certificaterequests -n default`"), "{message}");
        create_issuer(&stage).await;
        stage.until("running", async || stage.status().await["phase"] == "Running").await;
        let shown = stage.objects::<Secret>().get("demo-tls").await.expect("a Secret");
        let signed = stage.objects::<Secret>().get("demo-server-tls").await;
        let signed = signed.expect("a Secret").data.expect("data");
        assert_eq!(shown.data.expect("data")["tls.crt"], signed["tls.crt"]);
        // Vault only signs requests that have a common name.
        let kind = GroupVersionKind::gvk("cert-manager.io", "v1", "Certificate");
        let kind = ApiResource::from_gvk(&kind);
        let asked: Api<DynamicObject> = Api::default_namespaced_with(stage.user.clone(), &kind);
        let asked = asked.get("demo-server-tls").await.expect("a Certificate");
        let name = &asked.data["spec"]["commonName"];
        assert_eq!(name, "demo-client.default.svc.cluster.local");
    })
    .unwrap();
}

#[derive(Default)]
struct CertManagerWebhook {
    is_down: AtomicBool,
}

impl OutgoingCallInterceptor for CertManagerWebhook {
    fn rule(&self, call: &OutgoingCall) -> InterceptDecision {
        if call.writes && call.path.contains("/cert-manager.io/") && self.is_down.load(SeqCst) {
            return reject_call(500, "InternalError", "failed calling webhook");
        }
        InterceptDecision::Pass
    }
}

#[test]
fn cluster_scales_while_the_cert_manager_webhook_is_down() {
    simulate(2, async |simulation| {
        let webhook = Arc::new(CertManagerWebhook::default());
        let stage = Stage::set_on(&simulation, Some(webhook.clone())).await;
        stage.sim.world.install_cert_manager().expect("installed");
        create_issuer(&stage).await;
        stage.create_with(json!({"size": 1, "tls": {"issuerRef": {"name": "company"}}})).await;
        stage.until("running", async || stage.status().await["phase"] == "Running").await;

        webhook.is_down.store(true, SeqCst);
        stage.edit(json!({"size": 3, "tls": {"dnsNames": ["etcd.example.org"]}})).await;
        stage.until("scaled", async || stage.status().await["readyReplicas"] == 3).await;
        let (_, _, message) = stage.condition("CertificatesValid").await;
        assert!(message.contains("failed calling webhook"), "{message}");

        webhook.is_down.store(false, SeqCst);
        stage.until("valid", async || stage.condition("CertificatesValid").await.0 == "True").await;
    })
    .unwrap();
}
