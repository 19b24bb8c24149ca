//! Tests user-provided certificates, including invalid ones.

use std::collections::BTreeMap;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use operator::{
    api::EtcdUser,
    explain::explain,
    tls::{
        ActiveCertificates, CertKeyPair, ClusterCas, DesiredCertificates, ExternalCertificate,
        TlsClient, split_pem_bundle,
    },
};
use serde_json::{Value, json};
use simulator::{determinism::simulate, world::CallCounter};
use tokio::time::{Instant, sleep};

use crate::stage::Stage;

impl Stage {
    /// Writes a certificate for `name` to the Secret `own`, in cert-manager's format. Returns a TLS client that has
    /// another certificate from the same CA.
    async fn store_user_certificate(&self, name: &str) -> TlsClient {
        let (now, names) = (self.sim.world.clock().now(), [name.to_owned()]);
        let signers = ClusterCas::new("corp", now).expect("authorities");
        let made = ActiveCertificates::issue_for_new_cluster(&DesiredCertificates {
            signers: &signers,
            own: None,
            names: &names,
            joined: None,
            peer_names: &names,
            members_know: true,
            members_show: true,
            now,
        });
        let made = made.expect("certificates");
        let stranger = TlsClient::new(&made.authorities, Some(&made.user), name);
        let data = [
            ("tls.crt", made.server.certificate),
            ("tls.key", made.server.key),
            ("ca.crt", made.authorities.concat()),
        ];
        let data = data.map(|(key, text)| (key.to_owned(), ByteString(text.into_bytes())));
        let mut secret = Secret { data: Some(BTreeMap::from(data)), ..Secret::default() };
        secret.metadata.name = Some("own".to_owned());
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        // The Secret does not exist on the first call.
        let _ = secrets.delete("own", &DeleteParams::default()).await;
        let stored = secrets.create(&PostParams::default(), &secret).await;
        stored.expect("a Secret");
        stranger.expect("a client")
    }

    /// Whether the members' TLS Secret has the server certificate from the Secret `own`.
    async fn is_user_certificate_active(&self) -> bool {
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        let provided = secrets.get("own").await.expect("a Secret").data.expect("data");
        let active = secrets.get("demo-tls").await.expect("a Secret").data.expect("data");
        provided["tls.crt"] == active["tls.crt"]
    }

    async fn create_billing_user(&self) {
        let user = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdUser",
            "metadata": {"name": "billing"},
            "spec": {"clusterRef": {"name": "demo"}, "permissions": [{"prefix": "/billing/"}]},
        });
        let user: EtcdUser = serde_json::from_value(user).expect("an EtcdUser");
        let users: Api<EtcdUser> = Api::default_namespaced(self.user.clone());
        users.create(&PostParams::default(), &user).await.expect("stored");
        sleep(std::time::Duration::from_secs(60)).await;
    }

    async fn accepts_client(&self, client: &TlsClient) -> bool {
        // The pod is restarting.
        let Some(host) = self.sim.pods.pod_host_id("default", "demo-0") else {
            return false;
        };
        let (address, counter) = ("demo-0.demo.default.svc.cluster.local", CallCounter::default());
        let world = &self.sim.world;
        let dialled = world.dial_etcd_with_tls(host, address, 2379, &counter, Some(client));
        match dialled.await {
            Ok(mut client) => client.put("key", "1", None).await.is_ok(),
            Err(_) => false,
        }
    }

    async fn wait_for_certificates_condition(&self, valid: &str, because: &str) {
        let says = |status: &Value| {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            let found = conditions.find(|it| it["type"] == "CertificatesValid");
            found.is_some_and(|it| {
                let message = it["message"].as_str().unwrap_or_default();
                it["status"] == valid && message.contains(because)
            })
        };
        self.until("demo", says).await;
    }
}

