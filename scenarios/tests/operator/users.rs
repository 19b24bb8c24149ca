//! Tests EtcdUsers, each of which has its own client certificate and key permissions.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use operator::{
    api::EtcdUser,
    tls::{CertKeyPair, TlsClient, split_pem_bundle},
};
use serde_json::{Value, json};
use simulator::{determinism::simulate, world::CallCounter};
use tokio::time::{Instant, sleep};

use crate::stage::Stage;

/// Builds a TLS client from the certificate, key and CA in `secret`.
fn client_from_secret(secret: &Secret) -> TlsClient {
    let text = |key: &str| {
        let ByteString(bytes) = secret.data.as_ref().expect("data")[key].clone();
        String::from_utf8(bytes).expect("a text")
    };
    let own = CertKeyPair { certificate: text("tls.crt"), key: text("tls.key") };
    let authorities = split_pem_bundle(&text("ca.crt"));
    TlsClient::new(&authorities, Some(&own), "demo-client.default.svc").expect("a client")
}

impl Stage {
    fn user_api(&self) -> Api<EtcdUser> {
        Api::default_namespaced(self.user.clone())
    }

    async fn add_user(&self, name: &str, permissions: Value) {
        let user = serde_json::from_value(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1",
            "kind": "EtcdUser",
            "metadata": {"name": name},
            "spec": {"clusterRef": {"name": "demo"}, "permissions": permissions},
        }));
        let (users, user) = (self.user_api(), user.expect("an EtcdUser"));
        let made = users.create(&PostParams::default(), &user).await;
        made.expect("a user");
    }

    async fn delete_user(&self, name: &str) {
        let users = self.user_api();
        let deleted = users.delete(name, &DeleteParams::default()).await;
        deleted.expect("the EtcdUser exists");
    }

    /// Waits until the EtcdUser's condition has status `ready` and a message containing `because`. Returns a TLS client
    /// built from its Secret, if any.
    async fn wait_for_user_condition(
        &self,
        name: &str,
        ready: &str,
        because: &str,
    ) -> Option<TlsClient> {
        let began = Instant::now();
        loop {
            let user = self.user_api().get(name).await.expect("the user");
            let status = user.status.unwrap_or_default();
            let told = status.conditions.first();
            if told.is_some_and(|it| it.status == ready && it.message.contains(because)) {
                let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
                let secret = secrets.get_opt(&status.secret_name?).await;
                return secret.expect("an answer").as_ref().map(client_from_secret);
            }
            assert!(began.elapsed().as_secs() < 120, "{status:#?}");
            sleep(std::time::Duration::from_millis(100)).await;
        }
    }

    async fn shared_client(&self) -> TlsClient {
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        client_from_secret(&secrets.get("demo-client-tls").await.expect("a Secret"))
    }

    /// Writes `key` on the first member, using `tls` if given.
    async fn write_key(&self, tls: Option<&TlsClient>, key: &str) -> Result<(), String> {
        let host = self.sim.pods.pod_host_id("default", "demo-0").expect("a pod");
        let address = "demo-0.demo.default.svc.cluster.local";
        let counter = CallCounter::default();
        let dial = self.sim.world.dial_etcd_with_tls(host, address, 2379, &counter, tls);
        let mut client = dial.await.map_err(|error| error.to_string())?;
        let written = client.put(key, "1", None).await;
        written.map(drop).map_err(|error| error.to_string())
    }

    /// The DNS record of a restarted pod may change later than the cluster's status.
    async fn until_writable_without_tls(&self) {
        let started = Instant::now();
        while let Err(error) = self.write_key(None, "/other").await {
            assert!(started.elapsed() < Duration::from_secs(5), "{error}");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

#[test]
fn user_is_limited_to_its_own_keys_until_deleted() {
    let run = simulate(26, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.add_user("billing", json!([{"prefix": "/billing/"}])).await;
        let missing = "there is no EtcdCluster demo in the namespace";
        stage.wait_for_user_condition("billing", "False", missing).await;
        stage.create("demo", 3).await;
        stage.until_ready(3).await;
        let why = "set spec.tls of the EtcdCluster";
        stage.wait_for_user_condition("billing", "False", why).await;

        stage.edit(json!({"tls": {}})).await;
        let may = "read and write keys that begin with /billing/";
        let billing = stage.wait_for_user_condition("billing", "True", may).await;
        let billing = billing.expect("a certificate");
        let is_calm = |status: &Value| {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            conditions.any(|it| it["type"] == "Progressing" && it["status"] == "False")
        };
        stage.until("demo", is_calm).await;
        let shared = stage.shared_client().await;
        let denied = Err("permission denied".to_owned());
        let write = async |tls, key| {
            let written = stage.write_key(Some(tls), key).await;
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
                message.contains("EtcdUser billing authenticates by certificate only")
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
fn deleted_user_loses_access() {
    let run = simulate(27, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {}})).await;
        stage.add_user("reader", json!([{"key": "a"}])).await;
        let reader = stage.wait_for_user_condition("reader", "True", "a").await;
        let reader = reader.expect("a certificate");
        assert_eq!(stage.write_key(Some(&reader), "a").await, Ok(()));
        stage.delete_user("reader").await;
        let began = Instant::now();
        while stage.write_key(Some(&reader), "a").await.is_ok() {
            assert!(began.elapsed().as_secs() < 10, "the deleted user can still write");
            sleep(std::time::Duration::from_millis(100)).await;
        }
    });
    run.expect("a simulation");
}

#[test]
fn deleted_secret_is_recreated_within_seconds() {
    let run = simulate(28, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create("demo", 1).await;
        stage.edit(json!({"tls": {}})).await;
        stage.add_user("reader", json!([{"key": "a"}])).await;
        stage.wait_for_user_condition("reader", "True", "a").await;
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

#[test]
fn a_cluster_name_that_looks_like_a_query_is_not_found() {
    let run = simulate(28, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let spec = json!({"clusterRef": {"name": "?watch=true"}, "permissions": [{"key": "a"}]});
        let user = EtcdUser::new("typo", serde_json::from_value(spec).expect("a spec"));
        stage.user_api().create(&PostParams::default(), &user).await.expect("a user");
        let _operator = stage.operator("only");
        stage.wait_for_user_condition("typo", "False", "not a valid object name").await;
    });
    run.expect("a simulation");
}

impl Stage {
    async fn secret_values(&self, name: &str) -> BTreeMap<String, ByteString> {
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        secrets.get(name).await.expect("a Secret").data.expect("data")
    }

    /// Creates the EtcdCluster `demo`, which joins the EtcdCluster `old` with the credentials that the manual names.
    async fn join_old_cluster(&self) {
        let (tls, ca) = (self.secret_values("old-tls").await, self.secret_values("old-ca").await);
        let secret = json!({"metadata": {"name": "join"}, "data": {
            "ca.crt": tls["ca.crt"], "tls.crt": tls["operator.crt"], "tls.key": tls["operator.key"],
            "peer-ca.crt": ca["peer.crt"], "peer-ca.key": ca["peer.key"],
        }});
        let secrets: Api<Secret> = Api::default_namespaced(self.user.clone());
        let secret = serde_json::from_value(secret).expect("a Secret");
        secrets.create(&PostParams::default(), &secret).await.expect("created");
        let join = json!({"endpoints": ["https://old-client.default.svc:2379"], "secretRef": {"name": "join"}});
        self.create_with_tls("demo", Some(json!({"join": join}))).await;
    }

    async fn create_with_tls(&self, name: &str, bootstrap: Option<Value>) {
        let options = json!({"quotaBackendBytes": 1 << 28});
        let spec = json!({"size": 1, "version": "3.5.21", "tls": {}, "options": options, "bootstrap": bootstrap});
        let cluster = json!({"apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
            "metadata": {"name": name}, "spec": spec});
        let cluster = serde_json::from_value(cluster).expect("an EtcdCluster");
        self.clusters().create(&PostParams::default(), &cluster).await.expect("created");
    }

    async fn annotate(&self, cluster: &str, key: &str, value: &Value) {
        let patch = Patch::Merge(json!({"metadata": {"annotations": {key: value}}}));
        self.clusters().patch(cluster, &PatchParams::default(), &patch).await.expect("annotated");
    }
}

#[test]
fn users_of_a_joined_cluster_stay_and_its_keys_do_not() {
    let run = simulate(27, async |simulation| {
        let stage = Stage::set(&simulation).await;
        let _operator = stage.operator("only");
        stage.create_with_tls("old", None).await;
        let user = json!({"apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdUser", "metadata": {"name": "billing"},
            "spec": {"clusterRef": {"name": "old"}, "permissions": [{"prefix": "/billing/"}]}});
        let user = serde_json::from_value(user).expect("an EtcdUser");
        stage.user_api().create(&PostParams::default(), &user).await.expect("created");
        stage.wait_for_user_condition("billing", "True", "/billing/").await;
        let old = stage.secret_values("billing-etcd").await;
        stage.annotate("old", "etcd.etcd.io/paused", &json!("true")).await;

        stage.join_old_cluster().await;
        stage.until("demo", |it| it["pendingApprovals"][0]["reason"] == "OthersStay").await;
        assert!(stage.secret_values("demo-tls").await.contains_key("join-signer.key"));
        let approval = stage.status("demo").await["pendingApprovals"][0]["value"].clone();
        stage.annotate("demo", "etcd.etcd.io/remove-members", &approval).await;
        stage.until("demo", |it| it["guest"].is_null() && it["phase"] == "Running").await;
        stage.delete("old").await;
        stage.delete_user("billing").await;
        sleep(Duration::from_secs(60)).await;

        let mut data = stage.secret_values("demo-tls").await;
        let copied: Vec<&String> = data.keys().filter(|it| it.starts_with("join-")).collect();
        assert_eq!(copied, ["join-client-ca.crt", "join-former-peer-ca.crt"]);
        data.extend(old.into_iter().filter(|(key, _)| key != "ca.crt"));
        let billing = client_from_secret(&Secret { data: Some(data), ..Secret::default() });
        assert_eq!(stage.write_key(Some(&billing), "/billing/a").await, Ok(()));
        assert!(
            stage.write_key(Some(&billing), "/other").await.is_err(),
            "authentication stays on"
        );

        stage.add_user("billing", json!([{"prefix": "/billing/"}])).await;
        stage.until("demo", |it| it["join"]["users"].is_null()).await;
        stage.delete_user("billing").await;
        sleep(Duration::from_secs(10)).await;
        let revoked = stage.write_key(Some(&billing), "/billing/a").await;
        assert!(revoked.is_err_and(|why| why.contains("permission denied")));
    });
    run.expect("a simulation");
}
