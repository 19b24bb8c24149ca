//! The precision of timestamps in Kubernetes objects.

use jiff::Timestamp;

/// Truncates a timestamp to whole seconds, the precision of Kubernetes' `Time`.
pub(crate) fn truncate_to_seconds(now: Timestamp) -> Timestamp {
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}
