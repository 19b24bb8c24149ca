//! Submits a restore request, and waits until the operator accepts or rejects it.
//!
//! Invariant: every write to the EtcdCluster has a `resourceVersion` precondition, so the plugin never acts on an
//! outdated status. For example, it cannot withdraw a request that the operator has just started to carry out.

use std::time::Duration;

use futures::{StreamExt, stream::BoxStream};
use kube::{
    Api, ResourceExt,
    runtime::{
        WatchStreamExt,
        watcher::{self, watch_object},
    },
};
use operator::{EtcdCluster, cluster::identity::RESTORE_ANNOTATION, error::error_chain_to_string};
use tokio::time::{Instant, timeout_at};

use super::verdict::{
    RestoreRequestState, is_about_other_request, is_restoring, verdict_on_restore_request,
};
use crate::{
    PluginError, PluginResult, Session, annotate_if_unchanged, backup::is_permanent_watch_error,
};
use ClusterAccessError::{Annotate, TimedOut, Watch};

/// Why a restore request failed. The messages also tell the user whether the restore may still start.
#[derive(Debug, thiserror::Error)]
enum RestoreRequestError {
    #[error(
        "a restore is already running, so your restore request was not submitted. Try again after \
         the running restore ends"
    )]
    AlreadyRunning,
    #[error(
        "your restore request was not submitted, because the etcd cluster ID has changed since \
         this command started. Another restore may have changed the ID. Check the cluster with \
         {status_command}"
    )]
    ClusterReplaced { status_command: String },
    #[error("the EtcdCluster was deleted while this command was running")]
    Deleted,
    #[error(
        "your restore request was not submitted, because the operator has not yet cleared an \
         earlier request from the EtcdCluster's status. Check that the operator is running, and \
         try again"
    )]
    StaleVerdict,
    #[error("your restore request was not submitted. The error was")]
    NotSubmitted(#[source] ClusterAccessError),
    #[error(
        "the operator reported: {0}\nThe restore did not start, and your request was withdrawn. \
         Before you request another restore, check that you still need it and that the target is \
         right"
    )]
    Rejected(String),
    #[error(
        "this plugin failed to withdraw your restore request. To make sure that the restore does \
         not start later, run {withdraw}\nThe error was: {}",
        error_chain_to_string(cause)
    )]
    NotWithdrawn { cause: ClusterAccessError, withdraw: String },
    #[error(
        "your restore request was removed or replaced, so it might not run. To see whether a restore \
         is running, run {status_command}"
    )]
    Superseded { status_command: String },
    #[error(
        "{}\nThe restore request is still in place, and the restore may start later. To withdraw \
         the restore request, run {withdraw}",
        error_chain_to_string(cause)
    )]
    StillInPlace { cause: ClusterAccessError, withdraw: String },
    #[error(
        "{}\nThe API server may have stored the restore request anyway, so the restore may start \
         later. To withdraw the restore request, run {withdraw}",
        error_chain_to_string(cause)
    )]
    MaybeInPlace { cause: ClusterAccessError, withdraw: String },
}

#[derive(Debug, thiserror::Error)]
enum ClusterAccessError {
    #[error("timed out waiting for the operator")]
    TimedOut,
    #[error("failed to watch the EtcdCluster")]
    Watch(#[source] Box<watcher::Error>),
    #[error("failed to annotate the EtcdCluster")]
    Annotate(#[source] Box<kube::Error>),
}

/// Requests a restore by setting the restore annotation to `value`, and waits until the operator accepts the request.
///
/// `cluster` is the EtcdCluster that the user confirmed. Makes no request if it has since been recreated (new UID) or
/// restored (new etcd cluster ID).
pub(crate) async fn request_restore_and_wait(
    session: &Session,
    cluster: &EtcdCluster,
    value: &str,
    timeout: Option<Duration>,
    progress: &mut impl FnMut(&str),
) -> PluginResult<()> {
    let (api, name) = (session.namespaced_api::<EtcdCluster>(), cluster.name_any());
    let context = session.context.as_ref().map(|it| format!(" --context {it}")).unwrap_or_default();
    let namespace = &session.namespace;
    let mut request = RestoreRequest {
        changes: watch_object(api.clone(), &name).default_backoff().boxed(),
        api,
        uid: cluster.uid(),
        cluster_id: cluster.status.clone().and_then(|it| it.cluster_id).unwrap_or_default(),
        value,
        deadline: timeout.and_then(|timeout| Instant::now().checked_add(timeout)),
        withdraw: format!(
            "`kubectl annotate etcdcluster {name} -n {namespace}{context} {RESTORE_ANNOTATION}-`"
        ),
        status_command: session.format_plugin_command("status", &name),
    };
    let failed = |error: RestoreRequestError| PluginError::Refused(error_chain_to_string(&error));
    request.submit().await.map_err(failed)?;
    progress("restore requested; waiting for the operator. Ctrl-C does not withdraw the request");
    request.wait_until_accepted_or_rejected(progress).await.map_err(failed)
}

struct RestoreRequest<'a> {
    api: Api<EtcdCluster>,
    changes: BoxStream<'static, Result<Option<EtcdCluster>, watcher::Error>>,
    uid: Option<String>,
    cluster_id: String,
    value: &'a str,
    deadline: Option<Instant>,
    /// The `kubectl` command that withdraws the restore request. Shown to the user in error messages.
    withdraw: String,
    /// The plugin command that shows the cluster's status. Shown to the user in error messages.
    status_command: String,
}

impl RestoreRequest<'_> {
    /// Requests the restore by writing the restore annotation. First removes any earlier request, and waits for the
    /// operator to clear that request from the status.
    async fn submit(&mut self) -> Result<(), RestoreRequestError> {
        let mut awaits_cleanup = false;
        loop {
            let cluster = match self.next_cluster_state().await {
                Err(TimedOut) if awaits_cleanup => Err(RestoreRequestError::StaleVerdict),
                state => state.map_err(RestoreRequestError::NotSubmitted),
            };
            let cluster = cluster?.ok_or(RestoreRequestError::Deleted)?;
            let status = cluster.status.clone().unwrap_or_default();
            if is_restoring(&status) {
                return Err(RestoreRequestError::AlreadyRunning);
            }
            if status.cluster_id.as_ref() != Some(&self.cluster_id) {
                let status_command = self.status_command.clone();
                return Err(RestoreRequestError::ClusterReplaced { status_command });
            }
            let has_request = cluster.annotations().contains_key(RESTORE_ANNOTATION);
            let verdict = verdict_on_restore_request(&status, &self.cluster_id);
            awaits_cleanup = !has_request && verdict != RestoreRequestState::Absent;
            if has_request {
                let withdrawn = self.try_set_restore_annotation(&cluster, None).await;
                withdrawn.map_err(RestoreRequestError::NotSubmitted)?;
            } else if !awaits_cleanup {
                let written = self.try_set_restore_annotation(&cluster, Some(self.value)).await;
                if written.map_err(|cause| self.explain_failed_annotation_write(cause))? {
                    return Ok(());
                }
            }
        }
    }

