//! The `report` command: collects one cluster's objects, events and logs into a diagnostic file.
//!
//! Invariants: the report contains no Secrets, no environment variable values and nothing about other clusters.
//! Anything that the user cannot read is replaced by the error.

mod logs;
mod objects;

use std::fmt::Write;

use kube::ResourceExt;

use crate::{Failed, Session, status};

/// Builds the diagnostic report for the named cluster.
///
/// # Errors
/// Fails if the cluster cannot be read. Other read errors are included in the report.
pub async fn report(session: &Session, name: &str) -> Result<String, Failed> {
    let cluster = session.cluster(name).await?;
    let server = session.backend.kube.apiserver_version().await;
    let server = server.map_or_else(|failure| failure.to_string(), |it| it.git_version);
    let mut text = format!(
        "EtcdCluster {name} in {}\nat {}\nKubernetes {server}\nkubectl etcd {}\n",
        session.namespace,
        session.backend.clock.now().strftime("%FT%TZ"),
        env!("CARGO_PKG_VERSION"),
    );
    head(&mut text, "status");
    text += &status::one(session, name).await?;
    for (title, part) in objects::of(session, &cluster).await {
        head(&mut text, &title);
        text += &part;
    }
    for (title, part) in logs::of(session, &cluster.uid().unwrap_or_default(), name).await {
        head(&mut text, &title);
        text += &part;
    }
    Ok(text)
}

fn head(text: &mut String, title: &str) {
    let _ = write!(text, "\n==== {title} ====\n");
}
