//! A wall clock that follows the API server's time, taken from the `Date` header of its responses.
//!
//! The operator computes ages from timestamps that the API server and the nodes set, so it must use their time. With a
//! local clock that is minutes ahead, a new member would look minutes old and be treated as overdue.

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};

use http::{Response, header::DATE};
use jiff::{SignedDuration, Timestamp, fmt::rfc2822::DateTimeParser};

use crate::backend::{Clock, SystemClock};

/// The smallest clock difference from the API server that is corrected. A smaller one may be caused only by latency, or
/// by the one-second resolution of the `Date` header.
const CLOCK_SKEW_THRESHOLD_SECONDS: i64 = 3;

/// The system clock, corrected by its offset from the API server's. Clones share the offset.
#[derive(Clone, Debug, Default)]
pub struct ServerClock {
    /// Seconds that the server is ahead of this machine.
    ahead: Arc<AtomicI64>,
}

impl ServerClock {
    /// Updates the clock offset from the `Date` header of an API server response, and returns the response.
    #[must_use]
    pub(crate) fn sync_from_response<Body>(&self, response: Response<Body>) -> Response<Body> {
        let date = response.headers().get(DATE).and_then(|it| it.to_str().ok());
        if let Some(date) = date {
            self.update_offset_from_date_header(date, SystemClock.now());
        }
        response
    }

    fn update_offset_from_date_header(&self, date: &str, now: Timestamp) {
        let Ok(server) = DateTimeParser::new().parse_timestamp(date) else { return };
        let ahead = server.as_second() - now.as_second();
        let ahead = if ahead.abs() < CLOCK_SKEW_THRESHOLD_SECONDS { 0 } else { ahead };
        self.ahead.store(ahead, Ordering::Relaxed);
    }

    fn to_server_time(&self, now: Timestamp) -> Timestamp {
        now + SignedDuration::from_secs(self.ahead.load(Ordering::Relaxed))
    }
}

impl Clock for ServerClock {
    fn now(&self) -> Timestamp {
        self.to_server_time(SystemClock.now())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrects_large_skew_and_ignores_small_skew() {
        let clock = ServerClock::default();
        let now: Timestamp = "2026-01-01T12:06:00Z".parse().expect("a time");
        clock.update_offset_from_date_header("Thu, 01 Jan 2026 12:00:00 GMT", now);
        assert_eq!(clock.to_server_time(now).to_string(), "2026-01-01T12:00:00Z");
        clock.update_offset_from_date_header("Thu, 01 Jan 2026 12:05:59 GMT", now);
        assert_eq!(clock.to_server_time(now), now);
        clock.update_offset_from_date_header("rubbish", now);
        assert_eq!(clock.to_server_time(now), now);
    }
}
