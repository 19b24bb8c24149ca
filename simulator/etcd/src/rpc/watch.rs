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

use super::{Answer, Answers, Api, OnLearner, access::Credentials, wants_leader};
use crate::{failure::Failure, member::Member, server::Server, store::Span};

/// Maximum number of responses queued for a slow client.
const BACKLOG: usize = 64;
/// Watch filter value that suppresses put events.
const NO_PUT: i32 = 0;
const NO_DELETE: i32 = 1;
/// Interval between progress notifications to idle watchers that request them (`--watch-progress-notify-interval`).
const PROGRESS: Duration = Duration::from_secs(600);
/// Number of election timeouts without a leader after which `require-leader` streams are closed.
const WITHOUT_LEADER: u32 = 3;

#[tonic::async_trait]
impl PbWatchService for Api {
    type WatchStream = Answers<PbWatchResponse>;

    async fn watch(
        &self,
        request: Request<Streaming<PbWatchRequest>>,
    ) -> Answer<Self::WatchStream> {
        let who = self.admit("Watch", OnLearner::Refuses, &request)?;
        let wants_leader = wants_leader(&request);
        let (answers, receiver) = mpsc::channel(BACKLOG);
        let watching = Watching {
            api: self.clone(),
            who,
            answers,
            watchers: BTreeMap::new(),
            next_id: 0,
            wants_leader,
            without_leader: 0,
        };
        let server = Arc::clone(&self.server);
        server.process().spawn(watching.run(request.into_inner()));
        let stream = futures::stream::unfold(receiver, |mut receiver| async move {
            Some((receiver.recv().await?, receiver))
        });
        Ok(Response::new(Box::pin(stream)))
    }
}

/// One client's Watch stream and the watchers created on it.
struct Watching {
    api: Api,
    who: Credentials,
    answers: mpsc::Sender<Result<PbWatchResponse, Status>>,
    watchers: BTreeMap<i64, Watcher>,
    next_id: i64,
    /// Whether the client set `require-leader`.
    wants_leader: bool,
    /// Consecutive leader checks that found no leader.
    without_leader: u32,
}

struct Watcher {
    span: Span,
    next_revision: i64,
    with_previous: bool,
    filters: Vec<i32>,
    /// `Some` if progress notifications are enabled; `Some(true)` if no event was sent since the last interval.
    progress: Option<bool>,
}

/// Signals that the watch stream has ended.
struct Gone;

impl Watching {
    async fn run(mut self, mut requests: Streaming<PbWatchRequest>) {
        let mut revisions = self.server().revisions();
        let election = self.server().look(|member| member.config().election);
        let mut elections = interval_at(Instant::now() + election, election);
        let mut reports = interval_at(Instant::now() + PROGRESS, PROGRESS);
        loop {
            let went = tokio::select! {
                biased;
                _ = elections.tick(), if self.wants_leader => self.look_for_leader().await,
                _ = reports.tick() => self.report_progress().await,
                () = self.answers.closed() => Err(Gone),
                request = requests.next() => match request {
                    Some(Ok(request)) => self.take(request).await,
                    Some(Err(_)) | None => Err(Gone),
                },
                // The sender lives as long as the server, which this stream holds.
                _ = revisions.changed() => self.tell_all().await,
            };
            if went.is_err() {
                return;
            }
        }
    }

    fn server(&self) -> &Arc<Server> {
        &self.api.server
    }

    async fn take(&mut self, request: PbWatchRequest) -> Result<(), Gone> {
        match request.request_union {
            Some(PbWatchRequestUnion::CreateRequest(create)) => {
                if let Err(failure) = self.may_watch(&create.key, &create.range_end) {
                    return self.refuse(cancel_reason(&failure)).await;
                }
                let span = Span::new(&create.key, &create.range_end);
                if let Some(reason) = self.refused(create.watch_id, &span, create.start_revision) {
                    return self.refuse(reason).await;
                }
                let id = match create.watch_id {
                    0 => self.free_id(),
                    id => id,
                };
                let now = self.server().look(|member| member.state().store.revision());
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
                self.answer(PbWatchResponse {
                    watch_id: id,
                    created: true,
                    ..PbWatchResponse::default()
                })
                .await?;
                self.tell(id).await
            }
            Some(PbWatchRequestUnion::CancelRequest(cancel)) => {
                let watch_id = cancel.watch_id;
                if self.watchers.remove(&watch_id).is_none() {
                    return Ok(());
                }
                self.answer(PbWatchResponse {
                    watch_id,
                    canceled: true,
                    ..PbWatchResponse::default()
                })
                .await
            }
            Some(PbWatchRequestUnion::ProgressRequest(_)) => {
                self.answer(PbWatchResponse { watch_id: -1, ..PbWatchResponse::default() }).await
            }
            None => Ok(()),
        }
    }

