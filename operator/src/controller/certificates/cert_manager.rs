//! Requests the server certificate from cert-manager. While the certificate is not ready, reports the reason.
//!
//! Invariants: only cert-manager renews the certificate and writes its Secret. The operator validates that Secret in
//! the same way as one that the user provides.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use kube::CustomResource;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{CertificateError, CertificateReconciler};
use crate::{
    api::IssuerReference,
    resources::{drift, tls as render},
    tls::{ActiveCertificates, ExternalCertificate},
};

/// The spec of a cert-manager `Certificate`, as untyped fields.
#[derive(CustomResource, Serialize, Deserialize, Clone, Debug)]
#[kube(group = "cert-manager.io", version = "v1", kind = "Certificate", namespaced)]
#[kube(schema = "disabled", status = "CertificateStatus")]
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
    fn condition(&self, kind: &str) -> Option<&CertificateCondition> {
        self.conditions.iter().find(|it| it.kind == kind)
    }
}

/// Time after which a certificate that is still pending is reported as a problem.
const ISSUANCE_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// The result of obtaining an externally signed server certificate.
pub(super) struct CertificateIssuanceResult {
    /// The certificate, or the reason why no usable certificate exists.
    pub(super) own: Result<ExternalCertificate, String>,
    /// Whether cert-manager is expected to issue a new certificate soon.
    pub(super) is_awaited: bool,
    /// The reason why issuance is overdue. The previous certificate may still be usable.
    pub(super) problem: Option<String>,
}

impl CertificateIssuanceResult {
    pub(super) fn from_user_secret(certificate: Result<ExternalCertificate, String>) -> Self {
        Self { own: certificate, is_awaited: false, problem: None }
    }

    fn from_error(why: String) -> Self {
        Self::from_user_secret(Err(why))
    }
}

impl CertificateReconciler<'_> {
    pub(super) async fn request_certificate(
        &self,
        issuer: &IssuerReference,
        current: Option<&ActiveCertificates>,
    ) -> Result<CertificateIssuanceResult, CertificateError> {
        let certificate = match self.ensure_certificate_resource(issuer).await {
            Ok(certificate) => certificate,
            Err(CertificateError::Retry(kube::Error::Api(answer))) if answer.code == 404 => {
                let why = "spec.tls.issuerRef is set, but cert-manager is not installed. Install \
                 cert-manager, or remove issuerRef";
                return Ok(CertificateIssuanceResult::from_error(why.to_owned()));
            }
            // Members keep their current certificate.
            Err(CertificateError::Refused(why)) => {
                return Ok(CertificateIssuanceResult::from_error(why));
            }
            Err(error) => return self.keep_certificate_after_rejection(error, current).await,
        };
        let name = self.desired.identity.server_certificate_name();
        let status = certificate.and_then(|it| it.status).unwrap_or_default();
        let issuing = status.condition("Issuing").filter(|it| it.status == "True");
        let unready = status.condition("Ready").filter(|it| it.status != "True");
        let pending = issuing.or(unready);
        let waited = pending.and_then(|it| Some(self.now().duration_since(it.since?)));
        let IssuerReference { kind, name: signer, .. } = issuer;
        let detail = pending.map_or("none reported", |it| it.message.as_str());
        let why = format!(
            "cert-manager has not signed Certificate {name} with {kind} {signer} yet (status: \
             {detail}). For details, see `kubectl describe certificaterequests -n {}`",
            self.desired.identity.namespace
        );
        let secret = self.namespaced_api::<Secret>().get_opt(&name).await?;
        let is_awaited = pending.is_some() || status.conditions.is_empty();
        let is_late = waited.is_some_and(|it| it >= ISSUANCE_TIMEOUT);
        Ok(CertificateIssuanceResult {
            problem: (is_awaited && is_late).then(|| why.clone()),
            own: secret.map_or(Err(why), |it| self.validate_certificate_secret(&name, &it)),
            is_awaited: is_awaited && !is_late,
        })
    }

    /// Lets a cluster keep its `current` certificate, or keep running without TLS, while the API server rejects the
    /// `Certificate`. Returns `error` if it is transient, or if the cluster cannot run without a new certificate.
    async fn keep_certificate_after_rejection(
        &self,
        error: CertificateError,
        current: Option<&ActiveCertificates>,
    ) -> Result<CertificateIssuanceResult, CertificateError> {
        let status = self.cluster.status.as_ref();
        let runs_without_tls = self.accepted.is_empty()
            && status.is_some_and(|it| it.cluster_id.is_some() && it.tls.is_none());
        if current.is_none() && !runs_without_tls {
            return Err(error);
        }
        let name = self.desired.identity.server_certificate_name();
        let why = error.into_rejection_message(&format!("Certificate {name}"))?;
        // cert-manager still renews the certificate that was requested before the edit.
        let secret = self.namespaced_api::<Secret>().get_opt(&name).await?;
        let own = secret.and_then(|it| self.validate_certificate_secret(&name, &it).ok());
        let own = own.filter(|own| current.is_some_and(|it| it.authorities == own.authorities));
        let own = own.ok_or_else(|| why.clone());
        Ok(CertificateIssuanceResult { own, is_awaited: false, problem: Some(why) })
    }

    /// Creates or updates the cert-manager `Certificate`. Returns the object if it was already up to date, or `None` if
    /// this call created or updated it.
    async fn ensure_certificate_resource(
        &self,
        issuer: &IssuerReference,
    ) -> Result<Option<Certificate>, CertificateError> {
        let names = self.server_certificate_names();
        let rendered = render::cert_manager_certificate(self.desired, issuer, &names);
        let name = self.desired.identity.server_certificate_name();
        let kept = self.get_object_owned_by_cluster::<Certificate>(&name).await?;
        if kept.as_ref().is_some_and(|kept| drift::contains_desired_fields(&json!(kept), &rendered))
        {
            return Ok(kept);
        }
        self.create_or_patch_object(kept.as_ref(), rendered).await.map(|()| None)
    }
}
