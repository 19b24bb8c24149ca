//! The grammar of scenario files: each sentence pattern, the sections that allow it, and the statement it produces.
//!
//! The patterns are defined in the submodules, and their older wordings in `scenario::aliases`. [`super::matching`]
//! finds the pattern that a line matches.

mod expectations;
mod faults;
mod heading;
mod step_actions;

use std::{borrow::Cow, iter, sync::LazyLock};

use chaos::faults::Fault;
use simulator::kubernetes::control_plane::VolumeTopology;

use super::{
    Action, Cluster, EnvironmentSetting, Expectation, ScenarioInvariant, Span, Traffic, actions,
    aliases::current_and_legacy_syntax_pairs, slot::SlotValue,
};
use crate::inputs::YamlFlowMapping;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ScenarioFileSection {
    /// The part of a scenario file before its first `step` line, which declares the cluster and its environment.
    #[default]
    Heading,
    Step,
    End,
}

/// The parsed meaning of one line of a scenario file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statement {
    Cluster(Cluster),
    /// The fields of the cluster's spec that the `cluster` line does not set.
    Spec(YamlFlowMapping),
    Invariant(ScenarioInvariant),
    Traffic(Traffic),
    Seed(u64),
    /// Runs the operator with the named deliberate bug, to test that the checks detect the bug.
    Planted(String),
    /// The `known to fail` line: the scenario is expected to fail, and the text says where the failure is tracked.
    Known(String),
    Tls,
    /// The spec sets no etcd backend quota, so the operator derives the quota from the volume size.
    QuotaFollows,
    /// Volume topology: which nodes can mount a volume.
    VolumesIn(VolumeTopology),
    /// The Kubernetes cluster has a dedicated control plane node.
    ControlPlane,
    /// A service mesh injects a sidecar container into pods.
    Mesh,
    /// An admission policy rejects pods without an owner.
    OwnedPodsOnly,
    Environment(EnvironmentSetting),
    /// The ordinal of a member, and the node on which it starts.
    FirstNode(u32, String),
    /// The `unscripted` line. It allows actions to overlap in any order, as they do in randomly generated scenarios.
    Unscripted,
    Step(String),
    Finally,
    Do(Action),
    Expect(Expectation),
}

/// One kind of line in a scenario file, such as `wait <duration>`: its syntax, its help text and what it parses to.
pub struct Sentence {
    /// The syntax of the line, such as `expect <size> members|member`. Angle brackets mark a placeholder for a value,
    /// and `|` separates alternative words.
    pub form: Cow<'static, str>,
    /// The file sections that allow this sentence.
    pub places: &'static [ScenarioFileSection],
    /// One-line description for the help output.
    pub meaning: &'static str,
    pub(super) make: StatementBuilder,
}

/// How to turn a scenario line's arguments, such as a size or a duration, into a [`Statement`].
#[derive(Clone)]
pub(super) enum StatementBuilder {
    /// A fixed statement that takes no values.
    Always(Statement),
    Statement(fn(&[SlotValue]) -> Option<Statement>),
    Action(fn(&[SlotValue]) -> Option<Action>),
    User(&'static actions::ActionDefinition),
    Expectation(fn(&[SlotValue]) -> Option<Expectation>),
    /// Builds a statement that injects this kind of fault. The scenario line supplies the arguments, such as the target
    /// and the duration.
    Fault(Fault),
    /// Builds the statement for a `when <situation> : <fault>` line. The fault starts once this situation is observed.
    When(chaos::targeting::AwaitedClusterState),
}

impl Sentence {
    const fn new(
        form: &'static str,
        places: &'static [ScenarioFileSection],
        meaning: &'static str,
        make: StatementBuilder,
    ) -> Self {
        Self { form: Cow::Borrowed(form), places, meaning, make }
    }

    /// Whether this sentence pattern describes a fault with no trigger of its own, such as `kill the leader`. Only such
    /// a pattern may follow a trigger like `in 5s:`.
    pub(super) fn is_fault_without_trigger(&self) -> bool {
        matches!(self.make, StatementBuilder::Fault(_))
    }

