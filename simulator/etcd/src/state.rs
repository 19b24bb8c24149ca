//! The replicated state machine: members, cluster version, keys, leases, alarms and auth.
//!
//! Invariants: applying the same entries in the same order gives the same state on every member.

use std::collections::{BTreeMap, BTreeSet};

use etcd_client::proto::{
    PbAlarmMember, PbAlarmRequest, PbAlarmResponse, PbDeleteRequest, PbDeleteResponse,
    PbLeaseGrantResponse, PbMember, PbPutRequest, PbPutResponse, PbResponseHeader, PbTxnOpRequest,
    PbTxnRequest, PbTxnResponse,
};

use super::{
    auth::{AuthInfo, AuthResult, AuthStore},
    command::{KeyRevisionInSnapshot, LeaseDump, Op, ReplicatedCommand, ReplicatedStateDump},
    failure::Failure,
    membership::Membership,
    store::Store,
    version::{Quirks, Version},
};

pub(super) const ALARM_NO_SPACE: i32 = 1;
pub(super) const ALARM_CORRUPT: i32 = 2;

/// The result of applying a Raft entry, usually the response for the client.
///
/// Only `revision` is set in the response header. The gRPC handler fills in the other header fields.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Applied {
    Nothing,
    Put(PbPutResponse),
    Delete(PbDeleteResponse),
    Txn(PbTxnResponse),
    LeaseGrant(PbLeaseGrantResponse),
    Alarm(PbAlarmResponse),
    Members(Vec<PbMember>),
}

/// The cluster's replicated state, as applied by one member.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ReplicatedState {
    pub(super) cluster: u64,
    pub(super) members: Membership,
    /// The cluster version as `MAJOR.MINOR.0`, once the leader has decided it.
    pub(super) cluster_version: Option<String>,
    /// Whether this member has applied or replayed a log entry that lowers the cluster version since its last Raft
    /// snapshot.
    ///
    /// If so, the member takes a new snapshot. The older etcd release then starts from that snapshot, instead of
    /// replaying entries that it might misread (`ClusterVersionSet` in etcd's `apply.go`).
    pub(super) was_downgraded: bool,
    /// The target version of the downgrade in progress.
    pub(super) downgrade: Option<String>,
    pub(super) store: Store,
    /// Granted TTL in seconds, by lease ID.
    pub(super) leases: BTreeMap<i64, i64>,
    pub(super) auth: AuthStore,
    alarms: BTreeSet<(i32, u64)>,
}

impl ReplicatedState {
    pub(super) fn alarms(&self) -> Vec<PbAlarmMember> {
        let alarm = |&(alarm, member_id): &(i32, u64)| PbAlarmMember { member_id, alarm };
        self.alarms.iter().map(alarm).collect()
    }

    pub(super) fn has_alarm(&self, kind: i32) -> bool {
        self.alarms.iter().any(|(alarm, _)| *alarm == kind)
    }

    pub(super) fn apply(
        &mut self,
        command: &ReplicatedCommand,
        quirks: Quirks,
    ) -> Result<Applied, Failure> {
        let Some(op) = &command.op else { return Ok(Applied::Nothing) };
        if let Some(caller) = &command.caller {
            self.authorize(caller, op)?;
        }
        self.reject_during_corrupt_alarm(op)?;
        self.reject_during_nospace_alarm(op)?;
        match op {
            Op::Put(put) => {
                self.check_lease_exists(put.lease)?;
                let mut response = self.store.write().put(put)?;
                response.header = self.header_at_current_revision();
                Ok(Applied::Put(response))
            }
            Op::Delete(delete) => {
                let mut response = self.store.write().delete(delete);
                response.header = self.header_at_current_revision();
                Ok(Applied::Delete(response))
            }
            Op::Txn(txn) => {
                let leases = self.store.write().lease_ids_of_executed_puts(txn);
                leases.into_iter().try_for_each(|lease| self.check_lease_exists(lease))?;
                let mut response = self.store.write().txn(txn)?;
                response.header = self.header_at_current_revision();
                Ok(Applied::Txn(response))
            }
            Op::Compact(compact) => {
                self.store.compact(compact.revision)?;
                Ok(Applied::Nothing)
            }
            Op::LeaseGrant(grant) => self.grant_lease(grant.id, grant.ttl),
            Op::LeaseRevoke(revoke) => self.revoke_lease(revoke.id),
            Op::Alarm(alarm) => Ok(Applied::Alarm(self.apply_alarm_request(alarm))),
            Op::Publish(member) => {
                self.members.apply_published_attributes(member);
                Ok(Applied::Nothing)
            }
            Op::UpdateMember(member) => {
                self.members.update_peer_urls(member, quirks.update_drops_learner)?;
                Ok(Applied::Members(self.members.list()))
            }
            Op::ClusterVersion(version) => {
                let before = self.cluster_version.replace(version.clone());
                let parsed = |text: &str| text.parse::<Version>().ok();
                self.was_downgraded |= parsed(version) < before.as_deref().and_then(parsed);
                Ok(Applied::Nothing)
            }
            Op::Downgrade(to) => {
                self.downgrade = Some(to.clone()).filter(|to| !to.is_empty());
                Ok(Applied::Nothing)
            }
            Op::Auth(change) => {
                self.auth.apply_change(change)?;
                Ok(Applied::Nothing)
            }
            Op::Grow(bytes) => {
                self.store.pad_to_size(*bytes);
                Ok(Applied::Nothing)
            }
        }
    }

