//! Integration tests of the operator in a simulated world: user-visible behaviour and failure handling.
//!
//! The tests share one binary to save link time. `stage` and `one_cluster` hold the fixtures.

mod backups;
mod blocked_backups;
mod bootstrap;
mod certificates;
mod client_checks;
mod common_habits;
mod contested_labels;
mod deferred_actions;
#[allow(deprecated)]
#[path = "../effort.rs"]
mod effort;
mod encrypted;
mod expired_certificates;
mod explained;
mod hanging_calls;
mod issuer;
mod kept_volumes;
#[allow(deprecated)]
mod lagging;
mod leader_transfers;
#[allow(deprecated)]
mod leadership;
#[allow(deprecated)]
mod metrics;
mod network_policy;
#[allow(deprecated)]
mod one_cluster;
#[allow(deprecated)]
mod permissions;
mod plugin;
#[allow(deprecated)]
mod repair;
mod restore_edge_cases;
mod restores;
mod routine_operations;
#[path = "../runs.rs"]
mod runs;
mod scale_up;
mod slow_api_server;
mod snapshots;
#[allow(deprecated)]
mod stage;
mod stale_annotations;
#[allow(deprecated)]
mod status;
#[path = "../tenants/main.rs"]
mod tenants;
mod typos;
mod unready_members;
mod users;
#[allow(deprecated)]
mod world;
