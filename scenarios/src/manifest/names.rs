//! Recognises object names and label keys.

/// Whether `text` can be the name of an object, and so part of a URL.
pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.len() <= 253
        && text.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || "-.".contains(c))
}

/// Whether a node label names the zone. CSI drivers and old Kubernetes versions have their own.
pub(crate) fn is_zone_key(key: &str) -> bool {
    key.ends_with("/zone")
}
