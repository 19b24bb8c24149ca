//! etcd versions, and the differences in behaviour that an operator can observe between them.
//!
//! Invariants: each such difference is a field of [`Quirks`]. No other code branches on the etcd release.

use std::{fmt, str::FromStr};

use tonic::Code;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    pub major: u16,
    pub minor: u16,
    pub patch: u16,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid etcd version {0:?}: expected MAJOR.MINOR.PATCH, for example 3.6.16")]
pub struct ParseVersionError(String);

impl Version {
    #[must_use]
    pub const fn new(major: u16, minor: u16, patch: u16) -> Self {
        Self { major, minor, patch }
    }

    /// Returns the corresponding cluster version, which has patch number 0, for example `3.5.0`.
    #[must_use]
    pub(crate) const fn to_cluster_version(self) -> Self {
        Self { patch: 0, ..self }
    }

    #[must_use]
    pub(crate) fn quirks(self) -> Quirks {
        let since_36 = self >= Self::new(3, 6, 0);
        // A fix is backported to each minor release in a different patch release.
        let fixed = |in_35, in_36| match (self.major, self.minor) {
            (3, ..=4) => false,
            (3, 5) => self.patch >= in_35,
            (3, 6) => self.patch >= in_36,
            _ => true,
        };
        Quirks {
            add_needs_every_voter: !fixed(30, 11),
            update_drops_learner: !fixed(31, 12),
            no_watch_before_the_beginning: since_36,
            learner_refusal: if since_36 { Code::FailedPrecondition } else { Code::Unavailable },
            max_learners_flag: since_36,
            livez_and_readyz: fixed(11, 0),
            learners_are_unready: fixed(19, 0),
            health_has_reason: self >= Self::new(3, 5, 0),
            version_probe_is_bounded: since_36,
            names_the_bootstrap: since_36,
            tells_storage: since_36,
            asks_who_looks: fixed(28, 9),
            translates_refusals_in_maintenance: since_36,
            limits_own_requests: since_36,
            reads_need_a_listed_leader: since_36,
            files_have_no_compaction_mode: !since_36,
            knows_the_version_of_its_storage: since_36,
            blanks_around_alarms: if self >= Self::new(3, 7, 0) { ("  ", "") } else { (" ", " ") },
            names_the_corrupt: match (self.major, self.minor) {
                (3, ..=4) => CorruptAlarmTargetRule::WhoDiffersFromTheLeader,
                (3, 5) if self.patch < 7 => CorruptAlarmTargetRule::WhoDiffersFromTheLeader,
                (3, 5) => CorruptAlarmTargetRule::Nobody,
                _ => CorruptAlarmTargetRule::WhoDiffersFromAMajority,
            },
            snapshot_count: if since_36 { 10_000 } else { 100_000 },
            first_compaction: if since_36 { 100 } else { u64::MAX },
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

impl FromStr for Version {
    type Err = ParseVersionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wrong = || ParseVersionError(text.to_owned());
        let mut numbers = text.trim_start_matches('v').split('.').map(str::parse::<u16>);
        let mut next = || numbers.next().and_then(Result::ok).ok_or_else(wrong);
        let version = Self::new(next()?, next()?, next()?);
        if numbers.next().is_some() { Err(wrong()) } else { Ok(version) }
    }
}

/// Which members get the CORRUPT alarm when hashes differ after a compaction (`CompactHashCheck` in etcd's
/// `server/etcdserver/corrupt.go` at v3.5.6, v3.5.21 and v3.6.14).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CorruptAlarmTargetRule {
    /// Raises an alarm for the first member whose hash differs from the leader's, even if the leader is corrupt.
    WhoDiffersFromTheLeader,
    /// The alarm names no member. It has member ID 0, which means that etcd cannot tell which member is corrupt.
    Nobody,
    /// Every member whose hash differs from the majority's gets the alarm. If no hash has a majority, the alarm names
    /// no member (ID 0).
    WhoDiffersFromAMajority,
}

/// Behaviour that differs between etcd releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Quirks {
    /// Whether `member add` requires all voters to have been connected for 5 s. If `false`, it is enough that the
    /// connected voters would form a quorum after the addition (etcd pull requests 21667 and 21669).
    pub add_needs_every_voter: bool,
    /// Whether this release has etcd bug 21694: after `member update`, the member list shows a learner as a voter,
    /// although Raft still treats it as a learner.
    pub update_drops_learner: bool,
    /// The gRPC status code with which a learner rejects calls (`rpc not supported for learner`).
    pub learner_refusal: Code,
    /// Whether etcd rejects a watch with a negative start revision. Older releases watch from the current revision.
    pub no_watch_before_the_beginning: bool,
    /// Whether the `--max-learners` flag exists. Older releases allow one learner.
    pub max_learners_flag: bool,
    pub livez_and_readyz: bool,
    /// Whether a learner fails the `non_learner` check of `/readyz`. In older releases a learner reports ready, and so
    /// gets client traffic.
    pub learners_are_unready: bool,
    pub health_has_reason: bool,
    /// Whether a joining member applies a timeout (7 s) when it asks a peer for the peer's version. Older releases have
    /// no timeout, and wait for the reply until the connection closes.
    pub version_probe_is_bounded: bool,
    /// Whether a failed start logs `bootstrap failed`. If not, it logs `failed to start etcd`.
    pub names_the_bootstrap: bool,
    /// Whether `Status` responses include the storage version and quota, and `HashKV` responses the hashed revision.
    pub tells_storage: bool,
    /// Whether etcd makes these additional permission checks when auth is enabled:
    /// - Reading members, status, alarms or leases requires a login.
    /// - Compaction and changes to alarms require the root role.
    pub asks_who_looks: bool,
    /// Whether the Maintenance service returns auth errors with the same codes and messages as the other services.
    pub translates_refusals_in_maintenance: bool,
    /// Whether `--max-request-bytes` also applies to the internal request that publishes a member's name and URLs.
    ///
    /// If so, a very low limit keeps the member from ever serving clients (`publishV3` in etcd's `server.go`).
    pub limits_own_requests: bool,
    /// Whether this release has etcd bug 14894: `auto-compaction-mode` has no default in a configuration file.
    ///
    /// If the file omits the mode, a retention of `1h` is rejected, and a retention of `1` disables compaction.
    pub files_have_no_compaction_mode: bool,
    /// Whether etcd checks the storage version in its database to detect data written by a newer minor release. If
    /// `false`, etcd checks the cluster version in the Raft log instead.
    pub knows_the_version_of_its_storage: bool,
    /// Whether a member ignores ReadIndex responses from a leader that is not in the member's own member list.
    ///
    /// This affects a lagging member that has not yet applied the `member add` of the current leader. Linearizable
    /// reads on that member block until it catches up (`IsResponseMsg` in raft's `util.go`).
    pub reads_need_a_listed_leader: bool,
    /// The whitespace that this release uses when it prints an alarm such as `memberID:1 alarm:NOSPACE` in a `Status`
    /// response, as `(between the two fields, at the end)`.
    pub blanks_around_alarms: (&'static str, &'static str),
    /// Which members get the CORRUPT alarm when the compact hash check fails.
    pub names_the_corrupt: CorruptAlarmTargetRule,
    /// Default of `--snapshot-count`.
    pub snapshot_count: u64,
    /// How many entries a member applies before it first compacts its Raft log.
    ///
    /// After that compaction, a new member may need a snapshot to catch up (`memorySnapshotCount` and `compactRaftLog`
    /// in etcd's `server.go`).
    pub first_compaction: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_round_trips_through_a_string() {
        assert_eq!("3.5.21".parse::<Version>().map(|v| v.to_string()), Ok("3.5.21".to_owned()));
        assert!("3.5".parse::<Version>().is_err());
        assert!("3.5.1.1".parse::<Version>().is_err());
    }

    #[test]
    fn member_add_check_is_relaxed_per_minor_release() {
        let strict =
            |text: &str| text.parse::<Version>().expect("a version").quirks().add_needs_every_voter;
        assert!(strict("3.5.21") && strict("3.6.10"));
        assert!(!strict("3.5.30") && !strict("3.6.16"));
    }
}
