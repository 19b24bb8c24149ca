//! Tests the Helm chart: by default it renders the kustomize base, and each value takes effect.
//!
//! Needs `helm` on the PATH, or a comma-separated list of binaries in `HELM_BINS`.

use std::{
    collections::BTreeMap,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

const NAMESPACE: &str = "etcd-operator-system";

fn config_dir() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../kind-config")
}

fn read_config_file(path: &str) -> String {
    fs::read_to_string(config_dir().join(path)).expect("it is there")
}

fn helm_binaries() -> Vec<String> {
    let named = env::var("HELM_BINS").unwrap_or_else(|_| "helm".to_owned());
    let runs = |helm: &str| Command::new(helm).arg("version").output().is_ok();
    let found: Vec<String> = named.split(',').filter(|it| runs(it)).map(str::to_owned).collect();
    if found.is_empty() {
        crate::skipped::report_skipped("helm is not installed");
    }
    found
}

/// Renders the chart and returns its objects by `kind/name`, or Helm's error output.
fn render_chart(helm: &str, values: &Value) -> Result<BTreeMap<String, Value>, String> {
    let scratch = tempfile::tempdir().expect("a folder");
    let file = scratch.path().join("values.json");
    fs::write(&file, values.to_string()).expect("to write");
    let mut command = Command::new(helm);
    command.args(["template", "etcd-operator", "-n", NAMESPACE]);
    command.arg(config_dir().join("chart")).arg("-f").arg(file);
    let output = command.output().expect("it starts");
    if !output.status.success() {
        return Err(String::from_utf8_lossy(&output.stderr).into_owned());
    }
    Ok(parse_objects(&String::from_utf8_lossy(&output.stdout)))
}

fn parse_objects(text: &str) -> BTreeMap<String, Value> {
    let documents = format!("\n{text}");
    let documents = documents.split("\n---\n").filter(|it| it.contains("\nkind: "));
    let objects = documents.map(|document| {
        let object: Value = serde_saphyr::from_str(document).expect("YAML");
        let name = &object["metadata"]["name"];
        let kind = object["kind"].as_str().expect("a kind");
        (format!("{kind}/{}", name.as_str().expect("a name")), object)
    });
    objects.collect()
}

/// Removes null and empty fields, which are equivalent to omitted ones.
fn without_empty_fields(value: &Value) -> Value {
    let empty = [Value::Null, json!(""), json!([]), json!({})];
    let is_said = |it: &Value| !empty.contains(it);
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, it)| (name.clone(), without_empty_fields(it)));
            Value::Object(fields.filter(|(_, it)| is_said(it)).collect())
        }
        Value::Array(items) => Value::Array(items.iter().map(without_empty_fields).collect()),
        other => other.clone(),
    }
}

#[test]
fn default_values_render_the_kustomize_base() {
    for helm in helm_binaries() {
        let chart = render_chart(&helm, &json!({})).expect("it renders");
        let mut base = parse_objects(&read_config_file("operator/operator.yaml"));
        base.extend(parse_objects(&read_config_file("all-namespaces/users.yaml")));
        assert_eq!(chart.keys().collect::<Vec<_>>(), base.keys().collect::<Vec<_>>());
        for (name, mut wanted) in base {
            let mut object = chart[&name].clone();
            // Ignore the image, which the chart sets and also passes to backup pods through `env`.
            let container = "/spec/template/spec/containers/0";
            for object in [&mut object, &mut wanted] {
                if let Some(container) = object.pointer_mut(container) {
                    container["image"] = Value::Null;
                    container["env"] = Value::Null;
                }
            }
            assert_eq!(
                without_empty_fields(&object),
                without_empty_fields(&wanted),
                "{name}, {helm}"
            );
        }
    }
}

