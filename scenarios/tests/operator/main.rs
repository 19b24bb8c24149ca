//! Integration tests of the operator in a simulated world: user-visible behaviour and failure handling.
//!
//! The tests share one binary to save link time. `stage` and `one_cluster` hold the fixtures.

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
