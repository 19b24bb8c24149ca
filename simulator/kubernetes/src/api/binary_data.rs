//! Binary data in JSON, which Kubernetes encodes as base64.

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;

pub(super) fn encode_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub(crate) fn decode_base64(value: &Value) -> Option<Vec<u8>> {
    STANDARD.decode(value.as_str()?).ok()
}

#[cfg(test)]
mod tests {
    #[test]
    fn base64_pads() {
        for (text, expected) in
            [("", ""), ("b", "Yg=="), ("bc", "YmM="), ("bcd", "YmNk"), ("bcde", "YmNkZQ==")]
        {
            assert_eq!(super::encode_base64(text.as_bytes()), expected);
        }
    }
}
