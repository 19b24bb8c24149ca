//! Lists and watches one resource kind, retries after errors, and reports whether its cache has synced.

use std::{fmt::Debug, future::ready, time::Duration};

use futures::{
    FutureExt, StreamExt,
    future::OptionFuture,
    stream::{self, BoxStream},
};
use kube::{
    Api, Resource,
    api::ObjectMeta,
    core::{DeserializeGuard, error_boundary::InvalidObject},
    runtime::{
        WatchStreamExt,
        utils::Backoff,
        watcher::{self, DefaultBackoff, Event},
    },
};
use serde::de::DeserializeOwned;
use tokio::time::sleep;
use tracing::{debug, warn};

use crate::{error::error_chain_to_string, metrics::Metrics};

pub(super) type WatchEvents<K> = BoxStream<'static, Event<K>>;

/// Extra delay before the operator retries an optional watch that the API server has denied. Without it, the watch's
/// initial list request would be repeated every second, because the `kube` crate resets its backoff at each list.
const DENIED_WATCH_RETRY_DELAY: Duration = Duration::from_secs(30);

/// How much the operator depends on a watch cache. Determines whether the operator can be ready before that cache has
/// synced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WatchCacheImportance {
    Required,
    /// The operator stays ready even if it cannot watch this kind. For example, the installed RBAC role or CRDs may be
    /// from an earlier release.
    Optional,
    /// The cache only reduces the number of API requests, so it never affects the operator's readiness.
    Shortcut,
}

/// Returns a stream of watch events. The watch starts when the stream is first polled. Errors are logged and retried.
///
/// `requirement` determines whether the operator reports itself as not ready until the objects have been listed.
pub(super) fn watch_events<K>(
    api: Api<K>,
    config: watcher::Config,
    requirement: WatchCacheImportance,
    metrics: &Metrics,
) -> WatchEvents<K>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let results = watch_events_and_errors(api, config, requirement, metrics);
    results.filter_map(|event| ready(event.ok())).boxed()
}

/// Like [`watch_events`], but also yields the errors.
pub(super) fn watch_events_and_errors<K>(
    api: Api<K>,
    config: watcher::Config,
    requirement: WatchCacheImportance,
    metrics: &Metrics,
) -> BoxStream<'static, watcher::Result<Event<K>>>
where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let (sync, mut is_logged) = (metrics.register_watch_cache(K::plural(&()).into_owned()), false);
    let mut is_excused = requirement == WatchCacheImportance::Shortcut;
    sync.set_sync_pending(!is_excused);
    let events = watcher::watcher(api, config).backoff(WatchBackoff::default());
    let events = events.inspect(move |event| match event {
        Ok(Event::Init) => sync.set_sync_pending(!is_excused),
        Ok(Event::InitDone) => {
            sync.set_sync_pending(false);
            (is_excused, is_logged) = (requirement == WatchCacheImportance::Shortcut, false);
        }
        Ok(_) => {}
        Err(failed @ watcher::Error::InitialListFailed(error)) => {
            let is_unavailable = matches!(http_status_code(failed), Some(403 | 404));
            is_excused = requirement == WatchCacheImportance::Shortcut
                || requirement == WatchCacheImportance::Optional && is_unavailable;
            sync.set_sync_pending(!is_excused);
            if !std::mem::replace(&mut is_logged, true) {
                let next = if is_excused { "continuing without caching them" } else { "retrying" };
                let error = error_chain_to_string(error);
                warn!(error, "failed to list {}, {next}", K::plural(&()));
            }
        }
        Err(error) => debug!(error = error_chain_to_string(error), "watch failed, retrying"),
    });
    let pace = move |event: watcher::Result<Event<K>>| {
        let is_denied =
            requirement != WatchCacheImportance::Required && event.as_ref().is_err_and(is_denied);
        let pause = is_denied.then(|| sleep(DENIED_WATCH_RETRY_DELAY));
        let pause = OptionFuture::from(pause).into_stream().filter_map(|_| ready(None));
        stream::once(ready(event)).chain(pause)
    };
    events.flat_map(pace).boxed()
}

pub(super) fn is_denied(error: &watcher::Error) -> bool {
    http_status_code(error) == Some(403)
}

