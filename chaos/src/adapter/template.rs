//! JSON templates with `${placeholders}`. With a size of 3, `"n${size}"` becomes the string `"n3"`. A placeholder on
//! its own keeps the value's type, so `"${size}"` becomes the number `3`.

use serde::Deserialize;
use serde_json::{Map, Value};

/// A template for a Kubernetes object or a merge patch.
#[derive(Debug, Deserialize)]
pub struct Template(Map<String, Value>);

impl Template {
    #[must_use]
    pub fn render(&self, values: &[(&str, Value)]) -> Value {
        let mut filled = Value::Object(self.0.clone());
        substitute_placeholders(&mut filled, values);
        filled
    }

    pub(super) fn to_json_text(&self) -> String {
        self.render(&[]).to_string()
    }
}

pub(super) fn placeholder_names(text: &str) -> impl Iterator<Item = &str> {
    text.split("${").skip(1).filter_map(|rest| rest.split('}').next())
}

fn substitute_placeholders(template: &mut Value, values: &[(&str, Value)]) {
    let substitute = |child: &mut Value| substitute_placeholders(child, values);
    match template {
        Value::Array(items) => items.iter_mut().for_each(substitute),
        Value::Object(fields) => fields.values_mut().for_each(substitute),
        Value::String(text) => *template = substitute_in_string(text, values),
        _ => {}
    }
}

fn substitute_in_string(text: &str, values: &[(&str, Value)]) -> Value {
    let mut filled = text.to_owned();
    for (name, value) in values {
        let placeholder = format!("${{{name}}}");
        if text == placeholder {
            return value.clone();
        }
        let shown = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        filled = filled.replace(&placeholder, &shown);
    }
    filled.into()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_placeholder_alone_keeps_its_type() {
        let template = json!({"size": "${size}", "tags": ["v${version}-${size}"]});
        let template: Template = serde_json::from_value(template).unwrap();
        let filled = template.render(&[("size", json!(3)), ("version", json!("3.5.21"))]);
        assert_eq!(filled, json!({"size": 3, "tags": ["v3.5.21-3"]}));
    }
}
