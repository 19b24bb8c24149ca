//! The reference of the scenario language, for `scenarios language` and the manual.

use chaos::{faults::FaultLocation, targeting::OperatorCall};

use super::{
    Action,
    actions::{self, ActionDefinition},
    sentence::{
        ScenarioFileSection, Sentence, Statement, StatementBuilder, canonical_sentence_patterns,
        format_pattern_for_help, sentence_patterns_with_older_wording,
    },
};

const HEADER: &str = "Header lines";
const STRUCTURE: &str = "Steps and waits";
const TRIGGERS: &str = "Triggers: when a fault starts";
const EXPECTATIONS: &str = "Expectations";
const FINAL_EXPECTATIONS: &str = "Expectations that may also follow `finally`";

const FAULT_GROUPS: [(FaultLocation, &str); 5] = [
    (FaultLocation::Member, "Faults of members, their networks and their disks"),
    (FaultLocation::Node, "Faults of nodes and zones"),
    (FaultLocation::Operator, "Faults of the operator"),
    (FaultLocation::ApiServer, "Faults of the API server"),
    (FaultLocation::Around, "Faults of DNS, the registry, the backup store and the load"),
];

const PLACEHOLDERS: [(&str, &str); 11] = [
    (
        "MEMBER",
        "`the leader`, `a follower`, `a learner`, `member N` (from 0), `any member` (the seed \
         chooses), `an expendable member` (a healthy majority runs on other nodes), or `the worst-placed member` (it shares its node, or for a zone fault its zone, \
         with the most members). A group hits each of its members: `N followers`, `a majority` \
         (with the leader), `a zone` (the leader's) or `all members`. After a role or `a \
         majority`, `or any member` names a fallback for when no member has that role",
    ),
    ("PEER", "like MEMBER, but not a group"),
    ("DURATION, DELAY", "a time from 1ms to 24h, such as 500ms, 60s, 2m or 1h"),
    ("PERCENT", "1% to 99%"),
    ("PERCENTILE", "such as p50, p99 or p99.9. p100 is the slowest request"),
    ("SIZE, NODES, FACTOR, TIMES", "whole numbers: 0 to 9, 2 to 9, 2 to 100, and 1 to 10000"),
    ("VERSION", "an etcd version, such as 3.6.17"),
    ("CONDITION", "available, progressing, degraded or ready"),
    ("EXPRESSION", "CEL, on one line and of at most 500 bytes"),
    (
        "{YAML}",
        "a YAML mapping on one line, such as `{tls: {mode: Preferred}}`. It and VALUE may contain \
         the placeholders in docs/harness/search.md",
    ),
    ("NTH", "`next`, `2nd`, `3rd` and so on"),
];

/// Returns each group's title, with the form and the meaning of its entries.
pub(crate) fn groups() -> Vec<(&'static str, Vec<(String, String)>)> {
    let titles = [HEADER, STRUCTURE].into_iter().chain(FAULT_GROUPS.map(|(_, title)| title));
    let titles = titles.chain([TRIGGERS]).chain(actions::GROUPS.iter().map(|(title, _)| *title));
    let entries = |title| {
        let sentences = canonical_sentence_patterns().filter(|it| group_of(it) == title);
        (
            title,
            sentences
                .map(|it| (format_pattern_for_help(&it.form), it.meaning.to_owned()))
                .collect(),
        )
    };
    let mut groups: Vec<_> =
        titles.chain([EXPECTATIONS, FINAL_EXPECTATIONS]).map(entries).collect();
    let calls: Vec<&str> = OperatorCall::ALL.iter().map(|(word, _)| *word).collect();
    let calls = ("CALL".to_owned(), format!("a call of the operator: {}", calls.join(", ")));
    let placeholders = PLACEHOLDERS.map(|(name, meaning)| (name.to_owned(), meaning.to_owned()));
    groups.push(("Placeholders", placeholders.into_iter().chain([calls]).collect()));
    groups
}

pub(crate) fn older_wordings() -> impl Iterator<Item = String> {
    sentence_patterns_with_older_wording().map(|it| format_pattern_for_help(&it.form))
}

fn group_of(sentence: &Sentence) -> &'static str {
    match &sentence.make {
        StatementBuilder::Fault(fault) => {
            let group = FAULT_GROUPS.iter().find(|(place, _)| *place == fault.definition().place);
            group.map_or(STRUCTURE, |(_, title)| title)
        }
        StatementBuilder::User(action) => {
            let has = |all: &[&ActionDefinition]| all.iter().any(|it| it.syntax == action.syntax);
            actions::GROUPS.iter().find(|(_, all)| has(all)).map_or(STRUCTURE, |(title, _)| title)
        }
        StatementBuilder::Always(Statement::Do(Action::Heal)) => TRIGGERS,
        _ if sentence.form.ends_with("<fault>") => TRIGGERS,
        _ if sentence.places == [ScenarioFileSection::Heading] => HEADER,
        _ if sentence.places.contains(&ScenarioFileSection::End) => FINAL_EXPECTATIONS,
        StatementBuilder::Expectation(_) => EXPECTATIONS,
        _ => STRUCTURE,
    }
}
