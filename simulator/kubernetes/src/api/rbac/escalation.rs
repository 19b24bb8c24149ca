//! Prevents privilege escalation: a user may write a role or a binding only if the user already holds its
//! permissions, or has the verb `escalate` (for a role) or `bind` (for a binding).

use serde_json::{Value, json};

use super::{
    RequestAttributes,
    policy::role_ref_resource_and_namespace,
    rules::{format_as_go_string_slice, missing_permissions},
};
use crate::{
    api::{
        ApiError, ApiResult, ApiServer, Resource, metadata::metadata_mut, resource::ROLES,
        user::User, write_options::WriteContext,
    },
    object::Meta,
};

impl ApiServer {
    /// Rejects a write of a role or binding that escalates the user's privileges. `live` is `None` for a create.
    pub(crate) fn check_no_escalation(
        &mut self,
        writer: &WriteContext,
        resource: &Resource,
        object: &Value,
        live: Option<&Value>,
    ) -> ApiResult {
        let Some(user) = writer.user.filter(|user| !user.is_privileged()) else { return Ok(()) };
        if resource.group != ROLES.group
            || live.is_some_and(|live| only_owners_or_finalizers_changed(object, live))
        {
            return Ok(());
        }
        let has_permission = |verb: &str, role: &Resource, name: &str| {
            let request = RequestAttributes::for_object(verb, role, object.namespace(), name);
            self.decide_access(user, &request).allowed
        };
        let why = if matches!(&*resource.kind, "Role" | "ClusterRole") {
            // The URL of a `POST` has no name for `resourceNames` to match.
            let name = if live.is_some() || writer.patches { object.name() } else { "" };
            if has_permission("escalate", resource, name) {
                return Ok(());
            }
            self.describe_role_escalation(user, object, live)
        } else {
            let (role, _) = role_ref_resource_and_namespace(object);
            let name = object.text("/roleRef/name");
            if has_permission("bind", role, name) {
                return Ok(());
            }
            // A real server names the binding's resource here, not the role's.
            let rules =
                self.rules_of_bound_role(object).ok_or_else(|| ApiError::not_found(resource, name));
            self.describe_privilege_escalation(user, object.namespace(), &rules?)
        };
        why.map_or(Ok(()), |why| {
            Err(self.record_denial(ApiError::forbidden(resource, object.name(), why)))
        })
    }

    fn describe_role_escalation(
        &self,
        user: &User,
        role: &Value,
        live: Option<&Value>,
    ) -> Option<String> {
        let rules: Vec<&Value> = role.items("/rules").iter().collect();
        self.describe_privilege_escalation(user, role.namespace(), &rules).or_else(|| {
            // An aggregation rule can collect any permission.
            let aggregates =
                |it: &Value| !it.items("/aggregationRule/clusterRoleSelectors").is_empty();
            if !aggregates(role) && !live.is_some_and(aggregates) {
                return None;
            }
            let resources = json!({"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]});
            let urls = json!({"verbs": ["*"], "nonResourceURLs": ["*"]});
            self.describe_privilege_escalation(user, "", &[&resources, &urls])?;
            Some("must have cluster-admin privileges to use the aggregationRule".to_owned())
        })
    }

    fn describe_privilege_escalation(
        &self,
        user: &User,
        namespace: &str,
        rules: &[&Value],
    ) -> Option<String> {
        let (held, errors) = self.user_rules_and_missing_role_errors(user, namespace);
        let missing = Vec::from_iter(missing_permissions(&held, rules));
        if missing.is_empty() {
            return None;
        }
        let errors = match errors.as_slice() {
            [] => String::new(),
            errors => format!("; resolution errors: [{}]", errors.join(" ")),
        };
        Some(format!(
            "user {:?} (groups={}) is attempting to grant RBAC permissions not currently held:\n{}{errors}",
            user.name,
            format_as_go_string_slice(&user.groups),
            missing.join("\n"),
        ))
    }
}

/// Whether an update changes nothing except `ownerReferences`, `finalizers` and `managedFields`.
fn only_owners_or_finalizers_changed(object: &Value, live: &Value) -> bool {
    let content = |object: &Value| {
        let mut content = object.clone();
        for field in ["ownerReferences", "finalizers", "managedFields"] {
            metadata_mut(&mut content).remove(field);
        }
        content
    };
    content(object) == content(live)
}
