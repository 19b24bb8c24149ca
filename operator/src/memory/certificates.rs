//! Caches the result of reconciling a cluster's certificates. A change of the spec or of the members' certificates
//! invalidates it.

use std::time::Duration;

use tokio::time::Instant;

use super::Memory;
use crate::{api::EtcdCluster, tls::Certificates};

/// Interval between checks that the Secrets mounted by applications still exist. The operator has no permission to
/// watch Secrets.
const MISSED: Duration = Duration::from_secs(5);
/// Interval between reads of the Secrets' contents, and so the longest delay before a user's new certificate is
/// noticed.
const SETTLED: Duration = Duration::from_secs(300);
/// Recheck interval while certificates are being rotated or have a problem.
const UNSETTLED: Duration = Duration::from_secs(10);
/// Recheck interval while a new cluster is waiting for a certificate to be signed, which is usually quick.
const AWAITED: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub(super) struct Known {
    /// Fingerprint of all inputs of the cached result.
    picture: u64,
    until: Instant,
    /// When the Secrets were last checked for existence.
    seen: Instant,
    certificates: Certificates,
}

impl Memory {
    /// Returns the cached certificates if they match the input fingerprint `picture` and the entry has not expired.
    #[must_use]
    pub fn certificates(&self, cluster: &EtcdCluster, picture: u64) -> Option<Certificates> {
        self.with(cluster, |notes| {
            let known = notes.certificates.as_ref()?;
            let is_good = known.picture == picture && Instant::now() < known.until;
            is_good.then(|| known.certificates.clone())
        })
    }

    /// Whether it is time to check for deleted Secrets. Returning `true` restarts the interval.
    #[must_use]
    pub fn may_miss_secrets(&self, cluster: &EtcdCluster) -> bool {
        self.with(cluster, |notes| {
            let now = Instant::now();
            let known = notes.certificates.as_mut();
            let known = known.filter(|it| now.duration_since(it.seen) >= MISSED);
            known.map(|it| it.seen = now).is_some()
        })
    }

    /// Caches a result. `settled` means that no work remains, and `lasts` is the remaining validity of the members'
    /// certificates. Once they expire, rechecks are frequent because all clients depend on a replacement.
    pub fn know_certificates(
        &self,
        cluster: &EtcdCluster,
        picture: u64,
        settled: bool,
        lasts: Duration,
        certificates: &Certificates,
    ) {
        let settled = settled && !lasts.is_zero();
        let time = match (settled, certificates.is_awaited) {
            (true, _) => SETTLED,
            (false, false) => UNSETTLED,
            (false, true) => AWAITED,
        };
        let time = if settled { time.min(lasts) } else { time };
        let now = Instant::now();
        let known =
            Known { picture, until: now + time, seen: now, certificates: certificates.clone() };
        self.with(cluster, |notes| notes.certificates = Some(known));
    }
}
