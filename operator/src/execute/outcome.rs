//! Results and errors of executing a plan.
//!
//! Invariants: an etcd error or a failed precondition defers the action, which is retried. Only a failed Kubernetes
//! request fails the reconcile.

use std::time::Duration;

use crate::{
    error::status_if_permanently_rejected,
    etcd::EtcdCallError,
    k8s::lease_guard::NotLeading,
    plan::{Action, Waiting},
};

#[derive(Debug)]
pub enum ActionOutcome {
    /// The plan had no action.
    Nothing,
    Done(Action),
    /// The action was deferred, for example by an etcd error or a failed precondition, and will be retried.
    NotNow {
        action: Action,
        why: ActionDeferralReason,
    },
}

#[derive(Debug, thiserror::Error)]
pub enum ActionDeferralReason {
    /// etcd rejected the call or did not respond.
    #[error(transparent)]
    Etcd(#[from] EtcdCallError),
    /// This operator no longer holds the leader election Lease.
    #[error(transparent)]
    NotLeading(#[from] NotLeading),
    /// No suitable voter is reachable. The string says why.
    #[error("{0}")]
    NobodyToAsk(String),
    /// The StorageClass or the API server rejected the volume expansion.
    #[error(
        "Kubernetes rejected the volume expansion: {0}. Use a StorageClass with \
         allowVolumeExpansion: true, or set spec.storage.size back to status.volumeSize"
    )]
    VolumeNotGrown(String),
    /// No node can mount the member's volume now, but the operator has no proof that the volume is permanently lost.
    #[error(
        "the operator is waiting, because a new or returning node may still be able to mount the \
         volume. If you know that the volume is permanently lost, run \
         `kubectl delete pvc {claim} -n {namespace}` and `kubectl delete pod {pod} -n {namespace}` \
         to replace the member"
    )]
    Unproven { claim: String, pod: String, namespace: String },
    /// The member's node takes no new pods, so a replacement pod might be unschedulable.
    #[error(
        "the pod's node {0} is cordoned or under resource pressure, and a new pod might find no \
         other node to run on. The member keeps running for now. To proceed, uncordon or relieve \
         the node, or drain it to evict the pod"
    )]
    NodeClosed(String),
    /// The PodDisruptionBudget currently allows no eviction.
    #[error(
        "another pod of this cluster has just been evicted, or is not ready yet. Kubernetes \
        answered: {0}"
    )]
    BudgetSpent(String),
    /// The member is leaving the client Service.
    #[error(
        "the member must first leave the client Service, so that its clients reconnect to other \
         members"
    )]
    Draining { retry_in: Duration },
    /// The named object has changed since it was observed.
    #[error(
        "{0} has changed since the operator read it. The next reconcile will use the new \
        state"
    )]
    Stale(&'static str),
    /// The API server rejected the annotation that makes the kubelet retry a mount.
    #[error("the API server rejected the annotation. The kubelet will still retry later")]
    AnnotationRejected,
}

impl ActionDeferralReason {
    /// Whether the reason ends by itself within seconds.
    pub(crate) fn is_brief(&self) -> bool {
        matches!(self, Self::Draining { .. } | Self::Stale(_) | Self::NotLeading(_))
    }

    /// Whether the reason can last until the user acts.
    pub(crate) fn may_need_user(&self) -> bool {
        !self.is_brief() && !matches!(self, Self::Etcd(_))
    }

    /// A stable label for conditions and metrics.
    #[must_use]
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Etcd(failed) => failed.label(),
            Self::NotLeading(_) => "NotLeading",
            Self::NobodyToAsk(_) => "Unreachable",
            Self::VolumeNotGrown(_) => "VolumeExpansionRefused",
            Self::Unproven { .. } => "LossUnproven",
            Self::NodeClosed(_) => "NodeUnschedulable",
            Self::BudgetSpent(_) => "DisruptionBudgetSpent",
            Self::Draining { .. } => "MemberDraining",
            Self::Stale(_) => "StaleRead",
            Self::AnnotationRejected => "KubernetesRefuses",
        }
    }
}

/// A Kubernetes API request that failed while executing a plan.
#[derive(Debug, thiserror::Error)]
#[error("failed to {verb} {kind} {name}")]
pub struct WriteFailed {
    pub(super) verb: &'static str,
    pub(super) kind: Box<str>,
    pub(super) name: Box<str>,
    pub(super) source: kube::Error,
}

impl WriteFailed {
    /// Converts a permanent rejection by the API server into a wait reason for the cluster's status. A rejection is
    /// permanent if the request is invalid, over quota or forbidden. Returns `None` for any other error.
    #[must_use]
    pub(crate) fn wait_reason_if_permanent(&self) -> Option<Waiting> {
        status_if_permanently_rejected(&self.source).map(|answer| Waiting::KubernetesRefuses {
            what: self.describe_request(),
            why: answer.message.clone(),
        })
    }

    /// Returns `(request description, API server message)`, or `None` for a transient failure: no response, a conflict
    /// (409) or overload (429, 503, 504). An unavailable webhook does not count as transient.
    pub(crate) fn request_and_message_if_not_transient(&self) -> Option<(String, String)> {
        match &self.source {
            kube::Error::Api(answer) if ![409, 429, 503, 504].contains(&answer.code) => {
                Some((self.describe_request(), answer.message.clone()))
            }
            _ => None,
        }
    }

    pub(crate) fn is_for_resource_kind(&self, kind: &str) -> bool {
        &*self.kind == kind
    }

    fn describe_request(&self) -> String {
        format!("{} {} {}", self.verb, self.kind, self.name)
    }
}
