//! The sequential specification of one etcd key and its leases.

use std::collections::BTreeSet;

use crate::history::{OperationOutcome, Request};

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyAndLeaseState<'a> {
    value: Option<&'a str>,
    /// The ID of the lease that the key is attached to.
    attached: Option<i64>,
    /// Leases that are granted and not revoked.
    leases: BTreeSet<i64>,
}

impl<'a> KeyAndLeaseState<'a> {
    pub(super) fn allows_response(&self, request: &Request, response: &OperationOutcome) -> bool {
        use Request::{CompareAndSwap, Grant, Put, Revoke, Swap};
        let returns_current = response.returned_value() == self.value;
        let succeeds = self.would_request_succeed(request);
        match (request, response) {
            (_, OperationOutcome::Unknown) => true,
            (Put { .. } | Grant { .. } | Revoke { .. }, OperationOutcome::Ok { .. }) => succeeds,
            (_, OperationOutcome::Ok { .. }) => succeeds && returns_current,
            (CompareAndSwap { .. }, OperationOutcome::CompareFailed { .. }) => {
                !succeeds && returns_current
            }
            (Swap { .. } | Revoke { .. }, OperationOutcome::LeaseNotFound) => !succeeds,
            (_, OperationOutcome::CompareFailed { .. } | OperationOutcome::LeaseNotFound) => false,
        }
    }

    pub(super) fn state_after_request(&self, request: &'a Request) -> Self {
        let mut next = self.clone();
        if !self.would_request_succeed(request) {
            return next;
        }
        match request {
            Request::Get => {}
            Request::Put { value } | Request::CompareAndSwap { value, .. } => {
                (next.value, next.attached) = (Some(value.as_str()), None);
            }
            Request::Swap { value, lease } => {
                (next.value, next.attached) = (Some(value.as_str()), *lease)
            }
            Request::Delete => (next.value, next.attached) = (None, None),
            Request::Grant { lease } => {
                next.leases.insert(*lease);
            }
            Request::Revoke { lease } => {
                next.leases.remove(lease);
                if self.attached == Some(*lease) {
                    (next.value, next.attached) = (None, None);
                }
            }
        }
        next
    }

    fn would_request_succeed(&self, request: &Request) -> bool {
        match request {
            Request::Get | Request::Put { .. } | Request::Delete => true,
            Request::CompareAndSwap { expected, .. } => expected.as_deref() == self.value,
            Request::Swap { lease, .. } => lease.is_none_or(|it| self.leases.contains(&it)),
            Request::Grant { lease } => !self.leases.contains(lease),
            Request::Revoke { lease } => self.leases.contains(lease),
        }
    }
}
