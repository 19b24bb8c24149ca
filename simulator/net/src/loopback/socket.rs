//! Wraps real TCP sockets so that they are affected when their simulated host is paused, partitioned or killed.
//!
//! A task that waits on such a socket is woken when the socket is closed or the fault ends.

use std::{
    future::poll_fn,
    io,
    pin::Pin,
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
};

use super::LoopbackNetState;
use crate::{
    AcceptFuture, HostId, Listener, Stream,
    hosts::{HostBootId, HostRunState},
};

#[derive(Default)]
pub(super) struct SocketRegistry(Mutex<Vec<Weak<dyn FaultableSocket>>>);

impl SocketRegistry {
    fn add(&self, socket: Weak<dyn FaultableSocket>) {
        let mut sockets = self.0.lock();
        if sockets.len() == sockets.capacity() {
            sockets.retain(|socket| socket.strong_count() > 0);
        }
        sockets.push(socket);
    }

    fn list_open_sockets(&self) -> Vec<Arc<dyn FaultableSocket>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }

    /// Closes all sockets of `host`. Peers see a connection reset.
    pub(super) fn close_host_sockets(&self, host: HostId) {
        self.list_open_sockets().iter().filter(|it| it.host() == host).for_each(|it| it.abort());
    }

    /// Makes reads hang on all existing connections to `peer`, to simulate that its machine went down. These
    /// connections never receive data again.
    pub(super) fn stall_reads_from_peer(&self, peer: HostId) {
        let sockets = self.list_open_sockets();
        sockets.iter().filter(|it| it.peer_host() == Some(peer)).for_each(|it| it.stop_reads());
    }

    pub(super) fn wake_all(&self) {
        self.list_open_sockets().iter().for_each(|socket| socket.wake());
    }
}

trait FaultableSocket: Send + Sync {
    fn host(&self) -> HostId;
    fn peer_host(&self) -> Option<HostId>;
    fn abort(&self);
    fn stop_reads(&self);
    fn wake(&self);
}

/// A socket that can be closed abruptly, as when its process is killed.
trait AbruptClose: Send {
    fn close(self);
}

impl AbruptClose for TcpStream {
    /// Sends RST instead of FIN, as the kernel does for a killed process with unread data.
    fn close(self) {
        // If this fails the peer sees a FIN, which a killed process can also cause.
        let _ = self.set_zero_linger();
    }
}

impl AbruptClose for TcpListener {
    fn close(self) {}
}

struct TrackedSocket<T> {
    shared: Arc<LoopbackNetState>,
    boot: HostBootId,
    peer: Option<HostId>,
    /// The socket, or `None` after a fault has closed it.
    inner: Mutex<Option<T>>,
    muted: AtomicBool,
    waiting: Mutex<Vec<Waker>>,
}

impl<T: AbruptClose + 'static> TrackedSocket<T> {
    fn new(
        shared: Arc<LoopbackNetState>,
        boot: HostBootId,
        peer: Option<HostId>,
        inner: T,
    ) -> Arc<Self> {
        let open = Arc::new(Self {
            shared: Arc::clone(&shared),
            boot,
            peer,
            inner: Mutex::new(Some(inner)),
            muted: AtomicBool::new(false),
            waiting: Mutex::default(),
        });
        let weak: Weak<Self> = Arc::downgrade(&open);
        shared.links.add(weak);
        open
    }

    /// Polls the socket with `action`. Returns `Pending` instead while the socket's host is paused, and a connection
    /// reset if the host was killed.
    fn poll<R>(
        &self,
        context: &mut Context<'_>,
        action: impl FnOnce(&mut T, &mut Context<'_>) -> Poll<io::Result<R>>,
    ) -> Poll<io::Result<R>> {
        match self.shared.hosts.run_state(self.boot, context) {
            HostRunState::Open => {}
            HostRunState::Paused => return Poll::Pending,
            HostRunState::Dead => return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        }
        let result = match self.inner.lock().as_mut() {
            Some(inner) => action(inner, context),
            None => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
        };
        if result.is_pending() {
            // Closing a real socket does not wake the tasks that wait on it, so keep the waker to do that explicitly.
            self.register_waker(context);
        }
        result
    }

    fn register_waker(&self, context: &Context<'_>) {
        let mut waiting = self.waiting.lock();
        if !waiting.iter().any(|waker| waker.will_wake(context.waker())) {
            waiting.push(context.waker().clone());
        }
    }

    fn can_receive(&self) -> bool {
        let reached = self.peer.is_none_or(|peer| !self.shared.is_blocked(peer, self.boot.host));
        reached && !self.muted.load(Ordering::Relaxed)
    }
}