    /// Builds the statement for a line with the arguments `values`. Returns `None` if they do not fit this pattern.
    pub(super) fn build_statement(&self, values: &[SlotValue]) -> Option<Statement> {
        match &self.make {
            StatementBuilder::Always(statement) => Some(statement.clone()),
            StatementBuilder::Statement(make) => make(values),
            StatementBuilder::Action(make) => make(values).map(Statement::Do),
            StatementBuilder::User(row) => {
                Some(Statement::Do(Action::User(row.to_user_action(values))))
            }
            StatementBuilder::Expectation(make) => make(values).map(Statement::Expect),
            StatementBuilder::Fault(fault) => faults::immediate_fault(*fault, values),
            StatementBuilder::When(situation) => faults::conditional_fault(*situation, values),
        }
    }
}

static FINALLY_SENTENCE: Sentence = Sentence::new(
    "finally",
    &[ScenarioFileSection::Step],
    "starts the checks that run after the last step",
    StatementBuilder::Always(Statement::Finally),
);

/// The older wordings that the parser still accepts. Each is paired with the pattern that replaced it.
static OLDER_SENTENCE_WORDINGS: LazyLock<Vec<(&str, Sentence)>> = LazyLock::new(|| {
    let sentences = current_and_legacy_syntax_pairs().filter_map(|(form, alias)| {
        let Sentence { places, make, .. } =
            canonical_sentence_patterns().find(|it| it.form == form)?;
        let meaning = "older wording of the previous entry, still accepted in scenario files";
        Some((form, Sentence::new(alias, places, meaning, make.clone())))
    });
    sentences.collect()
});

/// Returns all line patterns of the scenario language. Older wordings are listed right after their current wording.
pub fn sentences() -> impl Iterator<Item = &'static Sentence> {
    canonical_sentence_patterns().flat_map(|sentence| {
        let aliases =
            OLDER_SENTENCE_WORDINGS.iter().filter(move |(form, _)| sentence.form == *form);
        iter::once(sentence).chain(aliases.map(|(_, alias)| alias))
    })
}

pub(super) fn sentence_patterns_with_older_wording() -> impl Iterator<Item = &'static Sentence> {
    OLDER_SENTENCE_WORDINGS.iter().map(|(_, alias)| alias)
}

pub(super) fn canonical_sentence_patterns() -> impl Iterator<Item = &'static Sentence> {
    let written = heading::HEADER_SENTENCES.iter().chain(step_actions::sentences());
    let written = written.chain(expectations::SENTENCES);
    written.chain(faults::all_fault_sentences()).chain([&FINALLY_SENTENCE])
}

fn sole_duration(values: &[SlotValue]) -> Option<Span> {
    if let [SlotValue::Span(span)] = values { Some(*span) } else { None }
}

/// Formats a sentence pattern for help output, such as `expect SIZE members within DURATION`.
#[must_use]
pub fn format_pattern_for_help(form: &str) -> String {
    let words = form.split(' ').map(|part| match part.strip_prefix('<') {
        Some(slot) => slot.trim_end_matches('>').to_uppercase(),
        None => part.split('|').next().unwrap_or(part).to_owned(),
    });
    let mut line = String::new();
    for word in words {
        // A taint is written without spaces: `key=value:Effect`.
        let is_effect =
            line.rsplit(' ').next().is_some_and(|it| it.contains('=') && it.ends_with(':'));
        if !(line.is_empty() || is_effect || word.starts_with([':', ','])) {
            line.push(' ');
        }
        line.push_str(&word);
    }
    line.replace("TITLE", "\"TITLE\"").replace("VALUE", "\"VALUE\"").replace("YAML", "{YAML}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_is_followed_by_a_space_except_in_a_taint() {
        let cluster = format_pattern_for_help("cluster <name> : size <size> , a|b");
        assert_eq!(cluster, "cluster NAME: size SIZE, a");
        let taint = format_pattern_for_help("the taint a=b : NoSchedule");
        assert_eq!(taint, "the taint a=b:NoSchedule");
    }
}
