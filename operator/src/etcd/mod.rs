//! Client for a single etcd member, with per-call timeouts and classified errors.
//!
//! Invariants: every call has a client-side timeout. etcd's own limits are not enough: `MemberRemove` without quorum
//! never returns.

mod access;
pub mod exit_cause;
mod failure;

use crate::error::abbreviate;
use std::{future::Future, time::Duration};

use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, DowngradeOptions, Error,
    GetOptions, MemberAddOptions, ResponseHeader,
};

pub(crate) use access::{AccessChange, KeyRange, Permissions};
pub(crate) use access::{
    LOGIN_TIMEOUT, LoginOutcome, MANAGED_ROLE_PREFIX, SHARED_CLIENT_USER_NAME,
};
pub use failure::EtcdCallError;
pub(crate) use failure::LOGIN_REQUIRED_MESSAGE;

use crate::api::version::EtcdVersion;

/// How long every voter must have been connected before etcd allows adding a member (`HealthInterval` and
/// `isConnectedFullySince` in etcd's `server.go`).
pub(crate) const VOTER_CONNECTED_BEFORE_ADD_PERIOD: jiff::SignedDuration =
    jiff::SignedDuration::from_secs(5);

/// Timeout for calls that should return almost at once, such as `Status`, a single-key read or a leadership transfer.
pub(crate) const FAST_CALL_TIMEOUT: Duration = Duration::from_millis(1500);
/// Timeout for calls that need quorum. Longer than a leader election.
pub(crate) const QUORUM_CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// Timeout for `HashKV` and physical compaction, which may read gigabytes.
pub(crate) const HASH_KV_TIMEOUT: Duration = Duration::from_secs(300);

/// Timeout for defragmentation. etcd continues defragmenting after the caller disconnects.
pub(crate) const DEFRAGMENT_TIMEOUT: Duration = Duration::from_secs(300);

/// Result of etcd's `HashKV` call: a hash of the key-value store. Two hashes can be compared only if they have the same
/// `revision` and the same `compact_revision`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KvHash {
    pub revision: i64,
    /// The revision up to which history is compacted, or -1 if it was never compacted.
    pub compact_revision: i64,
    pub hash: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberStatusResponse {
    pub member_id: u64,
    /// ID of the cluster that the member believes it belongs to.
    pub cluster_id: u64,
    pub leader: Option<u64>,
    /// Raft term of the last entry that the member applied.
    pub term: u64,
    pub raft_index: u64,
    pub applied_index: u64,
    pub learner: bool,
    pub version: String,
    /// Database size in bytes.
    pub db_size: i64,
    /// Alarms and errors listed in the status response.
    pub errors: Vec<String>,
}

impl MemberStatusResponse {
    /// Returns the response of a healthy leader of cluster `c`.
    #[cfg(test)]
    pub(crate) fn example(member_id: u64) -> Self {
        Self {
            member_id,
            cluster_id: 0xc,
            leader: Some(member_id),
            term: 2,
            raft_index: 9,
            applied_index: 9,
            learner: false,
            version: "3.6.17".into(),
            db_size: 1,
            errors: Vec::new(),
        }
    }

    /// Whether there is any CORRUPT alarm. The alarm does not reliably identify the corrupt member: if the leader is
    /// corrupt, etcd's periodic check names a healthy follower (`PeriodicCheck` in `corrupt.go`).
    #[must_use]
    pub(crate) fn has_any_corrupt_alarm(&self) -> bool {
        self.corrupt_alarm_member_ids().next().is_some()
    }

