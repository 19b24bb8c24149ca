//! The tenant policy, with which an administrator limits what users may request in the operator's custom resources.
//!
//! Invariants: the policy checks a spec after parsing, which is the form that the operator acts on. A different
//! spelling of a field therefore cannot bypass the policy. A spec that has other errors is checked too.

use std::net::IpAddr;

use serde_json::Value;

use super::{
    EtcdBackup, EtcdCluster, IssuerReference, SpecError, Store, field_selector::select_fields,
    pod_security::ReportViolationFn, references::FieldPathAndObjectName,
};

const CERT_MANAGER_GROUP: &str = "cert-manager.io";

/// Limits what the author of an EtcdCluster or EtcdBackup can make the operator do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantPolicy {
    /// Whether restricted mode is on. This mode rejects privileged pod settings and `externalIPs`. It also enforces the
    /// allowlists for ServiceAccounts and issuers, and that for joins even if the target consents.
    pub restricted: bool,
    /// The ServiceAccounts that a spec may use in restricted mode. Each entry is `NAMESPACE/NAME`, or just `NAME` to
    /// match in every namespace. The `default` ServiceAccount is always allowed.
    pub allowed_service_accounts: Vec<String>,
    /// The certificate issuers that a spec may use in restricted mode. Each entry is `KIND/NAME`, or just `NAME` to
    /// match every kind. `Issuer/*` allows all cert-manager Issuers in the cluster's own namespace.
    pub allowed_issuers: Vec<String>,
    /// Hosts outside its own namespace that a cluster may join: host names, IP addresses, `*.SUFFIX`, or `*` for all.
    pub allowed_join_targets: Vec<String>,
}

impl TenantPolicy {
    /// Records a validation error in `cluster.spec.refused` for each setting that the policy forbids.
    pub(crate) fn enforce_on_cluster(&self, cluster: &mut EtcdCluster) {
        if !self.restricted {
            return;
        }
        let namespace = cluster.metadata.namespace.as_deref().unwrap_or_default();
        let spec = &mut cluster.spec;
        let mut errors = std::mem::take(&mut spec.refused);
        let reject: &mut ReportViolationFn<'_> =
            &mut |path, setting, advice| add_violation(&mut errors, path, setting, advice);
        spec.pod_template.reject_privileged_settings(reject);
        if let Some(common) = &spec.common_metadata {
            common.reject_unconfined_profiles("spec.commonMetadata.annotations", reject);
        }
        for field in ["serviceAccountName", "serviceAccount"] {
            let found = select_fields(&spec.pod_template.spec, "spec.podTemplate.spec", field);
            let names = found.into_iter().filter_map(|(path, name)| Some((path, name.as_str()?)));
            self.check_service_accounts(names.collect(), namespace, reject);
        }
        for (path, store) in spec.backup_stores_with_field_paths() {
            self.check_service_accounts(store.service_account_name_fields(path), namespace, reject);
        }
        let addresses = spec.client_service.as_ref().and_then(|it| it.spec.get("externalIPs"));
        if addresses.and_then(Value::as_array).is_some_and(|it| !it.is_empty()) {
            let advice = "remove the field, and use a LoadBalancer or NodePort Service";
            reject("spec.clientService.spec.externalIPs", "is set", advice);
        }
        let issuer = spec.tls.as_ref().and_then(|it| it.issuer_ref.as_ref());
        if let Some(IssuerReference { kind, name, .. }) =
            issuer.filter(|it| !self.is_issuer_allowed(it))
        {
            let advice = format!(
                "remove the field, or ask your Kubernetes administrator to add {kind}/{name} to \
                 the operator's flag --allowed-issuers"
            );
            let setting = format!("is an issuer outside the allowlist ({kind} {name})");
            reject("spec.tls.issuerRef", &setting, &advice);
        }
        let encrypts = spec.backup.as_ref().is_some_and(|it| it.encryption.is_some());
        spec.encryption_unclear |= encrypts && !errors.is_empty();
        spec.refused = errors;
    }

    /// Checks the ServiceAccounts that the store of `backup` refers to, and records an error in `backup.spec.refused`
    /// for each one that the tenant policy forbids.
    pub(crate) fn enforce_on_backup(&self, backup: &mut EtcdBackup) {
        let Some(store) = backup.spec.store.as_ref().filter(|_| self.restricted) else { return };
        let namespace = backup.metadata.namespace.as_deref().unwrap_or_default();
        let errors = &mut backup.spec.refused;
        let reject: &mut ReportViolationFn<'_> =
            &mut |path, setting, advice| add_violation(errors, path, setting, advice);
        let accounts = store.service_account_name_fields("spec.store");
        self.check_service_accounts(accounts, namespace, reject);
    }

