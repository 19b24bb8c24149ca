//! Ends a generated file with a checksum, so that a later command can tell whether the user has edited it.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use sha2::{Digest, Sha256};

/// A comment in YAML, scenario and hosts files.
const LINE_PREFIX: &str = "# This file may be regenerated unless you edit it. Checksum: ";

/// Returns a short checksum of `text`, which is the same in every build.
#[must_use]
pub fn checksum(text: &str) -> String {
    URL_SAFE_NO_PAD.encode(&Sha256::digest(text)[..9])
}

/// Returns `text`, which must end with a newline, followed by a comment line with its checksum.
#[must_use]
pub fn with_checksum_line(text: &str) -> String {
    format!("{text}{LINE_PREFIX}{}\n", checksum(text))
}

/// Whether `content` is exactly what [`with_checksum_line`] returned.
#[must_use]
pub fn is_unedited(content: &str) -> bool {
    content.rsplit_once(LINE_PREFIX).is_some_and(|(text, _)| with_checksum_line(text) == content)
}
