//! The `report` command: collects one cluster's objects, events and logs into a diagnostic file.
//!
//! Invariants: the report contains no Secrets, no environment variable values and nothing about other clusters.
//! Anything that the user cannot read is replaced by the error.

mod logs;
mod objects;

use std::fmt::Write;

use kube::ResourceExt;
use operator::error::error_chain_to_string;

use crate::{PluginResult, Session, status};

/// Builds the diagnostic report for the named cluster.
///
/// # Errors
/// Fails if the cluster cannot be read. Other read errors are included in the report.
pub async fn build_diagnostic_report(session: &Session, name: &str) -> PluginResult<String> {
    let cluster = session.get_cluster(name).await?;
    let server = session.backend.kube.apiserver_version().await;
    let server = server.map_or_else(|failure| failure.to_string(), |it| it.git_version);
    let mut text = format!(
        "EtcdCluster {name} in namespace {}\nreport created at {}\nKubernetes {server}\nkubectl \
         etcd {}\n",
        session.namespace,
        session.backend.clock.now().strftime("%FT%TZ"),
        env!("CARGO_PKG_VERSION"),
    );
    write_heading(&mut text, "status");
    text += &status::cluster_status(session, name).await?;
    let mut parts = objects::collect_cluster_objects_as_yaml(session, &cluster).await;
    let uid = cluster.uid().unwrap_or_default();
    parts.extend(logs::collect_cluster_and_operator_logs(session, &uid, name).await);
    for (title, part) in parts {
        write_heading(&mut text, &title);
        text += &part;
    }
    Ok(text)
}

fn format_read_error(error: &kube::Error) -> String {
    format!("failed to read the data for this section: {}\n", error_chain_to_string(error))
}

fn write_heading(text: &mut String, title: &str) {
    let _ = write!(text, "\n==== {title} ====\n");
}
