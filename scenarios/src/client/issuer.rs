//! User actions with cert-manager: creating a CA issuer, replacing its CA, and renewing certificates.

use chaos::world::WorldResult;
use jiff::Timestamp;
use kube::{
    Api,
    api::{DynamicObject, ListParams, Patch, PatchParams},
};
use operator::tls::{CertKeyPair, ClusterCas};
use serde_json::{Value, json};

use super::{Cluster, User, backups::create_if_absent, kubernetes_error, manual_edits};

/// The name of the Issuer and of its CA Secret.
pub(super) const ISSUER_NAME: &str = "company";

const ISSUERS: manual_edits::ResourceType = ("cert-manager.io", "v1", "Issuer", "issuers");
const CERTIFICATES: manual_edits::ResourceType =
    ("cert-manager.io", "v1", "Certificate", "certificates");

impl User {
    /// Creates a CA issuer and configures the cluster to use it.
    pub(crate) async fn create_and_use_issuer(&self, cluster: &Cluster) -> WorldResult {
        self.install_issuer().await?;
        self.set_issuer_ref(cluster, ISSUER_NAME).await
    }

    /// Installs cert-manager, with a CA issuer.
    pub(crate) async fn install_issuer(&self) -> WorldResult {
        // Only simulated Kubernetes needs this. A real cluster must already have cert-manager.
        let installed = self.world.kubernetes().map(|it| it.install_cert_manager());
        installed.transpose().map_err(|error| kubernetes_error("install cert-manager", error))?;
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

    fn api_for(&self, kind: manual_edits::ResourceType) -> Api<DynamicObject> {
        manual_edits::namespaced_api(self.world.kube(), &self.namespace, kind)
    }

    pub(crate) async fn set_issuer_ref(&self, cluster: &Cluster, name: &str) -> WorldResult {
        let tls = json!({"mode": "Required", "issuerRef": {"name": name, "kind": "Issuer"}});
        let clusters = self.clusters_api();
        let patch = Patch::Merge(json!({"spec": {"tls": tls}}));
        let params = PatchParams::default();
        let patched = clusters.patch(&cluster.name, &params, &patch).await;
        patched
            .map(drop)
            .map_err(|error| kubernetes_error("set the issuer in the EtcdCluster", error))
    }

    /// Writes the issuer's Secret with a newly generated CA.
    async fn write_issuer_ca(&self) -> WorldResult {
        let doing = "create the issuer's CA";
        let signers = ClusterCas::new(ISSUER_NAME, self.now())
            .map_err(|error| kubernetes_error(doing, error))?;
        let CertKeyPair { certificate, key } = signers.clients.current;
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": ISSUER_NAME},
            "type": "kubernetes.io/tls", "stringData": {"tls.crt": certificate, "tls.key": key},
        });
        let params = PatchParams::apply("user").force();
        let secrets = self.api_for(manual_edits::SECRETS);
        let secret = Patch::Apply(secret);
        let written = secrets.patch(ISSUER_NAME, &params, &secret).await;
        written.map(drop).map_err(|error| kubernetes_error(doing, error))
    }

    /// Triggers renewal like `cmctl renew --all`. cert-manager does not reissue on its own when the CA changes.
    async fn renew_certificates(&self) -> WorldResult {
        let doing = "trigger certificate renewal";
        let certificates = self.api_for(CERTIFICATES);
        let all = certificates.list(&ListParams::default()).await;
        for certificate in all.map_err(|error| kubernetes_error(doing, error))? {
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
            let params = PatchParams::default();
            let patched = certificates.patch_status(&name, &params, &patch).await;
            patched.map_err(|error| kubernetes_error(doing, error))?;
        }
        Ok(())
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.world.clock().now()
    }
}
