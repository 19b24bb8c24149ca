//! Linearizable reads, using Raft's ReadIndex. The member asks the leader for the current commit index, then waits
//! until it has applied the log up to that index.
//!
//! Invariants: a read waits for an index that the leader confirmed after the read began, never for an older one.

use std::{collections::BTreeMap, time::Duration};

use raft::ReadState;
use tokio::sync::oneshot;

use super::{Member, ResponseReceiver, ResponseSender};
use crate::failure::Failure;

const READ_INDEX_RETRY_DELAY: Duration = Duration::from_millis(500);

/// The linearizable reads in progress. Each waits first for a read index from the leader, then for this member to apply
/// the log up to that index.
#[derive(Debug, Default)]
pub(super) struct PendingReads {
    waiting: BTreeMap<u64, PendingRead>,
}

#[derive(Debug)]
struct PendingRead {
    sender: ResponseSender<()>,
    retry_at: Duration,
    index: Option<u64>,
}

impl PendingReads {
    /// Stores the leader's ReadIndex responses (`states`) in the waiting reads.
    pub(super) fn record_read_indexes(&mut self, states: &[ReadState]) {
        for state in states {
            let Some(id) = parse_read_request_id(&state.request_ctx) else { continue };
            // Raft confirms reads in order, so earlier reads that have no index yet get the same index.
            for read in self.waiting.range_mut(..=id).map(|(_, read)| read) {
                read.index.get_or_insert(state.index);
            }
        }
    }

    pub(super) fn complete_reads_up_to_index(&mut self, applied_index: u64) {
        let is_ready = |read: &PendingRead| read.index.is_some_and(|index| index <= applied_index);
        let ready = self.waiting.iter().filter(|(_, read)| is_ready(read)).map(|(id, _)| *id);
        for id in ready.collect::<Vec<_>>() {
            if let Some(read) = self.waiting.remove(&id) {
                // The caller may have dropped the receiver.
                let _ = read.sender.send(Ok(()));
            }
        }
    }

    pub(super) fn fail_all(&mut self, failure: &Failure) {
        for (_, read) in std::mem::take(&mut self.waiting) {
            // The caller may have dropped the receiver.
            let _ = read.sender.send(Err(failure.clone()));
        }
    }
}

impl Member {
    /// Starts a linearizable read. The result arrives once this member has applied all writes committed before the
    /// call.
    pub(crate) fn read(&mut self, now: Duration) -> ResponseReceiver<()> {
        let (sender, receiver) = oneshot::channel();
        if self.stopped {
            // The receiver sees a closed channel, which means the same as a stopped server.
            return receiver;
        }
        let id = self.allocate_request_id();
        let retry_at = now + READ_INDEX_RETRY_DELAY;
        self.reads.waiting.insert(id, PendingRead { sender, retry_at, index: None });
        self.raft.request_read_index(encode_read_context(self.id, id));
        self.advance(now);
        receiver
    }

    pub(super) fn has_pending_reads(&self) -> bool {
        !self.reads.waiting.is_empty()
    }

    /// Resends each ReadIndex request that was not answered in time. Forgets reads whose caller has stopped waiting.
    pub(super) fn retry_overdue_reads(&mut self, now: Duration) {
        self.reads.waiting.retain(|_, read| !read.sender.is_closed());
        for (id, read) in &mut self.reads.waiting {
            if read.index.is_none() && read.retry_at <= now {
                read.retry_at = now + READ_INDEX_RETRY_DELAY;
                self.raft.request_read_index(encode_read_context(self.id, *id));
            }
        }
    }

    /// Resends all unconfirmed ReadIndex requests, which are lost when the leader changes.
    pub(super) fn resend_reads(&mut self) {
        let unconfirmed = self.reads.waiting.iter().filter(|(_, read)| read.index.is_none());
        for (&id, _) in unconfirmed {
            self.raft.request_read_index(encode_read_context(self.id, id));
        }
    }
}

/// Encodes the context of a ReadIndex request: the member ID plus the read ID, so that it is unique in the cluster.
fn encode_read_context(member: u64, id: u64) -> Vec<u8> {
    [member.to_be_bytes(), id.to_be_bytes()].concat()
}

fn parse_read_request_id(context: &[u8]) -> Option<u64> {
    let id: [u8; 8] = context.get(8..)?.try_into().ok()?;
    Some(u64::from_be_bytes(id))
}
