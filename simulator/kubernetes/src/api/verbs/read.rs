//! Handlers for `get`, `list`, `watch` and `pods/log`. Pagination is in `list`, and event streaming is in `watch`.

use jiff::SignedDuration;
use rand::Rng;

use super::{
    list::too_large,
    list_options,
    rest::{Answer, Call, Target},
    selector::Selector,
    watch::{Start, Watch},
};
use crate::api::{
    ApiError, ApiServer, Cause, Resource,
    resource::{PODS, is_built_in},
    server::{LogRequest, LogSource},
    wire::{answer::Reply, query::Query},
};

/// The range, in seconds, from which the timeout of a watch without `timeoutSeconds` is drawn.
const DEFAULT_TIMEOUT: std::ops::Range<i64> = 1800..3600;

impl ApiServer {
    pub(crate) fn get_as(&self, call: &Call, target: &Target) -> Result<Answer, ApiError> {
        let asked = call.query.revision().map_err(as_failure)?;
        let stored = self
            .store
            .get(&target.r.id, target.namespace(), target.name())
            .ok_or_else(|| ApiError::not_found(&target.r, target.name()))?;
        let current = self.store.revision();
        if let Some(asked) = asked.filter(|asked| *asked > current) {
            return Err(too_large(asked, current));
        }
        let shown = self.registry.outward(&target.r, stored);
        let body = self.renderer(call, &target.r)?.object(call.now, &shown);
        Ok(Reply::raw(200, "application/json", body).into())
    }

    pub(crate) fn answer_list(&self, call: &Call, target: &Target) -> Result<Answer, ApiError> {
        let renderer = self.renderer(call, &target.r)?;
        let selector = self.selector(&call.query, target)?;
        let listed =
            self.list_as(&target.r, target.namespace.as_deref(), &selector, &call.query)?;
        let shown: Vec<_> =
            listed.objects.iter().map(|stored| self.registry.outward(&target.r, stored)).collect();
        let objects = shown.iter().map(std::convert::AsRef::as_ref);
        let body = renderer.list(call.now, &target.r, &listed.meta, objects);
        Ok(Reply::raw(200, "application/json", body).into())
    }

    pub(crate) fn answer_watch(
        &mut self,
        call: &Call,
        target: &Target,
    ) -> Result<Answer, ApiError> {
        let renderer = self.renderer(call, &target.r)?;
        let selector = self.selector(&call.query, target)?;
        let (start, cursor) = self.start_of_watch(&call.query)?;
        let asked = call.query.number("timeoutSeconds")?;
        let timeout = match asked.filter(|seconds| *seconds > 0) {
            Some(seconds) => seconds,
            None => self.rng.random_range(DEFAULT_TIMEOUT),
        };
        let watch = Watch {
            resource: std::sync::Arc::clone(&target.r),
            custom: !is_built_in(&target.r),
            namespace: target.namespace.clone(),
            selector,
            renderer,
            bookmarks: call.query.flag("allowWatchBookmarks"),
            start,
            cursor,
            known: cursor,
            ends: call.now,
            next_bookmark: None,
            over: false,
        };
        let timeout = SignedDuration::from_secs(timeout.min(i64::from(u32::MAX)));
        Ok(Answer::Watch(Box::new(Watch::begin(call.now, timeout, watch))))
    }

    fn start_of_watch(&self, query: &Query) -> Result<(Start, u64), ApiError> {
        let asked = query.revision().map_err(as_failure)?;
        list_options::check_watch(query)?;
        let asked = asked.unwrap_or(0);
        let current = self.store.revision();
        Ok(match query.given("sendInitialEvents") {
            true if query.flag("sendInitialEvents") => (Start::State, asked),
            true if asked == 0 => (Start::Changes, current),
            false if asked == 0 => (Start::State, current),
            _ => (Start::Changes, asked),
        })
    }

    pub(crate) fn selector(&self, query: &Query, target: &Target) -> Result<Selector, ApiError> {
        let selectable = self.registry.custom(&target.r).map(|version| &version.selectable[..]);
        Selector::parse(
            &target.r,
            selectable.unwrap_or_default(),
            query.get("labelSelector"),
            query.get("fieldSelector"),
        )
    }

    /// Sets the callback that provides container logs.
    pub fn set_log_source(&mut self, source: LogSource) {
        self.logs = Some(source);
    }

    pub(crate) fn answer_log(&self, call: &Call, target: &Target) -> Result<Answer, ApiError> {
        let pod = self
            .store
            .get(&PODS.id, target.namespace(), target.name())
            .ok_or_else(|| ApiError::not_found(&target.r, target.name()))?;
        let containers: Vec<&str> = ["containers", "initContainers"]
            .iter()
            .flat_map(|list| pod["spec"][*list].as_array().into_iter().flatten())
            .filter_map(|container| container["name"].as_str())
            .collect();
        let container = match (call.query.get("container"), containers.as_slice()) {
            (Some(named), known) if known.contains(&named) => named,
            (Some(named), _) => {
                let why = format!("container {named} is not valid for pod {}", target.name());
                return Err(ApiError::bad_request(why));
            }
            (None, [only]) => only,
            (None, known) => {
                let why = format!(
                    "a container name must be specified for pod {}, choose one of: [{}]",
                    target.name(),
                    known.join(" ")
                );
                return Err(ApiError::bad_request(why));
            }
        };
        let tail = call.query.number("tailLines")?;
        if let Some(tail) = tail.filter(|tail| *tail < 0) {
            let why = "must be greater than or equal to 0";
            let cause = Cause::invalid("tailLines", tail, why);
            let named = Resource { kind: "PodLogOptions".into(), ..(*target.r).clone() };
            return Err(ApiError::invalid(&named, target.name(), &[cause]));
        }
        // An unscheduled pod has no kubelet to read logs from.
        if pod["spec"]["nodeName"].as_str().is_none_or(str::is_empty) {
            return Ok(Reply::text(204, "").into());
        }
        let source = self.logs.as_ref().ok_or_else(|| {
            ApiError::not_modelled("pods/log: this simulation has no source of container logs")
        })?;
        if call.query.flag("follow") {
            return Err(ApiError::not_modelled("following a log; retry without -f"));
        }
        let mut lines = source(&LogRequest {
            namespace: target.namespace().to_owned(),
            pod: target.name().to_owned(),
            container: container.to_owned(),
            previous: call.query.flag("previous"),
        })?;
        if let Some(tail) = tail {
            let tail = usize::try_from(tail).unwrap_or(usize::MAX);
            lines.drain(..lines.len().saturating_sub(tail));
        }
        let text: String = lines.into_iter().map(|line| line + "\n").collect();
        Ok(Reply::raw(200, "text/plain", text.into()).into())
    }
}

/// Converts an invalid `resourceVersion` error to a 500. Only a list reports it as a bad request.
fn as_failure(refusal: ApiError) -> ApiError {
    let why = refusal.message.trim_start_matches("invalid resource version: ");
    ApiError::new(500, "", why)
}
