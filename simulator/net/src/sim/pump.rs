//! The packet pump: the task that moves packets through the switch. It sleeps until a socket changes or a packet is
//! due.

use std::{
    future::Future,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Waker},
};

use parking_lot::Mutex;
use tokio::time::{Instant, Sleep, sleep_until};

use super::Shared;

/// Wakes the packet pump. The pump joins the back of the run queue, which batches socket writes.
#[derive(Default)]
pub(super) struct Wake {
    set: AtomicBool,
    pump: Mutex<Option<Waker>>,
}

impl Wake {
    pub(super) fn set(&self) {
        if !self.set.swap(true, Ordering::Relaxed)
            && let Some(waker) = self.pump.lock().take()
        {
            waker.wake();
        }
    }
}

pub(super) struct Pump {
    shared: Arc<Shared>,
    arrival: Pin<Box<Sleep>>,
    /// Whether the pump has yielded so that tasks can process the packets just delivered.
    waited: bool,
}

impl Pump {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        Self { shared, arrival: Box::pin(sleep_until(Instant::now())), waited: false }
    }

    /// Delivers and forwards packets once, and returns when to wake next. `None` means yield to the other ready tasks
    /// first, so that their replies are sent together with the ACKs.
    fn round(&mut self) -> Option<Next> {
        let (shared, now) = (Arc::clone(&self.shared), Instant::now());
        shared.switch(|switch| {
            let delivered = switch.deliver_arrived(now);
            if delivered && !self.waited {
                self.waited = true;
                return None;
            }
            let changed = shared.wake.set.swap(false, Ordering::Relaxed);
            if changed || delivered || std::mem::take(&mut self.waited) {
                switch.forward(now);
            }
            match switch.links.next_arrival() {
                Some(at) if at <= now => None,
                Some(at) => Some(Next::At(at)),
                None => Some(Next::Never),
            }
        })
    }
}

/// The time at which the pump must run next, unless a socket changes earlier.
enum Next {
    At(Instant),
    Never,
}

impl Future for Pump {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        *self.shared.wake.pump.lock() = Some(context.waker().clone());
        match self.round() {
            None => context.waker().wake_by_ref(),
            Some(Next::Never) => {}
            Some(Next::At(at)) => {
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
