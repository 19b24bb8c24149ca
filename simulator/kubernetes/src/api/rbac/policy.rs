//! Finds the role bindings that apply to a user, and the rules that those bindings grant.
//!
//! Invariants: a stored role overrides one of the same name from [`ApiServer::add_hidden_rbac_object`].

use std::fmt;

use serde_json::Value;

use crate::{
    api::{
        ApiServer, Resource,
        resource::{CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES},
        user::User,
    },
    object::Meta,
    selector::selects,
};

/// A RoleBinding or ClusterRoleBinding that applies to a user, with the subject that matched the user.
pub(super) struct MatchedBinding<'a> {
    pub(super) binding: &'a Value,
    subject: &'a Value,
}

impl ApiServer {
    /// Returns the ClusterRoleBindings of `user`, followed by the user's RoleBindings in `namespace`.
    pub(super) fn bindings_for_user<'a>(
        &'a self,
        user: &'a User,
        namespace: &'a str,
    ) -> impl Iterator<Item = MatchedBinding<'a>> {
        let cluster_wide = self.list_roles_or_bindings(&CLUSTER_ROLE_BINDINGS, "");
        let bindings = cluster_wide.chain(self.list_roles_or_bindings(&ROLE_BINDINGS, namespace));
        bindings.filter_map(|binding| {
            let mut subjects = binding["subjects"].as_array()?.iter();
            let subject = subjects.find(|subject| subject_matches_user(user, subject, binding))?;
            Some(MatchedBinding { binding, subject })
        })
    }

    pub(crate) fn user_rules_and_missing_role_errors<'a>(
        &'a self,
        user: &'a User,
        namespace: &'a str,
    ) -> (Vec<&'a Value>, Vec<String>) {
        let (mut rules, mut errors) = (Vec::new(), Vec::new());
        for grant in self.bindings_for_user(user, namespace) {
            match self.rules_of_bound_role(grant.binding) {
                Some(found) => rules.extend(found),
                None => errors.push(grant.missing_role_message()),
            }
        }
        (rules, errors)
    }

    pub(super) fn rules_of_bound_role<'a>(&'a self, binding: &'a Value) -> Option<Vec<&'a Value>> {
        let (r, namespace) = role_ref_resource_and_namespace(binding);
        let name = binding["roleRef"]["name"].as_str()?;
        let stored = self.store.get(&r.id, namespace, name).map(|role| &**role);
        let role =
            stored.or_else(|| self.list_hidden(r, namespace).find(|it| it.name() == name))?;
        Some(role["rules"].as_array().into_iter().flatten().collect())
    }

    /// Returns the distinct rules of the ClusterRoles that the `aggregationRule` of `role` selects.
    pub(crate) fn aggregated_rules<'a>(&'a self, role: &'a Value) -> Vec<&'a Value> {
        let mut candidates: Vec<&Value> = self.list_roles_or_bindings(&CLUSTER_ROLES, "").collect();
        candidates.retain(|it| it.name() != role.name());
        candidates.sort_by_key(|it| it.name());
        let mut rules = Vec::new();
        for selector in role.items("/aggregationRule/clusterRoleSelectors") {
            let selected =
                candidates.iter().filter(|it| selects(selector, &it["metadata"]["labels"]));
            for rule in selected.flat_map(|other| other.items("/rules")) {
                if !rules.contains(&rule) {
                    rules.push(rule);
                }
            }
        }
        rules
    }

    /// Lists the roles or bindings in `namespace`. The few hidden ones come first, because they decide most requests.
    fn list_roles_or_bindings<'a>(
        &'a self,
        resource: &'a Resource,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a Value> {
        let stored = self.store.list(&resource.id, Some(namespace)).map(|object| &**object);
        self.list_hidden(resource, namespace).chain(stored)
    }

    fn list_hidden<'a>(
        &'a self,
        resource: &'a Resource,
        namespace: &'a str,
    ) -> impl Iterator<Item = &'a Value> {
        let hidden = self.rbac.unstored.iter().map(|object| &**object);
        hidden.filter(move |it| it["kind"] == *resource.kind && it.namespace() == namespace)
    }
}

/// Returns where to look up a binding's `roleRef`: `(ROLES, namespace)` or `(CLUSTER_ROLES, "")`.
pub(super) fn role_ref_resource_and_namespace(binding: &Value) -> (&'static Resource, &str) {
    if binding["roleRef"]["kind"] == "Role" {
        (&ROLES, binding.namespace())
    } else {
        (&CLUSTER_ROLES, "")
    }
}

fn subject_matches_user(user: &User, subject: &Value, binding: &Value) -> bool {
    let name = subject["name"].as_str().unwrap_or_default();
    match subject["kind"].as_str() {
        Some("User") => user.name == name,
        Some("Group") => user.is_in_group(name),
        Some("ServiceAccount") => {
            user.service_account() == Some((subject_namespace(subject, binding), name))
        }
        _ => false,
    }
}

/// Returns the namespace of a ServiceAccount subject, which defaults to the namespace of its RoleBinding.
fn subject_namespace<'a>(subject: &'a Value, binding: &'a Value) -> &'a str {
    subject["namespace"].as_str().unwrap_or_else(|| binding.namespace())
}

impl MatchedBinding<'_> {
    pub(super) fn missing_role_message(&self) -> String {
        let (r, _) = role_ref_resource_and_namespace(self.binding);
        format!("{}.{} {} not found", r.singular, r.group, self.binding["roleRef"]["name"])
    }
}

impl fmt::Display for MatchedBinding<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { binding, subject } = *self;
        let qualify = |name: &str, namespace: &str| match namespace {
            "" => name.to_owned(),
            _ => format!("{name}/{namespace}"),
        };
        let is_account = subject["kind"] == "ServiceAccount";
        let namespace = if is_account { subject_namespace(subject, binding) } else { "" };
        write!(
            f,
            "{} {:?} of {} {:?} to {} {:?}",
            binding.text("/kind"),
            qualify(binding.name(), binding.namespace()),
            binding.text("/roleRef/kind"),
            binding.text("/roleRef/name"),
            subject.text("/kind"),
            qualify(subject.text("/name"), namespace),
        )
    }
}
