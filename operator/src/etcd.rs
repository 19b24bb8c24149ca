//! Calls to one etcd member, each with its own deadline, each refusal understood.
//!
//! Owns: the connection to a member, and the deadline of every call.
//! Always holds: no call outlives its deadline. etcd's own limits are no help: a `MemberRemove`
//! without quorum never returns.

mod access;
mod failure;

use std::{future::Future, time::Duration};

use etcd_client::{
    AlarmAction, AlarmOptions, AlarmType, Client, CompactionOptions, DowngradeOptions, GetOptions,
    MemberAddOptions,
};

pub use access::{AccessChange, Keys, Permissions};
pub use failure::{CallFailed, WANTS_LOGIN};

use crate::version::EtcdVersion;

/// For calls that a member answers from its own memory, and for what is done at once or not at all.
pub const LOCAL_DEADLINE: Duration = Duration::from_millis(1500);
/// For calls that need a majority. Longer than an election takes, shorter than a user's patience.
pub const QUORUM_DEADLINE: Duration = Duration::from_secs(3);

/// For a hash of all keys, which etcd reads for it: gigabytes, at worst.
pub const HASH_DEADLINE: Duration = Duration::from_secs(300);

/// For writing a database anew. etcd goes on with it when its caller has left.
pub const DEFRAGMENT_DEADLINE: Duration = Duration::from_secs(300);

/// etcd's hash of all keys at a revision (`HashKV`). Members, and clusters restored from one another, have the
/// same at one revision if their history was compacted up to the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hash {
    /// The revision.
    pub revision: i64,
    /// Up to where history is compacted; -1 for not at all.
    pub compact_revision: i64,
    /// The hash.
    pub hash: u32,
}

/// What a member says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberReport {
    /// Its ID.
    pub member_id: u64,
    /// The cluster it believes to be part of.
    pub cluster_id: u64,
    /// The leader it knows, if any.
    pub leader: Option<u64>,
    /// Raft term of the last entry that it has applied.
    pub term: u64,
    /// Last index in its log.
    pub raft_index: u64,
    /// Last index that it applied.
    pub applied_index: u64,
    /// Whether it is a learner.
    pub learner: bool,
    /// Version it runs.
    pub version: String,
    /// Size of its database, in bytes.
    pub db_size: i64,
    /// Alarms and errors that it reports of itself.
    pub errors: Vec<String>,
}

impl MemberReport {
    /// Whether a CORRUPT alarm of etcd 3.6 or later names this member. That is no proof that its data is wrong: see
    /// [`Self::has_corrupt_alarm_of_unknown`].
    #[must_use]
    pub fn has_corrupt_alarm(&self) -> bool {
        let is_recent =
            self.version.parse::<EtcdVersion>().is_ok_and(|it| (it.major, it.minor) >= (3, 6));
        is_recent && self.corrupt_members().any(|id| id == self.member_id)
    }

    /// Every member that found its data to differ from the others', also one that has left since.
    pub fn corrupt_members(&self) -> impl Iterator<Item = u64> + '_ {
        self.corrupt_alarms().filter(|id| *id != 0)
    }

    /// Whether members' data differ and etcd cannot tell whose is wrong.
    #[must_use]
    pub fn has_corrupt_alarm_of_nobody(&self) -> bool {
        self.corrupt_alarms().any(|id| id == 0)
    }

    /// Whether there is any CORRUPT alarm. It never tells whose data is wrong: if the leader is corrupt, etcd's periodic check
    /// names a healthy follower (`PeriodicCheck` in its `corrupt.go`).
    #[must_use]
    pub fn has_corrupt_alarm_of_unknown(&self) -> bool {
        self.corrupt_alarms().next().is_some()
    }

    /// Whom such alarms name, nobody included.
    pub fn corrupt_alarms(&self) -> impl Iterator<Item = u64> + '_ {
        self.alarms_of("alarm:CORRUPT")
    }

    /// IDs of the members with an alarm. Every member reports the alarms of all, each as `memberID:<decimal> alarm:<KIND>`, with
    /// spaces that differ between releases. etcd leaves out an ID of 0, which stands for no member.
    fn alarms_of(&self, alarm: &'static str) -> impl Iterator<Item = u64> + '_ {
        self.alarms().filter_map(move |told| {
            let member = told.strip_suffix(alarm)?;
            match member.strip_prefix("memberID:") {
                Some(id) => id.parse().ok(),
                None => Some(0),
            }
        })
    }

    /// Whether a member has run out of the space that it may use. Writes are refused until the
    /// database has been compacted and defragmented and the alarm disarmed.
    #[must_use]
    pub fn has_space_alarm(&self) -> bool {
        self.full_members().next().is_some()
    }

    /// Every member that has such an alarm.
    pub fn full_members(&self) -> impl Iterator<Item = u64> + '_ {
        self.alarms_of("alarm:NOSPACE")
    }

    /// What it reports, without blanks.
    fn alarms(&self) -> impl Iterator<Item = String> + '_ {
        let errors = self.errors.iter();
        errors.map(|error| error.split_whitespace().collect())
    }
}

