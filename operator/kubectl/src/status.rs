//! The `status` command: shows a cluster's problems, the operator's progress and the user's next steps.
//!
//! Invariant: if the user lacks some permissions, the command shows what it can read and notes what is missing.

use std::fmt::Write;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{api::core::v1::Event, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{ResourceExt, api::ListParams};
use operator::{
    EtcdCluster,
    api::{BACKED_UP, DEGRADED, EtcdClusterStatus, MEMBERS_SPREAD, PROGRESSING, READY},
    error::error_chain_to_string,
    explain::{Explanation, explain},
};
use serde_json::json;

use crate::{PluginResult, Session, manual, members};

/// Maximum number of warning events to show. Older events usually repeat the recent ones.
const MAX_WARNING_EVENTS: usize = 5;

/// Returns the conditions that need attention, most severe first and without duplicate messages.
#[must_use]
pub(crate) fn problem_conditions(status: &EtcdClusterStatus) -> Vec<&Condition> {
    let mut found: Vec<&Condition> = Vec::new();
    let order = |it: &&Condition| match it.type_.as_str() {
        PROGRESSING => 2,
        READY => 3,
        DEGRADED => 0,
        MEMBERS_SPREAD => 4,
        _ => 1,
    };
    let mut all: Vec<_> = status.conditions.iter().filter(|it| needs_attention(it)).collect();
    all.sort_by_key(order);
    for condition in all {
        let is_duplicate = found.iter().any(|it| it.message == condition.message);
        // `Ready` only summarizes the other conditions of the members.
        if !is_duplicate && (are_members_unaffected(&found) || condition.type_ != READY) {
            found.push(condition);
        }
    }
    found
}

fn are_members_unaffected(problems: &[&Condition]) -> bool {
    problems.iter().all(|it| [BACKED_UP, MEMBERS_SPREAD].contains(&it.type_.as_str()))
}

fn needs_attention(condition: &Condition) -> bool {
    let bad =
        if [DEGRADED, PROGRESSING].contains(&condition.type_.as_str()) { "True" } else { "False" };
    condition.status == bad
}

/// Returns a cluster's status and the output of [`explain`] as JSON.
///
/// # Errors
/// See [`cluster_status`].
pub async fn cluster_status_as_json(session: &Session, name: &str) -> PluginResult<String> {
    let cluster = session.get_cluster(name).await?;
    let explained = explain(&session.backend, &session.domain, &session.namespace, name).await;
    let (explanation, failed) = match explained {
        Ok(explanation) => (Some(explanation), None),
        Err(failure) => (None, Some(error_chain_to_string(&failure))),
    };
    let output =
        json!({"status": cluster.status, "explanation": explanation, "notExplained": failed});
    Ok(format!("{output:#}\n"))
}

/// Returns the human-readable status of one cluster: conditions, pending approvals, members and warning events.
///
/// # Errors
/// Fails if the cluster does not exist or cannot be read.
pub async fn cluster_status(session: &Session, name: &str) -> PluginResult<String> {
    let cluster = session.get_cluster(name).await?;
    let status = cluster.status.clone().unwrap_or_default();
    let problems = problem_conditions(&status);
    let mut text = format_outdated_status_note(&cluster).unwrap_or_default();
    text += &format_conditions(&status, &problems, session.backend.clock.now());
    text += &format_next_steps(&status, name, &session.namespace);
    let offers = crate::approve::pending_approvals(&status);
    if !offers.is_empty() {
        text += "Pending approvals\n";
        for offer in offers {
            let approve =
                session.format_plugin_command("approve", &format!("{name} {}", offer.word));
            let _ = writeln!(text, "  {approve}");
        }
        text.push('\n');
    }
    text += &describe_members(session, &cluster, &problems).await;
    if !problems.is_empty() {
        text += &fetch_and_format_warning_events(session, name).await;
    }
    Ok(text)
}

/// Returns a note if the status describes an older generation of the spec.
fn format_outdated_status_note(cluster: &EtcdCluster) -> Option<String> {
    let current = cluster.metadata.generation?;
    let status = cluster.status.as_ref().filter(|it| !it.is_unreported())?;
    if let Some(note) = status.describe_missing_shard() {
        return Some(format!("Warning: {note}.\n\n"));
    }
    let observed = status.observed_generation?;
    // Kubernetes also raises the generation when a deletion starts.
    (observed < current && cluster.metadata.deletion_timestamp.is_none()).then(|| {
        format!(
            "The conditions below describe an older spec (generation {observed}). The operator has \
             not yet reported on generation {current}. \
             If this note persists, check that the operator is running, and read its log.\n\n"
        )
    })
}

fn format_conditions(
    status: &EtcdClusterStatus,
    problems: &[&Condition],
    now: Timestamp,
) -> String {
    let mut text = String::new();
    let progressing = status.conditions.iter().find(|it| it.type_ == PROGRESSING);
    if let Some(paused) = progressing.filter(|it| it.reason == "Paused" && it.status == "False") {
        let _ = writeln!(text, "Paused\n  {}\n", paused.message);
    }
    if are_members_unaffected(problems) {
        let health = status.conditions.iter().find(|it| it.type_ == DEGRADED);
        let health =
            health.map_or("the operator has not reconciled this cluster yet", |it| &it.message);
        let _ = writeln!(text, "{health}\n");
    }
    for it in problems {
        let since = format_age(now.duration_since(it.last_transition_time.0));
        let Condition { reason, type_, status, message, .. } = it;
        let _ = writeln!(text, "{reason} (condition {type_} has been {status} for {since})");
        let _ = writeln!(text, "  {message}");
        if manual::has_section(reason) {
            let _ = writeln!(text, "  For details, run: kubectl etcd manual {reason}");
        }
        text.push('\n');
    }
    text
}

fn format_next_steps(status: &EtcdClusterStatus, name: &str, namespace: &str) -> String {
    let mut text = String::new();
    if let Some(deadline) = &status.deadline {
        let _ = writeln!(text, "No step is needed yet: expect Ready by {}.\n", deadline.0);
    }
    for steps in status.next_steps.chunk_by(|one, other| one.reason == other.reason) {
        let choice = if steps.len() > 1 { " (choose one)" } else { "" };
        let _ = writeln!(text, "Next steps for {}{choice}", steps[0].reason);
        for step in steps {
            let _ = writeln!(text, "  {} ({}):", step.goal, step.loses);
            for action in &step.actions {
                let _ = writeln!(text, "    {}", action.render(name, namespace));
            }
        }
        text.push('\n');
    }
    text
}

/// Formats an age, which is negative if the clocks differ.
fn format_age(age: SignedDuration) -> String {
    operator::k8s::time::format_rough_duration(age.try_into().unwrap_or_default())
}

/// Describes the members by querying them with [`explain`]. If the query fails, shows the members from the status.
async fn describe_members(
    session: &Session,
    cluster: &EtcdCluster,
    problems: &[&Condition],
) -> String {
    let name = cluster.name_any();
    let explained = explain(&session.backend, &session.domain, &session.namespace, &name).await;
    let why = match &explained {
        Ok(explanation) => first_error_if_all_queries_failed(explanation).map(str::to_owned),
        Err(failure) => Some(error_chain_to_string(failure)),
    };
    match (explained, why) {
        (Ok(mut explanation), None) => {
            let is_shown = |reason: &str| problems.iter().any(|it| it.reason == reason);
            if let Some(waiting) = explanation.waiting.as_mut().filter(|it| is_shown(it.reason)) {
                "see the condition above".clone_into(&mut waiting.message);
            }
            explanation.to_string()
        }
        (_, why) => format!(
            "The members could not be queried: {}\nThe operator last reported:\n{}",
            why.unwrap_or_default(),
            members::format_member_table(session, cluster).await
        ),
    }
}

/// Returns the query error of the first running member, but only if the queries to all running members failed. When
/// they all fail, port forwarding is probably broken.
fn first_error_if_all_queries_failed(explanation: &Explanation) -> Option<&str> {
    let mut running =
        explanation.members.iter().filter(|it| it.has_query_failed.is_some()).peekable();
    let first = running.peek()?.says.as_str();
    running.all(|it| it.has_query_failed == Some(true)).then_some(first)
}

async fn fetch_and_format_warning_events(session: &Session, name: &str) -> String {
    let events = session.namespaced_api::<Event>();
    let warnings = ListParams::default().fields("type=Warning");
    let Ok(list) = events.list(&warnings).await else { return String::new() };
    let mut events = list.items;
    events.retain(|it| names_cluster_or_its_pod_or_pvc(involved_object_name(it), name));
    events.sort_by_key(event_timestamp);
    let mut text = String::new();
    for event in events.iter().rev().take(MAX_WARNING_EVENTS) {
        let ago = event_timestamp(event)
            .map(|at| format_age(session.backend.clock.now().duration_since(at)));
        let object = involved_object_name(event);
        let message = event.message.as_deref().unwrap_or_default().trim();
        let _ = writeln!(text, "warning     {object}, {} ago: {message}", ago.unwrap_or_default());
    }
    text
}

fn involved_object_name(event: &Event) -> &str {
    event.involved_object.name.as_deref().unwrap_or_default()
}

pub(crate) fn names_cluster_or_its_pod_or_pvc(object: &str, cluster: &str) -> bool {
    let is_pod = |name: &str| {
        let rest = name.strip_prefix(cluster).and_then(|it| it.strip_prefix('-'));
        rest.is_some_and(|rest| {
            let ordinal = rest.trim_start_matches("drill-").trim_end_matches("-seed");
            ordinal.parse::<u32>().is_ok() || ["restore", "follow"].contains(&rest)
        })
    };
    // PVCs are named `data-UID-CLUSTER-ORDINAL`.
    let pvc = object.strip_prefix("data-").and_then(|it| it.split_once('-'));
    object == cluster || is_pod(object) || pvc.is_some_and(|(_, member)| is_pod(member))
}

fn event_timestamp(event: &Event) -> Option<Timestamp> {
    let repeated = event.last_timestamp.as_ref().map(|it| it.0);
    repeated.or_else(|| event.event_time.as_ref().map(|it| it.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_for_an_older_spec_gets_a_note() {
        let note = |observed: Option<i64>| {
            let cluster = json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
                "metadata": {"name": "demo", "generation": 3},
                "status": {"observedGeneration": observed},
            });
            format_outdated_status_note(&serde_json::from_value(cluster).unwrap())
        };
        let expected = "(generation 2). The operator has not yet reported on generation 3.";
        assert!(note(Some(2)).unwrap().contains(expected));
        assert_eq!(note(Some(3)), None);
        assert_eq!(note(None), None);
    }

    #[test]
    fn a_healthy_cluster_without_a_backup_starts_with_its_health() {
        let condition = |kind: &str, reason: &str, message: &str| {
            json!({"type": kind, "status": "False", "reason": reason, "message": message,
                "lastTransitionTime": "2027-01-01T00:00:00Z"})
        };
        let conditions = [
            condition(BACKED_UP, "NeverYet", "no backup"),
            condition(DEGRADED, "AllHealthy", "every voter is healthy"),
        ];
        let status = serde_json::from_value(json!({"conditions": conditions})).unwrap();
        let text = format_conditions(&status, &problem_conditions(&status), Timestamp::UNIX_EPOCH);
        assert!(text.starts_with("every voter is healthy\n\nNeverYet"), "{text}");
    }

    #[test]
    fn objects_of_a_cluster_with_a_longer_name_are_excluded() {
        let pods = ["demo-0", "demo-12", "demo-0-seed", "demo-drill-0", "demo-follow"];
        for own in pods.into_iter().chain(["demo", "data-5f1c-demo-0"]) {
            assert!(names_cluster_or_its_pod_or_pvc(own, "demo"), "{own}");
        }
        for other in ["demo-other", "demo-other-0", "demo-2-0", "data-5f1c-demo-other-0"] {
            assert!(!names_cluster_or_its_pod_or_pvc(other, "demo"), "{other}");
        }
    }

    #[test]
    fn a_cluster_that_no_shard_manages_gets_a_warning() {
        let note = |lease: &str| {
            let cluster = json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
                "metadata": {"name": "demo", "generation": 3},
                "status": {"observedGeneration": 3, "shardLease": lease},
            });
            format_outdated_status_note(&serde_json::from_value(cluster).unwrap())
        };
        assert!(note("none").unwrap().starts_with("Warning: no shard manages this cluster"));
        assert_eq!(note("shard-a"), None);
    }
}
