//! Runs the operator under the RBAC roles of its manifest.
//!
//! Invariants: a run in which the roles allow every request has the same trace as a run without roles. The roles are
//! therefore not stored, and the API server identifies the operator by its user agent.

use serde_json::Value;

use super::{World, operator::OPERATOR_USER_AGENT};
use crate::kubernetes::object::Meta;

/// The manifest has no ServiceAccount for the operator to run as.
#[derive(Debug, thiserror::Error)]
#[error(
    "the operator's manifest has no ServiceAccount. Add one for the operator to run as"
)]
pub struct MissingServiceAccount;

impl World {
    /// Runs the operators as the ServiceAccount in `manifest`, with only the permissions that `manifest` grants. The
    /// manifest's Roles and RoleBindings apply in `lease_namespace`, as if the operator were installed there.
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
            api.authenticate_user_agent(OPERATOR_USER_AGENT, &username);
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