/// What a member says of its database.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Database {
    /// Bytes in use.
    pub in_use: i64,
    /// The release whose format it has. No release before 3.6 tells.
    pub format: Option<EtcdVersion>,
    /// The release that the cluster prepares to go back to.
    pub back_to: Option<EtcdVersion>,
    /// The largest size that it may have, in bytes. No release before 3.6 tells: then it is 0.
    pub quota: i64,
    /// The revision of its key-value store.
    pub revision: i64,
}

/// One entry of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// Its ID.
    pub id: u64,
    /// Its name, as it was told or as it told itself.
    pub name: String,
    /// Where the others reach it.
    pub peer_urls: Vec<String>,
    /// Where it serves clients; empty until it has started for the first time.
    pub client_urls: Vec<String>,
    /// Whether it is a learner.
    pub learner: bool,
}

impl Member {
    /// Whether the member has ever started. Having a name does not tell: the first members of a
    /// cluster have one from the beginning. Having none does, of a voter: it was promoted, so it had
    /// caught up, and its own word of where it serves was lost.
    #[must_use]
    pub fn started(&self) -> bool {
        !self.client_urls.is_empty() || (!self.learner && self.name.is_empty())
    }
}

/// A connection to one member.
#[derive(Clone)]
pub struct MemberClient {
    client: Client,
}

impl MemberClient {
    /// Wraps a dialled connection.
    #[must_use]
    pub fn new(client: Client) -> Self {
        Self { client }
    }

