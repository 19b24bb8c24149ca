//! Sets up a tmpfs, the pod network and DNS inside the sandbox. The sandbox is the set of private Linux namespaces in
//! which a scenario runs.
//!
//! Invariants: code that holds a [`NamespaceSandbox`] can mount, create interfaces and start pods without affecting the
//! host. All files under [`NamespaceSandbox::tmpfs_dir`] disappear when the run ends.

use std::{
    env, fs, io,
    net::Ipv4Addr,
    panic::resume_unwind,
    path::{Path, PathBuf},
    sync::Arc,
    thread,
};

use nix::{
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
    sys::{
        prctl,
        signal::{SigSet, Signal},
    },
};

use simulator::net::Resolve;

use super::{address::CLUSTER_DNS_IP, dns::DnsServer, network, permission::SandboxError};

pub(super) const SUPERVISOR_PID_ENV: &str = "SCENARIOS_SUPERVISOR_PID";

/// Mount point of the sandbox's private tmpfs. `/sys/bus` is used because it exists on every Linux system and no run
/// needs its contents. A temporary directory is not used, because it would be left behind if the run were killed.
const TMPFS_MOUNT_POINT: &str = "/sys/bus";

/// As much as a main thread has. A run's futures are large in a build without optimization.
const RUN_STACK_BYTES: usize = 8 << 20;

/// A handle that proves this process runs in private Linux namespaces. See [`enter_sandbox`](super::enter_sandbox).
#[derive(Debug)]
pub struct NamespaceSandbox {
    disk: PathBuf,
    dns: DnsServer,
}

impl NamespaceSandbox {
    /// Initialises the sandbox if this process was started inside one. Returns `None` on the host.
    pub(super) fn init_if_inside_sandbox() -> Result<Option<Self>, SandboxError> {
        let supervisor = env::var(SUPERVISOR_PID_ENV).ok().and_then(|pid| pid.parse::<u32>().ok());
        let Some(supervisor) = supervisor.filter(|_| std::process::id() == 1) else {
            return Ok(None);
        };
        // Undo the signal mask inherited from the supervisor.
        SigSet::all()
            .thread_unblock()
            .map_err(|errno| SandboxError::from_failed_step("unblock signals", errno.into()))?;
        exit_when_supervisor_dies(supervisor)?;
        set_up_sandbox().map(Some)
    }

    /// Runs `work` on a new thread, in a sandbox with a network and files of its own. Several can run concurrently.
    pub(super) fn run_nested<T: Send>(
        &self,
        work: impl FnOnce(&Self) -> T + Send,
    ) -> Result<T, SandboxError> {
        let nested = || {
            unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS).map_err(|errno| {
                SandboxError::from_failed_step("create the namespaces of a run", errno.into())
            })?;
            Ok(work(&set_up_sandbox()?))
        };
        thread::scope(|scope| {
            let thread = thread::Builder::new().stack_size(RUN_STACK_BYTES);
            let thread = thread.spawn_scoped(scope, nested);
            let thread =
                thread.map_err(|it| SandboxError::from_failed_step("start a thread", it))?;
            thread.join().unwrap_or_else(|panic| resume_unwind(panic))
        })
    }

    pub fn set_resolver(&self, resolver: Arc<dyn Resolve>) {
        self.dns.set_resolver(resolver);
    }

    /// Returns the run's private in-memory directory.
    #[must_use]
    pub fn tmpfs_dir(&self) -> &Path {
        &self.disk
    }
}

/// Asks the kernel to kill this process when `supervisor`, its parent process outside the sandbox, dies.
fn exit_when_supervisor_dies(supervisor: u32) -> Result<(), SandboxError> {
    let step = "make the test process exit when its parent does";
    prctl::set_pdeathsig(Signal::SIGKILL)
        .map_err(|errno| SandboxError::from_failed_step(step, errno.into()))?;
    // The supervisor may have died before the call above, which reparents this process. `getppid` does not work across
    // PID namespaces, so read the host's /proc, which is still mounted.
    let stat = fs::read_to_string("/proc/self/stat")
        .map_err(|source| SandboxError::from_failed_step("read /proc/self/stat", source))?;
    if parse_parent_pid(&stat) == Some(supervisor) { Ok(()) } else { Err(SandboxError::Orphan) }
}

/// Parses the parent PID, the fourth field of `/proc/PID/stat`. Fields are counted from the end of the second field,
/// the command name, because that name may contain spaces and parentheses.
fn parse_parent_pid(stat: &str) -> Option<u32> {
    stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()
}

fn set_up_sandbox() -> Result<NamespaceSandbox, SandboxError> {
    let step = |step| move |source| SandboxError::from_failed_step(step, source);
    remount("/", MsFlags::MS_PRIVATE | MsFlags::MS_REC).map_err(step("make mounts private"))?;
    mount(Some("run"), TMPFS_MOUNT_POINT, Some("tmpfs"), MsFlags::empty(), Some("mode=0755"))
        .map_err(|errno| SandboxError::from_failed_step("mount a tmpfs", errno.into()))?;
    let disk = PathBuf::from(TMPFS_MOUNT_POINT);
    use_cluster_dns(&disk).map_err(step("configure DNS resolution in the test sandbox"))?;
    fs::write("/proc/sys/net/ipv4/ip_forward", "1").map_err(step("enable IP forwarding"))?;
    network::init_sandbox_network().map_err(step("set up the pod network"))?;
    let dns =
        DnsServer::serve(&[CLUSTER_DNS_IP, Ipv4Addr::LOCALHOST]).map_err(step("serve DNS"))?;
    Ok(NamespaceSandbox { disk, dns })
}

fn remount(target: &str, flags: MsFlags) -> io::Result<()> {
    Ok(mount(None::<&str>, target, None::<&str>, flags, None::<&str>)?)
}

/// Makes libc resolve names only through the cluster DNS, by mounting new files over `resolv.conf` and `nsswitch.conf`.
/// `nsswitch.conf` is replaced because the host's copy could send queries to a resolver daemon on the host.
fn use_cluster_dns(tmpfs_dir: &Path) -> io::Result<()> {
    let settings = [
        ("/etc/resolv.conf", resolv_conf(&["svc.cluster.local", "cluster.local"])),
        ("/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n".to_owned()),
    ];
    for (target, content) in settings {
        // If the host lacks the file, libc queries 127.0.0.1, where the DNS server also listens.
        let Ok(target) = fs::canonicalize(target) else { continue };
        let source = tmpfs_dir.join(target.file_name().unwrap_or_default());
        fs::write(&source, content)?;
        mount(Some(&source), &target, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
    }
    Ok(())
}

/// DNS search domains of a pod in the `default` namespace, where scenarios run.
pub(super) const DNS_SEARCH_DOMAINS: [&str; 3] =
    ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"];

/// Returns the `resolv.conf` that the kubelet writes for `dnsPolicy: ClusterFirst`.
pub(super) fn resolv_conf(search_domains: &[&str]) -> String {
    format!("search {}\nnameserver {CLUSTER_DNS_IP}\noptions ndots:5\n", search_domains.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_parent_pid_after_name_with_parentheses() {
        assert_eq!(parse_parent_pid("17 (a) b (c)) S 4711 17 17 0 -1"), Some(4711));
        assert_eq!(parse_parent_pid("nonsense"), None);
    }
}
