//! Keeps a cluster on its current certificates while its CA Secret is damaged.
//!
//! Invariants: the CA Secret is left unchanged, because the user may be able to repair it, and new CAs would lock out
//! clients that never reload their Secret.

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;

use super::{CertificateError, CertificateReconciler, cache::CertRecheckUrgency};
use crate::{
    k8s::lookup::find_by_name,
    resources::{join_secret, tls as render},
    tls::Certificates,
};

impl CertificateReconciler<'_> {
    pub(super) fn damaged_ca_error(&self, cause: &str) -> CertificateError {
        CertificateError::DamagedCa(format!(
            "the CA Secret {} is damaged: {cause}. The operator issues and renews no certificates \
             until you restore that Secret from a copy, or delete it to rotate the CAs",
            self.desired.identity.ca_secret_name()
        ))
    }

    pub(super) async fn advance_rotation_unless_ca_is_damaged(
        &self,
    ) -> Result<(Certificates, CertRecheckUrgency), CertificateError> {
        let why = match self.advance_rotation().await {
            Err(CertificateError::DamagedCa(why)) => why,
            result => return result,
        };
        let name = self.desired.identity.tls_secret_name();
        let kept = self.get_object_owned_by_cluster::<Secret>(&name).await?;
        let Some(in_use) = kept.as_ref().and_then(render::read_active_certificates) else {
            return Err(CertificateError::DamagedCa(why));
        };
        let joined = kept.as_ref().map(join_secret::read_stored_credentials).unwrap_or_default();
        self.publish_trust_bundle(&in_use).await?;
        let unusable = self.find_unusable_trust_bundle_names(&in_use, kept.as_ref()).await?;
        let mut certificates =
            self.build_certificates(&in_use, &joined, Some(why.clone()), unusable)?;
        self.block_restarts_after_ca_loss(&mut certificates, &joined.cas);
        for user in self.users {
            let secret = render::user_secret_name(user);
            if find_by_name(&self.namespaced_api::<Secret>(), &secret).await?.is_none() {
                certificates.users_without.insert(user.name_any(), why.clone());
            }
        }
        Ok((certificates, CertRecheckUrgency::Unsettled))
    }
}
