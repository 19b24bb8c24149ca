//! The sequential specification of one etcd key and its leases.

use std::collections::BTreeSet;

use crate::history::{Request, Response};

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyState<'a> {
    value: Option<&'a str>,
    /// The ID of the lease that the key is attached to.
    attached: Option<i64>,
    /// Leases that are granted and not revoked.
    leases: BTreeSet<i64>,
}

impl<'a> KeyState<'a> {
    pub(super) fn allows_response(&self, request: &Request, response: &Response) -> bool {
        let returns_current = response.returned_value() == self.value;
        match (request, response) {
            (_, Response::Unknown) => true,
            (
                Request::Put { .. } | Request::Grant { .. } | Request::Revoke { .. },
                Response::Ok { .. },
            ) => self.would_request_succeed(request),
            (_, Response::Ok { .. }) => self.would_request_succeed(request) && returns_current,
            (Request::CompareAndSwap { .. }, Response::CompareFailed { .. }) => {
                !self.would_request_succeed(request) && returns_current
            }
            (Request::Swap { .. } | Request::Revoke { .. }, Response::LeaseNotFound) => {
                !self.would_request_succeed(request)
            }
            (_, Response::CompareFailed { .. } | Response::LeaseNotFound) => false,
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
