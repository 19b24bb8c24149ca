//! Reconciles the Secrets and ConfigMaps that hold a cluster's certificates. [`InUse`] decides the order of rotation
//! steps.
//!
//! Invariants: a user-provided certificate is validated before any member sees it, and the current one stays in use
//! until then.

mod issued;
mod missing;
mod objects;
mod offers;
mod successors;

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, ResourceExt};
use tracing::info;

use super::{Context, ReconcileFailed};
use crate::{
    api::{EtcdCluster, EtcdUser, PeerConnections, SpecVersion, TlsMode},
    causes::chain,
    desired::{Desired, Tls},
    identity::Identity,
    resources::tls as render,
    tls::{
        Certificates, CertificatesState, ExternalCertificate, InUse, Others, Signers, TlsClient,
        TlsFailed, Wanted,
    },
};
use issued::Issued;
use missing::is_any_missing;

/// Settings for replacing a deleted Secret after the spec has switched TLS off. Members need certificates until the last
/// of them has stopped using TLS.
static WHILE_SWITCHING_OFF: Tls = Tls {
    mode: TlsMode::Preferred,
    client_certificates: false,
    dns_names: Vec::new(),
    secret: None,
    issuer: None,
    kept: None,
};

/// Reconciles the certificates of a cluster that uses TLS or is switching to it.
///
/// # Errors
///
/// Fails if an API request fails, or if an object was modified concurrently.
pub(super) async fn look_after(
    cluster: &EtcdCluster,
    context: &Context,
    desired: &Desired,
    peers: Option<PeerConnections>,
) -> Result<Certificates, ReconcileFailed> {
    let mut certificates = known_or_new(cluster, context, desired, peers).await?;
    if let Some(state) = &mut certificates.state {
        let kept = desired.tls.as_ref().and_then(|tls| tls.kept.clone());
        state.trouble = state.trouble.take().or(kept);
    }
    Ok(certificates)
}

async fn known_or_new(
    cluster: &EtcdCluster,
    context: &Context,
    desired: &Desired,
    peers: Option<PeerConnections>,
) -> Result<Certificates, ReconcileFailed> {
    let users = context.stores.users_of(&desired.identity);
    let users = users.as_deref().unwrap_or_default();
    let are_plain = peers.unwrap_or_default() == PeerConnections::Plain;
    // The first members may be configured for TLS before the status says so.
    let had_tls = !are_plain || cluster.status.as_ref().is_some_and(|it| it.tls.is_some());
    if desired.deleting || desired.tls.is_none() && !had_tls {
        return Ok(Certificates::default());
    }
    let pods = context.stores.pods_of(&desired.identity);
    let accepted = pods.values().filter_map(|pod| pod.accepted.clone());
    let accepted: BTreeSet<String> = accepted.collect();
    if desired.tls.is_none() && accepted.is_empty() && are_plain {
        return Ok(Certificates::default());
    }
    let mut hasher = DefaultHasher::new();
    let uids: Vec<_> = users.iter().map(|user| user.uid()).collect();
    let domain = &desired.identity.domain;
    (SpecVersion::of(cluster), domain, &accepted, uids).hash(&mut hasher);
    // Another operator instance may have advanced the rotation.
    context.stores.accepted(&desired.identity).hash(&mut hasher);
    let picture = hasher.finish();
    if let Some(known) = context.memory.certificates(cluster, picture)
        && !desired.paused
        && !is_any_missing(cluster, context, desired, users).await
    {
        return Ok(known);
    }
    let tls = cluster.spec.tls.as_ref();
    let look = Look {
        context,
        desired,
        users,
        accepted: &accepted,
        trusts_issuer: tls.and_then(|tls| tls.trust_issuer_for_clients),
    };
    let looked = match desired.paused {
        true => look.as_it_is().await,
        false => look.look().await,
    };
    let (found, settled) = match looked {
        Ok(found) => found,
        Err(Trouble::Retry(error)) => return Err(ReconcileFailed::Certificates(error)),
        Err(Trouble::Changed(object)) => return Err(ReconcileFailed::ChangedMeanwhile(object)),
        Err(Trouble::Refused(why)) => (Certificates::refused(why), false),
        Err(Trouble::Awaited(why)) => {
            let refused = Certificates::refused(why);
            let awaited = Certificates { is_awaited: true, ..refused };
            (awaited, false)
        }
    };
    let memory = &context.memory;
    let end = found.state.as_ref().and_then(|state| state.not_after);
    let lasts = end.map(|end| end.duration_since(context.backend.clock.now()));
    let lasts = lasts.map_or(Duration::MAX, |left| left.try_into().unwrap_or_default());
    memory.know_certificates(cluster, picture, settled, lasts, &found);
    Ok(found)
}

