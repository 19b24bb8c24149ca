//! Simulates common admission policies, which reject objects for their content.

use serde_json::Value;

use super::{add_ons::MESH_IMAGE, denial::denied_by_policy};
use crate::{
    api::{
        ApiResult, ApiServer, Resource,
        resource::{PODS, SERVICES},
    },
    object::Meta,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AdmissionPolicy {
    /// Each container of a new pod needs a readiness and a liveness probe, as with Gatekeeper's `K8sRequiredProbes`.
    /// The service mesh's sidecar is exempt.
    RequiredProbes,
    /// No two Services in a namespace may have the same selector, as on AKS Automatic.
    UniqueServiceSelectors,
}

impl ApiServer {
    /// Enforces `policy` from now on. Existing objects are not checked until they change.
    pub fn enforce_admission_policy(&mut self, policy: AdmissionPolicy) {
        self.policies.push(policy);
    }

    /// The error imitates a denial by a ValidatingAdmissionPolicy.
    pub(super) fn check_policies(
        &self,
        resource: &Resource,
        object: &Value,
        is_new: bool,
    ) -> ApiResult<()> {
        let denial = self.policies.iter().find_map(|policy| match policy {
            AdmissionPolicy::RequiredProbes if resource.id == PODS.id && is_new => {
                Some(("required-probes", find_missing_probe(object)?))
            }
            AdmissionPolicy::UniqueServiceSelectors if resource.id == SERVICES.id => {
                Some(("unique-service-selector", self.find_equal_selector(object)?))
            }
            _ => None,
        });
        denial.map_or(Ok(()), |(policy, why)| Err(denied_by_policy(resource, object, policy, &why)))
    }

    fn find_equal_selector(&self, service: &Value) -> Option<String> {
        let selector = Some(&service["spec"]["selector"]).filter(|it| !it.is_null())?;
        let all = self.list(&SERVICES, Some(service.namespace()));
        let mut others = all.iter().filter(|it| it.name() != service.name());
        let same = others.find(|it| it["spec"]["selector"] == *selector)?;
        Some(format!("same selector as service <{}>", same.name()))
    }
}

fn find_missing_probe(pod: &Value) -> Option<String> {
    let mut containers =
        pod.items("/spec/containers").iter().filter(|it| it["image"] != MESH_IMAGE);
    containers.find_map(|container| {
        let mut probes = ["readinessProbe", "livenessProbe"].into_iter();
        let missing = probes.find(|probe| container[probe].is_null())?;
        Some(format!("Container <{}> has no <{missing}>", container.text("/name")))
    })
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;

    fn create(api: &mut ApiServer, resource: &Resource, name: &str, spec: Value) -> Option<String> {
        let object = json!({"metadata": {"namespace": "default", "name": name}, "spec": spec});
        api.create(Timestamp::UNIX_EPOCH, "test", resource, object).err().map(|it| it.message)
    }

    #[test]
    fn a_pod_needs_both_probes() {
        let mut api = ApiServer::new(1);
        api.enforce_admission_policy(AdmissionPolicy::RequiredProbes);
        let probe = json!({"tcpSocket": {"port": 80}});
        let mut spec =
            json!({"containers": [{"name": "a", "image": "i", "readinessProbe": probe}]});
        let denial = create(&mut api, &PODS, "web", spec.clone()).expect("a denial");
        assert!(denial.ends_with("Container <a> has no <livenessProbe>"), "{denial}");
        spec["containers"][0]["livenessProbe"] = probe;
        assert_eq!(create(&mut api, &PODS, "web", spec), None);
    }

    #[test]
    fn two_services_need_different_selectors() {
        let mut api = ApiServer::new(1);
        api.enforce_admission_policy(AdmissionPolicy::UniqueServiceSelectors);
        let spec = |app| json!({"selector": {"app": app}, "ports": [{"port": 80}]});
        assert_eq!(create(&mut api, &SERVICES, "first", spec("web")), None);
        assert_eq!(create(&mut api, &SERVICES, "other", spec("shop")), None);
        let denial = create(&mut api, &SERVICES, "second", spec("web")).expect("a denial");
        assert!(denial.ends_with("same selector as service <first>"), "{denial}");
    }
}
