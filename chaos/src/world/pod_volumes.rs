//! Finds the volumes of a simulated pod.

use simulator::{
    kubernetes::api::{
        ApiServer,
        resource::{PERSISTENT_VOLUME_CLAIMS, PODS},
    },
    world::World as Kubernetes,
};

use super::NAMESPACE;

pub(super) fn pod_volume_names(kubernetes: &Kubernetes, pod: &str) -> Vec<String> {
    kubernetes.with_api_server_state(|api| {
        let Some(pod) = api.get(&PODS, NAMESPACE, pod) else { return Vec::new() };
        let names = pod["spec"]["volumes"].as_array().into_iter().flatten().filter_map(|volume| {
            bound_volume_name(api, volume["persistentVolumeClaim"]["claimName"].as_str()?)
        });
        names.collect()
    })
}

pub(super) fn bound_volume_name(api: &ApiServer, claim: &str) -> Option<String> {
    let claim = api.get(&PERSISTENT_VOLUME_CLAIMS, NAMESPACE, claim)?;
    Some(claim["spec"]["volumeName"].as_str()?.to_owned())
}
