//! The ConfigMap kind and its validation.

use serde_json::Value;

use super::{KindDefinition, age, data, discovered};
use crate::{
    api::{Resource, StatusCause, amounts},
    object::Meta,
};

pub static CONFIG_MAPS: Resource = Resource::from_built_in_kind(&KindDefinition {
    validate,
    validate_update: data::check_immutable_data_unchanged,
    uses: |_| amounts::quota_usage_of_one_object("configmaps"),
    columns: &[("Name", 0), ("Data", 0), ("Age", 0)],
    cells: |now, map| {
        let count = data::entry_count(&map["data"]) + data::entry_count(&map["binaryData"]);
        vec![map.name().into(), count.into(), age::age_cell(now, map)]
    },
    ..discovered::CORE_V1_CONFIGMAPS
});

fn validate(map: &Value) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    data::check_data_keys(map, "data", &mut causes);
    for (key, _) in map["data"].as_object().into_iter().flatten() {
        if map["binaryData"].get(key).is_some() {
            let why = "duplicate of key present in binaryData";
            causes.push(StatusCause::invalid_string_value(format!("data[{key}]"), key, why));
        }
    }
    data::check_data_keys(map, "binaryData", &mut causes);
    let texts = data::string_values(&map["data"]).map(str::len).sum::<usize>();
    let binaries = data::base64_decoded_size(&map["binaryData"]);
    data::check_total_data_size(texts + binaries, "[]", &mut causes);
    causes
}
