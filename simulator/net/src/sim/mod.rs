//! The simulated network: TCP state machines connected by simulated links, in virtual time.
//!
//! All hosts run on one single-threaded tokio runtime with a paused clock, which skips ahead whenever all tasks wait.
//!
//! The network runs only when a packet arrives or a socket changes, so simulated idle time costs no CPU time. A given
//! seed always produces the same packets at the same times.

mod in_flight;
mod links;
mod pump;
mod retransmission;
mod socket;
mod switch;
mod task_tracker;
mod tcp_workarounds;

use std::{
    fmt, io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use tokio::{runtime::Builder, time::Instant};

pub use links::Latency;

use self::{
    links::NetworkLinks,
    pump::{PacketForwardingTask, PacketForwardingWaker},
    switch::{HostTcpStackId, NetworkSwitch},
};
use super::{
    BoxFuture, ConnectionFilter, GIGABIT_BYTES_PER_SEC, HostId, HostKillMode, Listener, Net,
    Stream,
    hosts::{HostBootId, Hosts},
};
use crate::trace::Trace;
use task_tracker::TaskTracker;

#[derive(Clone, Copy, Debug)]
pub struct SimNetOptions {
    pub latency: Latency,
    /// The number of IP addresses, which limits how many hosts can exist at once. More addresses slow the simulation.
    pub addresses: u16,
}

impl Default for SimNetOptions {
    fn default() -> Self {
        Self { latency: Latency::default(), addresses: 64 }
    }
}

/// A simulated network. Clones share the same network.
#[derive(Clone)]
pub struct SimNet {
    shared: Arc<SimNetState>,
    options: SimNetOptions,
}

struct SimNetState {
    hosts: Hosts,
    tracker: TaskTracker,
    /// The simulated network switch, which carries packets between hosts. `None` while the network is not installed
    /// (see [`SimNet::install`]).
    switch: Mutex<Option<NetworkSwitch>>,
    wake: PacketForwardingWaker,
    trace: Mutex<Option<Trace>>,
    bandwidth: AtomicU64,
    at_rest: AtomicBool,
    guard: Mutex<Option<ConnectionFilter>>,
}

/// The tasks that are still alive after their host was killed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeakedTasks {
    pub host: String,
    pub tasks: usize,
}

impl fmt::Display for LeakedTasks {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, tasks } = self;
        write!(formatter, "task leak: {tasks} tasks were still alive after host {host} was killed")
    }
}

impl SimNet {
    /// Creates a network. Call [`SimNet::install`] before using it.
    #[must_use]
    pub(crate) fn new(options: SimNetOptions) -> Self {
        let shared = SimNetState {
            hosts: Hosts::new(host_address_pool(options)),
            tracker: TaskTracker::default(),
            switch: Mutex::new(None),
            wake: PacketForwardingWaker::default(),
            trace: Mutex::new(None),
            bandwidth: AtomicU64::new(GIGABIT_BYTES_PER_SEC),
            at_rest: AtomicBool::new(false),
            guard: Mutex::default(),
        };
        Self { shared: Arc::new(shared), options }
    }

    /// Adds hooks to a tokio runtime `builder` to track each task's host. `on_poll` is called before each poll of a
    /// task.
    #[cfg(tokio_unstable)]
    pub(crate) fn add_task_hooks(
        &self,
        builder: &mut Builder,
        on_poll: impl Fn() + Send + Sync + 'static,
    ) {
        let tracker = || self.shared.tracker.clone();
        let (spawned, enter, leave, ended) = (tracker(), tracker(), tracker(), tracker());
        builder
            .on_task_spawn(move |task| spawned.on_spawn(task.id()))
            .on_before_task_poll(move |task| {
                on_poll();
                enter.record_poll_start(task.id());
            })
            .on_after_task_poll(move |_| leave.after_poll())
            .on_task_terminate(move |task| ended.on_task_terminated(task.id()));
    }

    /// Starts the network on this thread. Call this method inside the tokio runtime that was built with
    /// [`SimNet::add_task_hooks`].
    ///
    /// # Panics
    /// If another simulated network is installed on this thread.
    pub(crate) fn install(&self, random: SmallRng, trace: Trace) {
        let links = NetworkLinks::new(self.options.latency, random);
        *self.shared.switch.lock() =
            Some(NetworkSwitch::install_on_current_thread(host_address_pool(self.options), links));
        *self.shared.trace.lock() = Some(trace);
        tokio::spawn(PacketForwardingTask::new(Arc::clone(&self.shared)));
    }

    /// Shuts the network down. Call it on the thread that installed it, after dropping the runtime.
    pub(crate) fn uninstall(&self) {
        drop(self.shared.switch.lock().take());
    }

    /// Counts the unfinished tokio tasks on `host`. Tasks that survived an earlier kill of the host count too.
    #[must_use]
    pub fn live_task_count(&self, host: HostId) -> usize {
        self.shared.tracker.live_task_count(host)
    }

