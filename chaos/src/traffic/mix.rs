//! Chooses the requests of one client on the shared keys.
//!
//! After a request of unknown outcome the client only reads until etcd answers again. An outage of
//! any length therefore leaves at most one unknown write per client on these keys.

use super::{Dice, keys_begin_with};
use crate::history::{Operation, Request, Response};

/// Fewer keys than clients, so that every round has a conflict.
const KEYS: usize = 2;

/// The ways in which clients may remove shared keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Removals {
    /// Clients delete keys.
    pub deletes: bool,
    /// Clients attach keys to leases and revoke the leases.
    pub leases: bool,
}

impl Removals {
    /// The default workload.
    pub const ALL: Self = Self { deletes: true, leases: true };
}

/// The lease that a client holds.
#[derive(Clone, Copy)]
struct Lease {
    id: i64,
    /// The index of the only key that it is used with.
    key: usize,
    was_used: bool,
}

/// The state that one client keeps between its requests.
pub(super) struct RequestMix {
    client: u32,
    history: u32,
    keys: [String; KEYS],
    /// The last value of each key that this client knows of. Its transactions expect it.
    last_seen: [Option<String>; KEYS],
    lease: Option<Lease>,
    is_in_doubt: bool,
    turn: u32,
    dice: Dice,
}

impl RequestMix {
    pub(super) fn new(client: u32, history: u32) -> Self {
        Self {
            client,
            history,
            keys: std::array::from_fn(|key| format!("{}-shared-{key}", keys_begin_with(history))),
            last_seen: Default::default(),
            lease: None,
            is_in_doubt: false,
            turn: 0,
            dice: Dice::new(u64::from(history) << 32 | u64::from(client)),
        }
    }

    /// The next request and its key.
    pub(super) fn next_request(&mut self, removals: Removals) -> (String, Request) {
        self.turn += 1;
        let value = format!("s{}-{}", self.client, self.turn);
        let key = self.dice.roll(KEYS as u64) as usize;
        let (key, request) = match (self.dice.roll(10), self.lease) {
            _ if self.is_in_doubt => (key, Request::Get),
            (0..4, None) if removals.leases => (key, Request::Grant { lease: self.lease_id() }),
            (0..4, Some(lease)) if lease.was_used => {
                (lease.key, Request::Revoke { lease: lease.id })
            }
            (0..4, Some(lease)) => (lease.key, Request::Swap { value, lease: Some(lease.id) }),
            (4, _) if removals.deletes => (key, Request::Delete),
            (0 | 5, _) => (key, Request::Swap { value, lease: None }),
            (1 | 6, _) => (key, Request::Get),
            _ => (key, Request::CompareAndSwap { expected: self.last_seen[key].clone(), value }),
        };
        (self.keys[key].clone(), request)
    }

    /// Takes the result of the last request into account.
    pub(super) fn record(&mut self, operation: &Operation) {
        // Response times depend on the seed of the run, and so do all later choices.
        self.dice.mix(operation.ended.as_micros() as u64);
        let Operation { request, response, .. } = operation;
        let Some(key) = self.keys.iter().position(|it| *it == operation.key) else { return };
        self.is_in_doubt = *response == Response::Unknown;
        match (request, response) {
            (Request::Grant { lease }, Response::Ok { .. }) => {
                self.lease = Some(Lease { id: *lease, key, was_used: false });
            }
            (Request::Revoke { .. }, Response::Ok { .. }) | (_, Response::LeaseNotFound) => {
                self.lease = None;
            }
            (Request::Get, Response::Ok { found, .. })
            | (_, Response::CompareFailed { found, .. }) => self.last_seen[key].clone_from(found),
            (_, Response::Ok { .. }) => self.last_seen[key] = request.value().map(str::to_owned),
            (_, Response::Unknown) => {}
        }
        if let (Request::Swap { lease: Some(_), .. }, Some(lease)) = (request, &mut self.lease) {
            lease.was_used = true;
        }
    }

    /// An ID that no other turn, client or history on the same store uses.
    fn lease_id(&self) -> i64 {
        (i64::from(self.history) + 1) << 36 | i64::from(self.client) << 32 | i64::from(self.turn)
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, time::Duration};

    use super::*;

    /// The requests of a client that always gets this response.
    fn requests(removals: Removals, response: &Response) -> Vec<Request> {
        let mut mix = RequestMix::new(0, 0);
        let turns = (0..200).map(Duration::from_secs).map(|at| {
            let (key, request) = mix.next_request(removals);
            let operation =
                Operation { key, began: at, ended: at, request, response: response.clone() };
            mix.record(&operation);
            operation.request
        });
        turns.collect()
    }

    #[test]
    fn an_outage_leaves_at_most_one_unknown_write() {
        let requests = requests(Removals::ALL, &Response::Unknown);
        assert_eq!(requests[1..], vec![Request::Get; 199]);
    }

    #[test]
    fn keys_are_removed_only_in_the_allowed_ways() {
        let removals = |deletes, leases| {
            let ok = Response::Ok { revision: 1, found: None };
            let requests = requests(Removals { deletes, leases }, &ok).into_iter();
            let kinds = requests.filter_map(|request| match request {
                Request::Delete => Some("delete"),
                Request::Swap { lease: Some(_), .. } => Some("attach"),
                Request::Revoke { .. } => Some("revoke"),
                _ => None,
            });
            Vec::from_iter(kinds.collect::<BTreeSet<_>>())
        };
        assert_eq!(removals(true, true), ["attach", "delete", "revoke"]);
        assert_eq!(removals(true, false), ["delete"]);
        assert_eq!(removals(false, false), [""; 0]);
    }
}