    /// Returns the member ID of each CORRUPT alarm, including 0 for an alarm that names no member.
    pub(crate) fn corrupt_alarm_member_ids(&self) -> impl Iterator<Item = u64> + '_ {
        self.members_with_alarm("alarm:CORRUPT")
    }

    /// Returns the IDs of the members that have `alarm`, or 0 for an alarm without a member ID. Parses status errors of
    /// the form `memberID:<decimal> alarm:<KIND>`, ignoring whitespace, which varies by etcd release.
    fn members_with_alarm(&self, alarm: &'static str) -> impl Iterator<Item = u64> + '_ {
        self.errors.iter().filter_map(move |error| {
            let text: String = error.split_whitespace().collect();
            let member = text.strip_suffix(alarm)?;
            member.strip_prefix("memberID:").map_or(Some(0), |id| id.parse().ok())
        })
    }

    /// Whether any member has a NOSPACE alarm. etcd rejects writes until the database is compacted and defragmented and
    /// the alarm is disarmed.
    #[must_use]
    pub(crate) fn has_nospace_alarm(&self) -> bool {
        self.member_ids_with_nospace_alarm().next().is_some()
    }

    pub(crate) fn member_ids_with_nospace_alarm(&self) -> impl Iterator<Item = u64> + '_ {
        self.members_with_alarm("alarm:NOSPACE")
    }
}

/// The database fields of a member's `Status` response.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DatabaseStatus {
    /// Bytes of the database file that hold data, excluding free pages (`dbSizeInUse` in the status response).
    pub in_use: i64,
    /// The storage version of the database. Not reported before etcd 3.6.
    pub format: Option<EtcdVersion>,
    /// The downgrade target version, if a downgrade is enabled.
    pub back_to: Option<EtcdVersion>,
    /// The backend quota in bytes, or 0 before etcd 3.6, which does not report it.
    pub quota: i64,
    pub revision: i64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: u64,
    /// The member's name, from the initial cluster configuration or as published by the member.
    pub name: String,
    pub peer_urls: Vec<String>,
    /// Client URLs. Empty until the member has started for the first time.
    pub client_urls: Vec<String>,
    pub learner: bool,
}

impl Member {
    /// Whether the member has ever started. That is true if it has published client URLs. A name proves nothing,
    /// because initial members are named before they start.
    ///
    /// Also true for a voter with neither a name nor client URLs. Such a member ran as a learner and was promoted, but
    /// etcd lost its request to publish them.
    #[must_use]
    pub(crate) fn has_started(&self) -> bool {
        !self.client_urls.is_empty() || (!self.learner && self.name.is_empty())
    }
}

#[derive(Clone)]
pub(crate) struct MemberClient {
    client: Client,
}

impl MemberClient {
    #[must_use]
    pub(crate) fn new(client: Client) -> Self {
        Self { client }
    }

    /// Returns the member's status. Does not need quorum.
    pub(crate) async fn fetch_member_status(&self) -> Result<MemberStatusResponse, EtcdCallError> {
        self.status().await.map(|(report, _)| report)
    }

    /// Returns the member's status and its database details. Does not need quorum.
    pub(crate) async fn status(
        &self,
    ) -> Result<(MemberStatusResponse, DatabaseStatus), EtcdCallError> {
        let mut client = self.client.clone();
        let mut status = call_with_timeout(FAST_CALL_TIMEOUT, client.status()).await?;
        let header = status.take_header();
        let errors = status.errors().iter().take(MAX_STATUS_ERRORS);
        let report = MemberStatusResponse {
            member_id: header.as_ref().map_or(0, ResponseHeader::member_id),
            cluster_id: header.as_ref().map_or(0, ResponseHeader::cluster_id),
            leader: Some(status.leader()).filter(|leader| *leader != 0),
            term: status.raft_term(),
            raft_index: status.raft_index(),
            applied_index: status.raft_applied_index(),
            learner: status.is_learner(),
            version: abbreviate(status.version(), MAX_VERSION_CHARS),
            db_size: status.db_size(),
            errors: errors.map(|it| abbreviate(it, MAX_ERROR_CHARS)).collect(),
        };
        let downgrade = status.downgrade_info().filter(|it| it.enabled());
        let database = DatabaseStatus {
            in_use: status.raft_used_db_size(),
            format: status.storage_version().parse().ok(),
            back_to: downgrade.and_then(|it| it.target_version().parse().ok()),
            quota: status.db_size_quota(),
            revision: header.as_ref().map_or(0, ResponseHeader::revision),
        };
        Ok((report, database))
    }

