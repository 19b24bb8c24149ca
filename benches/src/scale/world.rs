//! The state shared by the benchmark's mock API server and mock etcd, and the clusters' names and addresses.

use std::{collections::BTreeMap, net::Ipv4Addr, sync::Arc, time::Duration};

use operator::cluster::identity::{ClusterIdentity, DEFAULT_DOMAIN};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;

use super::{etcd_state::SharedTlsAndAuthState, store::Store};

pub(super) const MEMBERS_PER_CLUSTER: u32 = 3;
pub(super) const CLUSTERS_PER_NAMESPACE: u32 = 20;
const FIRST_POD_IP: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 0);

/// The index of a cluster, which determines its name, its UID and its pods' addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ClusterIndex(pub(super) u32);

impl ClusterIndex {
    pub(super) fn from_object_name(name: &str) -> Option<Self> {
        name.strip_prefix("etcd-")?.split('-').next()?.parse().ok().map(Self)
    }

    /// Returns the cluster and ordinal of the pod with this address.
    pub(super) fn from_pod_ip(ip: Ipv4Addr) -> Option<(Self, u32)> {
        let offset = ip.to_bits().checked_sub(FIRST_POD_IP.to_bits())?;
        Some((Self(offset / MEMBERS_PER_CLUSTER), offset % MEMBERS_PER_CLUSTER))
    }

    pub(super) fn pod_ip(self, ordinal: u32) -> Ipv4Addr {
        Ipv4Addr::from_bits(FIRST_POD_IP.to_bits() + self.0 * MEMBERS_PER_CLUSTER + ordinal)
    }

    pub(super) fn identity(self) -> ClusterIdentity {
        ClusterIdentity {
            name: format!("etcd-{:05}", self.0),
            namespace: format!("team-{:04}", self.0 / CLUSTERS_PER_NAMESPACE),
            uid: format!("{:08x}-0001-4000-8000-000000000000", self.0),
            domain: DEFAULT_DOMAIN.to_owned(),
            secure_peers: true,
            volumes: None,
        }
    }

    /// Returns the store key of the EtcdCluster and of its StatefulSet.
    pub(super) fn store_key(self) -> String {
        let ClusterIdentity { namespace, name, .. } = self.identity();
        format!("{namespace}/{name}")
    }

    /// Whether this is one of the 10% of clusters (two per namespace) that the benchmark makes unresponsive.
    pub(super) fn is_outage_target(self) -> bool {
        self.0.is_multiple_of(10)
    }
}

pub(super) type SharedWorld = Arc<Mutex<ScaleBenchmarkState>>;

#[derive(Default)]
pub(super) struct ScaleBenchmarkState {
    pub(super) store: Store,
    pub(super) etcd: BTreeMap<ClusterIndex, SharedTlsAndAuthState>,
    pub(super) has_outage: bool,
    /// API request counts by `VERB RESOURCE`. Counted here because the operator's own metric has no resource label.
    pub(super) requests: BTreeMap<String, u64>,
    /// When the operator last wrote anything other than its Lease.
    pub(super) last_write: Option<Instant>,
    /// The times of the pending spec edits, by cluster. An edit is pending until the operator responds with a write.
    pub(super) open_edits: BTreeMap<ClusterIndex, Vec<Instant>>,
    pub(super) edit_latencies: Vec<Duration>,
}

impl ScaleBenchmarkState {
    pub(super) fn is_etcd_unresponsive(&self, cluster: ClusterIndex) -> bool {
        self.has_outage && cluster.is_outage_target()
    }

    pub(super) fn record_request(&mut self, verb: &str, resource: &str, name: &str) {
        *self.requests.entry(format!("{verb} {resource}")).or_default() += 1;
        if matches!(verb, "GET" | "WATCH") || resource == "leases" {
            return;
        }
        self.last_write = Some(Instant::now());
        let cluster = ClusterIndex::from_object_name(name).filter(|_| resource != "events");
        let edits = cluster.and_then(|it| self.open_edits.remove(&it)).unwrap_or_default();
        self.edit_latencies.extend(edits.iter().map(Instant::elapsed));
    }

    /// Makes a spec edit that restarts no member: it changes an annotation of the client Service.
    pub(super) fn edit_spec(&mut self, cluster: ClusterIndex) {
        let Some(stored) = self.store.get("etcdclusters", &cluster.store_key()) else { return };
        let mut object = stored.parse();
        let generation = object["metadata"]["generation"].as_u64().unwrap_or_default() + 1;
        object["metadata"]["generation"] = json!(generation);
        object["spec"]["clientService"] =
            json!({"metadata": {"annotations": {"example.com/edit": generation.to_string()}}});
        self.store.put("etcdclusters", object);
        self.open_edits.entry(cluster).or_default().push(Instant::now());
    }

    pub(super) fn count_ready(&self, resource: &str) -> usize {
        self.store.objects_after_key(resource, "").filter(|it| it.is_ready).count()
    }
}
