//! The checks that decide a run's verdict. They do no I/O: the runner observes the cluster and passes in what it saw.
//!
//! | module | checks | in |
//! |---|---|---|
//! | `invariants` | the safety rules for any etcd operator, one per file | every run |
//! | `facts` | whether the conditions are true, and the operator keeps three general rules | runs of this operator on a simulated Kubernetes |
//! | `oracles` | lost writes, rejected specs and recovery, without expected results | unscripted runs |
//!
//! `lineage` and `store` identify a cluster's data and its backups for `facts` and `oracles`.

pub(crate) mod facts;
pub(crate) mod invariants;
pub(crate) mod lineage;
pub(crate) mod oracles;
pub(crate) mod store;

use self::facts::FACT_RULES_WITH_DEADLINE;
pub use self::invariants::available_is_accurate::QUORUM_LOSS_REPORT_TIMEOUT;

/// Whether a correct operator can cause `violation` on an overloaded host.
pub(crate) fn is_missed_deadline(violation: &chaos::Violation) -> bool {
    invariants::has_deadline(violation.invariant)
        || FACT_RULES_WITH_DEADLINE.contains(&violation.invariant)
}
