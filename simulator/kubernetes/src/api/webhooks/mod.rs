//! Calls admission and conversion webhooks, although the API server is a state machine that cannot wait.
//!
//! A request runs in attempts. An attempt that needs an answer that it does not have queues the call and fails. The
//! caller then makes the queued calls without holding the lock, and starts the next attempt with their answers.
//!
//! Invariants: an attempt that queues a call changes no object. All attempts of a request see the same time and draw
//! the same random numbers, so they send the same reviews unless an object has changed in between.

mod admission;
mod background;
mod conversion;
mod destination;
#[cfg(feature = "tls")]
mod https;
mod matching;
mod reply;
mod review;
mod transport;

use std::{cell::RefCell, collections::BTreeMap, net::Ipv4Addr, time::Duration};

use futures::{FutureExt, StreamExt, stream};
use jiff::Timestamp;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use serde::Serialize;
use serde_json::Value;

pub(super) use self::matching::AdmissionRequest;
use self::{
    background::ControllerWrites,
    transport::{CallFailure, WebhookCall},
};
pub(crate) use self::{
    background::without_timestamps, reply::collect_reply, transport::WebhookHandler,
};
use super::{
    ApiError, ApiResult, ApiServer, names,
    resource::{MUTATING_WEBHOOK_CONFIGURATIONS, VALIDATING_WEBHOOK_CONFIGURATIONS},
    user::User,
};

/// The most attempts of one request. Each mutating webhook needs one, and so does each concurrent change of the object.
const MAX_ATTEMPTS: usize = 256;
/// Each warning becomes a header, and some clients reject a response with more than 100.
const MAX_WARNINGS: usize = 50;
const MAX_CONCURRENT_CALLS_PER_REQUEST: usize = 16;

/// The `response` of a webhook's review, or the reason why the call failed.
type WebhookAnswer = Result<Value, CallFailure>;

/// The API server's means of reaching webhooks, and the requests that wait for them.
#[derive(Default)]
pub(super) struct Webhooks {
    /// The in-process stand-ins for Services, by namespace and name.
    handlers: BTreeMap<(String, String), WebhookHandler>,
    allows_connections: bool,
    /// The address of the one pod that runs a real program.
    program_ip: Option<String>,
    /// The exchange of the attempt that is running. Reads call conversion webhooks, so they have to change it too.
    current: RefCell<Option<Exchange>>,
    controller_writes: ControllerWrites,
}

/// The webhook calls of one request, and their answers.
struct Exchange {
    now: Timestamp,
    /// The state of the random number generator at the start of each attempt.
    rng: SmallRng,
    review_uids: SmallRng,
    /// The user of a built-in controller's write.
    user: Option<User>,
    attempts: usize,
    /// The store's revision after the first attempt. Later attempts read at it, or a busy writer could starve them.
    revision: Option<u64>,
    /// The answers so far, by caller and review. `None` for a call that is queued.
    answers: BTreeMap<String, Option<WebhookAnswer>>,
    queued: Vec<(String, WebhookCall)>,
    warnings: Vec<String>,
}

impl Exchange {
    async fn make_queued_calls(&mut self) {
        let calls: Vec<_> = self
            .queued
            .drain(..)
            .map(|(key, call)| call.send().map(|it| (key, Some(it))).boxed())
            .collect();
        let answers = stream::iter(calls).buffered(MAX_CONCURRENT_CALLS_PER_REQUEST);
        self.answers.extend(answers.collect::<Vec<_>>().await);
    }
}

impl Webhooks {
    pub(super) fn is_repeating_request(&self) -> bool {
        self.count_attempts() > 1
    }

    /// Counts the attempts of the running request, including the current one.
    pub(super) fn count_attempts(&self) -> usize {
        self.current.borrow().as_ref().map_or(1, |it| it.attempts)
    }

    /// Removes and returns the warnings of the webhooks that the running attempt has consulted.
    pub(super) fn take_warnings(&self) -> Vec<String> {
        self.current
            .borrow_mut()
            .as_mut()
            .map(|it| std::mem::take(&mut it.warnings))
            .unwrap_or_default()
    }

    fn add_warning(&self, warning: String) {
        if let Some(exchange) = self
            .current
            .borrow_mut()
            .as_mut()
            .filter(|it| it.warnings.len() < MAX_WARNINGS && !it.warnings.contains(&warning))
        {
            exchange.warnings.push(warning);
        }
    }
}

impl ApiServer {
    /// Lets the server connect to the addresses that webhook configurations and CRDs name. Without this, those calls
    /// fail, so that a simulation never reaches a real network.
    pub fn allow_webhook_connections(&mut self) {
        self.webhooks.allows_connections = true;
    }

    /// Sends the calls for a Service that selects the pod with `ip` to a real server at that address.
    pub(crate) fn route_webhooks_to_pod(&mut self, ip: Ipv4Addr) {
        self.webhooks.program_ip = Some(ip.to_string());
    }

    pub(crate) fn set_webhook_handler(
        &mut self,
        namespace: &str,
        service: &str,
        handler: WebhookHandler,
    ) {
        self.webhooks.handlers.insert((namespace.to_owned(), service.to_owned()), handler);
    }

