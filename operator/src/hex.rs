//! Lowercase hexadecimal encoding.

pub(crate) fn encoded(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
