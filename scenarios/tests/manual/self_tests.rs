//! Shows that each check fires, and that it names the page and the line.

use crate::{
    Outcome,
    commands::has_match,
    manifest,
    page::{Block, Language, Page},
    scenario, session,
};

fn parse(markdown: &str) -> Page {
    Page::parse("page.md", markdown).expect("a valid page")
}

fn block(markdown: &str) -> Block {
    parse(markdown).blocks.remove(0)
}

#[track_caller]
fn assert_fails<T: std::fmt::Debug>(outcome: Outcome<T>, line: usize, why: &str) {
    let error = outcome.expect_err(why);
    assert!(error.starts_with(&format!("page.md:{line}: ")) && error.contains(why), "{error}");
}

#[test]
fn blocks_and_directives_are_found_inside_lists() {
    let found = block(
        "<!-- table -->\n1. Edit:\n\n   <!-- given: cluster -->\n   ```yaml\n   spec:\n     size: 5\n   ```",
    );
    assert_eq!((found.line, found.language), (5, Language::Yaml));
    assert_eq!(found.text, "spec:\n  size: 5\n");
    assert!(found.directives.given.is_some());
}

#[test]
fn malformed_pages_are_rejected() {
    for (markdown, line, why) in [
        ("<!-- gvien: cluster -->\n```yaml\n```", 1, "unknown directive"),
        ("<!-- given: nothing -->\n```yaml\n```", 1, "unknown directive"),
        ("<!-- expect: Ready=Yes -->\n```yaml\n```", 1, "unknown directive"),
        ("<!-- not tested -->\n```yaml\n```", 1, "needs a reason"),
        ("<!-- not tested: -->\n```yaml\n```", 1, "needs a reason"),
        ("<!-- given: cluster -->\n\n```yaml\n```", 1, "misplaced"),
        ("text\n<!-- given: cluster -->", 2, "misplaced"),
        ("text <!-- given: cluster -->\n```yaml\n```", 1, "misplaced"),
        ("<!-- given: cluster -->\n```console\n```", 1, "misplaced"),
        ("<!-- expect: failure -->\n```yaml\n```", 1, "misplaced"),
        ("<!-- not tested: why -->\n```text\n```", 1, "misplaced"),
        ("<!-- not tested: why -->\n<!-- setup: true -->\n```console\n```", 2, "misplaced"),
        ("<!-- given: cluster -->\n<!-- given: backups -->\n```yaml\n```", 2, "misplaced"),
        ("```sh\n```", 1, "label the block"),
        ("> ```yaml\n> ```", 1, "a line of its own"),
        ("\n```yaml\nspec:", 2, "not closed"),
    ] {
        assert_fails(Page::parse("page.md", markdown), line, why);
    }
}

#[test]
fn broken_manifests_are_caught() {
    for (markdown, line, why) in [
        ("```yaml\nsize: 3\n```", 1, "no `apiVersion:`"),
        ("```yaml\nspec: {sise: 3}\n```", 1, "sise"),
        ("<!-- expect: valid -->\n```yaml\nspec: {version: banana}\n```", 2, "rejects the spec"),
        (
            "```yaml\nspec: {size: 1, podTemplate: {nodeSelector: {disk: missing}}}\n```",
            1,
            "not Ready=True",
        ),
        (
            "<!-- expect: Available=False Other -->\n```yaml\nspec: {size: 0}\n```",
            2,
            "not Available=False Other",
        ),
    ] {
        assert_fails(manifest::check(&block(markdown)), line, why);
    }
}

#[test]
fn a_restore_to_the_wrong_point_is_caught() {
    // Revision 2 is the first write, so the write between the backup and the target time is missing.
    let markdown = "<!-- given: continuous backup -->\n```yaml\n\
        {apiVersion: etcd.etcd.io/v1alpha1, kind: EtcdCluster, metadata: {name: copy}, spec: {size: 1, bootstrap: \
        {restore: {cluster: default/demo, store: {volume: {claimName: etcd-backups}}, to: 2}}}}\n```";
    assert_fails(manifest::check(&block(markdown)), 2, "the restored cluster has the writes");
}

#[test]
fn a_failing_scenario_is_caught() {
    let markdown = "```scenario\ncluster demo: size 3, version 3.6.17\n\n\
        step \"create\"\n  create the cluster\n  expect 3 members within 1s\n```";
    assert_fails(scenario::check(&block(markdown)), 1, "LIVENESS");
}

#[test]
fn commands_share_one_session() {
    let markdown = "<!-- file: saved -->\n```text\nit's saved\n```\n\
        <!-- setup: WORD=hello -->\n<!-- expect: failure -->\n```console\n\
        $ cat saved \\\n    - <<EOF\n$ $WORD\nEOF\nit's saved\n...hello\n\
        $ cargo run --bin scenarios -- --help\nUsage: ...\n\
        $ ls examples/cluster.yaml missing\nexamples/cluster.yaml\n```";
    assert_eq!(session::check(&parse(markdown)), Ok(()));
}

#[test]
fn wrong_output_and_wrong_exit_status_are_caught() {
    for (markdown, line, why) in [
        ("```console\n$ echo one\none\n$ echo two\none\n```", 5, "the output lacks `one`"),
        ("```console\n$ true\n$ false | cat\n$ true\n```", 3, "the command failed"),
        ("<!-- setup: false && true -->\n```console\n$ true\n```", 1, "the command failed"),
        ("<!-- expect: failure -->\n```console\n$ true\n```", 3, "must run and fail"),
        ("<!-- expect: failure -->\n```console\n$ no-such-program\n```", 3, "must run and fail"),
        ("```console\n$ cargo --version\n```", 2, "mark the block as not tested"),
        ("```console\nls\n```", 1, "must start with"),
    ] {
        assert_fails(session::check(&parse(markdown)), line, why);
    }
}

#[test]
fn output_patterns_ignore_spacing_but_not_order() {
    assert!(has_match("NAME\ndemo   Running  3  12s\n", "demo Running ... 12s"));
    assert!(!has_match("demo Running 12s", "Running ... demo"));
}
