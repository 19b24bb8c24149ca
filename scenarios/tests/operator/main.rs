//! Integration tests of the operator in a simulated world: user-visible behaviour and failure handling.
//!
//! The tests share one binary to save link time. `stage` and `one_cluster` hold the fixtures.

mod agent_pods;
mod backups;
mod blocked_backups;
mod bootstrap;
mod certificates;
mod client_checks;
mod common_habits;
mod contested_labels;
mod deferred_actions;
mod discarded_state;
#[path = "../effort.rs"]
mod effort;
mod encrypted;
mod expired_certificates;
mod explained;
mod hanging_calls;
mod issuer;
mod kept_volumes;
mod lagging;
mod leader_transfers;
mod leadership;
mod metrics;
mod network_policy;
mod omitted_fields;
#[allow(unreachable_pub)]
mod one_cluster;
mod permissions;
mod plugin;
mod repair;
mod restore_edge_cases;
mod restores;
mod routine_operations;
#[path = "../runs.rs"]
mod runs;
mod safe_defaults;
mod scale_up;
mod slow_api_server;
mod snapshots;
#[allow(unreachable_pub)]
mod stage;
mod stale_annotations;
mod status;
#[path = "../tenants/main.rs"]
mod tenants;
mod typos;
mod unbound_claims;
mod unready_members;
mod users;
mod world;
