//! The faults that the search injects, one in each trial.

use std::fmt;

use crate::cluster::ApiRequest;

/// A write of the controller, named so that another run can recognise it. The total number of writes varies.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId {
    pub(super) step: usize,
    /// Without a name, this stands for the objects of its resource in all namespaces.
    pub(super) request: ApiRequest,
    /// The position among the step's writes that `request` covers, from 1.
    pub(super) occurrence: usize,
}

impl WriteId {
    pub(super) fn covers(&self, call: &ApiRequest) -> bool {
        let own = &self.request;
        match own.name {
            Some(_) => own == call,
            None => {
                (own.verb, &own.group, &own.resource) == (call.verb, &call.group, &call.resource)
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WriteFault {
    CrashAfter,
    CrashBefore,
    LostReply,
    ServerError,
    /// Another client has changed the object just before. For a create, an earlier copy of the request has succeeded.
    Conflict,
    /// The watches of the written resource lag from this write on.
    LaggingWatch,
}

/// A moment in a step.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StepMoment {
    Edit,
    FirstWrite,
    Write(WriteId),
}

/// One fault. It displays as a sentence that identifies it in a plan.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlannedFault {
    AtWrite(WriteId, WriteFault),
    /// The events of a resource arrive late at the start of a step.
    LaggingWatch {
        step: usize,
        resource: String,
    },
    /// Those events never arrive, and the controller has to list the resource again.
    ExpiredWatch {
        step: usize,
        resource: String,
    },
    /// The controller has restarted and settled before the step.
    Restart {
        step: usize,
    },
    /// The step happens while the controller is down.
    Downtime {
        step: usize,
    },
    /// The controller sees only the result of this step and the next one.
    MissedStep {
        step: usize,
    },
    /// After `step`, the controller restarts, and first sees the cluster as it was at an earlier moment.
    StaleRestart {
        step: usize,
        cached_step: usize,
        cached_before: StepMoment,
        /// The only resource whose watch cache lags, or `None` if the whole API server does.
        resource: Option<String>,
    },
}

impl PlannedFault {
    /// Returns the first step that the fault concerns.
    #[must_use]
    pub fn first_step(&self) -> usize {
        match self {
            Self::AtWrite(write, _) => write.step,
            Self::StaleRestart { cached_step, .. } => *cached_step,
            Self::LaggingWatch { step, .. }
            | Self::ExpiredWatch { step, .. }
            | Self::Restart { step }
            | Self::Downtime { step }
            | Self::MissedStep { step } => *step,
        }
    }

    /// Returns the step after which the fault's effect is compared with the reference.
    #[must_use]
    pub fn last_step(&self) -> usize {
        match self {
            Self::MissedStep { step } => step + 1,
            Self::StaleRestart { step, .. } => *step,
            _ => self.first_step(),
        }
    }

    /// Returns the step whose decision a stale cache makes the controller repeat.
    #[must_use]
    pub fn cached_step(&self) -> Option<usize> {
        match self {
            Self::StaleRestart { cached_step, cached_before: StepMoment::Edit, .. } => {
                Some(cached_step - 1)
            }
            Self::StaleRestart { cached_step, .. } => Some(*cached_step),
            _ => None,
        }
    }

    /// Whether even a correct controller takes another path to the same goal than in the reference.
    pub(super) fn changes_history(&self) -> bool {
        matches!(self, Self::MissedStep { .. } | Self::StaleRestart { .. })
    }

    /// Whether the controller gets an error, and goes on running.
    pub(super) fn is_error(&self) -> bool {
        use WriteFault::{Conflict, LostReply, ServerError};
        matches!(
            self,
            Self::AtWrite(_, LostReply | ServerError | Conflict) | Self::ExpiredWatch { .. }
        )
    }

    pub(crate) fn is_crash_after_write(&self) -> bool {
        matches!(self, Self::AtWrite(_, WriteFault::CrashAfter))
    }
}

impl fmt::Display for WriteId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} #{}", self.request, self.occurrence)
    }
}

impl fmt::Display for PlannedFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "step {}: ", self.last_step())?;
        match self {
            Self::AtWrite(write, fault) => {
                let what = match fault {
                    WriteFault::CrashAfter => "crash after",
                    WriteFault::CrashBefore => "crash before",
                    WriteFault::LostReply => "lost reply to",
                    WriteFault::ServerError => "500 for",
                    WriteFault::Conflict => "409 for",
                    WriteFault::LaggingWatch => "lagging watch after",
                };
                write!(f, "{what} {write}")
            }
            Self::LaggingWatch { resource, .. } => write!(f, "lagging watch of {resource}"),
            Self::ExpiredWatch { resource, .. } => write!(f, "expired watch of {resource}"),
            Self::Restart { .. } => write!(f, "restart before the step"),
            Self::Downtime { .. } => write!(f, "edit while the controller is down"),
            Self::MissedStep { step } => write!(f, "the controller never sees step {step}"),
            Self::StaleRestart { cached_step, cached_before, resource, .. } => {
                let of = resource.as_ref().map(|it| format!(" of {it}")).unwrap_or_default();
                let moment = match cached_before {
                    StepMoment::Edit => "the edit".to_owned(),
                    StepMoment::FirstWrite => "the first write".to_owned(),
                    StepMoment::Write(write) => write.to_string(),
                };
                write!(
                    f,
                    "restart onto a stale cache{of}, from before {moment} in step {cached_step}"
                )
            }
        }
    }
}
