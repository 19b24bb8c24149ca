//! Finds the privileged settings in `spec.podTemplate`, which the operator rejects in restricted mode.
//!
//! These settings count as privileged:
//! - Everything that the Baseline Pod Security Standard of Kubernetes 1.34 forbids.
//! - The volume types that the Restricted Pod Security Standard forbids.
//! - Privilege escalation, the root user and `nodeName`.
//!
//! Field names are compared exactly, as the API server does. Validation rejects every other spelling.

use serde_json::{Map, Value, json};

use super::{PodTemplate, field_selector::select_fields};

/// A field pattern (see [`select_fields`]), a predicate for the allowed values, and the advice shown for a violation.
type FieldSecurityRule = (&'static str, fn(&Value) -> bool, &'static str);

const REMOVE_SETTING_ADVICE: &str = "remove it";
const SECURITY_PROFILE_TYPE_ADVICE: &str = "use RuntimeDefault or Localhost";

const POD_SPEC_SECURITY_RULES: [FieldSecurityRule; 4] = [
    ("hostNetwork", is_false, REMOVE_SETTING_ADVICE),
    ("hostPID", is_false, REMOVE_SETTING_ADVICE),
    ("hostIPC", is_false, REMOVE_SETTING_ADVICE),
    ("nodeName", is_empty_string, "use nodeSelector or affinity"),
];

