//! Accepts real TCP connections from programs outside the simulation. Injected faults do not affect these connections.

use std::{io, net::SocketAddr};

use tokio::net::TcpListener;

use super::{AcceptFuture, Listener, Stream};

pub struct RealListener(TcpListener);

impl RealListener {
    /// Listens on `address`.
    ///
    /// # Errors
    /// If the address cannot be bound.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        TcpListener::bind(address).await.map(Self)
    }

    /// Returns the local address of the listener.
    ///
    /// # Errors
    /// If `getsockname` fails.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

impl Listener for RealListener {
    fn accept(&mut self) -> AcceptFuture<'_> {
        Box::pin(async move {
            let (stream, from) = self.0.accept().await?;
            stream.set_nodelay(true)?;
            Ok((Stream::new(stream), from))
        })
    }
}
