//! Starts, restarts, probes and kills the containers of a running pod.
//!
//! Invariants: a container is restarted only if `restartPolicy` allows it, and only after its back-off.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

use super::{
    backoff::Backoff,
    container::{Blocked, State},
    container_status::Cause,
    ending::end,
    environment,
    pod::{PodWorker, RETRY, Stage, kills},
    pod_context::PodContext,
    probe::Purpose,
    termination, volumes,
};
use crate::{
    controllers::object::Meta,
    runtime::{Container, ContainerId, Signal, StartFailed},
};

impl PodWorker {
    /// Performs one due container start, kill or probe. Returns whether there was one.
    pub(super) fn step_containers(&mut self, context: &mut PodContext) -> bool {
        let now = context.now();
        for index in 0..self.containers.len() {
            let container = &mut self.containers[index];
            if container.start_at.is_some_and(|at| at <= now) {
                container.start_at = None;
                self.start(index, context);
                return true;
            }
            if container.kill_at.is_some_and(|at| at <= now) {
                container.kill_at = None;
                if let Some(id) = container.running() {
                    context.runtime.signal(id, Signal::Kill);
                }
                return true;
            }
            if self.probe(index, context) {
                return true;
            }
        }
        false
    }

    /// Applies the restart policy to exited containers and retries those that failed to start.
    pub(super) fn revive(&mut self, context: &mut PodContext) {
        let policy = self.pod["spec"]["restartPolicy"].as_str().unwrap_or("Always").to_owned();
        let (mut ended, turn) = (0, self.turn());
        for index in turn.clone() {
            let container = &self.containers[index];
            let stuck = container.blocked.is_some() && container.state == State::Fresh;
            if stuck && container.start_at.is_none() {
                self.retry(index, context);
                continue;
            }
            let Some(end) = container.seen_end() else {
                // The preceding init container has just succeeded.
                if container.state == State::Fresh && container.start_at.is_none() {
                    let at = context.after(context.timings.container_start);
                    self.containers[index].start_at = Some(at);
                }
                continue;
            };
            let restart = match policy.as_str() {
                "Never" => false,
                "OnFailure" => end.code != 0,
                _ => true,
            };
            if !restart {
                ended += 1;
            } else if container.start_at.is_none() {
                self.restart(index, end.finished, context);
            }
        }
        if ended > 0 && ended == turn.len() {
            self.finish(context);
        }
    }

    fn restart(&mut self, index: usize, failed: Timestamp, context: &mut PodContext) {
        let now = context.now();
        let (namespace, name, uid) = (self.pod.namespace(), self.pod.name(), self.pod.uid());
        let full = format!("{name}_{namespace}({uid})");
        let container = &mut self.containers[index];
        let Some(pause) = container.crash.pause(failed, now) else {
            container.crash.lengthen(failed, now);
            container.start_at = Some(context.after(context.timings.container_start));
            return;
        };
        // The back-off appears in the status only at the next sync, as on a real node, where the status is written
        // before containers are started.
        container.look(now);
        let name = &container.name;
        let message = format!("Back-off restarting failed container {name} in pod {full}");
        let event = ("Warning", "BackOff");
        context.cluster.container_event(&self.pod, name, event, &message);
        let pause = spelled(pause);
        container.blocked = Some(Blocked {
            reason: "CrashLoopBackOff".to_owned(),
            message: format!("back-off {pause} restarting failed container={name} pod={full}"),
        });
    }

