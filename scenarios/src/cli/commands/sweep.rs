//! `scenarios sweep`: reruns a scenario many times, injecting one fault at a different point each time. The points are
//! just before and after each operator write, or at fixed intervals.
//!
//! Each failed run is saved as a scenario file, for `scenarios run` to reproduce.
//!
//! The sweep also checks that operator and API server faults cause no extra object creations or deletions. `scenarios
//! run` lacks this check, so it cannot reproduce those failures.

use std::time::Duration;

use chaos::{
    Span,
    faults::{Fault, FaultLocation, ScheduledFault},
    targeting::{FaultTrigger, OperatorCall},
};
use simulator::determinism::real_monotonic_time;

use super::{CommandResult, bad_input_error, run_plan::apply_manifest, save_report};
use crate::{
    cli::{
        SweepArgs, WorldKind,
        output::{format_seconds, progress::ProgressSpinner},
    },
    fuzz::{FuzzRunResult, object_churn, run_fuzz_scenario},
    lost_output::record_error,
    report::{Verdict, files::path_that_avoids_overwriting, format_count, reproduce},
    scenario::{
        Action, Instruction, Scenario, lexer,
        library::{self, NamedScenario},
        matching, sentence,
    },
};

pub(super) fn run(options: &SweepArgs) -> CommandResult<Verdict> {
    let (entry, baseline) = run_without_added_fault(options)?;
    let took = Duration::from_millis(baseline.world_ms);
    let scheduled_faults = match &options.fault {
        None => faults_to_kill_operator_at_each_write(baseline.writes),
        Some(text) => faults_at_intervals(text, options.every, took)?,
    };
    if scheduled_faults.is_empty() {
        let took = format_seconds(took);
        return Err(bad_input_error(format!(
            "scenario {} ends after {took}, before the first fault is due. The first fault comes \
             one --every interval after the start, so set --every below {took}",
            entry.name
        )));
    }
    let share = options.shard.select_shard_items(scheduled_faults);
    let (runs, name, seed) = (share.len(), &entry.name, options.seed);
    println!(
        "running scenario `{name}` with seed {seed} and one added fault per run (runs: {runs})"
    );
    let mut worst = Verdict::Pass;
    let mut failed = 0;
    let (began, mut last_logged) = (real_monotonic_time(), real_monotonic_time());
    let mut progress = ProgressSpinner::on_stderr();
    for (index, scheduled) in share.iter().enumerate() {
        let with_fault = insert_fault(&entry.scenario, *scheduled);
        let attempt = run_fuzz_scenario(&with_fault, options.seed);
        let (without, with) = (&baseline.object_counts, &attempt.object_counts);
        let mut more = object_churn::describe_object_churn_above_baseline(without, with);
        more.retain(|_| is_operator_or_api_fault(&scheduled.fault));
        if !attempt.passed() || !more.is_empty() {
            failed += 1;
            let churn_verdict = if more.is_empty() { Verdict::Pass } else { Verdict::Safety };
            worst = worst.worse(attempt.verdict()).worse(churn_verdict);
            let reason = attempt.reason.as_deref().unwrap_or_default();
            let lines = describe_failure(attempt.verdict(), reason, &more);
            println!("{scheduled}\n  {}", lines.join("\n  "));
            let command = save_failing_scenario(options, &entry, index, &with_fault);
            println!("  reproduce: {command}");
        }
        let line = format!("{} of {}, {failed} failed", index + 1, share.len());
        progress.show(&line);
        if !progress.is_visible() && (real_monotonic_time() - last_logged).as_secs() >= 30 {
            last_logged = real_monotonic_time();
            eprintln!("{line}");
        }
    }
    progress.clear();
    let seconds = (real_monotonic_time() - began).as_secs_f64();
    println!("{}, {failed} failed, {seconds:.0} s", format_count(runs, "run"));
    Ok(worst)
}

fn run_without_added_fault(options: &SweepArgs) -> CommandResult<(NamedScenario, FuzzRunResult)> {
    let mut entry = library::find(&options.scenario)?;
    if let Some(manifest) = options.manifest.load(WorldKind::Sim)? {
        entry = apply_manifest(&manifest, vec![entry])?.swap_remove(0);
    }
    let baseline = run_fuzz_scenario(&entry.scenario, options.seed);
    if !baseline.passed() {
        let why = baseline.reason.unwrap_or_default();
        return Err(bad_input_error(format!(
            "scenario {} already fails without an added fault, but `scenarios sweep` needs a \
             scenario that passes. Failure: {why}",
            entry.name
        )));
    }
    Ok((entry, baseline))
}

/// Returns one line for each reason why a run fails the sweep: the run's own failure, if any, and each of its extra
/// object creations or deletions.
fn describe_failure(verdict: Verdict, reason: &str, extra_churn: &[String]) -> Vec<String> {
    let own = (verdict != Verdict::Pass).then(|| format!("{verdict}: {reason}"));
    let extra = extra_churn.iter().map(|what| {
        format!(
            "{}: {what}. The fault hit only the operator or the API server, so it must not cause \
             extra creations or deletions",
            Verdict::Safety
        )
    });
    own.into_iter().chain(extra).collect()
}

