//! Resolves a container's environment, command and arguments: `$(VAR)` expansion, the downward API, ConfigMap and
//! Secret references, and service links.
//!
//! A variable's value may use `$(VAR)` to refer to an earlier variable. An undefined `$(VAR)` stays as written.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{
    content,
    downward_api::{self, PodAddresses},
};
use crate::{
    api::{
        ApiServer,
        resource::{CONFIG_MAPS, SECRETS, SERVICES},
    },
    controllers::object::Meta,
    variable_references::{TextPart, split_references},
};

/// Linux starts no program with a longer argument or variable.
const MAX_STRING_BYTES: usize = 128 << 10;
/// The most that Linux allows for a program's arguments and environment.
const MAX_TOTAL_BYTES: usize = 6 << 20;
/// Linux also counts a pointer and a terminator for each string.
const OVERHEAD_BYTES_PER_STRING: usize = 9;
/// The containers of a pod get equal shares of this, for their environments and for each list of arguments.
const MAX_BYTES_PER_POD: usize = 64 << 20;

/// An error in a container's configuration, reported as `CreateContainerConfigError`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ContainerConfigError {
    /// A referenced ConfigMap or Secret does not exist.
    #[error("{kind} \"{name}\" not found")]
    Missing {
        /// The object's kind: `configmap` or `secret`.
        kind: &'static str,
        name: String,
    },
    #[error("couldn't find key {key} in {kind} {namespace}/{name}")]
    NoKey {
        /// The object's kind: `ConfigMap` or `Secret`.
        kind: &'static str,
        key: String,
        namespace: String,
        name: String,
    },
    #[error("not modelled: {0}")]
    NotModelled(String),
    #[error(
        "argument list too long: a value may expand to {MAX_STRING_BYTES} bytes, and the environment or the \
         arguments to {MAX_TOTAL_BYTES}. Pass large data in a volume"
    )]
    TooLong,
}

/// The bytes that an environment or a list of arguments has so far.
struct TotalSize {
    bytes: usize,
    containers: usize,
}

impl TotalSize {
    fn for_container_of(pod: &Value) -> Self {
        let lists = ["/spec/containers", "/spec/initContainers"];
        Self { bytes: 0, containers: lists.iter().map(|it| pod.items(it).len()).sum() }
    }

    fn add(&mut self, bytes: usize) -> Result<(), ContainerConfigError> {
        self.bytes += bytes + OVERHEAD_BYTES_PER_STRING;
        if self.bytes > MAX_TOTAL_BYTES {
            return Err(ContainerConfigError::TooLong);
        }
        if self.bytes.saturating_mul(self.containers) > MAX_BYTES_PER_POD {
            let what = "this many containers with variables or arguments this large. Pass large data in a volume";
            return Err(ContainerConfigError::NotModelled(what.to_owned()));
        }
        Ok(())
    }
}

/// Resolves the environment variables of a container.
///
/// # Errors
///
/// Fails if a required ConfigMap, Secret or key is missing, or a source is not modelled.
pub(crate) fn resolve_env(
    api: &ApiServer,
    pod: &Value,
    container: &Value,
    addresses: &PodAddresses,
) -> Result<BTreeMap<String, String>, ContainerConfigError> {
    let mut all = service_link_env_vars(api, pod);
    let mut total = TotalSize::for_container_of(pod);
    all.iter().try_for_each(|(name, value)| total.add(name.len() + value.len()))?;
    for source in container.items("/envFrom") {
        for (key, value) in read_env_from(api, pod, source)? {
            let name = format!("{}{key}", source.text("/prefix"));
            total.add(name.len() + value.len())?;
            all.insert(name, String::from_utf8_lossy(&value).into_owned());
        }
    }
    for variable in container.items("/env") {
        if let Some(value) = resolve_env_var(api, pod, container, variable, addresses, &all)? {
            let name = variable.text("/name");
            total.add(name.len() + value.len())?;
            all.insert(name.to_owned(), value);
        }
    }
    Ok(all)
}

pub(crate) fn expand_arguments(
    pod: &Value,
    container: &Value,
    field: &str,
    variables: &BTreeMap<String, String>,
) -> Result<Vec<String>, ContainerConfigError> {
    let listed = container[field].as_array().map_or(&[][..], Vec::as_slice);
    let mut total = TotalSize::for_container_of(pod);
    let expanded = listed.iter().filter_map(Value::as_str).map(|text| {
        let argument = expand_variables(text, variables)?;
        total.add(argument.len()).map(|()| argument)
    });
    expanded.collect()
}

