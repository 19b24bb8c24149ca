//! Checks that the source files of a crate do not import each other in a cycle.
//!
//! A file depends on the file that defines each item that it names, in a `use` tree or in a qualified path. Re-exports
//! are followed, and a re-export by itself is not a dependency.
//!
//! Items that a file's own ancestor modules define are exempt, because a `mod.rs` both holds the types that its
//! submodules share and calls those submodules. Test code is ignored.

mod tokens;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fs,
    path::Path,
};

use tokens::{is_identifier, non_test_tokens};

/// The segments of a path. A module's path starts below the crate root, so it is empty for `lib.rs` and `main.rs`.
type Segments = Vec<String>;

#[derive(Default)]
struct SourceFile {
    /// The path below `src`.
    name: String,
    submodules: Vec<String>,
    /// The path behind each name that a `use` declaration brings into scope.
    imports: BTreeMap<String, Segments>,
    /// The paths that the file depends on, as written.
    used_paths: Vec<Segments>,
}

impl SourceFile {
    fn parse(name: String, code: &str) -> Self {
        let mut file = Self { name, ..Self::default() };
        let tokens = non_test_tokens(code);
        let mut rest = &tokens[..];
        while !rest.is_empty() {
            rest = match rest {
                ["mod", name, ";", rest @ ..] => {
                    file.submodules.push((*name).to_owned());
                    rest
                }
                ["pub", "use", rest @ ..] => file.read_use_tree(Vec::new(), rest, true),
                ["use", rest @ ..] => file.read_use_tree(Vec::new(), rest, false),
                [first, ..] if is_identifier(first) => {
                    let (path, rest) = split_path(rest);
                    file.used_paths.push(path);
                    rest
                }
                _ => &rest[1..],
            };
        }
        file
    }

    /// Records the `use` tree at the start of `tokens`, and returns the tokens after it.
    fn read_use_tree<'a>(
        &mut self,
        prefix: Segments,
        tokens: &'a [&'a str],
        is_reexport: bool,
    ) -> &'a [&'a str] {
        let (segments, mut rest) = split_path(tokens);
        let mut path = [prefix, segments].concat();
        if let ["{", ..] = rest {
            while let ["{" | ",", items @ ..] = rest {
                rest = match items {
                    ["}", ..] => items,
                    _ => self.read_use_tree(path.clone(), items, is_reexport),
                };
            }
            return &rest[1..];
        }
        path.retain(|segment| segment != "self");
        let (name, rest) = match rest {
            ["*", rest @ ..] => (None, rest),
            ["as", alias, rest @ ..] => (Some((*alias).to_owned()), rest),
            _ => (path.last().cloned(), rest),
        };
        self.imports.extend(name.map(|name| (name, path.clone())));
        if !is_reexport {
            self.used_paths.push(path);
        }
        rest
    }
}

/// Splits off the path at the start of `tokens`, including any trailing `::`.
fn split_path<'a>(mut tokens: &'a [&'a str]) -> (Segments, &'a [&'a str]) {
    let mut path = Vec::new();
    while let [segment, rest @ ..] = tokens
        && is_identifier(segment)
    {
        path.push((*segment).to_owned());
        let ["::", rest @ ..] = rest else { return (path, rest) };
        tokens = rest;
    }
    (path, tokens)
}

/// The source files of one crate, by module path.
struct CrateSources(BTreeMap<Segments, SourceFile>);

/// The files that each file depends on.
type ImportGraph<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

impl CrateSources {
    /// Loads the modules that `root` (`lib` or `main`) declares, recursively. `read_file` takes a path below `src`.
    fn load(root: &str, read_file: impl Fn(&str) -> Option<String>) -> Self {
        let (mut files, mut pending) = (BTreeMap::new(), vec![Segments::new()]);
        while let Some(module) = pending.pop() {
            let stem = if module.is_empty() { root.to_owned() } else { module.join("/") };
            let names =
                [format!("{stem}.rs"), format!("{stem}/mod.rs"), format!("{root}/{stem}.rs")];
            let found = names.into_iter().find_map(|name| Some((read_file(&name)?, name)));
            let (code, name) = found.unwrap_or_else(|| panic!("the module {stem} has no file"));
            let file = SourceFile::parse(name, &code);
            let submodules = file.submodules.iter();
            pending.extend(submodules.map(|name| [&module[..], &[name.clone()][..]].concat()));
            files.insert(module, file);
        }
        Self(files)
    }

    /// Returns the module that defines the item that `path` names in `module`. For an item of another crate, returns
    /// the module that imports it.
    fn resolve(&self, module: &[String], path: &[String]) -> Segments {
        let Some((first, rest)) = path.split_first() else { return module.to_vec() };
        let submodule = [module, &path[..1]].concat();
        match (first.as_str(), self.0[module].imports.get(first)) {
            ("crate", _) => self.resolve(&[], rest),
            ("self", _) => self.resolve(module, rest),
            ("super", _) => self.resolve(&module[..module.len().saturating_sub(1)], rest),
            _ if self.0.contains_key(&submodule) => self.resolve(&submodule, rest),
            (_, Some(import)) if import[0] != *first => {
                self.resolve(module, &[&import[..], rest].concat())
            }
            _ => module.to_vec(),
        }
    }

    fn import_graph(&self) -> ImportGraph<'_> {
        let mut graph = ImportGraph::new();
        for (module, file) in &self.0 {
            // A lone identifier is never a submodule, but a variable can have the name of one.
            let is_variable = |path: &[String]| match path {
                [name] => file.submodules.contains(name),
                _ => false,
            };
            let paths = file.used_paths.iter().filter(|path| !is_variable(path));
            let targets = paths.map(|path| self.resolve(module, path));
            let targets = targets.filter(|target| !module.starts_with(target));
            graph.insert(&file.name, targets.map(|it| self.0[&it].name.as_str()).collect());
        }
        graph
    }
}

