//! Container exits and probe results that the kubelet has not yet collected.

use std::sync::Arc;

use parking_lot::Mutex;
use simulator::{
    clock::Clock,
    kubernetes::runtime::{ContainerId, RuntimeEvent},
    trace::Trace,
};
use tokio::sync::Notify;

#[derive(Clone)]
pub(super) struct ContainerEventQueue {
    observations: Arc<Mutex<Vec<RuntimeEvent>>>,
    clock: Clock,
    pub(super) trace: Trace,
    wake: Arc<Notify>,
}

impl ContainerEventQueue {
    pub(super) fn new(clock: Clock, trace: Trace, wake: Arc<Notify>) -> Self {
        Self { observations: Arc::default(), clock, trace, wake }
    }

    pub(super) fn take_all(&self) -> Vec<RuntimeEvent> {
        std::mem::take(&mut *self.observations.lock())
    }

    pub(super) fn push(&self, event: RuntimeEvent) {
        self.observations.lock().push(event);
        self.wake.notify_one();
    }

    pub(super) fn push_exit(&self, container: ContainerId, code: i32, out_of_memory: bool) {
        self.push(RuntimeEvent::Exited { container, code, out_of_memory, at: self.clock.now() });
    }
}
