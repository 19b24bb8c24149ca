//! Connects a real process to the simulated network.
//!
//! The process runs in its own network namespace, where it can reach only a DNS server and a proxy (the gateway). The
//! proxy accepts connections to any cluster IP, and forwards each one to the simulated host that has that IP.

use std::{
    io,
    net::{self, Ipv4Addr},
    os::fd::OwnedFd,
    sync::Arc,
};

use simulator::{
    net::{HostId, Net},
    world::{CallCounterAndInterceptor, Connector, Gateway, SimulatedNameResolver, World},
};
use tokio::net::{TcpListener, UdpSocket};

use super::{address::CLUSTER_DNS_IP, dns, network};

/// Connects Linux network namespaces to the simulated network.
#[derive(Clone)]
pub(super) struct SimNetworkBridge {
    pub(super) net: Arc<dyn Net>,
    names: SimulatedNameResolver,
}

impl SimNetworkBridge {
    pub(super) fn from_world(world: &World) -> Self {
        Self { net: Arc::clone(world.net()), names: world.resolver().clone() }
    }

    /// Creates a Linux network namespace whose connections are proxied into the simulated network. There, they appear
    /// to come from the simulated host `host`. The proxy stops when `host` is killed.
    pub(super) fn create_network_namespace(
        &self,
        host: HostId,
        instrumentation: Option<CallCounterAndInterceptor>,
    ) -> io::Result<OwnedFd> {
        let (namespace, (listeners, dns_socket)) =
            network::create_net_namespace_for_all_cluster_ips(|| {
                let listen = |port| net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, port));
                let listeners = Gateway::PROXIED_PORTS.map(listen);
                Ok((listeners, net::UdpSocket::bind((CLUSTER_DNS_IP, dns::PORT))?))
            })?;
        let connector = Connector::new(Arc::clone(&self.net), self.names.clone(), host);
        let gateway = Gateway { connector, tap: instrumentation };
        for listener in listeners {
            let listener = listener?;
            listener.set_nonblocking(true)?;
            let listener = TcpListener::from_std(listener)?;
            let accepting = self.clone().accept_connections(listener, host, gateway.clone());
            self.net.spawn(host, Box::pin(accepting));
        }
        dns_socket.set_nonblocking(true)?;
        self.net.spawn(host, Box::pin(self.clone().serve_dns(UdpSocket::from_std(dns_socket)?)));
        Ok(namespace)
    }

    async fn accept_connections(self, listener: TcpListener, host: HostId, gateway: Gateway) {
        while let Ok((caller, _)) = listener.accept().await {
            let proxying = gateway.clone().proxy_connection(caller);
            // A broken connection affects only the client that opened it.
            self.net.spawn(host, Box::pin(async { drop(proxying.await) }));
        }
    }

    async fn serve_dns(self, socket: UdpSocket) {
        let mut packet = [0; 4096];
        while let Ok((length, client)) = socket.recv_from(&mut packet).await {
            if let Some(reply) = dns::build_response(&packet[..length], &self.names) {
                // The client may have exited.
                let _ = socket.send_to(&reply, client).await;
            }
        }
    }
}
