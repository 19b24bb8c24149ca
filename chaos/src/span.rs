//! Human-readable durations such as `500ms`, `60s`, `2m` and `1h`.
//!
//! A [`Span`] prints in the largest unit that divides it evenly, and parses back to the same value.

use std::{fmt, str::FromStr, time::Duration};

use jiff::SignedDuration;

/// A duration in whole milliseconds, from 1 ms to 24 h.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    millis: u64,
}

/// The maximum duration, one day. A longer one is assumed to be a mistake in the scenario file.
const MAX_SPAN_MILLIS: u64 = 24 * 3_600_000;

/// The units, largest first, each with its length in milliseconds.
const UNITS: [(&str, u64); 4] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

impl Span {
    pub const SECOND: Self = Self { millis: 1_000 };

    /// Creates a span from milliseconds. Returns `None` for zero or more than a day.
    #[must_use]
    pub fn from_millis(millis: u64) -> Option<Self> {
        (1..=MAX_SPAN_MILLIS).contains(&millis).then_some(Self { millis })
    }

    #[must_use]
    pub fn duration(self) -> Duration {
        Duration::from_millis(self.millis)
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let largest = UNITS.into_iter().find(|(_, millis)| self.millis.is_multiple_of(*millis));
        let Some((unit, millis)) = largest else { return Ok(()) };
        write!(f, "{}{unit}", self.millis / millis)
    }
}

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let typed = text.trim().to_ascii_lowercase();
        // Saved scenarios may have their units in any order, each with a fraction. jiff accepts one such term.
        let is_same_term = |a: &u8, b: &u8| !b.is_ascii_digit() || a.is_ascii_digit() || *a == b'.';
        let mut terms = typed.as_bytes().chunk_by(is_same_term);
        let millis = terms.try_fold(0_u64, |sum, term| sum.checked_add(parse_millis(term)?));
        millis.and_then(Self::from_millis).ok_or_else(|| {
            format!("`{text}` is not a duration between 1ms and 24h, like 500ms, 60s, 2m or 1h")
        })
    }
}

/// Parses one number with its unit, such as `1.5m`. Returns `None` unless that is a whole number of milliseconds.
fn parse_millis(term: &[u8]) -> Option<u64> {
    let term = str::from_utf8(term).ok()?.trim_end();
    let duration = match ["d", "day", "days"].iter().find_map(|unit| term.strip_suffix(unit)) {
        // A day has no fixed length in jiff.
        Some(days) if !days.ends_with(char::is_alphabetic) => {
            format!("{days}h").parse::<SignedDuration>().ok()?.checked_mul(24)?
        }
        _ => term.parse().ok()?,
    };
    u64::try_from(duration.as_millis()).ok().filter(|_| duration.subsec_nanos() % 1_000_000 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_prints_in_the_largest_unit_that_divides_it() {
        for (text, printed) in [
            ("1500ms", "1500ms"),
            ("90s", "90s"),
            ("60s", "1m"),
            ("60m", "1h"),
            ("60 S", "1m"),
            ("2 minutes", "2m"),
            ("1m30s", "90s"),
            ("1.5m", "90s"),
            ("1d", "24h"),
            ("1h 30m", "90m"),
            ("0.5 days", "12h"),
            ("1 second", "1s"),
            ("30s1.5m 5 msec", "120005ms"),
        ] {
            assert_eq!(text.parse::<Span>().map(|span| span.to_string()), Ok(printed.to_owned()));
        }
    }

    #[test]
    fn invalid_durations_are_rejected_with_examples() {
        let malformed = ["", "5", "s", "5x", "-5s", "1.5ms", "1.s", "1.2.3s", "1m30", "1m-30s"];
        let out_of_range = ["0s", "25h", "2d", "99999999999999999999s"];
        for text in malformed.into_iter().chain(out_of_range) {
            let error = text.parse::<Span>().expect_err(text);
            assert!(error.contains("like 500ms, 60s, 2m or 1h"), "{error}");
        }
    }
}
