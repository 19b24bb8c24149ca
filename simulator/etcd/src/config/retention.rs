//! Parses `--auto-compaction-retention` as etcd does: an integer or a Go duration.

use std::time::Duration;

/// Go's duration units and their length in seconds.
const DURATION_UNITS: &[(&str, f64)] = &[
    ("ns", 1e-9),
    ("us", 1e-6),
    ("µs", 1e-6),
    ("μs", 1e-6),
    ("ms", 1e-3),
    ("s", 1.0),
    ("m", 60.0),
    ("h", 3600.0),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AutoCompaction {
    /// Periodic mode: compacts history older than this.
    Periodic(Duration),
    /// Revision mode: keeps this many revisions.
    Revision(i64),
}

/// Parses a retention period. A bare number means hours.
pub(super) fn parse_retention_period(text: &str) -> Option<Duration> {
    if let Ok(hours) = text.parse::<u32>() {
        return Some(Duration::from_secs(3600) * hours);
    }
    let seconds = parse_go_duration_seconds(text).ok()?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// Validates a retention value, and returns etcd's error message if it is invalid.
pub(super) fn validate_retention(text: &str) -> Result<(), String> {
    if text.parse::<i64>().is_ok_and(|number| number >= 0) {
        return Ok(());
    }
    parse_go_duration_seconds(text)
        .map(drop)
        .map_err(|why| format!("error parsing CompactionRetention: time: {why} duration {text:?}"))
}

/// Parses a Go duration, such as `1h30m`, into seconds. The error is a fragment of Go's error message, such as
/// `invalid` or `missing unit in`.
fn parse_go_duration_seconds(text: &str) -> Result<f64, String> {
    let (sign, mut rest) = match text.strip_prefix('-') {
        Some(rest) => (-1.0, rest),
        None => (1.0, text.strip_prefix('+').unwrap_or(text)),
    };
    if rest == "0" {
        return Ok(0.0);
    }
    if rest.is_empty() {
        return Err("invalid".to_owned());
    }
    let of_number = |c: char| c.is_ascii_digit() || c == '.';
    let mut seconds = 0.0;
    while !rest.is_empty() {
        let (number, unit) = rest.split_at(rest.find(|c| !of_number(c)).unwrap_or(rest.len()));
        let (unit, next) = unit.split_at(unit.find(of_number).unwrap_or(unit.len()));
        if !number.contains(|c: char| c.is_ascii_digit()) {
            return Err("invalid".to_owned());
        }
        let (Ok(number), false) = (number.parse::<f64>(), unit.is_empty()) else {
            return Err("missing unit in".to_owned());
        };
        let Some((_, unit_seconds)) = DURATION_UNITS.iter().find(|(name, _)| *name == unit) else {
            return Err(format!("unknown unit {unit:?} in"));
        };
        seconds += number * unit_seconds;
        rest = next;
    }
    Ok(sign * seconds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_durations_are_read_as_go_reads_them() {
        for text in ["0", "1000", "+5", "1h30m", "-1.5s", ".5h", "-0"] {
            assert_eq!(validate_retention(text), Ok(()), "{text}");
        }
        for (text, why) in [
            ("x", "invalid duration \"x\""),
            ("-", "invalid duration \"-\""),
            ("-1", "missing unit in duration \"-1\""),
            ("1.5", "missing unit in duration \"1.5\""),
            ("1h2d", "unknown unit \"d\" in duration \"1h2d\""),
        ] {
            let message = format!("error parsing CompactionRetention: time: {why}");
            assert_eq!(validate_retention(text), Err(message));
        }
    }
}
