//! Counts of the operator's calls to Kubernetes and etcd.

use std::collections::BTreeMap;

use serde::Serialize;
use simulator::world::{CallCounter, ETCD_READ_METHODS};

/// Call counts by kind, for example `PATCH` or `MemberAdd`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ApiAndEtcdCallCounts {
    /// Requests to the API server, by verb.
    pub kubernetes: BTreeMap<String, u64>,
    /// Calls to etcd members, by method.
    pub etcd: BTreeMap<String, u64>,
}

impl From<&CallCounter> for ApiAndEtcdCallCounts {
    fn from(counter: &CallCounter) -> Self {
        let counted = counter.counts();
        Self { kubernetes: counted.kubernetes, etcd: counted.etcd }
    }
}

impl ApiAndEtcdCallCounts {
    #[must_use]
    pub fn total_write_count(&self) -> u64 {
        self.writes_by_kind().values().sum()
    }

    #[must_use]
    pub fn writes_by_kind(&self) -> BTreeMap<String, u64> {
        let is_read = |call: &str| call.starts_with("GET ") || call.starts_with("WATCH ");
        let kubernetes = self.kubernetes.iter().filter(|(call, _)| !is_read(call));
        let etcd = self.etcd.iter().filter(|(call, _)| !ETCD_READ_METHODS.contains(&call.as_str()));
        kubernetes.chain(etcd).map(|(call, count)| (call.clone(), *count)).collect()
    }

    #[must_use]
    pub fn increase_since(&self, earlier: &Self) -> Self {
        Self {
            kubernetes: subtract_counts(&self.kubernetes, &earlier.kubernetes),
            etcd: subtract_counts(&self.etcd, &earlier.etcd),
        }
    }
}

fn subtract_counts(
    now: &BTreeMap<String, u64>,
    earlier: &BTreeMap<String, u64>,
) -> BTreeMap<String, u64> {
    now.iter()
        .map(|(kind, count)| (kind.clone(), count.saturating_sub(*earlier.get(kind).unwrap_or(&0))))
        .filter(|(_, count)| *count > 0)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calls(kubernetes: &[(&str, u64)]) -> ApiAndEtcdCallCounts {
        let kubernetes = kubernetes.iter().map(|(kind, count)| ((*kind).to_owned(), *count));
        ApiAndEtcdCallCounts { kubernetes: kubernetes.collect(), etcd: BTreeMap::new() }
    }

    #[test]
    fn counts_only_mutating_calls_as_writes() {
        let mut calls = calls(&[("GET pods", 5), ("WATCH pods", 1), ("PATCH services", 2)]);
        calls.etcd.insert("MemberAdd".to_owned(), 3);
        calls.etcd.insert("MemberList".to_owned(), 9);
        assert_eq!(calls.total_write_count(), 5);
    }

    #[test]
    fn calls_since_names_only_what_was_called() {
        let since =
            calls(&[("GET", 5), ("PATCH", 2)]).increase_since(&calls(&[("GET", 3), ("PATCH", 2)]));
        assert_eq!(since, calls(&[("GET", 2)]));
    }
}
