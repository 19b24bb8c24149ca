//! The precision of timestamps and durations in Kubernetes objects and messages.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

/// Truncates a timestamp to whole seconds, the precision of Kubernetes' `Time`.
pub(crate) fn truncate_to_seconds(now: Timestamp) -> Timestamp {
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

/// Formats a duration for a message, truncated to milliseconds: `499ms`, `1s 500ms` or `5m`.
pub(crate) fn format_duration(duration: Duration) -> String {
    let millis = i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    format!("{:#}", SignedDuration::from_millis(millis))
}