    /// What the member says of itself; needs no quorum.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn report(&self) -> Result<MemberReport, CallFailed> {
        self.status().await.map(|(report, _)| report)
    }

    /// The same, and what it says of its database.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn status(&self) -> Result<(MemberReport, Database), CallFailed> {
        let mut client = self.client.clone();
        let mut status = within(LOCAL_DEADLINE, client.status()).await?;
        let header = status.take_header();
        let report = MemberReport {
            member_id: header.as_ref().map_or(0, etcd_client::ResponseHeader::member_id),
            cluster_id: header.as_ref().map_or(0, etcd_client::ResponseHeader::cluster_id),
            leader: Some(status.leader()).filter(|leader| *leader != 0),
            term: status.raft_term(),
            raft_index: status.raft_index(),
            applied_index: status.raft_applied_index(),
            learner: status.is_learner(),
            version: status.version().to_owned(),
            db_size: status.db_size(),
            errors: status.errors().to_vec(),
        };
        let downgrade = status.downgrade_info().filter(|it| it.enabled());
        let database = Database {
            in_use: status.raft_used_db_size(),
            format: status.storage_version().parse().ok(),
            back_to: downgrade.and_then(|it| it.target_version().parse().ok()),
            quota: status.db_size_quota(),
            revision: header.as_ref().map_or(0, etcd_client::ResponseHeader::revision),
        };
        Ok((report, database))
    }

    /// The membership, at least as new as the moment of the call.
    ///
    /// The client library asks for the list without linearizability. A linearizable read on the
    /// same member comes first: once that has answered, the member has applied all that was
    /// committed when it was asked, membership changes included (Raft thesis, 6.4), and its own
    /// list is as good. It takes as long as a message to the others and back; whoever waits longer
    /// does not see meanwhile who has gone.
    ///
    /// # Errors
    /// See [`CallFailed`]. An error means that the membership is unknown, never that it is empty.
    pub async fn membership(&self) -> Result<Vec<Member>, CallFailed> {
        self.confirm_majority().await?;
        self.own_list().await
    }

    /// The members that this one knows of, which may be those of long ago.
    pub(crate) async fn own_list(&self) -> Result<Vec<Member>, CallFailed> {
        let mut client = self.client.clone();
        let list = within(LOCAL_DEADLINE, client.member_list()).await?;
        Ok(list
            .members()
            .iter()
            .map(|member| Member {
                id: member.id(),
                name: member.name().to_owned(),
                peer_urls: member.peer_urls().to_vec(),
                client_urls: member.client_urls().to_vec(),
                learner: member.is_learner(),
            })
            .collect())
    }

    /// Completes once a majority has agreed on a read.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn confirm_majority(&self) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        let read = GetOptions::new().with_count_only();
        match within(LOCAL_DEADLINE, client.get("\0", Some(read))).await {
            Ok(_) | Err(CallFailed::WantsLogin) => Ok(()),
            Err(failed) => Err(failed),
        }
    }

    /// The revision of everything that was acknowledged before the call.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn revision(&self) -> Result<i64, CallFailed> {
        let mut client = self.client.clone();
        let read = GetOptions::new().with_count_only();
        let read = within(QUORUM_DEADLINE, client.get("\0", Some(read))).await?;
        Ok(read.header().map_or(0, etcd_client::ResponseHeader::revision))
    }

    /// Hashes all keys as they were at a revision.
    ///
    /// # Errors
    /// See [`CallFailed`]; [`CallFailed::Compacted`] where history does not go back so far.
    pub async fn hash(&self, revision: i64) -> Result<Hash, CallFailed> {
        let mut client = self.client.clone();
        let hashed = within(HASH_DEADLINE, client.hash_kv(revision)).await?;
        Ok(Hash { revision, compact_revision: hashed.compact_version(), hash: hashed.hash() })
    }

    /// Has history end at a revision, and waits until what came before is gone. Where it has ended there already, nothing
    /// happens.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn compact(&self, revision: i64) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        let options = CompactionOptions::new().with_physical();
        match within(HASH_DEADLINE, client.compact(revision, Some(options))).await {
            Ok(_) | Err(CallFailed::Compacted) => Ok(()),
            Err(failed) => Err(failed),
        }
    }

    /// Whether history has been compacted further than up to this revision.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn has_compacted_since(&self, compact_revision: i64) -> Result<bool, CallFailed> {
        let mut client = self.client.clone();
        let read = GetOptions::new()
            .with_count_only()
            .with_serializable()
            .with_revision(compact_revision.max(1));
        match within(LOCAL_DEADLINE, client.get("\0", Some(read))).await {
            Ok(_) => Ok(false),
            Err(CallFailed::Compacted) => Ok(true),
            Err(failed) => Err(failed),
        }
    }

    /// The seconds that a lease was granted; None where it has ended.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn granted(&self, lease: i64) -> Result<Option<i64>, CallFailed> {
        let mut client = self.client.clone();
        let told = within(QUORUM_DEADLINE, client.lease_time_to_live(lease, None)).await?;
        Ok(Some(told.granted_ttl()).filter(|it| *it > 0))
    }

    /// Adds a learner and returns its ID.
    ///
    /// # Errors
    /// See [`CallFailed`]; after [`CallFailed::Undecided`] read the membership before trying again.
    pub async fn add_learner(&self, peer_url: &str) -> Result<u64, CallFailed> {
        let mut client = self.client.clone();
        let options = MemberAddOptions::new().with_is_learner();
        let added = within(QUORUM_DEADLINE, client.member_add([peer_url], Some(options))).await?;
        Ok(added.member().map_or(0, etcd_client::Member::id))
    }

    /// Makes a learner a voter.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn promote(&self, id: u64) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        within(QUORUM_DEADLINE, client.member_promote(id)).await.map(drop)
    }

    /// Has the others reach a member at this URL.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn update_peer_url(&self, id: u64, url: &str) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        within(QUORUM_DEADLINE, client.member_update(id, [url.to_owned()])).await.map(drop)
    }

    /// Removes a member.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn remove(&self, id: u64) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        within(QUORUM_DEADLINE, client.member_remove(id)).await.map(drop)
    }

    /// Takes a member's CORRUPT alarm back.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn disarm_corrupt(&self, id: u64) -> Result<(), CallFailed> {
        self.disarm(AlarmType::Corrupt, id).await
    }

    /// Takes a member's NOSPACE alarm back.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn disarm_space(&self, id: u64) -> Result<(), CallFailed> {
        self.disarm(AlarmType::Nospace, id).await
    }

    async fn disarm(&self, alarm: AlarmType, id: u64) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        let mut options = AlarmOptions::new();
        options.with_member(id);
        let call = client.alarm(AlarmAction::Deactivate, alarm, Some(options));
        within(QUORUM_DEADLINE, call).await.map(drop)
    }

    /// Writes the member's database anew, without what was freed in it. The member answers no reads and no
    /// writes meanwhile.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn defragment(&self) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        within(DEFRAGMENT_DEADLINE, client.defragment()).await.map(drop)
    }

    /// Has every member write its database in the format of the minor release before.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn enable_downgrade(&self, to: EtcdVersion) -> Result<(), CallFailed> {
        let to = format!("{}.{}", to.major, to.minor);
        self.downgrade(DowngradeOptions::Enable(to)).await
    }

    /// Takes that back.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn cancel_downgrade(&self) -> Result<(), CallFailed> {
        self.downgrade(DowngradeOptions::Cancel).await
    }

    async fn downgrade(&self, options: DowngradeOptions) -> Result<(), CallFailed> {
        let mut client = self.client.maintenance_client();
        within(QUORUM_DEADLINE, client.downgrade(options)).await.map(drop)
    }

    /// Hands leadership to another member; must be asked of the leader.
    ///
    /// # Errors
    /// See [`CallFailed`].
    pub async fn move_leader(&self, to: u64) -> Result<(), CallFailed> {
        let mut client = self.client.clone();
        // raft gives up a handover that is not done within an election timeout, a second (Raft
        // thesis, 3.10); etcd would wait on, and nobody would look at the members meanwhile.
        within(LOCAL_DEADLINE, client.move_leader(to)).await.map(drop)
    }
}

