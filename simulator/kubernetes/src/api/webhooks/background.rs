//! Calls webhooks for the writes of built-in controllers, which run synchronously.
//!
//! A write that needs an answer does not happen yet. The controller reconciles again shortly afterwards, and its write
//! then finds the answer. Writes that differ only in their timestamps count as the same, and the first one is made.

use std::collections::BTreeMap;

use futures::{StreamExt, stream::FuturesUnordered};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::watch;

use super::Exchange;
use crate::api::{ApiServer, user::User};

/// How long the answers for a write are kept. The controller may no longer want that write when they arrive.
const ANSWER_RETENTION_PERIOD: SignedDuration = SignedDuration::from_mins(2);

/// The exchanges and objects of the controllers' unfinished writes, by the description of the write.
#[derive(Default)]
pub(super) struct ControllerWrites {
    /// `None` while the calls are queued or in progress.
    answered: BTreeMap<String, Option<(Exchange, Value)>>,
    queued: Vec<(String, (Exchange, Value))>,
    has_queued: watch::Sender<()>,
}

impl ApiServer {
    /// Runs a write of the built-in `controller`. Returns `None` while the write waits for a webhook.
    pub(crate) fn write_for_controller<T>(
        &mut self,
        now: Timestamp,
        controller: &str,
        description: &str,
        mut object: Value,
        attempt: impl FnOnce(&mut Self, Timestamp, Value) -> T,
    ) -> Option<T> {
        let Some(mut exchange) = self.start_exchange(now) else {
            return Some(attempt(self, now, object));
        };
        let key = format!("{controller} {description} {}", without_timestamps(object.clone()));
        let answered = &mut self.webhooks.controller_writes.answered;
        answered.retain(|_, it| {
            it.as_ref().is_none_or(|(it, _)| now < it.now + ANSWER_RETENTION_PERIOD)
        });
        match answered.get_mut(&key) {
            Some(earlier) => (exchange, object) = earlier.take()?,
            None => exchange.user = Some(controller_user(controller)),
        }
        let (result, exchange) =
            self.run_attempt(exchange, |api, now| attempt(api, now, object.clone()));
        let writes = &mut self.webhooks.controller_writes;
        if exchange.queued.is_empty() {
            writes.answered.remove(&key);
            return Some(result);
        }
        writes.answered.insert(key.clone(), None);
        writes.queued.push((key, (exchange, object)));
        writes.has_queued.send_replace(());
        None
    }

    /// Makes the calls that the controllers' writes queue, for as long as this future is polled.
    pub(in crate::api) async fn call_webhooks_for_controllers(api: &Mutex<Self>) {
        let mut has_queued = api.lock().webhooks.controller_writes.has_queued.subscribe();
        has_queued.mark_changed();
        let mut in_progress = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some((key, write)) = in_progress.next() => {
                    api.lock().webhooks.controller_writes.answered.insert(key, Some(write));
                }
                _ = has_queued.changed() => {
                    let queued = std::mem::take(&mut api.lock().webhooks.controller_writes.queued);
                    in_progress.extend(queued.into_iter().map(|(key, (mut exchange, object))| async move {
                        exchange.make_queued_calls().await;
                        (key, (exchange, object))
                    }));
                }
            }
        }
    }
}

pub(crate) fn without_timestamps(value: Value) -> Value {
    match value {
        Value::Object(fields) => {
            fields.into_iter().map(|(name, it)| (name, without_timestamps(it))).collect()
        }
        Value::Array(items) => items.into_iter().map(without_timestamps).collect(),
        Value::String(text) if text.parse::<Timestamp>().is_ok() => Value::Null,
        other => other,
    }
}

/// Returns the ServiceAccount under which kube-controller-manager runs `controller`.
fn controller_user(controller: &str) -> User {
    let name =
        if controller == "garbage-collector" { "generic-garbage-collector" } else { controller };
    User::authenticated(&format!("system:serviceaccount:kube-system:{name}"), Vec::new())
}
