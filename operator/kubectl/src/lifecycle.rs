//! The `pause`, `resume`, `fence`, `unfence` and `restart` commands, which work by setting annotations.

use k8s_openapi::api::core::v1::Pod;
use kube::{ResourceExt, api::Patch};
use operator::{
    EtcdCluster,
    api::{FENCED_ANNOTATION, PAUSED_ANNOTATION},
    cluster::identity::RESTART_ANNOTATION,
};
use serde_json::json;

use crate::{PluginError, Session, kube_error, plugin_patch_params};

/// Pauses the cluster, so that the operator makes no changes to it.
///
/// # Errors
/// Fails if the annotation cannot be written.
pub async fn pause(session: &Session, name: &str) -> Result<String, PluginError> {
    session.annotate(name, PAUSED_ANNOTATION, Some("true")).await?;
    let resume = session.format_command("resume", name);
    Ok(format!(
        "{name} is paused: the operator will not repair it or renew its certificates. To \
         resume, run {resume}\n"
    ))
}

/// Resumes a paused cluster.
///
/// # Errors
/// Fails if the annotation cannot be removed.
pub async fn resume(session: &Session, name: &str) -> Result<String, PluginError> {
    session.annotate(name, PAUSED_ANNOTATION, None).await?;
    Ok(format!("{name} is resumed: the operator manages it again\n"))
}

/// Fences a member if `stop` is true, and otherwise unfences it. A fenced member is stopped but keeps its pod and
/// volume.
///
/// # Errors
/// Fails if the member does not exist or the annotation cannot be written.
pub async fn fence(
    session: &Session,
    name: &str,
    member: &str,
    stop: bool,
) -> Result<String, PluginError> {
    let cluster = session.get_cluster(name).await?;
    let known = cluster.status.iter().flat_map(|status| &status.members);
    let known: Vec<_> = known.collect();
    let names: Vec<&str> = known.iter().map(|it| it.name.as_str()).collect();
    // A former member can still be removed from the annotation.
    let member = match find_member(name, member, &names) {
        Ok(member) => member.to_owned(),
        Err(_) if !stop => member.to_owned(),
        Err(unknown) => return Err(unknown),
    };
    let is_meant = |it: &String| {
        let it = it.split('/').next().unwrap_or_default();
        it == member || format!("{name}-{it}") == member || format!("{name}-{member}") == it
    };
    let mut fenced = cluster.fenced_member_names();
    fenced.retain(|it| !is_meant(it));
    // Include the member ID, so that a replacement with the same name is not fenced.
    let id = known.iter().find(|it| it.name == member).map(|it| &it.id).filter(|_| stop);
    fenced.extend(id.map(|id| format!("{member}/{id}")));
    let fenced = fenced.join(",");
    session
        .annotate(name, FENCED_ANNOTATION, Some(fenced.as_str()).filter(|it| !it.is_empty()))
        .await?;
    let unfence = session.format_command("unfence", &format!("{name} {member}"));
    Ok(match stop {
        true => format!(
            "{member} will stop as soon as the cluster can tolerate it{}; its pod and volume \
             are kept. To start it again, run {unfence}\n",
            paused_suffix(&cluster)
        ),
        false => format!("{member} will start again{}\n", paused_suffix(&cluster)),
    })
}

/// Returns a message suffix saying that the action is deferred, if the cluster is paused.
fn paused_suffix(cluster: &EtcdCluster) -> &'static str {
    if cluster.is_paused() { ", once the cluster is resumed" } else { "" }
}

/// Finds a member by its full name (`demo-1`) or its ordinal (`1`).
pub(crate) fn find_member<'a>(
    cluster: &str,
    member: &str,
    members: &[&'a str],
) -> Result<&'a str, PluginError> {
    let full = format!("{cluster}-{member}");
    let found = members.iter().find(|it| **it == member || **it == full);
    found.copied().ok_or_else(|| {
        let has = members.join(", ");
        PluginError::Refused(format!("{cluster} has no member {member}; its members are {has}"))
    })
}

/// Requests a restart of one member, or of all members one at a time.
///
/// # Errors
/// Fails if the member does not exist or a pod cannot be annotated.
pub async fn restart(
    session: &Session,
    name: &str,
    member: Option<&str>,
) -> Result<String, PluginError> {
    let cluster = session.get_cluster(name).await?;
    let pods = session.api::<Pod>();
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
        written.map_err(kube_error(format!("annotate pod {pod}")))?;
    }
    let later = paused_suffix(&cluster);
    Ok(match asked.as_slice() {
        [] => format!("{name} has no pods to restart\n"),
        [one] => format!("{one} will restart as soon as the cluster can tolerate it{later}\n"),
        all => format!("{} will restart one at a time{later}\n", all.join(", ")),
    })
}
