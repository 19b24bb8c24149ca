//! Reconciles the Secrets and ConfigMaps that hold a cluster's certificates. [`ActiveCertificates`] decides the order
//! of rotation steps.
//!
//! Invariants: when the user provides a new certificate, members keep the old one until the new one passes validation.

mod cache;
mod cert_manager;
mod damaged_ca;
mod disabling;
mod external;
mod join;
mod objects;
mod publish;
mod rotation;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use tracing::info;

use super::{ReconcileContext, ReconcileFailed};
use crate::{
    api::{EtcdCluster, EtcdUser, PeerConnections, TlsMode},
    cluster::{
        desired::{Desired, DesiredTls},
        identity::ClusterIdentity,
    },
    error::{abbreviate, error_chain_to_string},
    observe::PodView,
    resources::{join_secret, tls as render},
    tls::{
        ActiveCertificates, CaCertsOfJoinedCluster, Certificates, CertificatesState, ClusterCas,
        DesiredCertificates, ExternalCaClientCertPolicy, ExternalCertificate, JoinCredentials,
        TlsClient, TlsError,
    },
};
use cache::{
    CertRecheckUrgency, can_delay_next_certificate_reconcile, extended_certificate_cache_ttl,
    hash_certificate_inputs, is_initial_ca_bundle_missing,
};
use join::JoinSecretSettings;

/// Limits the text from an admission webhook that is copied into a status.
const MAX_REJECTION_CHARS: usize = 500;

