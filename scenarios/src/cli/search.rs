//! Options of what looks for bugs.

use std::{path::PathBuf, str::FromStr};

use clap::{ArgMatches, Args, FromArgMatches, ValueEnum, parser::ValueSource};

use crate::{planted::Plant, scenario::Span};

/// `fuzz`.
#[derive(Clone, Debug, Args)]
pub struct Fuzz {
    // This comes first, because parsing a field removes its option from the matches.
    #[command(flatten)]
    /// Whether to write the result for `scenarios merge`.
    pub wants_result: WantsResult,
    /// The first seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// How many seeds, from --seed on; 100, or with --for as many as fit.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    pub seeds: Option<u64>,
    /// Begin no seed after this time on the wall, and leave those that run.
    #[arg(long = "for", value_name = "DURATION")]
    pub lasting: Option<Span>,
    /// Processes that run at the same time.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// The share of the seeds to run, such as 3/8; the shares together are all of them.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// Run all seeds and collect every failure, instead of stopping at the first.
    #[arg(long)]
    pub keep_going: bool,
    /// Stop as soon as every situation was reached so many times; --seeds is the most, and not
    /// to have reached them by then is a failure.
    #[arg(long, value_name = "TIMES", value_parser = clap::value_parser!(u64).range(1..))]
    pub until_reached: Option<u64>,
    /// Fail if a planner rule, an action or a waiting reason was never reached.
    #[arg(long)]
    pub require_coverage: bool,
    /// Leave failing scenarios as they are.
    #[arg(long)]
    pub no_shrink: bool,
    /// Time on the wall to make a failing scenario smaller.
    #[arg(long, default_value = "2m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_for: Span,
    /// Wall-clock time for shrinking all causes together; the report names those that are left.
    #[arg(long, default_value = "10m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_total: Span,
    /// How seeds become scenarios. The default is `mixed`, or `scripted` with --planted.
    #[arg(long, value_enum)]
    pub generator: Option<GeneratorKind>,
    /// Only faults with this in their name; may be given several times.
    #[arg(long, value_name = "WORDS")]
    pub only: Vec<String>,
    /// No faults with this in their name; may be given several times.
    #[arg(long, value_name = "WORDS")]
    pub without: Vec<String>,
    /// Try an operator with this bug; `scenarios planted` has their names.
    #[arg(long, value_name = "BUG", value_parser = Plant::parse)]
    pub planted: Option<&'static Plant>,
    /// Folder for the scenarios that fail. With this option or --shard, it also gets the result
    /// that `scenarios merge` reads.
    #[arg(long, default_value = ".", value_name = "FOLDER")]
    pub out: PathBuf,
    /// Write a page with a picture beside each scenario that fails.
    #[arg(long)]
    pub html: bool,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
    /// Write a JUnit report as well.
    #[arg(long, value_name = "FILE", value_parser = super::report_path)]
    pub junit: Option<PathBuf>,
    /// Seconds on the wall after which a run is held to hang.
    #[arg(long, default_value_t = 300, value_name = "SECONDS")]
    pub limit_s: u64,
    /// Seconds between two lines of progress where standard error is no terminal.
    #[arg(long, default_value_t = 30, value_name = "SECONDS")]
    pub tell_every_s: u64,
    /// List the situations that faults met, and those that none met; also list the planner
    /// rules, actions and waiting reasons that were reached.
    #[arg(long)]
    pub situations: bool,
    /// Print the scenarios of the seeds, and run none.
    #[arg(long)]
    pub print: bool,
    /// Run what is read from standard input; this is how a campaign starts its processes.
    #[arg(long, hide = true)]
    pub worker: bool,
}

impl Fuzz {
    /// How many seeds are wanted; none where time says when it is enough.
    #[must_use]
    pub fn wanted(&self) -> Option<u64> {
        self.seeds.or(self.lasting.is_none().then_some(100))
    }
}

/// Whether the command line of `fuzz` has `--out` or `--shard`. It adds no option of its own.
#[derive(Clone, Copy, Debug)]
pub struct WantsResult(pub bool);

impl FromArgMatches for WantsResult {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_given = |id| matches.value_source(id) == Some(ValueSource::CommandLine);
        Ok(Self(is_given("out") || is_given("shard")))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0 |= Self::from_arg_matches(matches)?.0;
        Ok(())
    }
}

impl Args for WantsResult {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

/// How a seed becomes a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum GeneratorKind {
    /// Unscripted for three seeds in four, and scripted for the others.
    Mixed,
    /// Random edits of any field, annotations and faults that overlap, in a random environment.
    Unscripted,
    /// One of fourteen scripts, with random faults and exact expectations.
    Scripted,
}

/// A share: the `index`th (from 0) of so many.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// Which one, from 0.
    pub index: u64,
    /// Of how many.
    pub of: u64,
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('/').and_then(|(index, of)| {
            let (index, of) = (index.parse::<u64>().ok()?, of.parse::<u64>().ok()?);
            (1..=of).contains(&index).then(|| Self { index: index - 1, of })
        });
        parts.ok_or_else(|| format!("`{text}` is not a share such as 1/1 or 3/8"))
    }
}