#[test]
fn common_platform_values_are_applied() {
    let spread =
        json!([{"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}]);
    let values = json!({
        "fullnameOverride": "db-operator",
        "serviceAccount": {"annotations": {"role": "a"}, "name": "account"},
        "podLabels": {"team": "a"}, "podAnnotations": {"note": "b"},
        "podDisruptionBudget": {"enabled": false},
        "topologySpreadConstraints": spread,
        "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}},
    });
    for helm in helm_binaries() {
        let chart = render_chart(&helm, &values).expect("it renders");
        assert!(!chart.keys().any(|name| name.contains("etcd-operator-leader")), "{helm}");
        assert!(!chart.contains_key("PodDisruptionBudget/db-operator"), "{helm}");
        assert_eq!(chart["ServiceAccount/account"]["metadata"]["annotations"]["role"], "a");
        let binding = &chart["ClusterRoleBinding/db-operator"];
        assert_eq!(
            [&binding["roleRef"]["name"], &binding["subjects"][0]["name"]],
            ["db-operator", "account"]
        );
        let pod = &chart["Deployment/db-operator"]["spec"]["template"];
        assert_eq!(pod["metadata"]["labels"]["team"], "a");
        assert_eq!(pod["metadata"]["annotations"]["note"], "b");
        assert_eq!(pod["spec"]["serviceAccountName"], "account");
        assert_eq!(pod["spec"]["topologySpreadConstraints"], spread);
        let affinity = pod["spec"]["affinity"].as_object().expect("affinity");
        assert_eq!(
            affinity.len(),
            2,
            "the user's affinity is merged with the chart's: {affinity:?}"
        );
    }
}

fn pod_template(helm: &str, values: &Value) -> Value {
    render_chart(helm, values).expect("it renders")["Deployment/etcd-operator"]["spec"]["template"]
        .clone()
}

#[test]
fn probes_and_scraping_follow_the_port_of_http_address() {
    for helm in helm_binaries() {
        for address in ["0.0.0.0:9090", "[::]:9090"] {
            let pod = pod_template(&helm, &json!({"httpAddress": address}));
            let ports = &pod["spec"]["containers"][0]["ports"];
            assert_eq!(*ports, json!([{"name": "http", "containerPort": 9090}]), "{helm}");
            assert_eq!(pod["metadata"]["annotations"]["prometheus.io/port"], "9090", "{helm}");
        }
        for address in ["", "0.0.0.0", "[::]", "[::]:0", "127.0.0.1:8080", "localhost:8080"] {
            let error = render_chart(&helm, &json!({"httpAddress": address}))
                .expect_err("unreachable for probes");
            assert!(error.contains("httpAddress"), "{error}");
        }
    }
}

#[test]
fn the_global_registry_applies_to_the_operator_and_its_agents() {
    for helm in helm_binaries() {
        for (registry, repository, expected) in [
            ("mirror.test", "etcd-operator", "mirror.test/etcd-operator:1"),
            ("mirror.test", "team/operator", "mirror.test/team/operator:1"),
            ("mirror.test/", "ghcr.io/team/operator", "mirror.test/team/operator:1"),
            ("mirror.test/a", "localhost:5000/operator", "mirror.test/a/operator:1"),
            ("mirror.test/a", "mirror.test/a/operator", "mirror.test/a/operator:1"),
            ("", "ghcr.io/team/operator", "ghcr.io/team/operator:1"),
        ] {
            let image = json!({"repository": repository, "tag": "1"});
            let values = json!({"global": {"imageRegistry": registry}, "image": image});
            let container = &pod_template(&helm, &values)["spec"]["containers"][0];
            assert_eq!(container["image"], expected, "{helm}");
            let agent = json!({"name": "AGENT_IMAGE", "value": expected});
            assert!(container["env"].as_array().expect("a list").contains(&agent), "{container}");
        }
    }
}

#[test]
fn global_pull_secrets_are_added_to_those_of_the_chart() {
    let values = json!({
        "global": {"imagePullSecrets": ["a", {"name": "b"}], "ofAnotherChart": true},
        "imagePullSecrets": [{"name": "a"}, {"name": "c"}],
    });
    for helm in helm_binaries() {
        let secrets = |values| pod_template(&helm, values)["spec"]["imagePullSecrets"].clone();
        assert_eq!(secrets(&values), json!([{"name": "a"}, {"name": "b"}, {"name": "c"}]));
        assert_eq!(secrets(&json!({"global": null})), json!([]));
    }
}

/// Returns the value of an environment variable of the operator's container, or null.
fn env_value(pod: &Value, name: &str) -> Value {
    let variables = pod["spec"]["containers"][0]["env"].as_array().expect("a list");
    let variable = variables.iter().find(|it| it["name"] == name);
    variable.map_or(Value::Null, |it| it["value"].clone())
}

#[test]
fn multi_tenancy_values_become_environment_variables() {
    let values = json!({
        "restricted": true, "allowedServiceAccounts": ["a", "b"], "allowedIssuers": ["c"],
        "allowedJoinTargets": ["d.test"], "rolloutWidth": 20, "rolloutMaxFailures": 3,
        "maxConcurrentBackups": 1_000_000,
    });
    for helm in helm_binaries() {
        let pod = pod_template(&helm, &values);
        for (name, expected) in [
            ("RESTRICTED", "true"),
            ("ALLOWED_SERVICE_ACCOUNTS", "a,b"),
            ("ALLOWED_ISSUERS", "c"),
            ("ALLOWED_JOIN_TARGETS", "d.test"),
            ("ROLLOUT_WIDTH", "20"),
            ("ROLLOUT_MAX_FAILURES", "3"),
            ("MAX_CONCURRENT_BACKUPS", "1000000"),
        ] {
            assert_eq!(env_value(&pod, name), expected, "{name}, {helm}");
        }
        let default = pod_template(&helm, &json!({}));
        for name in ["RESTRICTED", "ALLOWED_JOIN_TARGETS", "SHARD"] {
            assert_eq!(env_value(&default, name), Value::Null, "{name}, {helm}");
        }
    }
}

#[test]
fn each_shard_has_its_own_deployment_and_disruption_budget() {
    let values = json!({"shards": [
        {"name": "a", "clusterSelector": "tier in (gold,silver)"},
        {"name": "2", "namespaceSelector": "!team"},
    ]});
    for helm in helm_binaries() {
        let chart = render_chart(&helm, &values).expect("it renders");
        for kind in ["Deployment", "PodDisruptionBudget"] {
            assert!(!chart.contains_key(&format!("{kind}/etcd-operator")), "{helm}");
        }
        for (shard, variable, selector) in [
            ("a", "CLUSTER_SELECTOR", "tier in (gold,silver)"),
            ("2", "NAMESPACE_SELECTOR", "!team"),
        ] {
            let spec = |kind: &str| chart[&format!("{kind}/etcd-operator-{shard}")]["spec"].clone();
            let (deployment, budget) = (spec("Deployment"), spec("PodDisruptionBudget"));
            let labels =
                json!({"app.kubernetes.io/name": "etcd-operator", "etcd.etcd.io/shard": shard});
            assert_eq!(deployment["selector"]["matchLabels"], labels);
            assert_eq!(budget["selector"]["matchLabels"], labels);
            let pod = &deployment["template"];
            assert_eq!(pod["metadata"]["labels"], labels);
            assert_eq!(env_value(pod, "SHARD"), shard);
            assert_eq!(env_value(pod, variable), selector);
        }
    }
}

#[test]
fn all_leases_are_granted_but_namespaces_only_with_a_namespace_selector() {
    let all_leases = json!({
        "apiGroups": ["coordination.k8s.io"], "resources": ["leases"],
        "verbs": ["create", "get", "update"],
    });
    for helm in helm_binaries() {
        for (shards, has_namespaces) in [
            (json!([]), false),
            (json!([{"name": "a", "clusterSelector": "a"}]), false),
            (json!([{"name": "a", "namespaceSelector": "a"}, {"name": "b"}]), true),
        ] {
            let chart = render_chart(&helm, &json!({"shards": shards})).expect("it renders");
            let rules = chart["Role/etcd-operator-leader-election"]["rules"].as_array();
            // Also without shards, so that a rollback can take over their clusters.
            assert!(rules.expect("rules").contains(&all_leases), "{shards}");
            for kind in ["ClusterRole", "ClusterRoleBinding"] {
                let name = format!("{kind}/etcd-operator-namespaces-{NAMESPACE}");
                assert_eq!(chart.contains_key(&name), has_namespaces, "{shards}");
            }
        }
    }
}

/// Helm 4 applies `crds/` server-side, which conflicts with CRDs that an operator has written.
#[test]
fn documented_installs_leave_the_crds_to_the_operator() {
    let page = read_config_file("../docs/operator/install.md");
    let installs: Vec<_> = page.lines().filter(|it| it.contains("helm install ")).collect();
    assert!(!installs.is_empty());
    for line in installs {
        assert!(line.contains("--skip-crds"), "{line}");
    }
}

#[test]
fn monitoring_objects_use_the_configured_namespace_and_labels() {
    let on = json!({"monitoring": {
        "podMonitors": true, "alerts": true, "dashboard": true,
        "namespace": "monitoring", "labels": {"release": "stack"},
    }, "watchNamespaces": ["a", "b"]});
    for helm in helm_binaries() {
        let chart = render_chart(&helm, &on).expect("it renders");
        for name in [
            "PodMonitor/etcd-operator",
            "PodMonitor/etcd-operator-members",
            "PrometheusRule/etcd-operator",
            "PrometheusRule/etcd-operator-members",
            "ConfigMap/etcd-operator-dashboard",
        ] {
            let metadata = &chart[name]["metadata"];
            assert_eq!(
                [&metadata["namespace"], &metadata["labels"]["release"]],
                ["monitoring", "stack"]
            );
        }
        let looks_in = |name: &str| chart[name]["spec"]["namespaceSelector"]["matchNames"].clone();
        assert_eq!(looks_in("PodMonitor/etcd-operator"), json!([NAMESPACE]));
        assert_eq!(looks_in("PodMonitor/etcd-operator-members"), json!(["a", "b"]));
        let dashboard =
            chart["ConfigMap/etcd-operator-dashboard"]["data"]["etcd-operator.json"].as_str();
        assert_eq!(dashboard, Some(read_config_file("dashboard.json").as_str()));
    }
}

#[test]
fn mistyped_value_is_rejected_by_name() {
    for helm in helm_binaries() {
        for (values, word) in [
            (json!({"nodeselector": {}}), "nodeselector"),
            (json!({"replicas": "two"}), "replicas"),
            (json!({"rolloutWidth": 0}), "rolloutWidth"),
            (json!({"shards": [{"name": "A"}]}), "shards"),
            (json!({"shards": [{"name": "a", "selector": "b"}]}), "selector"),
            (json!({"shards": [{"name": "a"}, {"name": "a"}]}), "used twice"),
            (json!({"monitoring": {"podmonitors": true}}), "podmonitors"),
        ] {
            let refused = render_chart(&helm, &values).expect_err("it is refused");
            assert!(refused.contains(word), "{refused}");
        }
    }
}

#[test]
fn schema_covers_every_default_value() {
    let values: Value =
        serde_saphyr::from_str(&read_config_file("chart/values.yaml")).expect("YAML");
    let schema: Value =
        serde_json::from_str(&read_config_file("chart/values.schema.json")).expect("JSON");
    assert_eq!(values_missing_from_schema(&values, &schema, Path::new("")), [""; 0]);
}

fn values_missing_from_schema(values: &Value, schema: &Value, path: &Path) -> Vec<String> {
    let (Some(values), Some(known)) = (values.as_object(), schema["properties"].as_object()) else {
        return Vec::new();
    };
    let fields = values.iter().flat_map(|(name, value)| {
        let path = path.join(name);
        match known.get(name) {
            Some(schema) => values_missing_from_schema(value, schema, &path),
            None => vec![path.display().to_string()],
        }
    });
    fields.collect()
}

#[test]
fn a_network_policy_restricts_the_metrics_port() {
    let mut installs = vec![parse_objects(&read_config_file("operator/operator.yaml"))];
    let render = |helm: &String| render_chart(helm, &json!({})).expect("it renders");
    installs.extend(helm_binaries().iter().map(render));
    for objects in installs {
        let policy = &objects["NetworkPolicy/etcd-operator"]["spec"];
        let pod = &objects["Deployment/etcd-operator"]["spec"]["template"];
        let selector = policy["podSelector"]["matchLabels"].as_object().expect("labels");
        assert!(selector.iter().all(|(key, value)| pod["metadata"]["labels"][key] == *value));
        let port = &pod["spec"]["containers"][0]["ports"][0]["name"];
        let monitoring = json!({"matchLabels": {"kubernetes.io/metadata.name": "monitoring"}});
        let from = json!([{"podSelector": {}}, {"namespaceSelector": monitoring}]);
        assert_eq!(policy["ingress"], json!([{"ports": [{"port": port}], "from": from}]));
    }
}
