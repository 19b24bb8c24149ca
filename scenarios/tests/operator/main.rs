//! The operator in a whole simulated world: what its users see, and what it does when things break.
//!
//! One program, so that it is linked once. `stage` and `one_cluster` are the worlds that the tests begin with.

mod backups;
mod backups_held_up;
mod bootstrap;
mod certificates;
mod encrypted;
mod expired;
mod explained;
mod hanging;
mod issuer;
mod kept_volumes;
mod lagging;
mod leadership;
mod metrics;
mod network_policy;
mod one_cluster;
mod ordinary_days;
mod permissions;
mod plugin;
mod repair;
mod restores;
mod slow_api_server;
mod snapshots;
mod stage;
mod status;
mod typos;
mod users;
mod way_back;
mod world;
