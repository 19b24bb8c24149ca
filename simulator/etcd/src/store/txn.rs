//! etcd transactions: evaluate the comparisons, then run the success or failure operations.
//!
//! Invariants: a rejected transaction changes nothing.

use std::{cmp::Ordering, collections::VecDeque};

use etcd_client::proto::{
    PbCompare, PbCompareTarget, PbKeyValue, PbPutRequest, PbResponseHeader, PbResponseOp,
    PbTargetUnion, PbTxnOpRequest as Op, PbTxnOpResponse, PbTxnRequest, PbTxnRequestOp,
    PbTxnResponse,
};

use super::{Failure, KeyRange, Store, WriteTxn, range};

/// Validates a transaction as etcd does before reading any data.
pub(crate) fn check_txn(request: &PbTxnRequest, max_ops: usize) -> Result<(), Failure> {
    check_txn_operations(request, max_ops)?;
    check_branch_key_conflicts(&request.success)?;
    check_branch_key_conflicts(&request.failure).map(drop)
}

/// Validates a transaction's comparisons and operations, like `checkTxnRequest` in etcd's `key.go`.
///
/// The `compare`, `success` and `failure` lists may each have `max_ops` entries. The limit for a nested transaction is
/// `max_ops` minus the length of the longest of these lists.
fn check_txn_operations(request: &PbTxnRequest, max_ops: usize) -> Result<(), Failure> {
    let longest = request.success.len().max(request.failure.len()).max(request.compare.len());
    let left = max_ops.checked_sub(longest).ok_or(Failure::TooManyOps)?;
    if request.compare.iter().any(|compare| compare.key.is_empty()) {
        return Err(Failure::EmptyKey);
    }
    for op in request.success.iter().chain(&request.failure) {
        match &op.request {
            Some(Op::RequestRange(range)) => range::validate_range_request(range)?,
            Some(Op::RequestPut(put)) => check_put(put)?,
            Some(Op::RequestDeleteRange(delete)) if delete.key.is_empty() => {
                return Err(Failure::EmptyKey);
            }
            Some(Op::RequestDeleteRange(_)) => {}
            Some(Op::RequestTxn(txn)) => check_txn_operations(txn, left)?,
            None => return Err(Failure::KeyNotFound),
        }
    }
    Ok(())
}

/// The keys that a transaction's success or failure branch may put or delete. Includes nested transactions.
#[derive(Default)]
struct TxnBranchWriteSet {
    puts: Vec<Vec<u8>>,
    deletes: Vec<KeyRange>,
}

impl TxnBranchWriteSet {
    /// Adds `keys` to this branch's puts. Fails if an earlier operation of the branch puts or deletes one of them.
    ///
    /// Duplicates within `keys` are allowed: they come from the alternative branches of a nested transaction.
    fn add_puts(&mut self, keys: Vec<Vec<u8>>) -> Result<(), Failure> {
        let is_deleted = |key: &[u8]| self.deletes.iter().any(|span| span.contains(key));
        if keys.iter().any(|key| self.puts.contains(key) || is_deleted(key)) {
            return Err(Failure::DuplicateKey);
        }
        self.puts.extend(keys);
        Ok(())
    }
}

/// Returns the keys that a transaction branch puts and deletes. Fails if the branch puts a key twice, or both puts and
/// deletes a key. Checks in the same order as `checkIntervals` in etcd's `key.go`.
fn check_branch_key_conflicts(branch: &[PbTxnRequestOp]) -> Result<TxnBranchWriteSet, Failure> {
    let mut writes = TxnBranchWriteSet::default();
    for op in branch {
        if let Some(Op::RequestDeleteRange(delete)) = &op.request {
            writes.deletes.push(KeyRange::new(&delete.key, &delete.range_end));
        }
    }
    for op in branch {
        if let Some(Op::RequestTxn(txn)) = &op.request {
            // Only one of the two branches runs, so they may overlap each other.
            let success = check_branch_key_conflicts(&txn.success)?;
            let failure = check_branch_key_conflicts(&txn.failure)?;
            writes.add_puts([success.puts, failure.puts].concat())?;
            writes.deletes.extend(success.deletes.into_iter().chain(failure.deletes));
        }
    }
    for op in branch {
        if let Some(Op::RequestPut(put)) = &op.request {
            writes.add_puts(vec![put.key.clone()])?;
        }
    }
    Ok(writes)
}

/// Validates a put request as etcd does before reading any data.
pub(crate) fn check_put(put: &PbPutRequest) -> Result<(), Failure> {
    if put.key.is_empty() {
        return Err(Failure::EmptyKey);
    }
    if put.ignore_value && !put.value.is_empty() {
        return Err(Failure::ValueProvided);
    }
    if put.ignore_lease && put.lease != 0 {
        return Err(Failure::LeaseProvided);
    }
    Ok(())
}

