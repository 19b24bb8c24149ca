//! The ways in which a [`RestartCheck`](super::RestartCheck) fails.

use std::{fmt, io};

use super::state::step_name;
use crate::cluster::{ApiRequest, request::format_request_list};

/// A failed restart check. `Debug` prints the message, so that `unwrap` is readable.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub struct RestartError {
    /// The write after which the controller was restarted, as (number from 1, request). `None` if there was no restart.
    pub restart: Option<(usize, Box<ApiRequest>)>,
    pub failure: RestartFailure,
}

/// What went wrong in one run of a restart check.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RestartFailure {
    /// The restart changed the settled state: the controller is not idempotent.
    #[error("the cluster settled in a different state (- without the restart, + with it):\n{diff}")]
    Diverged { diff: String },
    /// Two runs without a restart ended in different states, so the effect of a restart cannot be measured.
    #[error(
        "two identical runs of the controller ended in different cluster states. If a field below \
         is meant to be random, exclude it with `RestartCheck::ignore`. The differences \
         are:\n{diff}"
    )]
    NotRepeatable { diff: String },
    /// The controller made no write, so there was no point at which to restart it.
    #[error(
        "the controller changed no object, so no restart could be tested. Check that the \
         controller uses the client passed to it, and that the setup creates an object to reconcile"
    )]
    NeverWrote,
    /// The controller kept changing objects, or kept sending a write that fails.
    #[error(
        "the controller never stopped writing. Its last writes were:{}",
        format_request_list(.last_writes)
    )]
    NeverSettled { last_writes: Vec<String> },
    /// The controller, a task or a step panicked.
    #[error("the controller, a spawned task or a test step {message}")]
    Panicked { message: String },
    /// The test's setup (step 0) or a later step timed out. The limit is ten times `RestartCheck::quiet_period`.
    #[error("{} of the test timed out. The time limit is ten times `RestartCheck::quiet_period`", step_name(*.step))]
    StepTimedOut { step: usize },
    /// The controller used a resource or a feature that the cluster lacks, so its work is incomplete.
    #[error(
        "the simulated cluster does not support the requests or features below. If one of them uses \
         a custom resource, apply the CRD in the test's setup. Not supported:{}", format_request_list(.what)
    )]
    NotServed { what: Vec<String> },
    /// The controller's future completed.
    #[error(
        "the controller's future completed, but `RestartCheck` needs a controller that runs until it is dropped"
    )]
    Returned,
    /// The controller's ServiceAccount lacks a permission.
    #[error(
        "RBAC denied some requests. Allow these requests in the controller's role:{}",
        format_request_list(.requests)
    )]
    Denied { requests: Vec<String> },
    /// The operating system refused to create the check's thread or runtime.
    #[error("cannot create the thread or tokio runtime for `RestartCheck`: {0}")]
    Runtime(#[source] io::Error),
}

impl From<RestartFailure> for RestartError {
    fn from(failure: RestartFailure) -> Self {
        Self { restart: None, failure }
    }
}

impl fmt::Display for RestartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.restart {
            Some((number, write)) => {
                write!(f, "the check failed when the controller was restarted after write {number} \
                     ({write}): ")?;
            }
            None => write!(f, "the check failed before any controller restart: ")?,
        }
        write!(f, "{}", self.failure)
    }
}

impl fmt::Debug for RestartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
