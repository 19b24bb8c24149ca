//! Learns which arguments of a step's commands vary, so that the same command can be found in another run.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::variation::{AllowedValues, words};

/// A command is a line of the form `POD: PROGRAM ARGUMENTS`.
type Commands = BTreeSet<String>;

pub(super) struct CommandPatterns {
    /// The commands that all samples have run. No pattern covers them.
    stable: Commands,
    patterns: Vec<Pattern>,
}

struct Pattern {
    description: String,
    arguments: Vec<Argument>,
}

enum Argument {
    Fixed(String),
    Varying(AllowedValues),
}

/// A command that only some samples have run.
struct RareCommand<'a> {
    text: &'a str,
    arguments: Vec<String>,
    /// The words of each argument.
    words: Vec<BTreeSet<String>>,
}

impl CommandPatterns {
    pub(super) fn learn(samples: &[&Commands]) -> Self {
        let all_have = |it: &&String| samples.iter().all(|run| run.contains(*it));
        let stable: Commands = samples[0].iter().filter(all_have).cloned().collect();
        let rare = samples.iter().map(|it| it.iter().filter(|it| !stable.contains(*it)));
        let samples: Vec<Vec<_>> =
            rare.map(|run| run.map(|it| RareCommand::new(it)).collect()).collect();
        let mut known = Self { stable, patterns: Vec::new() };
        for sample in &samples {
            for command in sample {
                if !known.patterns.iter().any(|it| it.matches(&command.arguments)) {
                    let others = samples.iter().filter_map(|it| command.counterpart(sample, it));
                    known.patterns.push(Pattern::learn(&others.collect::<Vec<_>>()));
                }
            }
        }
        known
    }

    /// Whether a sample has run the command, apart from the arguments that vary.
    pub(super) fn covers(&self, command: &str) -> bool {
        self.stable.contains(command) || self.find_pattern(command).is_some()
    }

    /// Returns the number of different commands for each pattern. A command without one stands for itself.
    pub(super) fn count<'a>(&'a self, commands: &'a Commands) -> BTreeMap<&'a str, usize> {
        let mut counts = BTreeMap::new();
        for command in commands {
            let pattern = self.find_pattern(command).map_or(command, |it| &it.description);
            *counts.entry(pattern.as_str()).or_default() += 1;
        }
        counts
    }

    fn find_pattern(&self, command: &str) -> Option<&Pattern> {
        let arguments = (!self.stable.contains(command)).then(|| split_arguments(command))?;
        self.patterns.iter().find(|it| it.matches(&arguments))
    }
}

impl Pattern {
    fn learn(commands: &[&RareCommand]) -> Self {
        let learn = |(index, text): (usize, &str)| {
            let values: Vec<_> =
                commands.iter().map(|it| vec![Some(&it.arguments[index])]).collect();
            match AllowedValues::learn(&values) {
                Some(allowed) => (allowed.describe(), Argument::Varying(allowed)),
                None => (text.to_owned(), Argument::Fixed(commands[0].arguments[index].clone())),
            }
        };
        let (texts, arguments): (Vec<_>, _) =
            commands[0].text.split(' ').enumerate().map(learn).unzip();
        Self { description: texts.join(" "), arguments }
    }

    fn matches(&self, arguments: &[String]) -> bool {
        self.arguments.len() == arguments.len()
            && self.arguments.iter().zip(arguments).all(|(expected, it)| match expected {
                Argument::Fixed(text) => text == it,
                Argument::Varying(allowed) => allowed.contains(Some(it)),
            })
    }
}

/// Returns the parts of a command as JSON texts, like the values of fields.
fn split_arguments(command: &str) -> Vec<String> {
    command.split(' ').map(|it| Value::from(it).to_string()).collect()
}

impl<'a> RareCommand<'a> {
    fn new(text: &'a str) -> Self {
        let arguments = split_arguments(text);
        Self { text, words: arguments.iter().map(|it| words(it)).collect(), arguments }
    }

    /// Returns the command of the run `other` that is most like this one, unless it is more like another one of `own`.
    fn counterpart<'b>(&self, own: &[Self], other: &'b [Self]) -> Option<&'b Self> {
        let closest = other.iter().max_by_key(|it| self.similarity(it))?;
        let similarity = self.similarity(closest)?;
        own.iter().all(|it| it.similarity(closest) <= Some(similarity)).then_some(closest)
    }

    /// Returns the numbers of equal arguments and of shared words, if the commands have the same length.
    fn similarity(&self, other: &Self) -> Option<(usize, usize)> {
        (self.arguments.len() == other.arguments.len()).then(|| {
            let equal = self.arguments.iter().zip(&other.arguments).filter(|(a, b)| a == b);
            let shared =
                self.words.iter().zip(&other.words).map(|(a, b)| a.intersection(b).count());
            (equal.count(), shared.sum())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the patterns of the commands in `trial`. Semicolons separate the commands of a run.
    fn patterns_of(samples: [&str; 3], trial: &str) -> Vec<String> {
        let parse = |run: &str| run.split("; ").map(str::to_owned).collect::<Commands>();
        let patterns = CommandPatterns::learn(&samples.map(parse).each_ref());
        patterns.count(&parse(trial)).into_keys().map(str::to_owned).collect()
    }

    #[test]
    fn the_fixed_words_of_a_random_argument_tell_commands_apart() {
        let samples = [1, 2, 3].map(|it| format!("db: set admin={it}; db: set guest={it}"));
        let patterns =
            patterns_of(samples.each_ref().map(String::as_str), "db: set guest=4; db: set root=4");
        assert_eq!(patterns, ["db: set <varies> guest", "db: set root=4"]);
    }

    #[test]
    fn a_command_may_run_in_any_pod_that_a_sample_has_chosen() {
        let samples = ["db-0: init", "db-1: init", "db-0: init"];
        assert_eq!(patterns_of(samples, "db-0: init"), patterns_of(samples, "db-1: init"));
        assert_eq!(patterns_of(samples, "cache: init"), ["cache: init"]);
    }
}
