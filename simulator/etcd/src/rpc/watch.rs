//! The Watch gRPC service, which reads events from the store's history.
//!
//! Invariants: a watcher receives every matching event from its start revision, once and in order; all events of a
//! revision arrive in one response.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use etcd_client::proto::{
    PbEvent, PbWatchRequest, PbWatchRequestUnion, PbWatchResponse, PbWatchService,
};
use futures::StreamExt as _;
use tokio::{
    sync::mpsc,
    time::{Instant, interval_at},
};
use tonic::{Request, Response, Status, Streaming};

use super::{GrpcApi, ResponseStream, RpcResult, auth_service::Credentials, requires_leader};
use crate::{failure::Failure, member::Member, server::Server, store::KeyRange};

const RESPONSE_QUEUE_CAPACITY: usize = 64;
const FILTER_NO_PUT: i32 = 0;
const FILTER_NO_DELETE: i32 = 1;
/// Interval between progress notifications to idle watchers that request them (`--watch-progress-notify-interval`).
const PROGRESS_NOTIFY_INTERVAL: Duration = Duration::from_secs(600);
/// Number of election timeouts without a leader after which `require-leader` streams are closed.
const MAX_ELECTION_TIMEOUTS_WITHOUT_LEADER: u32 = 3;

#[tonic::async_trait]
impl PbWatchService for GrpcApi {
    type WatchStream = ResponseStream<PbWatchResponse>;

    async fn watch(
        &self,
        request: Request<Streaming<PbWatchRequest>>,
    ) -> RpcResult<Self::WatchStream> {
        let credentials = self.admit_call_for_voters("Watch", &request)?;
        let wants_leader = requires_leader(&request);
        let (responses, receiver) = mpsc::channel(RESPONSE_QUEUE_CAPACITY);
        let session = WatchSession {
            api: self.clone(),
            credentials,
            responses,
            watchers: BTreeMap::new(),
            next_id: 0,
            wants_leader,
            without_leader: 0,
        };
        self.server.process().spawn(session.run(request.into_inner()));
        let stream = futures::stream::unfold(receiver, |mut receiver| async move {
            Some((receiver.recv().await?, receiver))
        });
        Ok(Response::new(Box::pin(stream)))
    }
}

struct WatchSession {
    api: GrpcApi,
    credentials: Credentials,
    responses: mpsc::Sender<Result<PbWatchResponse, Status>>,
    watchers: BTreeMap<i64, Watcher>,
    next_id: i64,
    wants_leader: bool,
    /// How many periodic checks in a row have found that this member has no leader. The stream is closed at
    /// [`MAX_ELECTION_TIMEOUTS_WITHOUT_LEADER`].
    without_leader: u32,
}

struct Watcher {
    span: KeyRange,
    next_revision: i64,
    with_previous: bool,
    filters: Vec<i32>,
    /// Whether this watcher is idle, and so gets the next periodic progress notification. `Some(false)` means that it
    /// recently got an event. `None` means that the client did not set `progress_notify`.
    progress: Option<bool>,
}

struct StreamClosed;

impl WatchSession {
    async fn run(mut self, mut requests: Streaming<PbWatchRequest>) {
        let mut revisions = self.server().subscribe_revisions();
        let election = self.server().with_member(|member| member.config().election);
        let mut elections = interval_at(Instant::now() + election, election);
        let mut reports =
            interval_at(Instant::now() + PROGRESS_NOTIFY_INTERVAL, PROGRESS_NOTIFY_INTERVAL);
        loop {
            let result = tokio::select! {
                biased;
                _ = elections.tick(), if self.wants_leader => self.close_if_leaderless().await,
                _ = reports.tick() => self.send_progress_notifications().await,
                () = self.responses.closed() => Err(StreamClosed),
                request = requests.next() => match request {
                    Some(Ok(request)) => self.handle_request(request).await,
                    Some(Err(_)) | None => Err(StreamClosed),
                },
                // The sender lives as long as the server, which this stream holds.
                _ = revisions.changed() => self.send_events_to_all_watchers().await,
            };
            if result.is_err() {
                return;
            }
        }
    }

    fn server(&self) -> &Arc<Server> {
        &self.api.server
    }

    async fn handle_request(&mut self, request: PbWatchRequest) -> Result<(), StreamClosed> {
        match request.request_union {
            Some(PbWatchRequestUnion::CreateRequest(create)) => {
                if let Err(failure) = self.check_watch_permission(&create.key, &create.range_end) {
                    return self.reject_watch_request(format_watch_cancel_reason(&failure)).await;
                }
                let span = KeyRange::new(&create.key, &create.range_end);
                if let Some(reason) =
                    self.why_watch_request_is_invalid(create.watch_id, &span, create.start_revision)
                {
                    return self.reject_watch_request(reason).await;
                }
                let id = match create.watch_id {
                    0 => self.next_free_watch_id(),
                    id => id,
                };
                let now = self.server().with_member(|member| member.state().store.revision());
                let next_revision =
                    if create.start_revision > 0 { create.start_revision } else { now + 1 };
                let watcher = Watcher {
                    span,
                    next_revision,
                    with_previous: create.prev_kv,
                    filters: create.filters,
                    progress: create.progress_notify.then_some(true),
                };
                self.watchers.insert(id, watcher);
                let response = PbWatchResponse { created: true, ..empty_watch_response(id) };
                self.send_response(response).await?;
                self.send_events(id).await
            }
            Some(PbWatchRequestUnion::CancelRequest(cancel)) => {
                let id = cancel.watch_id;
                if self.watchers.remove(&id).is_none() {
                    return Ok(());
                }
                let response = PbWatchResponse { canceled: true, ..empty_watch_response(id) };
                self.send_response(response).await
            }
            Some(PbWatchRequestUnion::ProgressRequest(_)) => {
                // The notification promises that all earlier events were sent.
                self.send_events_to_all_watchers().await?;
                self.send_response(empty_watch_response(-1)).await
            }
            None => Ok(()),
        }
    }

