//! Runs `kubectl port-forward` for clusters whose pod IPs are not reachable from this machine.
//!
//! There is one kubectl process per pod UID and port. It starts on demand, restarts after it exits, and is killed on
//! drop.
//!
//! kubectl is used instead of a WebSocket client because it is the reference client for this protocol, users have it
//! installed, and nothing else here needs WebSockets.

use std::{collections::BTreeMap, io, net::SocketAddr, process::Stdio, sync::Arc, time::Duration};

use futures::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, BufReader},
    process::{Child, Command},
    runtime::Handle,
    time::timeout,
};

const KUBECTL_START_TIMEOUT: Duration = Duration::from_secs(10);

type SharedPortForwardFuture = Shared<BoxFuture<'static, Result<Arc<PortForward>, String>>>;

pub(super) struct PortForwarder {
    /// The kubectl arguments that precede the pod name.
    arguments: Vec<String>,
    /// The Tokio runtime on which kubectl is started. A caller's own runtime is not used, as it may shut down first.
    runtime: Handle,
    /// The starting and running port forwards, by pod UID and port.
    forwards: Mutex<BTreeMap<(String, u16), SharedPortForwardFuture>>,
}

struct PortForward {
    at: SocketAddr,
    kubectl: Mutex<Child>,
}

impl PortForward {
    fn is_running(&self) -> bool {
        matches!(self.kubectl.lock().try_wait(), Ok(None))
    }
}

impl PortForwarder {
    pub(super) fn new(mut kubectl_arguments: Vec<String>, namespace: &str) -> Self {
        kubectl_arguments.extend(["--namespace", namespace, "port-forward"].map(str::to_owned));
        Self {
            arguments: kubectl_arguments,
            runtime: Handle::current(),
            forwards: Mutex::default(),
        }
    }

    /// Returns a local address that is forwarded to `port` of the pod, starting kubectl if needed.
    pub(super) async fn local_address(
        &self,
        pod: &str,
        uid: &str,
        port: u16,
    ) -> Result<SocketAddr, String> {
        let starting = {
            let mut forwards = self.forwards.lock();
            // Keep only the forwards that are starting or running.
            forwards.retain(|_, it| {
                it.peek().is_none_or(|it| it.as_ref().is_ok_and(|it| it.is_running()))
            });
            let start = || self.start_kubectl_forward(pod, port);
            forwards.entry((uid.to_owned(), port)).or_insert_with(start).clone()
        };
        starting.await.map(|forwarding| forwarding.at)
    }

    /// Starts `kubectl port-forward` in a separate task, so that it continues even if one waiting caller times out.
    fn start_kubectl_forward(&self, pod: &str, port: u16) -> SharedPortForwardFuture {
        let mut command = Command::new("kubectl");
        command.args(&self.arguments).args(["--address", "127.0.0.1"]);
        command.args([format!("pod/{pod}"), format!(":{port}")]).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let started = self.runtime.spawn(async move {
            match timeout(KUBECTL_START_TIMEOUT, spawn_kubectl(command)).await {
                Ok(result) => result.map_err(|error| match error.kind() {
                    io::ErrorKind::NotFound => {
                        "kubectl was not found. The test needs `kubectl port-forward` to reach pods \
                         from this machine. Install kubectl and add it to PATH"
                            .to_owned()
                    }
                    _ => format!("failed to forward a port with kubectl: {error}"),
                }),
                Err(_) => Err("timed out waiting for kubectl port-forward to start".to_owned()),
            }
        });
        let started = started.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string())));
        started.boxed().shared()
    }
}

async fn spawn_kubectl(mut command: Command) -> io::Result<Arc<PortForward>> {
    let mut kubectl = command.spawn()?;
    let (Some(stdout), Some(mut stderr)) = (kubectl.stdout.take(), kubectl.stderr.take()) else {
        return Err(io::Error::other("no output pipe. This is a bug in the harness"));
    };
    let mut lines = BufReader::new(stdout).lines();
    while let Some(line) = lines.next_line().await? {
        let Some(at) = parse_listen_address(&line) else { continue };
        // kubectl logs every connection, so drain its pipes to keep it from blocking.
        tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
        tokio::spawn(async move { tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await });
        let kubectl = Mutex::new(kubectl);
        return Ok(Arc::new(PortForward { at, kubectl }));
    }
    let mut why = String::new();
    stderr.read_to_string(&mut why).await?;
    Err(io::Error::other(why.trim().to_owned()))
}

/// Parses the local address from a line such as `Forwarding from 127.0.0.1:40123 -> 2379`.
fn parse_listen_address(line: &str) -> Option<SocketAddr> {
    let (address, _) = line.strip_prefix("Forwarding from ")?.split_once(" -> ")?;
    address.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_is_parsed_from_kubectl_output() {
        let line = "Forwarding from 127.0.0.1:40123 -> 2379";
        assert_eq!(parse_listen_address(line), "127.0.0.1:40123".parse().ok());
        assert_eq!(parse_listen_address("Handling connection for 2379"), None);
    }
}
