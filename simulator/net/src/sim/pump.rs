//! The background task that moves packets between simulated hosts. The task sleeps until a socket changes or a packet
//! is due to arrive.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

use super::SimNetState;

/// Wakes the background task that forwards packets between hosts.
///
/// Tokio runs the woken task after all tasks that were already ready, so it forwards the packets of those tasks in one
/// batch.
#[derive(Default)]
pub(super) struct PacketForwardingWaker {
    set: AtomicBool,
    pump: Mutex<Option<Waker>>,
}

impl PacketForwardingWaker {
    pub(super) fn notify(&self) {
        if !self.set.swap(true, Ordering::Relaxed)
            && let Some(waker) = self.pump.lock().take()
        {
            waker.wake();
        }
    }
}

pub(super) struct PacketForwardingTask {
    shared: Arc<SimNetState>,
    arrival: Pin<Box<Sleep>>,
    /// Whether this task has already yielded after delivering packets, to let the receivers read them.
    waited: bool,
}

impl PacketForwardingTask {
    pub(super) fn new(shared: Arc<SimNetState>) -> Self {
        Self { shared, arrival: Box::pin(sleep_until(Instant::now())), waited: false }
    }

    /// Delivers the packets that are due, sends outgoing packets, and returns the next wake-up time.
    ///
    /// Returns `None` if work remains; the caller must then yield and call again. Yielding lets the tasks that just
    /// received packets write their replies, so that the next call sends those replies together with the ACKs.
    fn deliver_and_send_packets(&mut self) -> Option<NextPacketForwardingWakeup> {
        let (shared, now) = (Arc::clone(&self.shared), Instant::now());
        shared.with_switch(|switch| {
            let delivered = switch.deliver_due_packets(now);
            if delivered && !self.waited {
                self.waited = true;
                return None;
            }
            let changed = shared.wake.set.swap(false, Ordering::Relaxed);
            if changed || delivered || std::mem::take(&mut self.waited) {
                switch.forward_outgoing_packets(now);
            }
            match switch.links.next_arrival() {
                Some(at) if at <= now => None,
                Some(at) => Some(NextPacketForwardingWakeup::At(at)),
                None => Some(NextPacketForwardingWakeup::Never),
            }
        })
    }
}

/// The next scheduled wake-up of the packet forwarding task. Socket activity can wake the task earlier.
enum NextPacketForwardingWakeup {
    At(Instant),
    Never,
}

impl Future for PacketForwardingTask {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        *self.shared.wake.pump.lock() = Some(context.waker().clone());
        match self.deliver_and_send_packets() {
            None => context.waker().wake_by_ref(),
            Some(NextPacketForwardingWakeup::Never) => {}
            Some(NextPacketForwardingWakeup::At(at)) => {
                if self.arrival.deadline() != at || self.arrival.is_elapsed() {
                    self.arrival.as_mut().reset(at);
                }
                if self.arrival.as_mut().poll(context).is_ready() {
                    context.waker().wake_by_ref();
                }
            }
        }
        Poll::Pending
    }
}
