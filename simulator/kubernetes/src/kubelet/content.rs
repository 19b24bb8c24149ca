//! Decodes the data of ConfigMaps and Secrets. Invalid entries are skipped, since the API server never stores any.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::api::decode_base64;

#[must_use]
pub(crate) fn decode_entries(config_map_or_secret: &Value) -> BTreeMap<String, Vec<u8>> {
    let plain = config_map_or_secret["kind"] == "ConfigMap";
    let entries = |field: &str| config_map_or_secret[field].as_object().into_iter().flatten();
    let data = entries("data").filter_map(|(name, value)| {
        let bytes = if plain { value.as_str()?.as_bytes().to_vec() } else { decode_base64(value)? };
        Some((name.clone(), bytes))
    });
    let binary = entries("binaryData")
        .filter_map(|(name, value)| Some((name.clone(), decode_base64(value)?)));
    data.chain(binary).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_decoded_and_config_maps_taken_as_they_are() {
        let secret = json!({"kind": "Secret", "data": {"a": "aGVsbG8="}});
        assert_eq!(decode_entries(&secret)["a"], b"hello");
        let map = json!({"kind": "ConfigMap", "data": {"a": "aGVs"}, "binaryData": {"b": "AAE="}});
        assert_eq!(decode_entries(&map)["a"], b"aGVs");
        assert_eq!(decode_entries(&map)["b"], [0, 1]);
    }
}
