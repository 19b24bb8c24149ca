//! Looks up runbook sections by condition reason or alert name.

use crate::{PluginError, PluginResult};

/// The file name and text of each runbook, embedded so that they work offline.
const RUNBOOKS: [(&str, &str); 5] = [
    ("by-alert.md", include_str!("../../../docs/runbooks/by-alert.md")),
    ("database-full.md", include_str!("../../../docs/runbooks/database-full.md")),
    ("deleted-cluster.md", include_str!("../../../docs/runbooks/deleted-cluster.md")),
    ("not-ready.md", include_str!("../../../docs/runbooks/not-ready.md")),
    ("quorum-loss.md", include_str!("../../../docs/runbooks/quorum-loss.md")),
];

/// The URL of the project's repository, for links in runbooks. Empty unless this is a published release.
const REPOSITORY_URL: &str = env!("CARGO_PKG_REPOSITORY");
const PLUGIN_VERSION: &str = env!("CARGO_PKG_VERSION");

/// Returns the runbook section for a condition reason or alert name, ignoring case.
///
/// # Errors
/// Fails if no section matches. The error lists the known names.
pub fn find_section(name: &str) -> PluginResult<&'static str> {
    let found = runbook_sections()
        .find(|text| parse_reason_and_alert_names(text).any(|it| it.eq_ignore_ascii_case(name)));
    found.ok_or_else(|| {
        let mut all: Vec<&str> =
            runbook_sections().flat_map(parse_reason_and_alert_names).collect();
        all.sort_unstable();
        let all = all.join(", ");
        let why = format!("there is no manual entry for {name}. Available entries: {all}");
        PluginError::Refused(why)
    })
}

/// Rewrites the relative links in a runbook section, so that they can be followed from a terminal. In a release build
/// they become URLs. In other builds they become paths from the repository root. Leaves out the comments, which hold the
/// commands of tests.
#[must_use]
pub fn with_absolute_links(section: &str) -> String {
    let root = if REPOSITORY_URL.is_empty() {
        String::new()
    } else {
        format!("{REPOSITORY_URL}/blob/v{PLUGIN_VERSION}/")
    };
    let (page, _) =
        RUNBOOKS.iter().find(|(_, text)| text.contains(section)).unwrap_or(&RUNBOOKS[0]);
    let lines = section.split_inclusive('\n').filter(|it| !it.trim_start().starts_with("<!--"));
    let section: String = lines.collect();
    let mut parts = section.split("](");
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        text += &if part.starts_with("http") {
            format!("]({part}")
        } else if let Some(path) = part.strip_prefix("../../") {
            format!("]({root}{path}")
        } else if let Some(path) = part.strip_prefix("../") {
            format!("]({root}docs/{path}")
        } else {
            format!("]({root}docs/runbooks/{}{part}", if part.starts_with('#') { page } else { "" })
        };
    }
    text
}

/// Whether a runbook has a section for `name`, which is a condition reason or an alert name.
#[must_use]
pub(crate) fn has_section(name: &str) -> bool {
    runbook_sections().any(|text| parse_reason_and_alert_names(text).any(|it| it == name))
}

fn runbook_sections() -> impl Iterator<Item = &'static str> {
    RUNBOOKS.into_iter().flat_map(|(_, text)| text.split("\n## ").skip(1)).map(str::trim_end)
}

/// Returns the reasons and alert names in a section's "Reasons and alerts" paragraph.
fn parse_reason_and_alert_names(section: &'static str) -> impl Iterator<Item = &'static str> {
    let paragraph = section.split_once("\n\nReasons and alerts: ").map_or("", |(_, rest)| rest);
    let paragraph = paragraph.split("\n\n").next().unwrap_or_default();
    paragraph.split('`').skip(1).step_by(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_and_an_alert_have_their_section() {
        let by_reason = find_section("QuorumLost").expect("a section");
        assert!(by_reason.starts_with("Quorum is lost"), "{by_reason}");
        assert_eq!(find_section("etcdquorumlost").expect("a section"), by_reason);
    }

    #[test]
    fn relative_links_are_rewritten() {
        let text = with_absolute_links("[a](a.md#b) [d](https://d) [e](../e.md) [f](../../f.md)");
        assert_eq!(text, "[a](docs/runbooks/a.md#b) [d](https://d) [e](docs/e.md) [f](f.md)");
    }

    #[test]
    fn an_anchor_links_to_the_page_of_its_section() {
        let section = with_absolute_links(find_section("MemberUnhealthy").expect("a section"));
        let link = "](docs/runbooks/quorum-loss.md#a-pvc-was-deleted-while-its-member-runs)";
        assert!(section.contains(link), "{section}");
    }

    #[test]
    fn every_rewritten_link_names_a_file_of_the_repository() {
        let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let text: String = runbook_sections().map(with_absolute_links).collect();
        assert!(!text.contains("<!--") && !text.contains("-->"), "a comment is printed");
        let links = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        let files: Vec<&str> = links.filter(|link| !link.starts_with("http")).collect();
        assert!(files.len() > 10, "{files:?}");
        for file in files {
            assert!(root.join(file).is_file(), "{file}");
        }
    }

    #[test]
    fn unknown_keyword_error_lists_the_known_ones() {
        let failure = find_section("Nonsense").expect_err("no section").to_string();
        assert!(failure.contains("NoSpace") && failure.contains("EtcdNotBackedUp"), "{failure}");
    }
}