    /// Returns etcd's cancel reason if a watch create request is invalid.
    fn refused(&self, id: i64, span: &Span, from: i64) -> Option<String> {
        if id != 0 && self.watchers.contains_key(&id) {
            return Some("mvcc: duplicate watch ID provided on the WatchStream".to_owned());
        }
        if span.is_empty() {
            return Some("mvcc: watcher range is empty".to_owned());
        }
        let refuses = self.server().look(|member| member.quirks().no_watch_before_the_beginning);
        (from < 0 && refuses).then(|| Failure::Compacted.to_string())
    }

    async fn refuse(&self, cancel_reason: String) -> Result<(), Gone> {
        self.answer(PbWatchResponse {
            watch_id: -1,
            created: true,
            canceled: true,
            cancel_reason,
            ..PbWatchResponse::default()
        })
        .await
    }

    /// Closes the stream if there has been no leader for several election timeouts (`monitorLeader` in etcd's
    /// `interceptor.go`).
    async fn look_for_leader(&mut self) -> Result<(), Gone> {
        let has_leader = self.server().look(|member| member.leader() != 0);
        self.without_leader = if has_leader { 0 } else { self.without_leader + 1 };
        if self.without_leader < WITHOUT_LEADER {
            return Ok(());
        }
        let _ = self.answers.send(Err(Failure::NoLeader.into())).await;
        Err(Gone)
    }

    /// Sends a progress notification to each idle watcher that requested them.
    async fn report_progress(&mut self) -> Result<(), Gone> {
        let mut due = Vec::new();
        for (id, watcher) in &mut self.watchers {
            if let Some(is_idle) = &mut watcher.progress
                && std::mem::replace(is_idle, true)
            {
                due.push(*id);
            }
        }
        for watch_id in due {
            let told = PbWatchResponse { watch_id, ..PbWatchResponse::default() };
            self.answer(told).await?;
        }
        Ok(())
    }

    fn may_watch(&self, key: &[u8], range_end: &[u8]) -> Result<(), Failure> {
        let asker = self.api.asker(&self.who)?;
        let check = |member: &Member| member.state().auth.check_read(&asker, key, range_end);
        Ok(self.server().look(check)?)
    }

    fn free_id(&mut self) -> i64 {
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id
    }

    async fn tell_all(&mut self) -> Result<(), Gone> {
        for id in self.watchers.keys().copied().collect::<Vec<_>>() {
            self.tell(id).await?;
        }
        Ok(())
    }

    /// Sends watcher `id` its pending events, or cancels it if they were compacted.
    async fn tell(&mut self, id: i64) -> Result<(), Gone> {
        let Some(watcher) = self.watchers.get_mut(&id) else {
            return Ok(());
        };
        let (events, now, compacted) = self.api.server.look(|member| {
            let store = &member.state().store;
            let events =
                store.events_since(watcher.next_revision, &watcher.span, watcher.with_previous);
            (events, store.revision(), store.compacted())
        });
        if watcher.next_revision < compacted {
            self.watchers.remove(&id);
            return self
                .answer(PbWatchResponse {
                    watch_id: id,
                    canceled: true,
                    compact_revision: compacted,
                    ..PbWatchResponse::default()
                })
                .await;
        }
        watcher.next_revision = watcher.next_revision.max(now + 1);
        let events: Vec<PbEvent> =
            events.into_iter().filter(|event| watcher.wants(event)).collect();
        if events.is_empty() {
            return Ok(());
        }
        if let Some(is_idle) = &mut watcher.progress {
            *is_idle = false;
        }
        self.answer(PbWatchResponse { watch_id: id, events, ..PbWatchResponse::default() }).await
    }

    async fn answer(&self, mut response: PbWatchResponse) -> Result<(), Gone> {
        response.header = self.api.header_with_revision();
        self.answers.send(Ok(response)).await.map_err(|_| Gone)
    }
}

/// Formats a failure like a grpc-go status error.
fn cancel_reason(failure: &Failure) -> String {
    format!("rpc error: code = {:?} desc = {failure}", failure.code())
}

impl Watcher {
    fn wants(&self, event: &PbEvent) -> bool {
        let unwanted = if event.r#type == 0 { NO_PUT } else { NO_DELETE };
        !self.filters.contains(&unwanted)
    }
}
