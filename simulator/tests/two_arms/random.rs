//! Random scripts, played on both arms.
//!
//! Always holds: a script that the arms answer differently is shrunk to the shortest that still
//! does, and printed as a case. Without a real server there is nothing to compare, and the test
//! is skipped. `SCRIPTS=n` is how many scripts there are of each kind; `SEED=n` picks others; `WORKERS=n`
//! is how many are played at the same time, since most of them wait for the real thing.

use std::{
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    thread,
};

use proptest::{
    prelude::*,
    test_runner::{Config, RngAlgorithm, TestCaseError, TestError, TestRng, TestRunner},
};

use super::recording::transcript;

/// Plays a script and gives the answer to each line.
pub(crate) type Play<'a> = Box<dyn Fn(&[String]) -> Vec<String> + 'a>;

/// A version of the real thing, and the two that are compared.
pub(crate) struct Arms<'a> {
    pub(crate) version: String,
    /// The real one; `None` where there is none.
    pub(crate) real: Option<Play<'a>>,
    pub(crate) simulated: Play<'a>,
}

/// What was played by all workers.
#[derive(Default)]
struct Count {
    scripts: AtomicUsize,
    lines: AtomicUsize,
}

fn number(name: &str, default: u32) -> u32 {
    let given = std::env::var(name).ok();
    given.map_or(default, |text| text.parse().expect("a number"))
}

/// Plays random scripts until two arms differ. `begin` goes before each of them. Every worker has
/// scripts and arms of its own.
pub(crate) fn compare<'a>(
    kind: &str,
    scripts: impl Fn() -> BoxedStrategy<Vec<String>> + Sync,
    begin: &[&str],
    arms: impl Fn() -> Vec<Arms<'a>> + Sync,
) {
    // What workers share lives as long as these.
    let first = arms();
    if first.iter().all(|it| it.real.is_none()) {
        return crate::skipped::report_skipped(
            "there is no real server to compare with: set REAL=1, as CONTRIBUTING.md says",
        );
    }
    let all = number("SCRIPTS", 2);
    let workers = number("WORKERS", 1).clamp(1, all.max(1));
    let count = Count::default();
    let (scripts, arms, counted) = (&scripts, &arms, &count);
    let mismatches: Vec<String> = thread::scope(|scope| {
        let work = |worker| {
            let share = all / workers + u32::from(worker < all % workers);
            scope.spawn(move || play(runner(worker, share), &scripts(), begin, &arms(), counted))
        };
        let working: Vec<_> = (0..workers).map(work).collect();
        let ends = working.into_iter().map(|it| it.join().expect("a worker"));
        ends.flatten().collect()
    });
    let (scripts, lines) = (count.scripts.into_inner(), count.lines.into_inner());
    let found = mismatches.len();
    println!("{kind}: {scripts} scripts alike with {lines} lines, {found} mismatches");
    assert!(mismatches.is_empty(), "{kind}: {}", mismatches.join("\n"));
}

fn runner(worker: u32, cases: u32) -> TestRunner {
    let mut seed = [0; 32];
    seed[..4].copy_from_slice(&number("SEED", 1).to_le_bytes());
    seed[4..8].copy_from_slice(&worker.to_le_bytes());
    let config =
        Config { cases, max_shrink_iters: 300, failure_persistence: None, ..Config::default() };
    TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &seed))
}

/// The share of one worker; gives the first mismatch, made small.
fn play(
    mut runner: TestRunner,
    scripts: &BoxedStrategy<Vec<String>>,
    begin: &[&str],
    arms: &[Arms<'_>],
    count: &Count,
) -> Option<String> {
    let result = runner.run(scripts, |lines| {
        let begin = begin.iter().map(|line| (*line).to_owned());
        let script: Vec<String> = begin.chain(lines).collect();
        for arm in arms {
            let Some(real) = &arm.real else { continue };
            let (simulated, real) = ((arm.simulated)(&script), real(&script));
            same(&arm.version, &script, &real, &simulated)?;
            count.scripts.fetch_add(1, Relaxed);
            count.lines.fetch_add(script.len(), Relaxed);
        }
        Ok(())
    });
    match result {
        Ok(()) => None,
        Err(TestError::Fail(why, _)) => Some(why.to_string()),
        Err(abort) => Some(abort.to_string()),
    }
}

fn same(
    version: &str,
    script: &[String],
    real: &[String],
    simulated: &[String],
) -> Result<(), TestCaseError> {
    let different = (0..script.len()).find(|line| real[*line] != simulated[*line]);
    let Some(line) = different else { return Ok(()) };
    Err(TestCaseError::fail(format!(
        "on {version} at `{}`\n  real:      {}\n  simulated: {}\nscript with real answers:\n{}",
        script[line],
        real[line],
        simulated[line],
        transcript(&script[..=line], &real[..=line])
    )))
}
