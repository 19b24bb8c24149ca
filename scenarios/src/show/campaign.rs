//! What came of a campaign, for people and for machines.
//!
//! Owns: the text, the JSON document and the JUnit report of `scenarios fuzz`.
//! Always holds: whatever failed is there with the line that runs it again; a situation that was to
//! be reached and was not is named; the last line is the verdict.

use std::{fmt::Write, time::Duration};

use serde_json::{Value, json};

use super::{junit, markup::escape, paint::Paint, short};
use crate::{
    cli::Fuzz,
    fuzz::{Attempt, found::Found, tally::Tally},
    report::Verdict,
    stop_signal::StopSignal,
};

/// What is said of a campaign that had too little time.
pub(crate) const NOTHING_TESTED: &str =
    "no run came to its end in that time: nothing was tested; give a longer --for";

/// A campaign that is over.
pub struct Campaign<'a> {
    pub tally: &'a Tally,
    pub found: &'a [Found],
    /// Time that it took on the wall.
    pub wall: Duration,
    /// What was asked for.
    pub options: &'a Fuzz,
    pub verdict: Verdict,
    /// What has ended it before it was over.
    pub stopped: Option<StopSignal>,
}

impl Campaign<'_> {
    fn rate(&self) -> f64 {
        self.tally.rate(self.wall, self.options.jobs)
    }

    fn missing(&self) -> Vec<&str> {
        self.tally.missing(self.options.until_reached.unwrap_or(1))
    }
}

/// Which seeds it has.
#[must_use]
pub fn name(options: &Fuzz) -> String {
    let last = options.wanted().map(|wanted| options.seed.saturating_add(wanted - 1));
    format!(
        "fuzz seeds {} {}, share {}/{}",
        options.seed,
        last.map_or("and on".to_owned(), |last| format!("to {last}")),
        options.shard.index + 1,
        options.shard.of
    )
}

/// What was found first, the verdict last.
#[must_use]
pub fn text(campaign: &Campaign<'_>) -> String {
    let Campaign { tally, found, options, .. } = campaign;
    let mut text = String::new();
    let missing = campaign.missing();
    if options.situations {
        text.push_str("situations reached:\n");
        for (situation, count) in &tally.situations {
            line(&mut text, format_args!("  {count:>7}  {situation}"));
        }
    }
    // Those that had to be reached are a failure.
    if options.situations || options.until_reached.is_some() {
        for situation in &missing {
            line(&mut text, format_args!("  not reached: {situation}"));
        }
    }
    found.iter().for_each(|found| text.push_str(&failure(found)));
    if tally.runs == 0 && options.lasting.is_some() {
        line(&mut text, format_args!("{NOTHING_TESTED}"));
    }
    let (reached, all) = (tally.to_reach() - missing.len(), tally.to_reach());
    let listed = if options.situations { "" } else { " (--situations lists them)" };
    line(&mut text, format_args!("{reached} of {all} situations reached{listed}"));
    line(
        &mut text,
        format_args!(
            "{:.1} simulated days, {} on the wall, {:.0} runs per core and minute",
            tally.days(),
            short(campaign.wall),
            campaign.rate(),
        ),
    );
    let stopped = campaign.stopped.map(|it| format!(", stopped by {it}")).unwrap_or_default();
    let paint = Paint::of_stdout();
    let verdict = match campaign.verdict {
        Verdict::Pass if campaign.stopped.is_some() => "STOPPED".to_owned(),
        Verdict::Pass => paint.green("PASS"),
        _ => paint.red("FAILED"),
    };
    let (failed, runs) = (tally.failed, tally.runs);
    line(&mut text, format_args!("{verdict}  {failed} of {runs} runs failed{stopped}"));
    text
}

/// A failure with the line that runs it.
#[must_use]
pub fn failure(found: &Found) -> String {
    let Attempt { seed, symptom, reason, explanation, .. } = &found.attempt;
    let smallest = match found.tried {
        0 => String::new(),
        tried => format!("  smallest of {tried} tried: {} faults\n", found.faults),
    };
    let reason = reason.as_deref().unwrap_or_default();
    let explained: String = explanation.iter().map(|line| format!("  {line}\n")).collect();
    format!(
        "seed {seed}: {}: {reason}\n{explained}{smallest}  reproduce: {}\n",
        symptom.verdict, found.reproduce
    )
}

fn line(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    // Writing to a String cannot fail.
    let _ = writeln!(text, "{arguments}");
}

#[must_use]
pub fn document(campaign: &Campaign<'_>) -> Value {
    let Campaign { tally, found, wall, options, verdict, stopped } = campaign;
    json!({
        "verdict": verdict,
        "exit_code": verdict.exit_code(),
        "first_seed": options.seed,
        "seeds": options.wanted(),
        "stopped_by": stopped.map(|it| it.to_string()),
        "shard": format!("{}/{}", options.shard.index + 1, options.shard.of),
        "runs": tally.runs,
        "world_days": tally.days(),
        "wall_s": wall.as_secs_f64(),
        "runs_per_core_minute": campaign.rate().round(),
        "situations": tally.situations,
        "to_reach": tally.to_reach(),
        "not_reached": campaign.missing(),
        "failed": found,
    })
}

/// A JUnit report: one case for the campaign, and one for each seed that failed.
#[must_use]
pub fn junit(campaign: &Campaign<'_>) -> String {
    let Campaign { found, wall, options, .. } = campaign;
    let mut cases = String::new();
    let missing = campaign.missing();
    let unreached = (options.until_reached.is_some() && !missing.is_empty())
        .then(|| format!("not reached:\n{}", missing.join("\n")));
    let is_too_short = campaign.tally.runs == 0 && campaign.verdict != Verdict::Pass;
    let unreached = unreached.or_else(|| is_too_short.then(|| NOTHING_TESTED.to_owned()));
    let took = wall.as_secs_f64();
    junit::case(&mut cases, "fuzz", "the campaign", took, unreached.as_deref());
    for found in *found {
        let attempt = &found.attempt;
        let reason = attempt.reason.as_deref().unwrap_or_default();
        let mut lines = vec![format!("{}: {reason}", attempt.symptom.verdict)];
        lines.extend(attempt.explanation.iter().cloned());
        lines.push(format!("reproduce: {}", found.reproduce));
        let why = lines.join("\n");
        let seed = format!("seed {}", found.attempt.seed);
        junit::case(&mut cases, "fuzz", &seed, 0.0, Some(&why));
    }
    let failures = found.len() + usize::from(unreached.is_some());
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n  <testsuite name=\"{}\" \
         tests=\"{}\" failures=\"{failures}\" time=\"{took:.3}\">\n{cases}  </testsuite>\n</testsuites>\n",
        escape(&name(options)),
        found.len() + 1,
    )
}
