//! Per-cluster gauges, computed from the latest observation of each cluster.
//!
//! Invariants: a cluster that is no longer in the cache has no series.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, MutexGuard, PoisonError},
};

use kube::runtime::reflector::{ObjectRef, Store};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use tokio::time::Instant;

use crate::{
    api::{BACKED_UP, CERTIFICATES_VALID, EtcdCluster, EtcdClusterStatus, MEMBERS_SPREAD},
    cluster::identity::ClusterKey,
    memory::cluster_key,
    observe::Observed,
    plan::{Plan, QuorumSafetyChecker, enforced_quota_bytes, quorum_size},
    validate::Desired,
};

#[derive(Default)]
pub(super) struct ClusterMetricsCollector(Mutex<ClusterCollectorState>);

#[derive(Default)]
struct ClusterCollectorState {
    /// Caches of the clusters that exist, one for each namespace that is watched.
    alive: Vec<Store<EtcdCluster>>,
    clusters: BTreeMap<ClusterKey, ClusterMetricsEntry>,
}

struct ClusterMetricsEntry {
    /// When the last successful reconcile ended. If none has succeeded yet, when the first reconcile started.
    success: Instant,
    /// Error class of the last reconcile, if it failed.
    failure: Option<String>,
    gauges: Option<ClusterGauges>,
}

struct ClusterGauges {
    desired_size: u32,
    phase: String,
    waiting: Option<&'static str>,
    /// Healthy voters minus the quorum size. `None` before bootstrap and while stopped.
    quorum_margin: Option<i64>,
    /// Number of members by role and health.
    members: BTreeMap<(String, bool), i64>,
    /// Number of Raft log entries by which each learner lags, by member name.
    learner_lag: BTreeMap<String, u64>,
    /// Size of the largest database as a fraction of the quota.
    quota_used: Option<f64>,
    /// Whether the latest backup is recent enough. `None` if backups are not scheduled.
    backed_up: Option<bool>,
    /// Whether continuous backup is storing every write. `None` if it is not configured.
    writes_stored: Option<bool>,
    /// Unix time of the latest backup.
    last_backup: Option<i64>,
    /// Whether members present the desired certificate. `None` without TLS.
    certificates_valid: Option<bool>,
    members_spread: Option<bool>,
    /// Unix time of the earliest expiry among the cluster's certificates.
    certificate_expiry: Option<i64>,
}

impl fmt::Debug for ClusterMetricsCollector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Clusters").field(&self.lock().clusters.keys()).finish()
    }
}

impl ClusterMetricsCollector {
    pub(super) fn set_cluster_caches(&self, clusters: Vec<Store<EtcdCluster>>) {
        self.lock().alive = clusters;
    }

    pub(super) fn clear(&self) {
        *self.lock() = ClusterCollectorState::default();
    }

    pub(super) fn register_cluster(&self, cluster: &EtcdCluster) {
        self.lock().get_or_insert_cluster(cluster_key(cluster));
    }

    pub(super) fn remove_cluster(&self, cluster: &ClusterKey) {
        self.lock().clusters.remove(cluster);
    }

    pub(super) fn record_observation(
        &self,
        desired: &Desired,
        observed: &Observed,
        plan: &Plan,
        status: &EtcdClusterStatus,
    ) {
        self.lock().get_or_insert_cluster(desired.identity.key()).gauges =
            Some(ClusterGauges::from_observation(desired, observed, plan, status));
    }

    pub(super) fn record_successful_reconcile(&self, cluster: &EtcdCluster) {
        let mut state = self.lock();
        let series = state.get_or_insert_cluster(cluster_key(cluster));
        series.success = Instant::now();
        series.failure = None;
    }

    pub(super) fn record_failure_and_check_if_new(
        &self,
        cluster: &EtcdCluster,
        class: &str,
    ) -> bool {
        let mut state = self.lock();
        let before =
            state.get_or_insert_cluster(cluster_key(cluster)).failure.replace(class.to_owned());
        before.as_deref() != Some(class)
    }

    fn lock(&self) -> MutexGuard<'_, ClusterCollectorState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClusterCollectorState {
    fn get_or_insert_cluster(&mut self, key: ClusterKey) -> &mut ClusterMetricsEntry {
        let new_series =
            || ClusterMetricsEntry { success: Instant::now(), failure: None, gauges: None };
        self.clusters.entry(key).or_insert_with(new_series)
    }