    /// Returns an up-to-date (linearizable) member list.
    ///
    /// `etcd-client` can only request the member's local list, so this first does a linearizable read on that member.
    /// After the read, the member has applied all earlier commits, including membership changes (Raft thesis, 6.4). The
    /// read gets a short timeout: it needs only one round trip, and waiting longer would delay failure detection.
    ///
    /// # Errors
    /// See [`EtcdCallError`]. An error means that the membership is unknown, never that it is empty.
    pub(crate) async fn linearizable_member_list(&self) -> Result<Vec<Member>, EtcdCallError> {
        self.confirm_quorum().await?;
        self.local_member_list().await
    }

    /// Like [`Self::linearizable_member_list`], but fails with [`EtcdCallError::WantsLogin`] if the caller has no login,
    /// also on the etcd releases that show their members to everyone.
    pub(crate) async fn member_list_if_logged_in(&self) -> Result<Vec<Member>, EtcdCallError> {
        self.read_with_quorum().await?;
        self.local_member_list().await
    }

    /// Returns this member's local copy of the member list, which may be stale.
    pub(crate) async fn local_member_list(&self) -> Result<Vec<Member>, EtcdCallError> {
        let mut client = self.client.clone();
        let list = call_with_timeout(FAST_CALL_TIMEOUT, client.member_list()).await?;
        check_member_list_size(list.members())?;
        let members = list.members().iter().map(|member| Member {
            id: member.id(),
            name: member.name().to_owned(),
            peer_urls: member.peer_urls().to_vec(),
            client_urls: member.client_urls().to_vec(),
            learner: member.is_learner(),
        });
        Ok(members.collect())
    }

    /// Performs a linearizable read to confirm that the member is in contact with a quorum.
    pub(crate) async fn confirm_quorum(&self) -> Result<(), EtcdCallError> {
        match self.read_with_quorum().await {
            Err(EtcdCallError::WantsLogin) => Ok(()),
            result => result,
        }
    }

