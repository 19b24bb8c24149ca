//! Sets up a tmpfs, the pod network and DNS inside the sandbox. The sandbox is the set of private Linux namespaces in
//! which a scenario runs.
//!
//! Invariants: code that holds a [`NamespaceSandbox`] can mount, create interfaces and start pods without affecting the
//! host. All files under [`NamespaceSandbox::tmpfs_dir`] disappear when the run ends.

use std::{
    fs, io,
    net::Ipv4Addr,
    panic::resume_unwind,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    thread,
};

use nix::mount::{MsFlags, mount};
use simulator::net::Resolve;
use simulator_process::{SandboxError, SandboxRole, TMPFS_MOUNT_POINT, isolate_thread};

use super::{address::CLUSTER_DNS_IP, dns::DnsServer, network};

/// As much as a main thread has. A run's futures are large in a build without optimization.
const RUN_STACK_BYTES: usize = 8 << 20;

/// A handle that proves this process runs in private Linux namespaces. See [`enter_sandbox`].
#[derive(Debug)]
pub struct NamespaceSandbox {
    disk: PathBuf,
    dns: DnsServer,
}

pub enum SandboxProcessRole {
    /// The re-executed command, inside the sandbox.
    Inside(NamespaceSandbox),
    /// This is the parent process, outside the sandbox. The sandboxed child has finished with this exit code.
    Outside(ExitCode),
}

/// Re-executes the current command in private Linux namespaces, and sets up the pod network there. Call this at the
/// start of `main`.
///
/// # Errors
/// If this user may not create namespaces. The message says how to allow it.
pub fn enter_sandbox() -> Result<SandboxProcessRole, SandboxError> {
    Ok(match simulator_process::enter_sandbox()? {
        SandboxRole::Inside => SandboxProcessRole::Inside(set_up_sandbox()?),
        SandboxRole::Outside(code) => SandboxProcessRole::Outside(code),
    })
}

impl NamespaceSandbox {
    /// Runs `work` on a new thread, in a sandbox with a network and files of its own. Several can run concurrently.
    pub(super) fn run_nested<T: Send>(
        &self,
        work: impl FnOnce(&Self) -> T + Send,
    ) -> Result<T, SandboxError> {
        let nested = || {
            isolate_thread()?;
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

fn set_up_sandbox() -> Result<NamespaceSandbox, SandboxError> {
    let step = |step| move |source| SandboxError::from_failed_step(step, source);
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
