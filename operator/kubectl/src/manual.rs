//! Looks up sections of the troubleshooting guide by condition reason or alert name.

use crate::Failed;

/// The troubleshooting guide of this release, embedded so that it works offline.
const PAGE: &str = include_str!("../../../docs/troubleshooting.md");

const PAGES: &str = concat!(env!("CARGO_PKG_REPOSITORY"), "/blob/main/docs/");

/// Returns the troubleshooting section for a condition reason or alert name, ignoring case.
///
/// # Errors
/// Fails if no section matches. The error lists the known names.
pub fn section(word: &str) -> Result<&'static str, Failed> {
    let found = sections().find(|text| words(text).any(|it| it.eq_ignore_ascii_case(word)));
    found.ok_or_else(|| {
        let mut all: Vec<&str> = sections().flat_map(words).collect();
        all.sort_unstable();
        let all = all.join(", ");
        Failed::Refused(format!("there is no manual entry for {word}; available entries: {all}"))
    })
}

/// Rewrites a section's relative links as absolute URLs, so that they work from a terminal.
#[must_use]
pub fn addressed(section: &str) -> String {
    let (mut text, mut parts) = (String::new(), section.split("]("));
    text.extend(parts.next());
    for part in parts {
        text.push_str("](");
        if !part.starts_with("http") {
            text.push_str(PAGES);
            text.push_str(if part.starts_with('#') { "troubleshooting.md" } else { "" });
        }
        text.push_str(part);
    }
    text
}

/// Whether the troubleshooting guide has a section for this reason or alert.
#[must_use]
pub fn tells_of(word: &str) -> bool {
    sections().any(|text| words(text).any(|it| it == word))
}

fn sections() -> impl Iterator<Item = &'static str> {
    PAGE.split("\n## ").skip(1).map(str::trim_end)
}

/// Returns the reasons and alert names in a section's "Told as" paragraph.
fn words(section: &'static str) -> impl Iterator<Item = &'static str> {
    let told = section.split_once("\n\nTold as ").map_or("", |(_, rest)| rest);
    let told = told.split("\n\n").next().unwrap_or_default();
    told.split('`').skip(1).step_by(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_and_an_alert_have_their_section() {
        let by_reason = section("QuorumLost").expect("a section");
        assert!(by_reason.starts_with("No leader, quorum lost"), "{by_reason}");
        assert_eq!(section("etcdquorumlost").expect("a section"), by_reason);
    }

    #[test]
    fn pages_can_be_opened_from_a_terminal() {
        let addressed = addressed("see [a](a.md#b), [c](#c) and [d](https://d)");
        assert_eq!(
            addressed,
            format!("see [a]({PAGES}a.md#b), [c]({PAGES}troubleshooting.md#c) and [d](https://d)")
        );
    }

    #[test]
    fn an_unknown_word_is_answered_with_those_that_there_are() {
        let failure = section("Nonsense").expect_err("no section").to_string();
        assert!(failure.contains("NoSpace") && failure.contains("EtcdNotBackedUp"), "{failure}");
    }
}