/// TLS settings for a cluster that is switching TLS off, and so has none in its spec. Members need certificates until
/// the switch is complete. These settings are used to recreate the TLS Secret if it is deleted meanwhile.
static SETTINGS_WHILE_DISABLING_TLS: DesiredTls = DesiredTls {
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
/// Fails if an API request fails, or if an object was modified concurrently.
pub(super) async fn reconcile_certificates(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
    desired: &Desired,
    peers: Option<PeerConnections>,
    pods: &BTreeMap<u32, PodView>,
) -> Result<Certificates, ReconcileFailed> {
    let mut certificates =
        reconcile_certs_unless_cached(cluster, context, desired, peers, pods).await?;
    if let Some(state) = &mut certificates.state {
        let kept = desired.tls.as_ref().and_then(|tls| tls.kept.clone());
        state.trouble = state.trouble.take().or(kept);
    }
    if desired.tls.is_none() && cluster.join_secret_name().is_some() {
        certificates.external.problem = Some(join::JOIN_SECRET_NEEDS_TLS_MESSAGE.to_owned());
    }
    Ok(certificates)
}

async fn reconcile_certs_unless_cached(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
    desired: &Desired,
    peers: Option<PeerConnections>,
    pods: &BTreeMap<u32, PodView>,
) -> Result<Certificates, ReconcileFailed> {
    let users = context.indexes.etcd_users_within_cluster_limit(&desired.identity);
    let users = users.as_deref().unwrap_or_default();
    let are_plain = peers.unwrap_or_default() == PeerConnections::Plain;
    // The first members may be configured for TLS before the status says so.
    let had_tls = !are_plain || cluster.status.as_ref().is_some_and(|it| it.tls.is_some());
    if desired.deleting || desired.tls.is_none() && !had_tls {
        return Ok(Certificates::default());
    }
    let accepted = pods.values().filter_map(|pod| pod.accepted.clone());
    let accepted: BTreeSet<String> = accepted.collect();
    if desired.tls.is_none() && accepted.is_empty() && are_plain {
        return Ok(Certificates::default());
    }
    let secrets = context.secrets.digest(&desired.identity.key());
    let fingerprint = hash_certificate_inputs(cluster, context, desired, users, &accepted, secrets);
    if let Some(known) = context.memory.cached_certificates(cluster, fingerprint)
        && !desired.paused
        && !is_initial_ca_bundle_missing(context, desired, &known)
    {
        return Ok(known);
    }
    let reconciler = CertificateReconciler {
        cluster,
        context,
        desired,
        users,
        accepted: &accepted,
        join: JoinSecretSettings::new(cluster, desired.has_others),
    };
    let result = match desired.paused {
        true => reconciler.read_certs_without_rotating().await,
        false => reconciler.advance_rotation_unless_ca_is_damaged().await,
    };
    use CertificateError::{Awaited, Changed, DamagedCa, Refused, Retry};
    let (found, stability) = match result {
        Ok(found) => found,
        Err(Retry(error)) => return Err(ReconcileFailed::Certificates(error)),
        Err(Changed(object)) => return Err(ReconcileFailed::ChangedMeanwhile(object)),
        Err(Refused(why) | DamagedCa(why)) => {
            (Certificates::unavailable(why), CertRecheckUrgency::Unsettled)
        }
        Err(Awaited(why)) => {
            let awaited = Certificates { is_awaited: true, ..Certificates::unavailable(why) };
            (awaited, CertRecheckUrgency::Unsettled)
        }
    };
    let end = found.state.as_ref().and_then(|state| state.not_after);
    let lasts = end.map(|end| end.duration_since(context.backend.clock.now()));
    let lasts = lasts.map_or(Duration::MAX, |left| left.try_into().unwrap_or_default());
    let settled = stability != CertRecheckUrgency::Unsettled;
    context.memory.cache_certificates(cluster, fingerprint, settled, lasts, &found);
    if let Some(ttl) = extended_certificate_cache_ttl(desired, stability, users.len(), secrets) {
        context.memory.set_certificate_cache_ttl(cluster, ttl);
    }
    Ok(found)
}

enum CertificateError {
    Retry(kube::Error),
    Changed(String),
    /// A certificate problem that only the user can fix. Holds the message for the user.
    Refused(String),
    /// The CA Secret has an unusable entry. Holds the message for the user.
    DamagedCa(String),
    /// The certificate does not exist yet, but cert-manager is expected to issue it soon.
    Awaited(String),
}

impl CertificateError {
    /// Returns a message for the user if this failure to write `object` may last, and the error itself otherwise. The
    /// API server answers 500 while an admission webhook is down.
    fn into_rejection_message(self, object: &str) -> Result<String, Self> {
        let why = match self {
            Self::Retry(kube::Error::Api(answer)) if [400, 422, 500].contains(&answer.code) => {
                abbreviate(&answer.message, MAX_REJECTION_CHARS)
            }
            Self::Refused(why) => abbreviate(&why, MAX_REJECTION_CHARS),
            other => return Err(other),
        };
        Ok(format!("the operator failed to write {object} and will retry: {why}"))
    }
}

impl From<kube::Error> for CertificateError {
    fn from(error: kube::Error) -> Self {
        match &error {
            kube::Error::Api(answer) if answer.code == 403 => Self::Refused(format!(
                "the operator lacks permission to manage certificates. Apply the ClusterRole of \
                 this release. Kubernetes answered: {}",
                answer.message
            )),
            _ => Self::Retry(error),
        }
    }
}

impl From<TlsError> for CertificateError {
    fn from(failed: TlsError) -> Self {
        Self::Refused(error_chain_to_string(&failed))
    }
}

/// The state of the server certificate from an external CA, provided by the user or by cert-manager.
#[derive(Default)]
struct ExternalCertificateState {
    own: Option<ExternalCertificate>,
    /// The reason why the requested certificate is not in use.
    problem: Option<String>,
    /// Whether cert-manager is expected to issue the certificate soon.
    is_awaited: bool,
}

struct CertificateReconciler<'a> {
    cluster: &'a EtcdCluster,
    context: &'a ReconcileContext,
    desired: &'a Desired,
    /// The EtcdUsers, each of which gets its own client certificate.
    users: &'a [Arc<EtcdUser>],
    /// Names of the trusted-CA ConfigMaps that the running members started with.
    accepted: &'a BTreeSet<String>,
    join: JoinSecretSettings<'a>,
}