    /// Counts, per host, the tasks that are still alive although their host was killed. An aborted task stays alive
    /// until the tokio runtime drops it, so yield to the runtime between killing a host and calling this method.
    #[must_use]
    pub fn leaked_tasks(&self) -> Vec<LeakedTasks> {
        let mut count = std::collections::BTreeMap::<HostId, usize>::new();
        for boot in self.shared.tracker.owners_of_live_tasks() {
            if self.shared.hosts.current_boot_id(boot.host) != boot {
                *count.entry(boot.host).or_default() += 1;
            }
        }
        let named = |(host, tasks)| LeakedTasks { host: self.shared.hosts.name(host), tasks };
        count.into_iter().map(named).collect()
    }

    #[must_use]
    pub fn packet_count(&self) -> u64 {
        self.shared.with_switch(|switch| switch.links.packets_sent())
    }

    /// Returns how many times tasks have been polled in total, as a measure of the simulation's CPU cost.
    #[must_use]
    pub fn total_task_poll_count(&self) -> u64 {
        self.shared.tracker.poll_count()
    }

    /// Whether the host `from` can get a response from the host `to`. Packets must pass in both directions, and `to`
    /// must not be paused.
    #[must_use]
    pub fn is_reachable(&self, from: HostId, to: HostId) -> bool {
        let (from_ip, to_ip) = (self.ip(from), self.ip(to));
        let passes = self.shared.with_switch(|switch| {
            switch.links.can_reach(from_ip, to_ip) && switch.links.can_reach(to_ip, from_ip)
        });
        passes && !self.shared.hosts.is_paused(to)
    }

    /// Adds `delay` to the latency from `from` to `to`. Zero removes the extra latency.
    pub fn set_extra_latency(&self, from: HostId, to: HostId, delay: Duration) {
        let (from_ip, to_ip) = (self.ip(from), self.ip(to));
        self.shared.with_switch(|switch| switch.links.set_extra_latency(from_ip, to_ip, delay));
        let link = self.describe_link(from, to);
        self.shared.record_trace(format_args!("extra latency of link {link} set to {delay:?}"));
    }

    /// Loses `percent` of the packets from `from` to `to`, which TCP then retransmits. Zero ends the loss.
    pub fn set_packet_loss(&self, from: HostId, to: HostId, percent: u32) {
        let (from_ip, to_ip) = (self.ip(from), self.ip(to));
        self.shared.with_switch(|switch| switch.links.set_packet_loss(from_ip, to_ip, percent));
        let link = self.describe_link(from, to);
        self.shared.record_trace(format_args!("packet loss of link {link} set to {percent}%"));
    }

    /// Sets the speed at which one etcd member sends a large database snapshot to another. The new speed also applies
    /// to transfers in progress. Other traffic has no bandwidth limit.
    pub fn set_bandwidth(&self, bytes_per_second: u64) {
        self.shared.bandwidth.store(bytes_per_second, Ordering::Relaxed);
        self.shared.record_trace(format_args!("bandwidth set to {bytes_per_second} bytes/s"));
    }

    fn describe_link(&self, from: HostId, to: HostId) -> String {
        format!("{} -> {}", self.shared.hosts.name(from), self.shared.hosts.name(to))
    }

    /// Returns the IDs needed to open a socket on `host`. The [`HostTcpStackId`] selects the host's simulated TCP stack. The
    /// [`HostBootId`] lets the socket detect that the host has since been killed.
    fn kernel_and_boot_ids(&self, host: HostId) -> (HostTcpStackId, HostBootId) {
        let boot = match self.shared.tracker.host_boot_of_current_task() {
            Some(boot) if boot.host == host => boot,
            _ => self.shared.hosts.current_boot_id(host),
        };
        let ip = self.shared.hosts.ip(host);
        (self.shared.with_switch(|switch| switch.kernel_id_for_ip(ip)), boot)
    }
}

impl Net for SimNet {
    fn add_host(&self, name: &str) -> io::Result<HostId> {
        let host = self.shared.hosts.add(name)?;
        let ip = self.ip(host);
        self.shared.with_switch(|switch| switch.links.mark_host_up(ip));
        self.shared.record_trace(format_args!("added host {name} with address {ip}"));
        Ok(host)
    }

    fn remove_host(&self, host: HostId) {
        if self.shared.hosts.is_removed(host) {
            return;
        }
        self.kill(host, HostKillMode::Process);
        let ip = self.ip(host);
        self.shared.with_switch(|switch| switch.links.release_address(ip));
        self.shared.hosts.remove(host);
        let name = self.shared.hosts.name(host);
        self.shared.record_trace(format_args!("removed host {name} and released address {ip}"));
    }