#[test]
fn cluster_keeps_running_while_the_user_certificate_is_missing_or_invalid() {
    let over_tls = json!(["https://demo-client.default.svc.cluster.local:2379"]);
    let run = simulate(21, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.until_ready(1).await;
        let brought = json!({"tls": {"secretRef": {"name": "own"}}});
        stage.edit(brought).await;
        stage.wait_for_certificates_condition("False", "Secret own does not exist").await;
        stage.scale(3).await;
        stage.until_ready(3).await;

        stage.store_user_certificate("etcd.example.org").await;
        stage.wait_for_certificates_condition("False", "is valid for etcd.example.org").await;
        stage.store_user_certificate("demo-client.default.svc").await;
        stage.wait_for_certificates_condition("True", "").await;
        stage.until("demo", |status| status["endpoints"] == over_tls).await;

        stage.until_ready(3).await;
        let explained =
            explain(&operator.create_api_clients(), "cluster.local", "default", "demo").await;
        let explained = explained.expect("an explanation");
        let text = explained.to_string();
        let shows = "tls     presents a certificate issued by CN=corp-ca-";
        assert_eq!(text.matches(shows).count(), 3, "{text}");
        for member in explained.members {
            let tls = member.tls.expect("certificates");
            let signer = tls.signer.expect("one that is shown");
            assert!(signer.starts_with("CN=corp-ca-"), "{signer}");
            assert!(tls.not_after.is_some() && tls.trusts.is_some());
        }

        // Members keep their current certificate if its replacement is invalid.
        stage.store_user_certificate("etcd.example.org").await;
        stage.scale(5).await;
        stage.until_ready(5).await;
        let goes_on = "members keep using their current certificate";
        stage.wait_for_certificates_condition("False", goes_on).await;
    });
    run.expect("a simulation");
}

#[test]
fn client_certificates_from_the_server_ca_are_accepted_only_if_trusted() {
    let run = simulate(22, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        let stranger = stage.store_user_certificate("demo-client.default.svc").await;
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {"secretRef": {"name": "own"}}})).await;
        let over_tls = json!(["https://demo-client.default.svc.cluster.local:2379"]);
        stage.until("demo", |status| status["endpoints"] == over_tls).await;
        let told = "trustIssuerForClients is not set, so the members reject";
        stage.wait_for_certificates_condition("True", told).await;
        stage.until_ready(1).await;
        assert!(!stage.accepts_client(&stranger).await);

        let trusted = |wanted: Value| json!({"tls": {"trustIssuerForClients": wanted}});
        stage.edit(trusted(json!(true))).await;
        let began = Instant::now();
        while !stage.accepts_client(&stranger).await {
            assert!(began.elapsed().as_secs() < 120, "the client was never accepted");
            sleep(std::time::Duration::from_secs(1)).await;
        }
        // Unset, as in a cluster created by a release that did not have this field.
        stage.edit(trusted(Value::Null)).await;
        let told = "any certificate signed by CN=corp-ca-";
        stage.wait_for_certificates_condition("True", told).await;
        stage.until_ready(1).await;
        assert!(stage.accepts_client(&stranger).await);
    });
    run.expect("a simulation");
}

#[test]
fn certificate_is_replaced_after_its_only_name_has_left_the_spec() {
    let run = simulate(23, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.store_user_certificate("etcd.example.org").await;
        stage.create("demo", 1).await;
        let tls = json!({"secretRef": {"name": "own"}, "dnsNames": ["etcd.example.org"]});
        stage.edit(json!({"tls": tls})).await;
        stage.until("demo", |status| status["tls"]["peers"] == "Secure").await;
        stage.until_ready(1).await;
        assert!(stage.is_user_certificate_active().await);

        stage.edit(json!({"tls": {"secretRef": false, "dnsNames": []}})).await;
        sleep(std::time::Duration::from_secs(900)).await;
        assert!(!stage.is_user_certificate_active().await);
        stage.until_ready(1).await;
    });
    run.expect("a simulation");
}

#[test]
fn user_certificate_stays_while_an_etcd_user_keeps_tls_enabled() {
    let run = simulate(24, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.store_user_certificate("demo-client.default.svc").await;
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {"secretRef": {"name": "own"}}})).await;
        stage.until("demo", |status| status["tls"]["peers"] == "Secure").await;
        stage.until_ready(1).await;
        stage.create_billing_user().await;

        stage.edit(json!({"tls": false})).await;
        stage.wait_for_certificates_condition("False", "first delete the EtcdUser").await;
        sleep(std::time::Duration::from_secs(900)).await;
        assert!(stage.is_user_certificate_active().await);
    });
    run.expect("a simulation");
}

