//! The pod network. Each pod has its own network namespace, and the test process's namespace routes between them.
//!
//! Invariants: a pod can reach only other pods and the test process. A pod's network namespace survives container
//! restarts: it lives as long as the pod's [`PodNetwork`].

use std::{
    fs::File,
    io::{self, ErrorKind},
    net::Ipv4Addr,
    os::fd::{AsFd, AsRawFd, OwnedFd},
    thread,
};

use futures::TryStreamExt;
use nix::sched::{CloneFlags, setns, unshare};
use rtnetlink::{
    Handle, LinkUnspec, LinkVeth, RouteMessageBuilder, RuleMessageBuilder,
    packet_route::{route::RouteScope, rule::RuleAction},
};
use simulator_process::{LOCAL_TABLE, LOOPBACK_INDEX, local_route};

use super::address::{CLUSTER_DNS_IP, POD_GATEWAY_IP};

const DROP_RULE_PRIORITY: u32 = 1;

#[derive(Debug)]
pub(super) struct PodNetwork {
    namespace: OwnedFd,
    /// Name of the sandbox-side end of the veth pair.
    link: String,
    ip: Ipv4Addr,
}

impl PodNetwork {
    pub(super) fn ip(&self) -> Ipv4Addr {
        self.ip
    }

    /// Duplicates the namespace's file descriptor, so that a thread can enter it.
    pub(super) fn clone_namespace_fd(&self) -> io::Result<OwnedFd> {
        self.namespace.try_clone()
    }

    /// Deletes the veth pair. The namespace is freed once nothing references it.
    pub(super) fn remove(self) -> io::Result<()> {
        let link = self.link;
        with_netlink(None, async |netlink| {
            let index = link_index(&netlink, &link).await?;
            netlink.link().del_ifindex(index).execute().await
        })
    }

    /// Brings the pod's link up or down. While it is down, packets are dropped as if the node had failed.
    pub(super) fn set_link_up(&self, is_up: bool) -> io::Result<()> {
        let link = LinkUnspec::new_with_name(&self.link);
        with_netlink(None, async |netlink| {
            if !is_up {
                return netlink.link().set(link.down().build()).execute().await;
            }
            let index = link_index(&netlink, &self.link).await?;
            netlink.link().set(link.up().build()).execute().await?;
            // The kernel removed the route when the link went down.
            add_pod_route(&netlink, index, self.ip).await
        })
    }
}

/// Assigns the gateway and DNS addresses in the sandbox's namespace. Call once, before adding pods.
pub(super) fn init_sandbox_network() -> io::Result<()> {
    with_netlink(None, async |netlink| {
        bring_link_up(&netlink, LOOPBACK_INDEX).await?;
        make_room_for_drop_rules(&netlink).await?;
        // On loopback, every address in the prefix becomes local.
        for (address, prefix) in [(POD_GATEWAY_IP, 24), (CLUSTER_DNS_IP, 32)] {
            netlink.address().add_ip(LOOPBACK_INDEX, address.into(), prefix).execute().await?;
        }
        Ok(())
    })
}

/// Creates a pod's network namespace and veth pair. `interface_suffix` makes the interface names unique.
pub(super) fn create_pod_network(interface_suffix: u64, ip: Ipv4Addr) -> io::Result<PodNetwork> {
    let namespace = create_empty_net_namespace()?;
    let link = format!("pod{interface_suffix}");
    let inner = format!("in{interface_suffix}");
    with_netlink(None, async |netlink| {
        netlink.link().add(LinkVeth::new(&link, &inner).build()).execute().await?;
        let inside = LinkUnspec::new_with_name(&inner).setns_by_fd(namespace.as_raw_fd());
        netlink.link().set(inside.build()).execute().await?;
        let index = link_index(&netlink, &link).await?;
        bring_link_up(&netlink, index).await?;
        add_pod_route(&netlink, index, ip).await
    })?;
    with_netlink(Some(&namespace), async |netlink| {
        bring_link_up(&netlink, LOOPBACK_INDEX).await?;
        make_room_for_drop_rules(&netlink).await?;
        let index = link_index(&netlink, &inner).await?;
        let eth0 = LinkUnspec::new_with_ifindex(index).name("eth0").up();
        netlink.link().set(eth0.build()).execute().await?;
        netlink.address().add_ip(index, ip.into(), 32).execute().await?;
        let gateway = RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(POD_GATEWAY_IP, 32);
        let gateway = gateway.output_interface(index).scope(RouteScope::Link);
        netlink.route().add_static(gateway.build()).execute().await?;
        let out = RouteMessageBuilder::<Ipv4Addr>::new().gateway(POD_GATEWAY_IP);
        netlink.route().add_static(out.build()).execute().await
    })?;
    Ok(PodNetwork { namespace, link, ip })
}

