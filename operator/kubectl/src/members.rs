//! The `members` command: a table of the members recorded in a cluster's status.

use std::collections::BTreeMap;

use kube::ResourceExt;
use operator::{EtcdCluster, api::MemberStatus};

use crate::{PluginResult, Session, table::format_table};

/// Returns a table of the named cluster's members with their roles, health and nodes.
///
/// # Errors
/// Fails if the cluster cannot be read.
pub async fn list_members(session: &Session, name: &str) -> PluginResult<String> {
    let cluster = session.get_cluster(name).await?;
    Ok(format_member_table(session, &cluster).await)
}

/// Formats the member table of `cluster`. The node column is empty if the user cannot list pods.
pub(crate) async fn format_member_table(session: &Session, cluster: &EtcdCluster) -> String {
    let members = cluster.status.as_ref().map(|it| it.members.clone()).unwrap_or_default();
    if members.is_empty() {
        return "the EtcdCluster's status lists no members yet\n".to_owned();
    }
    let pods = session.member_pods(cluster).await.unwrap_or_default();
    let nodes: BTreeMap<String, String> =
        pods.into_iter().filter_map(|pod| Some((pod.name_any(), pod.spec?.node_name?))).collect();
    let rows: Vec<_> =
        members.iter().map(|member| member_table_row(member, nodes.get(&member.name))).collect();
    format_table(["NAME", "ID", "ROLE", "HEALTHY", "VERSION", "DB SIZE", "NODE", "MESSAGE"], &rows)
}

fn member_table_row(member: &MemberStatus, node: Option<&String>) -> [String; 8] {
    [
        member.name.clone(),
        member.id.clone(),
        member.role.to_string(),
        member.healthy.to_string(),
        member.version.clone().unwrap_or_default(),
        member.db_size.map(format_size).unwrap_or_default(),
        node.cloned().unwrap_or_default(),
        member.message.clone().unwrap_or_default(),
    ]
}

fn format_size(bytes: i64) -> String {
    let (kib, mib) = (bytes >> 10, bytes >> 20);
    if mib == 0 { format!("{kib} KiB") } else { format!("{mib} MiB") }
}
