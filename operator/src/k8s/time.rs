//! The precision of timestamps and durations in Kubernetes objects and messages.

use std::time::Duration;

use jiff::{RoundMode, SignedDuration, Span, SpanRound, Timestamp, Unit};

/// Truncates a timestamp to whole seconds, the precision of Kubernetes' `Time`.
pub(crate) fn truncate_to_seconds(now: Timestamp) -> Timestamp {
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

/// Formats a duration for a message, truncated to milliseconds: `499ms`, `1s 500ms` or `5m`.
pub(crate) fn format_duration(duration: Duration) -> String {
    let millis = i64::try_from(duration.as_millis()).unwrap_or(i64::MAX);
    format!("{:#}", SignedDuration::from_millis(millis))
}

/// Formats a duration in whole seconds, without the units below its two largest: `45s`, `2h 5m` or `3d 4h`.
#[must_use]
pub fn format_rough_duration(duration: Duration) -> String {
    let smallest = match duration.as_secs() {
        0..3600 => Unit::Second,
        3600..86_400 => Unit::Minute,
        _ => Unit::Hour,
    };
    let rounding = SpanRound::new().largest(Unit::Day).smallest(smallest).mode(RoundMode::Trunc);
    let span = Span::try_from(duration).and_then(|it| it.round(rounding.days_are_24_hours()));
    span.map_or_else(|_| format_duration(duration), |span| format!("{span:#}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rough_duration_has_its_two_largest_units() {
        for (millis, text) in
            [(999, "0s"), (605_910, "10m 5s"), (7_559_000, "2h 5m"), (34_567_890_000, "400d 2h")]
        {
            assert_eq!(format_rough_duration(Duration::from_millis(millis)), text);
        }
    }
}
