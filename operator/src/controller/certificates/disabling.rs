//! Maintains the certificates of a cluster whose spec has no TLS any more, while its members still use TLS.

use k8s_openapi::api::core::v1::Secret;
use tracing::info;

use super::{CertificateError, CertificateReconciler, cache::CertRecheckUrgency};
use crate::{
    resources::tls as render,
    tls::{ActiveCertificates, Certificates, JoinCredentials},
};

impl CertificateReconciler<'_> {
    /// Keeps the certificates `in_use` valid while TLS is being disabled, which can take indefinitely. Rotates no CA.
    ///
    /// Returns `Unsettled` if a running member does not trust those certificates. That happens when the TLS Secret was
    /// recreated after the member started.
    pub(super) async fn keep_certs_while_disabling_tls(
        &self,
        in_use: &ActiveCertificates,
        joined: &JoinCredentials,
        tls_secret: Option<&Secret>,
    ) -> Result<(Certificates, CertRecheckUrgency), CertificateError> {
        self.publish_trust_bundle(in_use).await?;
        let unusable = self.find_unusable_trust_bundle_names(in_use, tls_secret).await?;
        let (next, problem) = match self.renew_without_rotating(in_use, joined, tls_secret).await {
            Ok(renewed) => renewed,
            Err(error) => {
                (in_use.clone(), Some(error.into_rejection_message("the renewed certificates")?))
            }
        };
        let is_settled = unusable.is_empty() && problem.is_none() && next == *in_use;
        let mut certificates = self.build_certificates(&next, joined, problem, unusable)?;
        // Peer TLS stays on until the external members have left.
        self.block_restarts_after_ca_loss(&mut certificates, &joined.cas);
        Ok((certificates, CertRecheckUrgency::from_settled(is_settled)))
    }

    /// Renews and stores the certificates that are due. The second value says why the client Secret was not written.
    async fn renew_without_rotating(
        &self,
        in_use: &ActiveCertificates,
        joined: &JoinCredentials,
        tls_secret: Option<&Secret>,
    ) -> Result<(ActiveCertificates, Option<String>), CertificateError> {
        let (identity, now) = (&self.desired.identity, self.now());
        if !in_use.is_renewal_due(now) {
            return Ok((in_use.clone(), None));
        }
        let cas = self.get_object_owned_by_cluster::<Secret>(&identity.ca_secret_name()).await?;
        let signers = cas.as_ref().and_then(|it| render::read_cluster_cas(it).ok());
        let mut next =
            in_use.renew_from_same_cas(signers.as_ref(), joined.cas.peer_signer.as_ref(), now)?;
        // The client certificate is renewed last, in a pass of its own. Otherwise a rejected write to either Secret would
        // block the peer certificates, or make every pass publish another client certificate.
        let user = std::mem::replace(&mut next.user, in_use.user.clone());
        if let Some(signers) = signers.filter(|_| next == *in_use && user != in_use.user) {
            next.user = user;
            if let Some(why) = self.publish_certificates(&next, &signers).await?.rejection {
                return Ok((in_use.clone(), Some(why)));
            }
        }
        if next != *in_use {
            next.changed = now;
            let name = next.build_operator_client(&self.client_facing_dns_names())?.server_name();
            // The merge patch keeps the join credentials and the previous CA bundles.
            let rendered = render::active_certificates_secret(self.desired, &next, name);
            self.create_or_patch_object(tls_secret, rendered).await?;
            info!(namespace = identity.namespace, cluster = identity.name, "certificates renewed");
        }
        Ok((next, None))
    }
}
