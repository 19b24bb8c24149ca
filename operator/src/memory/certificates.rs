//! Caches the result of reconciling a cluster's certificates. A change of the spec or of the members' certificates
//! invalidates it.

use std::time::Duration;

use tokio::time::Instant;

use super::ReconcileMemory;
use crate::{api::EtcdCluster, tls::Certificates};

/// Interval between checks that the Secrets mounted by applications still exist. The operator has no permission to
/// watch Secrets.
const SECRET_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Interval between reads of the Secrets' contents, and so the longest delay before a user's new certificate is
/// noticed.
const SETTLED_RECHECK_INTERVAL: Duration = Duration::from_secs(300);
/// Recheck interval while certificates are being rotated or have a problem.
const UNSETTLED_RECHECK_INTERVAL: Duration = Duration::from_secs(10);
/// Recheck interval while a new cluster is waiting for a certificate to be signed, which is usually quick.
const SIGNING_POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct CachedCertificates {
    /// Fingerprint of all inputs of the cached result.
    picture: u64,
    until: Instant,
    /// When the Secrets were last checked for existence.
    seen: Instant,
    certificates: Certificates,
}

impl ReconcileMemory {
    /// Returns the cached certificates if they match the input fingerprint `picture` and the entry has not expired.
    #[must_use]
    pub fn cached_certificates(&self, cluster: &EtcdCluster, picture: u64) -> Option<Certificates> {
        self.with_cluster(cluster, |notes| {
            let known = notes.certificates.as_ref()?;
            let is_good = known.picture == picture && Instant::now() < known.until;
            is_good.then(|| known.certificates.clone())
        })
    }

    /// Whether it is time to check for deleted Secrets. Returning `true` restarts the interval.
    #[must_use]
    pub fn is_secret_check_due(&self, cluster: &EtcdCluster) -> bool {
        self.with_cluster(cluster, |notes| {
            let now = Instant::now();
            let known = notes.certificates.as_mut();
            let known = known.filter(|it| now.duration_since(it.seen) >= SECRET_CHECK_INTERVAL);
            known.map(|it| it.seen = now).is_some()
        })
    }

    /// Caches a result. `settled` means that no work remains, and `lasts` is the remaining validity of the members'
    /// certificates. Once they expire, rechecks are frequent because all clients depend on a replacement.
    pub fn cache_certificates(
        &self,
        cluster: &EtcdCluster,
        picture: u64,
        settled: bool,
        lasts: Duration,
        certificates: &Certificates,
    ) {
        let settled = settled && !lasts.is_zero();
        let time = match (settled, certificates.is_awaited) {
            (true, _) => SETTLED_RECHECK_INTERVAL,
            (false, false) => UNSETTLED_RECHECK_INTERVAL,
            (false, true) => SIGNING_POLL_INTERVAL,
        };
        let time = if settled { time.min(lasts) } else { time };
        let now = Instant::now();
        let known = CachedCertificates {
            picture,
            until: now + time,
            seen: now,
            certificates: certificates.clone(),
        };
        self.with_cluster(cluster, |notes| notes.certificates = Some(known));
    }
}
