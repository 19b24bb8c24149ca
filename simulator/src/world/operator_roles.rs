//! Restricts the operator to the RBAC roles in its manifest.
//!
//! Invariants: as long as no request is denied, a run has the same event log with and without RBAC. To achieve this,
//! the roles are passed directly to the API server instead of being created as objects. The operator's requests are
//! also unchanged: the API server recognizes them by their user agent.

use serde_json::Value;

use super::{World, operator::OPERATOR_USER_AGENT};
use crate::kubernetes::object::Meta;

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
                api.add_hidden_rbac_object(object);
            }
        });
        Ok(())
    }
}
