//! Checks that every test file is compiled. The packages set `autotests = false`, so Cargo would silently ignore a
//! file that no test binary names.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

/// Returns the files in `tests` that Cargo's own discovery would build, and that none of `roots` includes.
fn unused_test_files(tests: &Path, roots: &[PathBuf]) -> Vec<PathBuf> {
    let declarations: String =
        roots.iter().map(|root| fs::read_to_string(root).expect("a test root")).collect();
    let is_module = |file: &Path| {
        let path = file.strip_prefix(tests).expect("a file in the folder").to_string_lossy();
        let module = path.trim_end_matches(".rs");
        declarations.contains(&format!("{path}\"]"))
            || roots.iter().filter(|root| root.parent() == Some(tests)).any(|root| {
                fs::read_to_string(root).expect("a test root").contains(&format!("mod {module};"))
            })
    };
    let entries = fs::read_dir(tests).into_iter().flatten().map(|it| it.expect("an entry").path());
    let files = entries.map(|path| if path.is_dir() { path.join("main.rs") } else { path });
    files
        .filter(|file| file.is_file() && file.extension().is_some_and(|it| it == "rs"))
        .filter(|file| !roots.contains(file) && !is_module(file))
        .collect()
}

#[test]
fn every_test_file_belongs_to_a_test_binary() {
    let arguments = ["metadata", "--no-deps", "--offline", "--format-version", "1"];
    let output = Command::new(env!("CARGO")).args(arguments).output().expect("cargo runs");
    let metadata: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let packages = metadata["packages"].as_array().expect("packages");
    assert!(packages.len() > 10);
    for package in packages {
        let path = |value: &Value| PathBuf::from(value.as_str().expect("a path"));
        let targets = package["targets"].as_array().expect("targets").iter();
        let roots: Vec<PathBuf> =
            targets.filter(|it| it["kind"][0] == "test").map(|it| path(&it["src_path"])).collect();
        for target in package["targets"].as_array().expect("targets") {
            let source = fs::read_to_string(path(&target["src_path"])).expect("a source file");
            let is_tested = target["test"] == true || !source.contains("#[cfg(test)]");
            assert!(is_tested, "remove `test = false` for {}", target["src_path"]);
        }
        let tests = path(&package["manifest_path"]).with_file_name("tests");
        let unused = unused_test_files(&tests, &roots);
        assert!(unused.is_empty(), "add a `mod` line for {unused:?} to one of {roots:?}");
    }
}

#[test]
fn a_file_without_a_mod_line_is_found() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = |name: &str| folder.path().join(name);
    for (name, text) in [("root.rs", "mod used;\n"), ("used.rs", ""), ("unused.rs", "")] {
        fs::write(file(name), text).expect("a file");
    }
    assert_eq!(unused_test_files(folder.path(), &[file("root.rs")]), [file("unused.rs")]);
}
