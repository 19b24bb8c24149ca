//! `scenarios sweep`: runs a scenario once per fault injection point, either around each operator write or at a fixed
//! interval.
//!
//! Each failure is saved as a scenario file that fails by itself. The exception is excess object churn, which only a
//! sweep can detect because it compares with a fault-free run.

use std::time::Duration;

use chaos::{
    Span,
    fault::{Call, Trigger},
};

use simulator::determinism::wall_time;

use super::{CommandFailed, free_path, save_report};
use crate::{
    cli::Sweep,
    faults::{Fault, Place, ScheduledFault},
    fuzz::{attempt, lives},
    library::{self, Entry},
    report::Verdict,
    reproduce,
    scenario::{Action, Instruction, Scenario, matching, sentence, words},
    show::{progress::Progress, seconds},
};

pub(super) fn run(options: &Sweep) -> Result<Verdict, CommandFailed> {
    let found = library::find(&options.scenario);
    let entry = found.map_err(|error| CommandFailed::BadInput(error.to_string()))?;
    let calm = attempt(&entry.scenario, options.seed);
    if !calm.passed() {
        let why = calm.reason.unwrap_or_default();
        let text = format!("error: {} fails without any fault: {why}", entry.name);
        return Err(CommandFailed::BadInput(text));
    }
    let strikes = match &options.fault {
        None => crashes(calm.writes),
        Some(text) => everywhere(text, options.every, Duration::from_millis(calm.world_ms))?,
    };
    if strikes.is_empty() {
        let took = seconds(Duration::from_millis(calm.world_ms));
        let text = format!(
            "error: {} ends after {took}, before the first fault would be injected: choose a \
             shorter --every",
            entry.name
        );
        return Err(CommandFailed::BadInput(text));
    }
    let share: Vec<ScheduledFault> = strikes
        .into_iter()
        .enumerate()
        .filter(|(index, _)| *index as u64 % options.shard.of == options.shard.index)
        .map(|(_, strike)| strike)
        .collect();
    println!("{} runs of {}, seed {}", share.len(), entry.name, options.seed);
    let mut worst = Verdict::Pass;
    let mut failed = 0;
    let (began, mut told) = (wall_time(), wall_time());
    let mut progress = Progress::on_stderr();
    for (index, strike) in share.iter().enumerate() {
        let struck = with(&entry.scenario, *strike);
        let attempt = attempt(&struck, options.seed);
        let mut more = lives::more_than_in_calm(&calm.object_counts, &attempt.object_counts);
        more.retain(|_| is_of_the_operator(&strike.fault));
        if !attempt.passed() || !more.is_empty() {
            failed += 1;
            worst = worst.worse(attempt.verdict());
            let reason = attempt.reason.as_deref().unwrap_or_default();
            println!("{strike}\n  {}: {reason}", attempt.symptom.verdict);
            for what in &more {
                worst = worst.worse(Verdict::Safety);
                println!("  more often than in a fault-free run: {what}");
            }
            println!("  reproduce: {}", keep(options, &entry, index, &struck)?);
        }
        let line = format!("{} of {}, {failed} failed", index + 1, share.len());
        progress.show(&line);
        if !progress.is_seen() && (wall_time() - told).as_secs() >= 30 {
            told = wall_time();
            eprintln!("{line}");
        }
    }
    progress.clear();
    let seconds = (wall_time() - began).as_secs_f64();
    println!("{} runs, {failed} failed, {seconds:.0} s", share.len());
    Ok(worst)
}

/// Whether the fault only affects the operator or the API server, so that object churn should match a fault-free run.
fn is_of_the_operator(fault: &Fault) -> bool {
    matches!(fault.row().place, Place::Operator | Place::ApiServer)
}

/// Returns faults that kill the operator before and after each of its first `writes` writes.
fn crashes(writes: u64) -> Vec<ScheduledFault> {
    let last = u32::try_from(writes).unwrap_or(u32::MAX);
    let deaths: Vec<Fault> = Fault::kinds().into_iter().filter(|it| it.call().is_some()).collect();
    let strikes = (1..=last).flat_map(|nth| {
        let faults = deaths.iter().map(move |death| death.at(nth, Call::Write));
        faults.map(|fault| ScheduledFault { trigger: Trigger::Now, fault })
    });
    strikes.collect()
}

/// Parses the fault sentence `text` and schedules it at each multiple of `every` within `took`.
fn everywhere(
    text: &str,
    every: Span,
    took: Duration,
) -> Result<Vec<ScheduledFault>, CommandFailed> {
    let line = words::words(text).unwrap_or_default();
    let read = matching::read(&line, sentence::Place::Step);
    let Ok(sentence::Statement::Do(Action::Strike(ScheduledFault { fault, trigger }))) = read
    else {
        let text = format!("error: `{text}` is not a fault; see `scenarios language`");
        return Err(CommandFailed::BadInput(text));
    };
    if trigger != Trigger::Now {
        let text = format!(
            "error: the sweep chooses when to inject the fault: write `{fault}` without a trigger"
        );
        return Err(CommandFailed::BadInput(text));
    }
    let every = every.duration().as_millis();
    let times = (1..=took.as_millis() / every.max(1)).filter_map(|number| {
        let span = Span::from_millis(u64::try_from(number * every).ok()?)?;
        Some(ScheduledFault { trigger: Trigger::In(span), fault })
    });
    Ok(times.collect())
}

/// Returns `scenario` with the fault inserted at the start of its first step.
fn with(scenario: &Scenario, strike: ScheduledFault) -> Scenario {
    let mut struck = scenario.clone();
    if let Some(step) = struck.steps.first_mut() {
        // A fault that targets a member has to come after the cluster's creation.
        let after = usize::from(strike.fault.target().is_some());
        let at = after.min(step.instructions.len());
        step.instructions.insert(at, Instruction::Do(Action::Strike(strike)));
    }
    struck
}

fn keep(
    options: &Sweep,
    entry: &Entry,
    index: usize,
    scenario: &Scenario,
) -> Result<String, CommandFailed> {
    let name = entry.name.rsplit('/').next().unwrap_or_default();
    let name = name.trim_end_matches(".scenario");
    let file = options.out.join(format!("sweep-{name}-{index}.scenario"));
    let text = scenario.to_string();
    let file = free_path(&file, &text);
    save_report(&file, &text)?;
    let seed = options.seed.to_string();
    let words = ["scenarios", "run", &file.to_string_lossy(), "--seed", &seed];
    Ok(reproduce::join(&words.map(str::to_owned)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_write_is_hit_from_both_sides() {
        let strikes = crashes(3);
        let texts: Vec<String> = strikes.iter().map(ScheduledFault::to_string).collect();
        assert_eq!(texts.len(), 6);
        assert_eq!(texts[0], "kill the operator before its next write");
        assert_eq!(texts[5], "kill the operator after its 3rd write");
    }

    #[test]
    fn a_fault_is_put_at_every_moment_of_the_run() {
        let (text, every) = ("silence the watches for 10s", Span::SECOND);
        let strikes = everywhere(text, every, Duration::from_millis(3_500));
        let strikes = strikes.unwrap_or_default();
        assert_eq!(strikes.len(), 3);
        assert_eq!(strikes[2].to_string(), "in 3s: silence the watches for 10s");
        assert!(everywhere("wait 5s", every, Duration::from_secs(9)).is_err());
    }
}