async fn within<T>(
    deadline: Duration,
    call: impl Future<Output = Result<T, etcd_client::Error>>,
) -> Result<T, CallFailed> {
    match tokio::time::timeout(deadline, call).await {
        Ok(Ok(answer)) => Ok(answer),
        Ok(Err(error)) => Err(CallFailed::from_error(error, deadline)),
        Err(_) => Err(CallFailed::Undecided(deadline)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_corrupt_alarm_may_name_nobody() {
        let told_by = |version: &str, errors: &[&str]| MemberReport {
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
        let report = |errors: &[&str]| told_by("3.6.16", errors);
        let nobody = report(&["alarm:CORRUPT "]);
        assert!(nobody.has_corrupt_alarm_of_nobody() && !nobody.has_corrupt_alarm());
        assert_eq!(nobody.corrupt_members().count(), 0);
        let named = report(&["memberID:9 alarm:NOSPACE ", "memberID:7 alarm:CORRUPT "]);
        assert!(named.has_corrupt_alarm() && !named.has_corrupt_alarm_of_nobody());
        assert!(named.has_corrupt_alarm_of_unknown());
        let unbelieved = told_by("3.5.6", &["memberID:7 alarm:CORRUPT "]);
        assert!(unbelieved.has_corrupt_alarm_of_unknown() && !unbelieved.has_corrupt_alarm());
        // Recorded from etcd 3.7.4.
        let other_blanks = report(&["memberID:7  alarm:CORRUPT"]);
        assert!(other_blanks.has_corrupt_alarm() && !other_blanks.has_space_alarm());
    }
}
