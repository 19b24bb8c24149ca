//! Publishes the current certificates: the trusted-CA ConfigMap for members, and the Secrets for clients and EtcdUsers.
//!
//! Invariants: a failure to issue one EtcdUser's certificate does not block those of other EtcdUsers.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Resource, ResourceExt};
use serde_json::Value;

use super::{CertificateError, CertificateReconciler, objects::has_rendered_entries};
use crate::{
    api::EtcdUser,
    resources::tls as render,
    tls::{ActiveCertificates, Certificates, ClusterCas},
};

#[derive(Default)]
pub(super) struct CertificatePublishResult {
    pub(super) has_changed: bool,
    /// Users who did not get a certificate, each with the reason.
    pub(super) without: BTreeMap<String, String>,
    /// The first write that the API server rejected. A CA rotation must wait, or it would lock out that Secret's clients.
    pub(super) rejection: Option<String>,
}

impl CertificatePublishResult {
    pub(super) fn report_problems(self, certificates: &mut Certificates) {
        certificates.users_without = self.without;
        if let Some(state) = &mut certificates.state {
            state.trouble = state.trouble.take().or(self.rejection);
        }
    }
}

impl CertificateReconciler<'_> {
    /// Publishes the trusted-CA ConfigMap, the shared client Secret and the Secret of each EtcdUser.
    pub(super) async fn publish_certificates(
        &self,
        next: &ActiveCertificates,
        signers: &ClusterCas,
    ) -> Result<CertificatePublishResult, CertificateError> {
        let (desired, identity) = (self.desired, &self.desired.identity);
        self.publish_trust_bundle(next).await?;
        let for_clients =
            self.get_object_owned_by_cluster::<Secret>(&identity.client_tls_secret_name()).await?;
        let has = for_clients.as_ref().and_then(render::read_certificate_without_common_name);
        let known = render::client_tls_secret(desired, next, has.as_ref());
        let anonymous = next.client_cert_without_common_name(has, signers, self.now())?;
        let rendered = render::client_tls_secret(desired, next, anonymous.as_ref());
        let rejection = if for_clients.is_none() && self.accepted.is_empty() {
            // Members must not start to use TLS before clients can.
            self.create_or_patch_object::<Secret>(None, rendered).await?;
            None
        } else {
            self.write_secret_if_changed(for_clients.as_ref(), rendered).await?.err()
        };
        let mut published = CertificatePublishResult {
            // A change of only the certificate without a common name does not count.
            has_changed: rejection.is_none()
                && for_clients.is_none_or(|it| !has_rendered_entries(&it, &known)),
            rejection,
            ..CertificatePublishResult::default()
        };
        let asks = desired.tls.as_ref().is_some_and(|it| it.client_certificates);
        for user in self.users.iter().filter(|_| asks) {
            match self.write_user_cert_secret_if_changed(user, next, signers).await {
                Ok(Ok(has_changed)) => published.has_changed |= has_changed,
                Ok(Err(why)) => {
                    published.without.insert(user.name_any(), why.clone());
                    published.rejection.get_or_insert(why);
                }
                Err(CertificateError::Refused(why)) => {
                    published.without.insert(user.name_any(), why);
                }
                // The conflict affects only this user.
                Err(CertificateError::Changed(object)) => {
                    let why =
                        format!("{object} was modified concurrently. The operator will retry");
                    published.without.insert(user.name_any(), why);
                }
                Err(other) => return Err(other),
            }
        }
        Ok(published)
    }

    pub(super) async fn publish_trust_bundle(
        &self,
        in_use: &ActiveCertificates,
    ) -> Result<(), CertificateError> {
        let name = self.trust_bundle_name(in_use);
        self.get_or_recreate_trust_bundle(&name, in_use, None).await.map(drop)
    }

    /// Gets the CA bundle ConfigMap `name`. Recreates it if it was deleted and its content is known.
    pub(super) async fn get_or_recreate_trust_bundle(
        &self,
        name: &str,
        in_use: &ActiveCertificates,
        tls_secret: Option<&Secret>,
    ) -> Result<Option<ConfigMap>, CertificateError> {
        if let Some(found) = self.get_object_owned_by_cluster::<ConfigMap>(name).await? {
            return Ok(Some(found));
        }
        let mut known = self.trust_bundles_in_tls_secret(tls_secret);
        known.insert(self.trust_bundle_name(in_use), render::ca_bundle_data(in_use));
        let Some(data) = known.remove(name) else { return Ok(None) };
        let bundle = render::ca_bundle_config_map(self.desired, name, &data);
        self.create_or_patch_object::<ConfigMap>(None, bundle).await?;
        Ok(Some(ConfigMap { data: Some(data), ..ConfigMap::default() }))
    }

    /// Keeps older CA bundles in the `rendered` TLS Secret while a pod or the pod template still mounts them, by
    /// copying them from the `live` Secret. Members may need these bundles for a long time, because the rollout of the
    /// new certificates (`next`) may wait for a maintenance window.
    pub(super) fn retain_mounted_trust_bundles(
        &self,
        rendered: &mut Value,
        next: &ActiveCertificates,
        live: Option<&Secret>,
    ) {
        let template = self.context.stores.ca_bundle_name_in_pod_template(&self.desired.identity);
        let mut bundles = self.trust_bundles_in_tls_secret(live);
        bundles.remove(&self.trust_bundle_name(next));
        bundles.retain(|name, _| self.accepted.contains(name) || template.as_ref() == Some(name));
        render::store_previous_ca_bundles(rendered, &bundles, live);
    }

    /// Returns the active and the previous CA bundles in the TLS Secret.
    fn trust_bundles_in_tls_secret(&self, tls_secret: Option<&Secret>) -> render::CaBundles {
        let mut bundles = tls_secret.and_then(render::read_previous_ca_bundles).unwrap_or_default();
        if let Some(active) = tls_secret.and_then(render::read_active_certificates) {
            bundles.insert(self.trust_bundle_name(&active), render::ca_bundle_data(&active));
        }
        bundles
    }

    async fn write_user_cert_secret_if_changed(
        &self,
        user: &EtcdUser,
        in_use: &ActiveCertificates,
        signers: &ClusterCas,
    ) -> Result<Result<bool, String>, CertificateError> {
        let (name, uid) = (render::user_secret_name(user), user.uid().unwrap_or_default());
        let (kind, owner) = (EtcdUser::kind(&()), user.name_any());
        let kept = self.get_owned_object::<Secret>(&name, kind, &owner, &uid).await?;
        let has = kept.as_ref().and_then(render::read_user_certificate);
        let pair = in_use.issue_or_renew_user_certificate(&owner, has, signers, self.now())?;
        let pair = pair.ok_or_else(|| {
            let why = "the cluster's CA is being replaced. The operator will issue this user's \
                 certificate afterwards";
            CertificateError::Refused(why.to_owned())
        })?;
        let rendered = render::etcd_user_secret(self.desired, user, &pair, in_use);
        match self.write_secret_if_changed(kept.as_ref(), rendered).await? {
            // No client uses a Secret that does not exist, so a CA rotation need not wait for it.
            Err(why) if kept.is_none() => Err(CertificateError::Refused(why)),
            written => Ok(written),
        }
    }
}