    fn prune_deleted_clusters(&mut self) {
        if self.alive.is_empty() {
            return;
        }
        let Self { alive, clusters } = self;
        clusters.retain(|(namespace, name), _| {
            let cluster = ObjectRef::new(name).within(namespace);
            alive.iter().any(|store| store.get(&cluster).is_some())
        });
    }
}

impl ClusterGauges {
    fn from_observation(
        desired: &Desired,
        observed: &Observed,
        plan: &Plan,
        status: &EtcdClusterStatus,
    ) -> Self {
        let mut members = BTreeMap::new();
        for member in &status.members {
            let role = member.role.to_string().to_lowercase();
            *members.entry((role, member.healthy)).or_default() += 1;
        }
        let (backup, tls) = (status.backup.as_ref(), status.tls.as_ref());
        let waiting = plan.waiting.as_ref().map(|waiting| waiting.reason());
        Self {
            desired_size: desired.size,
            phase: status.phase.to_string(),
            waiting: if desired.paused { Some("Paused") } else { waiting },
            quorum_margin: tolerable_voter_failures(desired, observed, status),
            members,
            learner_lag: learner_lag(desired, observed),
            quota_used: quota_used_ratio(desired, observed),
            backed_up: is_condition_true(status, BACKED_UP),
            writes_stored: backup.and_then(|it| Some(it.continuous.as_ref()?.following)),
            certificates_valid: is_condition_true(status, CERTIFICATES_VALID),
            members_spread: is_condition_true(status, MEMBERS_SPREAD),
            certificate_expiry: tls.and_then(|it| Some(it.not_after.as_ref()?.0.as_second())),
            last_backup: backup.and_then(|it| Some(it.time.as_ref()?.0.as_second())),
        }
    }
}

fn quota_used_ratio(desired: &Desired, observed: &Observed) -> Option<f64> {
    let reports = observed.reports.values().flatten();
    let largest = reports.map(|report| report.db_size).max()?;
    Some(largest as f64 / enforced_quota_bytes(desired, observed) as f64)
}

fn is_condition_true(status: &EtcdClusterStatus, condition_type: &str) -> Option<bool> {
    status.conditions.iter().find(|it| it.type_ == condition_type).map(|it| it.status == "True")
}

/// Returns how many more voters can fail before quorum is lost. Negative if it is already lost.
fn tolerable_voter_failures(
    desired: &Desired,
    observed: &Observed,
    status: &EtcdClusterStatus,
) -> Option<i64> {
    let (healthy, voters) = match observed.membership.members() {
        Some(members) => {
            let gate = QuorumSafetyChecker::new(observed, members);
            (gate.healthy_count(), gate.voter_count())
        }
        None if observed.membership.is_quorum_confirmed() => {
            let voters = status.members.iter().filter(|it| !it.learner);
            (voters.clone().filter(|it| it.healthy).count(), voters.count())
        }
        // The cluster is stopped, or has migrated to external members.
        None if desired.size == 0 => return None,
        None if status.is_awaiting_first_members() => return None,
        // Without a quorum read, no member is known to be healthy.
        None => (0, status.members.iter().filter(|it| !it.learner).count()),
    };
    let needed = i64::try_from(quorum_size(voters)).ok()?;
    (voters > 0).then_some(i64::try_from(healthy).ok()? - needed)
}

fn learner_lag(desired: &Desired, observed: &Observed) -> BTreeMap<String, u64> {
    let leader = observed.leader().and_then(|id| observed.status_response_by_member_id(id));
    let committed = leader.map_or(0, |leader| leader.raft_index);
    let lags = observed.reports.iter().filter_map(|(ordinal, report)| {
        let learner = report.as_ref().ok().filter(|report| report.learner)?;
        let lag = committed.saturating_sub(learner.applied_index);
        Some((desired.identity.member_name(*ordinal), lag))
    });
    lags.collect()
}

