//! An error in a spec, with the path of its field.

use std::borrow::Borrow;

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct SpecError {
    /// The path of the field, or of an object that contains it, such as `spec.backup`.
    pub(super) path: String,
    /// The user-facing message, which also names the field.
    pub(crate) message: String,
}

impl SpecError {
    pub(super) fn from_messages(
        path: &str,
        messages: impl IntoIterator<Item = String>,
    ) -> Vec<Self> {
        messages.into_iter().map(|message| Self { path: path.to_owned(), message }).collect()
    }

    /// Whether this error is in a field that may decide where backups are stored or how long they are kept. True if the
    /// field's path starts with the text `spec.backup`, so an unknown field such as `spec.backupPolicy` also counts.
    pub(crate) fn affects_backups(&self) -> bool {
        self.path.starts_with("spec.backup")
    }
}

/// Lets a list of errors be joined into one message.
impl Borrow<str> for SpecError {
    fn borrow(&self) -> &str {
        &self.message
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use crate::api::EtcdClusterSpec;

    fn affects_backups(spec: Value) -> bool {
        let spec: EtcdClusterSpec = serde_json::from_value(spec).expect("parsing never fails");
        assert!(!spec.refused.is_empty());
        spec.refused.iter().any(super::SpecError::affects_backups)
    }

    #[test]
    fn an_error_belongs_to_the_field_that_the_user_meant() {
        let store = json!({"volume": {"claimName": "b"}});
        assert!(affects_backups(json!({"bakup": {"store": store}})));
        assert!(affects_backups(json!({"backupPolicy": {}})));
        assert!(affects_backups(json!({"backup": {"store": store, "keep": {"last": "many"}}})));
        assert!(affects_backups(json!({"backup": {"store": store, "maxAge": "old"}})));
        assert!(!affects_backups(json!({"size": 11, "backup": {"store": store}})));
        assert!(!affects_backups(json!({"bootstrap": {"restore": {"store": store}}})));
    }
}
