//! User actions with cert-manager: creating a CA issuer, replacing its CA, and renewing certificates.

use jiff::Timestamp;
use kube::{
    Api,
    api::{DynamicObject, ListParams, Patch, PatchParams},
};
use operator::tls::{Pair, Signers};
use serde_json::{Value, json};

use super::{Cluster, User, backups::create, edits, failed};
use crate::world::Done;

/// The name of the Issuer and of its CA Secret.
pub(super) const ISSUER: &str = "company";

const ISSUERS: edits::Kind = ("cert-manager.io", "v1", "Issuer", "issuers");
const CERTIFICATES: edits::Kind = ("cert-manager.io", "v1", "Certificate", "certificates");

impl User {
    /// Creates a CA issuer and configures the cluster to use it.
    pub(crate) async fn make_issuer(&self, cluster: &Cluster) -> Done {
        self.install_issuer().await?;
        self.name_issuer(cluster, ISSUER).await
    }

    /// Installs cert-manager, with a CA issuer.
    pub(crate) async fn install_issuer(&self) -> Done {
        // Only simulated Kubernetes needs this. A real cluster must already have cert-manager.
        let installed = self.world.kubernetes().map(|it| it.install_cert_manager());
        installed.transpose().map_err(|error| failed("install cert-manager", error))?;
        self.write_authority().await?;
        let issuer = json!({
            "apiVersion": "cert-manager.io/v1", "kind": "Issuer", "metadata": {"name": ISSUER},
            "spec": {"ca": {"secretName": ISSUER}},
        });
        create(&self.api(ISSUERS), issuer, "create the cert-manager Issuer").await
    }

    /// Gives the issuer a new CA certificate and key, and renews all certificates immediately.
    pub(crate) async fn replace_authority(&self) -> Done {
        self.write_authority().await?;
        self.renew().await
    }

    fn api(&self, kind: edits::Kind) -> Api<DynamicObject> {
        edits::api(self.world.kube(), &self.namespace, kind)
    }

    pub(crate) async fn name_issuer(&self, cluster: &Cluster, name: &str) -> Done {
        let tls = json!({"mode": "Required", "issuerRef": {"name": name, "kind": "Issuer"}});
        let clusters = self.clusters();
        let patch = Patch::Merge(json!({"spec": {"tls": tls}}));
        let params = PatchParams::default();
        let patched = clusters.patch(&cluster.name, &params, &patch).await;
        patched.map(drop).map_err(|error| failed("set the issuer in the EtcdCluster", error))
    }

    /// Writes the issuer's Secret with a newly generated CA.
    async fn write_authority(&self) -> Done {
        let doing = "create the issuer's CA";
        let signers = Signers::new(ISSUER, self.now()).map_err(|error| failed(doing, error))?;
        let Pair { certificate, key } = signers.clients.current;
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": ISSUER},
            "type": "kubernetes.io/tls", "stringData": {"tls.crt": certificate, "tls.key": key},
        });
        let params = PatchParams::apply("user").force();
        let secrets = self.api(edits::SECRETS);
        let secret = Patch::Apply(secret);
        let written = secrets.patch(ISSUER, &params, &secret).await;
        written.map(drop).map_err(|error| failed(doing, error))
    }

    /// Triggers renewal like `cmctl renew --all`. cert-manager does not reissue on its own when the CA changes.
    async fn renew(&self) -> Done {
        let doing = "trigger certificate renewal";
        let certificates = self.api(CERTIFICATES);
        let all = certificates.list(&ListParams::default()).await;
        for certificate in all.map_err(|error| failed(doing, error))? {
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
            patched.map_err(|error| failed(doing, error))?;
        }
        Ok(())
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.world.clock().now()
    }
}
