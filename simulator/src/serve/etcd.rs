//! Standalone simulated etcd clusters for `simulator serve --etcd`, usable with etcdctl or any etcd client.
//!
//! The members run outside Kubernetes and are configured only through real etcd's flags. A user can therefore add a
//! member as with real etcd, by running `simulator etcd` in place of the `etcd` binary.

use std::{collections::BTreeMap, fmt, io, net::IpAddr, str::FromStr, sync::Arc};

use futures::{StreamExt as _, stream::FuturesUnordered};

use crate::{
    determinism::Seed,
    etcd::{Disk, LaunchOptions, ProcessExit, ProcessHandle, Version, launch},
    net::{BoxFuture, Resolve},
    world::Platform,
};

/// The etcd version to simulate by default. It is the newest version whose real responses were recorded for the
/// simulator's tests.
const DEFAULT_ETCD_VERSION: Version = Version::new(3, 6, 16);
const MAX_STANDALONE_MEMBERS: u8 = 9;

/// The size and version of a standalone etcd cluster, written on the command line as `3` or `3@3.5.21`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StandaloneEtcdSpec {
    pub size: u8,
    pub version: Version,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot parse {0:?} as SIZE or SIZE@VERSION (for example 3@3.5.21). \
     SIZE is the number of etcd members, from 1 to {MAX_STANDALONE_MEMBERS}"
)]
pub struct ParseClusterSpecError(String);

impl FromStr for StandaloneEtcdSpec {
    type Err = ParseClusterSpecError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let wrong = || ParseClusterSpecError(text.to_owned());
        let (size, version) = match text.split_once('@') {
            Some((size, version)) => (size, version.parse().map_err(|_| wrong())?),
            None => (text, DEFAULT_ETCD_VERSION),
        };
        let size = size.parse().map_err(|_| wrong())?;
        if !(1..=MAX_STANDALONE_MEMBERS).contains(&size) {
            return Err(wrong());
        }
        Ok(Self { size, version })
    }
}

impl fmt::Display for StandaloneEtcdSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} members of etcd {}", self.size, self.version)
    }
}

pub(super) struct ExitedMember {
    pub(super) name: String,
    pub(super) exit: ProcessExit,
}

pub(super) struct StandaloneEtcdClusters {
    /// The spec and client URLs of each cluster.
    pub(super) endpoints: Vec<(StandaloneEtcdSpec, Vec<String>)>,
    exits: FuturesUnordered<BoxFuture<ExitedMember>>,
}

impl StandaloneEtcdClusters {
    /// Starts all clusters, with one host per member.
    ///
    /// # Errors
    /// If the network has too few addresses.
    pub(super) fn start(
        platform: &Platform,
        resolver: &Arc<dyn Resolve>,
        seed: Seed,
        specs: &[StandaloneEtcdSpec],
    ) -> io::Result<Self> {
        let mut clusters = Self { endpoints: Vec::new(), exits: FuturesUnordered::new() };
        for (number, spec) in specs.iter().enumerate() {
            let cluster = format!("etcd-{}", number + 1);
            let mut hosts = Vec::new();
            for member in 0..spec.size {
                hosts.push(platform.net.add_host(&format!("{cluster}/m{member}"))?);
            }
            let addresses: Vec<IpAddr> = hosts.iter().map(|host| platform.net.ip(*host)).collect();
            for (member, host) in hosts.into_iter().enumerate() {
                let label = format!("{cluster}/m{member}");
                let start = LaunchOptions {
                    argv: member_bootstrap_flags(&cluster, member, &addresses),
                    env: BTreeMap::new(),
                    files: BTreeMap::new(),
                    disks: BTreeMap::from([("/data".to_owned(), Disk::new())]),
                    version: spec.version,
                    seed: seed.derive(&label).0,
                    label: label.clone(),
                };
                let (net, resolver) = (Arc::clone(&platform.net), Arc::clone(resolver));
                let trace = platform.trace.clone();
                let running = launch(net, resolver, host, platform.clock, trace, start);
                clusters.exits.push(wait_for_exit(label, running));
            }
            let urls = addresses.iter().map(|ip| format!("http://{ip}:2379"));
            clusters.endpoints.push((*spec, urls.collect()));
        }
        Ok(clusters)
    }

    /// Waits for the next member to exit. Never completes if none is left.
    pub(super) async fn wait_for_next_member_exit(&mut self) -> ExitedMember {
        match self.exits.next().await {
            Some(exited) => exited,
            None => std::future::pending().await,
        }
    }
}

fn wait_for_exit(name: String, process: ProcessHandle) -> BoxFuture<ExitedMember> {
    Box::pin(async move { ExitedMember { name, exit: process.exited().await } })
}

/// Returns the etcd flags that statically bootstrap this member.
fn member_bootstrap_flags(
    cluster_token: &str,
    member_index: usize,
    addresses: &[IpAddr],
) -> Vec<String> {
    let peers = addresses.iter().enumerate();
    let listed: Vec<String> =
        peers.map(|(index, ip)| format!("m{index}=http://{ip}:2380")).collect();
    let own = addresses[member_index];
    let flags = [
        ("name", format!("m{member_index}")),
        ("data-dir", "/data/etcd".to_owned()),
        ("listen-client-urls", format!("http://{own}:2379")),
        ("advertise-client-urls", format!("http://{own}:2379")),
        ("listen-peer-urls", format!("http://{own}:2380")),
        ("initial-advertise-peer-urls", format!("http://{own}:2380")),
        ("initial-cluster", listed.join(",")),
        ("initial-cluster-token", cluster_token.to_owned()),
    ];
    flags.into_iter().map(|(flag, value)| format!("--{flag}={value}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_written_as_size_and_version() {
        let read = |text: &str| text.parse::<StandaloneEtcdSpec>();
        let version = Version::new(3, 5, 21);
        assert_eq!(read("3@3.5.21"), Ok(StandaloneEtcdSpec { size: 3, version }));
        assert_eq!(read("1").map(|spec| spec.version), Ok(DEFAULT_ETCD_VERSION));
        for wrong in ["", "0", "10", "x", "3@", "3@3.5", "@3.5.21", "3@3.5.21@1"] {
            let error = read(wrong).unwrap_err().to_string();
            assert!(error.contains("SIZE@VERSION"), "{error}");
        }
    }
}
