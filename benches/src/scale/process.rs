//! The benchmark's network namespace, and the operator process that runs in it.

use std::{
    env,
    fs::{self, File},
    io,
    net::{SocketAddr, TcpListener},
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use nix::sched::{CloneFlags, unshare};
use rtnetlink::LinkUnspec;
use serde_json::json;
use tempfile::TempDir;
use tokio::runtime::Builder;

use super::ScaleError;
use crate::{
    cost::{cpu_time_of, memory_mib},
    served::{KillOnDrop, fetch_metrics},
};

const LOOPBACK_INTERFACE_INDEX: u32 = 1;
const LOG_FILE: &str = "operator.log";
const LOG_TAIL_LINES: usize = 30;

/// Moves this process into a new network namespace, so that the mock members can listen on etcd's fixed client port
/// without a conflict. Linux allows this only while the process has a single thread.
pub(super) fn enter_network_namespace() -> io::Result<()> {
    // Each connection to a hanging member holds a file descriptor in both processes.
    simulator_process::raise_open_file_limit()?;
    unshare(CloneFlags::CLONE_NEWUSER | CloneFlags::CLONE_NEWNET)?;
    Builder::new_current_thread().enable_io().build()?.block_on(async {
        let (connection, netlink, _) = rtnetlink::new_connection()?;
        tokio::spawn(connection);
        let loopback = LinkUnspec::new_with_ifindex(LOOPBACK_INTERFACE_INDEX).up().build();
        netlink.link().set(loopback).execute().await.map_err(io::Error::other)
    })
}

pub(super) struct OperatorProcess {
    child: KillOnDrop,
    metrics_address: String,
    directory: TempDir,
}

impl OperatorProcess {
    /// Starts the operator with its default settings. `RUST_LOG` is the only environment variable that it inherits.
    pub(super) fn start(binary: &Path, api_server: SocketAddr) -> io::Result<Self> {
        let directory = tempfile::tempdir()?;
        let kubeconfig = directory.path().join("kubeconfig");
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "scale",
            "clusters": [{"name": "scale", "cluster": {"server": format!("http://{api_server}")}}],
            "contexts": [{"name": "scale", "context": {"cluster": "scale", "user": "scale"}}],
            "users": [{"name": "scale", "user": {}}],
        });
        fs::write(&kubeconfig, config.to_string())?;
        let metrics_address = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
        let child = Command::new(binary)
            .args(["run", "--cluster-domain", "cluster.local", "--http-address", &metrics_address])
            .env_clear()
            .envs(env::var_os("RUST_LOG").map(|filter| ("RUST_LOG", filter)))
            .env("KUBECONFIG", &kubeconfig)
            .stdout(Stdio::null())
            .stderr(File::create(directory.path().join(LOG_FILE))?)
            .spawn()?;
        Ok(Self { child: KillOnDrop(child), metrics_address, directory })
    }

    pub(super) fn ensure_running(&mut self) -> Result<(), ScaleError> {
        self.child.0.try_wait()?.map_or(Ok(()), |status| Err(ScaleError::OperatorExited(status)))
    }

    pub(super) fn cpu_time(&self) -> io::Result<Duration> {
        cpu_time_of(&self.child.0.id().to_string())
    }

    /// Returns the operator's memory use in MiB. `field` is a `/proc/PID/status` field: `VmRSS:` or `VmHWM:` (peak).
    pub(super) fn memory_usage_mib(&self, field: &str) -> io::Result<f64> {
        let mib = memory_mib(&self.child.0.id().to_string(), field);
        mib.ok_or_else(|| {
            io::Error::other(format!("/proc/PID/status of the operator has no `{field}` line"))
        })
    }

    /// Returns the sum of all series of a metric.
    pub(super) async fn fetch_metric_sum(&self, name: &str) -> io::Result<f64> {
        let page = fetch_metrics(&self.metrics_address).await?;
        let series = page.lines().filter(|line| line.split(['{', ' ']).next() == Some(name));
        Ok(series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }

    pub(super) fn log_tail(&self) -> String {
        let log = fs::read_to_string(self.directory.path().join(LOG_FILE)).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }
}