pub(crate) fn has_writes(request: &PbTxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|op| match &op.request {
        Some(Op::RequestRange(_)) | None => false,
        Some(Op::RequestTxn(txn)) => has_writes(txn),
        Some(Op::RequestPut(_) | Op::RequestDeleteRange(_)) => true,
    })
}

/// Whether the transaction contains a put in either branch, including in nested transactions.
pub(crate) fn has_puts(request: &PbTxnRequest) -> bool {
    request.success.iter().chain(&request.failure).any(|op| match &op.request {
        Some(Op::RequestPut(_)) => true,
        Some(Op::RequestTxn(txn)) => has_puts(txn),
        _ => false,
    })
}

impl Store {
    pub(crate) fn execute_read_only_txn(
        &self,
        request: &PbTxnRequest,
    ) -> Result<PbTxnResponse, Failure> {
        // Nothing is written, so the copy shows the same revision as the original.
        self.clone().write().txn(request)
    }
}

/// The outcomes of a transaction and its nested transactions, in execution order. `true` selects the success branch,
/// and `false` the failure branch.
type TxnBranchChoices = VecDeque<bool>;

impl WriteTxn<'_> {
    /// Returns the lease IDs of the puts that the transaction would execute. As in etcd, the other branch is ignored.
    pub(crate) fn lease_ids_of_executed_puts(&self, request: &PbTxnRequest) -> Vec<i64> {
        let succeeded = request.compare.iter().all(|compare| self.evaluate_compare(compare));
        let branch = if succeeded { &request.success } else { &request.failure };
        let leases = branch.iter().flat_map(|op| match &op.request {
            Some(Op::RequestPut(put)) if put.lease != 0 => vec![put.lease],
            Some(Op::RequestTxn(txn)) => self.lease_ids_of_executed_puts(txn),
            _ => Vec::new(),
        });
        leases.collect()
    }

    pub(crate) fn txn(&mut self, request: &PbTxnRequest) -> Result<PbTxnResponse, Failure> {
        let mut path = TxnBranchChoices::new();
        self.select_txn_branches(request, &mut path)?;
        self.execute(request, &mut path)
    }

    /// Chooses the success or failure branch of a transaction and of its nested transactions, without writing.
    ///
    /// Appends each choice to `choices`. Fails if an operation in a chosen branch would fail (`compareToPath` and
    /// `checkTxn` in etcd's `txn.go`).
    fn select_txn_branches(
        &self,
        request: &PbTxnRequest,
        choices: &mut TxnBranchChoices,
    ) -> Result<(), Failure> {
        let succeeded = request.compare.iter().all(|compare| self.evaluate_compare(compare));
        choices.push_back(succeeded);
        let branch = if succeeded { &request.success } else { &request.failure };
        for op in branch {
            match &op.request {
                Some(Op::RequestRange(range)) => drop(self.range(range)?),
                Some(Op::RequestPut(put)) if put.ignore_value || put.ignore_lease => {
                    let current = self.store.get_at_revision(&put.key, self.now.revision);
                    current.ok_or(Failure::KeyNotFound)?;
                }
                Some(Op::RequestTxn(txn)) => self.select_txn_branches(txn, choices)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn execute(
        &mut self,
        request: &PbTxnRequest,
        choices: &mut TxnBranchChoices,
    ) -> Result<PbTxnResponse, Failure> {
        let succeeded =
            choices.pop_front().expect("a transaction's branch should be chosen before it runs");
        let branch = if succeeded { &request.success } else { &request.failure };
        let responses = branch.iter().map(|op| self.execute_op(op, choices));
        let responses = responses.collect::<Result<_, _>>()?;
        Ok(PbTxnResponse { header: None, succeeded, responses })
    }

    fn execute_op(
        &mut self,
        op: &PbTxnRequestOp,
        choices: &mut TxnBranchChoices,
    ) -> Result<PbResponseOp, Failure> {
        let response = match &op.request {
            Some(Op::RequestRange(range)) => {
                let mut response = self.range(range)?;
                response.header = self.response_header();
                PbTxnOpResponse::ResponseRange(response)
            }
            Some(Op::RequestPut(put)) => {
                let mut response = self.put(put)?;
                response.header = self.response_header();
                PbTxnOpResponse::ResponsePut(response)
            }
            Some(Op::RequestDeleteRange(delete)) => {
                let mut response = self.delete(delete);
                response.header = self.response_header();
                PbTxnOpResponse::ResponseDeleteRange(response)
            }
            Some(Op::RequestTxn(txn)) => {
                let mut response = self.execute(txn, choices)?;
                response.header = self.response_header();
                PbTxnOpResponse::ResponseTxn(response)
            }
            None => return Err(Failure::KeyNotFound),
        };
        Ok(PbResponseOp { response: Some(response) })
    }

    fn response_header(&self) -> Option<PbResponseHeader> {
        Some(PbResponseHeader { revision: self.revision(), ..PbResponseHeader::default() })
    }

    fn evaluate_compare(&self, compare: &PbCompare) -> bool {
        let span = KeyRange::new(&compare.key, &compare.range_end);
        let found = self.store.live_keys_in_range(&span, self.now.revision);
        if found.is_empty() {
            // A missing key has version, revisions and lease 0, and fails every value comparison.
            let absent = PbKeyValue::default();
            return compare.target != PbCompareTarget::Value as i32
                && matches_compare(compare, &absent);
        }
        found.into_iter().all(|kv| matches_compare(compare, kv))
    }
}

fn matches_compare(compare: &PbCompare, kv: &PbKeyValue) -> bool {
    let ordering = match &compare.target_union {
        Some(PbTargetUnion::Version(expected)) => kv.version.cmp(expected),
        Some(PbTargetUnion::CreateRevision(expected)) => kv.create_revision.cmp(expected),
        Some(PbTargetUnion::ModRevision(expected)) => kv.mod_revision.cmp(expected),
        Some(PbTargetUnion::Lease(expected)) => kv.lease.cmp(expected),
        Some(PbTargetUnion::Value(expected)) => kv.value.cmp(expected),
        None => match compare.target {
            0 => kv.version.cmp(&0),
            1 => kv.create_revision.cmp(&0),
            2 => kv.mod_revision.cmp(&0),
            4 => kv.lease.cmp(&0),
            _ => kv.value.as_slice().cmp(&[]),
        },
    };
    match compare.result {
        0 => ordering == Ordering::Equal,
        1 => ordering == Ordering::Greater,
        2 => ordering == Ordering::Less,
        _ => ordering != Ordering::Equal,
    }
}

#[cfg(test)]
mod tests {
    use etcd_client::proto::{PbDeleteRequest, PbRangeRequest};

    use super::*;

    fn put(key: &str, ignore_value: bool) -> Op {
        Op::RequestPut(PbPutRequest { key: key.into(), ignore_value, ..PbPutRequest::default() })
    }

    fn txn(ops: Vec<Op>) -> PbTxnRequest {
        let success = ops.into_iter().map(|op| PbTxnRequestOp { request: Some(op) }).collect();
        PbTxnRequest { success, ..PbTxnRequest::default() }
    }

    #[test]
    fn a_failure_in_a_nested_transaction_changes_nothing() {
        let read = PbRangeRequest { key: "a".into(), revision: 9, ..PbRangeRequest::default() };
        for (op, failure) in [
            (Op::RequestRange(read), Failure::FutureRevision),
            (put("missing", true), Failure::KeyNotFound),
        ] {
            let mut store = Store::default();
            let request = txn(vec![put("a", false), Op::RequestTxn(txn(vec![op]))]);
            assert_eq!(store.write().txn(&request), Err(failure));
            assert_eq!(store, Store::default());
        }
    }

    #[test]
    fn a_nested_comparison_does_not_see_earlier_writes() {
        let mut nested = txn(vec![put("b", false)]);
        // The default comparison is "version = 0", which holds for a missing key.
        nested.compare.push(PbCompare { key: "a".into(), ..PbCompare::default() });
        let mut store = Store::default();
        let request = txn(vec![put("a", false), Op::RequestTxn(nested)]);
        store.write().txn(&request).expect("a valid transaction");
        assert!(store.get_at_revision(b"b", 2).is_some());
    }

    #[test]
    fn a_nested_put_must_not_overlap_the_writes_of_its_parent() {
        let mut nested = txn(vec![put("a", true)]);
        nested.failure = nested.success.clone();
        let check = |op| check_txn(&txn(vec![op, Op::RequestTxn(nested.clone())]), 128);
        let delete = PbDeleteRequest { key: "a".into(), ..PbDeleteRequest::default() };
        assert_eq!(check(Op::RequestDeleteRange(delete)), Err(Failure::DuplicateKey));
        assert_eq!(check(put("a", false)), Err(Failure::DuplicateKey));
        assert_eq!(check(put("b", false)), Ok(()));
    }

    #[test]
    fn only_the_executed_branch_needs_its_leases() {
        let put = |lease| Op::RequestPut(PbPutRequest { lease, ..PbPutRequest::default() });
        let mut nested = txn(vec![put(1)]);
        nested.failure = txn(vec![put(2)]).success;
        let outer = txn(vec![Op::RequestTxn(nested)]);
        assert_eq!(Store::default().write().lease_ids_of_executed_puts(&outer), [1]);
    }
}
