//! The state of one reconcile, which consists of one or more observe-plan-execute rounds.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::sync::OnceCell;

use super::ReconcileContext;
use crate::{
    api::{EtcdCluster, EtcdClusterStatus},
    execute::{ActionOutcome, Executor},
    observe::{ConnectionPool, PodView},
    plan::Action,
    tls::Certificates,
    validate::{CurrentMemberConfig, Desired},
};

/// Minimum interval between status writes that change only message text. Debounces bursts of pod updates.
pub(super) const MIN_STATUS_WRITE_INTERVAL: Duration = Duration::from_millis(250);

pub(super) enum NextReconcileTiming {
    Now,
    AfterElection,
    In(Duration),
}

/// State that one reconcile carries from each observe-plan-execute round to the next. It is kept in memory because the
/// caches may not show the previous round's writes yet.
pub(super) struct StateBetweenReconcileRounds {
    /// The members' current setup, such as DNS domain and peer TLS.
    pub(super) setup: CurrentMemberConfig,
    /// The cluster's certificates, once they have been reconciled.
    pub(super) certificates: Option<Arc<Certificates>>,
    /// The status as last stored in Kubernetes.
    pub(super) written: EtcdClusterStatus,
    /// Pods read directly from the API server because the cache was stale. The next observation uses them instead.
    pub(super) pods: Option<BTreeMap<u32, PodView>>,
    pub(super) done: Option<Action>,
    /// Whether a postponed status write is pending. A write may be postponed if it changes only message text.
    pub(super) status_is_due: bool,
}

impl StateBetweenReconcileRounds {
    pub(super) fn new(cluster: &EtcdCluster, context: &ReconcileContext) -> Self {
        Self {
            setup: CurrentMemberConfig::from_status(cluster, &context.options.domain),
            certificates: None,
            written: context.memory.status_at_reconcile_start(cluster),
            pods: None,
            done: None,
            status_is_due: false,
        }
    }
}

pub(super) struct ReconcileRound<'a> {
    pub(super) cluster: &'a EtcdCluster,
    pub(super) context: &'a ReconcileContext,
    pub(super) desired: &'a Desired,
    pub(super) connections: &'a ConnectionPool,
    pub(super) certificates: &'a Certificates,
    /// Whether the spec and the `etcd.etcd.io/` annotations that this reconcile started from are still the latest ones on
    /// the API server. The cell is filled when the answer is first needed, and then reused.
    pub(super) latest: &'a OnceCell<bool>,
    pub(super) progress: &'a mut StateBetweenReconcileRounds,
}

impl<'a> ReconcileRound<'a> {
    /// Whether `outcome` repeats the previous action, which means that the action has had no observable effect yet.
    pub(super) fn repeats_last_action(&self, outcome: &ActionOutcome) -> bool {
        matches!(outcome, ActionOutcome::Done(action) if self.progress.done.as_ref() == Some(action))
    }

    pub(super) fn executor(&self) -> Executor<'a> {
        let context = self.context;
        Executor {
            backend: &context.backend,
            connections: self.connections,
            memory: &context.memory,
            cluster: self.cluster,
            desired: self.desired,
            latest: self.latest,
            lease: &context.lease,
            operator_namespace: context.options.operator_namespace.as_deref(),
            agent_image: context.options.agent_image.as_deref(),
            agent_pull_policy: context.options.agent_pull_policy.as_deref(),
            agent_variables: &context.options.agent_variables,
            taken_out: OnceCell::new(),
        }
    }
}
