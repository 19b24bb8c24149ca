//! Publishes the current certificates: the trusted-CA ConfigMap for members, and the Secrets for clients and EtcdUsers.
//!
//! Invariants: a user who cannot get a certificate does not block the others.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Resource, ResourceExt};
use serde_json::json;

use super::{Look, Trouble};
use crate::{
    api::EtcdUser,
    resources::tls as render,
    tls::{InUse, Signers},
};

/// The result of publishing certificates.
#[derive(Default)]
pub(super) struct Offered {
    /// Whether the content of a client Secret changed.
    pub(super) is_news: bool,
    /// Users who did not get a certificate, each with the reason.
    pub(super) without: BTreeMap<String, String>,
}

impl Look<'_> {
    /// Publishes the trusted-CA ConfigMap, the shared client Secret and the Secret of each EtcdUser.
    pub(super) async fn offer(&self, next: &InUse, signers: &Signers) -> Result<Offered, Trouble> {
        let (desired, identity) = (self.desired, &self.desired.identity);
        self.offer_to_members(next).await?;
        let for_clients = self.ours::<Secret>(&identity.client_tls_secret()).await?;
        let has = for_clients.as_ref().and_then(render::read_nameless);
        let known = render::for_clients(desired, next, has.as_ref());
        let nameless = next.nameless(has, signers, self.now())?;
        let wanted = render::for_clients(desired, next, nameless.as_ref());
        self.put_data(for_clients.as_ref(), wanted).await?;
        let mut offered = Offered {
            // A change of only the certificate without a common name does not count.
            is_news: for_clients.is_none_or(|it| json!(it.data) != known["data"]),
            ..Offered::default()
        };
        let asks = desired.tls.as_ref().is_some_and(|it| it.client_certificates);
        for user in self.users.iter().filter(|_| asks) {
            match self.offer_to(user, next, signers).await {
                Ok(is_news) => offered.is_news |= is_news,
                Err(Trouble::Refused(why)) => {
                    offered.without.insert(user.name_any(), why);
                }
                // The conflict affects only this user.
                Err(Trouble::Changed(object)) => {
                    let why = format!("{object} was modified concurrently");
                    offered.without.insert(user.name_any(), why);
                }
                Err(other) => return Err(other),
            }
        }
        Ok(offered)
    }

    /// Creates the ConfigMap of trusted CAs that the members' pods mount.
    pub(super) async fn offer_to_members(&self, in_use: &InUse) -> Result<(), Trouble> {
        if self.ours::<ConfigMap>(&self.accepted_name(in_use)).await?.is_none() {
            self.put::<ConfigMap>(None, render::accepted(self.desired, in_use)).await?;
        }
        Ok(())
    }

    /// Writes the Secret with a user's client certificate, and returns whether it changed.
    async fn offer_to(
        &self,
        user: &EtcdUser,
        in_use: &InUse,
        signers: &Signers,
    ) -> Result<bool, Trouble> {
        let (name, uid) = (render::user_secret(user), user.uid().unwrap_or_default());
        let (kind, owner) = (EtcdUser::kind(&()), user.name_any());
        let kept = self.owned_by::<Secret>(&name, kind, &owner, &uid).await?;
        let has = kept.as_ref().and_then(render::read_user);
        let pair = in_use.of_user(&user.name_any(), has, signers, self.now())?;
        let pair = pair.ok_or_else(|| {
            let why = "the cluster's CA is about to be replaced: the user's certificate will be \
                 issued afterwards";
            Trouble::Refused(why.to_owned())
        })?;
        let wanted = render::for_user(self.desired, user, &pair, in_use);
        self.put_data(kept.as_ref(), wanted).await
    }
}
