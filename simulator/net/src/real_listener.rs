//! Accepts real TCP connections from programs outside the simulation. Injected faults do not affect these connections.

use std::{io, net::SocketAddr, time::Duration};

use tokio::net::TcpListener;

use super::{AcceptFuture, Listener, Stream};

const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(10);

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
            loop {
                match self
                    .0
                    .accept()
                    .await
                    .and_then(|(stream, from)| stream.set_nodelay(true).map(|()| (stream, from)))
                {
                    Ok((stream, from)) => return Ok((Stream::new(stream), from)),
                    // The client has left, or the process has no free file descriptor for now.
                    Err(_) => tokio::time::sleep(ACCEPT_RETRY_DELAY).await,
                }
            }
        })
    }
}
