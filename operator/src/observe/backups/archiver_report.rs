//! Asks the log archiver for its report. Its pod's status is not enough: if the node dies, the container stays ready.

use jiff::Timestamp;
use tokio::time::timeout;

use super::{
    ObservedBackupState, archiver::LogArchiverPodView, latest_backup::LatestBackupTracker,
};
use crate::{
    agent::protocol::{ARCHIVER_HTTP_PORT, ARCHIVER_REPORT_PATH, ArchiverReport},
    backend::{Backend, http_get::HttpGetError},
    cluster::identity::ClusterIdentity,
    k8s::time::truncate_to_seconds,
    memory::ArchiverContact,
    observe::status_request::STATUS_TIMEOUT,
};

impl LogArchiverPodView {
    /// Adds the archiver's report or its silence to this view, if the kubelet says that the archiver works.
    pub(crate) async fn ask_for_report(
        &mut self,
        backend: &Backend,
        contact: &mut ArchiverContact,
    ) {
        let now = truncate_to_seconds(backend.clock.now());
        let is_due = self.silent_since.is_none() && contact.is_request_due(now);
        self.is_unseen = self.silent_since.is_none() && contact.is_blocked();
        let Some(ip) = self.ip.as_deref().filter(|_| is_due) else { return };
        let page = backend.etcd.page(ip, ARCHIVER_HTTP_PORT, ARCHIVER_REPORT_PATH);
        match timeout(STATUS_TIMEOUT, page).await.unwrap_or(Err(HttpGetError::Silent)) {
            Err(HttpGetError::Silent | HttpGetError::Connect(_) | HttpGetError::Http { .. }) => {
                contact.record_no_answer(now);
            }
            response => match response.ok().and_then(|it| serde_json::from_str(&it).ok()) {
                Some(report) => {
                    contact.record_answer(now);
                    self.record_report(report);
                }
                None => contact.record_refusal(now),
            },
        }
        self.is_unseen = contact.is_blocked();
        if let Some(since) = contact.silent_since() {
            (self.silent_since, self.is_unreachable) = (Some(since), true);
            let why = "the continuous backup pod has stopped answering. Its node may have failed";
            self.why = Some(why.to_owned());
        }
    }

    fn record_report(&mut self, report: ArchiverReport) {
        // The status has whole seconds, and must not promise an earlier time.
        let round_up = |time: Timestamp| {
            Timestamp::from_second(time.as_second() + i64::from(time.subsec_nanosecond() > 0)).ok()
        };
        self.silent_since = report.stalled_since.map(truncate_to_seconds);
        self.window_start = report.since.and_then(round_up);
        self.uninterrupted_since = report.uninterrupted_since.and_then(round_up);
    }
}

impl ObservedBackupState {
    /// Replaces the view of the archiver pod with one that includes its report.
    pub(crate) fn update_archiver(
        &mut self,
        pod: LogArchiverPodView,
        tracker: &LatestBackupTracker,
        identity: &ClusterIdentity,
    ) {
        self.log.stalled_since =
            tracker.update_and_get_archiver_stall_start(identity, true, Some(&pod));
        self.log.follower = Some(pod);
    }
}
