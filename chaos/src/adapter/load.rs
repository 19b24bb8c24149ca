//! Loads and validates an adapter, given its path or built-in name.

use std::path::{Path, PathBuf};

use super::{
    Adapter, ChangeableClusterSetting, ClusterFieldExpressions, template::placeholder_names,
};
use crate::text::{self, TextFileReadError};

const BUILT_IN_ADAPTERS: [(&str, &str); 4] = [
    ("ours", include_str!("../../../scenarios/adapters/ours.yaml")),
    ("etcd-io", include_str!("../../../scenarios/adapters/etcd-io.yaml")),
    ("cozystack", include_str!("../../../scenarios/adapters/cozystack.yaml")),
    ("etcd-k8s-operator", include_str!("../../../scenarios/adapters/etcd-k8s-operator.yaml")),
];

#[derive(Debug, thiserror::Error)]
pub enum AdapterError {
    #[error("read the adapter {path}: {source}{}", advice_for_read_error(.source))]
    Unreadable { path: PathBuf, source: TextFileReadError },
    #[error("parse {path}: {why}")]
    Wrong { path: PathBuf, why: String },
    #[error(
        "find the CRD path {0}. Correct `install` in the adapter file, or run from the \
         operator's checkout"
    )]
    NoDefinitions(PathBuf),
}

fn advice_for_read_error(error: &TextFileReadError) -> String {
    if matches!(error, TextFileReadError::Encoding { .. }) {
        return String::new();
    }
    let names = BUILT_IN_ADAPTERS.map(|(name, _)| name).join(", ");
    format!(". Pass the path of an adapter file, or one of the built-in adapters: {names}")
}

impl Adapter {
    /// Loads the adapter file at `path`, or the built-in adapter of that name if there is no such file.
    ///
    /// # Errors
    /// Fails if the adapter does not exist or is invalid.
    pub fn load(path: &Path) -> Result<Self, AdapterError> {
        let built_in =
            BUILT_IN_ADAPTERS.iter().find(|(name, _)| path == Path::new(name) && !path.is_file());
        let (text, folder) = match built_in {
            Some((_, text)) => (Ok((*text).to_owned()), None),
            None => (text::read_file(path), path.parent().map(Path::to_owned)),
        };
        let text =
            text.map_err(|source| AdapterError::Unreadable { path: path.to_owned(), source })?;
        let adapter =
            Self::parse(&text).map_err(|why| AdapterError::Wrong { path: path.to_owned(), why })?;
        Ok(Self { folder, ..adapter })
    }

    fn parse(text: &str) -> Result<Self, String> {
        text::check_plain_punctuation(text).map_err(|found| format!("it has {found}"))?;
        let all = serde_saphyr::from_multiple(text).map_err(|error| {
            let mut why = error.to_string();
            if why.contains("expected ','") && why.contains("${") {
                why += "\nif a ${placeholder} is inside a YAML flow mapping ({...}), put the \
                        placeholder in quotes";
            }
            why
        })?;
        let [adapter]: [Self; 1] =
            all.try_into().map_err(|_| "the file must contain exactly one YAML document")?;
        let known = ["name", "size", "version", "image", "retention"];
        check_placeholders("create", &adapter.create.to_json_text(), &known, &["size", "version"])?;
        for (change, template) in &adapter.change {
            let name = change.name();
            let text = template.to_json_text();
            check_placeholders(&format!("change.{name}"), &text, &["name", name], &[name])?;
        }
        for (key, text) in [("service", &adapter.service), ("secret", &adapter.secret)] {
            check_placeholders(key, text.as_deref().unwrap_or_default(), &["name"], &[])?;
        }
        for (key, expression) in adapter.expressions() {
            let subject = if key == "pods" { "pod" } else { "object" };
            if !expression.references_variable(subject) {
                return Err(format!(
                    "the CEL expression in {key} does not reference `{subject}`, the variable \
                     that holds the Kubernetes resource. To read a field, write {subject}.FIELD"
                ));
            }
        }
        let ClusterFieldExpressions { memory, volume, .. } = &adapter.read;
        for (change, read) in
            [(ChangeableClusterSetting::Memory, memory), (ChangeableClusterSetting::Volume, volume)]
        {
            if adapter.change.contains_key(&change) && read.is_none() {
                let name = change.name();
                return Err(format!(
                    "the adapter defines change.{name} without read.{name}, so the harness cannot \
                     check that a change to the cluster's {name} took effect. Add a read.{name} \
                     expression to the adapter file"
                ));
            }
        }
        Ok(adapter)
    }
}

fn check_placeholders(
    key: &str,
    text: &str,
    allowed: &[&str],
    required: &[&str],
) -> Result<(), String> {
    if let Some(unknown) = placeholder_names(text).find(|it| !allowed.contains(it)) {
        let allowed = allowed.join(", ");
        return Err(format!(
            "the `{key}` template uses the unknown placeholder ${{{unknown}}}. Use one of: {allowed}"
        ));
    }
    let missing = required.iter().find(|name| !placeholder_names(text).any(|it| it == **name));
    let Some(missing) = missing else { return Ok(()) };
    Err(format!("the `{key}` template must contain the placeholder ${{{missing}}}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn built_in_adapters_are_found_by_name() {
        for (name, _) in BUILT_IN_ADAPTERS {
            assert_eq!(Adapter::load(Path::new(name)).unwrap().cluster.kind, "EtcdCluster");
        }
    }

    #[test]
    fn errors_name_the_mistake() {
        let long = format!("{}object{}", "(".repeat(300), ")".repeat(300));
        let unknown = "the `create` template uses the unknown placeholder ${replicas}";
        for (right, wrong, named) in [
            ("size: ${size}", "size: \u{201c}${size}\u{201d}", "a curly quote (U+201C)"),
            ("pods:", "pod:", "unknown field `pod`"),
            ("size: ${size}", "size: ${replicas}", unknown),
            ("size: ${size}", "size: 3", "must contain the placeholder ${size}"),
            ("object.spec.size", "self.spec.size", "read.wanted does not reference `object`"),
            ("object.spec.size", "object.spec.size +", "invalid CEL"),
            ("object.spec.size", &long, "500 bytes"),
            ("  memory: object", "  # object", "without read.memory"),
        ] {
            let error = Adapter::parse(&BUILT_IN_ADAPTERS[0].1.replace(right, wrong)).unwrap_err();
            assert!(error.contains(named), "{error}");
        }
    }
}
