//! Watches all keys and groups the events by revision.
//!
//! Invariants: a revision is returned only when all of its writes have arrived. At most one response and one partial
//! revision are in memory; etcd holds the rest until the caller asks for more.

use std::mem;

use etcd_client::{Client, WatchOptions, WatchStream, proto::PbWatchResponse};

use super::Lost;
use crate::database::{KeyValue, Write};

/// The largest unfragmented response that the agent holds in memory: a delete of about a million keys.
const LARGEST_WHOLE: usize = 32 << 20;

/// The maximum size of a response fragment. etcd's fragments are slightly larger than its request limit, which is 1.5
/// MiB by default.
const LARGEST_FRAGMENT: usize = 256 << 20;

/// All writes of one revision, in order.
pub(super) type Revision = Vec<Write>;

pub(super) struct Watch {
    answers: WatchStream,
    /// The writes received so far of a revision that may continue in the next fragment.
    begun: Revision,
}

impl Watch {
    /// Watches all keys from a revision on.
    ///
    /// Fragments are a last resort: etcd's time to build one is quadratic in its number of events (`sendFragments` in its
    /// `v3rpc/watch.go`), which is over a minute for a delete of 100,000 keys.
    pub(super) async fn open(client: &Client, from: i64, in_fragments: bool) -> Result<Self, Lost> {
        let largest = if in_fragments { LARGEST_FRAGMENT } else { LARGEST_WHOLE };
        let mut client = client.watch_client().max_decoding_message_size(largest);
        let options = WatchOptions::new().with_all_keys().with_start_revision(from);
        let options = if in_fragments { options.with_fragment() } else { options };
        let answers = client.watch("", Some(options)).await?;
        Ok(Self { answers, begun: Vec::new() })
    }

    /// Waits for the next watch response and returns the revisions that it completes. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Vec<Revision>, Lost> {
        let answer = self.answers.message().await?.ok_or(Lost::Ended)?.0;
        if answer.compact_revision > 0 {
            return Err(Lost::Compacted(answer.compact_revision));
        }
        if answer.canceled {
            return Err(Lost::Refused(answer.cancel_reason));
        }
        Ok(self.whole(answer))
    }

    fn whole(&mut self, answer: PbWatchResponse) -> Vec<Revision> {
        let mut whole = Vec::new();
        for event in answer.events {
            let is_deletion = event.r#type != 0;
            let Some(kv) = event.kv else {
                continue;
            };
            let kv = KeyValue {
                key: kv.key.into(),
                create_revision: kv.create_revision,
                mod_revision: kv.mod_revision,
                version: kv.version,
                value: kv.value.into(),
                lease: kv.lease,
            };
            if self.begun.last().is_some_and(|it| it.kv.mod_revision != kv.mod_revision) {
                whole.push(mem::take(&mut self.begun));
            }
            self.begun.push(Write { is_deletion, kv });
        }
        if !answer.fragment && !self.begun.is_empty() {
            whole.push(mem::take(&mut self.begun));
        }
        whole
    }
}