    /// Checks that the policy allows the ServiceAccount that a restore would use to read `store`.
    ///
    /// This separate check is needed because `store` may come from an unchecked EtcdBackup: one that was read directly
    /// from the API server, or that completed before restricted mode was turned on.
    pub(crate) fn check_restore_store(&self, store: &Store, namespace: &str) -> Result<(), String> {
        let mut errors = Vec::new();
        if self.restricted {
            let reject: &mut ReportViolationFn<'_> =
                &mut |path, setting, advice| add_violation(&mut errors, path, setting, advice);
            let accounts = store.service_account_name_fields("the backup's store");
            self.check_service_accounts(accounts, namespace, reject);
        }
        if errors.is_empty() { Ok(()) } else { Err(SpecError::join_as_sentences(&errors)) }
    }

    pub(crate) fn is_host_in_join_allowlist(&self, host: &str) -> bool {
        let host = normalize_host(host);
        let mut entries = self.allowed_join_targets.iter().map(|it| normalize_host(it));
        entries.any(|entry| match entry.strip_prefix('*') {
            Some("") => true,
            Some(suffix) => suffix.starts_with('.') && host.ends_with(suffix),
            None => !entry.is_empty() && entry == host,
        })
    }

    fn check_service_accounts(
        &self,
        references: Vec<FieldPathAndObjectName<'_>>,
        namespace: &str,
        reject: &mut ReportViolationFn<'_>,
    ) {
        for (path, name) in references {
            let is_listed = |entry: &String| match entry.split_once('/') {
                Some(qualified) => qualified == (namespace, name),
                None => entry == name,
            };
            let is_default = name.is_empty() || name == "default";
            if !is_default && !self.allowed_service_accounts.iter().any(is_listed) {
                let advice = format!(
                    "remove the field, or ask your Kubernetes administrator to add \
                     {namespace}/{name} to the operator's flag --allowed-service-accounts"
                );
                reject(&path, &format!("is {name:?}"), &advice);
            }
        }
    }

    fn is_issuer_allowed(&self, issuer: &IssuerReference) -> bool {
        self.allowed_issuers.iter().any(|entry| match entry.split_once('/') {
            // In another API group, a kind of the same name may be cluster-scoped.
            Some((kind, "*")) => {
                kind.eq_ignore_ascii_case(&issuer.kind) && issuer.group == CERT_MANAGER_GROUP
            }
            Some((kind, name)) => kind.eq_ignore_ascii_case(&issuer.kind) && name == issuer.name,
            None => *entry == issuer.name,
        })
    }
}

fn add_violation(errors: &mut Vec<SpecError>, path: &str, setting: &str, advice: &str) {
    let message = format!(
        "{path} {setting}. This is not allowed while the operator runs in restricted mode. To fix \
         this, {advice}"
    );
    SpecError::new(path, &message).append_to_capped_list(errors);
}

