//! Selects the target and the timing of a fault. The faults themselves are defined in [`crate::faults`].
//!
//! | module | purpose |
//! |---|---|
//! | [`victim`] | the members that a fault hits |
//! | [`trigger`] | the time at which it fires |
//! | [`call`] | the operator call at which it fires |
//! | [`circumstance`] | the cluster's state when it fired |

pub mod call;
pub mod circumstance;
mod damage;
pub mod trigger;
pub mod victim;

pub use self::{
    call::{NthOperatorCall, OperatorCall, OperatorKillTiming},
    circumstance::{ClusterStateAtFault, describe_coverage_key},
    damage::FaultDamageKind,
    trigger::{AwaitedClusterState, FaultTrigger},
    victim::{FaultTarget, FaultVictim, TargetRole},
};

fn name_of_variant<T: PartialEq>(all: &[(&'static str, T)], value: &T) -> &'static str {
    all.iter().find(|(_, it)| it == value).map_or("", |(text, _)| text)
}
