//! Human-readable durations such as `500ms`, `60s`, `2m` and `1h`.
//!
//! A [`Span`] prints in the largest unit that divides it evenly, and parses back to the same value.

use std::{fmt, str::FromStr, time::Duration};

/// A duration in whole milliseconds, from 1 ms to 24 h.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Span {
    millis: u64,
}

/// The maximum duration, one day. A longer one is assumed to be a mistake in the scenario file.
const MAX_SPAN_MILLIS: u64 = 24 * 3_600_000;

const UNIT_ALIASES: [(&str, &[&str]); 5] = [
    ("d", &["day", "days"]),
    ("h", &["hr", "hrs", "hour", "hours"]),
    ("m", &["min", "mins", "minute", "minutes"]),
    ("s", &["sec", "secs", "second", "seconds"]),
    ("ms", &["msec", "millisecond", "milliseconds"]),
];

/// The units, largest first, each with its length in milliseconds.
const UNITS: [(&str, u64); 4] = [("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// The day unit in milliseconds. It is accepted when parsing, but a day is printed as `24h`.
const DAY_SUFFIX_AND_MILLIS: (&str, u64) = ("d", 24 * 3_600_000);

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
        let (mut left, mut millis) = (typed.as_str(), Some(0_u64));
        while !left.is_empty() {
            let (part, rest) = parse_leading_number_and_unit(left);
            millis = millis.zip(part).and_then(|(sum, part)| sum.checked_add(part));
            left = rest;
        }
        millis.and_then(Self::from_millis).ok_or_else(|| {
            format!("`{text}` is not a duration between 1ms and 24h, like 500ms, 60s, 2m or 1h")
        })
    }
}

/// Parses the leading number and unit, such as `1m` in `1m30s`. Returns the milliseconds and the remaining text.
fn parse_leading_number_and_unit(text: &str) -> (Option<u64>, &str) {
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, rest) = text.split_at(digits);
    let end = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
    let (unit, rest) = rest.split_at(end);
    let unit = unit.trim();
    let alias = UNIT_ALIASES.iter().find(|(_, aliases)| aliases.contains(&unit));
    let unit = alias.map_or(unit, |(unit, _)| unit);
    let known = UNITS.into_iter().chain([DAY_SUFFIX_AND_MILLIS]).find(|(name, _)| *name == unit);
    (known.and_then(|(_, millis)| decimal_to_millis(number, millis)), rest)
}

/// Multiplies a decimal `number` by `unit_millis` milliseconds. Returns `None` unless the result is a whole number.
fn decimal_to_millis(number: &str, unit_millis: u64) -> Option<u64> {
    let (whole, fraction) = number.split_once('.').unwrap_or((number, "0"));
    let of = |digits: &str| digits.parse::<u64>().ok()?.checked_mul(unit_millis);
    let scale = 10_u64.checked_pow(fraction.len().try_into().ok()?)?;
    let part = of(fraction).filter(|part| part.is_multiple_of(scale))?;
    of(whole)?.checked_add(part / scale)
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