    /// Checks that the caller is permitted to perform `op`. Compactions and lease grants need no permission.
    fn authorize(&self, caller: &AuthInfo, op: &Op) -> AuthResult {
        match op {
            Op::Put(put) => self.authorize_put(caller, put),
            Op::Delete(delete) => self.authorize_delete(caller, delete),
            Op::Txn(txn) => self.authorize_txn(caller, txn),
            Op::LeaseRevoke(revoke) => self.authorize_lease_write(caller, revoke.id),
            Op::Auth(change) if !change.is_login() => self.auth.check_root_role(caller),
            _ => Ok(()),
        }
    }

    fn authorize_put(&self, caller: &AuthInfo, put: &PbPutRequest) -> AuthResult {
        self.auth.check_write(caller, &put.key, &[])?;
        self.authorize_lease_write(caller, put.lease)?;
        if put.prev_kv {
            self.auth.check_read(caller, &put.key, &[])?;
        }
        Ok(())
    }

    fn authorize_delete(&self, caller: &AuthInfo, delete: &PbDeleteRequest) -> AuthResult {
        let (key, end) = (&delete.key, &delete.range_end);
        self.auth.check_write(caller, key, end)?;
        if delete.prev_kv {
            self.auth.check_read(caller, key, end)?;
        }
        Ok(())
    }

    pub(super) fn authorize_txn(&self, caller: &AuthInfo, txn: &PbTxnRequest) -> AuthResult {
        use PbTxnOpRequest::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
        for compare in &txn.compare {
            self.auth.check_read(caller, &compare.key, &compare.range_end)?;
        }
        let operations = txn.success.iter().chain(&txn.failure);
        for operation in operations.filter_map(|it| it.request.as_ref()) {
            match operation {
                RequestRange(range) => {
                    self.auth.check_read(caller, &range.key, &range.range_end)?;
                }
                RequestPut(put) => self.authorize_put(caller, put)?,
                RequestDeleteRange(delete) => self.authorize_delete(caller, delete)?,
                RequestTxn(txn) => self.authorize_txn(caller, txn)?,
            }
        }
        Ok(())
    }

    /// Checks that the caller can write every key attached to a lease, because revoking it deletes them.
    pub(super) fn authorize_lease_write(&self, caller: &AuthInfo, lease: i64) -> AuthResult {
        if lease == 0 || self.auth.check_root_role(caller).is_ok() {
            return Ok(());
        }
        let mut keys = self.store.keys_with_lease(lease).into_iter();
        keys.try_for_each(|key| self.auth.check_write(caller, &key, &[]))
    }

    /// Checks that the caller can read every key attached to a lease.
    pub(super) fn authorize_lease_read(&self, caller: &AuthInfo, lease: i64) -> AuthResult {
        self.auth.check_authenticated(caller)?;
        if self.auth.check_root_role(caller).is_ok() {
            return Ok(());
        }
        let mut keys = self.store.keys_with_lease(lease).into_iter();
        keys.try_for_each(|key| self.auth.check_read(caller, &key, &[]))
    }

