//! Defines [`SpecError`], a validation error in a custom resource's spec.
//!
//! Invariants: a list of errors has a bounded size, however large the spec is. Errors beyond the limit are summarized
//! as "N more errors". The summary still records whether any of them affects backups or the pod template.

use std::borrow::Borrow;

use crate::error::abbreviate;

/// The maximum number of spec errors shown to the user. The rest are summarized as "N more errors".
const MAX_LISTED_ERRORS: usize = 5;
const MAX_MESSAGE_CHARS: usize = 600;

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub(crate) struct SpecError {
    /// The user-facing message, which also names the field.
    pub(crate) message: String,
    /// 1 for an ordinary error, or N for the summary entry "N more errors".
    count: usize,
    affects_backups: bool,
    affects_pod_template: bool,
}

impl SpecError {
    /// Creates an error for the field or object at `path`, such as `spec.backup`. The path is used only to decide
    /// whether the error affects backups or the pod template.
    pub(crate) fn new(path: &str, message: &str) -> Self {
        Self {
            message: abbreviate(message, MAX_MESSAGE_CHARS),
            count: 1,
            affects_backups: path.starts_with("spec.backup"),
            affects_pod_template: path.starts_with("spec.podTemplate"),
        }
    }

    /// Creates the error for a spec that is too large or too deeply nested to parse. The error counts as affecting
    /// backups, because the operator cannot read how long to keep them.
    pub(super) fn for_spec_too_large_or_deep(message: &str) -> Self {
        Self { affects_backups: true, ..Self::new("spec", message) }
    }

    pub(super) fn from_messages(
        path: &str,
        messages: impl IntoIterator<Item = String>,
    ) -> Vec<Self> {
        let errors = messages.into_iter().map(|message| Self::new(path, &message));
        Self::truncate_and_count_omitted(errors)
    }

    /// Returns the first `MAX_LISTED_ERRORS` errors, and summarizes any others as "N more errors".
    pub(crate) fn truncate_and_count_omitted(errors: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut list = Vec::new();
        errors.into_iter().for_each(|error| error.append_to_capped_list(&mut list));
        list
    }

    /// Appends this error to `list`. Errors beyond `MAX_LISTED_ERRORS` are only counted, in a final entry that reads
    /// "N more errors are not shown".
    pub(crate) fn append_to_capped_list(mut self, list: &mut Vec<Self>) {
        if list.len() >= MAX_LISTED_ERRORS {
            for other in list.drain(MAX_LISTED_ERRORS..) {
                self.count += other.count;
                self.affects_backups |= other.affects_backups;
                self.affects_pod_template |= other.affects_pod_template;
            }
            let errors_are = if self.count == 1 { "error is" } else { "errors are" };
            self.message = format!("{} more {errors_are} not shown", self.count);
        }
        list.push(self);
    }

    /// Joins error messages into one text, in which each error starts a new sentence.
    pub(crate) fn join_as_sentences(errors: &[impl Borrow<str>]) -> String {
        let mut text = String::new();
        for error in errors {
            if !text.is_empty() {
                text.push_str(if text.ends_with(['?', '.']) { " " } else { ". " });
            }
            text.push_str(Borrow::<str>::borrow(error));
        }
        text
    }

    /// Returns the number of errors in `list`, including those summarized as "N more errors".
    pub(super) fn total_error_count(list: &[Self]) -> usize {
        list.iter().map(|it| it.count).sum()
    }

    /// Whether this error may affect where backups are stored or how long they are kept. This covers errors in
    /// `spec.backup`, and unknown fields with the same prefix, such as `spec.backupPolicy`.
    pub(crate) fn affects_backups(&self) -> bool {
        self.affects_backups
    }

    /// Whether this error is in `spec.podTemplate`, from which backup pods inherit settings.
    pub(crate) fn affects_pod_template(&self) -> bool {
        self.affects_pod_template
    }
}

/// Borrows the error's message, so that a slice of errors can be joined like a slice of strings.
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

    #[test]
    fn only_the_first_errors_are_listed_but_all_take_effect() {
        for (unknown_fields, summary) in
            [(5, "1 more error is not shown"), (9000, "8996 more errors are not shown")]
        {
            let mut spec: Value = (0..unknown_fields).map(|at| (format!("a{at}"), 1)).collect();
            spec["backupPolicy"] = json!({});
            let errors = serde_json::from_value::<EtcdClusterSpec>(spec).unwrap().refused;
            assert_eq!((errors.len(), errors[5].message.as_str()), (6, summary));
            assert!(!errors[4].affects_backups() && errors[5].affects_backups());
        }
    }

    #[test]
    fn counts_add_up_across_fields() {
        let flags: Value = (0..8).map(|at| (format!("unknown-{at}"), "1")).collect();
        let spec = json!({"options": {"flags": flags}, "podTemplate": {"spec": {"hostname": "a"}}});
        let errors = serde_json::from_value::<EtcdClusterSpec>(spec).unwrap().refused;
        assert_eq!((errors.len(), errors[5].message.as_str()), (6, "4 more errors are not shown"));
        assert!(errors[5].affects_pod_template());
    }

    #[test]
    fn a_long_message_keeps_its_field_and_its_advice() {
        let spec = json!({"size": "é".repeat(100_000)});
        let errors = serde_json::from_value::<EtcdClusterSpec>(spec).unwrap().refused;
        let message = &errors[0].message;
        assert!(message.chars().count() <= super::MAX_MESSAGE_CHARS);
        assert!(message.starts_with("spec.size is"), "{message}");
        assert!(message.ends_with("from 0 to 9"), "{message}");
    }
}
