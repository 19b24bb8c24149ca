//! Looks up sections of the troubleshooting guide by condition reason or alert name.

use crate::PluginError;
pub use crate::compat::manual::*;

/// The troubleshooting guide of this release, embedded so that it works offline.
const TROUBLESHOOTING_GUIDE: &str = include_str!("../../../docs/troubleshooting.md");

const DOCS_URL: &str = concat!(env!("CARGO_PKG_REPOSITORY"), "/blob/main/docs/");

/// Returns the troubleshooting section for a condition reason or alert name, ignoring case.
///
/// # Errors
/// Fails if no section matches. The error lists the known names.
pub fn find_section(name: &str) -> Result<&'static str, PluginError> {
    let found =
        sections().find(|text| section_keywords(text).any(|it| it.eq_ignore_ascii_case(name)));
    found.ok_or_else(|| {
        let mut all: Vec<&str> = sections().flat_map(section_keywords).collect();
        all.sort_unstable();
        let all = all.join(", ");
        PluginError::Refused(format!(
            "there is no manual entry for {name}; available entries: {all}"
        ))
    })
}

/// Rewrites a section's relative links as absolute URLs, so that they work from a terminal.
#[must_use]
pub fn with_absolute_links(section: &str) -> String {
    let (mut text, mut parts) = (String::new(), section.split("]("));
    text.extend(parts.next());
    for part in parts {
        text.push_str("](");
        if !part.starts_with("http") {
            text.push_str(DOCS_URL);
            text.push_str(if part.starts_with('#') { "troubleshooting.md" } else { "" });
        }
        text.push_str(part);
    }
    text
}

/// Whether the troubleshooting guide has a section for this reason or alert.
#[must_use]
pub fn has_section(name: &str) -> bool {
    sections().any(|text| section_keywords(text).any(|it| it == name))
}

fn sections() -> impl Iterator<Item = &'static str> {
    TROUBLESHOOTING_GUIDE.split("\n## ").skip(1).map(str::trim_end)
}

/// Returns the reasons and alert names in a section's "Told as" paragraph.
fn section_keywords(section: &'static str) -> impl Iterator<Item = &'static str> {
    let paragraph = section.split_once("\n\nTold as ").map_or("", |(_, rest)| rest);
    let paragraph = paragraph.split("\n\n").next().unwrap_or_default();
    paragraph.split('`').skip(1).step_by(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_and_an_alert_have_their_section() {
        let by_reason = find_section("QuorumLost").expect("a section");
        assert!(by_reason.starts_with("No leader, quorum lost"), "{by_reason}");
        assert_eq!(find_section("etcdquorumlost").expect("a section"), by_reason);
    }

    #[test]
    fn relative_links_become_absolute() {
        let text = with_absolute_links("see [a](a.md#b), [c](#c) and [d](https://d)");
        let (a, c) = (format!("{DOCS_URL}a.md#b"), format!("{DOCS_URL}troubleshooting.md#c"));
        assert_eq!(text, format!("see [a]({a}), [c]({c}) and [d](https://d)"));
    }

    #[test]
    fn unknown_keyword_error_lists_the_known_ones() {
        let failure = find_section("Nonsense").expect_err("no section").to_string();
        assert!(failure.contains("NoSpace") && failure.contains("EtcdNotBackedUp"), "{failure}");
    }
}
