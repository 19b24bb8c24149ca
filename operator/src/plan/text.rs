//! Text helpers for the planner's messages.

use crate::api::version::EtcdVersion;

/// Converts the first letter to upper case, so that `text` can follow another sentence.
pub(super) fn capitalize(text: &str) -> String {
    let mut chars = text.chars();
    let first = chars.next().map(|it| it.to_ascii_uppercase());
    first.into_iter().chain(chars).collect()
}

/// Removes the full stop that ends some Kubernetes messages, so that ". " and another sentence can follow `text`.
pub(super) fn trim_full_stop(text: &str) -> &str {
    text.trim_end_matches('.')
}

/// Returns a phrase that introduces the external members in the comma-separated `names`, and a phrase that refers back
/// to them. Both are singular if there is only one name.
pub(super) fn describe_external_members(names: &str) -> (String, &'static str) {
    if names.contains(", ") {
        (format!("the external members ({names})"), "those members")
    } else {
        (format!("the external member {names}"), "that member")
    }
}

/// Returns the name of a StorageClass for a message. The empty name is shown as in a manifest.
pub(super) fn display_storage_class(name: &str) -> &str {
    if name.is_empty() { "\"\"" } else { name }
}

pub(super) fn format_in_parentheses_if_present(trouble: &Option<String>) -> String {
    format_or_empty(trouble, |trouble| format!(" ({trouble})"))
}

pub(super) fn format_or_empty(text: &Option<String>, format: fn(&str) -> String) -> String {
    text.as_deref().map_or_else(String::new, format)
}

pub(super) fn describe_rollout(version_change: Option<&(String, String)>) -> String {
    let Some((from, to)) = version_change else { return "updating the members' pods".to_owned() };
    let read = |text: &String| text.parse::<EtcdVersion>().ok();
    let verb = if read(to) < read(from) { "downgrading" } else { "upgrading" };
    let caution = read(to).and_then(EtcdVersion::known_issue_warning).map(str::to_owned);
    format!("{verb} from {from} to {to}{}", format_in_parentheses_if_present(&caution))
}
