//! Keeps the guide equal to what CI builds and runs.

const GUIDE: &str = include_str!("../../../../docs/harness/test-a-controller.md");

fn blocks(language: &str) -> Vec<&'static str> {
    let fenced = GUIDE.split("```").skip(1).step_by(2);
    fenced.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

#[test]
fn the_example_is_the_test_that_ci_runs() {
    assert!(blocks("rust") == [include_str!("../guide.rs")], "copy tests/guide.rs into the guide");
}

#[test]
fn the_dependencies_have_the_versions_of_the_workspace() {
    let workspace = include_str!("../../../../Cargo.toml");
    let version = |manifest: &'static str, name: &str| {
        let line = manifest.lines().find(|line| line.starts_with(&format!("{name} = ")));
        line.unwrap().split('"').nth(1).unwrap()
    };
    for name in ["kube", "k8s-openapi", "schemars"] {
        assert_eq!(version(blocks("toml")[0], name), version(workspace, name), "{name}");
    }
}
