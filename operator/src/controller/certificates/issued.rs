//! Requests the server certificate from cert-manager, and reports why it is not ready yet.
//!
//! Invariants: cert-manager renews the certificate. The operator validates its Secret like a user-provided one and
//! never writes it.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use kube::CustomResource;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{Look, Trouble};
use crate::{
    api::IssuerReference,
    resources::{drift, tls as render},
    tls::ExternalCertificate,
};

/// The spec of a cert-manager `Certificate`, as untyped fields.
#[derive(CustomResource, Serialize, Deserialize, Clone, Debug)]
#[kube(
    group = "cert-manager.io",
    version = "v1",
    kind = "Certificate",
    namespaced,
    schema = "disabled"
)]
#[kube(status = "CertificateStatus")]
struct CertificateSpec {
    #[serde(flatten)]
    fields: Map<String, Value>,
}

#[derive(Serialize, Deserialize, Clone, Debug, Default)]
struct CertificateStatus {
    #[serde(default)]
    conditions: Vec<CertificateCondition>,
}

#[derive(Serialize, Deserialize, Clone, Debug)]
struct CertificateCondition {
    #[serde(rename = "type")]
    kind: String,
    status: String,
    #[serde(default)]
    message: String,
    #[serde(default, rename = "lastTransitionTime")]
    since: Option<Timestamp>,
}

impl CertificateStatus {
    fn is(&self, kind: &str) -> Option<&CertificateCondition> {
        self.conditions.iter().find(|it| it.kind == kind)
    }
}

/// Time after which a certificate that is still pending is reported as a problem.
const SIGNED_WITHIN: SignedDuration = SignedDuration::from_mins(1);

/// The result of obtaining an externally signed server certificate.
pub(super) struct Issued {
    /// The usable certificate, or the reason why there is none.
    pub(super) own: Result<ExternalCertificate, String>,
    /// Whether cert-manager is expected to issue a new certificate soon.
    pub(super) is_awaited: bool,
    /// The reason why issuance is overdue. The previous certificate may still be usable.
    pub(super) trouble: Option<String>,
}

impl Issued {
    /// Wraps a certificate from a user-provided Secret, for which no issuance is pending.
    pub(super) fn of_user(own: Result<ExternalCertificate, String>) -> Self {
        Self { own, is_awaited: false, trouble: None }
    }

    fn refused(why: String) -> Self {
        Self::of_user(Err(why))
    }
}

impl Look<'_> {
    /// Requests a certificate from cert-manager and reads its Secret.
    pub(super) async fn issued(&self, issuer: &IssuerReference) -> Result<Issued, Trouble> {
        let certificate = match self.asked_for(issuer).await {
            Ok(certificate) => certificate,
            Err(Trouble::Retry(kube::Error::Api(answer))) if answer.code == 404 => {
                let why = "spec.tls.issuerRef is set, but cert-manager is not installed";
                return Ok(Issued::refused(why.to_owned()));
            }
            // Members keep their current certificate.
            Err(Trouble::Refused(why)) => return Ok(Issued::refused(why)),
            Err(trouble) => return Err(trouble),
        };
        let name = self.desired.identity.server_certificate();
        let status = certificate.and_then(|it| it.status).unwrap_or_default();
        let issuing = status.is("Issuing").filter(|it| it.status == "True");
        let unready = status.is("Ready").filter(|it| it.status != "True");
        let pending = issuing.or(unready);
        let waited = pending.and_then(|it| Some(self.now().duration_since(it.since?)));
        let IssuerReference { kind, name: signer, .. } = issuer;
        let said = pending.map_or("no status reported", |it| it.message.as_str());
        let why = format!(
            "cert-manager has not signed Certificate {name} for {kind} {signer} yet: {said}; \
             see `kubectl describe certificaterequests`"
        );
        let secret = self.api::<Secret>().get_opt(&name).await?;
        let is_awaited = pending.is_some() || status.conditions.is_empty();
        let is_late = waited.is_some_and(|it| it >= SIGNED_WITHIN);
        Ok(Issued {
            trouble: (is_awaited && is_late).then(|| why.clone()),
            own: secret.map_or(Err(why), |it| self.checked(&name, &it)),
            is_awaited: is_awaited && !is_late,
        })
    }

    /// Creates or updates the `Certificate`. Returns it if it was already up to date, or `None` after a write.
    async fn asked_for(&self, issuer: &IssuerReference) -> Result<Option<Certificate>, Trouble> {
        let wanted = render::certificate(self.desired, issuer, &self.names());
        let kept = self.ours::<Certificate>(&self.desired.identity.server_certificate()).await?;
        if kept.as_ref().is_some_and(|kept| drift::covers(&json!(kept), &wanted)) {
            return Ok(kept);
        }
        self.put(kept.as_ref(), wanted).await.map(|()| None)
    }
}
