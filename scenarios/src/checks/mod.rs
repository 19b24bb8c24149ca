//! The checks that decide a run's verdict. They do no I/O: the runner observes the cluster and passes in what it saw.
//!
//! | module | checks | in |
//! |---|---|---|
//! | `invariants` | the safety rules for any etcd operator, one per file | every run |
//! | `facts` | whether the conditions are true, and the operator keeps three general rules | runs of this operator on a simulated Kubernetes |
//! | `oracles` | lost writes, rejected specs and recovery, without expected results | unscripted runs |
//! | `own_invariants` | the scenario's CEL invariants | runs that have some |
//! | `histories` | linearizability and watch delivery | runs with traffic |
//! | `expectations` | conditions and stability | `expect` lines |
//! | `applied_spec` | whether edits of the spec are in effect | `expect` lines, and the end of a scripted run |
//! | `retained_volumes` | which volumes may outlive the cluster | `expect` lines |
//!
//! `safety` holds the checks of each observation, which `disruptions` and `split_brain` complete first.
//! `lineage` and `store` identify a cluster's data and its backups for `facts` and `oracles`, and `room` has the
//! nodes' capacity.

pub(crate) mod applied_spec;
mod disruptions;
pub(crate) mod expectations;
pub(crate) mod facts;
pub(crate) mod histories;
pub(crate) mod invariants;
mod lineage;
pub(crate) mod oracles;
mod own_invariants;
mod retained_volumes;
pub(crate) mod room;
pub(crate) mod safety;
mod split_brain;
mod store;

use self::facts::FACT_RULES_WITH_DEADLINE;
pub use self::invariants::available_is_accurate::QUORUM_LOSS_REPORT_TIMEOUT;

/// Whether a correct operator can cause `violation` on an overloaded host.
pub(crate) fn is_missed_deadline(violation: &chaos::Violation) -> bool {
    invariants::has_deadline(violation.invariant)
        || FACT_RULES_WITH_DEADLINE.contains(&violation.invariant)
}
