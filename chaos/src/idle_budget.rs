//! Limits on the API requests of an idle operator: it may write only Leases, and its request rate is capped.
//!
//! Source: by the Kubernetes API conventions, controllers are level-driven, so a reconcile that finds no difference
//! writes nothing. If an operator instead writes a different status each time, each write triggers another reconcile.
//! This endless loop puts load on the shared API server.

use std::{collections::BTreeMap, time::Duration};

/// The API request rate allowed for an idle operator. Leaves room for renewing watches.
const MAX_IDLE_REQUESTS_PER_MINUTE: u64 = 60;

/// Checks that the operator stayed within its request limits during an idle period of length `period`. `request_counts`
/// holds the number of API requests of each kind, with keys such as `GET pods`.
///
/// # Errors
/// Describes the limit that was exceeded.
pub fn check_idle_requests(
    request_counts: &BTreeMap<String, u64>,
    period: Duration,
) -> Result<(), String> {
    let writes = |call: &str| {
        let (verb, resource) = call.split_once(' ').unwrap_or_default();
        // Leader election has to renew its Lease continuously.
        !matches!(verb, "GET" | "WATCH") && resource != "leases"
    };
    let written = request_counts.iter().filter(|(call, _)| writes(call));
    let written: Vec<String> = written.map(|(call, count)| format!("{count} × {call}")).collect();
    if !written.is_empty() {
        return Err(format!(
            "the operator should be idle, but sent {}. It must stop writing once the cluster is \
             stable",
            written.join(", ")
        ));
    }
    let counted = request_counts.iter().filter(|(call, _)| !call.ends_with(" leases"));
    let requests: u64 = counted.map(|(_, count)| count).sum();
    let minutes = period.as_secs().div_ceil(60).max(1);
    let limit = MAX_IDLE_REQUESTS_PER_MINUTE * minutes;
    if requests > limit {
        let seconds = period.as_secs();
        return Err(format!(
            "the operator should be idle, but sent {requests} API requests in {seconds} s. An \
             idle operator may send at most {limit} requests in that time"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn call_counts(calls: &[(&str, u64)]) -> BTreeMap<String, u64> {
        calls.iter().map(|(call, count)| ((*call).to_owned(), *count)).collect()
    }

    #[test]
    fn an_idle_operator_may_read_and_renew_leases_but_not_write() {
        let minute = Duration::from_secs(60);
        let at_rest = call_counts(&[("WATCH pods", 3), ("PUT leases", 30), ("GET pods", 6)]);
        assert_eq!(check_idle_requests(&at_rest, minute), Ok(()));
        let writes = call_counts(&[("PATCH etcdclusters/status", 2)]);
        let error = "the operator should be idle, but sent 2 × PATCH etcdclusters/status. It must \
                     stop writing once the cluster is stable";
        assert_eq!(check_idle_requests(&writes, minute), Err(error.to_owned()));
    }

    #[test]
    fn a_read_loop_exceeds_the_idle_limit() {
        let loops = call_counts(&[("GET pods", 200)]);
        assert!(check_idle_requests(&loops, Duration::from_secs(60)).is_err());
        assert!(check_idle_requests(&loops, Duration::from_secs(20)).is_err());
    }
}
