//! Sets up TLS or password authentication for an external etcd cluster (one that the operator does not manage). Also
//! creates the Secret with the credentials that an EtcdCluster needs to join that cluster.
//!
//! As with kubeadm, one CA signs the external cluster's server, peer and client certificates. Like real applications,
//! the test clients keep their credentials after the migration to the EtcdCluster.

use std::time::Duration;

use chaos::world::{WorldOperationError, WorldResult};
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams},
};
use operator::tls::{CertKeyPair, ClusterCas};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    Cluster, KubeErrorContext, User, UserResult,
    external_names::{
        CLIENT_SECRET_NAME, EXTERNAL_ETCD_NAME, JOIN_SECRET_NAME, MEMBER_TLS_SECRET_NAME,
    },
    manual_edits::{SECRETS, merge_patch},
};

const ROOT_PASSWORD: &str = "open sesame";

/// Time for a restarted external member to start and to be counted as healthy by its peers.
const DELAY_BETWEEN_MEMBER_RESTARTS: Duration = Duration::from_secs(15);

/// The TLS and password settings of the external etcd cluster (one that the operator does not manage).
#[derive(Clone, Debug, Default)]
pub(super) struct ExternalEtcdSecuritySettings {
    pub(super) has_tls: bool,
    has_password: bool,
}

impl ExternalEtcdSecuritySettings {
    pub(super) fn url_scheme(&self) -> &'static str {
        if self.has_tls { "https" } else { "http" }
    }

    /// Adds the flags and the volume for mutual TLS to the external members' `pod` spec.
    pub(super) fn add_tls_to_pod_spec(&self, pod: &mut Value) {
        if !self.has_tls {
            return;
        }
        pod["volumes"] = json!([{"name": "tls", "secret": {"secretName": MEMBER_TLS_SECRET_NAME}}]);
        let container = &mut pod["containers"][0];
        if let Some(mounts) = container["volumeMounts"].as_array_mut() {
            mounts.push(json!({"name": "tls", "mountPath": "/etc/etcd-tls"}));
        }
        let flags = [
            "--cert-file=/etc/etcd-tls/server.crt",
            "--key-file=/etc/etcd-tls/server.key",
            "--trusted-ca-file=/etc/etcd-tls/ca.crt",
            "--client-cert-auth=true",
            "--peer-cert-file=/etc/etcd-tls/peer.crt",
            "--peer-key-file=/etc/etcd-tls/peer.key",
            "--peer-trusted-ca-file=/etc/etcd-tls/peer-ca.crt",
            "--peer-client-cert-auth=true",
        ];
        if let Some(command) = container["command"].as_array_mut() {
            command.extend(flags.map(Value::from));
        }
    }

    /// Adds to an EtcdCluster's `spec` the Secret reference and TLS mode needed to join the external cluster.
    pub(super) fn add_to_join_spec(&self, spec: &mut Value) {
        if (self.has_tls || self.has_password) && spec.pointer("/bootstrap/join").is_some() {
            spec["bootstrap"]["join"]["secretRef"] = json!({"name": JOIN_SECRET_NAME});
            spec["tls"] = json!({"mode": if self.has_tls { "Required" } else { "Preferred" }});
        }
    }
}

impl User {
    /// Starts an external etcd cluster with mutual TLS, and puts its CA key in the Secret used for joining it.
    pub(crate) async fn start_external_tls_cluster(
        &self,
        cluster: &Cluster,
        size: u32,
    ) -> WorldResult {
        let cas = ClusterCas::new(EXTERNAL_ETCD_NAME, self.now());
        let ca = cas.context("create the external cluster's CA")?.clients.current;
        let client = self.issue_external_certificates(&ca, &ca).await?;
        let data = json!({
            "ca.crt": ca.certificate, "tls.crt": client.certificate, "tls.key": client.key,
            "peer-ca.crt": ca.certificate, "peer-ca.key": ca.key,
        });
        self.apply_secret(JOIN_SECRET_NAME, data).await?;
        self.endpoint.set_client_certificate(Some(client));
        self.start_external_cluster(cluster, size).await
    }

    /// Issues certificates for new external members, signed by the CAs of `cluster`. Does nothing without TLS.
    pub(super) async fn issue_certificates_with_cluster_cas(&self, cluster: &str) -> WorldResult {
        let object = self.read_cluster_json(cluster).await?.unwrap_or_default();
        if object["status"]["tls"]["peers"] != "Secure" {
            return Ok(());
        }
        let secret = format!("{cluster}-ca");
        let (clients, peers) =
            (self.read_key_pair(&secret, "tls").await?, self.read_key_pair(&secret, "peer").await?);
        self.issue_external_certificates(&clients, &peers).await.map(drop)
    }

