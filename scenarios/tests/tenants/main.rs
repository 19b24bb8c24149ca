//! Tests one operator that serves many teams: isolation, limits, fairness and sharding, in a simulated world.

mod findings;
mod fleet;
mod settings;
mod shards;