    /// Retries a container that failed to start, subject to the image pull back-off.
    fn retry(&mut self, index: usize, context: &mut PodContext) {
        let now = context.now();
        let image = self.spec_of(index).text("/image").to_owned();
        let container = &mut self.containers[index];
        container.look(now);
        let Some((failed_image, failed)) = &container.pull_failed else {
            container.start_at = container.retry_at.filter(|at| *at <= now);
            return;
        };
        if *failed_image != image {
            container.pull = Backoff::default();
            container.start_at = Some(now);
            return;
        }
        if container.pull.pause(*failed, now).is_none() {
            container.start_at = Some(now);
            return;
        }
        let message = format!("Back-off pulling image {image:?}");
        let name = &container.name;
        let warn = |reason| ("Warning", reason);
        context.cluster.container_event(&self.pod, name, ("Normal", "BackOff"), &message);
        context.cluster.container_event(&self.pod, name, warn("Failed"), "Error: ImagePullBackOff");
        container.blocked = Some(Blocked { reason: "ImagePullBackOff".to_owned(), message });
    }

    fn start(&mut self, index: usize, context: &mut PodContext) {
        if self.stage != Stage::Running || self.is_ending() {
            return;
        }
        let now = context.now();
        let spec = self.spec_of(index).clone();
        let container = match self.prepared(&spec, context) {
            Ok(container) => container,
            Err(why) => return self.blocked(index, "CreateContainerConfigError", why, context),
        };
        match context.runtime.start(self.pod.uid(), &container) {
            Ok(id) => {
                let image = &container.image;
                let name = &container.name;
                let present = format!("Container image {image:?} already present on machine");
                for (reason, message) in [
                    ("Pulled", present),
                    ("Created", format!("Created container: {name}")),
                    ("Started", format!("Started container {name}")),
                ] {
                    let event = ("Normal", reason);
                    context.cluster.container_event(&self.pod, name, event, &message);
                }
                let key = (self.pod.namespace(), self.pod.name());
                context.cluster.note(format_args!("start {}/{} {name}", key.0, key.1));
                self.containers[index].began(id, now);
                self.relist_at = Some(context.next_relist());
            }
            Err(failed) => self.start_failed(index, &container.image, failed, context),
        }
    }

    fn prepared(&self, spec: &Value, context: &PodContext) -> Result<Container, String> {
        let api = context.cluster.api();
        let env = environment::variables(api, &self.pod, spec, &self.place(context))
            .map_err(|why| why.to_string())?;
        Ok(Container {
            name: spec.text("/name").to_owned(),
            image: spec.text("/image").to_owned(),
            command: environment::words(spec, "command", &env),
            args: environment::words(spec, "args", &env),
            mounts: volumes::mounts_with(spec, &self.volumes, &env)?,
            env,
        })
    }

    fn start_failed(
        &mut self,
        index: usize,
        image: &str,
        failed: StartFailed,
        context: &mut PodContext,
    ) {
        if failed.reason != "ErrImagePull" {
            return self.blocked(index, &failed.reason, failed.message, context);
        }
        let now = context.now();
        let container = &mut self.containers[index];
        container.pull.lengthen(now, now);
        container.pull_failed = Some((image.to_owned(), now));
        let name = container.name.clone();
        let pulling = format!("Pulling image {image:?}");
        context.cluster.container_event(&self.pod, &name, ("Normal", "Pulling"), &pulling);
        let message = format!("Failed to pull image {image:?}: {}", failed.message);
        context.cluster.container_event(&self.pod, &name, ("Warning", "Failed"), &message);
        let error = "Error: ErrImagePull".to_owned();
        context.cluster.container_event(&self.pod, &name, ("Warning", "Failed"), &error);
        self.containers[index].blocked =
            Some(Blocked { reason: failed.reason, message: failed.message });
        self.retry_at(index, context);
        self.relist_at = Some(context.next_relist());
    }

    fn blocked(&mut self, index: usize, reason: &str, message: String, context: &mut PodContext) {
        let container = &mut self.containers[index];
        let text = format!("Error: {message}");
        let event = ("Warning", "Failed");
        context.cluster.container_event(&self.pod, &container.name, event, &text);
        container.blocked = Some(Blocked { reason: reason.to_owned(), message });
        self.retry_at(index, context);
        self.relist_at = Some(context.next_relist());
    }

