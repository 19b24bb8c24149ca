//! The default ClusterRoles and ClusterRoleBindings of Kubernetes 1.34 that concern ordinary clients: the discovery
//! roles, the user-facing roles and `system:auth-delegator`. They are not stored, so clients cannot read them.

use std::sync::LazyLock;

use serde_json::{Value, json};

/// The verbs, API group and resources of a rule. Lists are separated by spaces, and `core` stands for the core group.
type RuleRow = (&'static str, &'static str, &'static str);

const READ: &str = "get list watch";
const WRITE: &str = "create delete deletecollection patch update";
const READ_WRITE: &str = "create delete deletecollection get list patch update watch";
const POD_ACCESS: &str = "pods/attach pods/exec pods/portforward pods/proxy secrets services/proxy";

const VIEW: &[RuleRow] = &[
    (
        READ,
        "core",
        "configmaps endpoints persistentvolumeclaims persistentvolumeclaims/status pods \
         replicationcontrollers replicationcontrollers/scale serviceaccounts services services/status",
    ),
    (
        READ,
        "core",
        "bindings events limitranges namespaces/status pods/log pods/status \
         replicationcontrollers/status resourcequotas resourcequotas/status",
    ),
    (READ, "core", "namespaces"),
    (READ, "discovery.k8s.io", "endpointslices"),
    (
        READ,
        "apps",
        "controllerrevisions daemonsets daemonsets/status deployments deployments/scale \
         deployments/status replicasets replicasets/scale replicasets/status statefulsets \
         statefulsets/scale statefulsets/status",
    ),
    (READ, "autoscaling", "horizontalpodautoscalers horizontalpodautoscalers/status"),
    (READ, "batch", "cronjobs cronjobs/status jobs jobs/status"),
    (
        READ,
        "extensions",
        "daemonsets daemonsets/status deployments deployments/scale deployments/status ingresses \
         ingresses/status networkpolicies replicasets replicasets/scale replicasets/status \
         replicationcontrollers/scale",
    ),
    (READ, "policy", "poddisruptionbudgets poddisruptionbudgets/status"),
    (READ, "networking.k8s.io", "ingresses ingresses/status networkpolicies"),
    (READ, "resource.k8s.io", "resourceclaims resourceclaims/status resourceclaimtemplates"),
];

const EDIT: &[RuleRow] = &[
    (READ, "core", POD_ACCESS),
    ("impersonate", "core", "serviceaccounts"),
    (WRITE, "core", "pods pods/attach pods/exec pods/portforward pods/proxy"),
    ("create", "core", "pods/eviction"),
    (
        WRITE,
        "core",
        "configmaps events persistentvolumeclaims replicationcontrollers \
         replicationcontrollers/scale secrets serviceaccounts services services/proxy",
    ),
    ("create", "core", "serviceaccounts/token"),
    (
        WRITE,
        "apps",
        "daemonsets deployments deployments/rollback deployments/scale replicasets \
         replicasets/scale statefulsets statefulsets/scale",
    ),
    (WRITE, "autoscaling", "horizontalpodautoscalers"),
    (WRITE, "batch", "cronjobs jobs"),
    (
        WRITE,
        "extensions",
        "daemonsets deployments deployments/rollback deployments/scale ingresses networkpolicies \
         replicasets replicasets/scale replicationcontrollers/scale",
    ),
    (WRITE, "policy", "poddisruptionbudgets"),
    (WRITE, "networking.k8s.io", "ingresses networkpolicies"),
    (READ_WRITE, "coordination.k8s.io", "leases"),
    (WRITE, "resource.k8s.io", "resourceclaims resourceclaimtemplates"),
];

const ADMIN: &[RuleRow] = &[
    ("create", "authorization.k8s.io", "localsubjectaccessreviews"),
    (READ_WRITE, "rbac.authorization.k8s.io", "rolebindings roles"),
];

const BASIC_USER: &[RuleRow] = &[
    ("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
    ("create", "authentication.k8s.io", "selfsubjectreviews"),
];

const AUTH_DELEGATOR: &[RuleRow] = &[
    ("create", "authentication.k8s.io", "tokenreviews"),
    ("create", "authorization.k8s.io", "subjectaccessreviews"),
];

const PUBLIC_URLS: &str = "/healthz /livez /readyz /version /version/";
const DISCOVERY_URLS: &str =
    "/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/";
const ISSUER_URLS: &str = "/.well-known/openid-configuration /.well-known/openid-configuration/ \
    /openid/v1/jwks /openid/v1/jwks/";

pub(super) fn default_rbac_objects() -> &'static [Value] {
    static OBJECTS: LazyLock<Vec<Value>> =
        LazyLock::new(|| [system_roles(), user_facing_roles()].concat());
    &OBJECTS
}

/// Returns the roles that are not aggregated, with their bindings.
fn system_roles() -> Vec<Value> {
    let everything = [resource_rules(&[("*", "*", "*")]), url_rules("*", "*")].concat();
    let roles = [
        ("cluster-admin", everything, "system:masters"),
        ("system:auth-delegator", resource_rules(AUTH_DELEGATOR), ""),
        ("system:basic-user", resource_rules(BASIC_USER), "system:authenticated"),
        ("system:discovery", url_rules("get", DISCOVERY_URLS), "system:authenticated"),
        (
            "system:public-info-viewer",
            url_rules("get", PUBLIC_URLS),
            "system:authenticated system:unauthenticated",
        ),
        (
            "system:service-account-issuer-discovery",
            url_rules("get", ISSUER_URLS),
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

/// Returns the aggregated ClusterRoles `view`, `edit` (which includes `view`) and `admin` (which includes `edit`).
fn user_facing_roles() -> Vec<Value> {
    let labels =
        |role: &str| json!({format!("rbac.authorization.k8s.io/aggregate-to-{role}"): "true"});
    let roles =
        [("view", VIEW, Some("edit")), ("edit", EDIT, Some("admin")), ("admin", ADMIN, None)];
    let objects = roles.into_iter().flat_map(|(name, rows, parent)| {
        let aggregated = json!({
            "kind": "ClusterRole", "metadata": {"name": name, "labels": parent.map(labels)},
            "aggregationRule": {"clusterRoleSelectors": [{"matchLabels": labels(name)}]},
        });
        let source = json!({
            "kind": "ClusterRole", "rules": resource_rules(rows),
            "metadata": {"name": format!("system:aggregate-to-{name}"), "labels": labels(name)},
        });
        [aggregated, source]
    });
    objects.collect()
}

fn resource_rules(rows: &[RuleRow]) -> Vec<Value> {
    let rule = |(verbs, group, resources): &RuleRow| {
        let group = if *group == "core" { "" } else { group };
        json!({"verbs": words(verbs), "apiGroups": [group], "resources": words(resources)})
    };
    rows.iter().map(rule).collect()
}

fn url_rules(verb: &str, urls: &str) -> Vec<Value> {
    vec![json!({"verbs": [verb], "nonResourceURLs": words(urls)})]
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}
