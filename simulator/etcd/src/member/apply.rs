//! Applies committed Raft entries, both commands and membership changes, and answers the requests that proposed them.
//!
//! Invariants: each entry is applied once, in order. A membership change that has become invalid since it was proposed
//! has no effect, and its request gets an error.

use std::time::Duration;

use etcd_client::proto::PbMember;
use prost::Message as _;
use protobuf::Message as _;
use raft::eraftpb::{
    ConfChange,
    ConfChangeType::{AddLearnerNode, AddNode, RemoveNode},
    Entry, EntryType,
};

use super::{Member, MemberExitReason};
use crate::{
    command::{ConfChangeContext, Op, ReplicatedCommand},
    membership::Change,
    state::{ALARM_NO_SPACE, Applied},
    version::Version,
};

impl Member {
    pub(super) fn apply_entry(&mut self, entry: &Entry, now: Duration) {
        match entry.get_entry_type() {
            EntryType::EntryNormal if entry.data.is_empty() => self.on_first_commit_in_term(),
            EntryType::EntryNormal => self.apply_command(entry, now),
            EntryType::EntryConfChange => self.apply_membership_entry(entry),
            EntryType::EntryConfChangeV2 => unreachable!("members never propose ConfChangeV2"),
        }
        self.applied = entry.index;
        self.replayed = None;
    }

    /// Handles the empty entry that a new leader commits first. Reads that waited for the new leader are sent again.
    fn on_first_commit_in_term(&mut self) {
        if self.is_leader() {
            self.propose_cluster_version();
        }
        self.resend_reads();
    }

    fn apply_command(&mut self, entry: &Entry, now: Duration) {
        let command = decode_command(entry);
        let (revision, size_in_use) = (self.state.store.revision(), self.db_size_in_use_bytes());
        let result = self.state.apply(&command, self.version_quirks());
        let has_alarm = self.state.has_alarm(ALARM_NO_SPACE);
        self.stale_size_in_use = if has_alarm { size_in_use } else { 0 };
        if let Some(op) = &command.op {
            self.padding_needs_snapshot |= matches!(op, Op::Grow(_));
            self.leases.on_op_applied(op, result.is_ok(), now);
            self.effects.members_changed |= matches!(op, Op::UpdateMember(_) | Op::Publish(_));
        }
        self.effects.has_new_revision |= self.state.store.revision() != revision;
        self.allocated = self.allocated.max(self.state.store.bytes());
        // Each member checks its own quota on writes (etcd's `quotaApplierV3`).
        let writes = matches!(command.op, Some(Op::Put(_) | Op::Txn(_) | Op::LeaseGrant(_)));
        let is_full = writes && self.allocated >= self.config.quota;
        self.effects.full |= is_full && !has_alarm;
        if let Some(sender) = self.waiting.remove(&command.request) {
            if result.is_ok() {
                self.effects.lines.extend(command.op.as_ref().and_then(Op::describe_for_trace));
            }
            // The caller may have dropped the receiver.
            let _ = sender.send(result);
        }
        // `mustDetectDowngrade` in etcd's `membership/cluster.go`.
        let left_behind = |it: &Version| *it > self.version.to_cluster_version();
        if let Some(determined) = self.cluster_version().filter(left_behind) {
            self.dir.update(|dir| dir.record_downgrade_error(entry.index, self.commit_index()));
            self.stop(MemberExitReason::LeftBehind(determined));
        }
    }

    fn apply_membership_entry(&mut self, entry: &Entry) {
        let (raw, change, request) = decode_membership_change(entry);
        let result = self.state.members.validate_change(&change, self.config.max_learners);
        if result.is_ok() {
            self.apply_valid_membership_change(&raw, change);
        }
        if self.stopped && self.flip_coin_for_goroutine_race(request) {
            // A member that removes itself races between stopping and responding, so the client gets the member list or
            // "server stopped". Both were observed on leaders and followers.
            return;
        }
        if let Some(sender) = self.waiting.remove(&request) {
            let members = self.state.members.list();
            // The caller may have dropped the receiver.
            let _ = sender.send(result.map(|()| Applied::Members(members)));
        }
    }

    fn apply_valid_membership_change(&mut self, conf_change: &ConfChange, change: Change) {
        self.effects.lines.push(describe_change(&change));
        let removes_self = change == Change::Remove(self.id);
        if let Change::Remove(id) = &change {
            self.links.remove(id);
        }
        self.state.members.apply(change);
        self.effects.members_changed = true;
        if removes_self {
            self.stop(MemberExitReason::Removed);
        } else {
            self.raft.apply_conf_change(conf_change);
        }
    }
}

pub(crate) fn decode_command(entry: &Entry) -> ReplicatedCommand {
    ReplicatedCommand::decode(entry.data.as_slice())
        .expect("a Raft entry should hold a valid command")
}

/// Decodes a membership change entry into Raft's `ConfChange`, the etcd-level change and the request ID.
pub(crate) fn decode_membership_change(entry: &Entry) -> (ConfChange, Change, u64) {
    let mut raw = ConfChange::default();
    raw.merge_from_bytes(&entry.data).expect("a Raft entry should hold a valid ConfChange");
    let context = ConfChangeContext::decode(raw.context.as_slice())
        .expect("a ConfChange should hold a valid context");
    let change = match (raw.get_change_type(), context.member) {
        (RemoveNode, _) => Change::Remove(raw.node_id),
        (AddNode, None) => Change::Promote(raw.node_id),
        (AddNode | AddLearnerNode, member) => Change::Add(member.unwrap_or_default()),
    };
    (raw, change, context.request)
}

pub(crate) fn encode_membership_change(change: &Change, request: u64) -> ConfChange {
    let (kind, node_id, member) = match change {
        Change::Add(member) if member.is_learner => {
            (AddLearnerNode, member.id, Some(member.clone()))
        }
        Change::Add(member) => (AddNode, member.id, Some(member.clone())),
        Change::Promote(id) => (AddNode, *id, None),
        Change::Remove(id) => (RemoveNode, *id, None),
    };
    let mut raw = ConfChange::default();
    raw.set_change_type(kind);
    raw.node_id = node_id;
    raw.context = ConfChangeContext { request, member }.encode_to_vec();
    raw
}

fn describe_change(change: &Change) -> String {
    match change {
        Change::Add(PbMember { id, peer_ur_ls, is_learner, .. }) => {
            let role = if *is_learner { "learner" } else { "voter" };
            format!("applied: add {role} {id:x} at {}", peer_ur_ls.join(","))
        }
        Change::Promote(id) => format!("applied: promote {id:x}"),
        Change::Remove(id) => format!("applied: remove {id:x}"),
    }
}
