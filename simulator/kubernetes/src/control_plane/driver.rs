//! The async task that runs the simulated controllers and kubelets. It wakes up when scheduled work is due, when an
//! object changes, and when the container runtime reports an event.
//!
//! Invariants: the task locks the API server, then the control plane, then the runtime. It holds no lock while waiting.

use std::sync::Arc;

use parking_lot::Mutex;
use simulator_net::{clock::Clock, trace::Trace};
use tokio::sync::{Notify, watch};

use super::ControlPlane;
use crate::{
    api::{ApiError, ApiServer, LogRequest, LogSource},
    runtime::ContainerRuntime,
};

pub type SharedContainerRuntime = Arc<Mutex<dyn ContainerRuntime>>;

/// The signals that wake or pause the control plane task, in addition to timers and API changes.
pub struct ControlPlaneTaskSignals {
    /// Notified by the container runtime when it has new events.
    pub wake: Arc<Notify>,
    /// True while controllers and kubelets are paused.
    pub standstill: watch::Receiver<bool>,
}

/// Runs the control plane until the task is dropped.
pub async fn run_control_plane(
    api: Arc<Mutex<ApiServer>>,
    plane: Arc<Mutex<ControlPlane>>,
    runtime: SharedContainerRuntime,
    signals: ControlPlaneTaskSignals,
    clock: Clock,
    trace: Trace,
) {
    let ControlPlaneTaskSignals { wake, mut standstill } = signals;
    let mut changed = api.lock().subscribe_to_resource_version();
    loop {
        // If the sender is dropped, the pause ends.
        let _ = standstill.wait_for(|frozen| !*frozen).await;
        let next = {
            let (mut api, mut plane) = (api.lock(), plane.lock());
            let mut runtime = runtime.lock();
            let next = plane.step(&mut api, &mut *runtime, clock.now());
            for note in plane.take_trace_entries() {
                trace.record(note.who, note.what);
            }
            // The step has already processed the control plane's own writes.
            changed.borrow_and_update();
            next
        };
        let due = async {
            match next {
                Some(at) => tokio::time::sleep_until(clock.instant_of(at)).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = wake.notified() => {}
            result = changed.changed() => {
                if result.is_err() {
                    return;
                }
            }
            () = due => {}
        }
    }
}

pub fn container_log_callback(
    plane: Arc<Mutex<ControlPlane>>,
    runtime: SharedContainerRuntime,
) -> LogSource {
    Box::new(move |request: &LogRequest| {
        let runs =
            plane.lock().recent_container_ids(&request.namespace, &request.pod, &request.container);
        let run = if request.previous { runs.previous } else { runs.latest };
        let Some(run) = run else {
            let what = if request.previous { "previous terminated container" } else { "container" };
            let (pod, container) = (&request.pod, &request.container);
            let why = format!("{what} {container:?} in pod {pod:?} not found");
            return Err(ApiError::bad_request(why));
        };
        let kept = plane.lock().saved_log_of_removed_container(run);
        Ok(kept.unwrap_or_else(|| runtime.lock().logs(run)))
    })
}
