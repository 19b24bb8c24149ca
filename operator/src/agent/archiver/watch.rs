//! Watches all keys and groups the events by revision.
//!
//! Invariants: a revision is returned only when all of its writes have arrived. At most one response and one partial
//! revision are in memory; etcd holds the rest until the caller asks for more.

use std::mem;

use etcd_client::{Client, WatchOptions, WatchStream, proto::PbWatchResponse};

use super::ConnectionError;
use crate::database::{KeyValue, PutOrDeleteEvent};

/// The size limit for an unfragmented watch response. It is enough for a delete of about a million keys.
const MAX_UNFRAGMENTED_RESPONSE_BYTES: usize = 32 << 20;

/// The largest fragment of a watch response that the client accepts. Real fragments are normally far smaller: etcd
/// splits responses at about its request size limit, which is 1.5 MiB by default.
const MAX_FRAGMENT_BYTES: usize = 256 << 20;

pub(super) type WriteEventsInRevision = Vec<PutOrDeleteEvent>;

pub(super) struct WatchGroupedByRevision {
    responses: WatchStream,
    /// The writes of an incomplete revision, held until the next fragment of the watch response arrives.
    partial: WriteEventsInRevision,
}

impl WatchGroupedByRevision {
    /// Watches all keys, starting at revision `start_revision`. If `in_fragments` is true, etcd splits large responses.
    ///
    /// Set `in_fragments` only as a last resort. The time that etcd needs to split a response is quadratic in the
    /// number of events (`sendFragments` in `v3rpc/watch.go`): over a minute for a delete of 100,000 keys.
    pub(super) async fn open(
        client: &Client,
        start_revision: i64,
        in_fragments: bool,
    ) -> Result<Self, ConnectionError> {
        let largest =
            if in_fragments { MAX_FRAGMENT_BYTES } else { MAX_UNFRAGMENTED_RESPONSE_BYTES };
        let mut client = client.watch_client().max_decoding_message_size(largest);
        let options = WatchOptions::new().with_all_keys().with_start_revision(start_revision);
        let options = if in_fragments { options.with_fragment() } else { options };
        let responses = client.watch("", Some(options)).await?;
        Ok(Self { responses, partial: Vec::new() })
    }

    /// Waits for the next watch response, and returns the revisions whose writes have now all arrived. Cancel safe.
    pub(super) async fn next_complete_revisions(
        &mut self,
    ) -> Result<Vec<WriteEventsInRevision>, ConnectionError> {
        let response = self.responses.message().await?.ok_or(ConnectionError::Ended)?.0;
        if response.compact_revision > 0 {
            return Err(ConnectionError::Compacted(response.compact_revision));
        }
        if response.canceled {
            return Err(ConnectionError::Refused(response.cancel_reason));
        }
        Ok(self.collect_writes_of_complete_revisions(response))
    }

    fn collect_writes_of_complete_revisions(
        &mut self,
        response: PbWatchResponse,
    ) -> Vec<WriteEventsInRevision> {
        let mut complete = Vec::new();
        for event in response.events {
            let is_deletion = event.r#type != 0;
            let Some(kv) = event.kv else { continue };
            let kv = KeyValue {
                key: kv.key.into(),
                create_revision: kv.create_revision,
                mod_revision: kv.mod_revision,
                version: kv.version,
                value: kv.value.into(),
                lease: kv.lease,
            };
            if self.partial.last().is_some_and(|it| it.kv.mod_revision != kv.mod_revision) {
                complete.push(mem::take(&mut self.partial));
            }
            self.partial.push(PutOrDeleteEvent { is_deletion, kv });
        }
        if !response.fragment && !self.partial.is_empty() {
            complete.push(mem::take(&mut self.partial));
        }
        complete
    }
}
