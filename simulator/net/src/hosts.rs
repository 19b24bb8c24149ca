//! Tracks the hosts of a simulated or loopback network: their IDs, addresses, pause state and tasks. A *boot* is one
//! run of a host, from its start until it is killed.
//!
//! Invariants: host IDs are never reused. Free addresses are handed out in the order in which they became free. Once a
//! host is killed, the tasks that it was running are never polled again.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
    net::Ipv4Addr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use tokio::task::AbortHandle;

use super::{BoxFuture, HostId};

/// Identifies one lifetime of a simulated host, from a start until the next kill. A restarted host gets a new ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HostBootId {
    pub(super) host: HostId,
    pub(super) number: u32,
}

/// The state of a host as seen by one of its tasks or sockets: running, paused, or killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HostRunState {
    Open,
    Paused,
    /// The host has been killed. Tasks and sockets from before the kill never run again.
    Dead,
}

struct Host {
    name: String,
    ip: Ipv4Addr,
    boot: u32,
    removed: bool,
    waiting: Vec<Waker>,
    roots: Vec<AbortHandle>,
}

#[derive(Default)]
struct HostTable {
    hosts: BTreeMap<HostId, Host>,
    by_address: BTreeMap<Ipv4Addr, HostId>,
    free: VecDeque<Ipv4Addr>,
    next: u32,
    frozen: BTreeSet<HostId>,
}

/// A shared handle to the table of all hosts in one network.
#[derive(Clone)]
pub(super) struct Hosts(Arc<Mutex<HostTable>>);

impl Hosts {
    pub(super) fn new(addresses: impl IntoIterator<Item = Ipv4Addr>) -> Self {
        let table =
            HostTable { free: addresses.into_iter().collect(), next: 1, ..HostTable::default() };
        Self(Arc::new(Mutex::new(table)))
    }

    pub(super) fn add(&self, name: &str) -> io::Result<HostId> {
        let mut table = self.0.lock();
        let Some(ip) = table.free.pop_front() else {
            let text = format!("no address left for host {name:?}: all IP addresses are in use");
            return Err(io::Error::new(io::ErrorKind::AddrNotAvailable, text));
        };
        let id = HostId(table.next);
        table.next += 1;
        let host = Host {
            name: name.to_owned(),
            ip,
            boot: 1,
            removed: false,
            waiting: Vec::new(),
            roots: Vec::new(),
        };
        table.hosts.insert(id, host);
        table.by_address.insert(ip, id);
        Ok(id)
    }

    /// Marks the host as removed and releases its address. The host must already have been killed.
    pub(super) fn remove(&self, id: HostId) {
        let mut table = self.0.lock();
        if let Some(host) = table.hosts.get_mut(&id)
            && !host.removed
        {
            host.removed = true;
            let ip = host.ip;
            table.by_address.remove(&ip);
            table.free.push_back(ip);
        }
    }

    pub(super) fn is_removed(&self, id: HostId) -> bool {
        self.0.lock().host(id).removed
    }

    pub(super) fn ip(&self, id: HostId) -> Ipv4Addr {
        self.0.lock().host(id).ip
    }

    pub(super) fn name(&self, id: HostId) -> String {
        self.0.lock().host(id).name.clone()
    }

    pub(super) fn host_by_ip(&self, ip: Ipv4Addr) -> Option<HostId> {
        self.0.lock().by_address.get(&ip).copied()
    }

    pub(super) fn current_boot_id(&self, id: HostId) -> HostBootId {
        HostBootId { host: id, number: self.0.lock().host(id).boot }
    }

    /// Stops the host's existing tasks. Tasks spawned afterwards run normally.
    ///
    /// Aborts the tasks registered with [`Self::register_task`]. Also changes the host's [`HostBootId`], so that any
    /// other task from the previous boot never runs again.
    pub(super) fn abort_tasks_of_killed_host(&self, id: HostId) {
        let (roots, waiting) = {
            let mut table = self.0.lock();
            table.frozen.remove(&id);
            let host = table.host_mut(id);
            host.boot += 1;
            (std::mem::take(&mut host.roots), std::mem::take(&mut host.waiting))
        };
        // Aborting and waking may run task code, so the lock must be released first.
        roots.iter().for_each(AbortHandle::abort);
        waiting.into_iter().for_each(Waker::wake);
    }

    pub(super) fn pause(&self, id: HostId) {
        self.0.lock().frozen.insert(id);
    }

    pub(super) fn resume(&self, id: HostId) {
        let waiting = {
            let mut table = self.0.lock();
            table.frozen.remove(&id);
            std::mem::take(&mut table.host_mut(id).waiting)
        };
        waiting.into_iter().for_each(Waker::wake);
    }

