//! The ways in which a [`RestartCheck`](super::RestartCheck) fails.

use std::{fmt, io};

use crate::cluster::{ApiRequest, request::format_request_list};

/// A failed restart check. `Debug` prints the message, so that `unwrap` is readable.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub struct RestartError {
    /// The controller's last write before its restart, as (1-based write number, request). `None` if the check failed
    /// without a restart.
    pub restart: Option<(usize, Box<ApiRequest>)>,
    /// The fault, if it was one that only [`every_fault`](super::RestartCheck::every_fault) adds.
    pub other_fault: Option<String>,
    pub failure: RestartFailure,
}

/// What went wrong in one run of a restart check.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RestartFailure {
    /// The cluster ended in a different state with the restart than without it, so the controller is not idempotent.
    #[error(
        "the restart led to a different cluster state (- without the restart, + with the \
         restart)\n{diff}"
    )]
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
    /// The controller, a spawned tokio task or a test step panicked.
    #[error("the controller, a spawned task or a test step {message}")]
    Panicked { message: String },
    /// The test's setup (step 0) or a later step timed out. The limit is ten times `RestartCheck::quiet_period`.
    #[error(
        "{} of the test timed out. Check whether it waits for something that never happens. To \
         allow more time, raise `RestartCheck::quiet_period`. The timeout is ten times that \
         period", describe_test_step(*.step)
    )]
    StepTimedOut { step: usize },
    /// The controller could not finish its work, because it used a resource or feature that the simulated cluster
    /// lacks.
    #[error(
        "the test uses something that the simulated cluster does not support. If it is a custom \
         resource, apply its CRD in the test's setup. Unsupported requests and features:{}",
        format_request_list(.what)
    )]
    NotServed { what: Vec<String> },
    /// The controller exited on its own. It must keep running until the check stops it.
    #[error(
        "the controller exited before the check ended. The function passed to `RestartCheck::new` \
         must run forever. If that function spawns the controller, await the controller instead"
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

pub(super) fn describe_test_step(number: usize) -> String {
    if number == 0 { "the setup".to_owned() } else { format!("step {number}") }
}

impl From<RestartFailure> for RestartError {
    fn from(failure: RestartFailure) -> Self {
        Self { restart: None, other_fault: None, failure }
    }
}

impl fmt::Display for RestartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.other_fault, &self.restart) {
            (Some(fault), _) => writeln!(f, "the check failed with this fault: {fault}")?,
            (None, Some((number, write))) => {
                writeln!(
                    f,
                    "the check failed when the controller was restarted after write {number} \
                     ({write}):"
                )?;
            }
            (None, None) => writeln!(f, "the check failed before any controller restart:")?,
        }
        write!(f, "{}", self.failure)
    }
}

impl fmt::Debug for RestartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