    fn set_guard(&self, guard: ConnectionFilter) {
        *self.shared.guard.lock() = Some(guard);
    }

    fn ip(&self, host: HostId) -> IpAddr {
        IpAddr::V4(self.shared.hosts.ip(host))
    }

    fn bind(&self, host: HostId, port: u16) -> BoxFuture<io::Result<Box<dyn Listener>>> {
        let (kernel, boot) = self.kernel_and_boot_ids(host);
        Box::pin(socket::bind(Arc::clone(&self.shared), kernel, boot, port))
    }

    fn connect(&self, from: HostId, to: SocketAddr) -> BoxFuture<io::Result<Stream>> {
        let (kernel, boot) = self.kernel_and_boot_ids(from);
        // Use the host's own address for loopback connections, so that killing the host finds both ends.
        let ip = if to.ip().is_loopback() { self.ip(from) } else { to.ip() };
        let to = SocketAddr::new(ip, to.port());
        let guard = self.shared.guard.lock().clone();
        if guard.is_some_and(|admits| !admits(self.ip(from), to)) {
            return Box::pin(std::future::pending());
        }
        Box::pin(socket::dial(Arc::clone(&self.shared), kernel, boot, to))
    }

    fn spawn(&self, host: HostId, task: BoxFuture<()>) {
        if self.shared.hosts.is_removed(host) {
            return;
        }
        let ip = self.ip(host);
        self.shared.with_switch(|switch| switch.links.mark_host_up(ip));
        let boot = self.shared.hosts.current_boot_id(host);
        let root = self.shared.hosts.wrap_task(boot, task);
        let handle = self.shared.tracker.run_as_host(boot, || tokio::spawn(root).abort_handle());
        self.shared.hosts.register_task(host, handle);
    }

    fn kill(&self, host: HostId, death: HostKillMode) {
        if self.shared.hosts.is_removed(host) {
            return;
        }
        let ip = self.shared.hosts.ip(host);
        self.shared.with_switch(|switch| switch.reset_connections(Instant::now(), ip, death));
        self.shared.hosts.abort_tasks_of_killed_host(host);
        self.shared.wake_packet_forwarding();
        self.shared
            .record_trace(format_args!("{death:?} of {} died", self.shared.hosts.name(host)));
    }

    fn pause(&self, host: HostId) {
        self.shared.hosts.pause(host);
        self.shared.record_trace(format_args!("{} frozen", self.shared.hosts.name(host)));
    }

    fn resume(&self, host: HostId) {
        self.shared.hosts.resume(host);
        self.shared.record_trace(format_args!("{} thawed", self.shared.hosts.name(host)));
    }

    fn cut(&self, from: HostId, to: HostId) {
        let (from_ip, to_ip) = (self.ip(from), self.ip(to));
        self.shared.with_switch(|switch| switch.links.partition(from_ip, to_ip));
        self.shared.record_trace(format_args!("partitioned: {}", self.describe_link(from, to)));
    }

    fn heal(&self, from: HostId, to: HostId) {
        let (from_ip, to_ip) = (self.ip(from), self.ip(to));
        self.shared.with_switch(|switch| switch.links.heal(Instant::now(), from_ip, to_ip));
        self.shared.wake_packet_forwarding();
        self.shared
            .record_trace(format_args!("partition healed: {}", self.describe_link(from, to)));
    }

    fn bandwidth(&self) -> u64 {
        self.shared.bandwidth.load(Ordering::Relaxed)
    }

    fn rest(&self, at_rest: bool) {
        self.shared.at_rest.store(at_rest, Ordering::Relaxed);
    }

    fn is_at_rest(&self) -> bool {
        self.shared.at_rest.load(Ordering::Relaxed)
    }

    fn is_whole(&self) -> bool {
        self.shared.with_switch(|switch| switch.links.is_fault_free())
            && !self.shared.hosts.is_any_host_paused()
    }
}

impl SimNetState {
    fn has_network_switch(&self) -> bool {
        self.switch.lock().is_some()
    }

    fn wake_packet_forwarding(&self) {
        self.wake.notify();
    }

    fn with_switch<R>(&self, action: impl FnOnce(&mut NetworkSwitch) -> R) -> R {
        let mut switch = self.switch.lock();
        action(switch.as_mut().expect("the network is used only between install and uninstall"))
    }

    fn record_trace(&self, event: fmt::Arguments<'_>) {
        if let Some(trace) = self.trace.lock().as_ref() {
            trace.record("net", event);
        }
    }
}

/// Returns the host addresses, starting at 10.244.0.10 as in a typical pod network.
fn host_address_pool(options: SimNetOptions) -> impl Iterator<Item = Ipv4Addr> {
    let first = u32::from(Ipv4Addr::new(10, 244, 0, 10));
    (0..u32::from(options.addresses)).map(move |index| Ipv4Addr::from(first + index))
}
