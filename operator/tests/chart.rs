//! The Helm chart and the kustomize base say the same, but for what the chart lets one set; and that is set to
//! what the base says.

use std::{fs, path::PathBuf};

use serde_json::Value;

/// What the chart takes from its values: where it stands in the base's Deployment, and in `values.yaml`.
const FROM_VALUES: [(&str, &str); 7] = [
    ("/spec/replicas", "/replicas"),
    ("/spec/template/spec/affinity", "/affinity"),
    ("/spec/template/spec/nodeSelector", "/nodeSelector"),
    ("/spec/template/spec/securityContext", "/podSecurityContext"),
    ("/spec/template/spec/containers/0/imagePullPolicy", "/image/pullPolicy"),
    ("/spec/template/spec/containers/0/securityContext", "/securityContext"),
    ("/spec/template/spec/containers/0/resources", "/resources"),
];

/// Starts of the base's lines for which the chart has a template. What stands further in below them belongs to them.
const TEMPLATED: [&str; 15] = [
    "name: etcd-operator",
    "namespace: ",
    "serviceAccountName: ",
    "affinity:",
    "maxUnavailable: 1",
    "replicas: ",
    "nodeSelector: ",
    "securityContext: ",
    "image: ",
    "imagePullPolicy: ",
    "resources: ",
    "- {name: HTTP_ADDRESS, ",
    "prometheus.io/port: ",
    "- {name: http, containerPort: ",
    "---",
];

fn read(path: &str) -> String {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../kind-config");
    fs::read_to_string(folder.join(path)).unwrap()
}

fn base(kinds: &[&str]) -> Vec<String> {
    let text = read("operator/operator.yaml");
    text.split("---\n")
        .filter(|document| {
            let mut lines = document.lines();
            let kind = lines.find_map(|line| line.strip_prefix("kind: "));
            kind.is_some_and(|kind| kinds.contains(&kind))
        })
        .map(str::to_owned)
        .collect()
}

/// Whether `values.yaml` switches on what a condition asks for.
fn is_on(condition: &str) -> bool {
    let values: Value = serde_saphyr::from_str(&read("chart/values.yaml")).unwrap();
    let path = condition.trim_start_matches("if .Values").trim_end_matches(" }}");
    values.pointer(&path.replace('.', "/")) == Some(&Value::Bool(true))
}

/// What a template says whatever the values are, and what it says with those that the chart has: that is
/// how the chart is unless one sets something.
fn fixed(template: &str) -> Vec<&str> {
    let mut blocks = Vec::new();
    let mut fixed = Vec::new();
    for line in template.lines() {
        let action = line.trim().trim_start_matches("{{- ");
        if action.starts_with("if ") || action.starts_with("with ") {
            blocks.push(is_on(action));
        } else if action.starts_with("range ") {
            blocks.push(true);
        } else if action.starts_with("else ") {
            *blocks.last_mut().unwrap() = true;
        } else if action.starts_with("end ") {
            blocks.pop().unwrap();
        } else if blocks.iter().all(|shown| *shown) && !line.contains("{{") && line != "---" {
            fixed.push(line);
        }
    }
    assert!(blocks.is_empty(), "every block ends");
    fixed
}

/// What is left of the base without that for which the chart has a template.
fn untemplated(base: &str) -> Vec<&str> {
    let depth = |line: &str| line.len() - line.trim_start().len();
    let mut below: Option<usize> = None;
    let mut left = Vec::new();
    for line in base.lines() {
        if below.is_some_and(|it| depth(line) > it) {
            continue;
        }
        let is_templated = TEMPLATED.iter().any(|it| line.trim().starts_with(it));
        below = is_templated.then(|| depth(line));
        if !is_templated {
            left.push(line);
        }
    }
    left
}

fn rules(document: &str) -> Vec<&str> {
    let lines = document.lines().skip_while(|line| *line != "rules:");
    lines.take_while(|line| *line == "rules:" || line.starts_with("  ")).collect()
}

#[test]
fn the_chart_grants_what_the_base_grants() {
    let template = read("chart/templates/rbac.yaml");
    let chart = template.split("---\n").map(rules);
    let chart: Vec<_> = chart.filter(|rules| !rules.is_empty()).collect();
    let base = base(&["ClusterRole", "Role"]);
    let base: Vec<_> = base.iter().map(|document| rules(document)).collect();
    assert_eq!(chart, base);
}

#[test]
fn the_chart_deploys_what_the_base_deploys() {
    let template = read("chart/templates/operator.yaml");
    let base = base(&["Deployment", "PodDisruptionBudget", "Service"]).join("---\n");
    assert_eq!(fixed(&template), untemplated(&base));
}

#[test]
fn the_charts_values_are_those_of_the_base() {
    let values: Value = serde_saphyr::from_str(&read("chart/values.yaml")).unwrap();
    let base: Value = serde_saphyr::from_str(&base(&["Deployment"])[0]).unwrap();
    for (in_base, in_values) in FROM_VALUES {
        let wanted = base.pointer(in_base);
        assert!(wanted.is_some(), "the base has {in_base}");
        assert_eq!(values.pointer(in_values), wanted, "{in_values}");
    }
    let env = base["spec"]["template"]["spec"]["containers"][0]["env"].as_array().unwrap();
    let address = env.iter().find(|it| it["name"] == "HTTP_ADDRESS").unwrap();
    assert_eq!(values["httpAddress"], address["value"]);
}

#[test]
fn the_chart_gives_people_the_roles_that_the_base_gives() {
    let template = read("chart/templates/users.yaml");
    let inner: Vec<&str> = template.lines().filter(|it| !it.contains("{{")).collect();
    assert_eq!(inner, read("all-namespaces/users.yaml").lines().collect::<Vec<_>>());
}

#[test]
fn the_chart_installs_every_definition() {
    for kind in ["etcdcluster", "etcdbackup", "etcduser"] {
        let (file, chart) = (format!("{kind}-crd.yaml"), format!("chart/crds/{kind}-crd.yaml"));
        assert_eq!(read(&chart), read(&file), "{chart}");
    }
}
