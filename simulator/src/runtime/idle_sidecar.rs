//! A simulated sidecar container that does nothing until it is terminated. Stopping the sidecar leaves the pod's other
//! containers running.

use std::sync::Arc;

use tokio::sync::Notify;

use super::Process;
use crate::net::BoxFuture;

#[derive(Default)]
pub(super) struct IdleSidecar(Arc<Notify>);

impl Process for IdleSidecar {
    fn terminate(&self) {
        self.0.notify_one();
    }

    fn exited(&self) -> BoxFuture<i32> {
        let terminated = Arc::clone(&self.0);
        Box::pin(async move {
            terminated.notified().await;
            0
        })
    }

    fn logs(&self) -> Vec<String> {
        Vec::new()
    }
}
