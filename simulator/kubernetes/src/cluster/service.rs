//! The tower service between a Kubernetes client and the API server. It applies the faults.
//!
//! Invariants: no fault affects the test's own requests. A request of a killed controller never reaches the API server.

use std::{
    collections::BTreeSet,
    convert::Infallible,
    future::pending,
    io,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, future::BoxFuture, stream::BoxStream};
use http::{HeaderValue, Response, header};
use http_body_util::{BodyExt, LengthLimitError, Limited, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::{Body, Frame};
use jiff::Timestamp;
use parking_lot::Mutex;
use simulator_net::{clock::Clock, trace::Trace};
use tokio::{sync::watch, time::sleep};
use tower::BoxError;

use super::{
    faults::InjectedFaults,
    request::{ApiRequest, has_query_flag},
    search::{ControllerProcess, Delivery},
};
use crate::api::{
    ApiError, ApiResponse, ApiServer, MAX_BODY_BYTES, Reply, Request, Watch,
    resource::SERVICE_ACCOUNTS,
};

/// The latency of every request. Tokio's paused clock advances only when all tasks are waiting. Without this delay, a
/// client that sends requests in a tight loop would freeze time.
const REQUEST_DELAY: Duration = Duration::from_millis(1);

type HttpResponse = Response<UnsyncBoxBody<Bytes, Infallible>>;

/// The namespace and name of a ServiceAccount.
pub(super) type ServiceAccountRef = (String, String);

pub(super) enum ApiCaller {
    Test,
    Controller {
        /// The ServiceAccount that the controller runs as, or `None` for the cluster administrator.
        account: Option<ServiceAccountRef>,
        /// The handle through which a trial logs the controller's writes and kills it. `None` in other tests.
        process: Option<ControllerProcess>,
    },
}

impl ApiCaller {
    pub(super) fn for_controller(account: Option<ServiceAccountRef>) -> Self {
        Self::Controller { account, process: None }
    }

    fn service_account(&self) -> Option<&ServiceAccountRef> {
        match self {
            Self::Test => None,
            Self::Controller { account, .. } => account.as_ref(),
        }
    }

    fn controller_process(&self) -> Option<&ControllerProcess> {
        match self {
            Self::Test => None,
            Self::Controller { process, .. } => process.as_ref(),
        }
    }

    fn add_identity_headers(&self, request: &mut Request) -> Result<(), BoxError> {
        let agent = if matches!(self, Self::Test) { "test" } else { "controller" };
        let headers = request.headers_mut();
        headers.entry(header::USER_AGENT).or_insert(HeaderValue::from_static(agent));
        if let Some((namespace, name)) = self.service_account() {
            let user = format!("system:serviceaccount:{namespace}:{name}");
            headers.insert("impersonate-user", user.try_into()?);
        }
        Ok(())
    }
}

/// The API server of a [`Cluster`](super::Cluster), as a [`tower::Service`] over `http` types. Any version of `kube`
/// since 0.89 turns it into a client: `kube::Client::new(service, "default")`.
#[derive(Clone)]
pub struct ApiService {
    server: Arc<FaultInjectingApiServer>,
    caller: Arc<ApiCaller>,
}

impl ApiService {
    /// Returns the namespace of the service's ServiceAccount, or `default`.
    #[must_use]
    pub fn default_namespace(&self) -> &str {
        self.caller.service_account().map_or("default", |(namespace, _)| namespace)
    }
}

impl<B> tower::Service<http::Request<B>> for ApiService
where
    B: Body<Data: Send, Error: Into<BoxError>> + Send + 'static,
{
    type Response = HttpResponse;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<HttpResponse, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let Self { server, caller } = self.clone();
        let (head, body) = request.into_parts();
        let body = Limited::new(body, MAX_BODY_BYTES).collect();
        Box::pin(async move {
            let body = match body.await {
                Ok(body) => body.to_bytes(),
                Err(error) if error.is::<LengthLimitError>() => {
                    return Ok(reply_to_http_response(ApiError::too_large(MAX_BODY_BYTES).into()));
                }
                Err(error) => return Err(error),
            };
            server.run_unless_stopped(server.respond(caller, Request::from_parts(head, body))).await
        })
    }
}

/// The in-process server behind a `Cluster`'s clients. It applies injected faults and calls the API server.
pub(super) struct FaultInjectingApiServer {
    pub(super) api: Arc<Mutex<ApiServer>>,
    pub(super) clock: Clock,
    pub(super) trace: Trace,
    pub(super) faults: InjectedFaults,
    pub(super) failed_logins: Mutex<BTreeSet<String>>,
    is_stopped: watch::Sender<bool>,
}

impl FaultInjectingApiServer {
    pub(super) fn new(api: Arc<Mutex<ApiServer>>, clock: Clock, trace: Trace) -> Self {
        let (faults, failed_logins, is_stopped) = Default::default();
        Self { api, clock, trace, faults, failed_logins, is_stopped }
    }

    pub(super) fn stop(&self) {
        self.is_stopped.send_replace(true);
    }

    pub(super) fn service(self: &Arc<Self>, caller: ApiCaller) -> ApiService {
        ApiService { server: Arc::clone(self), caller: Arc::new(caller) }
    }

    async fn run_unless_stopped(
        &self,
        response: impl Future<Output = Result<HttpResponse, BoxError>>,
    ) -> Result<HttpResponse, BoxError> {
        tokio::select! {
            biased;
            () = self.wait_until_stopped() => {
                let why = "the simulated cluster was dropped. Keep the `Cluster` value alive \
                           while its clients are in use";
                Err(io::Error::new(io::ErrorKind::ConnectionRefused, why).into())
            }
            response = response => response,
        }
    }

