//! Tests EtcdUsers, each of which has its own client certificate and key permissions.

use std::time::Duration;

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{
    Api,
    api::{DeleteParams, PostParams},
};
use operator::{
    api::EtcdUser,
    tls::{Pair, TlsClient, split},
};
use serde_json::{Value, json};
use simulator::{determinism::simulate, world::Counter};
use tokio::time::{Instant, sleep};

use crate::stage::Stage;

/// Builds a TLS client from the certificate, key and CA in `secret`.
fn client(secret: &Secret) -> TlsClient {
    let text = |key: &str| {
        let ByteString(bytes) = secret.data.as_ref().expect("data")[key].clone();
        String::from_utf8(bytes).expect("a text")
    };
    let own = Pair { certificate: text("tls.crt"), key: text("tls.key") };
    let authorities = split(&text("ca.crt"));
    TlsClient::new(&authorities, Some(&own), "demo-client.default.svc").expect("a client")
}

impl Stage {
    fn users(&self) -> Api<EtcdUser> {
        Api::default_namespaced(self.user.clone())
    }

    async fn add_user(&self, name: &str, permissions: Value) {
        let user = serde_json::from_value(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdUser",
            "metadata": {"name": name},
            "spec": {"clusterRef": {"name": "demo"}, "permissions": permissions},
        }));
        let (users, user) = (self.users(), user.expect("an EtcdUser"));
        let made = users.create(&PostParams::default(), &user).await;
        made.expect("a user");
    }

    async fn delete_user(&self, name: &str) {
        let users = self.users();
        let deleted = users.delete(name, &DeleteParams::default()).await;
        deleted.expect("the EtcdUser exists");
    }

    /// Waits until the EtcdUser's condition has status `ready` and a message containing `because`. Returns a TLS client
    /// built from its Secret, if any.
    async fn until_told(&self, name: &str, ready: &str, because: &str) -> Option<TlsClient> {
        let began = Instant::now();
        loop {
            let user = self.users().get(name).await.expect("the user");
            let status = user.status.unwrap_or_default();
            let told = status.conditions.first();
            if told.is_some_and(|it| it.status == ready && it.message.contains(because)) {
                let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
                let secret = secrets.get_opt(&status.secret_name?).await;
                return secret.expect("an answer").as_ref().map(client);
            }
            assert!(began.elapsed().as_secs() < 120, "{status:#?}");
            sleep(std::time::Duration::from_millis(100)).await;
        }
    }

    async fn shared(&self) -> TlsClient {
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        client(&secrets.get("demo-client-tls").await.expect("a Secret"))
    }

    /// Writes `key` on the first member, using `tls` if given.
    async fn write(&self, tls: Option<&TlsClient>, key: &str) -> Result<(), String> {
        let host = self.sim.pods.host_of("default", "demo-0").expect("a pod");
        let address = "demo-0.demo.default.svc.cluster.local";
        let counter = Counter::default();
        let dial = self.sim.world.dial_etcd_over(host, address, 2379, &counter, tls);
        let mut client = dial.await.map_err(|error| error.to_string())?;
        let written = client.put(key, "1", None).await;
        written.map(drop).map_err(|error| error.to_string())
    }

    /// The DNS record of a restarted pod may change later than the cluster's status.
    async fn until_writable_without_tls(&self) {
        let started = Instant::now();
        while let Err(error) = self.write(None, "/other").await {
            assert!(started.elapsed() < Duration::from_secs(5), "{error}");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

#[test]
fn each_user_has_his_own_keys_until_he_is_deleted() {
    let run = simulate(26, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.add_user("billing", json!([{"prefix": "/billing/"}])).await;
        let missing = "there is no EtcdCluster demo in the namespace";
        stage.until_told("billing", "False", missing).await;
        stage.create("demo", 3).await;
        stage.until_ready(3).await;
        let why = "set spec.tls of the EtcdCluster";
        stage.until_told("billing", "False", why).await;

        stage.edit(json!({"tls": {}})).await;
        let may = "read and write keys that begin with /billing/";
        let billing = stage.until_told("billing", "True", may).await;
        let billing = billing.expect("a certificate");
        let is_calm = |status: &Value| {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            conditions.any(|it| it["type"] == "Progressing" && it["status"] == "False")
        };
        stage.until("demo", is_calm).await;
        let shared = stage.shared().await;
        let denied = Err("permission denied".to_owned());
        let write = async |tls, key| {
            let written = stage.write(Some(tls), key).await;
            written.map_err(|why: String| {
                let is_denied = why.contains("permission denied");
                if is_denied { "permission denied".to_owned() } else { why }
            })
        };
        assert_eq!(write(&billing, "/billing/a").await, Ok(()));
        assert_eq!(write(&billing, "/other").await, denied);
        assert_eq!(write(&shared, "/other").await, Ok(()), "as before");

        // Membership changes still work with auth enabled.
        stage.scale(1).await;
        stage.until_ready(1).await;

        // Disabling TLS would lock out users that authenticate by certificate.
        stage.edit(json!({"tls": {"mode": "Disabled"}})).await;
        let refused = |status: &Value| {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            conditions.any(|it| {
                let message = it["message"].as_str().unwrap_or_default();
                message.contains("etcd knows EtcdUser billing by certificates only")
            })
        };
        stage.until("demo", refused).await;
        assert_eq!(write(&billing, "/billing/a").await, Ok(()));
        stage.delete_user("billing").await;
        let plain = json!(["http://demo-client.default.svc.cluster.local:2379"]);
        stage.until("demo", |status| status["endpoints"] == plain).await;
        stage.until_ready(1).await;
        stage.until_writable_without_tls().await;
    });
    run.expect("a simulation");
}

#[test]
fn a_user_who_is_deleted_does_not_get_in_any_more() {
    let run = simulate(27, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {}})).await;
        stage.add_user("reader", json!([{"key": "a"}])).await;
        let reader = stage.until_told("reader", "True", "a").await;
        let reader = reader.expect("a certificate");
        assert_eq!(stage.write(Some(&reader), "a").await, Ok(()));
        stage.delete_user("reader").await;
        let began = Instant::now();
        while stage.write(Some(&reader), "a").await.is_ok() {
            assert!(began.elapsed().as_secs() < 10, "the deleted user can still write");
            sleep(std::time::Duration::from_millis(100)).await;
        }
    });
    run.expect("a simulation");
}

#[test]
fn a_secret_that_somebody_deletes_is_there_again_within_seconds() {
    let run = simulate(28, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {}})).await;
        stage.add_user("reader", json!([{"key": "a"}])).await;
        stage.until_told("reader", "True", "a").await;
        // Wait until the cluster is idle.
        sleep(std::time::Duration::from_secs(60)).await;
        let secrets: Api<Secret> = Api::default_namespaced(stage.user.clone());
        for name in ["reader-etcd", "demo-client-tls"] {
            let deleted = secrets.delete(name, &DeleteParams::default()).await;
            deleted.expect("it was there");
            let began = Instant::now();
            while secrets.get_opt(name).await.expect("an answer").is_none() {
                assert!(began.elapsed().as_secs() < 15, "{name} is missing");
                sleep(std::time::Duration::from_millis(100)).await;
            }
        }
    });
    run.expect("a simulation");
}
