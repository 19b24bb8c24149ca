//! Checks whether the client Service has an endpoint. It compares the selector with the pods, as the EndpointSlice
//! controller does, because the operator does not watch EndpointSlices.

use std::collections::BTreeMap;

use crate::{
    cluster::identity::ClusterIdentity,
    observe::{LiveObjects, Observed, PodView},
    resources::pod::IN_CLIENT_SERVICE_LABEL,
    validate::Desired,
};

const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// Returns why the client Service has no endpoint, if it has none.
pub(crate) fn client_service_problem(
    desired: &Desired,
    live: &LiveObjects,
    observed: &Observed,
) -> Option<&'static str> {
    let Some(service) = live.services.get(&desired.identity.client_service_name()) else {
        return Some("this cluster has no client Service");
    };
    let selector = service.spec.as_ref().and_then(|it| it.selector.clone()).unwrap_or_default();
    why_selector_has_no_endpoint(&desired.identity, &selector, &observed.pods)
}

fn why_selector_has_no_endpoint(
    identity: &ClusterIdentity,
    selector: &BTreeMap<String, String>,
    pods: &BTreeMap<u32, PodView>,
) -> Option<&'static str> {
    let common = identity.labels();
    let is_selected = |(ordinal, pod): (&u32, &PodView)| {
        let label = |key: &str| match key {
            IN_CLIENT_SERVICE_LABEL => pod.serving_label.map(|it| it.to_string()),
            POD_NAME_LABEL => Some(identity.member_name(*ordinal)),
            _ => common.get(key).cloned(),
        };
        !selector.is_empty() && selector.iter().all(|(key, it)| label(key).as_ref() == Some(it))
    };
    let mut ready = pods.iter().filter(|(_, pod)| pod.is_served && !pod.terminating).peekable();
    if ready.peek().is_none() {
        return Some("no member's pod is Ready");
    }
    (!ready.any(is_selected)).then_some("the client Service's selector matches no Ready pod")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_selected_pod_that_is_ready_and_not_terminating() {
        let identity = ClusterIdentity::example();
        let has_endpoint = |key: &str, value: &str, pod: &PodView| {
            let mut selector = identity.labels();
            selector.insert(key.to_owned(), value.to_owned());
            why_selector_has_no_endpoint(&identity, &selector, &[(0, pod.clone())].into()).is_none()
        };
        let pod = PodView { is_served: true, serving_label: Some(true), ..PodView::default() };
        assert!(has_endpoint(IN_CLIENT_SERVICE_LABEL, "true", &pod));
        assert!(has_endpoint(POD_NAME_LABEL, &identity.member_name(0), &pod));
        assert!(!has_endpoint("app", "other", &pod));
        for pod in [
            PodView { is_served: false, ..pod.clone() },
            PodView { terminating: true, ..pod.clone() },
            PodView { serving_label: Some(false), ..pod.clone() },
        ] {
            assert!(!has_endpoint(IN_CLIENT_SERVICE_LABEL, "true", &pod), "{pod:?}");
        }
    }
}
