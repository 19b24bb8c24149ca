//! A subset of the default ClusterRoles and ClusterRoleBindings of Kubernetes 1.34.
//!
//! Includes the discovery roles, the user-facing roles such as `view`, and `system:auth-delegator`. The authorizer
//! enforces them, but clients cannot read them through the API.

use std::sync::LazyLock;

use serde_json::{Value, json};

/// An RBAC rule as `(verbs, API group, resources)`, for example `("get list", "core", "pods services")`.
type RbacRuleTuple = (&'static str, &'static str, &'static str);

const READ_VERBS: &str = "get list watch";
const WRITE_VERBS: &str = "create delete deletecollection patch update";
const READ_WRITE_VERBS: &str = "create delete deletecollection get list patch update watch";
const RESOURCES_HIDDEN_FROM_VIEW_ROLE: &str =
    "pods/attach pods/exec pods/portforward pods/proxy secrets services/proxy";

const VIEW_RULES: &[RbacRuleTuple] = &[
    (
        READ_VERBS,
        "core",
        "configmaps endpoints persistentvolumeclaims persistentvolumeclaims/status pods \
         replicationcontrollers replicationcontrollers/scale serviceaccounts services services/status",
    ),
    (
        READ_VERBS,
        "core",
        "bindings events limitranges namespaces/status pods/log pods/status \
         replicationcontrollers/status resourcequotas resourcequotas/status",
    ),
    (READ_VERBS, "core", "namespaces"),
    (READ_VERBS, "discovery.k8s.io", "endpointslices"),
    (
        READ_VERBS,
        "apps",
        "controllerrevisions daemonsets daemonsets/status deployments deployments/scale \
         deployments/status replicasets replicasets/scale replicasets/status statefulsets \
         statefulsets/scale statefulsets/status",
    ),
    (READ_VERBS, "autoscaling", "horizontalpodautoscalers horizontalpodautoscalers/status"),
    (READ_VERBS, "batch", "cronjobs cronjobs/status jobs jobs/status"),
    (
        READ_VERBS,
        "extensions",
        "daemonsets daemonsets/status deployments deployments/scale deployments/status ingresses \
         ingresses/status networkpolicies replicasets replicasets/scale replicasets/status \
         replicationcontrollers/scale",
    ),
    (READ_VERBS, "policy", "poddisruptionbudgets poddisruptionbudgets/status"),
    (READ_VERBS, "networking.k8s.io", "ingresses ingresses/status networkpolicies"),
    (READ_VERBS, "resource.k8s.io", "resourceclaims resourceclaims/status resourceclaimtemplates"),
];

const EDIT_RULES: &[RbacRuleTuple] = &[
    (READ_VERBS, "core", RESOURCES_HIDDEN_FROM_VIEW_ROLE),
    ("impersonate", "core", "serviceaccounts"),
    (WRITE_VERBS, "core", "pods pods/attach pods/exec pods/portforward pods/proxy"),
    ("create", "core", "pods/eviction"),
    (
        WRITE_VERBS,
        "core",
        "configmaps events persistentvolumeclaims replicationcontrollers \
         replicationcontrollers/scale secrets serviceaccounts services services/proxy",
    ),
    ("create", "core", "serviceaccounts/token"),
    (
        WRITE_VERBS,
        "apps",
        "daemonsets deployments deployments/rollback deployments/scale replicasets \
         replicasets/scale statefulsets statefulsets/scale",
    ),
    (WRITE_VERBS, "autoscaling", "horizontalpodautoscalers"),
    (WRITE_VERBS, "batch", "cronjobs jobs"),
    (
        WRITE_VERBS,
        "extensions",
        "daemonsets deployments deployments/rollback deployments/scale ingresses networkpolicies \
         replicasets replicasets/scale replicationcontrollers/scale",
    ),
    (WRITE_VERBS, "policy", "poddisruptionbudgets"),
    (WRITE_VERBS, "networking.k8s.io", "ingresses networkpolicies"),
    (READ_WRITE_VERBS, "coordination.k8s.io", "leases"),
    (WRITE_VERBS, "resource.k8s.io", "resourceclaims resourceclaimtemplates"),
];

const ADMIN_RULES: &[RbacRuleTuple] = &[
    ("create", "authorization.k8s.io", "localsubjectaccessreviews"),
    (READ_WRITE_VERBS, "rbac.authorization.k8s.io", "rolebindings roles"),
];

const BASIC_USER_RULES: &[RbacRuleTuple] = &[
    ("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
    ("create", "authentication.k8s.io", "selfsubjectreviews"),
];

const AUTH_DELEGATOR_RULES: &[RbacRuleTuple] = &[
    ("create", "authentication.k8s.io", "tokenreviews"),
    ("create", "authorization.k8s.io", "subjectaccessreviews"),
];

const PUBLIC_URLS: &str = "/healthz /livez /readyz /version /version/";
const DISCOVERY_URLS: &str =
    "/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/";
const OIDC_DISCOVERY_URLS: &str = "/.well-known/openid-configuration /.well-known/openid-configuration/ \
    /openid/v1/jwks /openid/v1/jwks/";

pub(super) fn default_rbac_objects() -> &'static [Value] {
    static ROLES_AND_BINDINGS: LazyLock<Vec<Value>> =
        LazyLock::new(|| [system_roles(), user_facing_roles()].concat());
    &ROLES_AND_BINDINGS
}

/// Returns the ClusterRole `cluster-admin` and system roles such as `system:discovery`, each with its binding.
fn system_roles() -> Vec<Value> {
    let everything = [policy_rules(&[("*", "*", "*")]), non_resource_url_rules("*", "*")].concat();
    let get = |urls: &str| non_resource_url_rules("get", urls);
    let everyone = "system:authenticated system:unauthenticated";
    let roles = [
        ("cluster-admin", everything, "system:masters"),
        ("system:auth-delegator", policy_rules(AUTH_DELEGATOR_RULES), ""),
        ("system:basic-user", policy_rules(BASIC_USER_RULES), "system:authenticated"),
        ("system:discovery", get(DISCOVERY_URLS), "system:authenticated"),
        ("system:public-info-viewer", get(PUBLIC_URLS), everyone),
        (
            "system:service-account-issuer-discovery",
            get(OIDC_DISCOVERY_URLS),
            "system:serviceaccounts",
        ),
    ];
    let objects = roles.into_iter().flat_map(|(name, rules, groups)| {
        let subject = |group: &str| json!({"kind": "Group", "name": group});
        let subjects: Vec<Value> = groups.split_whitespace().map(subject).collect();
        let binding = json!({
            "kind": "ClusterRoleBinding", "metadata": {"name": name},
            "roleRef": {"kind": "ClusterRole", "name": name}, "subjects": subjects,
        });
        [json!({"kind": "ClusterRole", "metadata": {"name": name}, "rules": rules}), binding]
    });
    objects.collect()
}

/// Returns the default ClusterRoles `view`, `edit` and `admin`, and the roles that supply their rules.
///
/// All three are aggregated: for example, `view` includes every ClusterRole labelled `aggregate-to-view`. In the same
/// way, `edit` includes `view`, and `admin` includes `edit`.
fn user_facing_roles() -> Vec<Value> {
    let labels =
        |role: &str| json!({format!("rbac.authorization.k8s.io/aggregate-to-{role}"): "true"});
    let roles = [
        ("view", VIEW_RULES, Some("edit")),
        ("edit", EDIT_RULES, Some("admin")),
        ("admin", ADMIN_RULES, None),
    ];
    let objects = roles.into_iter().flat_map(|(name, rows, parent)| {
        let aggregated = json!({
            "kind": "ClusterRole", "metadata": {"name": name, "labels": parent.map(labels)},
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": labels(name)}]},
        });
        let source = json!({
            "kind": "ClusterRole", "rules": policy_rules(rows),
            "metadata": {"name": format!("system:aggregate-to-{name}"), "labels": labels(name)},
        });
        [aggregated, source]
    });
    objects.collect()
}

fn policy_rules(rows: &[RbacRuleTuple]) -> Vec<Value> {
    let rule = |(verbs, group, resources): &RbacRuleTuple| {
        let group = if *group == "core" { "" } else { group };
        json!({"verbs": split_words(verbs), "apiGroups": [group], "resources": split_words(resources)})
    };
    rows.iter().map(rule).collect()
}

fn non_resource_url_rules(verb: &str, urls: &str) -> Vec<Value> {
    vec![json!({"verbs": [verb], "nonResourceURLs": split_words(urls)})]
}

fn split_words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}