    pub(super) fn is_any_host_paused(&self) -> bool {
        !self.0.lock().frozen.is_empty()
    }

    pub(super) fn is_paused(&self, id: HostId) -> bool {
        self.0.lock().frozen.contains(&id)
    }

    /// Returns whether the host `boot.host` is running, is paused, or has been killed since `boot` was issued. If the
    /// host is paused, the calling task is woken when the host resumes.
    pub(super) fn run_state(&self, boot: HostBootId, context: &Context<'_>) -> HostRunState {
        let mut table = self.0.lock();
        let frozen = table.frozen.contains(&boot.host);
        let host = table.host_mut(boot.host);
        if host.boot != boot.number {
            return HostRunState::Dead;
        }
        if !frozen {
            return HostRunState::Open;
        }
        if !host.waiting.iter().any(|waker| waker.will_wake(context.waker())) {
            host.waiting.push(context.waker().clone());
        }
        HostRunState::Paused
    }

    /// Wraps a task so that it suspends while its host is paused, and ends when the host is killed.
    pub(super) fn wrap_task(&self, boot: HostBootId, task: BoxFuture<()>) -> HostTask {
        HostTask { hosts: self.clone(), boot, task }
    }

    /// Registers a spawned task so that it is aborted when the host is killed.
    pub(super) fn register_task(&self, id: HostId, task: AbortHandle) {
        let mut table = self.0.lock();
        let roots = &mut table.host_mut(id).roots;
        if roots.len() == roots.capacity() {
            roots.retain(|root| !root.is_finished());
        }
        roots.push(task);
    }
}

const UNKNOWN_HOST_MESSAGE: &str = "a HostId comes only from Hosts::add, which keeps every host";

impl HostTable {
    fn host(&self, id: HostId) -> &Host {
        self.hosts.get(&id).expect(UNKNOWN_HOST_MESSAGE)
    }

    fn host_mut(&mut self, id: HostId) -> &mut Host {
        self.hosts.get_mut(&id).expect(UNKNOWN_HOST_MESSAGE)
    }
}

/// Wraps a task that runs on a simulated host. Pausing the host suspends the task, and killing the host ends the task.
pub(super) struct HostTask {
    hosts: Hosts,
    boot: HostBootId,
    task: BoxFuture<()>,
}

impl Future for HostTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        match self.hosts.run_state(self.boot, context) {
            HostRunState::Open => self.task.as_mut().poll(context),
            HostRunState::Paused => Poll::Pending,
            HostRunState::Dead => Poll::Ready(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hosts(addresses: u8) -> Hosts {
        Hosts::new((1..=addresses).map(|last| Ipv4Addr::new(10, 0, 0, last)))
    }

    #[test]
    fn a_released_address_is_reused_last() {
        let hosts = hosts(3);
        let first = hosts.add("a").unwrap();
        let address = hosts.ip(first);
        hosts.remove(first);
        let next: Vec<_> = (0..3).map(|_| hosts.ip(hosts.add("b").unwrap())).collect();
        assert_eq!(next.iter().position(|ip| *ip == address), Some(2));
        let error = hosts.add("c").unwrap_err().to_string();
        assert!(error.starts_with("no address left for host \"c\""));
    }

    #[test]
    fn removing_a_host_twice_gives_its_address_back_once() {
        let hosts = hosts(1);
        let host = hosts.add("a").unwrap();
        hosts.remove(host);
        hosts.remove(host);
        hosts.add("b").unwrap();
        assert!(hosts.add("c").is_err());
    }

    #[test]
    fn an_earlier_boot_stays_dead_after_a_restart() {
        let hosts = hosts(1);
        let host = hosts.add("a").unwrap();
        let (past, context) = (hosts.current_boot_id(host), Context::from_waker(Waker::noop()));
        assert_eq!(hosts.run_state(past, &context), HostRunState::Open);
        hosts.abort_tasks_of_killed_host(host);
        assert_eq!(hosts.run_state(past, &context), HostRunState::Dead);
        assert_eq!(hosts.run_state(hosts.current_boot_id(host), &context), HostRunState::Open);
    }

    #[test]
    fn a_frozen_host_thaws_when_it_dies() {
        let hosts = hosts(1);
        let host = hosts.add("a").unwrap();
        let context = Context::from_waker(Waker::noop());
        hosts.pause(host);
        assert_eq!(hosts.run_state(hosts.current_boot_id(host), &context), HostRunState::Paused);
        hosts.abort_tasks_of_killed_host(host);
        assert_eq!(hosts.run_state(hosts.current_boot_id(host), &context), HostRunState::Open);
    }
}