/// Replaces each `$(NAME)` with its value. `$$` escapes a dollar sign; unknown names are kept.
pub(crate) fn expand_variables(
    text: &str,
    variables: &BTreeMap<String, String>,
) -> Result<String, ContainerConfigError> {
    let mut expanded = String::with_capacity(text.len());
    for part in split_references(text) {
        match part {
            TextPart::Literal(text) => expanded.push_str(text),
            TextPart::Reference(name) => match variables.get(name) {
                Some(value) if expanded.len() + value.len() > MAX_STRING_BYTES => {
                    return Err(ContainerConfigError::TooLong);
                }
                Some(value) => expanded.push_str(value),
                None => expanded.push_str(&format!("$({name})")),
            },
        }
    }
    Ok(expanded)
}

fn resolve_env_var(
    api: &ApiServer,
    pod: &Value,
    container: &Value,
    variable: &Value,
    addresses: &PodAddresses,
    earlier: &BTreeMap<String, String>,
) -> Result<Option<String>, ContainerConfigError> {
    let from = &variable["valueFrom"];
    if from.is_null() {
        return expand_variables(variable.text("/value"), earlier).map(Some);
    }
    if from["fieldRef"].is_object() || from["resourceFieldRef"].is_object() {
        let value = downward_api::resolve(api, pod, container.text("/name"), from, addresses);
        return value.map(Some).map_err(|why| ContainerConfigError::NotModelled(why.to_string()));
    }
    for (source, resource, kinds) in [
        ("configMapKeyRef", &CONFIG_MAPS, ("configmap", "ConfigMap")),
        ("secretKeyRef", &SECRETS, ("secret", "Secret")),
    ] {
        let reference = &from[source];
        if reference.is_null() {
            continue;
        }
        let (name, key) = (reference.text("/name"), reference.text("/key"));
        let optional = reference["optional"].as_bool().unwrap_or(false);
        let Some(object) = api.get(resource, pod.namespace(), name) else {
            let missing = ContainerConfigError::Missing { kind: kinds.0, name: name.to_owned() };
            return if optional { Ok(None) } else { Err(missing) };
        };
        return match content::decode_entry(&object, key) {
            Some(value) => Ok(Some(String::from_utf8_lossy(&value).into_owned())),
            None if optional => Ok(None),
            None => Err(ContainerConfigError::NoKey {
                kind: kinds.1,
                key: key.to_owned(),
                namespace: pod.namespace().to_owned(),
                name: name.to_owned(),
            }),
        };
    }
    let sources = from.as_object().into_iter().flatten();
    let named: Vec<&str> = sources.map(|(name, _)| name.as_str()).collect();
    let what = format!("an environment variable with valueFrom.{}", named.join(", "));
    Err(ContainerConfigError::NotModelled(what))
}

fn read_env_from(
    api: &ApiServer,
    pod: &Value,
    source: &Value,
) -> Result<BTreeMap<String, Vec<u8>>, ContainerConfigError> {
    let (reference, resource, kind) = if source["configMapRef"].is_object() {
        (&source["configMapRef"], &CONFIG_MAPS, "configmap")
    } else {
        (&source["secretRef"], &SECRETS, "secret")
    };
    let name = reference.text("/name");
    let Some(object) = api.get(resource, pod.namespace(), name) else {
        if reference["optional"] == true {
            return Ok(BTreeMap::new());
        }
        return Err(ContainerConfigError::Missing { kind, name: name.to_owned() });
    };
    Ok(content::decode_entries(&object))
}

/// Returns the environment variables that give a pod the addresses of Services, such as `KUBERNETES_SERVICE_HOST`. They
/// cover the API server and, unless `enableServiceLinks` is false, the Services in the pod's namespace.
fn service_link_env_vars(api: &ApiServer, pod: &Value) -> BTreeMap<String, String> {
    let mut links = BTreeMap::new();
    if let Some(api_service) = api.get(&SERVICES, "default", "kubernetes") {
        add_service_link(&mut links, &api_service);
    }
    if pod["spec"]["enableServiceLinks"] != false {
        for service in api.list(&SERVICES, Some(pod.namespace())) {
            add_service_link(&mut links, &service);
        }
    }
    links
}