/// Returns the files of the shortest cycle through `start`, beginning with `start`.
fn shortest_cycle<'a>(graph: &ImportGraph<'a>, start: &'a str) -> Option<Vec<&'a str>> {
    let (mut visited, mut routes) = (BTreeSet::new(), VecDeque::from([vec![start]]));
    while let Some(route) = routes.pop_front() {
        for &next in &graph[route.last()?] {
            if next == start {
                return Some(route);
            }
            if visited.insert(next) {
                routes.push_back([&route[..], &[next]].concat());
            }
        }
    }
    None
}

/// Returns cycles, such as `a.rs -> b.rs -> a.rs`, that together contain every file that is in any cycle.
fn describe_cycles(graph: &ImportGraph<'_>) -> Vec<String> {
    let (mut reported, mut cycles) = (BTreeSet::new(), Vec::new());
    for &file in graph.keys() {
        if !reported.contains(file)
            && let Some(cycle) = shortest_cycle(graph, file)
        {
            cycles.push(format!("{} -> {file}", cycle.join(" -> ")));
            reported.extend(cycle);
        }
    }
    cycles
}

/// Returns the folder of each package of the workspace.
fn workspace_members(workspace: &Path) -> Vec<String> {
    let manifest = fs::read_to_string(workspace.join("Cargo.toml")).expect("the root manifest");
    let members = manifest.lines().find(|line| line.starts_with("members =")).expect("members");
    members.split('"').skip(1).step_by(2).map(str::to_owned).collect()
}

#[test]
fn no_crate_has_an_import_cycle() {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (mut imports, mut cycles) = (0, Vec::new());
    for package in workspace_members(&workspace) {
        let folder = workspace.join(&package).join("src");
        let read = |name: &str| fs::read_to_string(folder.join(name)).ok();
        let roots = ["lib", "main"].into_iter().filter(|it| read(&format!("{it}.rs")).is_some());
        let crates: Vec<_> = roots.map(|root| CrateSources::load(root, read)).collect();
        assert!(!crates.is_empty(), "{package} has no crate root");
        for sources in crates {
            let graph = sources.import_graph();
            imports += graph.values().map(BTreeSet::len).sum::<usize>();
            cycles.extend(describe_cycles(&graph).iter().map(|it| format!("{package}/src: {it}")));
        }
    }
    assert!(imports > 3000, "found only {imports} imports");
    assert!(
        cycles.is_empty(),
        "files import each other. Move the shared items to a file that both can import:\n{}",
        cycles.join("\n")
    );
}

/// Returns the cycles of a crate in which `m/mod.rs` and `m/a.rs` depend on `m/b.rs`, which contains `code`.
fn cycles_with(code: &str) -> Vec<String> {
    let files = BTreeMap::from([
        ("lib.rs", "mod m;"),
        ("m/mod.rs", "mod a; mod b; pub(crate) use a::A as Alias; struct Shared(b::B);"),
        ("m/a.rs", "use super::b::B;"),
        ("m/b.rs", code),
    ]);
    let sources = CrateSources::load("lib", |name| files.get(name).map(|code| (*code).to_owned()));
    describe_cycles(&sources.import_graph())
}

#[test]
fn a_cycle_is_found_through_any_form_of_import() {
    for code in [
        "use super::a::A;",
        "use super::a::*;",
        "use super::Alias;",
        "use crate::{m::{Shared, a::{self as other},}};",
        "fn f<'a>(_: &'a str) { g('\"', '\\'', \"//\", crate::m::Alias::new()) }",
        "pub use super::a::A; struct B(A);",
        "#[cfg(test)] impl B { fn f() {} } use super::a::A;",
    ] {
        assert_eq!(cycles_with(code), ["m/a.rs -> m/b.rs -> m/a.rs"], "{code}");
    }
}

#[test]
fn ancestors_reexports_tests_comments_and_strings_cause_no_cycle() {
    for code in [
        "use super::Shared;",
        "pub(in crate::m::a) use super::a::A;",
        "#[cfg(test)] mod tests { use crate::m::a::A; }",
        "/// [`super::a::A`]\n/* super::a::A */",
        r##"const TEXTS: [&str; 2] = ["\" super::a::A", r#"" super::a::A"#];"##,
    ] {
        assert_eq!(cycles_with(code), [""; 0], "{code}");
    }
}