impl<T: AbruptClose> FaultableSocket for TrackedSocket<T> {
    fn host(&self) -> HostId {
        self.boot.host
    }

    fn peer_host(&self) -> Option<HostId> {
        self.peer
    }

    fn abort(&self) {
        if let Some(inner) = self.inner.lock().take() {
            inner.close();
        }
        self.wake();
    }

    fn stop_reads(&self) {
        self.muted.store(true, Ordering::Relaxed);
    }

    fn wake(&self) {
        let waiting = std::mem::take(&mut *self.waiting.lock());
        waiting.into_iter().for_each(Waker::wake);
    }
}

pub(super) struct LoopbackStream(Arc<TrackedSocket<TcpStream>>);

/// Wraps a real TCP stream so that simulated faults affect it. `boot` identifies the local simulated host. `peer` is
/// the remote host, or `None` if the remote end is outside this network.
pub(super) fn wrap_stream(
    network: Arc<LoopbackNetState>,
    boot: HostBootId,
    peer: Option<HostId>,
    stream: TcpStream,
) -> LoopbackStream {
    LoopbackStream(TrackedSocket::new(network, boot, peer, stream))
}

impl LoopbackStream {
    /// Fakes a write of `length` bytes if the peer's machine crashed during this connection, and returns the result.
    /// Returns `None` if there was no crash, in which case the caller must do a real write.
    fn simulate_write_after_peer_crash(&self, length: usize) -> Option<io::Result<usize>> {
        let peer = self.0.peer?;
        if !self.0.muted.load(Ordering::Relaxed) {
            return None;
        }
        if self.0.shared.is_node_lost(peer) {
            // The machine is still down: the write succeeds, but the data is discarded.
            return Some(Ok(length));
        }
        // The machine is back, but no longer knows this connection.
        self.0.abort();
        Some(Err(io::ErrorKind::ConnectionReset.into()))
    }
}

impl AsyncRead for LoopbackStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let can_receive = self.0.can_receive();
        self.0.poll(context, |stream, context| {
            if can_receive { Pin::new(stream).poll_read(context, buffer) } else { Poll::Pending }
        })
    }
}

impl AsyncWrite for LoopbackStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Some(result) = self.simulate_write_after_peer_crash(buffer.len()) {
            return Poll::Ready(result);
        }
        self.0.poll(context, |stream, context| Pin::new(stream).poll_write(context, buffer))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.poll(context, |stream, context| Pin::new(stream).poll_shutdown(context))
    }
}

pub(super) struct LoopbackListener(Arc<TrackedSocket<TcpListener>>);

impl LoopbackListener {
    pub(super) fn new(
        shared: Arc<LoopbackNetState>,
        boot: HostBootId,
        listener: TcpListener,
    ) -> Self {
        Self(TrackedSocket::new(shared, boot, None, listener))
    }
}

impl Listener for LoopbackListener {
    fn accept(&mut self) -> AcceptFuture<'_> {
        let open = &self.0;
        Box::pin(async move {
            let accept =
                poll_fn(|context| open.poll(context, |it, context| it.poll_accept(context)));
            let (stream, from) = accept.await?;
            stream.set_nodelay(true)?;
            let peer = open.shared.host_by_ip(from.ip());
            Ok((Stream::new(wrap_stream(Arc::clone(&open.shared), open.boot, peer, stream)), from))
        })
    }
}