#[test]
fn immutable_user_secret_holds_back_only_the_ca_rotation() {
    let run = simulate(25, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {}})).await;
        stage.until("demo", |status| status["tls"]["peers"] == "Secure").await;
        stage.until_ready(1).await;
        stage.create_billing_user().await;
        let secrets: Api<Secret> = Api::default_namespaced(stage.user.clone());
        let active = async || {
            let data = secrets.get("demo-tls").await.expect("a Secret").data.expect("data");
            ["tls.crt", "client.crt"].map(|key| data[key].clone())
        };
        let before = active().await;

        let immutable = Patch::Merge(json!({"immutable": true}));
        secrets.patch("billing-etcd", &PatchParams::default(), &immutable).await.expect("patched");
        secrets.delete("demo-ca", &DeleteParams::default()).await.expect("deleted");
        stage.wait_for_certificates_condition("False", "billing-etcd").await;
        sleep(std::time::Duration::from_secs(360)).await;
        stage.scale(3).await;
        stage.until_ready(3).await;
        assert!(active().await == before, "the rotation must wait");

        secrets.delete("billing-etcd", &DeleteParams::default()).await.expect("deleted");
        stage.wait_for_certificates_condition("True", "").await;
        assert!(active().await != before, "the rotation must continue");
    });
    run.expect("a simulation");
}

#[test]
fn dns_names_stay_while_an_etcd_user_keeps_tls_enabled() {
    let run = simulate(26, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {"dnsNames": ["etcd.example.com"]}})).await;
        stage.until("demo", |status| status["tls"]["peers"] == "Secure").await;
        stage.until_ready(1).await;
        stage.create_billing_user().await;
        let secrets: Api<Secret> = Api::default_namespaced(stage.user.clone());
        let pem = async |key: &str| {
            let mut data = secrets.get("demo-tls").await.expect("a Secret").data.expect("data");
            String::from_utf8(data.remove(key).expect("the key").0).expect("PEM")
        };
        let before = pem("tls.crt").await;

        stage.edit(json!({"tls": false})).await;
        stage.wait_for_certificates_condition("False", "first delete the EtcdUser").await;
        secrets.delete("demo-ca", &DeleteParams::default()).await.expect("deleted");
        let started = Instant::now();
        while pem("tls.crt").await == before {
            assert!(started.elapsed().as_secs() < 1800, "the certificate must be reissued");
            sleep(std::time::Duration::from_secs(10)).await;
        }
        let server = CertKeyPair { certificate: pem("tls.crt").await, key: pem("tls.key").await };
        let authorities = split_pem_bundle(&pem("ca.crt").await);
        let reissued = ExternalCertificate { server, authorities };
        let names = ["etcd.example.com".to_owned()];
        reissued.validate_for_names(&names, stage.sim.world.clock().now()).expect("the name");
    });
    run.expect("a simulation");
}

#[test]
fn a_damaged_ca_secret_is_reported_and_left_unchanged() {
    let run = simulate(73, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {}})).await;
        stage.wait_for_certificates_condition("True", "valid").await;
        stage.until_ready(1).await;
        let secrets: Api<Secret> = Api::default_namespaced(stage.user.clone());
        let data = secrets.get("demo-ca").await.expect("a Secret").data.expect("data");
        let mix_up = Patch::Merge(json!({"data": {"tls.crt": data["peer.crt"]}}));
        let damaged = secrets.patch("demo-ca", &PatchParams::default(), &mix_up).await;
        stage.wait_for_certificates_condition("False", "tls.crt and tls.key are not").await;
        stage.scale(3).await;
        stage.until_ready(3).await;
        assert!(secrets.get("demo-ca").await.expect("a Secret") == damaged.expect("a Secret"));
        secrets.delete("demo-ca", &DeleteParams::default()).await.expect("it was there");
        stage.wait_for_certificates_condition("True", "valid").await;
    });
    run.expect("a simulation");
}
