//! The `pause`, `resume`, `fence`, `unfence` and `restart` commands, which work by setting annotations.

use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, api::Patch};
use operator::{
    EtcdCluster,
    api::{FENCED_ANNOTATION, PAUSED_ANNOTATION},
    cluster::identity::RESTART_ANNOTATION,
};
use serde_json::json;

use crate::{
    PluginError, PluginResult, Session, annotate_if_unchanged, fail_with_message, map_kube_error,
    plugin_patch_params,
};

/// The maximum number of attempts to write the fence annotation. An attempt fails if it races with a status update.
const MAX_FENCE_ATTEMPTS: usize = 10;

/// Pauses the cluster, so that the operator makes no changes to it.
///
/// # Errors
/// Fails if the annotation cannot be written.
pub async fn pause(session: &Session, name: &str) -> PluginResult<String> {
    session.annotate(name, PAUSED_ANNOTATION, Some("true")).await?;
    let resume = session.format_plugin_command("resume", name);
    Ok(format!(
        "EtcdCluster {name} is paused: etcd keeps running, but the operator will not change or \
         repair members, or renew certificates. To resume, run {resume}\n"
    ))
}

/// Resumes a paused cluster.
///
/// # Errors
/// Fails if the annotation cannot be removed.
pub async fn resume(session: &Session, name: &str) -> PluginResult<String> {
    session.annotate(name, PAUSED_ANNOTATION, None).await?;
    Ok(format!(
        "EtcdCluster {name} is no longer paused: the operator applies any pending changes\n"
    ))
}

/// Fences a member if `should_fence` is true, or unfences it. A fenced member is stopped but keeps its pod and volume.
///
/// # Errors
/// Fails if the member does not exist or the annotation cannot be written.
pub async fn fence(
    session: &Session,
    name: &str,
    member: &str,
    should_fence: bool,
) -> PluginResult<String> {
    for _ in 0..MAX_FENCE_ATTEMPTS {
        let cluster = session.get_cluster(name).await?;
        let (member, fenced) =
            member_name_and_new_fence_annotation(&cluster, member, should_fence)?;
        let (api, value) =
            (session.namespaced_api(), Some(fenced.as_str()).filter(|it| !it.is_empty()));
        let written = annotate_if_unchanged(&api, &cluster, FENCED_ANNOTATION, value).await;
        if !written.map_err(map_kube_error(format!("annotate EtcdCluster {name}")))? {
            continue;
        }
        let later = message_suffix_if_paused(&cluster);
        let unfence = session.format_plugin_command("unfence", &format!("{name} {member}"));
        return Ok(match should_fence {
            true => format!(
                "member {member} will stop as soon as that is safe{later}. The member's pod and \
                 volume are kept. To start the member again, run {unfence}\n"
            ),
            false => format!("member {member} will start again{later}\n"),
        });
    }
    fail_with_message(format!(
        "failed to annotate EtcdCluster {name}: every attempt conflicted with another write. Try again"
    ))
}

/// Computes the fence annotation with `member` added (if `should_fence`) or removed. Returns the member's full name and
/// the new annotation value.
fn member_name_and_new_fence_annotation(
    cluster: &EtcdCluster,
    member: &str,
    should_fence: bool,
) -> PluginResult<(String, String)> {
    let name = &cluster.name_any();
    let known: Vec<_> = cluster.status.iter().flat_map(|status| &status.members).collect();
    let names: Vec<&str> = known.iter().map(|it| it.name.as_str()).collect();
    // A former member can still be removed from the annotation.
    let member = match find_member(name, member, &names) {
        Ok(member) => member.to_owned(),
        Err(_) if !should_fence => member.split('/').next().unwrap_or_default().to_owned(),
        Err(unknown) => return Err(unknown),
    };
    let is_meant = |it: &String| {
        let it = it.split('/').next().unwrap_or_default();
        it == member || format!("{name}-{it}") == member || format!("{name}-{member}") == it
    };
    let mut fenced = cluster.fenced_member_names();
    // A name that is neither listed nor a member's is a typo.
    if !fenced.iter().any(is_meant) {
        find_member(name, &member, &names)?;
    }
    fenced.retain(|it| !is_meant(it));
    // Include the member ID, so that a replacement with the same name is not fenced.
    let id = known.iter().find(|it| it.name == member).map(|it| &it.id).filter(|_| should_fence);
    fenced.extend(id.map(|id| format!("{member}/{id}")));
    Ok((member, fenced.join(",")))
}

fn message_suffix_if_paused(cluster: &EtcdCluster) -> &'static str {
    if cluster.is_paused() {
        ". The cluster is paused, so nothing happens until you resume it"
    } else {
        ""
    }
}

/// Finds a member by its full name (`demo-1`) or its ordinal (`1`).
pub(crate) fn find_member<'a>(
    cluster: &str,
    member: &str,
    members: &[&'a str],
) -> PluginResult<&'a str> {
    if members.is_empty() {
        return fail_with_message(format!(
            "no members of EtcdCluster {cluster} were found, so member {member} cannot be \
             selected. Check that the cluster is running"
        ));
    }
    let full = format!("{cluster}-{member}");
    let found = members.iter().find(|it| **it == member || **it == full);
    found.copied().ok_or_else(|| {
        let has = members.join(", ");
        PluginError::Refused(format!(
            "EtcdCluster {cluster} has no member {member}. Its members are {has}"
        ))
    })
}

