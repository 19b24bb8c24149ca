//! A client that watches all keys on one member, and checks each response (see [`WatchOrderCheck`]).
//!
//! etcd serves a watch that is behind from its database, and one that is current from memory. To test both, and the
//! change between them, the client regularly restarts its watch a few revisions back.

use std::{sync::Arc, time::Duration};

use etcd_client::{Client, Error, Event, EventType, WatchOptions, WatchResponse, WatchStream};
use parking_lot::Mutex;
use simulator::{clock::Clock, net::BoxFuture};
use tokio::{
    sync::oneshot,
    time::{error::Elapsed, sleep, timeout},
};

use super::{Connector, REQUEST_TIMEOUT};
use crate::{
    Violation,
    history::watch_order::{WatchEvent, WatchOrderCheck, WatchViolation},
};

pub const MEMBER_WATCH_RULE: &str = "a member's watch delivers each revision once and in order";

/// Long enough for a watch to outlive a partition, after which the member may have to apply a snapshot.
const IDLE_TIMEOUT: Duration = Duration::from_secs(90);
const RECONNECT_DELAY: Duration = Duration::from_secs(1);

const REVISIONS_PER_WATCH: i64 = 64;
const REPLAYED_REVISIONS: i64 = 8;
const REVISIONS_PER_PROGRESS_REQUEST: i64 = 8;

/// A revision that no run reaches, so a watch from it must stay silent (etcd #20221).
const FUTURE_REVISION: i64 = 1 << 60;

/// The findings of a run's watchers so far.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct MemberWatchFindings {
    /// The first violation.
    pub violation: Option<Violation>,
    pub checked_events: usize,
}

/// A handle to a client that watches one member. Dropping it stops the client.
pub struct MemberWatcher {
    _stop: oneshot::Sender<()>,
}

impl MemberWatcher {
    /// Starts the client. `connector` must always connect to the member in `pod`.
    pub fn start(
        pod: &str,
        connector: Arc<dyn Connector>,
        findings: Arc<Mutex<MemberWatchFindings>>,
        clock: Clock,
        spawn: impl FnOnce(BoxFuture<()>),
    ) -> Self {
        let (stop, stopped) = oneshot::channel();
        let client = WatchClient { connector, findings: Arc::clone(&findings), position: None };
        let pod = pod.to_owned();
        spawn(Box::pin(async move {
            tokio::select! {
                biased;
                _ = stopped => {}
                violation = client.watch_until_violation() => {
                    let (at, evidence) = (clock.elapsed(), format!("in pod {pod}, {violation}"));
                    let violation = Violation { invariant: MEMBER_WATCH_RULE, at, evidence };
                    findings.lock().violation.get_or_insert(violation);
                }
            }
        }));
        Self { _stop: stop }
    }
}

/// Why a connection ended.
enum WatchEnd {
    Disconnected,
    Violated(WatchViolation),
}

impl From<Error> for WatchEnd {
    fn from(_: Error) -> Self {
        Self::Disconnected
    }
}

impl From<Elapsed> for WatchEnd {
    fn from(_: Elapsed) -> Self {
        Self::Disconnected
    }
}

/// Where a watch resumes. A revision means nothing to another member, which may belong to another cluster.
#[derive(Clone, Copy)]
struct Position {
    cluster_and_member: (u64, u64),
    next_revision: i64,
}

struct WatchClient {
    connector: Arc<dyn Connector>,
    findings: Arc<Mutex<MemberWatchFindings>>,
    position: Option<Position>,
}

impl WatchClient {
    async fn watch_until_violation(mut self) -> WatchViolation {
        loop {
            if let Err(WatchEnd::Violated(violation)) = self.watch_on_one_connection().await {
                return violation;
            }
            sleep(RECONNECT_DELAY).await;
        }
    }

    async fn watch_on_one_connection(&mut self) -> Result<(), WatchEnd> {
        let opened = timeout(REQUEST_TIMEOUT, self.connector.open(0)).await?;
        let mut client = opened.map_err(Error::EndpointError)?;
        let status = timeout(REQUEST_TIMEOUT, client.status()).await??;
        let header = status.header().ok_or(WatchEnd::Disconnected)?;
        let cluster_and_member = (header.cluster_id(), header.member_id());
        self.position.take_if(|it| it.cluster_and_member != cluster_and_member);
        let current = Position { cluster_and_member, next_revision: header.revision() + 1 };
        let mut start = self.position.get_or_insert(current).next_revision;
        let mut future = open_watch(&client, FUTURE_REVISION).await?;
        let follow = async {
            loop {
                let stream = open_watch(&client, start).await?;
                start = self.follow_watch(stream, start).await? - REPLAYED_REVISIONS;
            }
        };
        tokio::select! {
            biased;
            ended = follow => ended,
            ended = check_silence(&mut future) => ended,
        }
    }

    /// Checks [`REVISIONS_PER_WATCH`] revisions from `start` on, and returns the next one.
    async fn follow_watch(&mut self, mut stream: WatchStream, start: i64) -> Result<i64, WatchEnd> {
        let mut check = WatchOrderCheck::starting_at(start);
        let mut next_progress_request = start;
        while check.delivered_revisions() < REVISIONS_PER_WATCH {
            if check.next_revision() >= next_progress_request {
                stream.request_progress().await?;
                next_progress_request = check.next_revision() + REVISIONS_PER_PROGRESS_REQUEST;
            }
            let response = timeout(IDLE_TIMEOUT, stream.message()).await??;
            let response = response.ok_or(WatchEnd::Disconnected)?;
            if response.canceled() {
                self.position.take_if(|_| response.compact_revision() > 0);
                return Err(WatchEnd::Disconnected);
            }
            check_response(&mut check, &response).map_err(WatchEnd::Violated)?;
            self.findings.lock().checked_events += response.events().len();
            if let Some(position) = &mut self.position {
                position.next_revision = check.next_revision();
            }
        }
        Ok(check.next_revision())
    }
}

async fn open_watch(client: &Client, start: i64) -> Result<WatchStream, WatchEnd> {
    let options = WatchOptions::new().with_all_keys().with_start_revision(start);
    // etcd sends up to 1,000 revisions in one response, whatever their size.
    let mut client = client.watch_client().max_decoding_message_size(usize::MAX);
    Ok(timeout(REQUEST_TIMEOUT, client.watch("", Some(options))).await??)
}

async fn check_silence(future: &mut WatchStream) -> Result<(), WatchEnd> {
    let mut check = WatchOrderCheck::starting_at(FUTURE_REVISION);
    while let Some(response) = future.message().await? {
        check_response(&mut check, &response).map_err(WatchEnd::Violated)?;
    }
    Ok(())
}

fn check_response(
    check: &mut WatchOrderCheck,
    response: &WatchResponse,
) -> Result<(), WatchViolation> {
    let events: Vec<WatchEvent> = response.events().iter().filter_map(summarize_event).collect();
    let is_progress = events.is_empty() && !response.created() && !response.canceled();
    match response.header().filter(|_| is_progress) {
        Some(header) => check.check_progress(header.revision()),
        None => check.check_events(&events),
    }
}

fn summarize_event(event: &Event) -> Option<WatchEvent> {
    let pair = event.kv()?;
    let version = if event.event_type() == EventType::Put { pair.version() } else { 0 };
    let key = pair.key().escape_ascii().to_string();
    Some(WatchEvent { key, revision: pair.mod_revision(), version })
}
