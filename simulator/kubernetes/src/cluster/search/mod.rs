//! The fault search that [`RestartCheck`](crate::RestartCheck) and `simulator check` share. Tests need only those.
//!
//! A [`Trial`] takes a controller through the steps of a [`Subject`], with at most one fault. Trials without a fault
//! form the [`Reference`], from which [`plan_faults`] derives the faults, and with which the other trials are compared.

mod difference;
mod fault;
mod invariant;
mod journal;
mod normalize;
mod observer;
mod plan;
mod process;
mod record;
mod reference;
mod snapshot;
mod trial;

pub(super) use self::process::{ControllerProcess, Delivery};
pub use self::{
    difference::{Check, Difference, MinorDifference, excerpt, format_differences},
    fault::PlannedFault,
    invariant::Invariant,
    normalize::kind_of,
    plan::{FaultInPlan, plan_faults},
    record::{RunFailure, RunRecord, StepError, StepRecord},
    reference::Reference,
    snapshot::COMMAND_KIND,
    trial::{ControllerExit, Focus, Rules, Subject, Trial},
};
