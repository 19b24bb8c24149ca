//! Tests recovery after all certificates expire while the operator is down.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use operator::tls::{
    ActiveCertificates, CertKeyPair, ClusterCas, DesiredCertificates, RotatingCa, TlsClient,
    expiry_time, split_pem_bundle,
};
use serde_json::json;
use simulator::{determinism::simulate, net::HostKillMode, world::CallCounter};
use tokio::time::sleep;

use crate::stage::{Stage, options};

fn secret_text(secret: &Secret, key: &str) -> String {
    let data = secret.data.as_ref().expect("data");
    String::from_utf8(data[key].0.clone()).expect("a text")
}

fn key_pair(secret: &Secret, name: &str) -> CertKeyPair {
    CertKeyPair {
        certificate: secret_text(secret, &format!("{name}.crt")),
        key: secret_text(secret, &format!("{name}.key")),
    }
}

impl Stage {
    async fn get_secret(&self, name: &str) -> Secret {
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        secrets.get(name).await.expect("a Secret")
    }

    async fn store_key_pairs(&self, name: &str, pairs: &[(&str, &CertKeyPair)]) {
        let data = pairs.iter().flat_map(|(name, pair)| {
            let of = |what, text: &String| (format!("{name}.{what}"), json!(text));
            [of("crt", &pair.certificate), of("key", &pair.key)]
        });
        let data: serde_json::Map<_, _> = data.collect();
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        let patch = Patch::Merge(json!({"stringData": data}));
        let written = secrets.patch(name, &PatchParams::default(), &patch).await;
        written.expect("written");
    }

    /// Replaces the member and client certificates with ones that were issued `days` ago.
    async fn backdate_all_certificates(&self, days: i64) {
        let authority = self.get_secret("demo-ca").await;
        let both = |current, next| RotatingCa {
            current: key_pair(&authority, current),
            next: key_pair(&authority, next),
        };
        let signers = ClusterCas { clients: both("tls", "next"), peers: both("peer", "next-peer") };
        let names = ["demo-client.default.svc.cluster.local", "localhost"].map(str::to_owned);
        let then = self.sim.world.clock().now() - SignedDuration::from_hours(24 * days);
        let old = ActiveCertificates::issue_for_new_cluster(&DesiredCertificates {
            signers: &signers,
            own: None,
            names: &names,
            joined: None,
            peer_names: &names,
            members_know: true,
            members_show: true,
            now: then,
        });
        let old = old.expect("certificates");
        let all = [
            ("tls", &old.server),
            ("operator", &old.operator),
            ("client", &old.user),
            ("peer", &old.peer),
            ("peer-client", &old.peer_client),
        ];
        self.store_key_pairs("demo-tls", &all).await;
        self.store_key_pairs("demo-client-tls", &[("tls", &old.user)]).await;
    }

    /// Whether a client that uses the current contents of the client Secret can write a key.
    async fn can_client_write(&self) -> bool {
        let secret = self.get_secret("demo-client-tls").await;
        let (name, authorities) = (
            "demo-client.default.svc.cluster.local",
            split_pem_bundle(&secret_text(&secret, "ca.crt")),
        );
        let own = key_pair(&secret, "tls");
        let tls = TlsClient::new(&authorities, Some(&own), name).expect("a client");
        let world = &self.sim.world;
        let host = world.net().add_host("application").expect("an address");
        let calls = CallCounter::default();
        let dialled = world.dial_etcd_with_tls(host, name, 2379, &calls, Some(&tls));
        let served = match dialled.await {
            Ok(mut client) => client.put("k", "v", None).await.is_ok(),
            Err(_) => false,
        };
        world.net().remove_host(host);
        served
    }
}

#[test]
fn restarted_operator_renews_expired_certificates() {
    let run = simulate(31, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let operator = stage.operator("only");
        stage.create("demo", 3).await;
        stage.until_ready(3).await;
        stage.edit(json!({"tls": {}})).await;
        stage.until("demo", |status| status["tls"]["peers"] == "Secure").await;
        stage.until_ready(3).await;
        assert!(stage.can_client_write().await);

        operator.kill(HostKillMode::Process);
        stage.backdate_all_certificates(370).await;
        // Entries that the user has added must not prevent the renewal.
        let copy = key_pair(&stage.get_secret("demo-client-tls").await, "tls");
        stage.store_key_pairs("demo-client-tls", &[("copy", &copy)]).await;
        // Wait for the kubelets to refresh the mounted Secrets.
        sleep(Duration::from_secs(180)).await;
        assert!(!stage.can_client_write().await);

        operator.restart(options("only"));
        let mut waited = 0;
        while !stage.can_client_write().await {
            assert!(waited < 60, "{:#}", stage.status("demo").await);
            waited += 1;
            sleep(Duration::from_secs(5)).await;
        }
        stage.until_ready(3).await;
    });
    run.expect("a simulation");
}

#[test]
fn certificates_are_renewed_while_disabling_tls_waits() {
    let run = simulate(32, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {}})).await;
        stage.until("demo", |status| status["tls"]["peers"] == "Secure").await;
        stage.until_ready(1).await;
        // Like an external member, a restart that is never approved keeps peer TLS on.
        stage.edit(json!({"tls": false, "maintenance": {"windows": []}})).await;
        sleep(Duration::from_secs(30)).await;
        let before = stage.get_secret("demo-tls").await;

        stage.backdate_all_certificates(300).await;
        sleep(Duration::from_secs(60)).await;
        let after = stage.get_secret("demo-tls").await;
        let expected = stage.sim.world.clock().now() + SignedDuration::from_hours(24 * 360);
        for key in ["peer.crt", "peer-client.crt", "tls.crt", "operator.crt", "client.crt"] {
            assert!(expiry_time(&secret_text(&after, key)).expect("a date") > expected, "{key}");
        }
        for key in ["ca.crt", "client-ca.crt", "peer-ca.crt"] {
            assert_eq!(secret_text(&after, key), secret_text(&before, key));
        }
    });
    run.expect("a simulation");
}
