//! Tests recovery after all certificates expire while the operator is down.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use operator::tls::{Authorities, InUse, Pair, Signers, TlsClient, Wanted, split};
use serde_json::json;
use simulator::{determinism::simulate, net::Death, world::Counter};
use tokio::time::sleep;

use crate::stage::{Stage, options};

fn text(secret: &Secret, key: &str) -> String {
    let data = secret.data.as_ref().expect("data");
    String::from_utf8(data[key].0.clone()).expect("a text")
}

fn pair(secret: &Secret, name: &str) -> Pair {
    Pair {
        certificate: text(secret, &format!("{name}.crt")),
        key: text(secret, &format!("{name}.key")),
    }
}

impl Stage {
    async fn secret(&self, name: &str) -> Secret {
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        secrets.get(name).await.expect("a Secret")
    }

    async fn store(&self, name: &str, pairs: &[(&str, &Pair)]) {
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

    /// Replaces the member and client certificates with expired ones, issued 370 days ago.
    async fn age_all_certificates(&self) {
        let authority = self.secret("demo-ca").await;
        let both = |current, next| Authorities {
            current: pair(&authority, current),
            next: pair(&authority, next),
        };
        let signers = Signers { clients: both("tls", "next"), peers: both("peer", "next-peer") };
        let names = ["demo-client.default.svc.cluster.local", "localhost"].map(str::to_owned);
        let then = self.sim.world.clock().now() - SignedDuration::from_hours(24 * 370);
        let old = InUse::first(&Wanted {
            signers: &signers,
            own: None,
            names: &names,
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
        self.store("demo-tls", &all).await;
        self.store("demo-client-tls", &[("tls", &old.user)]).await;
    }

    /// Whether a client that uses the current contents of the client Secret can write a key.
    async fn is_served(&self) -> bool {
        let secret = self.secret("demo-client-tls").await;
        let (name, authorities) =
            ("demo-client.default.svc.cluster.local", split(&text(&secret, "ca.crt")));
        let own = pair(&secret, "tls");
        let tls = TlsClient::new(&authorities, Some(&own), name).expect("a client");
        let world = &self.sim.world;
        let host = world.net().add_host("application").expect("an address");
        let calls = Counter::default();
        let dialled = world.dial_etcd_over(host, name, 2379, &calls, Some(&tls));
        let served = match dialled.await {
            Ok(mut client) => client.put("k", "v", None).await.is_ok(),
            Err(_) => false,
        };
        world.net().remove_host(host);
        served
    }
}

#[test]
fn an_operator_that_comes_back_after_a_year_lets_everybody_in_again() {
    let run = simulate(31, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let operator = stage.operator("only");
        stage.create("demo", 3).await;
        stage.until_ready(3).await;
        stage.edit(json!({"tls": {}})).await;
        stage.until("demo", |status| status["tls"]["peers"] == "Secure").await;
        stage.until_ready(3).await;
        assert!(stage.is_served().await);

        operator.kill(Death::Process);
        stage.age_all_certificates().await;
        // Wait for the kubelets to refresh the mounted Secrets.
        sleep(Duration::from_secs(180)).await;
        assert!(!stage.is_served().await);

        operator.restart(options("only"));
        let mut waited = 0;
        while !stage.is_served().await {
            assert!(waited < 60, "{:#}", stage.status("demo").await);
            waited += 1;
            sleep(Duration::from_secs(5)).await;
        }
        stage.until_ready(3).await;
    });
    run.expect("a simulation");
}
