//! Caches the result of reconciling a cluster's certificates. A change of the spec or of the members' certificates
//! invalidates it.

use std::time::Duration;

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::{api::EtcdCluster, tls::Certificates};

/// Interval between reads of Secrets that the operator does not watch. A new certificate from the user is noticed within
/// this time.
const STABLE_CERTS_RECHECK_INTERVAL: Duration = Duration::from_secs(300);
const ROTATION_RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Recheck interval while a new cluster is waiting for a certificate to be signed, which is usually quick.
const CERTIFICATE_SIGNING_POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct CachedCertificates {
    /// Fingerprint of all inputs of the cached result.
    fingerprint: u64,
    until: Instant,
    certificates: Certificates,
}

impl ReconcileMemory {
    /// Returns the cached certificates, unless the entry has expired or `fingerprint`, the hash of the inputs, differs.
    #[must_use]
    pub(crate) fn cached_certificates(
        &self,
        cluster: &EtcdCluster,
        fingerprint: u64,
    ) -> Option<Certificates> {
        self.with_cluster_memory(cluster, |state| {
            let cached = state.certificates.as_ref()?;
            let is_good = cached.fingerprint == fingerprint && Instant::now() < cached.until;
            is_good.then(|| cached.certificates.clone())
        })
    }

    /// Sets the cluster's certificate cache entry to expire after `ttl`. A changed fingerprint, for example after a
    /// spec edit, still invalidates the entry earlier.
    pub(crate) fn set_certificate_cache_ttl(&self, cluster: &EtcdCluster, ttl: Duration) {
        self.with_cluster_memory(cluster, |state| {
            state.certificates.iter_mut().for_each(|it| it.until = Instant::now() + ttl);
        });
    }

    /// Caches the cluster's certificates until their next check is due. That check comes sooner if they still need
    /// work, such as a rotation (`is_up_to_date` is false).
    pub(crate) fn cache_certificates(
        &self,
        cluster: &EtcdCluster,
        fingerprint: u64,
        is_up_to_date: bool,
        remaining_validity: Duration,
        certificates: &Certificates,
    ) {
        // Expired certificates block all clients, so recheck them soon.
        let is_up_to_date = is_up_to_date && !remaining_validity.is_zero();
        let time = match (is_up_to_date, certificates.is_awaited) {
            (true, _) => STABLE_CERTS_RECHECK_INTERVAL,
            (false, false) => ROTATION_RECHECK_INTERVAL,
            (false, true) => CERTIFICATE_SIGNING_POLL_INTERVAL,
        };
        let time = if is_up_to_date { time.min(remaining_validity) } else { time };
        let (until, certificates) = (Instant::now() + time, certificates.clone());
        let cached = CachedCertificates { fingerprint, until, certificates };
        self.with_cluster_memory(cluster, |state| state.certificates = Some(cached));
    }
}
