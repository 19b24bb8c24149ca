//! User actions with cert-manager: creating a CA issuer, replacing its CA, and renewing certificates.

use chaos::world::WorldResult;
use jiff::Timestamp;
use kube::api::{ListParams, Patch, PatchParams};
use operator::tls::{CertKeyPair, ClusterCas};
use serde_json::{Value, json};

use super::{
    Cluster, KubeErrorContext, User,
    backups::create_if_absent,
    manual_edits::{ResourceType, SECRETS, merge_patch},
};

/// The name of the Issuer and of its CA Secret.
pub(crate) const ISSUER_NAME: &str = "company";

const ISSUERS: ResourceType = ("cert-manager.io", "v1", "Issuer", "issuers");
const CERTIFICATES: ResourceType = ("cert-manager.io", "v1", "Certificate", "certificates");

impl User {
    pub(crate) async fn create_and_use_issuer(&self, cluster: &Cluster) -> WorldResult {
        self.install_issuer().await?;
        self.set_issuer_ref(cluster, ISSUER_NAME).await
    }

    /// Installs cert-manager, with a CA issuer.
    pub(crate) async fn install_issuer(&self) -> WorldResult {
        // Only simulated Kubernetes needs this. A real cluster must already have cert-manager.
        let installed = self.world.kubernetes().map(|it| it.install_cert_manager());
        installed.transpose().context("install cert-manager")?;
        self.write_issuer_ca().await?;
        let issuer = json!({
            "apiVersion": "cert-manager.io/v1", "kind": "Issuer", "metadata": {"name": ISSUER_NAME},
            "spec": {"ca": {"secretName": ISSUER_NAME}},
        });
        create_if_absent(&self.api_for(ISSUERS), issuer, "create the cert-manager Issuer").await
    }

    /// Gives the issuer a new CA certificate and key, and renews all certificates immediately.
    pub(crate) async fn replace_issuer_ca(&self) -> WorldResult {
        self.write_issuer_ca().await?;
        self.renew_certificates().await
    }

    pub(crate) async fn set_issuer_ref(&self, cluster: &Cluster, issuer_name: &str) -> WorldResult {
        let tls = json!({"mode": "Required", "issuerRef": {"name": issuer_name, "kind": "Issuer"}});
        let patch = json!({"spec": {"tls": tls}});
        let patched = merge_patch(&self.clusters_api(), &cluster.name, &patch).await;
        patched.context("set the issuer in the EtcdCluster")
    }

    async fn write_issuer_ca(&self) -> WorldResult {
        let doing = "create the issuer's CA";
        let signers = ClusterCas::new(ISSUER_NAME, self.now()).context(doing)?;
        let CertKeyPair { certificate, key } = signers.clients.current;
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": ISSUER_NAME},
            "type": "kubernetes.io/tls", "stringData": {"tls.crt": certificate, "tls.key": key},
        });
        let params = PatchParams::apply("user").force();
        let secrets = self.api_for(SECRETS);
        secrets.patch(ISSUER_NAME, &params, &Patch::Apply(secret)).await.map(drop).context(doing)
    }

    /// Triggers renewal like `cmctl renew --all`. cert-manager does not reissue on its own when the CA changes.
    async fn renew_certificates(&self) -> WorldResult {
        let doing = "ask cert-manager to renew the certificates";
        let certificates = self.api_for(CERTIFICATES);
        for certificate in certificates.list(&ListParams::default()).await.context(doing)? {
            let name = certificate.metadata.name.clone().unwrap_or_default();
            let conditions = certificate.data["status"]["conditions"].as_array();
            let mut conditions: Vec<Value> = conditions.cloned().unwrap_or_default();
            conditions.retain(|it| it["type"] != "Issuing");
            conditions.push(json!({
                "type": "Issuing", "status": "True", "reason": "ManuallyTriggered",
                "message": "Certificate re-issuance manually triggered",
                "lastTransitionTime": self.now().strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
            }));
            let patch = Patch::Merge(json!({"status": {"conditions": conditions}}));
            let patched = certificates.patch_status(&name, &PatchParams::default(), &patch).await;
            patched.context(doing)?;
        }
        Ok(())
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.world.clock().now()
    }
}
