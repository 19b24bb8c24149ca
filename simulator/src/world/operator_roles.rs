//! Runs the operator under the RBAC roles of its manifest.
//!
//! Invariants: enforcing the roles does not change a run's trace unless a request is denied. Creating RBAC objects
//! would change the trace, so the roles are kept outside the API server's storage. For the same reason, the API server
//! identifies the operator by its user agent.

use serde_json::Value;

use super::{World, operator::OPERATOR_USER_AGENT};
use crate::kubernetes::object::Meta;

/// The manifest has no ServiceAccount for the operator to run as.
#[derive(Debug, thiserror::Error)]
#[error("the operator's manifest has no ServiceAccount. Add one for the operator to run as")]
pub struct MissingServiceAccount;

impl World {
    /// Restricts every operator replica to the RBAC permissions of the ServiceAccount in `manifest`.
    ///
    /// `lease_namespace` is the namespace of the leader election Lease. The manifest's Roles and RoleBindings are moved
    /// to that namespace, as if the operator were installed there.
    ///
    /// # Errors
    /// If `manifest` has no ServiceAccount.
    pub fn enforce_operator_roles(
        &self,
        manifest: &[Value],
        lease_namespace: &str,
    ) -> Result<(), MissingServiceAccount> {
        let account = manifest.iter().find(|object| object["kind"] == "ServiceAccount");
        let account = account.ok_or(MissingServiceAccount)?;
        let username = format!("system:serviceaccount:{}:{}", account.namespace(), account.name());
        let is_rbac = |it: &&Value| it["apiVersion"] == "rbac.authorization.k8s.io/v1";
        self.with_api_server_state(|api| {
            api.map_user_agent_to_user(OPERATOR_USER_AGENT, &username);
            for mut object in manifest.iter().filter(is_rbac).cloned() {
                if !object.namespace().is_empty() {
                    object["metadata"]["namespace"] = lease_namespace.into();
                }
                api.add_unstored_rbac_object(object);
            }
        });
        Ok(())
    }
}
