//! The `shell` command: runs a shell or command with `etcdctl` configured to reach a cluster through port forwarding.
//!
//! Invariant: private keys are in files that only the user can read, and are deleted when the shell exits.

mod ports;

use std::{
    fs,
    os::unix::fs::PermissionsExt,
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

use crate::{
    PluginError, PluginResult, Session, fail_with_message, map_io_error, map_kube_error,
    print_to_stderr,
};

/// The etcd user and member that the shell connects with.
#[derive(Clone, Debug, Default)]
pub struct ShellOptions {
    /// The etcd user: `root` or the name of an EtcdUser. `None` uses the shared client certificate.
    pub user: Option<String>,
    /// Name or ordinal of the only member to connect to. `None` connects to all members.
    pub member: Option<String>,
}

/// Runs `command`, or the user's shell if it is empty, and waits for it to exit.
///
/// # Errors
/// Fails if no member is running, the certificate cannot be read, or the command cannot be started.
pub async fn run_shell(
    session: &Session,
    name: &str,
    options: &ShellOptions,
    command: &[String],
) -> PluginResult<ExitStatus> {
    let cluster = session.get_cluster(name).await?;
    let uses_tls = cluster.status.as_ref().is_some_and(|it| it.tls.is_some());
    let scheme = if uses_tls { "https" } else { "http" };
    let ports =
        ports::forward_local_ports_to_members(session, &cluster, options.member.as_deref()).await?;
    let endpoints = ports.iter().map(|port| format!("{scheme}://127.0.0.1:{port}"));
    let endpoints = endpoints.collect::<Vec<_>>().join(",");
    let own_shell = std::env::var("SHELL").unwrap_or_else(|_| "/bin/sh".to_owned());
    let (program, arguments) = command.split_first().unwrap_or((&own_shell, &[]));
    let mut process = Command::new(program);
    process.args(arguments);
    // Inherited `ETCDCTL_*` variables could point to another cluster or conflict with the ones set here.
    for (variable, _) in std::env::vars_os() {
        if variable.to_string_lossy().starts_with("ETCDCTL_") {
            process.env_remove(variable);
        }
    }
    process.env("ETCDCTL_ENDPOINTS", &endpoints);
    let folder = create_private_directory()
        .map_err(map_io_error("create a temporary directory for the certificate"))?;
    if uses_tls {
        write_tls_files(session, name, options.user.as_deref(), folder.path(), &mut process)
            .await?;
    }
    if command.is_empty() {
        check_shell_keeps_endpoints(&own_shell, &endpoints).await?;
        print_to_stderr(&format!(
            "started a shell in which etcdctl connects to EtcdCluster {name} in namespace {}. \
             Try: etcdctl endpoint status -w table",
            session.namespace
        ));
    }
    let what = match program.as_str() {
        "etcdctl" => "run etcdctl. If it is not installed, download it from \
         https://github.com/etcd-io/etcd/releases and try again. The error was"
            .to_owned(),
        other => format!("run {other}"),
    };
    run_ignoring_signals(process, what).await
}

/// Runs `process` until it exits. Meanwhile the plugin ignores signals such as Ctrl-C, because it must stay alive to
/// delete the TLS key file afterwards.
async fn run_ignoring_signals(mut process: Command, operation: String) -> PluginResult<ExitStatus> {
    let kinds = [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()];
    let mut signals: Vec<_> = kinds.into_iter().filter_map(|kind| signal(kind).ok()).collect();
    let mut process = process.spawn().map_err(map_io_error(operation))?;
    loop {
        let signalled = select_all(signals.iter_mut().map(|it| Box::pin(it.recv())));
        tokio::select! {
            ended = process.wait() => return ended.map_err(map_io_error("wait for the command")),
            _ = signalled => {}
        }
    }
}

/// Fails if `shell`'s startup files change `ETCDCTL_ENDPOINTS`, because `etcdctl` would then act on the wrong cluster.
async fn check_shell_keeps_endpoints(shell: &str, endpoints: &str) -> PluginResult<()> {
    let mut probe = Command::new(shell);
    probe.args(["-ic", "printf '\\n%s' \"$ETCDCTL_ENDPOINTS\""]);
    probe.env("ETCDCTL_ENDPOINTS", endpoints);
    let printed = probe.stdin(Stdio::null()).stderr(Stdio::null()).output().await;
    let printed = printed.map_err(map_io_error(format!("run {shell}")))?.stdout;
    let printed = String::from_utf8_lossy(&printed);
    let actual = printed.lines().last().unwrap_or_default();
    if actual == endpoints {
        return Ok(());
    }
    fail_with_message(format!(
        "your shell {shell} sets ETCDCTL_ENDPOINTS to {actual:?} at startup, so etcdctl would \
         connect to another cluster. Run etcdctl directly instead, for example by appending \
         `-- etcdctl get / --prefix` to your command"
    ))
}

/// Writes the CA, client certificate and key to `folder`, and points the `ETCDCTL_*` variables at them.
async fn write_tls_files(
    session: &Session,
    name: &str,
    user: Option<&str>,
    folder: &Path,
    process: &mut Command,
) -> PluginResult<()> {
    let (secret, certificate, key) = match user {
        None => (format!("{name}-client-tls"), "tls.crt", "tls.key"),
        Some("root") => (format!("{name}-tls"), "operator.crt", "operator.key"),
        Some(user) => (format!("{user}-etcd"), "tls.crt", "tls.key"),
    };
    let found = session.namespaced_api::<Secret>().get(&secret).await;
    let data =
        found.map_err(map_kube_error(format!("read Secret {secret}")))?.data.unwrap_or_default();
    let variables =
        [("ETCDCTL_CACERT", "ca.crt"), ("ETCDCTL_CERT", certificate), ("ETCDCTL_KEY", key)];
    for (variable, key) in variables {
        let missing = || PluginError::Refused(format!("Secret {secret} has no key {key}"));
        let content = &data.get(key).ok_or_else(missing)?.0;
        let file = folder.join(key);
        // Only the current user can access the directory.
        fs::write(&file, content).map_err(map_io_error(format!("write {}", file.display())))?;
        process.env(variable, file);
    }
    if !certificate_covers_loopback(session, name).await {
        // The API server connects directly to the pod, so the name in the certificate does not matter.
        process.env("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", "true");
    }
    Ok(())
}

/// Whether the members' server certificate is valid for 127.0.0.1. A user-supplied certificate may lack that address.
async fn certificate_covers_loopback(session: &Session, name: &str) -> bool {
    let secrets = session.namespaced_api::<Secret>();
    let Ok(secret) = secrets.get(&format!("{name}-tls")).await else { return true };
    let data = secret.data.unwrap_or_default();
    let text = |key: &str| data.get(key).map(|it| String::from_utf8_lossy(&it.0).into_owned());
    let (Some(server), Some(ca)) = (text("tls.crt"), text("ca.crt")) else { return true };
    TlsClient::from_server_certificate(&[ca], None, &server, &["127.0.0.1".to_owned()]).is_ok()
}

/// Creates a temporary directory that only the current user can access. `tempfile` would apply just the umask.
fn create_private_directory() -> std::io::Result<tempfile::TempDir> {
    tempfile::Builder::new().permissions(fs::Permissions::from_mode(0o700)).tempdir()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_users_cannot_read_the_directory_with_the_key() {
        let folder = create_private_directory().expect("a directory");
        assert_eq!(folder.path().metadata().expect("metadata").permissions().mode() & 0o077, 0);
    }
}