/// Normalizes a host for comparison: lowercases a name and drops its final dot, or canonicalizes an IP address.
fn normalize_host(host: &str) -> String {
    let host = host.trim().trim_matches(['[', ']']).trim_end_matches('.');
    host.parse::<IpAddr>().map_or_else(|_| host.to_ascii_lowercase(), |it| it.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::EtcdClusterSpec;

    fn restricted() -> TenantPolicy {
        TenantPolicy {
            restricted: true,
            allowed_service_accounts: vec![
                "etcd".into(),
                "shop/backups".into(),
                "bank/admin".into(),
            ],
            allowed_issuers: vec!["corp".into(), "ClusterIssuer/public".into(), "Issuer/*".into()],
            allowed_join_targets: Vec::new(),
        }
    }

    fn object(spec: &Value) -> Value {
        json!({"metadata": {"name": "demo", "namespace": "shop"}, "spec": spec})
    }

    fn enforced(policy: &TenantPolicy, spec: &Value) -> EtcdClusterSpec {
        let mut cluster: EtcdCluster = serde_json::from_value(object(spec)).unwrap();
        policy.enforce_on_cluster(&mut cluster);
        cluster.spec
    }

    fn store(account: &str) -> Value {
        json!({"s3": {"bucket": "b", "serviceAccountName": account}})
    }

    #[test]
    fn only_restricted_mode_rejects_and_names_the_field() {
        let pod = |spec: Value| json!({"podTemplate": {"spec": spec}});
        let restore = json!({"restore": {"file": "f", "store": store("admin")}});
        let service = json!({"spec": {"externalIPs": ["192.0.2.1"]}});
        let external = json!({"name": "a", "kind": "Issuer", "group": "example.org"});
        for (spec, field) in [
            (json!({"PodTemplate": {"Spec": {"hostPID": true}}}), "podTemplate.spec.hostPID"),
            (
                pod(json!({"priorityClassName": "system-node-critical"})),
                "podTemplate.priorityClassName",
            ),
            (
                pod(json!({"securityContext": {"runAsUser": 0}})),
                "podTemplate.securityContext.runAsUser",
            ),
            (
                json!({"podTemplate": {"securitycontext": {"RunAsUser": "0"}}}),
                "podTemplate.securityContext.runAsUser",
            ),
            (pod(json!({"serviceAccountName": "admin"})), "podTemplate.spec.serviceAccountName"),
            (
                pod(json!({"serviceAccountName": "", "serviceAccount": "admin"})),
                "podTemplate.spec.serviceAccount",
            ),
            (json!({"backup": {"store": store("admin")}}), "backup.store.s3.serviceAccountName"),
            (json!({"bootstrap": restore}), "bootstrap.restore.store.s3.serviceAccountName"),
            (json!({"clientService": service}), "clientService.spec.externalIPs"),
            (
                json!({"tls": {"issuerRef": {"name": "a", "kind": "ClusterIssuer"}}}),
                "tls.issuerRef",
            ),
            (json!({"tls": {"issuerRef": external}}), "tls.issuerRef"),
        ] {
            assert_eq!(enforced(&TenantPolicy::default(), &spec).refused, [], "{spec}");
            let errors = enforced(&restricted(), &spec).refused.join("; ");
            assert!(errors.starts_with(&format!("spec.{field} is")), "{spec}: {errors}");
            assert!(errors.contains("the operator runs in restricted mode. To fix"), "{errors}");
        }
    }

    #[test]
    fn spellings_that_the_policy_does_not_know_are_invalid() {
        let sidecar = json!({"name": "a", "image": "a", "SecurityContext": {"privileged": true}});
        for spec in [
            json!({"podTemplate": {"spec": {"HostPID": true}}}),
            json!({"podTemplate": {"spec": {"containers": [sidecar]}}}),
            json!({"podTemplate": {"spec": {"securityContext": {"RunAsUser": 0}}}}),
            json!({"clientService": {"spec": {"externalIps": ["192.0.2.1"]}}}),
            json!({"clientService": {"spec": {"externalIPs": "192.0.2.1"}}}),
        ] {
            assert!(!enforced(&restricted(), &spec).refused.is_empty(), "{spec}");
        }
    }

    #[test]
    fn listed_service_accounts_and_issuers_are_accepted() {
        for (account, kind, issuer) in [
            ("default", "Issuer", "any"),
            ("etcd", "ClusterIssuer", "corp"),
            ("backups", "ClusterIssuer", "public"),
        ] {
            let spec = json!({
                "podTemplate": {"spec": {"serviceAccountName": account}},
                "backup": {"store": store(account)},
                "tls": {"issuerRef": {"kind": kind, "name": issuer}},
            });
            assert_eq!(enforced(&restricted(), &spec).refused, []);
        }
        let nothing_listed = TenantPolicy { restricted: true, ..TenantPolicy::default() };
        let spec = json!({"tls": {"issuerRef": "own"}});
        assert_eq!(enforced(&nothing_listed, &spec).refused.len(), 1);
    }

    #[test]
    fn a_rejected_spec_keeps_its_request_for_encryption() {
        let key = "age1e45hc039urec5smhyzpam4lqa44uz9sdfxtj4ezmwcr7ujmmkytq66kywn";
        let is_unclear = |account: &str, encryption: Value| {
            let spec = json!({"backup": {"store": store(account), "encryption": encryption}});
            enforced(&restricted(), &spec).encryption_unclear
        };
        assert!(is_unclear("admin", json!({"recipients": [key]})));
        assert!(!is_unclear("etcd", json!({"recipients": [key]})));
        assert!(!is_unclear("admin", Value::Null));
    }

    #[test]
    fn the_store_of_a_backup_is_checked() {
        let errors = |policy: TenantPolicy, account: &str| {
            let spec = json!({"clusterRef": "demo", "store": store(account)});
            let mut backup: EtcdBackup = serde_json::from_value(object(&spec)).unwrap();
            policy.enforce_on_backup(&mut backup);
            backup.spec.refused.join("; ")
        };
        assert!(errors(restricted(), "admin").starts_with("spec.store.s3.serviceAccountName is"));
        assert_eq!(errors(restricted(), "backups"), "");
        assert_eq!(errors(TenantPolicy::default(), "admin"), "");
    }

    #[test]
    fn join_targets_are_hosts_addresses_or_suffixes() {
        let entries =
            ["Etcd.example.org", "*.old.example.org", "192.0.2.1", "2001:db8:0::1", "*org", ""];
        let allowed_join_targets = entries.map(str::to_owned).to_vec();
        let policy = TenantPolicy { allowed_join_targets, ..TenantPolicy::default() };
        for host in ["etcd.EXAMPLE.org.", "a.b.old.example.org", "192.0.2.1", "2001:DB8::1"] {
            assert!(policy.is_host_in_join_allowlist(host), "{host}");
        }
        for host in ["a.etcd.example.org", "old.example.org", "bold.example.org", "192.0.2.10", ""]
        {
            assert!(!policy.is_host_in_join_allowlist(host), "{host}");
        }
        let open = TenantPolicy { allowed_join_targets: vec!["*".to_owned()], ..policy };
        assert!(open.is_host_in_join_allowlist("192.0.2.10"));
    }

    #[test]
    fn a_restore_cannot_use_an_unlisted_service_account() {
        let check = |account| {
            restricted()
                .check_restore_store(&serde_json::from_value(store(account)).unwrap(), "shop")
        };
        assert_eq!(check("backups"), Ok(()));
        assert!(check("admin").is_err_and(|why| why.contains("--allowed-service-accounts")));
    }
}
