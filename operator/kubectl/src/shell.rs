//! A shell in which `etcdctl` reaches a cluster, from wherever kubectl works.
//!
//! Owns: the variables that etcdctl goes by, and the certificate, for as long as the shell runs.
//! Always holds: keys are in files that nobody else may read, and go with the shell, however it ends.

mod ports;

use std::{
    fs,
    path::Path,
    process::{ExitStatus, Stdio},
};

use futures::future::select_all;
use k8s_openapi::api::core::v1::Secret;
use operator::tls::TlsClient;
use tokio::{
    process::Command,
    signal::unix::{SignalKind, signal},
};

use crate::{Failed, Session, asking, here, print_to_stderr};

/// How the shell comes to the cluster.
#[derive(Clone, Debug, Default)]
pub struct Way {
    /// With whose certificate: `root`, the name of an EtcdUser, or that which applications share.
    pub user: Option<String>,
    /// To one member alone, by its name or number.
    pub member: Option<String>,
}

/// Runs a command, or the user's shell, until it ends.
///
/// # Errors
/// When no member runs, its certificate may not be read, or the command cannot be started.
pub async fn shell(
    session: &Session,
    name: &str,
    way: &Way,
    command: &[String],
) -> Result<ExitStatus, Failed> {
    let cluster = session.cluster(name).await?;
    let uses_tls = cluster.status.as_ref().is_some_and(|it| it.tls.is_some());
    let scheme = if uses_tls { "https" } else { "http" };
    let ports = ports::open(session, &cluster, way.member.as_deref()).await?;
    let endpoints = ports.iter().map(|port| format!("{scheme}://127.0.0.1:{port}"));
    let endpoints = endpoints.collect::<Vec<_>>().join(",");
    let own_shell = std::env::var("SHELL").unwrap_or_else(|_| "/bin/sh".to_owned());
    let (program, arguments) = command.split_first().unwrap_or((&own_shell, &[]));
    let mut process = Command::new(program);
    process.args(arguments);
    // What was set for another etcd would lead there, or be refused beside this.
    for (variable, _) in std::env::vars_os() {
        if variable.to_string_lossy().starts_with("ETCDCTL_") {
            process.env_remove(variable);
        }
    }
    process.env("ETCDCTL_ENDPOINTS", &endpoints);
    let folder = tempfile::tempdir().map_err(here("make a folder for the certificate"))?;
    if uses_tls {
        bring_certificate(session, name, way.user.as_deref(), folder.path(), &mut process).await?;
    }
    if command.is_empty() {
        keeps_variables(&own_shell, &endpoints).await?;
        print_to_stderr(&format!(
            "etcdctl reaches {name} in {} until you leave this shell: etcdctl endpoint status -w table",
            session.namespace
        ));
    }
    let what = match program.as_str() {
        "etcdctl" => "run etcdctl: it comes with each release of etcd, https://github.com/etcd-io/etcd/releases".to_owned(),
        other => format!("run {other}"),
    };
    until_it_ends(process, what).await
}

/// Ctrl-C is for the command. Whoever ended with it would leave the key behind.
async fn until_it_ends(mut process: Command, what: String) -> Result<ExitStatus, Failed> {
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let mut signals: Vec<_> = kinds.into_iter().filter_map(|kind| signal(kind).ok()).collect();
    let mut process = process.spawn().map_err(here(what))?;
    loop {
        let signalled = select_all(signals.iter_mut().map(|it| Box::pin(it.recv())));
        tokio::select! {
            ended = process.wait() => return ended.map_err(here("wait for the command")),
            _ = signalled => {}
        }
    }
}

/// A shell reads its own files last. Where they name another etcd, `etcdctl del` would go there.
async fn keeps_variables(shell: &str, endpoints: &str) -> Result<(), Failed> {
    let mut probe = Command::new(shell);
    probe
        .args(["-ic", "printf '\\n%s' \"$ETCDCTL_ENDPOINTS\""])
        .env("ETCDCTL_ENDPOINTS", endpoints);
    let said = probe.stdin(Stdio::null()).stderr(Stdio::null()).output().await;
    let said = said.map_err(here(format!("run {shell}")))?.stdout;
    let said = String::from_utf8_lossy(&said);
    let has = said.lines().last().unwrap_or_default();
    if has == endpoints {
        return Ok(());
    }
    Err(Failed::Refused(format!(
        "{shell} sets ETCDCTL_ENDPOINTS to {has:?} when it starts, so etcdctl would reach another etcd there: give the command here, as in `kubectl etcd shell NAME -- etcdctl get / --prefix`"
    )))
}

/// Writes what etcdctl reads into the folder, and says so in its variables.
async fn bring_certificate(
    session: &Session,
    name: &str,
    user: Option<&str>,
    folder: &Path,
    process: &mut Command,
) -> Result<(), Failed> {
    let (secret, certificate, key) = match user {
        None => (format!("{name}-client-tls"), "tls.crt", "tls.key"),
        Some("root") => (format!("{name}-tls"), "operator.crt", "operator.key"),
        Some(user) => (format!("{user}-etcd"), "tls.crt", "tls.key"),
    };
    let secrets = session.api::<Secret>();
    let found = secrets.get(&secret).await;
    let data = found.map_err(asking(format!("read Secret {secret}")))?.data.unwrap_or_default();
    let variables =
        [("ETCDCTL_CACERT", "ca.crt"), ("ETCDCTL_CERT", certificate), ("ETCDCTL_KEY", key)];
    for (variable, key) in variables {
        let missing = || Failed::Refused(format!("Secret {secret} has no {key}"));
        let content = &data.get(key).ok_or_else(missing)?.0;
        let file = folder.join(key);
        // The folder is for this user alone already.
        fs::write(&file, content).map_err(here(format!("write {}", file.display())))?;
        process.env(variable, file);
    }
    if !is_known_here(session, name).await {
        // The API server has led to the pod itself, whatever its certificate is called.
        process.env("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true");
    }
    Ok(())
}

/// Whether members show a certificate for the address at which they are reached here. One of the user's own need not have it.
async fn is_known_here(session: &Session, name: &str) -> bool {
    let secrets = session.api::<Secret>();
    let Ok(secret) = secrets.get(&format!("{name}-tls")).await else { return true };
    let data = secret.data.unwrap_or_default();
    let text = |key: &str| data.get(key).map(|it| String::from_utf8_lossy(&it.0).into_owned());
    let (Some(shown), Some(authority)) = (text("tls.crt"), text("ca.crt")) else { return true };
    TlsClient::of_server(&[authority], None, &shown, &["127.0.0.1".to_owned()]).is_ok()
}