    fn why_watch_request_is_invalid(
        &self,
        watch_id: i64,
        key_range: &KeyRange,
        start_revision: i64,
    ) -> Option<String> {
        if watch_id != 0 && self.watchers.contains_key(&watch_id) {
            return Some("mvcc: duplicate watch ID provided on the WatchStream".to_owned());
        }
        if key_range.is_empty() {
            return Some("mvcc: watcher range is empty".to_owned());
        }
        let refuses = self.server().quirks().no_watch_before_the_beginning;
        (start_revision < 0 && refuses).then(|| Failure::Compacted.to_string())
    }

    async fn reject_watch_request(&self, cancel_reason: String) -> Result<(), StreamClosed> {
        let response = PbWatchResponse {
            created: true,
            canceled: true,
            cancel_reason,
            ..empty_watch_response(-1)
        };
        self.send_response(response).await
    }

    /// Closes the stream if there has been no leader for several election timeouts (`monitorLeader` in etcd's
    /// `interceptor.go`).
    async fn close_if_leaderless(&mut self) -> Result<(), StreamClosed> {
        let has_leader = self.server().with_member(|member| member.leader() != 0);
        self.without_leader = if has_leader { 0 } else { self.without_leader + 1 };
        if self.without_leader < MAX_ELECTION_TIMEOUTS_WITHOUT_LEADER {
            return Ok(());
        }
        let _ = self.responses.send(Err(Failure::NoLeader.into())).await;
        Err(StreamClosed)
    }

    async fn send_progress_notifications(&mut self) -> Result<(), StreamClosed> {
        self.send_events_to_all_watchers().await?;
        let mut due = Vec::new();
        for (id, watcher) in &mut self.watchers {
            if let Some(is_idle) = &mut watcher.progress
                && std::mem::replace(is_idle, true)
            {
                due.push(*id);
            }
        }
        for watch_id in due {
            self.send_response(empty_watch_response(watch_id)).await?;
        }
        Ok(())
    }

    fn check_watch_permission(&self, key: &[u8], range_end: &[u8]) -> Result<(), Failure> {
        let caller = self.api.identify_caller(&self.credentials)?;
        let check = |member: &Member| member.state().auth.check_read(&caller, key, range_end);
        Ok(self.server().with_member(check)?)
    }

    fn next_free_watch_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id
    }

    async fn send_events_to_all_watchers(&mut self) -> Result<(), StreamClosed> {
        for id in self.watchers.keys().copied().collect::<Vec<_>>() {
            self.send_events(id).await?;
        }
        Ok(())
    }

    /// Sends a watcher the events that it has not received yet. Cancels the watcher if the next revision that it needs
    /// has been compacted.
    async fn send_events(&mut self, watch_id: i64) -> Result<(), StreamClosed> {
        let Some(watcher) = self.watchers.get_mut(&watch_id) else { return Ok(()) };
        let (mut events, now, compacted) = self.api.server.with_member(|member| {
            let store = &member.state().store;
            let events =
                store.events_since(watcher.next_revision, &watcher.span, watcher.with_previous);
            (events, store.revision(), store.compact_revision())
        });
        if watcher.next_revision < compacted {
            self.watchers.remove(&watch_id);
            let response = PbWatchResponse {
                canceled: true,
                compact_revision: compacted,
                ..empty_watch_response(watch_id)
            };
            return self.send_response(response).await;
        }
        watcher.next_revision = watcher.next_revision.max(now + 1);
        events.retain(|event| watcher.passes_filters(event));
        if events.is_empty() {
            return Ok(());
        }
        if let Some(is_idle) = &mut watcher.progress {
            *is_idle = false;
        }
        self.send_response(PbWatchResponse { events, ..empty_watch_response(watch_id) }).await
    }

    async fn send_response(&self, mut response: PbWatchResponse) -> Result<(), StreamClosed> {
        response.header = self.api.header_with_revision();
        self.responses.send(Ok(response)).await.map_err(|_| StreamClosed)
    }
}

fn empty_watch_response(watch_id: i64) -> PbWatchResponse {
    PbWatchResponse { watch_id, ..PbWatchResponse::default() }
}

/// Formats `failure` as the `cancel_reason` of a watch response, which has the text of a grpc-go status error.
fn format_watch_cancel_reason(failure: &Failure) -> String {
    format!("rpc error: code = {:?} desc = {failure}", failure.code())
}

impl Watcher {
    fn passes_filters(&self, event: &PbEvent) -> bool {
        let unwanted = if event.r#type == 0 { FILTER_NO_PUT } else { FILTER_NO_DELETE };
        !self.filters.contains(&unwanted)
    }
}
