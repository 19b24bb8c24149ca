//! Checks that the simulator's packages do not depend on the operator.

use std::{collections::BTreeSet, fs, path::Path};

/// The packages that may depend only on each other within this repository.
const STANDALONE_PACKAGES: [&str; 6] = [
    "operator/database",
    "simulator/check",
    "simulator/etcd",
    "simulator/kubernetes",
    "simulator/net",
    "simulator/process",
];

#[test]
fn no_part_of_the_simulator_depends_on_the_operator() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let read = |path: &str| fs::read_to_string(root.join(path)).expect("a manifest");
    let workspace = read("Cargo.toml");
    let parts = STANDALONE_PACKAGES.map(|part| format!("\"{part}\""));
    let beyond = workspace.lines().filter(|line| line.contains("path = "));
    let beyond = beyond.filter(|line| !parts.iter().any(|part| line.contains(part)));
    let beyond: BTreeSet<&str> = beyond.filter_map(|line| line.split(' ').next()).collect();
    assert!(beyond.contains("operator"), "{beyond:?}");
    for part in STANDALONE_PACKAGES {
        let manifest = read(&format!("{part}/Cargo.toml"));
        let names = manifest.lines().filter_map(|line| line.split(['.', ' ']).next());
        let used: Vec<&str> = names.filter(|name| beyond.contains(name)).collect();
        assert!(used.is_empty(), "{part} uses {used:?}");
    }
}