fn add_service_link(links: &mut BTreeMap<String, String>, service: &Value) {
    let ip = service.text("/spec/clusterIP");
    let ports = service.items("/spec/ports");
    if matches!(ip, "" | "None") || ports.is_empty() {
        return;
    }
    let upper = |text: &str| text.to_uppercase().replace('-', "_");
    let name = upper(service.name());
    let number = |port: &Value| port["port"].as_u64().unwrap_or(0);
    links.insert(format!("{name}_SERVICE_HOST"), ip.to_owned());
    links.insert(format!("{name}_SERVICE_PORT"), number(&ports[0]).to_string());
    for (index, port) in ports.iter().enumerate() {
        let protocol = port["protocol"].as_str().unwrap_or("TCP");
        let number = number(port);
        let url = format!("{}://{ip}:{number}", protocol.to_lowercase());
        let base = format!("{name}_PORT_{number}_{protocol}");
        if let Some(named) = port["name"].as_str().filter(|named| !named.is_empty()) {
            let key = format!("{name}_SERVICE_PORT_{}", upper(named));
            links.insert(key, number.to_string());
        }
        if index == 0 {
            links.insert(format!("{name}_PORT"), url.clone());
        }
        links.insert(base.clone(), url);
        links.insert(format!("{base}_PROTO"), protocol.to_lowercase());
        links.insert(format!("{base}_PORT"), number.to_string());
        links.insert(format!("{base}_ADDR"), ip.to_owned());
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    fn pod_addresses() -> PodAddresses {
        PodAddresses { pod_ip: "10.0.0.7".to_owned(), host_ip: "10.9.0.1".to_owned() }
    }

    fn pod() -> Value {
        json!({
            "metadata": {"name": "demo-0", "namespace": "default", "uid": "u"},
            "spec": {"nodeName": "node-1", "enableServiceLinks": false},
        })
    }

    #[test]
    fn references_are_expanded_and_unknown_ones_stay() {
        let variables = BTreeMap::from([("POD".to_owned(), "demo-0".to_owned())]);
        for (text, expanded) in [
            ("--name=$(POD)", "--name=demo-0"),
            ("http://$(POD).$(SVC):2380", "http://demo-0.$(SVC):2380"),
            ("$$(POD)", "$(POD)"),
            ("100$", "100$"),
            ("$(POD", "$(POD"),
            ("$POD", "$POD"),
            ("$()$($$", "$()$($"),
        ] {
            assert_eq!(expand_variables(text, &variables).unwrap(), expanded);
        }
    }

    #[test]
    fn a_variable_may_use_earlier_ones_and_fields_of_the_pod() {
        let container = json!({"env": [
            {"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
            {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
            {"name": "URL", "value": "http://$(POD):$(PORT)"},
            {"name": "PORT", "value": "2380"},
            {"name": "API", "value": "$(KUBERNETES_SERVICE_PORT)"},
        ]});
        let found = resolve_env(&ApiServer::new(1), &pod(), &container, &pod_addresses()).unwrap();
        assert_eq!(found["URL"], "http://demo-0:$(PORT)");
        assert_eq!(found["IP"], "10.0.0.7");
        assert_eq!(found["API"], "443");
    }

    #[test]
    fn a_missing_source_is_an_error_unless_it_is_optional() {
        let api = ApiServer::new(1);
        let mut container = json!({"env": [{"name": "TOKEN", "valueFrom": {
            "configMapKeyRef": {"name": "settings", "key": "token"},
        }}]});
        let refused = resolve_env(&api, &pod(), &container, &pod_addresses()).unwrap_err();
        assert_eq!(refused.to_string(), "configmap \"settings\" not found");
        container["env"][0]["valueFrom"]["configMapKeyRef"]["optional"] = true.into();
        let found = resolve_env(&api, &pod(), &container, &pod_addresses()).unwrap();
        assert!(!found.contains_key("TOKEN"));
    }

    #[test]
    fn service_links_are_added_unless_disabled() {
        let mut api = ApiServer::new(1);
        let service = json!({
            "metadata": {"name": "etcd-client", "namespace": "default"},
            "spec": {"clusterIP": "10.96.0.9", "ports": [{"name": "client", "port": 2379}]},
        });
        let now = Timestamp::UNIX_EPOCH;
        api.create(now, "test", &SERVICES, service).unwrap();
        let mut pod = pod();
        let found = resolve_env(&api, &pod, &json!({}), &pod_addresses()).unwrap();
        assert!(!found.contains_key("ETCD_CLIENT_PORT"));
        assert!(found.contains_key("KUBERNETES_SERVICE_HOST"));
        pod["spec"]["enableServiceLinks"] = true.into();
        let found = resolve_env(&api, &pod, &json!({}), &pod_addresses()).unwrap();
        assert_eq!(found["ETCD_CLIENT_PORT"], "tcp://10.96.0.9:2379");
        assert_eq!(found["ETCD_CLIENT_SERVICE_PORT_CLIENT"], "2379");
        assert_eq!(found["ETCD_CLIENT_PORT_2379_TCP_ADDR"], "10.96.0.9");
    }
}