    /// Repeats `attempt` until it has all the answers that it needs, and returns its last result.
    pub(crate) async fn run_with_webhooks<T>(
        api: &Mutex<Self>,
        now: Timestamp,
        mut attempt: impl FnMut(&mut Self, Timestamp) -> T,
    ) -> T {
        let mut exchange = {
            let mut api = api.lock();
            let Some(exchange) = api.start_exchange(now) else { return attempt(&mut api, now) };
            exchange
        };
        loop {
            let (result, next) = api.lock().run_attempt(exchange, &mut attempt);
            if next.queued.is_empty() {
                return result;
            }
            exchange = next;
            exchange.make_queued_calls().await;
        }
    }

    /// Like [`Self::run_with_webhooks`], but the last attempt fails unless the webhooks answer without waiting.
    pub(super) fn run_without_waiting<T>(
        &mut self,
        now: Timestamp,
        mut attempt: impl FnMut(&mut Self, Timestamp) -> T,
    ) -> T {
        let Some(mut exchange) = self.start_exchange(now) else { return attempt(self, now) };
        loop {
            let (result, next) = self.run_attempt(exchange, &mut attempt);
            exchange = next;
            let needs_connection = exchange.queued.iter().any(|(_, call)| call.needs_connection());
            if exchange.queued.is_empty()
                || needs_connection
                || exchange.make_queued_calls().now_or_never().is_none()
            {
                return result;
            }
        }
    }

    /// Returns `None` if the cluster has no webhook, in which case a request needs only one attempt.
    fn start_exchange(&mut self, now: Timestamp) -> Option<Exchange> {
        let configurations = [&MUTATING_WEBHOOK_CONFIGURATIONS, &VALIDATING_WEBHOOK_CONFIGURATIONS];
        let has_webhooks = self.registry.has_conversion_webhooks()
            || configurations.iter().any(|it| self.store.list(&it.id, None).next().is_some());
        has_webhooks.then(|| Exchange {
            now,
            rng: SmallRng::seed_from_u64(self.rng.random()),
            review_uids: SmallRng::seed_from_u64(self.rng.random()),
            user: None,
            attempts: 0,
            revision: None,
            answers: BTreeMap::new(),
            queued: Vec::new(),
            warnings: Vec::new(),
        })
    }

    fn run_attempt<T>(
        &mut self,
        mut exchange: Exchange,
        attempt: impl FnOnce(&mut Self, Timestamp) -> T,
    ) -> (T, Exchange) {
        exchange.attempts += 1;
        let (now, rng) = (exchange.now, std::mem::replace(&mut self.rng, exchange.rng.clone()));
        self.webhooks.current.replace(Some(exchange));
        let result = attempt(self, now);
        self.rng = rng;
        let mut exchange = self.webhooks.current.take().expect("attempts do not nest");
        exchange.revision.get_or_insert(self.store.revision());
        (result, exchange)
    }

    /// Returns the revision at which the running attempt must read, if the store has moved past it.
    pub(super) fn earlier_read_revision(&self) -> Option<u64> {
        let revision = self.webhooks.current.borrow().as_ref()?.revision?;
        (self.store.compacted_revision()..self.store.revision())
            .contains(&revision)
            .then_some(revision)
    }

    /// Fails if the running attempt has queued a call, and must therefore not change anything.
    pub(crate) fn check_not_waiting_for_webhook(&self) -> ApiResult {
        let is_waiting =
            self.webhooks.current.borrow().as_ref().is_some_and(|it| !it.queued.is_empty());
        if is_waiting { Err(waiting_error()) } else { Ok(()) }
    }

    /// Returns a webhook's answer to the review that `build_review` makes, without a UID. If there is no answer yet,
    /// queues the call and fails.
    ///
    /// Two calls of one request have the same `key` only if they have the same answer.
    fn ask_webhook(
        &self,
        key: String,
        client_config: &Value,
        timeout: Duration,
        build_review: impl FnOnce() -> Value,
    ) -> ApiResult<WebhookAnswer> {
        let mut current = self.webhooks.current.borrow_mut();
        let exchange = current.as_mut().ok_or_else(waiting_error)?;
        if let Some(answer) = exchange.answers.get(&key) {
            return answer.clone().ok_or_else(waiting_error);
        }
        if exchange.attempts >= MAX_ATTEMPTS {
            let why = format!(
                "Timeout: the request still needs a webhook after {MAX_ATTEMPTS} rounds of calls"
            );
            return Err(ApiError::new(504, "Timeout", why));
        }
        let mut review = build_review();
        review["request"]["uid"] = names::generate_uid(&mut exchange.review_uids).into();
        let call = match self.find_webhook_destination(client_config, exchange.now) {
            Ok(destination) => WebhookCall { destination, timeout, review },
            Err(why) => return Ok(Err(why)),
        };
        exchange.answers.insert(key.clone(), None);
        exchange.queued.push((key, call));
        Err(waiting_error())
    }
}

/// The error of an attempt that has queued a call. Only a caller that cannot wait gets to see it.
fn waiting_error() -> ApiError {
    let why = "waiting for a webhook that uses a timer or the network. `Cluster::apply` cannot do that, so send the request with a client";
    ApiError::not_modelled(why)
}

/// Like `to_string`, which is several times slower because it writes through a formatter.
fn to_json_text(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("JSON values can always be serialized")
}

/// Returns the `apiVersion` of the first version in `webhook[field]` that the API server supports.
fn review_api_version(group: &str, webhook: &Value, field: &str) -> String {
    let mut versions = webhook[field].as_array().into_iter().flatten().filter_map(Value::as_str);
    format!("{group}/{}", versions.find(|it| matches!(*it, "v1" | "v1beta1")).unwrap_or("v1"))
}
