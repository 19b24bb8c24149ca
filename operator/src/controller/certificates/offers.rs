//! Handing out what is in use.
//!
//! Owns: whom members trust, and with what users connect.
//! Always holds: a user who cannot get a certificate holds nobody else up.
//! Deliberately does not know: what comes next; see [`InUse`].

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

/// What became of handing certificates out.
#[derive(Default)]
pub(super) struct Offered {
    /// Whether clients read something else from now on.
    pub(super) is_news: bool,
    /// Users who get none, and why.
    pub(super) without: BTreeMap<String, String>,
}

impl Look<'_> {
    /// Hands out what is in use: whom members trust, and with what users connect.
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
            // Nobody goes by the second certificate when the first one changes.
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
                // Nobody but this user waits for it.
                Err(Trouble::Changed(object)) => {
                    let why = format!("{object} is being changed by somebody else");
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

    /// Hands a user his own certificate; says whether that is another one than before.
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
            let why = "the cluster is about to get another authority: its certificate comes then";
            Trouble::Refused(why.to_owned())
        })?;
        let wanted = render::for_user(self.desired, user, &pair, in_use);
        self.put_data(kept.as_ref(), wanted).await
    }
}
