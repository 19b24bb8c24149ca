//! Tests that documentation links resolve, that the index is complete, and that every alert and condition reason has a
//! runbook section.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;

fn repository_root() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn read_file(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Returns the Markdown pages directly in `folder`, which is absolute or relative to the repository root.
fn pages_in(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    let files = fs::read_dir(repository_root().join(folder)).expect("a folder");
    let files = files.map(|file| file.expect("a file").path());
    files.filter(|path| path.extension().is_some_and(|it| it == "md")).collect()
}

/// Returns the files and folders directly in `docs`.
fn docs_entries() -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(repository_root().join("docs")).expect("a folder");
    entries.map(|entry| entry.expect("an entry").path())
}

fn manual_pages() -> Vec<PathBuf> {
    docs_entries().filter(|path| path.is_dir()).flat_map(pages_in).collect()
}

fn markdown_pages() -> Vec<PathBuf> {
    let others =
        [".", "docs", "examples", "scenarios", "model", "benches", "kind-config"].map(pages_in);
    [manual_pages(), others.concat()].concat()
}

/// Strips fenced code blocks, where `#` starts a comment and not a heading.
fn strip_code_blocks(page: &str) -> String {
    page.split("```").step_by(2).collect::<Vec<_>>().join("\n")
}

/// Returns the anchor that GitHub generates for a heading.
fn heading_anchor(heading: &str) -> String {
    let kept = heading.to_lowercase().replace(' ', "-");
    kept.chars().filter(|it| it.is_alphanumeric() || "-_".contains(*it)).collect()
}

fn page_anchors(page: &str) -> BTreeSet<String> {
    let text = strip_code_blocks(page);
    let headings = text.lines().filter(|line| line.starts_with('#'));
    headings.map(|line| heading_anchor(line.trim_start_matches('#').trim())).collect()
}

#[test]
fn relative_links_resolve() {
    let mut lost = Vec::new();
    for page in markdown_pages() {
        let text = strip_code_blocks(&read_file(&page));
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = match file {
                "" => page.clone(),
                file => page.parent().expect("a folder").join(file),
            };
            let is_there = target.exists()
                && (anchor.is_empty() || page_anchors(&read_file(&target)).contains(anchor));
            if !is_there {
                lost.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert_eq!(lost, [""; 0]);
}

fn backticked_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split('`').skip(1).step_by(2);
    words.filter(|word| word.chars().all(char::is_alphanumeric))
}

#[test]
fn the_index_links_to_every_page() {
    assert!(read_file(&repository_root().join("README.md")).contains("](docs/README.md)"));
    let docs = repository_root().join("docs");
    let index = read_file(&docs.join("README.md"));
    for page in manual_pages() {
        let path = page.strip_prefix(&docs).expect("a page of the manual");
        assert!(index.contains(&format!("]({})", path.display())), "{}", path.display());
    }
}

#[test]
fn the_index_is_the_only_loose_file() {
    let files: Vec<PathBuf> = docs_entries().filter(|path| path.is_file()).collect();
    assert!(files.len() == 1, "put new pages in a subfolder of docs: {files:?}");
}

#[test]
fn common_search_terms_are_in_headings() {
    let text: String = manual_pages().iter().map(|it| strip_code_blocks(&read_file(it))).collect();
    let headings: String = text.lines().filter(|line| line.starts_with('#')).collect();
    let terms = "point-in-time recovery, pitr, rpo, rto, rolling update, rollback, failover, \
        high availability, anti-affinity, mtls, air-gapped, split brain, network partition, \
        maintenance window, quick start, leader election, linearizability, rbac, pvc, migration, \
        poddisruptionbudget, retention, fencing, defragmentation, upgrade";
    let missing = terms.split(", ").filter(|term| !headings.to_lowercase().contains(term));
    assert_eq!(missing.collect::<Vec<_>>(), [""; 0]);
}

/// Maps each reason and alert in the runbooks to the link to its section.
fn runbook_links() -> BTreeMap<String, String> {
    let mut links = BTreeMap::new();
    for page in pages_in("docs/runbooks") {
        let file = page.file_name().expect("a name").to_string_lossy();
        for section in read_file(&page).split("\n## ").skip(1) {
            let (heading, text) = section.split_once('\n').expect("a text");
            let Some(names) = text.trim_start().strip_prefix("Reasons and alerts: ") else {
                continue;
            };
            let link = format!("docs/runbooks/{file}#{}", heading_anchor(heading));
            for name in backticked_words(names.split("\n\n").next().unwrap_or_default()) {
                let twice = links.insert(name.to_owned(), link.clone());
                assert_eq!(twice, None, "{name} is listed under two headings");
            }
        }
    }
    links
}

#[test]
fn every_alert_links_to_its_runbook_section() {
    let links = runbook_links();
    for file in ["alerts.yaml", "etcd-alerts.yaml"] {
        for document in
            read_file(&repository_root().join("kind-config").join(file)).split("\n---\n")
        {
            let object: Value = serde_saphyr::from_str(document).expect("YAML");
            let groups = object["spec"]["groups"].as_array().into_iter().flatten();
            for rule in groups.flat_map(|group| group["rules"].as_array().expect("rules")) {
                let name = rule["alert"].as_str().expect("a name");
                let link = links.get(name).unwrap_or_else(|| panic!("{name} has no runbook"));
                assert_eq!(rule["annotations"]["runbook_url"], *link, "{name}");
            }
        }
    }
}

#[test]
fn every_reason_of_a_condition_has_a_heading() {
    let page = read_file(&repository_root().join("docs/reference/conditions-and-events.md"));
    let (_, conditions) = page.split_once("\n## Conditions\n").expect("the section");
    let (conditions, _) = conditions.split_once("\n## Events\n").expect("its end");
    let (_, users) = page.split_once("| reason why an EtcdUser").expect("the table");
    let (users, _) = users.split_once("\n## ").expect("its end");
    // The first table lists conditions in its first column and reasons in its last.
    let of_conditions = conditions.lines().filter_map(|line| match line.split(" | ").count() {
        3 => line.rsplit(" | ").next(),
        2 => line.split(" | ").next(),
        _ => None,
    });
    let of_users = users.lines().filter_map(|line| line.split(" | ").next());
    let links = runbook_links();
    let reasons: BTreeSet<&str> =
        of_conditions.chain(of_users).flat_map(backticked_words).collect();
    assert!(reasons.len() > 40, "{reasons:?}");
    // Condition types, and reasons that do not indicate a problem.
    let fine = [
        "Degraded",
        "Ready",
        "UpToDate",
        "AllHealthy",
        "QuorumHealthy",
        "Starting",
        "Valid",
        "Fresh",
        "Continuous",
    ];
    let without = |reason: &&str| !fine.contains(reason) && !links.contains_key(*reason);
    let without: Vec<&str> = reasons.into_iter().filter(without).collect();
    assert_eq!(without, [""; 0]);
}