    fn wait_until_stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut is_stopped = self.is_stopped.subscribe();
        async move {
            // A dropped sender also means that the cluster is gone.
            let _ = is_stopped.wait_for(|it| *it).await;
        }
    }

    async fn respond(
        self: &Arc<Self>,
        caller: Arc<ApiCaller>,
        mut request: Request,
    ) -> Result<HttpResponse, BoxError> {
        caller.add_identity_headers(&mut request)?;
        sleep(REQUEST_DELAY).await;
        if caller.controller_process().is_some_and(ControllerProcess::is_killed) {
            return pending().await;
        }
        if let Err(error) = self.authenticate(&caller) {
            return Ok(reply_to_http_response(error.into()));
        }
        if let ApiCaller::Controller { .. } = *caller
            && let Some(call) = ApiRequest::from_http(&request)
        {
            let Some(delay) = self.faults.trigger_delay_fault(&call) else {
                return self.respond_with_fault_injection(&caller, &call, &request).await;
            };
            self.trace.record("fault", format_args!("{call} is delayed by {delay:?}"));
            // A request that was sent arrives even if the caller drops its future.
            let server = Arc::clone(self);
            let in_flight = tokio::spawn(async move {
                let late = async {
                    sleep(delay).await;
                    server.respond_with_fault_injection(&caller, &call, &request).await
                };
                server.run_unless_stopped(late).await
            });
            return in_flight.await?;
        }
        ApiServer::wait_while_delayed(&self.api, self.clock, &request).await;
        let attempt = |api: &mut ApiServer, now| api.attempt_request(now, &request);
        let response = ApiServer::run_with_webhooks(&self.api, self.clock.now(), attempt).await;
        Ok(match response {
            ApiResponse::Reply(reply) => reply_to_http_response(reply),
            ApiResponse::Watch(watch) => self.watch_response(self.watch_event_stream(watch)),
        })
    }

    /// Rejects a ServiceAccount that does not exist, because no pod could get a token for it.
    fn authenticate(&self, caller: &ApiCaller) -> Result<(), ApiError> {
        let Some((namespace, name)) = caller.service_account() else { return Ok(()) };
        if self.api.lock().get(&SERVICE_ACCOUNTS, namespace, name).is_some() {
            return Ok(());
        }
        let message = format!("the ServiceAccount {namespace}/{name} does not exist");
        self.failed_logins.lock().insert(message.clone());
        Err(ApiError::new(401, "Unauthorized", message))
    }

    async fn respond_with_fault_injection(
        &self,
        caller: &ApiCaller,
        call: &ApiRequest,
        request: &Request,
    ) -> Result<HttpResponse, BoxError> {
        if let Some(error) = self.faults.trigger_error_fault(call) {
            self.trace.record("fault", format_args!("{call} → {}", error.code));
            return Ok(reply_to_http_response(error.into()));
        }
        ApiServer::wait_while_delayed(&self.api, self.clock, request).await;
        // An error would make the tasks of a killed controller run their error handling, which a dead process cannot.
        let attempt = |api: &mut ApiServer, now| self.attempt(api, now, caller, (call, request));
        let response =
            match ApiServer::run_with_webhooks(&self.api, self.clock.now(), attempt).await {
                Delivery::Response(response) => response,
                Delivery::ConnectionReset => return Err(connection_reset()),
                Delivery::Nothing => return pending().await,
            };
        self.trace.record("controller", format_args!("{call} → {}", response.code()));
        if response.code() < 300 && self.faults.trigger_lost_reply_fault(call) {
            self.trace.record("fault", format_args!("{call} succeeded, but its reply was lost"));
            return Err(connection_reset());
        }
        Ok(match response {
            ApiResponse::Reply(reply) => reply_to_http_response(reply),
            ApiResponse::Watch(watch) => {
                let from = (!has_query_flag(request, "sendInitialEvents")).then_some(watch.cursor);
                let events =
                    self.faults.wrap_watch_with_faults(call, from, self.watch_event_stream(watch));
                self.watch_response(match caller.controller_process() {
                    Some(process) => process.clone().stall_watch_when_killed(events),
                    None => events,
                })
            }
        })
    }

    /// Passes a controller's request to the API server, through its trial if it is in one.
    fn attempt(
        &self,
        api: &mut ApiServer,
        now: Timestamp,
        caller: &ApiCaller,
        (call, request): (&ApiRequest, &Request),
    ) -> Delivery {
        api.reconcile_due_crds(now);
        match caller.controller_process() {
            Some(process) => process.attempt(api, now, (call, request)),
            None => Delivery::Response(api.attempt_request(now, request)),
        }
    }

    fn watch_event_stream(&self, watch: Box<Watch>) -> BoxStream<'static, Bytes> {
        watch.into_stream(Arc::clone(&self.api), self.clock).boxed()
    }

    fn watch_response(&self, events: BoxStream<'static, Bytes>) -> HttpResponse {
        let frames = events.take_until(self.wait_until_stopped()).map(|it| Ok(Frame::data(it)));
        let mut response = Response::new(StreamBody::new(frames).boxed_unsync());
        let json = HeaderValue::from_static("application/json");
        response.headers_mut().insert(header::CONTENT_TYPE, json);
        response
    }
}

fn connection_reset() -> BoxError {
    io::Error::from(io::ErrorKind::ConnectionReset).into()
}

fn reply_to_http_response(reply: Reply) -> HttpResponse {
    reply.into_http().map(BodyExt::boxed_unsync)
}