/// An error that keeps the operator from determining a cluster's certificates.
enum Trouble {
    Retry(kube::Error),
    /// The named object changed since it was read.
    Changed(String),
    /// A problem that the user must fix.
    Refused(String),
    /// cert-manager is about to issue the certificate.
    Awaited(String),
}

impl From<kube::Error> for Trouble {
    fn from(error: kube::Error) -> Self {
        match &error {
            kube::Error::Api(answer) if answer.code == 403 => Self::Refused(format!(
                "the operator lacks permission to manage certificates ({}): apply the \
                 ClusterRole of this release",
                answer.message
            )),
            _ => Self::Retry(error),
        }
    }
}

impl From<TlsFailed> for Trouble {
    fn from(failed: TlsFailed) -> Self {
        Self::Refused(chain(&failed))
    }
}

/// The state of the server certificate from an external CA, provided by the user or by cert-manager.
#[derive(Default)]
struct External {
    own: Option<ExternalCertificate>,
    /// The reason why the requested certificate is not in use.
    trouble: Option<String>,
    /// Whether cert-manager is expected to issue the certificate soon.
    is_awaited: bool,
}

struct Look<'a> {
    context: &'a Context,
    desired: &'a Desired,
    /// The EtcdUsers, each of which gets its own client certificate.
    users: &'a [Arc<EtcdUser>],
    /// Names of the trusted-CA ConfigMaps that the running members started with.
    accepted: &'a BTreeSet<String>,
    /// The value of `spec.tls.trustIssuerForClients`.
    trusts_issuer: Option<bool>,
}