    async fn read_with_quorum(&self) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        let read = GetOptions::new().with_count_only();
        call_with_timeout(FAST_CALL_TIMEOUT, client.get("\0", Some(read))).await.map(drop)
    }

    /// Makes the member commit its database, which updates [`DatabaseStatus::in_use`].
    ///
    /// etcd has no call for that. It commits before it sends a snapshot, so this requests one and cancels the transfer.
    /// `Hash` also commits, but then reads the whole database.
    pub(crate) async fn commit_database(&self) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        let first_chunk = async { client.snapshot().await?.message().await };
        call_with_timeout(FAST_CALL_TIMEOUT, first_chunk).await.map(drop)
    }

    /// Returns a revision that includes every write acknowledged before the call.
    pub(crate) async fn linearizable_revision(&self) -> Result<i64, EtcdCallError> {
        let mut client = self.client.clone();
        let read = GetOptions::new().with_count_only();
        let read = call_with_quorum_timeout(client.get("\0", Some(read))).await?;
        Ok(read.header().map_or(0, ResponseHeader::revision))
    }

    /// Hashes all keys at `revision`.
    ///
    /// # Errors
    /// See [`EtcdCallError`]; [`EtcdCallError::Compacted`] if the revision has been compacted.
    pub(crate) async fn hash_kv_at_revision(&self, revision: i64) -> Result<KvHash, EtcdCallError> {
        let mut client = self.client.clone();
        let hashed = call_with_timeout(HASH_KV_TIMEOUT, client.hash_kv(revision)).await?;
        // Revision 0 stands for the current one.
        let current =
            hashed.header().map(etcd_client::ResponseHeader::revision).filter(|_| revision == 0);
        let revision = current.unwrap_or(revision);
        Ok(KvHash { revision, compact_revision: hashed.compact_version(), hash: hashed.hash() })
    }

    /// Compacts history up to `revision` and waits for the physical compaction. Does nothing if history is already
    /// compacted that far.
    pub(crate) async fn compact(&self, revision: i64) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        let options = CompactionOptions::new().with_physical();
        match call_with_timeout(HASH_KV_TIMEOUT, client.compact(revision, Some(options))).await {
            Ok(_) | Err(EtcdCallError::Compacted) => Ok(()),
            Err(failed) => Err(failed),
        }
    }

    /// Returns the granted TTL of a lease in seconds, or `None` if the lease no longer exists.
    pub(crate) async fn granted_lease_ttl(&self, lease: i64) -> Result<Option<i64>, EtcdCallError> {
        let mut client = self.client.clone();
        let response = call_with_quorum_timeout(client.lease_time_to_live(lease, None)).await?;
        Ok(Some(response.granted_ttl()).filter(|it| *it > 0))
    }

    /// Adds a learner and returns its ID.
    ///
    /// # Errors
    /// See [`EtcdCallError`]; after [`EtcdCallError::Undecided`] read the membership before trying again.
    pub(crate) async fn add_learner(&self, peer_url: &str) -> Result<u64, EtcdCallError> {
        let mut client = self.client.clone();
        let options = MemberAddOptions::new().with_is_learner();
        let added = call_with_quorum_timeout(client.member_add([peer_url], Some(options))).await?;
        Ok(added.member().map_or(0, etcd_client::Member::id))
    }

    pub(crate) async fn promote_learner(&self, id: u64) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        call_with_quorum_timeout(client.member_promote(id)).await.map(drop)
    }

    pub(crate) async fn update_peer_url(&self, id: u64, url: &str) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        call_with_quorum_timeout(client.member_update(id, [url.to_owned()])).await.map(drop)
    }

    pub(crate) async fn remove_member(&self, id: u64) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        call_with_quorum_timeout(client.member_remove(id)).await.map(drop)
    }

    pub(crate) async fn disarm_corrupt_alarm(&self, id: u64) -> Result<(), EtcdCallError> {
        self.disarm_alarm(AlarmType::Corrupt, id).await
    }

    pub(crate) async fn disarm_space_alarm(&self, id: u64) -> Result<(), EtcdCallError> {
        self.disarm_alarm(AlarmType::Nospace, id).await
    }

    async fn disarm_alarm(&self, alarm: AlarmType, id: u64) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        let mut options = AlarmOptions::new();
        options.with_member(id);
        let call = client.alarm(AlarmAction::Deactivate, alarm, Some(options));
        call_with_quorum_timeout(call).await.map(drop)
    }

    /// Defragments the member's database. The member serves no reads or writes until it finishes.
    pub(crate) async fn defragment(&self) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        call_with_timeout(DEFRAGMENT_TIMEOUT, client.defragment()).await.map(drop)
    }

    /// Enables a downgrade: every member migrates its database to the storage format of the previous minor release.
    pub(crate) async fn enable_downgrade(
        &self,
        target_version: EtcdVersion,
    ) -> Result<(), EtcdCallError> {
        let target_version = format!("{}.{}", target_version.major, target_version.minor);
        self.send_downgrade_request(DowngradeOptions::Enable(target_version)).await
    }

    pub(crate) async fn cancel_downgrade(&self) -> Result<(), EtcdCallError> {
        self.send_downgrade_request(DowngradeOptions::Cancel).await
    }

    async fn send_downgrade_request(&self, options: DowngradeOptions) -> Result<(), EtcdCallError> {
        let mut client = self.client.maintenance_client();
        call_with_quorum_timeout(client.downgrade(options)).await.map(drop)
    }

    /// Transfers leadership to another member. Must be called on the leader.
    pub(crate) async fn move_leader(&self, to: u64) -> Result<(), EtcdCallError> {
        let mut client = self.client.clone();
        // Raft aborts a leadership transfer after one election timeout, 1 s (Raft thesis, 3.10). etcd would keep
        // waiting, and the operator would not observe the members in the meantime.
        call_with_timeout(FAST_CALL_TIMEOUT, client.move_leader(to)).await.map(drop)
    }
}

