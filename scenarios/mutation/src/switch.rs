//! The run-time switch between mutants. `mutation instrument` copies this file into the crate under test.

use std::{
    env,
    fs::OpenOptions,
    io::Write,
    sync::{LazyLock, Mutex},
};

static ACTIVE_MUTANT: LazyLock<Option<usize>> =
    LazyLock::new(|| env::var("MUTANT").ok()?.parse().ok());
static SHOULD_LOG_REACHED_MUTANTS: LazyLock<bool> = LazyLock::new(|| env::var_os("MUTANT_LOG").is_some());
static LOGGED_MUTANTS: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Returns the value of an instrumented condition: `forced` if mutant `id` is active, and `original` otherwise.
pub(crate) fn guard(id: usize, forced: bool, original: bool) -> bool {
    if forced != original && *SHOULD_LOG_REACHED_MUTANTS {
        log_reached_mutant(id);
    }
    if *ACTIVE_MUTANT == Some(id) { forced } else { original }
}

/// Appends the mutant `id` to the `MUTANT_LOG` file, at most once per process. A mutant forces a condition to true or
/// false. The file lists the mutants whose forced value differed from the condition's real value at least once.
fn log_reached_mutant(id: usize) {
    let mut logged = LOGGED_MUTANTS.lock().expect("no thread panics while it logs");
    if !logged.contains(&id) {
        logged.push(id);
        let path = env::var_os("MUTANT_LOG").expect("the caller has checked the variable");
        let file = OpenOptions::new().append(true).open(path);
        let line = format!("{id}\n");
        file.and_then(|mut file| file.write_all(line.as_bytes())).expect("MUTANT_LOG is writable");
    }
}
