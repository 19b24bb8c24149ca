//! Simulated TCP sockets. Each wraps a socket of the turmoil-net crate, and fails once its host is killed.
//!
//! turmoil-net simulates one kernel per host, and sends each socket call to the kernel that is currently selected. All
//! kernels number their file descriptors from 1, so a call to the wrong kernel could use another host's socket. The
//! wrappers prevent this by selecting the socket's own kernel before every call, even in `Drop`.

use std::{
    future::{Future, poll_fn},
    io,
    net::{Ipv4Addr, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil_net::shim::tokio::net::{TcpListener, TcpStream};

use super::{SimNetState, switch::HostTcpStackId};
use crate::{
    AcceptFuture, Listener, Stream,
    hosts::{HostBootId, HostRunState},
};

/// A simulated socket, paired with the kernel (one host's TCP stack) that owns it. `S` is a turmoil-net listener,
/// stream or pending connection attempt.
pub(super) struct KernelSocket<S> {
    shared: Arc<SimNetState>,
    kernel: HostTcpStackId,
    boot: HostBootId,
    /// The wrapped socket. It is `None` only during `Drop`.
    inner: Option<S>,
}

impl<S> KernelSocket<S> {
    pub(super) fn new(
        shared: Arc<SimNetState>,
        kernel: HostTcpStackId,
        boot: HostBootId,
        inner: S,
    ) -> Self {
        Self { shared, kernel, boot, inner: Some(inner) }
    }

    fn select_kernel_and_get_socket(&mut self) -> &mut S {
        turmoil_net::set_current(self.kernel);
        self.inner.as_mut().expect("`inner` is None only during Drop")
    }

    /// Checks that the socket's host is running. Returns `Pending` while the host is paused, and a `ConnectionReset`
    /// error after the host is killed.
    fn poll_until_host_is_running(&self, context: &Context<'_>) -> Poll<io::Result<()>> {
        match self.shared.hosts.run_state(self.boot, context) {
            HostRunState::Open => Poll::Ready(Ok(())),
            HostRunState::Paused => Poll::Pending,
            HostRunState::Dead => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        }
    }
}

impl<S> Drop for KernelSocket<S> {
    fn drop(&mut self) {
        let Some(inner) = self.inner.take() else { return };
        if self.shared.has_network_switch() {
            turmoil_net::set_current(self.kernel);
            drop(inner);
            self.shared.wake_packet_forwarding();
        } else {
            // The kernel is gone, so `drop` cannot close the socket. Leaking is safe: it holds only a descriptor
            // number.
            std::mem::forget(inner);
        }
    }
}

impl SimNetState {
    /// Waits until the host `boot.host` is running, before a socket is opened on it. Returns `Pending` while the host
    /// is paused. If the host has been killed, stays `Pending` forever.
    fn poll_until_host_running(&self, boot: HostBootId, context: &Context<'_>) -> Poll<()> {
        match self.hosts.run_state(boot, context) {
            HostRunState::Open => Poll::Ready(()),
            // Do not return an error for a dead host: a task that outlived the host could retry in a busy loop.
            HostRunState::Paused | HostRunState::Dead => Poll::Pending,
        }
    }
}

type DialFuture = Pin<Box<dyn Future<Output = io::Result<TcpStream>> + Send>>;

pub(super) async fn dial(
    shared: Arc<SimNetState>,
    kernel: HostTcpStackId,
    boot: HostBootId,
    to: SocketAddr,
) -> io::Result<Stream> {
    let future: DialFuture = Box::pin(TcpStream::connect(to));
    let mut dial = KernelSocket::new(Arc::clone(&shared), kernel, boot, future);
    let stream = poll_fn(|context| {
        ready!(shared.poll_until_host_running(boot, context));
        let result = dial.select_kernel_and_get_socket().as_mut().poll(context);
        shared.wake_packet_forwarding();
        result
    })
    .await?;
    Ok(Stream::new(SimStream(KernelSocket::new(shared, kernel, boot, stream))))
}

/// Listens on `0.0.0.0:port` in a host's simulated TCP stack, `kernel`. The listener fails once the host is killed.
pub(super) async fn bind(
    shared: Arc<SimNetState>,
    kernel: HostTcpStackId,
    boot: HostBootId,
    port: u16,
) -> io::Result<Box<dyn Listener>> {
    poll_fn(|context| shared.poll_until_host_running(boot, context)).await;
    turmoil_net::set_current(kernel);
    // turmoil-net binds without yielding, so no other task can switch the current kernel in between.
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await.map_err(|error| {
        io::Error::new(error.kind(), format!("listen tcp 0.0.0.0:{port}: bind: {error}"))
    })?;
    Ok(Box::new(SimListener(KernelSocket::new(shared, kernel, boot, listener))))
}

struct SimListener(KernelSocket<TcpListener>);

impl Listener for SimListener {
    fn accept(&mut self) -> AcceptFuture<'_> {
        let socket = &mut self.0;
        Box::pin(async move {
            let (stream, peer) = poll_fn(|context| {
                ready!(socket.poll_until_host_is_running(context))?;
                socket.select_kernel_and_get_socket().poll_accept(context)
            })
            .await?;
            let pinned =
                KernelSocket::new(Arc::clone(&socket.shared), socket.kernel, socket.boot, stream);
            Ok((Stream::new(SimStream(pinned)), peer))
        })
    }
}

struct SimStream(KernelSocket<TcpStream>);

impl AsyncRead for SimStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.0.poll_until_host_is_running(context))?;
        let before = buffer.filled().len();
        let result = Pin::new(self.0.select_kernel_and_get_socket()).poll_read(context, buffer);
        // Only a read this large can make the kernel announce a larger window.
        if buffer.filled().len() - before >= 32 << 10 {
            self.0.shared.wake_packet_forwarding();
        }
        result
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.0.poll_until_host_is_running(context))?;
        let result = Pin::new(self.0.select_kernel_and_get_socket()).poll_write(context, buffer);
        self.0.shared.wake_packet_forwarding();
        result
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.0.poll_until_host_is_running(context))?;
        let result = Pin::new(self.0.select_kernel_and_get_socket()).poll_shutdown(context);
        self.0.shared.wake_packet_forwarding();
        result
    }
}

impl Drop for SimStream {
    fn drop(&mut self) {
        if !self.0.shared.has_network_switch() {
            return;
        }
        let socket = self.0.select_kernel_and_get_socket();
        if let (Ok(local), Ok(peer)) = (socket.local_addr(), socket.peer_addr()) {
            self.0.shared.with_switch(|switch| switch.on_socket_closed((local, peer)));
        }
    }
}
