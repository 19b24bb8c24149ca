//! Compares an observation with a scenario's expectations. Each error says what is missing.

use chaos::Observation;

pub(crate) fn check_status_is_current(observed: &Observation) -> Result<(), String> {
    let resource = observed.resource.as_ref().ok_or("there is no EtcdCluster")?;
    let is_current = resource.observed_generation == Some(resource.generation);
    is_current.then_some(()).ok_or("the status does not reflect the latest spec yet".to_owned())
}

pub(crate) fn check_condition(
    observed: &Observation,
    kind: &str,
    expected: bool,
) -> Result<(), String> {
    let resource = observed.resource.as_ref().ok_or("there is no EtcdCluster")?;
    match resource.condition_status(kind) {
        Some(reported) if reported == expected => Ok(()),
        Some(reported) => Err(format!("the status says {kind}={reported}")),
        None => Err(format!("the status condition {kind} is missing or Unknown")),
    }
}

pub(crate) fn check_status_mentions(observed: &Observation, text: &str) -> Result<(), String> {
    let resource = observed.resource.as_ref().ok_or("there is no EtcdCluster")?;
    if resource.conditions.iter().any(|it| it.reason.contains(text) || it.message.contains(text)) {
        return Ok(());
    }
    let conditions = resource.conditions.iter();
    let reported: Vec<String> =
        conditions.map(|it| format!("{} (\"{}\")", it.reason, it.message)).collect();
    Err(format!("the status says only: {}", reported.join(", ")))
}

/// Returns the completion time of the last drill (restore test), if it passed.
pub(crate) fn last_passed_drill_time(observed: &Observation) -> Option<String> {
    observed.resource.as_ref()?.drilled.clone()
}

/// Returns each pod's UID, restart count and member ID, which must not change in a stable cluster.
pub(crate) fn pod_identities(observed: &Observation) -> Vec<(&str, u32, Option<u64>)> {
    let pods = observed.pods.iter();
    pods.map(|pod| (pod.uid.as_str(), pod.restarts, pod.member.as_ref().map(|it| it.id))).collect()
}
