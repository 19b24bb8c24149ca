//! Reads the server certificate that the user or cert-manager provides.

use k8s_openapi::api::core::v1::Secret;

use super::{
    CertificateError, CertificateReconciler, ExternalCertificateState,
    cert_manager::CertificateIssuanceResult,
};
use crate::{
    api::TlsMode,
    cluster::desired::DesiredTls,
    error::error_chain_to_string,
    k8s::lookup::find_by_name,
    resources::tls as render,
    tls::{ActiveCertificates, ClusterCas, ExternalCertificate},
};

impl CertificateReconciler<'_> {
    /// Returns the externally signed server certificate, if the spec requests one. The current certificate stays in use
    /// until a valid replacement exists.
    pub(super) async fn resolve_external_certificate(
        &self,
        tls: &DesiredTls,
        current: Option<&ActiveCertificates>,
        signers: &ClusterCas,
    ) -> Result<ExternalCertificateState, CertificateError> {
        let issued = match (&tls.secret, &tls.issuer) {
            (Some(name), _) => CertificateIssuanceResult::from_user_secret(
                self.read_provided_certificate(name).await?,
            ),
            (None, Some(issuer)) => self.request_certificate(issuer, current).await?,
            // Clients may trust only the external CA, and a refused edit must not lock them out.
            (None, None) if self.is_tls_disabled_in_spec() => {
                let own =
                    current.and_then(|it| it.external_server_cert_to_keep(signers, self.now()));
                return Ok(ExternalCertificateState { own, ..ExternalCertificateState::default() });
            }
            (None, None) => return Ok(ExternalCertificateState::default()),
        };
        let is_awaited = issued.is_awaited;
        let (own, problem) = match (issued.own, current) {
            (Ok(own), _) => (Some(own), issued.problem),
            (Err(why), None) if is_awaited => return Err(CertificateError::Awaited(why)),
            (Err(why), None) => return Err(CertificateError::Refused(why)),
            (Err(why), Some(current)) => {
                (current.externally_signed_server_cert(signers), (!is_awaited).then_some(why))
            }
        };
        Ok(ExternalCertificateState { own, problem, is_awaited })
    }

    pub(super) fn is_tls_disabled_in_spec(&self) -> bool {
        self.cluster.spec.tls.as_ref().is_none_or(|it| it.mode == TlsMode::Disabled)
    }

    /// Reads and validates the certificate in a user-provided Secret. The inner error says why it is unusable.
    async fn read_provided_certificate(
        &self,
        name: &str,
    ) -> Result<Result<ExternalCertificate, String>, CertificateError> {
        let Some(secret) = find_by_name(&self.namespaced_api::<Secret>(), name).await? else {
            return Ok(Err(format!(
                "Secret {name} does not exist. Create it in this namespace, or correct \
                 spec.tls.secretRef"
            )));
        };
        Ok(self.validate_certificate_secret(name, &secret))
    }

    pub(super) fn validate_certificate_secret(
        &self,
        name: &str,
        secret: &Secret,
    ) -> Result<ExternalCertificate, String> {
        let own = render::read_external_certificate(secret);
        let own = own.ok_or_else(|| format!("Secret {name} must contain tls.crt and tls.key"))?;
        let checked = own.validate_for_names(&self.client_facing_dns_names(), self.now());
        checked.map_err(|why| format!("in Secret {name}, {}", error_chain_to_string(&why)))?;
        Ok(own)
    }
}