async fn call_with_quorum_timeout<T>(
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, EtcdCallError> {
    call_with_timeout(QUORUM_CALL_TIMEOUT, call).await
}

async fn call_with_timeout<T>(
    deadline: Duration,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, EtcdCallError> {
    match tokio::time::timeout(deadline, call).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(EtcdCallError::from_error(error, deadline)),
        Err(_) => Err(EtcdCallError::Undecided(deadline)),
    }
}

// Size limits for a member's responses, which the operator copies into the status and takes URLs from. Responses are
// untrusted, because a tenant can point `spec.bootstrap.join` at any server.

const MAX_VERSION_CHARS: usize = 64;
const MAX_STATUS_ERRORS: usize = 32;
const MAX_ERROR_CHARS: usize = 512;
const MAX_LISTED_MEMBERS: usize = 32;
const MAX_URLS_PER_MEMBER: usize = 16;
const MAX_MEMBER_ENTRY_BYTES: usize = 4096;

fn check_member_list_size(members: &[etcd_client::Member]) -> Result<(), EtcdCallError> {
    let is_too_large = |member: &etcd_client::Member| {
        let urls = || member.peer_urls().iter().chain(member.client_urls());
        let bytes = member.name().len() + urls().map(String::len).sum::<usize>();
        urls().count() > MAX_URLS_PER_MEMBER || bytes > MAX_MEMBER_ENTRY_BYTES
    };
    let message = if members.len() > MAX_LISTED_MEMBERS {
        format!(
            "etcd lists {} members, which exceeds the operator's limit of {MAX_LISTED_MEMBERS}",
            members.len()
        )
    } else if members.iter().any(is_too_large) {
        format!(
            "an entry in etcd's member list exceeds the operator's limit. A member may have at \
             most {MAX_URLS_PER_MEMBER} URLs, and its name and URLs together may take at most \
             {MAX_MEMBER_ENTRY_BYTES} bytes"
        )
    } else {
        return Ok(());
    };
    Err(EtcdCallError::ResponseTooLarge(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrupt_alarm_may_have_no_member_id() {
        let report_from = |version: &str, errors: &[&str]| MemberStatusResponse {
            member_id: 7,
            cluster_id: 1,
            leader: None,
            term: 1,
            raft_index: 1,
            applied_index: 1,
            learner: false,
            version: version.to_owned(),
            db_size: 0,
            errors: errors.iter().map(|it| (*it).to_owned()).collect(),
        };
        let report = |errors: &[&str]| report_from("3.6.16", errors);
        let alarmed = |it: &MemberStatusResponse| Vec::from_iter(it.corrupt_alarm_member_ids());
        assert_eq!(alarmed(&report(&["alarm:CORRUPT "])), [0]);
        let named = report(&["memberID:9 alarm:NOSPACE ", "memberID:7 alarm:CORRUPT "]);
        assert_eq!(alarmed(&named), [7]);
        assert!(named.has_any_corrupt_alarm());
        assert!(report_from("3.5.6", &["memberID:7 alarm:CORRUPT "]).has_any_corrupt_alarm());
        // Recorded from etcd 3.7.4.
        let other_spacing = report(&["memberID:7  alarm:CORRUPT"]);
        assert_eq!(alarmed(&other_spacing), [7]);
        assert!(!other_spacing.has_nospace_alarm());
    }
}
