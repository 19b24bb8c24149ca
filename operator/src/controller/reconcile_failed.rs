//! The error type of a cluster reconcile, and its metric labels.

use std::time::Duration;

use crate::{
    execute::WriteFailed, k8s::lease_guard::NotLeading, observe::CachesClosed,
    plan::audit::AuditFinding, validate::InvalidSpec,
};

#[derive(Debug, thiserror::Error)]
pub enum ReconcileFailed {
    #[error(transparent)]
    Write(#[from] WriteFailed),
    /// The spec is invalid. The status reports the reason.
    #[error(transparent)]
    Invalid(#[from] InvalidSpec),
    /// The caches are closed because the operator is shutting down.
    #[error("failed to load the operator's cache")]
    Caches(#[from] CachesClosed),
    /// The plan failed the safety audit, which is a planner bug. The plan is not executed.
    #[error(
        "planner bug: the operator did not apply its plan, because a safety check found that {0}. \
         Please report this bug"
    )]
    Unsound(AuditFinding),
    /// This operator lost the leader election Lease, so another operator may already be managing the cluster.
    #[error(transparent)]
    NotLeading(#[from] NotLeading),
    /// Reading an uncached object from the API server failed.
    #[error("failed to read the cluster's objects")]
    Objects(#[source] kube::Error),
    #[error("failed to reconcile the cluster's certificates")]
    Certificates(#[source] kube::Error),
    #[error("failed to reconcile the cluster's users")]
    User(#[source] kube::Error),
    /// A write failed because another operator or the garbage collector changed the object. Holds the object's name.
    #[error("failed to write {0}: the object or its EtcdCluster was modified concurrently")]
    ChangedMeanwhile(String),
    #[error("failed to write the status")]
    Status(#[source] kube::Error),
    /// The reconcile exceeded its deadline and was cancelled.
    #[error("the reconcile did not finish within {} minutes", .0.as_secs() / 60)]
    TimedOut(Duration),
}

impl ReconcileFailed {
    /// Returns a stable label value for metrics.
    pub(super) fn metric_label(&self) -> String {
        let mut next: Option<&(dyn std::error::Error + 'static)> = Some(self);
        while let Some(error) = next {
            match error.downcast_ref::<kube::Error>() {
                Some(kube::Error::Service(why)) if why.is::<NotLeading>() => {
                    return "NotLeading".to_owned();
                }
                Some(kube::Error::Api(answer)) => return format!("Kubernetes{}", answer.code),
                Some(_) => return "KubernetesUnreachable".to_owned(),
                None => next = error.source(),
            }
        }
        match self {
            Self::NotLeading(_) => "NotLeading".to_owned(),
            Self::Unsound(_) => "Unsound".to_owned(),
            Self::ChangedMeanwhile(_) => "Conflict".to_owned(),
            Self::TimedOut(_) => "TimedOut".to_owned(),
            _ => "Stopping".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_concurrent_change_is_not_counted_as_a_shutdown() {
        assert_eq!(ReconcileFailed::ChangedMeanwhile(String::new()).metric_label(), "Conflict");
        assert_eq!(ReconcileFailed::Caches(CachesClosed).metric_label(), "Stopping");
    }
}
