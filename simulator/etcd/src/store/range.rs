//! Range requests: selecting, filtering, sorting and limiting keys at a revision.
//!
//! Invariants: `count` covers the whole key range, regardless of the limit.

use std::ops::Bound;

use etcd_client::proto::{PbKeyValue, PbRangeRequest, PbRangeResponse};

use super::{Failure, Store, WriteTxn};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyRange {
    from: Vec<u8>,
    to: Bound<Vec<u8>>,
}

impl KeyRange {
    pub(crate) fn new(key: &[u8], range_end: &[u8]) -> Self {
        let to = match range_end {
            [] => Bound::Included(key.to_vec()),
            [0] => Bound::Unbounded,
            end => Bound::Excluded(end.to_vec()),
        };
        Self { from: key.to_vec(), to }
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        let below = match &self.to {
            Bound::Included(to) => key <= to.as_slice(),
            Bound::Excluded(to) => key < to.as_slice(),
            Bound::Unbounded => true,
        };
        below && key >= self.from.as_slice()
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(&self.to, Bound::Excluded(to) if *to <= self.from)
    }
}

/// Validates a range request as etcd does before reading any data.
pub(crate) fn validate_range_request(request: &PbRangeRequest) -> Result<(), Failure> {
    if request.key.is_empty() {
        return Err(Failure::EmptyKey);
    }
    if !(0..=2).contains(&request.sort_order) || !(0..=4).contains(&request.sort_target) {
        return Err(Failure::InvalidSortOption);
    }
    Ok(())
}

impl Store {
    pub(crate) fn range(&self, request: &PbRangeRequest) -> Result<PbRangeResponse, Failure> {
        self.range_as_of_revision(request, self.revision)
    }

    fn range_as_of_revision(
        &self,
        request: &PbRangeRequest,
        current_revision: i64,
    ) -> Result<PbRangeResponse, Failure> {
        if request.revision > current_revision {
            return Err(Failure::FutureRevision);
        }
        if request.revision > 0 && request.revision < self.compacted {
            return Err(Failure::Compacted);
        }
        let revision = if request.revision > 0 { request.revision } else { current_revision };
        let span = KeyRange::new(&request.key, &request.range_end);
        let selected = self.live_keys_in_range(&span, revision);
        let mut response = PbRangeResponse {
            count: i64::try_from(selected.len()).unwrap_or(i64::MAX),
            ..PbRangeResponse::default()
        };
        if request.count_only {
            return Ok(response);
        }
        let kvs = selected.into_iter().filter(|kv| passes_revision_filters(request, kv));
        let mut kvs: Vec<PbKeyValue> = kvs.cloned().collect();
        sort_results(request, &mut kvs);
        if let Some(limit) = usize::try_from(request.limit).ok().filter(|limit| *limit > 0) {
            response.more = kvs.len() > limit;
            kvs.truncate(limit);
        }
        if request.keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        response.kvs = kvs;
        Ok(response)
    }

    /// Returns the live keys in a range at `revision`, in key order.
    pub(super) fn live_keys_in_range(&self, span: &KeyRange, revision: i64) -> Vec<&PbKeyValue> {
        if span.is_empty() {
            return Vec::new();
        }
        self.index
            .range((Bound::Included(span.from.clone()), span.to.clone()))
            .filter_map(|(_, history)| self.visible_version_at(history, revision))
            .collect()
    }
}

impl WriteTxn<'_> {
    pub(super) fn range(&self, request: &PbRangeRequest) -> Result<PbRangeResponse, Failure> {
        self.store.range_as_of_revision(request, self.revision())
    }
}

fn passes_revision_filters(request: &PbRangeRequest, kv: &PbKeyValue) -> bool {
    let at_least = |bound: i64, value: i64| bound == 0 || value >= bound;
    let at_most = |bound: i64, value: i64| bound == 0 || value <= bound;
    at_least(request.min_mod_revision, kv.mod_revision)
        && at_most(request.max_mod_revision, kv.mod_revision)
        && at_least(request.min_create_revision, kv.create_revision)
        && at_most(request.max_create_revision, kv.create_revision)
}

fn sort_results(request: &PbRangeRequest, kvs: &mut [PbKeyValue]) {
    // Sort order NONE with a target other than the key means ascending, as in etcd.
    let (order, target) = (request.sort_order, request.sort_target);
    if order == 0 && target == 0 {
        return;
    }
    let ascending = |a: &PbKeyValue, b: &PbKeyValue| match target {
        1 => a.version.cmp(&b.version),
        2 => a.create_revision.cmp(&b.create_revision),
        3 => a.mod_revision.cmp(&b.mod_revision),
        4 => a.value.cmp(&b.value),
        _ => a.key.cmp(&b.key),
    };
    // The sort is stable, so ties stay in key order in both directions.
    if order == 2 {
        kvs.sort_by(|a, b| ascending(b, a));
    } else {
        kvs.sort_by(ascending);
    }
}