impl Look<'_> {
    /// Returns the externally signed server certificate, if the spec requests one. The current certificate stays in use
    /// until a valid replacement exists.
    async fn brought(
        &self,
        tls: &Tls,
        before: Option<&InUse>,
        signers: &Signers,
    ) -> Result<External, Trouble> {
        let issued = match (&tls.secret, &tls.issuer) {
            (Some(name), _) => Issued::of_user(self.own(name).await?),
            (None, Some(issuer)) => self.issued(issuer).await?,
            (None, None) => return Ok(External::default()),
        };
        let is_awaited = issued.is_awaited;
        let (own, trouble) = match (issued.own, before) {
            (Ok(own), _) => (Some(own), issued.trouble),
            (Err(why), None) if is_awaited => return Err(Trouble::Awaited(why)),
            (Err(why), None) => return Err(Trouble::Refused(why)),
            (Err(why), Some(before)) => {
                let trouble = (!is_awaited).then_some(why);
                (before.brought(signers), trouble)
            }
        };
        Ok(External { own, trouble, is_awaited })
    }

    /// Returns the certificates of a paused cluster without changing anything.
    async fn as_it_is(&self) -> Result<(Certificates, bool), Trouble> {
        let name = self.desired.identity.tls_secret();
        let kept = self.ours::<Secret>(&name).await?;
        let in_use = kept.as_ref().and_then(render::read_in_use);
        let in_use = in_use.ok_or_else(|| {
            Trouble::Refused(format!("there is no Secret {name}, and the cluster is paused"))
        })?;
        Ok((self.certificates(&in_use, None, BTreeSet::new())?, false))
    }

    /// Advances the certificates by one rotation step. Returns them, and whether no further step is pending.
    async fn look(&self) -> Result<(Certificates, bool), Trouble> {
        let identity = &self.desired.identity;
        let kept = self.ours::<Secret>(&identity.tls_secret()).await?;
        let before = kept.as_ref().and_then(render::read_in_use);
        let tls = match (&self.desired.tls, &before) {
            (Some(tls), _) => tls,
            (None, Some(before)) => return self.while_switching_off(before).await,
            (None, None) => &WHILE_SWITCHING_OFF,
        };
        let signers = self.signers().await?;
        let brought = self.brought(tls, before.as_ref(), &signers).await?;
        let (own, trouble, is_awaited) = (brought.own, brought.trouble, brought.is_awaited);
        let others = match (self.trusts_issuer, &before) {
            (Some(true), _) => Others::Accepted,
            // If the field is unset, keep accepting the clients that are already accepted.
            (None, Some(before)) => before.others(&signers),
            (Some(false), _) | (None, None) => Others::Refused,
        };
        let (names, peer_names) = (self.names(), identity.member_names());
        let wanted = Wanted {
            signers: &signers,
            own: own.as_ref(),
            names: &names,
            peer_names: &peer_names,
            members_know: before.as_ref().is_none_or(|it| self.members_know(it)),
            members_show: true,
            now: self.now(),
        };
        let mut next = match &before {
            Some(before) => self.after(before, &wanted, others).await?,
            None => InUse::first_with(&wanted, others)?,
        };
        if let Some(before) = before.as_ref().filter(|before| **before != next)
            && self.offer(before, &signers).await?.is_news
        {
            // The operator crashed before it updated the client Secrets, so the wait for clients starts now.
            next = InUse { changed: wanted.now, gateway: next.gateway, ..before.clone() };
        }
        let settled = before.as_ref() == Some(&next) && wanted.members_know && trouble.is_none();
        let settled = settled && !is_awaited;
        let useless = if wanted.members_know && before.is_some() {
            BTreeSet::new()
        } else {
            self.useless(&next).await?
        };
        let mut certificates = self.certificates(&next, trouble, useless)?;
        if let Some(state) = &mut certificates.state {
            state.note = self.note(tls, own.as_ref(), others, &signers);
        }
        if before.as_ref() != Some(&next) {
            let name = certificates.client.as_ref().map(TlsClient::name);
            let wanted = render::in_use(self.desired, &next, name.unwrap_or_default());
            self.put(kept.as_ref(), wanted).await?;
            let (cluster, namespace) = (&identity.name, &identity.namespace);
            info!(namespace, cluster, "certificates changed");
        }
        let offered = self.offer(&next, &signers).await?;
        let settled = settled && offered.without.is_empty();
        certificates.users_without = offered.without;
        Ok((certificates, settled))
    }

    /// Keeps the certificates unchanged while TLS is being disabled. Members that started before the Secret was
    /// replaced still need a restart.
    async fn while_switching_off(&self, in_use: &InUse) -> Result<(Certificates, bool), Trouble> {
        self.offer_to_members(in_use).await?;
        let useless = self.useless(in_use).await?;
        let is_settled = useless.is_empty();
        Ok((self.certificates(in_use, None, useless)?, is_settled))
    }

    fn certificates(
        &self,
        in_use: &InUse,
        trouble: Option<String>,
        useless: BTreeSet<String>,
    ) -> Result<Certificates, TlsFailed> {
        let names = self.names_of_clients();
        let InUse { server, .. } = in_use;
        let shown = Some(&in_use.operator);
        let client = TlsClient::of_server(&in_use.authorities, shown, &server.certificate, &names)?;
        Ok(Certificates {
            client: Some(client),
            accepted: Some(self.accepted_name(in_use)),
            state: Some(CertificatesState {
                not_after: Some(in_use.first_expiry(self.now())?),
                trouble,
                note: None,
                useless,
            }),
            users_without: BTreeMap::new(),
            is_awaited: false,
        })
    }

    /// Returns advice for the user about certificates that are valid but may need attention.
    fn note(
        &self,
        tls: &Tls,
        own: Option<&ExternalCertificate>,
        others: Others,
        signers: &Signers,
    ) -> Option<String> {
        let Some(own) = own else {
            let date = signers.clients.better_from()?.strftime("%F");
            let secret = self.desired.identity.authority_secret();
            return Some(format!(
                "many Java clients do not support the key type of the cluster's CA. The CA will \
                 be replaced on {date}, or immediately if you delete Secret {secret}; \
                 applications that do not reload their Secret are then rejected"
            ));
        };
        if !tls.client_certificates || self.trusts_issuer.is_some() {
            return None;
        }
        let are_let_in = others == Others::Accepted && !own.authorities.is_empty();
        let signer = own.signer().unwrap_or_default();
        Some(if are_let_in {
            format!(
                "any certificate signed by {signer} is accepted as a client certificate; set \
                 spec.tls.trustIssuerForClients to true to keep this, or to false to stop it"
            )
        } else {
            format!(
                "client certificates signed by {signer} are rejected, even if an earlier \
                 cluster of this name accepted them; set spec.tls.trustIssuerForClients to true \
                 to accept them, or to false to keep rejecting them"
            )
        })
    }

    fn accepted_name(&self, in_use: &InUse) -> String {
        let identity = &self.desired.identity;
        identity.accepted_authorities(&in_use.accepted_id())
    }

    fn members_know(&self, in_use: &InUse) -> bool {
        let current = self.accepted_name(in_use);
        let mut lists = self.accepted.iter();
        lists.all(|name| *name == current)
    }

    /// Returns the trusted-CA ConfigMaps of running members that are missing or share no CA with the current one.
    async fn useless(&self, in_use: &InUse) -> Result<BTreeSet<String>, Trouble> {
        let mut useless = BTreeSet::new();
        for name in self.accepted {
            let list = self.ours::<ConfigMap>(name).await?;
            if list.is_none_or(|list| !render::shares_authorities(&list, in_use)) {
                useless.insert(name.clone());
            }
        }
        Ok(useless)
    }

    fn names_of_clients(&self) -> Vec<String> {
        let tls = self.desired.tls.as_ref();
        let more = tls.map(|tls| tls.dns_names.clone()).unwrap_or_default();
        let names = self.desired.identity.client_names().into_iter().chain(more);
        names.map(|name| name.to_lowercase()).collect()
    }

    fn names(&self) -> Vec<String> {
        let members = self.desired.identity.member_names();
        self.names_of_clients().into_iter().chain(members).collect()
    }

    fn now(&self) -> jiff::Timestamp {
        self.context.backend.clock.now()
    }

    /// Loads the cluster's CAs, rotating them when due. Creates new ones if their Secret is missing.
    async fn signers(&self) -> Result<Signers, Trouble> {
        let (identity, now) = (&self.desired.identity, self.now());
        let kept = self.ours::<Secret>(&identity.authority_secret()).await?;
        let known = kept.as_ref().and_then(render::read_signers);
        let next = match &known {
            Some(known) => known.successors(&identity.name, now).unwrap_or(None),
            None => Some(Signers::new(&identity.name, now)?),
        };
        if let Some(next) = &next {
            let wanted = render::signers(self.desired, next);
            self.put(kept.as_ref(), wanted).await?;
        }
        next.or(known).ok_or_else(|| {
            Trouble::Refused(format!("Secret {} is damaged", identity.authority_secret()))
        })
    }

    /// Reads and validates the certificate in a user-provided Secret. The inner error says why it is unusable.
    async fn own(&self, name: &str) -> Result<Result<ExternalCertificate, String>, Trouble> {
        let Some(secret) = self.api::<Secret>().get_opt(name).await? else {
            return Ok(Err(format!("Secret {name} is not there")));
        };
        Ok(self.checked(name, &secret))
    }

    fn checked(&self, name: &str, secret: &Secret) -> Result<ExternalCertificate, String> {
        let own = render::read_own(secret);
        let own = own.ok_or_else(|| format!("Secret {name} needs tls.crt and tls.key"))?;
        let checked = own.check(&self.names_of_clients(), self.now());
        checked.map(|()| own).map_err(|why| format!("Secret {name}: {}", chain(&why)))
    }
}

/// Reads a cluster's current certificates without changing anything. Returns `None` if they do not exist yet.
///
/// # Errors
///
/// Fails if the Secret cannot be read.
pub(crate) async fn in_force(
    kube: &kube::Client,
    identity: &Identity,
) -> kube::Result<Option<Certificates>> {
    let secrets: Api<Secret> = Api::namespaced(kube.clone(), &identity.namespace);
    let secret = secrets.get_opt(&identity.tls_secret()).await?;
    let found = secret.as_ref().and_then(render::client);
    Ok(found.map(|(client, in_use)| Certificates {
        client: Some(client),
        accepted: Some(identity.accepted_authorities(&in_use.accepted_id())),
        ..Certificates::default()
    }))
}
