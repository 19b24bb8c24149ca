//! Validates the values inside an object by their Go type, so that a type has the same rules in every kind that embeds
//! it. Enums come from the OpenAPI schemas, and most other rules from `type_rules`.

use serde_json::Value;

use super::{array_items, below_field, metadata_validation, type_rules};
use crate::api::{
    Resource, StatusCause,
    types::{GoField, GoType, GoTypeTable},
};

/// Adds the errors in the fields of `object` to `causes`, except for fields that have an error already.
pub(super) fn validate(resource: &Resource, object: &Value, causes: &mut Vec<StatusCause>) {
    let root = GoTypeTable::built_in().type_of_kind(&resource.api_version(), &resource.kind);
    let mut found = root.map(|root| check_value(object, root)).unwrap_or_default();
    found.retain(|new| {
        !causes.iter().any(|known| known.field != "spec" && new.field.starts_with(&known.field))
    });
    causes.append(&mut found);
}

fn check_value(value: &Value, go_type: &GoType) -> Vec<StatusCause> {
    let mut causes = Vec::new();
    match (value, go_type) {
        (Value::Array(items), GoType::List(of)) => {
            for (index, item) in items.iter().enumerate() {
                let found = check_value(item, of);
                if !found.is_empty() {
                    causes.extend(below_field(&format!("[{index}]"), found));
                }
            }
        }
        (Value::Object(fields), GoType::Struct(name)) => {
            let Some(known) = GoTypeTable::built_in().get(name) else { return causes };
            match known.name.as_str() {
                "ObjectMeta" | "JSONSchemaProps" => return causes,
                "LabelSelector" => return metadata_validation::validate_label_selector(value),
                other => causes = type_rules::validate(other, value),
            }
            for (name, value) in fields.iter().filter(|(name, _)| *name != "status") {
                if let Some(field) = known.fields.get(name)
                    && !causes.iter().any(|it| it.field == *name)
                {
                    causes.extend(below_field(name, check_field(value, field)));
                }
            }
        }
        _ => {}
    }
    causes
}

fn check_field(value: &Value, field: &GoField) -> Vec<StatusCause> {
    if field.allowed.is_empty() {
        return check_value(value, &field.of);
    }
    let allowed: Vec<&str> = field.allowed.iter().map(String::as_str).collect();
    let items = array_items(value).enumerate().map(|(index, item)| (format!("[{index}]"), item));
    let check = |(at, value): (String, &Value)| {
        let text = value.as_str().filter(|it| !it.is_empty() && !allowed.contains(it))?;
        Some(StatusCause::unsupported(at, text, &allowed))
    };
    items.chain([(String::new(), value)]).filter_map(check).collect()
}
