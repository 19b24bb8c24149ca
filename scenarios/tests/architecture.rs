//! Checks that each module depends only on modules in lower layers of the diagrams in `ARCHITECTURE.md`, and that
//! no files import each other in a cycle.

#[path = "import_cycles/mod.rs"]
mod import_cycles;

use std::{
    fs,
    path::{Path, PathBuf},
};

/// Returns the top-level modules that `file` references through `crate::`, ignoring test code.
fn imported_modules(file: &Path) -> Vec<String> {
    let code = fs::read_to_string(file).expect("a source file");
    let code = code.split("#[cfg(test)]").next().unwrap_or_default();
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let code: String = lines.collect::<Vec<_>>().join(" ");
    let mut used = Vec::new();
    for rest in code.split("crate::").skip(1) {
        match rest.strip_prefix('{') {
            None => used.push(first_word(rest)),
            Some(list) => used.extend(use_list_roots(list)),
        }
    }
    used.retain(|name| !name.is_empty());
    used
}

/// Returns the first path segment of each item in a `use` list, up to the closing brace.
fn use_list_roots(list: &str) -> Vec<String> {
    let (mut depth, mut item, mut found) = (0, String::new(), Vec::new());
    for letter in list.chars() {
        match letter {
            '}' if depth == 0 => break,
            '{' => depth += 1,
            '}' => depth -= 1,
            ',' if depth == 0 => found.push(first_word(&std::mem::take(&mut item))),
            _ if depth == 0 => item.push(letter),
            _ => {}
        }
    }
    found.push(first_word(&item));
    found
}

fn first_word(text: &str) -> String {
    let letters = text.trim_start().chars();
    letters.take_while(|it| it.is_alphanumeric() || *it == '_').collect()
}

fn source_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths.flat_map(|path| if path.is_dir() { source_files(&path) } else { vec![path] }).collect()
}

/// Asserts that the imports of `package` follow its layer diagram in `ARCHITECTURE.md`.
fn assert_layering(package: &str) {
    let root = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = fs::read_to_string(root.join("ARCHITECTURE.md")).expect("the architecture");
    let drawing = page.split(&format!("```modules of {package}\n")).nth(1).expect("the drawing");
    let drawing = drawing.split("```").next().unwrap_or_default();
    let rows: Vec<Vec<&str>> =
        drawing.lines().map(|row| row.split_whitespace().collect()).collect();
    let row = |module: &str| rows.iter().position(|row| row.contains(&module));
    let folder = root.join(package).join("src");
    let mut uses = 0;
    let code = source_files(&folder);
    for file in code.iter().filter(|it| !it.ends_with("tests.rs")) {
        let path = file.strip_prefix(&folder).expect("below the folder");
        let path = path.to_string_lossy().into_owned();
        let module = path.split('/').next().unwrap_or_default();
        let module = module.trim_end_matches(".rs");
        if ["lib", "main"].contains(&module) {
            continue;
        }
        let own = row(module)
            .unwrap_or_else(|| panic!("{module} is missing from the diagram in ARCHITECTURE.md"));
        for used in imported_modules(file).iter().filter(|used| *used != module) {
            let below = row(used).is_some_and(|used| used > own);
            assert!(below, "{path} uses {used}, which is not below {module}");
            uses += 1;
        }
    }
    assert!(uses > 50, "{uses}");
}

#[test]
fn operator_modules_follow_the_layer_diagram() {
    assert_layering("operator");
}

/// The operator talks to its agents only through the pods that it creates.
#[test]
fn the_operator_uses_only_the_protocol_of_its_agents() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../operator/src");
    let exempt = ["agent", "main.rs"].map(|name| folder.join(name));
    let mut uses = 0;
    for file in source_files(&folder) {
        if exempt.iter().any(|it| file.starts_with(it)) || file.ends_with("tests.rs") {
            continue;
        }
        let code = fs::read_to_string(&file).expect("a source file");
        for rest in code.split("#[cfg(test)]").next().unwrap_or_default().split("agent::").skip(1) {
            assert_eq!(first_word(rest), "protocol", "{}", file.display());
            uses += 1;
        }
    }
    assert!(uses > 5, "{uses}");
}

#[test]
fn scenarios_modules_follow_the_layer_diagram() {
    assert_layering("scenarios");
}