/// Whether the fault affects only the operator or the API server. Such a fault harms no member, so the sweep requires
/// that it causes no more object creations or deletions than a run without the fault has.
fn is_operator_or_api_fault(fault: &Fault) -> bool {
    matches!(fault.definition().place, FaultLocation::Operator | FaultLocation::ApiServer)
}

/// Returns two faults for each of the operator's first `write_count` write requests. One kills the operator just before
/// the request, the other just after.
fn faults_to_kill_operator_at_each_write(write_count: u64) -> Vec<ScheduledFault> {
    let last = u32::try_from(write_count).unwrap_or(u32::MAX);
    let kills: Vec<Fault> = Fault::one_of_each_kind()
        .into_iter()
        .filter(|it| it.triggering_call_number_and_kind().is_some())
        .collect();
    let scheduled_faults = (1..=last).flat_map(|nth| {
        let faults = kills.iter().map(move |kill| kill.with_trigger_call(nth, OperatorCall::Write));
        faults.map(|fault| ScheduledFault { trigger: FaultTrigger::Now, fault })
    });
    scheduled_faults.collect()
}

/// Parses a fault such as `kill the leader`, and schedules it at each multiple of `every`, up to `run_duration`.
fn faults_at_intervals(
    fault_text: &str,
    every: Span,
    run_duration: Duration,
) -> CommandResult<Vec<ScheduledFault>> {
    let line = lexer::split_words(fault_text).unwrap_or_default();
    let read = matching::parse_statement(&line, sentence::ScenarioFileSection::Step);
    let Ok(sentence::Statement::Do(Action::InjectFault(ScheduledFault { fault, trigger }))) = read
    else {
        return Err(bad_input_error(format!(
            "`{fault_text}` is not a fault. To list the valid faults, \
            run `scenarios language`"
        )));
    };
    if trigger != FaultTrigger::Now {
        return Err(bad_input_error(format!(
            "the sweep chooses when to inject the fault, so --fault cannot include a time or \
             condition. Instead, write only `{fault}`"
        )));
    }
    let every = every.duration().as_millis();
    let times = (1..=run_duration.as_millis() / every.max(1)).filter_map(|number| {
        let span = Span::from_millis(u64::try_from(number * every).ok()?)?;
        Some(ScheduledFault { trigger: FaultTrigger::In(span), fault })
    });
    Ok(times.collect())
}

/// Returns `scenario` with the fault inserted at the start of its first step. A fault that targets a member goes right
/// after the instruction that creates the cluster.
fn insert_fault(scenario: &Scenario, scheduled: ScheduledFault) -> Scenario {
    let mut with_fault = scenario.clone();
    if let Some(step) = with_fault.steps.first_mut() {
        // A fault that targets a member has to come after the cluster's creation.
        let after = usize::from(scheduled.fault.target().is_some());
        let at = after.min(step.instructions.len());
        step.instructions.insert(at, Instruction::Do(Action::InjectFault(scheduled)));
    }
    with_fault
}

fn save_failing_scenario(
    options: &SweepArgs,
    entry: &NamedScenario,
    index: usize,
    scenario: &Scenario,
) -> String {
    let name = entry.name.rsplit('/').next().unwrap_or_default();
    let name = name.trim_end_matches(".scenario");
    let file = options.out.join(format!("sweep-{name}-{index}.scenario"));
    let text = scenario.to_string();
    let file = path_that_avoids_overwriting(&file, &text);
    save_report(&file, &text).unwrap_or_else(record_error);
    let seed = options.seed.to_string();
    let words = ["scenarios", "run", &file.to_string_lossy(), "--seed", &seed];
    reproduce::join(&words.map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_operator_is_killed_before_and_after_every_write() {
        let scheduled_faults = faults_to_kill_operator_at_each_write(3);
        let texts: Vec<String> = scheduled_faults.iter().map(ScheduledFault::to_string).collect();
        assert_eq!(texts.len(), 6);
        assert_eq!(texts[0], "kill the operator before its next write");
        assert_eq!(texts[5], "kill the operator after its 3rd write");
    }

    #[test]
    fn a_run_that_only_has_extra_creations_is_not_described_as_a_pass() {
        let extra = ["Pod demo-1 was created too often".to_owned()];
        let lines = describe_failure(Verdict::Pass, "", &extra);
        assert!(lines.len() == 1 && lines[0].starts_with("safety: "), "{lines:?}");
        let lines = describe_failure(Verdict::Liveness, "too slow", &extra);
        assert!(lines.len() == 2 && lines[0] == "liveness: too slow", "{lines:?}");
    }

    #[test]
    fn a_fault_is_scheduled_at_every_interval() {
        let (text, every) = ("stall the watches for 10s", Span::SECOND);
        let scheduled_faults = faults_at_intervals(text, every, Duration::from_millis(3_500));
        let scheduled_faults = scheduled_faults.unwrap_or_default();
        assert_eq!(scheduled_faults.len(), 3);
        assert_eq!(scheduled_faults[2].to_string(), "in 3s: stall the watches for 10s");
        assert!(faults_at_intervals("wait 5s", every, Duration::from_secs(9)).is_err());
    }
}
