//! Enforces the RBAC roles in `kind-config/operator` on the simulated API server, and reports denied requests.

use std::sync::LazyLock;

use chaos::world::WorldSetupError;
use serde_json::Value;
use simulator::{determinism::run_with_fixed_entropy, world::World};

use super::world_setup_error;

/// The namespace of the leader election Lease. The Lease is kept out of the scenario's namespace, so that the check for
/// leftover objects does not report it.
pub(super) const LEASE_NAMESPACE: &str = "kube-system";

pub(super) fn enforce_operator_rbac(world: &World) -> Result<(), WorldSetupError> {
    static OPERATOR_MANIFEST_OBJECTS: LazyLock<Result<Vec<Value>, String>> = LazyLock::new(|| {
        let text = include_str!("../../../kind-config/operator/operator.yaml");
        run_with_fixed_entropy(|| serde_saphyr::from_multiple(text).map_err(|why| why.to_string()))
    });
    let manifest = OPERATOR_MANIFEST_OBJECTS
        .as_ref()
        .map_err(|why| world_setup_error("parse the operator's RBAC roles", why))?;
    let enforced = world.enforce_operator_roles(manifest, LEASE_NAMESPACE);
    enforced.map_err(|why| world_setup_error("install the operator's RBAC roles", why))
}

/// Returns a failure message if RBAC has denied one of the operator's requests. A missing permission must fail the run,
/// even if the operator tolerates the error.
pub(super) fn describe_rbac_denial(world: &World) -> Option<String> {
    let denial = world.with_api_server_state(|api| api.rbac_denials().first().cloned())?;
    Some(format!(
        "the operator lacks an RBAC permission. Add it to the roles in kind-config/operator. The \
         API server said: {denial}"
    ))
}
