//! Placeholders in scenario lines, such as `${clusterID}`. They stand for values that are known only at run time.

use jiff::{SignedDuration, Timestamp};

const PLACEHOLDER_PREFIX: &str = "${";

pub(crate) const BACKUP_NAME_PLACEHOLDER: &str = "${backup}";

/// The text that replaces a placeholder whose value is not known. The text is deliberately invalid, so that the
/// operator must reject an input that contains it.
const UNKNOWN_PLACEHOLDER_VALUE: &str = "none";

#[derive(Clone, Debug, Default)]
pub(crate) struct PlaceholderValues {
    /// The value of the `${clusterID}` placeholder, taken from the EtcdCluster's `status.clusterID`.
    pub(crate) cluster_id: Option<String>,
    /// `${previousUID}`: UID of the EtcdCluster that was deleted last.
    pub(crate) previous_uid: Option<String>,
    /// `${backup}`: name of the completed EtcdBackup with the highest revision.
    pub(crate) backup: Option<String>,
    /// `${snapshot}`: the path in the backup store of the snapshot that belongs to `${backup}`.
    pub(crate) snapshot: Option<String>,
    /// `${revision}`, `${revision+N}`, `${revision-N}`: the highest etcd revision that the members last reported.
    pub(crate) revision: i64,
    /// The current time, which two placeholders use:
    /// - `${time}`, optionally with an offset, as in `${time+30s}` or `${time-1h}`.
    /// - `${unique}`, the time in milliseconds, for unique object names.
    pub(crate) time: Timestamp,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`${{{0}}}` is not a known placeholder. The valid names are `clusterID`, `previousUID`, \
     `backup`, `snapshot`, `unique`, `revision` and `time`. The last two accept an offset, as in \
     `revision-5` or `time+30s`"
)]
pub(crate) struct UnknownPlaceholder(String);

impl PlaceholderValues {
    pub(crate) fn expand(&self, text: &str) -> Result<String, UnknownPlaceholder> {
        let mut parts = text.split(PLACEHOLDER_PREFIX);
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let unknown = |name: &str| UnknownPlaceholder(name.to_owned());
            let (name, rest) = part.split_once('}').ok_or_else(|| unknown(part))?;
            expanded.push_str(&self.placeholder_value(name).ok_or_else(|| unknown(name))?);
            expanded.push_str(rest);
        }
        Ok(expanded)
    }

    fn placeholder_value(&self, placeholder: &str) -> Option<String> {
        let or_missing = |it: &Option<String>| {
            Some(it.as_deref().unwrap_or(UNKNOWN_PLACEHOLDER_VALUE).to_owned())
        };
        match placeholder.split_at(placeholder.find(['+', '-']).unwrap_or(placeholder.len())) {
            ("clusterID", "") => or_missing(&self.cluster_id),
            ("previousUID", "") => or_missing(&self.previous_uid),
            ("backup", "") => or_missing(&self.backup),
            ("snapshot", "") => or_missing(&self.snapshot),
            ("unique", "") => Some(self.time.as_millisecond().to_string()),
            ("revision", offset) => {
                let offset = if offset.is_empty() { 0 } else { offset.parse().ok()? };
                Some(self.revision.saturating_add(offset).max(1).to_string())
            }
            ("time", offset) => {
                let offset =
                    if offset.is_empty() { SignedDuration::ZERO } else { offset.parse().ok()? };
                Some(self.time.checked_add(offset).ok()?.strftime("%FT%TZ").to_string())
            }
            _ => None,
        }
    }
}

pub(crate) fn check_placeholder_names(text: &str) -> Result<(), UnknownPlaceholder> {
    PlaceholderValues::default().expand(text).map(drop)
}

/// Whether `text` starts with the part of `template` before the first placeholder. If `template` has no placeholder,
/// `text` must equal it.
pub(crate) fn matches_template(template: &str, text: &str) -> bool {
    let parts = template.split_once(PLACEHOLDER_PREFIX);
    parts.map_or(template == text, |(literal, _)| text.starts_with(literal))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_take_offsets_and_missing_values_have_a_stand_in() {
        let values = PlaceholderValues {
            cluster_id: Some("1f".to_owned()),
            revision: 30,
            time: "2026-12-20T10:03:00.5Z".parse().expect("a time"),
            ..PlaceholderValues::default()
        };
        let text = "${clusterID}/@${revision+5} ${revision-99} ${time-1m30s} ${backup}";
        assert_eq!(values.expand(text).as_deref(), Ok("1f/@35 1 2026-12-20T10:01:30Z none"));
    }

    #[test]
    fn an_unknown_or_unclosed_placeholder_is_an_error() {
        for text in ["${cluster}", "${backup+1}", "${time+soon}", "${revision"] {
            assert!(check_placeholder_names(text).is_err(), "{text}");
        }
    }
}