/// `ci`.
#[derive(Debug, Args)]
pub struct Ci {
    /// Names or paths of scenarios; all that come with this program when none is given.
    #[arg(value_name = "SCENARIO")]
    pub scenarios: Vec<String>,
    /// The share of all that is to do, such as 1/4: one for each machine.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// Time on the wall for new stories, after the scenarios.
    #[arg(long = "for", default_value = "5m", value_name = "DURATION")]
    pub lasting: Span,
    /// The first seed of the new stories: a number that differs from commit to commit.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Time on the wall after which one of the scenarios is held to hang.
    #[arg(long, default_value = "10m", value_name = "DURATION")]
    pub timeout: Span,
    /// Scenarios, and then new stories, that run at the same time.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub jobs: u32,
    /// Folder for the summary, the reports, and what fails.
    #[arg(long, default_value = "report", value_name = "FOLDER")]
    pub out: PathBuf,
    /// How seeds become scenarios. The default is `mixed`.
    #[arg(long, value_enum)]
    pub generator: Option<GeneratorKind>,
    /// Do not shrink failing scenarios; use this when `scenarios merge` follows.
    #[arg(long)]
    pub no_shrink: bool,
    /// Fail unless the generated scenarios reached every planner rule, action and waiting reason.
    #[arg(long)]
    pub require_coverage: bool,
}

/// `merge`.
#[derive(Debug, Args)]
pub struct Merge {
    /// The output folders of the shards of `fuzz` or `ci`, or a folder that contains them.
    #[arg(required = true, value_name = "DIR")]
    pub folders: Vec<PathBuf>,
    /// Folder for the reports. Its subfolder `found` gets one scenario and one page per cause.
    #[arg(long, default_value = "merged", value_name = "FOLDER")]
    pub out: PathBuf,
    /// Fail unless the shards together reached every planner rule, action and waiting reason.
    #[arg(long)]
    pub require_coverage: bool,
    /// Do not shrink failing scenarios.
    #[arg(long)]
    pub no_shrink: bool,
    /// Wall-clock time for shrinking the shortest scenario of each cause.
    #[arg(long, default_value = "2m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_for: Span,
    /// Wall-clock time for shrinking all causes together; the report names those that are left.
    #[arg(long, default_value = "10m", value_name = "DURATION", conflicts_with = "no_shrink")]
    pub shrink_total: Span,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
}

/// `shrink`.
#[derive(Debug, Args)]
pub struct Shrink {
    /// Name or path of a scenario that fails.
    pub scenario: String,
    /// The seed with which it fails; else what the file says, or 1.
    #[arg(long)]
    pub seed: Option<u64>,
    /// The bug of the operator with which it fails, if one is planted; else what the file says.
    #[arg(long, value_name = "BUG", value_parser = Plant::parse)]
    pub planted: Option<&'static Plant>,
    /// How many smaller ones to try.
    #[arg(long, default_value_t = 500)]
    pub budget: u32,
    /// Time on the wall for all of them.
    #[arg(long = "for", default_value = "10m", value_name = "DURATION")]
    pub lasting: Span,
    /// Where to write the smallest one; to standard output when left out.
    #[arg(long, value_name = "FILE")]
    pub out: Option<PathBuf>,
}

/// `sweep`.
#[derive(Debug, Args)]
pub struct Sweep {
    /// Name or path of a scenario.
    #[arg(default_value = "walk-1-3-5-3-1")]
    pub scenario: String,
    /// The fault, as a scenario says it; when left out, the operator is killed before and after
    /// every single write that it makes.
    #[arg(long, value_name = "SENTENCE")]
    pub fault: Option<String>,
    /// Time between two places of the fault.
    #[arg(long, default_value = "1s")]
    pub every: Span,
    /// The root of all randomness.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// The share of the runs to make, such as 3/8.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// Folder for the scenarios that fail.
    #[arg(long, default_value = ".", value_name = "FOLDER")]
    pub out: PathBuf,
}

/// `planted`.
#[derive(Debug, Args)]
pub struct Planted {
    /// Names of bugs to look for; with none of these options their names and meanings are shown.
    pub names: Vec<String>,
    /// Look for all of them.
    #[arg(long)]
    pub run: bool,
    /// How many made-up scenarios to try for each, after the calm walk; 30 unless you say.
    #[arg(long)]
    pub seeds: Option<u64>,
    /// The share of the bugs to look for, such as 3/8.
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    pub shard: Shard,
    /// Write the score card, as a page of Markdown.
    #[arg(long, value_name = "FILE", value_parser = super::report_path)]
    pub card: Option<PathBuf>,
    /// Print one JSON document instead of text.
    #[arg(long)]
    pub json: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_counts_from_one() {
        let share = |text: &str| text.parse::<Shard>().ok().map(|it| (it.index, it.of));
        assert_eq!(share("1/1"), Some((0, 1)));
        assert_eq!(share("3/8"), Some((2, 8)));
        assert!(["0/2", "3/2", "1", "a/b", "1/0"].iter().all(|it| share(it).is_none()));
    }
}