    /// Returns a response header with the store's current revision. Call this right after applying a write, so that the
    /// header has that write's revision. By the time the response is sent, other writes may have raised the revision.
    fn header_at_current_revision(&self) -> Option<PbResponseHeader> {
        Some(PbResponseHeader { revision: self.store.revision(), ..PbResponseHeader::default() })
    }

    /// Rejects changes to keys and leases while any member has a CORRUPT alarm.
    fn reject_during_corrupt_alarm(&self, op: &Op) -> Result<(), Failure> {
        use Op::*;
        let changes_data =
            matches!(op, Put(_) | Delete(_) | Txn(_) | Compact(_) | LeaseGrant(_) | LeaseRevoke(_));
        if changes_data && self.has_alarm(ALARM_CORRUPT) { Err(Failure::Corrupt) } else { Ok(()) }
    }

    /// Rejects puts, transactions with puts, and lease grants while a NOSPACE alarm is active.
    fn reject_during_nospace_alarm(&self, op: &Op) -> Result<(), Failure> {
        let grows = match op {
            Op::Put(_) | Op::LeaseGrant(_) => true,
            Op::Txn(txn) => super::store::txn_puts(txn),
            _ => false,
        };
        if grows && self.has_alarm(ALARM_NO_SPACE) { Err(Failure::NoSpace) } else { Ok(()) }
    }

    fn check_lease_exists(&self, lease: i64) -> Result<(), Failure> {
        if lease == 0 || self.leases.contains_key(&lease) {
            return Ok(());
        }
        Err(Failure::LeaseNotFound)
    }

    fn grant_lease(&mut self, id: i64, ttl: i64) -> Result<Applied, Failure> {
        if self.leases.contains_key(&id) {
            return Err(Failure::LeaseExists);
        }
        self.leases.insert(id, ttl);
        Ok(Applied::LeaseGrant(PbLeaseGrantResponse { id, ttl, ..PbLeaseGrantResponse::default() }))
    }

    fn revoke_lease(&mut self, id: i64) -> Result<Applied, Failure> {
        self.leases.remove(&id).ok_or(Failure::LeaseNotFound)?;
        let keys = self.store.keys_with_lease(id);
        let mut writer = self.store.write();
        for key in keys {
            writer.delete(&PbDeleteRequest { key, ..PbDeleteRequest::default() });
        }
        Ok(Applied::Nothing)
    }

    fn apply_alarm_request(&mut self, request: &PbAlarmRequest) -> PbAlarmResponse {
        let named = (request.alarm, request.member_id);
        let alarm = PbAlarmMember { member_id: request.member_id, alarm: request.alarm };
        let alarms = match request.action {
            1 => {
                self.alarms.insert(named);
                vec![alarm]
            }
            2 if self.alarms.remove(&named) => vec![alarm],
            2 => Vec::new(),
            _ => {
                let mut alarms = self.alarms();
                alarms.retain(|alarm| request.alarm == 0 || alarm.alarm == request.alarm);
                alarms
            }
        };
        PbAlarmResponse { header: None, alarms }
    }

    pub(super) fn to_snapshot_dump(&self) -> ReplicatedStateDump {
        let alarmed = |kind: i32| {
            let alarms = self.alarms.iter().filter(move |(alarm, _)| *alarm == kind);
            alarms.map(|(_, member)| *member).collect()
        };
        let version = |(position, deleted, kv): (i64, bool, &_)| KeyRevisionInSnapshot {
            position,
            deleted,
            kv: Some(Clone::clone(kv)),
        };
        ReplicatedStateDump {
            cluster: self.cluster,
            members: self.members.list(),
            removed: self.members.removed_ids().collect(),
            cluster_version: self.cluster_version.clone().unwrap_or_default(),
            downgrade: self.downgrade.clone().unwrap_or_default(),
            revision: self.store.revision(),
            compacted: self.store.compact_revision(),
            synthetic: self.store.padding_bytes(),
            is_damaged: self.store.is_corrupt(),
            versions: self.store.dump().map(version).collect(),
            leases: self.leases.iter().map(|(&id, &ttl)| LeaseDump { id, ttl }).collect(),
            no_space: alarmed(ALARM_NO_SPACE),
            corrupt: alarmed(ALARM_CORRUPT),
            auth: Some(self.auth.clone()),
        }
    }

