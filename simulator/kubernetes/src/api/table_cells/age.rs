//! Formats ages as `kubectl` does: `59s`, `2m3s`, `47h`, `3d4h`.
//!
//! To allow for clock skew, an age of -1 s is shown as `0s`. Any lower age is shown as `<invalid>`.

use jiff::Timestamp;
use serde_json::Value;

pub(crate) fn age_cell(now: Timestamp, object: &Value) -> Value {
    let created = object["metadata"]["creationTimestamp"].as_str();
    created.map_or("<unknown>".into(), |time| format_age_since(now, time).into())
}

/// Formats the time elapsed since an RFC 3339 timestamp.
pub(crate) fn format_age_since(now: Timestamp, time: &str) -> String {
    match time.parse::<Timestamp>() {
        Ok(at) => format_duration(now.duration_since(at).as_secs()),
        Err(_) => "<unknown>".to_owned(),
    }
}

/// Formats a duration with at most two units, such as `3m5s`.
pub(crate) fn format_duration(seconds: i64) -> String {
    let (minutes, hours) = (seconds / 60, seconds / 3600);
    let two = |big: i64, unit: char, small: i64, part: char| match small {
        0 => format!("{big}{unit}"),
        small => format!("{big}{unit}{small}{part}"),
    };
    match seconds {
        i64::MIN..=-2 => "<invalid>".to_owned(),
        -1 => "0s".to_owned(),
        0..120 => format!("{seconds}s"),
        120..600 => two(minutes, 'm', seconds % 60, 's'),
        600..10_800 => format!("{minutes}m"),
        10_800..28_800 => two(hours, 'h', minutes % 60, 'm'),
        28_800..172_800 => format!("{hours}h"),
        172_800..691_200 => two(hours / 24, 'd', hours % 24, 'h'),
        691_200..63_072_000 => format!("{}d", hours / 24),
        63_072_000..252_288_000 => two(hours / 24 / 365, 'y', hours / 24 % 365, 'd'),
        _ => format!("{}y", hours / 24 / 365),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn durations_read_as_in_kubectl() {
        for (seconds, expected) in [
            (0, "0s"),
            (119, "119s"),
            (120, "2m"),
            (185, "3m5s"),
            (600, "10m"),
            (10_799, "179m"),
            (10_860, "3h1m"),
            (28_800, "8h"),
            (172_800, "2d"),
            (180_000, "2d2h"),
            (864_000, "10d"),
            (-1, "0s"),
            (-5, "<invalid>"),
        ] {
            assert_eq!(super::format_duration(seconds), expected, "{seconds}");
        }
    }
}