    /// Schedules a later pod sync that retries the container's start.
    fn retry_at(&mut self, index: usize, context: &mut PodContext) {
        let at = context.after(RETRY);
        self.containers[index].retry_at = Some(at);
        self.changed(at);
    }

    fn probe(&mut self, index: usize, context: &mut PodContext) -> bool {
        let now = context.now();
        let ending = self.is_ending();
        let container = &mut self.containers[index];
        let Some(target) = container.target(ending) else {
            return false;
        };
        for probe in &mut container.probes {
            if probe.next().is_none_or(|at| at > now) {
                continue;
            }
            if probe.begin(target, *context.token, now) {
                context.runtime.probe(target.container, &probe.settings.http, *context.token);
                *context.token += 1;
            }
            return true;
        }
        false
    }

    /// Handles the exit of a container's process.
    pub(super) fn exited(
        &mut self,
        id: ContainerId,
        code: i32,
        cause: Cause,
        at: Timestamp,
        context: &mut PodContext,
    ) {
        let Some(index) = self.container(id) else {
            return;
        };
        let key = (self.pod.namespace(), self.pod.name());
        let (spec, written) = (self.spec_of(index), context.runtime.last_words(id));
        let message = termination::message(spec, self.containers.len(), code, written, || {
            context.runtime.logs(id)
        });
        let container = &mut self.containers[index];
        context.cluster.note(format_args!("exit {code} of {}/{} {}", key.0, key.1, container.name));
        let asked = container.stopping;
        container.ended(code, cause, message, at);
        if asked {
            container.look(context.now());
            self.sync_at = Some(context.now());
        } else {
            self.relist_at = Some(context.next_relist());
        }
        self.finish_stop(context);
    }

    /// Handles the result of a probe attempt.
    pub(super) fn probed(
        &mut self,
        id: ContainerId,
        token: u64,
        result: &Result<u16, String>,
        context: &mut PodContext,
    ) {
        let Some(index) = self.container(id) else {
            return;
        };
        let place = self.place(context);
        let container = &mut self.containers[index];
        let Some(probe) = container.probes.iter_mut().find(|probe| probe.is_waiting_for(token))
        else {
            return;
        };
        let purpose = probe.purpose;
        let success = matches!(result, Ok(200..400));
        let verdict = probe.end(token, success);
        if !success {
            let http = &probe.settings.http;
            let url = format!("http://{}:{}{}", place.pod_ip, http.port, http.path);
            let output = match result {
                Ok(code) => format!("HTTP probe failed with statuscode: {code}"),
                Err(why) => format!("Get {url:?}: {why}"),
            };
            let message = format!("{} probe failed: {output}", purpose.title());
            let event = ("Warning", "Unhealthy");
            context.cluster.container_event(&self.pod, &container.name, event, &message);
        }
        let grace = probe.settings.grace;
        match verdict {
            Some(false) if kills(purpose) => self.kill(index, id, purpose, grace, context),
            Some(_) => self.sync_at = Some(context.now()),
            None => {}
        }
    }

    fn kill(
        &mut self,
        index: usize,
        id: ContainerId,
        purpose: Purpose,
        grace: Option<i64>,
        context: &mut PodContext,
    ) {
        if self.is_ending() {
            return;
        }
        let again = match self.pod["spec"]["restartPolicy"].as_str() {
            Some("Never") => "",
            _ => ", will be restarted",
        };
        let grace = grace.map_or_else(|| self.grace(), SignedDuration::from_secs);
        let container = &mut self.containers[index];
        let probe = purpose.title().to_lowercase();
        let message = format!("Container {} failed {probe} probe{again}", container.name);
        let until = context.now() + grace;
        end(context, &self.pod, (container, id), &message, until);
    }
}

/// Formats a duration as Go does: `10s`, `1m20s`, `5m0s`.
fn spelled(pause: SignedDuration) -> String {
    let seconds = pause.as_secs();
    if seconds < 60 { format!("{seconds}s") } else { format!("{}m{}s", seconds / 60, seconds % 60) }
}