    pub(super) fn from_snapshot_dump(dump: ReplicatedStateDump) -> Self {
        let alarms = |kind: i32, members: Vec<u64>| members.into_iter().map(move |id| (kind, id));
        let versions = dump.versions.into_iter();
        let versions = versions.map(|it| (it.position, it.deleted, it.kv.unwrap_or_default()));
        Self {
            cluster: dump.cluster,
            members: Membership::new(dump.members, dump.removed),
            cluster_version: Some(dump.cluster_version).filter(|version| !version.is_empty()),
            was_downgraded: false,
            downgrade: Some(dump.downgrade).filter(|version| !version.is_empty()),
            store: Store::load(dump.revision, dump.compacted, dump.synthetic, versions)
                .with_corrupt_flag(dump.is_damaged),
            leases: dump.leases.into_iter().map(|lease| (lease.id, lease.ttl)).collect(),
            auth: dump.auth.unwrap_or_default(),
            alarms: alarms(ALARM_NO_SPACE, dump.no_space)
                .chain(alarms(ALARM_CORRUPT, dump.corrupt))
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use etcd_client::proto::{PbLeaseGrantRequest, PbLeaseRevokeRequest, PbPutRequest};

    use super::*;

    fn apply(state: &mut ReplicatedState, op: Op) -> Result<Applied, Failure> {
        let command = ReplicatedCommand { request: 1, op: Some(op), caller: None };
        state.apply(&command, Version::new(3, 6, 16).quirks())
    }

    fn put(key: &str, lease: i64) -> Op {
        Op::Put(PbPutRequest { key: key.into(), lease, ..PbPutRequest::default() })
    }

    #[test]
    fn without_space_puts_fail_and_deletes_pass_until_the_alarm_is_disarmed() {
        let mut state = ReplicatedState::default();
        let alarm =
            |action| Op::Alarm(PbAlarmRequest { action, member_id: 1, alarm: ALARM_NO_SPACE });
        apply(&mut state, alarm(1)).expect("an alarm can be raised");
        assert_eq!(apply(&mut state, put("k", 0)), Err(Failure::NoSpace));
        let delete = PbDeleteRequest { key: b"k".to_vec(), ..PbDeleteRequest::default() };
        assert!(apply(&mut state, Op::Delete(delete)).is_ok());
        apply(&mut state, alarm(2)).expect("an alarm can be disarmed");
        assert!(apply(&mut state, put("k", 0)).is_ok());
    }

    #[test]
    fn each_write_is_answered_with_its_own_revision() {
        let mut state = ReplicatedState::default();
        let mut revision = || match apply(&mut state, put("k", 0)) {
            Ok(Applied::Put(response)) => response.header.map(|header| header.revision),
            other => panic!("unexpected result of a put: {other:?}"),
        };
        assert_eq!([revision(), revision()], [Some(2), Some(3)]);
    }

    #[test]
    fn revoking_a_lease_deletes_its_keys() {
        let mut state = ReplicatedState::default();
        assert_eq!(apply(&mut state, put("k", 7)), Err(Failure::LeaseNotFound));
        let grant = PbLeaseGrantRequest { id: 7, ttl: 10 };
        apply(&mut state, Op::LeaseGrant(grant)).expect("a new lease");
        apply(&mut state, put("k", 7)).expect("a put on the lease");
        apply(&mut state, Op::LeaseRevoke(PbLeaseRevokeRequest { id: 7 })).expect("a known lease");
        assert!(state.store.keys_with_lease(7).is_empty());
        assert_eq!(state.store.revision(), 3, "one revision for the put, one for the revoke");
    }

    #[test]
    fn a_dump_loads_to_the_same_state() {
        let mut state = ReplicatedState { cluster: 5, ..ReplicatedState::default() };
        apply(&mut state, put("k", 0)).expect("a put");
        let grant = PbLeaseGrantRequest { id: 7, ttl: 10 };
        apply(&mut state, Op::LeaseGrant(grant)).expect("a new lease");
        apply(&mut state, Op::ClusterVersion("3.6.0".into())).expect("a version");
        apply(&mut state, Op::Grow(1 << 30)).expect("a size");
        assert_eq!(state.store.bytes(), 1 << 30);
        assert_eq!(ReplicatedState::from_snapshot_dump(state.to_snapshot_dump()), state);
    }
}
