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
pub struct Release {
    pub name: &'static str,
    pub etcd: PathBuf,
    /// Path of `etcdutl`, which restores a snapshot into a data directory.
    pub etcdutl: Option<PathBuf>,
}

/// Returns the etcd releases whose binaries are named by environment variables.
pub fn releases() -> Vec<Release> {
    let named = [
        ("3.5", "ETCD_BIN", "ETCDUTL_BIN"),
        ("3.6", "ETCD_BIN_3_6", "ETCDUTL_BIN_3_6"),
        ("3.7", "ETCD_BIN_3_7", "ETCDUTL_BIN_3_7"),
    ];
    let found = named.into_iter().filter_map(|(name, etcd, etcdutl)| {
        let etcd = env::var_os(etcd)?.into();
        let etcdutl = env::var_os(etcdutl).map(PathBuf::from);
        Some(Release { name, etcd, etcdutl })
    });
    let found: Vec<Release> = found.collect();
    if found.is_empty() {
        println!("ETCD_BIN is not set: testing against recordings only");
    }
    found
}

pub struct Member {
    process: Child,
    pub port: u16,
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

pub fn free_port() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    listener.local_addr().expect("an address").port()
}

pub fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

impl Member {
    /// Starts etcd on an existing or empty data directory and waits until it serves requests.
    pub async fn start(release: &Release, data: &Path, port: u16, peer: u16) -> Self {
        let cluster = format!("default={}", url(peer));
        let mut command = Command::new(&release.etcd);
        command.arg("--data-dir").arg(data);
        command.args(["--listen-client-urls", &url(port), "--advertise-client-urls", &url(port)]);
        command.args(["--listen-peer-urls", &url(peer), "--initial-cluster", &cluster]);
        command.args(["--initial-advertise-peer-urls", &url(peer)]);
        let process = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let member = Self { process: process.expect("etcd starts"), port };
        member.client(None).await;
        member
    }

    /// Connects a client, retrying until the member serves requests.
    pub async fn client(&self, password: Option<&str>) -> Client {
        let options = password.map(|it| ConnectOptions::new().with_user("root", it));
        let connect = async {
            loop {
                let connected = Client::connect([url(self.port)], options.clone()).await;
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
pub async fn snapshot(client: &mut Client) -> Vec<u8> {
    let mut stream = client.snapshot().await.expect("a snapshot");
    let mut bytes = Vec::new();
    while let Some(piece) = stream.message().await.expect("the next piece") {
        bytes.extend_from_slice(piece.blob());
    }
    bytes
}
