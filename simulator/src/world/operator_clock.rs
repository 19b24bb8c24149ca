//! The clock of the operator and its agents in a simulation.

use jiff::Timestamp;

use crate::clock::Clock;

/// Adapts the simulator's clock to the operator's `Clock` trait.
pub(super) struct SimulatedOperatorClock(pub(super) Clock);

impl operator::Clock for SimulatedOperatorClock {
    fn now(&self) -> Timestamp {
        self.0.now()
    }
}
