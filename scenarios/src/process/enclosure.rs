//! Sets up the inside of a run's private namespaces: a tmpfs, the pod network, DNS and resolver settings.
//!
//! Invariants: the holder of a [`NamespaceSandbox`] can mount, create interfaces and start pods without affecting the
//! host. All files under [`NamespaceSandbox::tmpfs_dir`] disappear when the run ends.

use std::{
    env, fs, io,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    sync::Arc,
};

use nix::{
    mount::{MsFlags, mount},
    sys::{
        prctl,
        signal::{SigSet, Signal},
    },
};

use simulator::net::Resolve;

use super::{address::CLUSTER_DNS, dns::Dns, network, permission::CannotEnter};

/// Environment variable that passes the supervisor's PID to the sandboxed process.
pub(super) const SUPERVISOR: &str = "SCENARIOS_SUPERVISOR_PID";

/// Mount point of the run's private tmpfs. It must already exist, because a newly created directory would be left
/// behind after a kill. `/sys/bus` exists on every Linux system, and no run reads or writes it.
const DISK: &str = "/sys/bus";

/// Proof that this process runs in its own namespaces. Only [`enter_sandbox`](super::enter_sandbox) creates one.
#[derive(Debug)]
pub struct Enclosure {
    disk: PathBuf,
    dns: Dns,
}

impl Enclosure {
    /// Initialises the sandbox if this process was started inside one. Returns `None` on the host.
    pub(super) fn adopt() -> Result<Option<Self>, CannotEnter> {
        let Some(supervisor) = env::var(SUPERVISOR).ok().and_then(|pid| pid.parse::<u32>().ok())
        else {
            return Ok(None);
        };
        if std::process::id() != 1 {
            return Ok(None);
        }
        // Undo the signal mask inherited from the supervisor.
        SigSet::all()
            .thread_unblock()
            .map_err(|errno| CannotEnter::step("unblock signals", errno.into()))?;
        die_with(supervisor)?;
        furnish().map(Some)
    }

    /// Makes the sandbox's DNS server answer queries from `names`.
    pub fn answer_with(&self, names: Arc<dyn Resolve>) {
        self.dns.switch_to(names);
    }

    /// Returns the run's private in-memory directory.
    #[must_use]
    pub fn disk(&self) -> &Path {
        &self.disk
    }
}

/// Makes the kernel kill this process, PID 1 of its namespace, when the supervisor dies.
fn die_with(supervisor: u32) -> Result<(), CannotEnter> {
    prctl::set_pdeathsig(Signal::SIGKILL)
        .map_err(|errno| CannotEnter::step("set the parent-death signal", errno.into()))?;
    // The supervisor may have died before the call above, which reparents this process. `getppid` does not work across
    // PID namespaces, so read the host's /proc, which is still mounted.
    let stat = fs::read_to_string("/proc/self/stat")
        .map_err(|source| CannotEnter::step("read /proc/self/stat", source))?;
    if parent(&stat) == Some(supervisor) { Ok(()) } else { Err(CannotEnter::Orphan) }
}

/// Parses the parent PID, the fourth field of `/proc/PID/stat`. The second field may contain spaces and parentheses.
fn parent(stat: &str) -> Option<u32> {
    stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()
}

fn furnish() -> Result<Enclosure, CannotEnter> {
    let step = |step| move |source| CannotEnter::step(step, source);
    remount("/", MsFlags::MS_PRIVATE | MsFlags::MS_REC).map_err(step("make mounts private"))?;
    mount(Some("run"), DISK, Some("tmpfs"), MsFlags::empty(), Some("mode=0755"))
        .map_err(|errno| CannotEnter::step("mount a tmpfs", errno.into()))?;
    let disk = PathBuf::from(DISK);
    resolve_like_a_pod(&disk).map_err(step("use the simulated cluster's DNS"))?;
    fs::write("/proc/sys/net/ipv4/ip_forward", "1").map_err(step("enable IP forwarding"))?;
    network::prepare().map_err(step("set up the pod network"))?;
    let dns = Dns::serve(&[CLUSTER_DNS, Ipv4Addr::LOCALHOST]).map_err(step("serve DNS"))?;
    Ok(Enclosure { disk, dns })
}

fn remount(target: &str, flags: MsFlags) -> io::Result<()> {
    Ok(mount(None::<&str>, target, None::<&str>, flags, None::<&str>)?)
}

/// Makes libc resolve names only through the cluster DNS. Also replaces `nsswitch.conf`, because a resolver daemon on
/// the host would bypass it.
fn resolve_like_a_pod(disk: &Path) -> io::Result<()> {
    let settings = [
        ("/etc/resolv.conf", resolv_conf(&["svc.cluster.local", "cluster.local"])),
        ("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n".to_owned()),
    ];
    for (target, content) in settings {
        // If the host lacks the file, libc queries 127.0.0.1, where the DNS server also listens.
        let Ok(target) = fs::canonicalize(target) else {
            continue;
        };
        let source = disk.join(target.file_name().unwrap_or_default());
        fs::write(&source, content)?;
        mount(Some(&source), &target, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
    }
    Ok(())
}

/// DNS search domains of a pod in the `default` namespace, where scenarios run.
pub(super) const SEARCHED: [&str; 3] =
    ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"];

/// Returns the `resolv.conf` that the kubelet writes for `dnsPolicy: ClusterFirst`.
pub(super) fn resolv_conf(search: &[&str]) -> String {
    format!("search {}\nnameserver {CLUSTER_DNS}\noptions ndots:5\n", search.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parent_is_found_behind_a_name_with_brackets() {
        assert_eq!(parent("17 (a) b (c)) S 4711 17 17 0 -1"), Some(4711));
        assert_eq!(parent("nonsense"), None);
    }
}