    async fn wait_until_accepted_or_rejected(
        &mut self,
        progress: &mut impl FnMut(&str),
    ) -> Result<(), RestoreRequestError> {
        let mut last_message = String::new();
        loop {
            let update = self.next_cluster_state().await;
            let cluster = update.map_err(|cause| self.request_not_withdrawn_error(cause))?;
            let cluster = cluster.ok_or(RestoreRequestError::Deleted)?;
            let status = cluster.status.clone().unwrap_or_default();
            let annotation = cluster.annotations().get(RESTORE_ANNOTATION);
            if annotation.is_some_and(|value| value != self.value) {
                return Err(self.superseded_error());
            }
            if is_about_other_request(&status, self.value, &self.cluster_id) {
                if annotation.is_none() || status.cluster_id.as_ref() != Some(&self.cluster_id) {
                    return Err(self.superseded_error());
                }
                continue;
            }
            match verdict_on_restore_request(&status, &self.cluster_id) {
                RestoreRequestState::Accepted => return Ok(()),
                RestoreRequestState::Rejected(message) => {
                    match self.try_set_restore_annotation(&cluster, None).await {
                        Ok(true) => return Err(RestoreRequestError::Rejected(message.to_owned())),
                        Ok(false) => {}
                        Err(cause) => {
                            progress(&format!("the operator reported: {message}"));
                            let withdraw = self.withdraw.clone();
                            return Err(RestoreRequestError::NotWithdrawn { cause, withdraw });
                        }
                    }
                }
                _ if annotation.is_none() => return Err(self.superseded_error()),
                RestoreRequestState::Pending(message) if message != last_message => {
                    progress(message);
                    message.clone_into(&mut last_message);
                }
                RestoreRequestState::Pending(_) | RestoreRequestState::Absent => {}
            }
        }
    }

    /// Returns the next state of the cluster, or `None` if it was deleted.
    async fn next_cluster_state(&mut self) -> Result<Option<EtcdCluster>, ClusterAccessError> {
        loop {
            let next = self.changes.next();
            let change = match self.deadline {
                Some(at) => timeout_at(at, next).await.map_err(|_| TimedOut)?,
                None => next.await,
            };
            match change.transpose() {
                Ok(state) => return Ok(state.flatten().filter(|it| it.uid() == self.uid)),
                Err(error) if is_permanent_watch_error(&error) => return Err(Watch(error.into())),
                Err(_) => {}
            }
        }
    }

    /// Sets the restore annotation to `value`, or removes it for `None`. Returns `false` without writing if the
    /// `resourceVersion` of `cluster` is outdated.
    async fn try_set_restore_annotation(
        &mut self,
        cluster: &EtcdCluster,
        value: Option<&str>,
    ) -> Result<bool, ClusterAccessError> {
        let written = annotate_if_unchanged(&self.api, cluster, RESTORE_ANNOTATION, value).await;
        written.map_err(|error| Annotate(error.into()))
    }

    /// Converts a failed write of the restore annotation into an error for the user. A 4xx response proves that the
    /// write was not applied. After any other failure, the error warns that the restore request may be in place anyway.
    fn explain_failed_annotation_write(&self, cause: ClusterAccessError) -> RestoreRequestError {
        if let Annotate(error) = &cause
            && matches!(&**error, kube::Error::Api(status) if status.code < 500)
        {
            return RestoreRequestError::NotSubmitted(cause);
        }
        RestoreRequestError::MaybeInPlace { cause, withdraw: self.withdraw.clone() }
    }

    fn superseded_error(&self) -> RestoreRequestError {
        RestoreRequestError::Superseded { status_command: self.status_command.clone() }
    }

    fn request_not_withdrawn_error(&self, cause: ClusterAccessError) -> RestoreRequestError {
        RestoreRequestError::StillInPlace { cause, withdraw: self.withdraw.clone() }
    }
}