/// Requests a restart of one member, or of all members one at a time.
///
/// # Errors
/// Fails if the member does not exist or a pod cannot be annotated.
pub async fn restart(session: &Session, name: &str, member: Option<&str>) -> PluginResult<String> {
    let cluster = session.get_cluster(name).await?;
    let pods = session.namespaced_api::<Pod>();
    let found = session.member_pods(&cluster).await?;
    let names: Vec<String> = found.iter().map(ResourceExt::name_any).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let asked = match member {
        None => names,
        Some(member) => vec![find_member(name, member, &names)?],
    };
    let patch = Patch::Merge(json!({"metadata": {"annotations": {RESTART_ANNOTATION: ""}}}));
    for pod in &asked {
        let written = pods.patch(pod, &plugin_patch_params(), &patch).await;
        written.map_err(map_kube_error(format!("annotate pod {pod}")))?;
    }
    let later = message_suffix_if_paused(&cluster);
    Ok(match asked.as_slice() {
        [] => format!("EtcdCluster {name} has no pods to restart\n"),
        [one] => format!("member {one} will restart as soon as that is safe{later}\n"),
        all => format!("members {} will restart one at a time{later}\n", all.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use std::{
        convert::Infallible,
        sync::{Arc, Mutex},
    };

    use http::{Method, Request, Response};
    use kube::{Client, client::Body};
    use operator::{
        Backend,
        backend::{SystemClock, TcpDial},
    };
    use serde_json::Value;

    use super::*;

    /// A fake API server on which another client fences `demo-0` right after the first read.
    async fn respond(
        stored: Arc<Mutex<Value>>,
        request: Request<Body>,
    ) -> Result<Response<Body>, Infallible> {
        let is_read = request.method() == Method::GET;
        let body = request.into_body().collect_bytes().await.unwrap();
        let patch: Value = serde_json::from_slice(&body).unwrap_or_default();
        let mut stored = stored.lock().unwrap();
        let (mut code, mut reply) = (200_u16, stored.clone());
        if is_read {
            stored["metadata"]["resourceVersion"] = json!("2");
            stored["metadata"]["annotations"] = json!({FENCED_ANNOTATION: "demo-0/a"});
        } else if patch["metadata"]["resourceVersion"] == "1" {
            (code, reply) = (409, json!({"status": "Failure", "message": "conflict", "code": 409}));
        } else {
            stored["metadata"]["annotations"] = patch["metadata"]["annotations"].clone();
        }
        Ok(Response::builder().status(code).body(reply.to_string().into_bytes().into()).unwrap())
    }

    #[test]
    fn the_error_for_an_unknown_member_lists_the_members_if_there_are_any() {
        let error = |members: &[&str]| find_member("demo", "7", members).unwrap_err().to_string();
        assert!(error(&["demo-0", "demo-1"]).ends_with("Its members are demo-0, demo-1"));
        assert!(error(&[]).contains("no members of EtcdCluster demo were found"));
    }

    #[tokio::test]
    async fn a_concurrent_fence_is_kept() {
        let stored = Arc::new(Mutex::new(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
            "metadata": {"name": "demo", "resourceVersion": "1"},
            "status": {"members": [{"name": "demo-1", "id": "b", "role": "Follower", "healthy": true}]},
        })));
        let shared = Arc::clone(&stored);
        let server = tower::service_fn(move |request| respond(Arc::clone(&shared), request));
        let kube = Client::new(server, "shop");
        let backend = Backend { kube, etcd: Arc::new(TcpDial), clock: Arc::new(SystemClock) };
        let session =
            Session { backend, domain: String::new(), namespace: "shop".into(), context: None };
        fence(&session, "demo", "1", true).await.unwrap();
        let annotations = stored.lock().unwrap()["metadata"]["annotations"].clone();
        assert_eq!(annotations[FENCED_ANNOTATION], "demo-0/a,demo-1/b");
    }

    #[test]
    fn only_a_member_or_a_listed_name_can_be_unfenced() {
        let members = ["demo-0", "demo-1"].map(|name| operator::api::MemberStatus {
            name: name.to_owned(),
            ..Default::default()
        });
        let cluster = serde_json::from_value(serde_json::json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
            "metadata": {"name": "demo", "annotations": {FENCED_ANNOTATION: "demo-1/b,demo-7"}},
            "status": {"members": members},
        }));
        let cluster: EtcdCluster = cluster.expect("a cluster");
        for (typed, expected) in [
            ("1", Some("demo-7")),
            ("demo-1/b", Some("demo-7")),
            ("demo-7", Some("demo-1/b")),
            ("demo-0", Some("demo-1/b,demo-7")),
            ("Demo-1", None),
        ] {
            let remaining = member_name_and_new_fence_annotation(&cluster, typed, false);
            assert_eq!(remaining.ok().map(|it| it.1).as_deref(), expected, "{typed}");
        }
    }
}