impl CertificateReconciler<'_> {
    async fn read_certs_without_rotating(
        &self,
    ) -> Result<(Certificates, CertRecheckUrgency), CertificateError> {
        let name = self.desired.identity.tls_secret_name();
        let kept = self.get_object_owned_by_cluster::<Secret>(&name).await?;
        let in_use = kept.as_ref().and_then(render::read_active_certificates);
        let had_tls = kept.is_some()
            || !self.accepted.is_empty()
            || self.cluster.status.as_ref().is_some_and(|it| it.tls.is_some());
        let missing = || match had_tls {
            true => format!(
                "Secret {name} is missing or damaged. Restore it if you have a copy. Otherwise the \
                 operator recreates it, but not while the cluster is paused"
            ),
            false => {
                format!("the operator does not create Secret {name} while the cluster is paused")
            }
        };
        let in_use = in_use.ok_or_else(|| CertificateError::Refused(missing()))?;
        let copy = kept.as_ref().map(join_secret::read_stored_credentials).unwrap_or_default();
        let certificates = self.build_certificates(&in_use, &copy, None, BTreeSet::new())?;
        Ok((certificates, CertRecheckUrgency::Unsettled))
    }

    /// Issues the cluster's certificates, or takes the next step in rotating them, and writes them to their Secrets.
    /// Returns the certificates, and how soon they need another reconcile.
    async fn advance_rotation(
        &self,
    ) -> Result<(Certificates, CertRecheckUrgency), CertificateError> {
        let identity = &self.desired.identity;
        let kept = self.get_object_owned_by_cluster::<Secret>(&identity.tls_secret_name()).await?;
        let before = kept.as_ref().and_then(render::read_active_certificates);
        let copy = kept.as_ref().map(join_secret::read_stored_credentials).unwrap_or_default();
        let tls = match (&self.desired.tls, &before) {
            (Some(tls), _) => tls,
            (None, Some(before)) => {
                return self.keep_certs_while_disabling_tls(before, &copy, kept.as_ref()).await;
            }
            (None, None) => &SETTINGS_WHILE_DISABLING_TLS,
        };
        let (joined, join_problem) = self.refresh_join_credentials(&copy, before.as_ref()).await?;
        let before = before.filter(|_| {
            !self.join.can_replace_cas_without_rotation(&copy) || joined.cas == copy.cas
        });
        let signers = self.ensure_cluster_cas().await?;
        let ExternalCertificateState { own, problem, is_awaited } =
            self.resolve_external_certificate(tls, before.as_ref(), &signers).await?;
        let policy = self.external_ca_policy(before.as_ref(), &joined, &signers);
        let (names, joined_cas) = self.server_names_and_joined_cas(before.as_ref(), &joined)?;
        let peer_names = identity.member_dns_names();
        let target = DesiredCertificates {
            signers: &signers,
            own: own.as_ref(),
            joined: Some(&joined_cas),
            names: &names,
            peer_names: &peer_names,
            members_know: before.as_ref().is_none_or(|it| self.all_members_use_trust_bundle(it)),
            members_show: true,
            now: self.now(),
        };
        let next = self.issue_or_rotate_certificates(before.as_ref(), &target, policy).await?;
        let is_unchanged = before.as_ref() == Some(&next) && joined == copy;
        let settled = is_unchanged && target.members_know && problem.is_none() && !is_awaited;
        let unusable = match target.members_know && before.is_some() {
            true => BTreeSet::new(),
            false => self.find_unusable_trust_bundle_names(&next, kept.as_ref()).await?,
        };
        let mut certificates = self.build_certificates(&next, &joined, problem, unusable)?;
        certificates.external.problem = join_problem;
        if let Some(state) = &mut certificates.state {
            let advice = self.certificate_advice(tls, &target, policy);
            let note = self.join.describe_ca_rotation_and_trust_warnings(&joined, &next, &target);
            state.note = note.or(advice);
        }
        self.block_restarts_after_ca_loss(&mut certificates, &joined_cas);
        if !is_unchanged {
            let name = certificates.client.as_ref().map(TlsClient::server_name).unwrap_or_default();
            let mut target = render::active_certificates_secret(self.desired, &next, name);
            join_secret::write_credentials_into_secret(&mut target, &joined, kept.as_ref());
            self.retain_mounted_trust_bundles(&mut target, &next, kept.as_ref());
            self.create_or_patch_object(kept.as_ref(), target).await?;
            info!(namespace = identity.namespace, cluster = identity.name, "certificates changed");
        }
        let published = self.publish_certificates(&next, &signers).await?;
        let settled = settled && published.without.is_empty() && published.rejection.is_none();
        published.report_problems(&mut certificates);
        Ok((certificates, self.decide_how_soon_to_recheck(settled, &next, &target, policy)))
    }

    /// Returns the names for the server certificate, and the CAs to trust from a joined cluster. A rejected edit that turns
    /// off TLS has removed the settings for both, so they are then taken from the `active` certificates.
    fn server_names_and_joined_cas(
        &self,
        active: Option<&ActiveCertificates>,
        joined: &JoinCredentials,
    ) -> Result<(Vec<String>, CaCertsOfJoinedCluster), TlsError> {
        let to_preserve = active.filter(|_| self.is_tls_disabled_in_spec());
        let names = match to_preserve {
            Some(active) => active.server_names()?,
            None => self.server_certificate_names(),
        };
        Ok((names, self.join.external_cas_to_trust(joined, to_preserve)))
    }

    fn decide_how_soon_to_recheck(
        &self,
        is_settled: bool,
        active: &ActiveCertificates,
        target: &DesiredCertificates<'_>,
        policy: ExternalCaClientCertPolicy,
    ) -> CertRecheckUrgency {
        match is_settled {
            true if self.join.is_join_secret_in_use() => {
                CertRecheckUrgency::from_settled(self.join.is_bootstrapped)
            }
            true if can_delay_next_certificate_reconcile(active, target, policy) => {
                CertRecheckUrgency::Lasting
            }
            _ => CertRecheckUrgency::from_settled(is_settled),
        }
    }

    fn trust_issuer_for_clients_setting(&self) -> Option<bool> {
        self.cluster.spec.tls.as_ref()?.trust_issuer_for_clients
    }

    fn external_ca_policy(
        &self,
        current: Option<&ActiveCertificates>,
        join_credentials: &JoinCredentials,
        signers: &ClusterCas,
    ) -> ExternalCaClientCertPolicy {
        match (self.trust_issuer_for_clients_setting(), current) {
            (Some(true), _) => ExternalCaClientCertPolicy::Accepted,
            // If the field is unset, keep accepting the clients that are already accepted. Trust in a joined cluster's
            // CA says nothing about the issuer.
            (None, Some(current)) => {
                let mut current = current.clone();
                current.accepted.retain(|it| !join_credentials.cas.clients.contains(it));
                current.external_ca_policy(signers)
            }
            (Some(false), _) | (None, None) => ExternalCaClientCertPolicy::Refused,
        }
    }

    /// Applies one rotation step to `current` and returns the result. Issues new certificates if `current` is `None`.
    async fn issue_or_rotate_certificates(
        &self,
        current: Option<&ActiveCertificates>,
        target: &DesiredCertificates<'_>,
        policy: ExternalCaClientCertPolicy,
    ) -> Result<ActiveCertificates, CertificateError> {
        let Some(current) = current else {
            return Ok(ActiveCertificates::issue_initial_with_external_ca_policy(target, policy)?);
        };
        let next = self.certificates_after_rotation_step(current, target, policy).await?;
        if *current == next {
            return Ok(next);
        }
        let published = self.publish_certificates(current, target.signers).await?;
        if published.has_changed {
            // The operator crashed before it updated the client Secrets, so the wait for clients starts now.
            let gateway = next.gateway;
            return Ok(ActiveCertificates { changed: target.now, gateway, ..current.clone() });
        }
        if published.rejection.is_some() {
            return Ok(current.next_step_without_ca_switch(target, policy)?);
        }
        Ok(next)
    }

    fn block_restarts_after_ca_loss(
        &self,
        certificates: &mut Certificates,
        joined: &CaCertsOfJoinedCluster,
    ) {
        let ca_secret = self.desired.identity.ca_secret_name();
        self.join.block_restarts_after_ca_loss(certificates, joined, &ca_secret);
    }

    fn build_certificates(
        &self,
        in_use: &ActiveCertificates,
        join_credentials: &JoinCredentials,
        problem: Option<String>,
        unusable_bundles: BTreeSet<String>,
    ) -> Result<Certificates, TlsError> {
        let client = in_use.build_operator_client(&self.client_facing_dns_names())?;
        Ok(Certificates {
            client: Some(client),
            accepted: Some(self.trust_bundle_name(in_use)),
            state: Some(CertificatesState {
                not_after: Some(in_use.earliest_expiry(self.now())?),
                trouble: problem,
                note: None,
                useless: unusable_bundles,
            }),
            users_without: BTreeMap::new(),
            is_awaited: false,
            external: join_credentials.build_external_member_access(in_use)?,
            trusts_joined_peers: join_credentials.is_any_peer_ca_trusted(in_use),
        })
    }

    /// Returns advice for the user about certificates that are valid but may need attention.
    fn certificate_advice(
        &self,
        tls: &DesiredTls,
        target: &DesiredCertificates<'_>,
        policy: ExternalCaClientCertPolicy,
    ) -> Option<String> {
        let Some(own) = target.own else {
            let date = target.signers.clients.legacy_ca_rotation_time()?.strftime("%F");
            let secret = self.desired.identity.ca_secret_name();
            return Some(format!(
                "the cluster's CA has an Ed25519 key, which many Java clients do not support. The \
                 operator will switch to a Java-compatible CA on {date}. To switch now, delete \
                 Secret {secret}. After the switch, applications cannot connect until they reload \
                 their client Secret"
            ));
        };
        let mut joined = target.joined.iter().flat_map(|it| &it.clients);
        let is_joined_ca = joined.any(|ca| own.server.is_signed_by(ca));
        let is_decided = self.trust_issuer_for_clients_setting().is_some();
        if !tls.client_certificates || is_decided || is_joined_ca {
            return None;
        }
        let are_accepted =
            policy == ExternalCaClientCertPolicy::Accepted && !own.authorities.is_empty();
        let signer = own.issuer_name().unwrap_or_default();
        Some(if are_accepted {
            format!(
                "any certificate signed by {signer}, the issuer of the server certificate, is \
                 accepted as a client certificate. If you intend that, set \
                 spec.tls.trustIssuerForClients to true to silence this note. Otherwise set the \
                 field to false"
            )
        } else {
            let add_ca = match own.authorities.is_empty() {
                true => ", and add the issuer's CA as ca.crt to the server certificate's Secret",
                false => "",
            };
            format!(
                "spec.tls.trustIssuerForClients is not set, so the members reject client \
                 certificates signed by {signer}, the issuer of the server certificate. If you \
                 intend that, set the field to false to silence this note. Otherwise set it to \
                 true{add_ca}"
            )
        })
    }

    fn trust_bundle_name(&self, in_use: &ActiveCertificates) -> String {
        self.desired.identity.ca_bundle_name(&in_use.ca_bundle_hash())
    }

    fn all_members_use_trust_bundle(&self, in_use: &ActiveCertificates) -> bool {
        let current = self.trust_bundle_name(in_use);
        self.accepted.iter().all(|name| *name == current)
    }

    /// Checks the CA bundle ConfigMap of each running member, and returns the names of the unusable ones. A bundle is
    /// unusable if it cannot verify the certificates `in_use`, or is missing and cannot be recreated.
    async fn find_unusable_trust_bundle_names(
        &self,
        in_use: &ActiveCertificates,
        tls_secret: Option<&Secret>,
    ) -> Result<BTreeSet<String>, CertificateError> {
        let mut unusable = BTreeSet::new();
        for name in self.accepted {
            let list = self.get_or_recreate_trust_bundle(name, in_use, tls_secret).await?;
            if list.is_none_or(|list| !render::contains_active_cas(&list, in_use)) {
                unusable.insert(name.clone());
            }
        }
        Ok(unusable)
    }

    fn client_facing_dns_names(&self) -> Vec<String> {
        let tls = self.desired.tls.as_ref();
        let more = tls.map(|tls| tls.dns_names.clone()).unwrap_or_default();
        let names = self.desired.identity.client_dns_names().into_iter().chain(more);
        names.map(|name| name.to_lowercase()).collect()
    }

    fn server_certificate_names(&self) -> Vec<String> {
        let members = self.desired.identity.member_dns_names();
        self.client_facing_dns_names().into_iter().chain(members).collect()
    }

    fn now(&self) -> jiff::Timestamp {
        self.context.backend.clock.now()
    }

    /// Loads the cluster's CAs and rotates those that are due. Creates new CAs if the CA Secret is missing or empty.
    async fn ensure_cluster_cas(&self) -> Result<ClusterCas, CertificateError> {
        let (identity, now) = (&self.desired.identity, self.now());
        let kept = self.get_object_owned_by_cluster::<Secret>(&identity.ca_secret_name()).await?;
        let filled = kept.as_ref().filter(|it| it.data.as_ref().is_some_and(|it| !it.is_empty()));
        let next = match filled.map(render::read_cluster_cas) {
            Some(Ok(known)) => match known.rotate_if_due(&identity.name, now) {
                Ok(Some(rotated)) => rotated,
                _ => return Ok(known),
            },
            Some(Err(cause)) => return Err(self.damaged_ca_error(&cause)),
            None => ClusterCas::new(&identity.name, now)?,
        };
        self.create_or_patch_object(kept.as_ref(), render::ca_secret(self.desired, &next)).await?;
        Ok(next)
    }
}

/// Reads a cluster's current certificates without changing anything. Returns `None` if they do not exist yet.
pub(crate) async fn read_current_certificates(
    kube: &kube::Client,
    identity: &ClusterIdentity,
) -> kube::Result<Option<Certificates>> {
    let secrets: Api<Secret> = Api::namespaced(kube.clone(), &identity.namespace);
    let secret = secrets.get_opt(&identity.tls_secret_name()).await?;
    let found = secret.as_ref().and_then(render::tls_client_and_certs_from_secret);
    let joined = secret.as_ref().map(join_secret::read_stored_credentials).unwrap_or_default();
    Ok(found.map(|(client, in_use)| Certificates {
        external: joined.build_external_member_access(&in_use).unwrap_or_default(),
        trusts_joined_peers: joined.is_any_peer_ca_trusted(&in_use),
        client: Some(client),
        accepted: Some(identity.ca_bundle_name(&in_use.ca_bundle_hash())),
        ..Certificates::default()
    }))
}