fn http_status_code(error: &watcher::Error) -> Option<u16> {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status))
        | WatchFailed(kube::Error::Api(status))
        | WatchError(status) => Some(status.code),
        _ => None,
    }
}

/// Returns a watcher configuration that lists objects in small pages. This lowers the operator's peak memory, which
/// occurs during the lists at startup, when each page is held both raw and parsed.
pub(super) fn paged_watcher_config() -> watcher::Config {
    watcher::Config::default().page_size(50)
}

/// Drops watch events for objects that fail to deserialize, as after an operator rollback, so that one such object does
/// not fail the whole watch. The cache keeps that object's last readable version.
pub(super) fn skip_unparsable_object<K>(event: Event<DeserializeGuard<K>>) -> Option<Event<K>>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
{
    let read = |object: DeserializeGuard<K>| match object.0 {
        Ok(object) => Some(object),
        Err(InvalidObject { error, metadata }) => {
            let (namespace, name) = (metadata.namespace, metadata.name);
            warn!(
                namespace,
                name,
                error,
                "ignoring an {} that cannot be parsed. It may have been written for a newer \
                 operator version",
                K::kind(&())
            );
            None
        }
    };
    Some(match event {
        Event::Apply(object) => Event::Apply(read(object)?),
        Event::InitApply(object) => Event::InitApply(read(object)?),
        // A deletion counts even if the object is unreadable.
        Event::Delete(DeserializeGuard(Ok(object))) => Event::Delete(object),
        Event::Delete(DeserializeGuard(Err(unread))) => {
            Event::Delete(object_from_metadata(&unread.metadata)?)
        }
        Event::Init => Event::Init,
        Event::InitDone => Event::InitDone,
    })
}

/// Builds a placeholder object with `metadata` and an empty spec, for a deleted object that could not be parsed.
fn object_from_metadata<K: Resource<DynamicType = ()> + DeserializeOwned>(
    metadata: &ObjectMeta,
) -> Option<K> {
    let object = serde_json::json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": metadata,
        "spec": {},
    });
    serde_json::from_value(object).ok()
}

/// Backoff for restarting a failed watch. The delay never exceeds the default reconcile interval.
///
/// `kube`'s default delay grows to 30 s, so cluster statuses could stay outdated that long after an API server outage.
#[derive(Default)]
struct WatchBackoff(DefaultBackoff);

const MAX_WATCH_BACKOFF: Duration = Duration::from_secs(8);

impl Iterator for WatchBackoff {
    type Item = Duration;

    fn next(&mut self) -> Option<Duration> {
        self.0.next().map(|pause| pause.min(MAX_WATCH_BACKOFF))
    }
}

impl Backoff for WatchBackoff {
    fn reset(&mut self) {
        self.0.reset();
    }
}

#[cfg(test)]
mod tests {
    use kube::ResourceExt;

    use super::*;
    use crate::api::EtcdCluster;

    #[test]
    fn one_cluster_that_cannot_be_read_hides_no_other() {
        let event = |phase: &str| -> DeserializeGuard<EtcdCluster> {
            let cluster = serde_json::json!({
                "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster",
                "metadata": {"name": "demo", "namespace": "n"},
                "spec": {"storage": {"retentionPolicy": "Keep"}}, "status": {"phase": phase},
            });
            serde_json::from_value(cluster).expect("metadata")
        };
        assert!(skip_unparsable_object(Event::InitApply(event("Running"))).is_some());
        assert!(skip_unparsable_object(Event::InitApply(event("Dancing"))).is_none());
        let gone = skip_unparsable_object(Event::Delete(event("Dancing")));
        assert!(matches!(gone, Some(Event::Delete(it)) if it.name_any() == "demo"));
    }

    #[test]
    fn watch_backoff_is_capped_at_eight_seconds() {
        let pauses: Vec<Duration> = WatchBackoff::default().take(12).collect();
        assert!(pauses[0] < Duration::from_secs(2), "{pauses:?}");
        assert!(pauses.iter().all(|pause| *pause <= MAX_WATCH_BACKOFF));
        assert_eq!(pauses.last(), Some(&MAX_WATCH_BACKOFF));
    }
}
