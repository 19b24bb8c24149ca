//! The network of a real process that is a host of a simulated world.
//!
//! Owns: its namespace, and the sockets behind every address there.
//! Always holds: the process reaches the world's DNS and the gateway, and nothing else. The address that it dials
//! tells whom it means.

use std::{
    io,
    net::{self, Ipv4Addr},
    os::fd::OwnedFd,
    sync::Arc,
};

use simulator::{
    net::{HostId, Net},
    world::{Connector, Gateway, Names, Tap, World},
};
use tokio::net::{TcpListener, UdpSocket};

use super::{address::CLUSTER_DNS, dns, network};

/// The world's end of all bridges.
#[derive(Clone)]
pub(super) struct Bridges {
    pub(super) net: Arc<dyn Net>,
    names: Names,
}

impl Bridges {
    pub(super) fn to(world: &World) -> Self {
        Self { net: Arc::clone(world.net()), names: world.names().clone() }
    }

    /// A network namespace that leads on from this host, until the host is killed.
    pub(super) fn open(&self, host: HostId, tap: Option<Tap>) -> io::Result<OwnedFd> {
        let (namespace, (listeners, questions)) = network::add_dead_end(|| {
            let listen = |port| net::TcpListener::bind((Ipv4Addr::UNSPECIFIED, port));
            Ok((Gateway::PORTS.map(listen), net::UdpSocket::bind((CLUSTER_DNS, dns::PORT))?))
        })?;
        let connector = Connector::new(Arc::clone(&self.net), self.names.clone(), host);
        let gateway = Gateway { connector, tap };
        for listener in listeners {
            let listener = listener?;
            listener.set_nonblocking(true)?;
            let accepting =
                self.clone().accept(TcpListener::from_std(listener)?, host, gateway.clone());
            self.net.spawn(host, Box::pin(accepting));
        }
        questions.set_nonblocking(true)?;
        self.net.spawn(host, Box::pin(self.clone().answer(UdpSocket::from_std(questions)?)));
        Ok(namespace)
    }

    async fn accept(self, listener: TcpListener, host: HostId, gateway: Gateway) {
        while let Ok((caller, _)) = listener.accept().await {
            let carrying = gateway.clone().carry(caller);
            // A connection that breaks concerns only whoever dialled it.
            self.net.spawn(host, Box::pin(async { drop(carrying.await) }));
        }
    }

    async fn answer(self, socket: UdpSocket) {
        let mut packet = [0; 4096];
        while let Ok((length, client)) = socket.recv_from(&mut packet).await {
            if let Some(reply) = dns::reply(&packet[..length], &self.names) {
                // Who has gone meanwhile needs no answer.
                let _ = socket.send_to(&reply, client).await;
            }
        }
    }
}