type Label = (&'static str, String);

/// Name, help text and getter of a gauge with at most one value per cluster.
type GaugeDefinition = (&'static str, &'static str, fn(&ClusterGauges) -> Option<i64>);

const OPTIONAL_GAUGES: [GaugeDefinition; 6] = [
    (
        "cluster_members_spread",
        "1 if the cluster's MembersSpread condition is True, otherwise 0",
        |it| it.members_spread.map(i64::from),
    ),
    ("cluster_backed_up", "1 if the cluster's BackedUp condition is True, otherwise 0", |it| {
        it.backed_up.map(i64::from)
    }),
    (
        "cluster_writes_stored",
        "1 if continuous backup is keeping up with the cluster's writes, otherwise 0",
        |it| it.writes_stored.map(i64::from),
    ),
    ("cluster_last_backup_timestamp_seconds", "Unix time of the latest backup", |it| {
        it.last_backup
    }),
    (
        "cluster_certificates_valid",
        "1 if the cluster's CertificatesValid condition is True, otherwise 0",
        |it| it.certificates_valid.map(i64::from),
    ),
    (
        "cluster_certificate_expiry_timestamp_seconds",
        "Unix time of the earliest certificate expiry (status.tls.notAfter)",
        |it| it.certificate_expiry,
    ),
];

impl Collector for ClusterMetricsCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut state = self.lock();
        state.prune_deleted_clusters();
        let mut family =
            |name: &str, help: &str, values: &dyn Fn(&ClusterMetricsEntry) -> Samples| {
                encode_family(&mut encoder, name, help, &state.clusters, values)
            };
        family(
            "cluster_seconds_since_successful_pass",
            "Seconds since the cluster was last reconciled successfully",
            &|series| single_sample(series.success.elapsed().as_secs_f64()),
        )?;
        family(
            "cluster_quorum_margin",
            "Number of healthy voters that can fail without losing quorum; negative if quorum \
             is lost",
            &from_gauges(|gauges| zero_or_one_sample(gauges.quorum_margin)),
        )?;
        family(
            "cluster_members_wanted",
            "Requested number of members",
            &from_gauges(|gauges| single_sample(f64::from(gauges.desired_size))),
        )?;
        let members = from_gauges(member_count_samples);
        family("cluster_members", "Members by role and health", &members)?;
        family(
            "cluster_learner_lag_entries",
            "Number of Raft log entries by which a learner lags behind the leader",
            &from_gauges(learner_lag_samples),
        )?;
        family(
            "cluster_quota_used_ratio",
            "Size of the largest database divided by its quota; at 1 etcd rejects writes",
            &from_gauges(|gauges| gauges.quota_used.map_or_else(Vec::new, single_sample)),
        )?;
        for (name, help, value) in OPTIONAL_GAUGES {
            family(name, help, &from_gauges(|gauges| zero_or_one_sample(value(gauges))))?;
        }
        family(
            "cluster_phase",
            "Always 1; the phase label is the cluster's current phase",
            &from_gauges(|gauges| vec![(vec![("phase", gauges.phase.clone())], 1.0)]),
        )?;
        family(
            "cluster_waiting",
            "1 while the operator's next step for the cluster must wait; the reason label says why",
            &from_gauges(|gauges| {
                let waiting = gauges.waiting.iter();
                waiting.map(|it| (vec![("reason", (*it).to_owned())], 1.0)).collect()
            }),
        )
    }
}

type Samples = Vec<(Vec<Label>, f64)>;

fn single_sample(value: f64) -> Samples {
    vec![(Vec::new(), value)]
}

fn zero_or_one_sample(value: Option<i64>) -> Samples {
    value.map_or_else(Vec::new, |value| single_sample(value as f64))
}

fn from_gauges(
    values: impl Fn(&ClusterGauges) -> Samples,
) -> impl Fn(&ClusterMetricsEntry) -> Samples {
    move |series| series.gauges.as_ref().map(&values).unwrap_or_default()
}

fn member_count_samples(gauges: &ClusterGauges) -> Samples {
    let samples = gauges.members.iter().map(|((role, healthy), count)| {
        (vec![("role", role.clone()), ("healthy", healthy.to_string())], *count as f64)
    });
    samples.collect()
}

fn learner_lag_samples(gauges: &ClusterGauges) -> Samples {
    let lags = gauges.learner_lag.iter();
    lags.map(|(member, lag)| (vec![("member", member.clone())], *lag as f64)).collect()
}

fn encode_family(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    clusters: &BTreeMap<ClusterKey, ClusterMetricsEntry>,
    values: &dyn Fn(&ClusterMetricsEntry) -> Samples,
) -> fmt::Result {
    let mut metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
    for ((namespace, name), series) in clusters {
        for (mut labels, value) in values(series) {
            labels.push(("namespace", namespace.clone()));
            labels.push(("cluster", name.clone()));
            let labels = labels.as_slice();
            ConstGauge::new(value).encode(metric.encode_family(&labels)?)?;
        }
    }
    Ok(())
}
