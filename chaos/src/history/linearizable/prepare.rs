//! Prepares the operations for the linearizability search. Each operation with an unknown outcome would double the
//! search space. The following rules resolve or drop such operations, without changing the verdict:
//!
//! - If some response returned the value of a write, that write must have taken effect before the response arrived.
//! - If the value of a write was never returned or compared, no response depends on the write, so it is dropped. The
//!   exception is a write with a lease: if it took effect, revoking the lease deletes the key.
//! - An unanswered read changes nothing, so it is dropped. So is an unanswered grant of a lease that no request uses.
//! - Identical requests, such as deletes, are interchangeable, so the search tracks only how many of them took effect.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use crate::history::{Operation, OperationOutcome, Request};

pub(super) struct SearchInput<'a> {
    /// The operations that must have taken effect, sorted by call time.
    pub(super) required: Vec<AppliedOperation<'a>>,
    pub(super) optional: Vec<IdenticalUnansweredRequests<'a>>,
}

/// An operation that is known to have taken effect, so every linearization must contain it.
pub(super) struct AppliedOperation<'a> {
    pub(super) operation: &'a Operation,
    /// The latest time at which the operation can have taken effect.
    pub(super) deadline: Duration,
}

/// Identical requests that never got a response. Any number of them, including none, may have taken effect.
pub(super) struct IdenticalUnansweredRequests<'a> {
    pub(super) request: &'a Request,
    /// When each of the requests was sent, in ascending order.
    pub(super) calls: Vec<Duration>,
}

pub(super) fn build_linearizability_problem<'a>(operations: &[&'a Operation]) -> SearchInput<'a> {
    let mut operations = operations.to_vec();
    operations.sort_by_key(|operation| operation.began);
    let uses = ReferencedValuesAndLeases::from_operations(&operations);
    let mut required = Vec::new();
    let mut optional: BTreeMap<&Request, Vec<Duration>> = BTreeMap::new();
    for operation in operations {
        let request = &operation.request;
        if operation.response != OperationOutcome::Unknown {
            required.push(AppliedOperation { operation, deadline: operation.ended });
        } else if let Some(returned) = request.written_value().and_then(|it| uses.returned.get(it))
        {
            required.push(AppliedOperation { operation, deadline: operation.began.max(*returned) });
        } else if uses.may_have_affected_a_response(request) {
            optional.entry(request).or_default().push(operation.began);
        }
    }
    let optional =
        optional.into_iter().map(|(request, calls)| IdenticalUnansweredRequests { request, calls });
    SearchInput { required, optional: optional.collect() }
}

#[derive(Default)]
struct ReferencedValuesAndLeases<'a> {
    /// Maps each value that clients read to the time of the first response that contained the value.
    returned: BTreeMap<&'a str, Duration>,
    /// The values that a compare-and-swap expected.
    compared: BTreeSet<&'a str>,
    /// The lease IDs used by a put or a revoke.
    leases: BTreeSet<i64>,
}

impl<'a> ReferencedValuesAndLeases<'a> {
    fn from_operations(operations: &[&'a Operation]) -> Self {
        use Request::*;
        let mut uses = Self::default();
        for operation in operations {
            if let Some(value) = operation.response.returned_value() {
                let first = uses.returned.entry(value).or_insert(operation.ended);
                *first = operation.ended.min(*first);
            }
            match &operation.request {
                CompareAndSwap { expected, .. } => uses.compared.extend(expected.as_deref()),
                Swap { lease, .. } => uses.leases.extend(*lease),
                Revoke { lease } => uses.leases.extend([*lease]),
                Get | Put { .. } | Delete | Grant { .. } => {}
            }
        }
        uses
    }

    /// Whether `request`, which got no response, could have changed the result of another request. Ignores the case in
    /// which a client read the value that `request` wrote, because the caller checks for that.
    fn may_have_affected_a_response(&self, request: &Request) -> bool {
        match request {
            Request::Get => false,
            Request::Delete | Request::Revoke { .. } | Request::Swap { lease: Some(_), .. } => true,
            Request::Grant { lease } => self.leases.contains(lease),
            Request::Put { value }
            | Request::Swap { value, lease: None }
            | Request::CompareAndSwap { value, .. } => self.compared.contains(value.as_str()),
        }
    }
}