const CONTAINER_RULES: [FieldSecurityRule; 11] = [
    ("ports[].hostPort", |it| *it == 0, REMOVE_SETTING_ADVICE),
    ("livenessProbe.httpGet.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("livenessProbe.tcpSocket.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("readinessProbe.httpGet.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("readinessProbe.tcpSocket.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("startupProbe.httpGet.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("startupProbe.tcpSocket.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("lifecycle.postStart.httpGet.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("lifecycle.postStart.tcpSocket.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("lifecycle.preStop.httpGet.host", is_empty_string, REMOVE_SETTING_ADVICE),
    ("lifecycle.preStop.tcpSocket.host", is_empty_string, REMOVE_SETTING_ADVICE),
];

/// The rules for the security context of the pod and of each container.
const SECURITY_CONTEXT_RULES: [FieldSecurityRule; 13] = [
    ("privileged", is_false, REMOVE_SETTING_ADVICE),
    ("allowPrivilegeEscalation", is_false, "set it to false"),
    ("runAsUser", |it| it.as_i64().is_some_and(|id| id > 0), "choose a user other than root"),
    ("runAsNonRoot", |it| *it == true, "set it to true"),
    ("capabilities.add[]", |it| is_one_of(it, &BASELINE_CAPABILITIES), REMOVE_SETTING_ADVICE),
    ("procMount", |it| is_one_of(it, &["", "Default"]), REMOVE_SETTING_ADVICE),
    ("seccompProfile.type", is_runtime_default_or_localhost, SECURITY_PROFILE_TYPE_ADVICE),
    ("appArmorProfile.type", is_runtime_default_or_localhost, SECURITY_PROFILE_TYPE_ADVICE),
    ("seLinuxOptions.type", |it| is_one_of(it, &BASELINE_SELINUX_TYPES), REMOVE_SETTING_ADVICE),
    ("seLinuxOptions.user", is_empty_string, REMOVE_SETTING_ADVICE),
    ("seLinuxOptions.role", is_empty_string, REMOVE_SETTING_ADVICE),
    ("sysctls[].name", |it| is_one_of(it, &BASELINE_SYSCTLS), "remove that sysctl"),
    ("windowsOptions.hostProcess", is_false, REMOVE_SETTING_ADVICE),
];

const BASELINE_CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

const BASELINE_SELINUX_TYPES: [&str; 5] =
    ["", "container_t", "container_init_t", "container_kvm_t", "container_engine_t"];

const BASELINE_SYSCTLS: [&str; 12] = [
    "kernel.shm_rmid_forced",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.ip_local_reserved_ports",
    "net.ipv4.ip_unprivileged_port_start",
    "net.ipv4.ping_group_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_intvl",
    "net.ipv4.tcp_keepalive_probes",
    "net.ipv4.tcp_keepalive_time",
    "net.ipv4.tcp_rmem",
    "net.ipv4.tcp_syncookies",
    "net.ipv4.tcp_wmem",
];

const ALLOWED_VOLUME_TYPES: [&str; 9] = [
    "configMap",
    "csi",
    "downwardAPI",
    "emptyDir",
    "ephemeral",
    "image",
    "persistentVolumeClaim",
    "projected",
    "secret",
];

/// The key prefixes of the deprecated annotations that select an AppArmor or seccomp profile.
const SECURITY_PROFILE_ANNOTATION_PREFIXES: [&str; 3] = [
    "container.apparmor.security.beta.kubernetes.io/",
    "container.seccomp.security.alpha.kubernetes.io/",
    "seccomp.security.alpha.kubernetes.io/pod",
];

/// A callback that reports a forbidden setting. The arguments are the field's path, the problem and the fix, for
/// example `("spec.podTemplate.spec.hostPID", "is true", "remove it")`.
pub(super) type ReportViolationFn<'a> = dyn FnMut(&str, &str, &str) + 'a;

impl PodTemplate {
    /// Calls `reject` for each privileged setting, such as `hostNetwork: true`. Checks the fields in both `podTemplate`
    /// and `podTemplate.spec`, and also works on an invalid template.
    pub(super) fn reject_privileged_settings(&self, reject: &mut ReportViolationFn<'_>) {
        let path = "spec.podTemplate.spec";
        if let Value::Object(context) = json!(self.security_context) {
            let path = "spec.podTemplate.securityContext";
            reject_forbidden_field_values(&context, path, &SECURITY_CONTEXT_RULES, reject);
        }
        // Such a pod would preempt the members of other tenants.
        let class_in_spec = self.spec.get("priorityClassName").and_then(Value::as_str);
        let classes = self.priority_class_name.as_deref().into_iter().chain(class_in_spec);
        for class in classes.filter(|it| it.starts_with("system-")) {
            let advice = "choose a PriorityClass that is not reserved for the system";
            reject("spec.podTemplate.priorityClassName", &format!("is {class:?}"), advice);
        }
        reject_forbidden_field_values(&self.spec, path, &POD_SPEC_SECURITY_RULES, reject);
        check_security_context(&self.spec, path, reject);
        for (path, container) in self.all_containers() {
            reject_forbidden_field_values(container, &path, &CONTAINER_RULES, reject);
            check_security_context(container, &path, reject);
        }
        check_volume_types(&self.spec, path, reject);
        if let Some(directive) = find_patch_directive(&self.spec) {
            reject(path, &format!("has the patch directive {directive}"), REMOVE_SETTING_ADVICE);
        }
        self.metadata.reject_unconfined_profiles("spec.podTemplate.metadata.annotations", reject);
    }
}

impl super::PodMetadata {
    pub(super) fn reject_unconfined_profiles(
        &self,
        path: &str,
        reject: &mut ReportViolationFn<'_>,
    ) {
        for (key, profile) in &self.annotations {
            let is_confined = ["", "runtime/default", "docker/default"].contains(&profile.as_str())
                || profile.starts_with("localhost/");
            if !is_confined
                && SECURITY_PROFILE_ANNOTATION_PREFIXES.iter().any(|it| key.starts_with(it))
            {
                let setting = format!("sets {key} to {profile:?}");
                reject(path, &setting, "use runtime/default or localhost/PROFILE");
            }
        }
    }
}

fn reject_forbidden_field_values(
    object: &Map<String, Value>,
    path: &str,
    rules: &[FieldSecurityRule],
    reject: &mut ReportViolationFn<'_>,
) {
    for &(pattern, is_allowed, advice) in rules {
        for (path, value) in select_fields(object, path, pattern) {
            if !is_allowed(value) {
                reject(&path, &format!("is {value}"), advice);
            }
        }
    }
}

fn check_security_context(
    owner: &Map<String, Value>,
    path: &str,
    reject: &mut ReportViolationFn<'_>,
) {
    if let Some(Value::Object(context)) = owner.get("securityContext") {
        let path = format!("{path}.securityContext");
        reject_forbidden_field_values(context, &path, &SECURITY_CONTEXT_RULES, reject);
    }
}

fn check_volume_types(pod: &Map<String, Value>, path: &str, reject: &mut ReportViolationFn<'_>) {
    for (path, volume) in select_fields(pod, path, "volumes[]") {
        let fields = volume.as_object().into_iter().flatten();
        let mut types = fields.filter(|(name, value)| *name != "name" && !value.is_null());
        if let Some((kind, _)) = types.find(|it| !ALLOWED_VOLUME_TYPES.contains(&it.0.as_str())) {
            let advice = format!("use one of the volume types {}", ALLOWED_VOLUME_TYPES.join(", "));
            reject(&path, &format!("has the type {kind}"), &advice);
        }
    }
}

/// Returns the first strategic merge patch directive in `object`, such as `$retainKeys`.
///
/// Directives must be rejected because they could remove the operator's security settings from a pod. Rejecting unknown
/// fields is not enough, because that validation ignores fields with empty values.
fn find_patch_directive(object: &Map<String, Value>) -> Option<&String> {
    fn find_patch_directive_in_value(value: &Value) -> Option<&String> {
        match value {
            Value::Object(fields) => find_patch_directive(fields),
            Value::Array(items) => items.iter().find_map(find_patch_directive_in_value),
            _ => None,
        }
    }
    let directive = object.keys().find(|it| it.starts_with('$'));
    directive.or_else(|| object.values().find_map(find_patch_directive_in_value))
}

fn is_false(value: &Value) -> bool {
    *value == false
}

fn is_empty_string(value: &Value) -> bool {
    *value == ""
}

fn is_one_of(value: &Value, allowed: &[&str]) -> bool {
    value.as_str().is_some_and(|it| allowed.contains(&it))
}

fn is_runtime_default_or_localhost(value: &Value) -> bool {
    is_one_of(value, &["RuntimeDefault", "Localhost"])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejected_paths(template: Value) -> Vec<String> {
        let template: PodTemplate = serde_json::from_value(template).unwrap();
        let mut paths = Vec::new();
        template.reject_privileged_settings(&mut |path, _, _| paths.push(path.to_owned()));
        paths
    }

    #[test]
    fn a_privileged_security_context_is_found_in_every_kind_of_container() {
        for context in [
            json!({"privileged": true}),
            json!({"privileged": "true"}),
            json!({"allowPrivilegeEscalation": true}),
            json!({"runAsUser": 0}),
            json!({"runAsNonRoot": false}),
            json!({"capabilities": {"add": ["CHOWN", "SYS_ADMIN"]}}),
            json!({"procMount": "Unmasked"}),
            json!({"seccompProfile": {"type": "Unconfined"}}),
            json!({"appArmorProfile": {"type": "Unconfined"}}),
            json!({"seLinuxOptions": {"type": "spc_t"}}),
            json!({"seLinuxOptions": {"user": "system_u"}}),
            json!({"seLinuxOptions": {"role": "system_r"}}),
            json!({"windowsOptions": {"hostProcess": true}}),
        ] {
            for list in ["containers", "initContainers", "ephemeralContainers"] {
                let paths = rejected_paths(json!({"spec": {list: [{"securityContext": context}]}}));
                let expected = format!("spec.podTemplate.spec.{list}[0].securityContext.");
                let is_found = paths.len() == 1 && paths[0].starts_with(&expected);
                assert!(is_found, "{context}: {paths:?}");
            }
        }
    }

    #[test]
    fn privileged_pod_fields_are_found() {
        let pod = |spec: Value| json!({"spec": spec});
        let container = |container: Value| pod(json!({"containers": [container]}));
        let sysctls = json!({"sysctls": [{"name": "kernel.msgmax", "value": "1"}]});
        let apparmor = json!({"container.apparmor.security.beta.kubernetes.io/etcd": "unconfined"});
        for (template, field) in [
            (json!({"securityContext": {"runAsUser": 0}}), "podTemplate.securityContext.runAsUser"),
            (pod(json!({"securityContext": sysctls})), "spec.securityContext.sysctls[0].name"),
            (pod(json!({"hostNetwork": true})), "hostNetwork"),
            (pod(json!({"hostPID": true})), "hostPID"),
            (pod(json!({"hostIPC": true})), "hostIPC"),
            (pod(json!({"nodeName": "a"})), "nodeName"),
            (pod(json!({"volumes": [{"name": "a", "hostPath": {}}]})), "volumes[0]"),
            (pod(json!({"volumes": [{"name": "a", "emptyDir": {}, "nfs": {}}]})), "volumes[0]"),
            (container(json!({"ports": [{"hostPort": 80}]})), "ports[0].hostPort"),
            (
                container(json!({"lifecycle": {"preStop": {"httpGet": {"host": "a"}}}})),
                "httpGet.host",
            ),
            (container(json!({"startupProbe": {"tcpSocket": {"host": "a"}}})), "tcpSocket.host"),
            (container(json!({"$retainKeys": []})), "podTemplate.spec"),
            (json!({"metadata": {"annotations": apparmor}}), "metadata.annotations"),
        ] {
            let paths = rejected_paths(template);
            assert!(paths.len() == 1 && paths[0].ends_with(field), "{field}: {paths:?}");
        }
    }

    #[test]
    fn unprivileged_settings_are_accepted() {
        let context = json!({
            "privileged": false, "allowPrivilegeEscalation": false, "runAsUser": 7, "procMount": null,
            "capabilities": {"add": ["NET_BIND_SERVICE"], "drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"}, "seLinuxOptions": {"level": "s0:c1,c2"},
        });
        let sidecar =
            json!({"name": "proxy", "securityContext": context, "ports": [{"hostPort": 0}]});
        let volumes = json!([{"name": "a", "secret": {}, "hostPath": null}]);
        let spec = json!({"hostNetwork": false, "containers": [sidecar], "volumes": volumes});
        let paths = rejected_paths(json!({"securityContext": {}, "spec": spec}));
        assert_eq!(paths, Vec::<String>::new());
    }
}
