//! Decides how long the result of a certificate reconcile stays valid.

use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    sync::Arc,
    time::Duration,
};

use kube::ResourceExt;

use super::join::JoinSecretSettings;
use crate::{
    api::{DesiredStateFingerprint, EtcdCluster, EtcdUser},
    cluster::desired::Desired,
    controller::{ReconcileContext, watches::SecretCountAndVersionHash},
    tls::{ActiveCertificates, Certificates, DesiredCertificates, ExternalCaClientCertPolicy},
};

/// Interval between certificate reconciles while no renewal is due and a watch reports every change to the Secrets.
const WATCHED_CERTS_RECHECK_INTERVAL: Duration = Duration::from_secs(3600);
/// TLS Secrets per cluster, excluding those of EtcdUsers: one each for the CAs, the members and the clients.
const TLS_SECRETS_PER_CLUSTER: usize = 3;

/// If a cluster has more TLS Secrets than this, the delay between retries of its certificate reconcile is one second
/// per Secret. This limits the load on the API server, because each retry reads every Secret.
const MAX_SECRETS_FOR_FAST_RETRY: usize = 10;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CertRecheckUrgency {
    /// A rotation is in progress, or there is a problem.
    Unsettled,
    /// The certificates are up to date, but the operator must keep polling them, because a rotation step is due soon or
    /// they depend on a Secret that it does not watch.
    Settled,
    /// The certificates are up to date and need no polling. They are checked again when one of their Secrets changes,
    /// or after [`WATCHED_CERTS_RECHECK_INTERVAL`].
    Lasting,
}

impl CertRecheckUrgency {
    pub(super) fn from_settled(is_settled: bool) -> Self {
        if is_settled { Self::Settled } else { Self::Unsettled }
    }
}

/// Returns how long to cache the result of a certificate reconcile, or `None` to use the default. The time is longer if
/// the certificates need no polling and all their Secrets exist. It is also longer if a retry would have to read many
/// Secrets.
pub(super) fn extended_certificate_cache_ttl(
    desired: &Desired,
    stability: CertRecheckUrgency,
    user_count: usize,
    secrets: SecretCountAndVersionHash,
) -> Option<Duration> {
    let has_user_secrets = desired.tls.as_ref().is_some_and(|it| it.client_certificates);
    let expected = TLS_SECRETS_PER_CLUSTER + if has_user_secrets { user_count } else { 0 };
    match stability {
        CertRecheckUrgency::Lasting if secrets.count >= expected => {
            Some(WATCHED_CERTS_RECHECK_INTERVAL)
        }
        CertRecheckUrgency::Unsettled if expected > MAX_SECRETS_FOR_FAST_RETRY => {
            Some(Duration::from_secs(u64::try_from(expected).unwrap_or(u64::MAX)))
        }
        _ => None,
    }
}

/// Whether the CA bundle ConfigMap is missing and no pod template refers to a bundle yet, as during the bootstrap. Once
/// a pod template refers to the ConfigMap, [`hash_certificate_inputs`] detects its deletion instead.
pub(super) fn is_initial_ca_bundle_missing(
    context: &ReconcileContext,
    desired: &Desired,
    cached: &Certificates,
) -> bool {
    let (stores, identity) = (&context.stores, &desired.identity);
    cached.accepted.as_ref().is_some_and(|name| !stores.has_config_map(name, &identity.namespace))
        && stores.ca_bundle_name_in_pod_template(identity).is_none()
}

pub(super) fn hash_certificate_inputs(
    cluster: &EtcdCluster,
    context: &ReconcileContext,
    desired: &Desired,
    users: &[Arc<EtcdUser>],
    ca_bundle_names: &BTreeSet<String>,
    secrets: SecretCountAndVersionHash,
) -> u64 {
    let (mut hasher, identity) = (DefaultHasher::new(), &desired.identity);
    let uids: Vec<_> = users.iter().map(|user| user.uid()).collect();
    let spec = DesiredStateFingerprint::from_cluster(cluster);
    (spec, &identity.domain, ca_bundle_names, uids, secrets).hash(&mut hasher);
    // Another operator instance may have advanced the rotation.
    let bundle = context.stores.ca_bundle_name_in_pod_template(identity);
    for name in bundle.iter().chain(ca_bundle_names) {
        context.stores.has_config_map(name, &identity.namespace).hash(&mut hasher);
    }
    (bundle, JoinSecretSettings::new(cluster, desired.has_others)).hash(&mut hasher);
    hasher.finish()
}

/// Whether the next certificate reconcile can wait for [`WATCHED_CERTS_RECHECK_INTERVAL`]. True if the operator issues
/// every certificate itself, and no rotation step is due within that interval.
pub(super) fn can_delay_next_certificate_reconcile(
    active: &ActiveCertificates,
    target: &DesiredCertificates<'_>,
    policy: ExternalCaClientCertPolicy,
) -> bool {
    let Ok(now) = target.now.checked_add(WATCHED_CERTS_RECHECK_INTERVAL) else { return false };
    let later = DesiredCertificates { now, ..*target };
    let next_step = || active.next_rotation_step_with_ca_policy(&later, policy);
    target.own.is_none() && next_step().is_ok_and(|next| next == *active)
}