/// Creates a network namespace that routes all of 10.0.0.0/8 to loopback. A local socket can then accept connections to
/// any pod or Service IP. Calls `listen` inside the namespace to open such sockets.
pub(super) fn create_net_namespace_for_all_cluster_ips<T: Send>(
    listen: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<(OwnedFd, T)> {
    let namespace = create_empty_net_namespace()?;
    let sockets = with_netlink(Some(&namespace), async |netlink| {
        bring_link_up(&netlink, LOOPBACK_INDEX).await?;
        netlink.address().add_ip(LOOPBACK_INDEX, CLUSTER_DNS_IP.into(), 8).execute().await?;
        netlink.route().replace(local_route([10, 0, 0, 0].into(), 8)).execute().await?;
        Ok(listen())
    })??;
    Ok((namespace, sockets))
}

/// Starts or stops dropping the packets from `from` to `to`, in that direction only. `receiver` is the network of the
/// pod with the address `to`, if there is one.
///
/// The receiver drops them, because a rule at the sender would fail its system calls instead of losing its packets.
pub(super) fn set_packets_dropped(
    receiver: Option<&PodNetwork>,
    from: Ipv4Addr,
    to: Ipv4Addr,
    are_dropped: bool,
) -> io::Result<()> {
    let changed = with_netlink(receiver.map(|it| &it.namespace), async |netlink| {
        let rule = RuleMessageBuilder::<Ipv4Addr>::new().priority(DROP_RULE_PRIORITY);
        let rule = rule.source_prefix(from, 32).destination_prefix(to, 32);
        let rule = rule.action(RuleAction::BlackHole).build();
        if are_dropped {
            netlink.rule().add(rule).execute().await
        } else {
            netlink.rule().del(rule).execute().await
        }
    });
    match changed {
        // Faults can overlap, and a rule disappears with its pod.
        Err(error) if matches!(error.kind(), ErrorKind::AlreadyExists | ErrorKind::NotFound) => {
            Ok(())
        }
        changed => changed,
    }
}

/// Moves the routing rule that delivers local packets behind the rules of [`set_packets_dropped`]. Linux puts it first.
async fn make_room_for_drop_rules(netlink: &Handle) -> Result<(), rtnetlink::Error> {
    let local = |priority| {
        let rule = RuleMessageBuilder::<Ipv4Addr>::new().priority(priority);
        rule.table_id(LOCAL_TABLE).action(RuleAction::ToTable).build()
    };
    netlink.rule().add(local(DROP_RULE_PRIORITY + 1)).execute().await?;
    netlink.rule().del(local(0)).execute().await
}

async fn bring_link_up(netlink: &Handle, index: u32) -> Result<(), rtnetlink::Error> {
    netlink.link().set(LinkUnspec::new_with_ifindex(index).up().build()).execute().await
}

async fn add_pod_route(netlink: &Handle, index: u32, ip: Ipv4Addr) -> Result<(), rtnetlink::Error> {
    let route = RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(ip, 32);
    let route = route.output_interface(index).scope(RouteScope::Link).pref_source(POD_GATEWAY_IP);
    netlink.route().add_static(route.build()).execute().await
}

async fn link_index(netlink: &Handle, name: &str) -> Result<u32, rtnetlink::Error> {
    let mut found = netlink.link().dump().match_name(name).execute();
    let link = found.try_next().await?.ok_or(rtnetlink::Error::RequestFailed)?;
    Ok(link.header.index)
}

fn create_empty_net_namespace() -> io::Result<OwnedFd> {
    run_on_new_thread(|| {
        unshare(CloneFlags::CLONE_NEWNET)?;
        Ok(File::open("/proc/thread-self/ns/net")?.into())
    })
}

/// Runs `action` with a netlink connection to `namespace`, or to the sandbox's namespace if `None`.
fn with_netlink<T: Send>(
    namespace: Option<&OwnedFd>,
    action: impl AsyncFnOnce(Handle) -> Result<T, rtnetlink::Error> + Send,
) -> io::Result<T> {
    run_on_new_thread(move || {
        if let Some(namespace) = namespace {
            setns(namespace.as_fd(), CloneFlags::CLONE_NEWNET)?;
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
        runtime.block_on(async {
            let (connection, netlink, _) = rtnetlink::new_connection()?;
            tokio::spawn(connection);
            action(netlink).await.map_err(to_io_error)
        })
    })
}

/// Runs `work` on a temporary thread and waits for the result. `work` can therefore enter a Linux namespace without
/// moving the caller's thread into it.
///
/// May be called inside an async runtime. A call takes about a millisecond.
fn run_on_new_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let worker = thread::Builder::new().name("network".into()).spawn_scoped(scope, work)?;
        worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn to_io_error(error: rtnetlink::Error) -> io::Error {
    match error {
        rtnetlink::Error::NetlinkError(message) => message.to_io(),
        other => io::Error::other(other.to_string()),
    }
}