    /// Creates the Secrets of the external members and of their clients. Returns the client certificate.
    async fn issue_external_certificates(
        &self,
        client_ca: &CertKeyPair,
        peer_ca: &CertKeyPair,
    ) -> UserResult<CertKeyPair> {
        let host = self.external_etcd_service_host();
        let names = [format!("*.{host}"), host];
        let issue = |ca: &CertKeyPair, names: &[String]| {
            let issued = ca.issue_server_certificate(names, self.now());
            issued.context("issue a certificate for the external etcd cluster")
        };
        let (server, peer) = (issue(client_ca, &names)?, issue(peer_ca, &names)?);
        let client = issue(client_ca, &[])?;
        let data = json!({
            "ca.crt": client_ca.certificate, "server.crt": server.certificate, "server.key": server.key,
            "peer-ca.crt": peer_ca.certificate, "peer.crt": peer.certificate, "peer.key": peer.key,
        });
        self.apply_secret(MEMBER_TLS_SECRET_NAME, data).await?;
        let data = json!({"ca.crt": client_ca.certificate, "tls.crt": client.certificate, "tls.key": client.key});
        self.apply_secret(CLIENT_SECRET_NAME, data).await?;
        self.external_security.lock().has_tls = true;
        Ok(client)
    }

    /// Enables authentication in the external etcd cluster, and puts the `root` password in the Secret for joining it.
    pub(crate) async fn enable_external_etcd_password_auth(&self) -> WorldResult {
        self.endpoint.set_login(("root".to_owned(), ROOT_PASSWORD.to_owned()));
        self.retry_etcd_request(async |client| {
            if client.user_list().await?.users().is_empty() {
                client.user_add("root", ROOT_PASSWORD, None).await?;
            }
            client.user_grant_role("root", "root").await?;
            client.auth_enable().await.map(drop)
        })
        .await?;
        self.external_security.lock().has_password = true;
        self.apply_secret(JOIN_SECRET_NAME, json!({"username": "root", "password": ROOT_PASSWORD}))
            .await
    }

    pub(crate) async fn remove_peer_ca_key_from_join_secret(&self) -> WorldResult {
        let patch = json!({"data": {"peer-ca.key": null}});
        let patched = merge_patch(&self.api_for(SECRETS), JOIN_SECRET_NAME, &patch).await;
        patched.context("remove peer-ca.key from the join Secret")
    }

    /// Adds the peer CA of `cluster` to the external members' trusted CAs, and restarts them one at a time.
    pub(crate) async fn make_external_members_trust_peer_ca(&self, cluster: &str) -> WorldResult {
        let own = self.read_secret_text(JOIN_SECRET_NAME, "peer-ca.crt").await?;
        let added = self.read_secret_text(&format!("{cluster}-ca"), "peer.crt").await?;
        self.apply_secret(MEMBER_TLS_SECRET_NAME, json!({"peer-ca.crt": own + &added})).await?;
        for (pod, _) in self.read_external_pods().await? {
            self.delete_object("pod", &pod.name).await?;
            sleep(DELAY_BETWEEN_MEMBER_RESTARTS).await;
        }
        Ok(())
    }

    pub(crate) async fn remove_join_config_and_secret(&self, cluster: &str) -> WorldResult {
        self.patch_cluster(cluster, json!({"spec": {"bootstrap": null}})).await?;
        let secrets = self.api_for(SECRETS);
        let deleted = secrets.delete(JOIN_SECRET_NAME, &DeleteParams::default()).await;
        chaos::inspect::ignore_not_found_or_conflict(deleted.map(drop))
            .context("delete the Secret with the credentials for joining the external cluster")
    }

    /// Switches test clients to the EtcdCluster's client certificate, then stops trusting the external cluster's CA.
    pub(crate) async fn retire_external_ca(&self, cluster: &str) -> WorldResult {
        self.endpoint.set_client_certificate(None);
        self.patch_cluster(cluster, json!({"spec": {"tls": {"trustJoinedCAForClients": false}}}))
            .await
    }

    /// Creates the Secret `name`, or adds `data` to it.
    async fn apply_secret(&self, name: &str, data: Value) -> WorldResult {
        let secrets = self.api_for(SECRETS);
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        let doing = "write a Secret with credentials for the external etcd cluster";
        super::backups::create_if_absent(&secrets, secret.clone(), doing).await?;
        let patched = secrets.patch(name, &PatchParams::default(), &Patch::Merge(secret)).await;
        patched.map(drop).context(doing)
    }

    async fn read_key_pair(&self, secret: &str, file_stem: &str) -> UserResult<CertKeyPair> {
        Ok(CertKeyPair {
            certificate: self.read_secret_text(secret, &format!("{file_stem}.crt")).await?,
            key: self.read_secret_text(secret, &format!("{file_stem}.key")).await?,
        })
    }

    async fn read_secret_text(&self, name: &str, key: &str) -> UserResult<String> {
        let secrets: Api<Secret> = Api::namespaced(self.world.kube(), &self.namespace);
        let doing = format!("read {key} of Secret {name}");
        let value = secrets.get(name).await.context(&doing)?.data.and_then(|mut it| it.remove(key));
        let why = "the Secret has no such key".to_owned();
        let value = value.ok_or(WorldOperationError::Kubernetes { doing, why })?;
        Ok(String::from_utf8_lossy(&value.0).into_owned())
    }
}
