//! Draws a random sample of mutants and writes them into the source, so that any one can be activated at run time.

use std::{
    collections::BTreeSet,
    fs,
    ops::Range,
    path::{Path, PathBuf},
};

use rand::{SeedableRng, rngs::SmallRng, seq::SliceRandom};
use serde::{Deserialize, Serialize};

use crate::{error::Error, guards};

const MUTANT_SWITCH_SOURCE: &str = include_str!("switch.rs");

/// A mutation that forces one guard (a Boolean condition) to be always true or always false.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Mutant {
    pub file: PathBuf,
    pub line: usize,
    pub guard: String,
    pub forced: bool,
    bytes: Range<usize>,
}

/// Returns two mutants, always true and always false, for every Boolean condition in the files under `paths`.
pub(crate) fn find_all_condition_mutants(paths: &[PathBuf]) -> Result<Vec<Mutant>, Error> {
    let (mut mutants, mut seen) = (Vec::new(), BTreeSet::new());
    for file in source_files(paths)? {
        if seen.insert(fs::canonicalize(&file).map_err(Error::wrap_io_error_for(&file))?) {
            mutants.extend(mutants_in_file(&file)?);
        }
    }
    Ok(mutants)
}

fn source_files(paths: &[PathBuf]) -> Result<Vec<PathBuf>, Error> {
    let mut files = Vec::new();
    for path in paths {
        if path.is_dir() {
            let entries = fs::read_dir(path).and_then(|it| it.map(|it| Ok(it?.path())).collect());
            let mut entries: Vec<PathBuf> = entries.map_err(Error::wrap_io_error_for(path))?;
            entries.retain(|it| it.is_dir() || is_non_test_rust_file(it));
            entries.sort();
            files.extend(source_files(&entries)?);
        } else {
            files.push(path.clone());
        }
    }
    Ok(files)
}

fn is_non_test_rust_file(file: &Path) -> bool {
    file.extension().is_some_and(|it| it == "rs") && !file.ends_with("tests.rs")
}

fn mutants_in_file(file: &Path) -> Result<Vec<Mutant>, Error> {
    let source = fs::read_to_string(file).map_err(Error::wrap_io_error_for(file))?;
    let guards = guards::find_boolean_conditions(&source)
        .map_err(|why| Error::Syntax(file.to_owned(), why))?;
    let both = guards.iter().flat_map(|guard| [(guard, false), (guard, true)]);
    let mutants = both.map(|(guard, forced)| Mutant {
        file: file.to_owned(),
        line: guard.line,
        guard: source[guard.bytes.clone()].split_whitespace().collect::<Vec<_>>().join(" "),
        forced,
        bytes: guard.bytes.clone(),
    });
    Ok(mutants.collect())
}

/// Draws a uniform random sample of `count` mutants and returns it in source order.
pub(crate) fn sample_mutants(population: &[Mutant], count: usize, seed: u64) -> Vec<Mutant> {
    let mut chosen: Vec<usize> = (0..population.len()).collect();
    chosen.shuffle(&mut SmallRng::seed_from_u64(seed));
    chosen.truncate(count);
    chosen.sort_unstable();
    chosen.into_iter().map(|index| population[index].clone()).collect()
}

/// Instruments the source files in place. A mutant's ID is its index in `mutants`.
pub(crate) fn instrument_files(mutants: &[Mutant], crate_root: &Path) -> Result<(), Error> {
    // A wrong path must not leave the source half instrumented.
    fs::read(crate_root).map_err(Error::wrap_io_error_for(crate_root))?;
    let numbered: Vec<_> = mutants.iter().enumerate().collect();
    for of_one_file in numbered.chunk_by(|(_, a), (_, b)| a.file == b.file) {
        edit_file(&of_one_file[0].1.file, |source| instrument_conditions(source, of_one_file))?;
    }
    edit_file(crate_root, |source| {
        format!("{source}\nmod mutation_switch {{\n{MUTANT_SWITCH_SOURCE}}}\n")
    })
}

fn edit_file(file: &Path, change: impl FnOnce(String) -> String) -> Result<(), Error> {
    let source = fs::read_to_string(file).map_err(Error::wrap_io_error_for(file))?;
    fs::write(file, change(source)).map_err(Error::wrap_io_error_for(file))
}

/// Wraps each mutant's condition in a call to `mutation_switch::guard`, which can override the value at run time. Line
/// numbers do not change.
fn instrument_conditions(mut source: String, mutants: &[(usize, &Mutant)]) -> String {
    let mut insertions = Vec::new();
    for (id, Mutant { bytes, forced, .. }) in mutants {
        let call = format!("crate::mutation_switch::guard({id}, {forced}, ");
        insertions.push((bytes.start, bytes.len(), call));
        insertions.push((bytes.end, 0, ")".to_owned()));
    }
    // Inserting from the end keeps the other offsets valid. At one offset, the call of the longer guard ends up first.
    insertions.sort_by_key(|(offset, length, _)| (std::cmp::Reverse(*offset), *length));
    for (offset, _, text) in insertions {
        source.insert_str(offset, &text);
    }
    source
}
