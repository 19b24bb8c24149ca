//! Runs the examples of the manual (README.md and every page under docs/) and the manifests in examples/.
//!
//! `cargo test --workspace --no-run` builds the programs that they use, and `cargo test --workspace --test manual`
//! then runs them all. `MANUAL_PAGE=operator/tls,examples/` selects the files whose
//! path contains one of these texts. Pages are read at run time, so editing one needs no build.
//!
//! # Blocks and directives
//!
//! A directive is an HTML comment on the line directly above a fenced block; several can be stacked. An unknown or
//! misplaced directive is an error.
//!
//! **`yaml`** is a whole manifest if it has `apiVersion:`. If it starts with `spec:`, it is a merge patch on the
//! EtcdCluster `demo` of examples/cluster.yaml. Each block is applied alone to a fresh simulated cluster, in virtual
//! time. By default, every EtcdCluster must have a valid spec and become Ready, every EtcdBackup must complete, and
//! every EtcdUser must become Ready. A cluster with a backup store must complete a backup, and a restored cluster must
//! have exactly the writes up to its target. The test provides the S3 buckets, their credentials and the StorageClasses
//! that a block names.
//! - `<!-- given: cluster -->` first creates `demo` from examples/cluster.yaml.
//! - `<!-- given: backups -->` creates it from examples/backup-volume.yaml, with a completed backup named `first`.
//! - `<!-- given: continuous backup -->` adds continuous backup and more writes. Any RFC 3339 time in the block is
//!   replaced with one that can be restored.
//! - `<!-- expect: valid -->` only requires that the operator accepts the spec. Use it if the manifest needs something
//!   that is not simulated.
//! - `<!-- expect: CONDITION=STATUS -->` or `<!-- expect: CONDITION=STATUS REASON -->` replaces the default.
//!
//! **`scenario`** is a whole scenario file, which must pass.
//!
//! **`console`**: the `$ ` commands of a page run in order, in one bash session with `set -eo pipefail`, in a temporary
//! folder with copies of examples/ and kind-config/. A page that uses kubectl gets a fresh playground. `scenarios`,
//! `simulator`, `operator`, `kubectl`, `kubectl etcd` and `etcdctl` are on the PATH, and `cargo run --bin X -- ARGS`
//! runs the built X. A trailing `\` or a here-document continues a command. The lines after a command are its expected
//! output: each must occur in stdout or stderr, where `...` matches anything and runs of spaces are equal.
//! - `<!-- setup: COMMAND -->` runs a hidden command before the block.
//! - `<!-- expect: failure -->` requires a non-zero exit status from the block's last command.
//!
//! Wait with `kubectl wait` and a generous `--timeout`, never with `sleep`. After an edit, `Ready` may still be True
//! from before, so wait for the change itself. A page should take at most about 90 seconds.
//!
//! **`text`** and other languages are not run.
//!
//! - `<!-- file: NAME -->` saves any block under that name for the page's later commands.
//! - `<!-- not tested: REASON -->` exempts a `yaml`, `scenario` or `console` block.
//!
//! # Programs
//!
//! kubectl comes from the PATH, and etcdctl from `ETCDCTL_BIN_3_6`, `ETCDCTL_BIN` or the PATH. The commands of a page
//! that needs a missing one are skipped, unless `GITHUB_ACTIONS` is set.

mod commands;
mod directive;
mod examples;
mod given;
mod jobs;
mod manifest;
mod page;
mod playground;
mod programs;
mod scenario;
mod self_tests;
mod session;
#[path = "../../../operator/tests/skipped/mod.rs"]
mod skipped;
mod world;

use page::{Block, Language, Page};

/// The error is the message for the author of the page.
type Outcome<T = ()> = Result<T, String>;

/// Simulations use a core each.
const SIMULATION_JOBS: usize = 2;
/// Sessions run in real time and mostly wait.
const SESSION_JOBS: usize = 8;

/// Returns the selected pages. Those that do not parse fail `every_page_parses`.
fn selected_pages() -> Vec<Page> {
    let paths = page::manual_paths().into_iter().filter(|path| page::is_selected(path));
    paths.filter_map(|path| Page::read(&path).ok()).collect()
}

fn selected_blocks(language: Language) -> Vec<Block> {
    let blocks = selected_pages().into_iter().flat_map(|page| page.blocks);
    blocks.filter(|block| block.is_tested_as(language)).collect()
}

#[test]
fn every_page_parses() {
    let paths = page::manual_paths();
    let is_known = paths.iter().chain(&examples::paths()).any(|path| page::is_selected(path));
    assert!(is_known, "MANUAL_PAGE matches no file");
    let (mut blocks, mut errors) = (Vec::new(), Vec::new());
    for path in paths {
        match Page::read(&path) {
            Ok(page) => blocks.extend(page.blocks),
            Err(error) => errors.push(error),
        }
    }
    assert!(errors.is_empty(), "\n{}", errors.join("\n"));
    // Without a minimum, an extractor that finds nothing would pass.
    for (language, least) in
        [(Language::Yaml, 10), (Language::Scenario, 1), (Language::Console, 35)]
    {
        let all = blocks.iter().filter(|block| block.language == language).count();
        let tested = blocks.iter().filter(|block| block.is_tested_as(language)).count();
        println!("{language:?}: {tested} tested, {} exempt", all - tested);
        assert!(tested >= least, "only {tested} {language:?} blocks are tested");
    }
}

#[test]
fn console_blocks_run_as_documented() {
    let mut pages = selected_pages();
    pages.retain(|page| page.blocks.iter().any(|block| block.is_tested_as(Language::Console)));
    jobs::check_all(&pages, SESSION_JOBS, session::check);
}

#[test]
fn manifests_in_the_manual_work() {
    jobs::check_all(&selected_blocks(Language::Yaml), SIMULATION_JOBS, manifest::check);
}

#[test]
fn manifests_in_examples_work() {
    let mut blocks = examples::blocks();
    assert!(blocks.len() >= 10, "only {} examples were found", blocks.len());
    blocks.retain(|block| page::is_selected(&block.path));
    jobs::check_all(&blocks, SIMULATION_JOBS, manifest::check);
}

#[test]
fn scenario_blocks_pass() {
    jobs::check_all(&selected_blocks(Language::Scenario), SIMULATION_JOBS, scenario::check);
}
