//! Parses the target of a point-in-time recovery: an etcd revision or a timestamp.
//!
//! Invariants: a timestamp without a time zone is rejected as ambiguous.

use std::{fmt, str::FromStr};

use jiff::Timestamp;

/// Marks a restore request as a revision or time, as in `@812344`. No EtcdBackup name can contain this character.
pub(crate) const RESTORE_TARGET_PREFIX: char = '@';

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreTarget {
    Revision(i64),
    /// Restore all writes up to this time.
    Time(Timestamp),
}

/// Error for text that is neither a revision nor a timestamp with a time zone.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is neither an etcd revision, such as 812344, nor a timestamp with a time zone, such \
     as 2026-12-20T10:03:00Z"
)]
pub struct InvalidRestoreTarget(String);

impl FromStr for RestoreTarget {
    type Err = InvalidRestoreTarget;

    fn from_str(text: &str) -> Result<Self, InvalidRestoreTarget> {
        let trimmed = text.trim();
        let revision = trimmed.parse().ok().filter(|it| *it > 0).map(Self::Revision);
        let time = || normalize_time_zone(trimmed).parse().ok().map(Self::Time);
        revision.or_else(time).ok_or_else(|| InvalidRestoreTarget(text.to_owned()))
    }
}

/// Returns a hint to add the leading `@` if `name` looks like a restore target, such as `812344` or `latest`. Call this
/// when a restore request matches no EtcdBackup.
#[must_use]
pub fn missing_at_sign_hint(name: &str) -> Option<String> {
    let name = name.trim();
    let what = match name.parse::<RestoreTarget>() {
        Ok(RestoreTarget::Revision(_)) => "a revision",
        Ok(RestoreTarget::Time(_)) => "a point in time",
        Err(_) if name == "latest" => "the latest state",
        Err(_) => return None,
    };
    Some(format!("to restore {what}, add a leading @, as in \"@{name}\""))
}

/// Converts the time zone in `text` to an RFC 3339 offset. Accepts the forms that `date`, Go and PostgreSQL print:
/// `UTC`, `-0500`, `+0100 CET` and `+0800 +08`.
fn normalize_time_zone(text: &str) -> String {
    let is_offset = |part: &str| part.starts_with(['+', '-']);
    let is_utc = |part: &str| ["UTC", "GMT", "Z"].iter().any(|it| it.eq_ignore_ascii_case(part));
    match text.split_whitespace().collect::<Vec<_>>().as_slice() {
        [time @ .., offset, _] | [time @ .., offset] if is_offset(offset) => {
            format!("{}{offset}", time.join("T"))
        }
        [time @ .., zone] if is_utc(zone) => format!("{}Z", time.join("T")),
        parts => parts.join("T"),
    }
}

impl fmt::Display for RestoreTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Revision(revision) => write!(f, "{revision}"),
            Self::Time(time) => write!(f, "{time}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_is_a_revision_or_a_zoned_timestamp() {
        let read = |text: &str| text.parse::<RestoreTarget>().map(|it| it.to_string()).ok();
        assert_eq!(read(" 812344\n").as_deref(), Some("812344"));
        for text in ["2026-12-20T10:03:00Z", "2026-12-20 11:03:00+01:00"] {
            assert_eq!(read(text).as_deref(), Some("2026-12-20T10:03:00Z"), "{text}");
        }
        for text in ["", "0", "-5", "yesterday", "10:03", "2026-12-20T10:03:00", "2026-12-20"] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn target_without_its_prefix_gets_a_hint() {
        for name in ["2026-12-20T10:03:00Z", "812344", "latest"] {
            let hint = missing_at_sign_hint(name).expect("a hint");
            assert!(hint.contains(&format!("@{name}")), "{hint}");
        }
        assert_eq!(missing_at_sign_hint("demo-20261220-0600"), None);
    }

    #[test]
    fn time_zone_may_be_separated_by_spaces() {
        let expected = "2026-12-26T07:09:31Z".parse::<RestoreTarget>();
        let offsets =
            ["02:09:31 -0500", "08:09:31 +01:00", "08:09:31 +0100 CET", "15:09:31 +0800 +08"];
        for zone in ["07:09:31 UTC", "07:09:31  gmt"].into_iter().chain(offsets) {
            assert_eq!(format!("2026-12-26 {zone}").parse::<RestoreTarget>(), expected, "{zone}");
        }
        // An abbreviation alone is ambiguous.
        assert!("2026-12-26 02:09:31 EST".parse::<RestoreTarget>().is_err());
    }
}
