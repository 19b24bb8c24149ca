//! Runs a real single-member etcd as a local process.

use std::{
    env,
    net::TcpListener,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use etcd_client::{Client, ConnectOptions};

/// The binaries of one etcd release.
pub(crate) struct EtcdBinaries {
    pub name: &'static str,
    pub etcd: PathBuf,
    /// Path of `etcdutl`, which restores a snapshot into a data directory.
    pub etcdutl: Option<PathBuf>,
}

/// Returns the etcd releases whose binaries are named by environment variables.
pub(crate) fn installed_releases() -> Vec<EtcdBinaries> {
    let named = [
        ("3.5", "ETCD_BIN", "ETCDUTL_BIN"),
        ("3.6", "ETCD_BIN_3_6", "ETCDUTL_BIN_3_6"),
        ("3.7", "ETCD_BIN_3_7", "ETCDUTL_BIN_3_7"),
    ];
    let found = named.into_iter().filter_map(|(name, etcd, etcdutl)| {
        let etcd = PathBuf::from(env::var_os(etcd)?);
        let etcdutl = env::var_os(etcdutl).map(PathBuf::from).or_else(|| etcdutl_beside(&etcd));
        Some(EtcdBinaries { name, etcd, etcdutl })
    });
    let found: Vec<EtcdBinaries> = found.collect();
    if found.is_empty() {
        crate::skipped::report_skipped("ETCD_BIN is not set");
    }
    found
}

/// Returns the `etcdutl` in the folder of `etcd`, with the same suffix: `etcdutl-3.6` for `etcd-3.6`.
fn etcdutl_beside(etcd: &Path) -> Option<PathBuf> {
    let suffix = etcd.file_name()?.to_str()?.strip_prefix("etcd")?;
    Some(etcd.with_file_name(format!("etcdutl{suffix}"))).filter(|it| it.is_file())
}

/// Returns the installed releases that can restore a snapshot, and reports the others as skipped.
pub(crate) fn releases_with_etcdutl() -> Vec<EtcdBinaries> {
    let (with, without): (Vec<_>, Vec<_>) =
        installed_releases().into_iter().partition(|it| it.etcdutl.is_some());
    for release in without {
        crate::skipped::report_skipped(format!(
            "there is no etcdutl beside {}",
            release.etcd.display()
        ));
    }
    with
}

pub(crate) struct EtcdProcess {
    process: Child,
    pub port: u16,
}

impl Drop for EtcdProcess {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub(crate) fn free_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.local_addr().expect("an address").port()
}

pub(crate) fn loopback_url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

impl EtcdProcess {
    /// Starts etcd on an existing or empty data directory and waits until it serves requests.
    pub(crate) async fn start(release: &EtcdBinaries, data: &Path, port: u16, peer: u16) -> Self {
        Self::start_with(release, data, (port, peer), &[]).await
    }

    /// Like [`Self::start`], with `flags` that add to the usual ones or replace them.
    pub(crate) async fn start_with(
        release: &EtcdBinaries,
        data: &Path,
        (port, peer): (u16, u16),
        flags: &[&str],
    ) -> Self {
        let cluster = format!("default={}", loopback_url(peer));
        let mut command = Command::new(&release.etcd);
        command.arg("--data-dir").arg(data);
        command.args([
            "--listen-client-urls",
            &loopback_url(port),
            "--advertise-client-urls",
            &loopback_url(port),
        ]);
        command.args(["--listen-peer-urls", &loopback_url(peer), "--initial-cluster", &cluster]);
        command.args(["--initial-advertise-peer-urls", &loopback_url(peer)]).args(flags);
        let process = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let member = Self { process: process.expect("etcd starts"), port };
        member.client(None).await;
        member
    }

    /// Connects a client, retrying until the member serves requests.
    pub(crate) async fn client(&self, password: Option<&str>) -> Client {
        let options = password.map(|it| ConnectOptions::new().with_user("root", it));
        let connect = async {
            loop {
                let connected = Client::connect([loopback_url(self.port)], options.clone()).await;
                if let Ok(mut client) = connected
                    && client.status().await.is_ok()
                {
                    return client;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let connected = tokio::time::timeout(Duration::from_secs(60), connect).await;
        connected.expect("etcd serves")
    }
}

/// Downloads a snapshot from the member.
pub(crate) async fn download_snapshot(client: &mut Client) -> Vec<u8> {
    let mut stream = client.snapshot().await.expect("a snapshot");
    let mut bytes = Vec::new();
    while let Some(piece) = stream.message().await.expect("the next piece") {
        bytes.extend_from_slice(piece.blob());
    }
    bytes
}
