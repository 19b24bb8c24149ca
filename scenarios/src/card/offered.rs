//! Reduces a scenario to the parts that an operator supports, according to its adapter's `cannot` list.
//!
//! Invariant: a sentence is only skipped if the rest of the scenario makes sense without it, and every skipped sentence
//! is reported.

use crate::{
    adapter::{Adapter, Change},
    faults,
    scenario::{
        Action, Condition, Deed, Expectation, Instruction, Scenario, Span, Volumes,
        actions::{self, Data},
    },
};

const DOWNGRADES: &str = "downgrades";
const VOLUMES_GO: &str = "volumes deleted with it";
const VOLUMES_STAY: &str = "volumes stay when it is deleted";

/// The maximum wait, in milliseconds, that replaces a skipped status expectation. It gives the operator time to start
/// working before the next step.
const IN_PLACE_OF_WORDS: u64 = 10_000;

/// The actions that apply to any etcd operator, each with the adapter `change` template that it requires.
const GENERAL: [(&str, Option<Change>); 20] = [
    ("create the cluster", None),
    ("create the cluster again from its manifest", None),
    ("delete the cluster", None),
    ("scale to <size>", Some(Change::Size)),
    ("upgrade to <version>", Some(Change::Version)),
    ("limit memory to <mebibytes> MiB", Some(Change::Memory)),
    ("grow volumes to <gibibytes> GiB", Some(Change::Volume)),
    ("use an image that nobody has", Some(Change::Image)),
    ("use the right image again", Some(Change::Image)),
    ("fill the database with <mebibytes> MiB", None),
    ("delete what fills the database", None),
    ("a <kind> named <name> exists", None),
    ("delete the <kind> named <name>", None),
    ("set the StatefulSet to <size> replicas by hand", None),
    ("delete the StatefulSet by hand", None),
    ("delete the ConfigMap by hand", None),
    ("empty the ConfigMap by hand", None),
    ("delete the Services by hand", None),
    ("delete the disruption budget by hand", None),
    ("delete all volume claims", None),
];

/// A scenario reduced to what one operator supports, with the sentences that were skipped.
#[derive(Debug)]
pub struct Offered {
    pub scenario: Scenario,
    /// The actions and faults that were skipped.
    pub undone: Vec<String>,
    /// The expectations that were skipped.
    pub unjudged: Vec<String>,
}

/// The operator does not support this sentence, which the scenario depends on.
#[derive(Debug, thiserror::Error)]
#[error("not offered: `{0}`")]
pub struct NotOffered(pub String);

pub(super) fn instructions(scenario: &Scenario) -> impl Iterator<Item = &Instruction> {
    scenario.steps.iter().flat_map(|step| &step.instructions)
}

/// Returns the first sentence of `scenario` that only this project's operator supports, such as taking a backup.
#[must_use]
pub fn ours_alone(scenario: &Scenario) -> Option<String> {
    let cluster = &scenario.cluster;
    let heading = [
        (cluster.tls, "clients connect over TLS"),
        (cluster.quota_follows, "the quota follows the volumes"),
    ];
    let heading = heading.into_iter().find_map(|(is, words)| is.then(|| words.to_owned()));
    let is_ours = |it: &&Instruction| matches!(it, Instruction::Do(Action::User(deed)) if needs(deed).is_none());
    heading.or_else(|| instructions(scenario).find(is_ours).map(ToString::to_string))
}

fn needs(deed: &Deed) -> Option<Option<Change>> {
    GENERAL.iter().find(|(words, _)| *words == deed.row.words).map(|(_, change)| *change)
}

/// Reduces `scenario` to the sentences that the adapter's operator supports.
///
/// # Errors
/// Fails if the scenario depends on an unsupported sentence.
pub fn offered(adapter: &Adapter, scenario: &Scenario) -> Result<Offered, NotOffered> {
    let size = Some(format!("scale to {}", scenario.cluster.size));
    let size = size.filter(|it| adapter.cannot.contains(it));
    let back = (cannot(adapter, DOWNGRADES) && goes_back(scenario)).then(|| DOWNGRADES.to_owned());
    if let Some(sentence) = ours_alone(scenario).or(size).or(back) {
        return Err(NotOffered(sentence));
    }
    let (mut scenario, mut undone, mut unjudged) = (scenario.clone(), Vec::new(), Vec::new());
    let volumes = if scenario.cluster.volumes == Volumes::Kept { VOLUMES_STAY } else { VOLUMES_GO };
    let mut was_deleted = false;
    for step in &mut scenario.steps {
        for instruction in std::mem::take(&mut step.instructions) {
            let sentence = instruction.to_string();
            let data = match &instruction {
                Instruction::Do(Action::User(deed)) => deed.row.data,
                _ => Data::Stays,
            };
            was_deleted |= data == Data::Ends;
            if was_deleted
                && matches!(data, Data::Begins | Data::BeginsAgain)
                && cannot(adapter, volumes)
            {
                return Err(NotOffered(volumes.to_owned()));
            }
            match instruction {
                Instruction::Expect(it) if !is_judged(adapter, &it) => {
                    step.instructions.extend(in_place_of(adapter, &it));
                    unjudged.push(sentence);
                }
                Instruction::Do(it) if !is_done(adapter, &it) && data == Data::Stays => {
                    undone.push(sentence)
                }
                Instruction::Do(it) if !is_done(adapter, &it) => return Err(NotOffered(sentence)),
                instruction => step.instructions.push(instruction),
            }
        }
    }
    unjudged.extend(
        scenario.finally.extract_if(.., |it| !is_judged(adapter, it)).map(|it| it.to_string()),
    );
    Ok(Offered { scenario, undone, unjudged })
}

fn goes_back(scenario: &Scenario) -> bool {
    let versions = instructions(scenario).filter_map(|instruction| match instruction {
        Instruction::Do(Action::User(deed)) => deed.version(),
        _ => None,
    });
    ![scenario.cluster.version].into_iter().chain(versions).is_sorted()
}

fn is_done(adapter: &Adapter, action: &Action) -> bool {
    match action {
        Action::User(deed)
            if needs(deed).flatten().is_some_and(|it| !adapter.change.contains_key(&it)) =>
        {
            false
        }
        Action::Strike(strike) => !cannot(adapter, &strike.fault.to_string()),
        _ => !cannot(adapter, &action.to_string()),
    }
}

fn is_judged(adapter: &Adapter, expectation: &Expectation) -> bool {
    match expectation {
        _ if cannot(adapter, &expectation.to_string()) => false,
        Expectation::NothingLeft { .. } => !cannot(adapter, VOLUMES_GO),
        Expectation::OnlyVolumesLeft { .. } => !cannot(adapter, VOLUMES_STAY),
        Expectation::Condition { kind: Condition::Available, .. } => {
            adapter.read.available.is_some()
        }
        Expectation::Condition { .. } | Expectation::StatusNames { .. } => false,
        _ => true,
    }
}

fn in_place_of(adapter: &Adapter, expectation: &Expectation) -> Option<Instruction> {
    let other = match *expectation {
        Expectation::NothingLeft { within } if cannot(adapter, VOLUMES_GO) => {
            Expectation::OnlyVolumesLeft { within }
        }
        Expectation::OnlyVolumesLeft { within } if cannot(adapter, VOLUMES_STAY) => {
            Expectation::NothingLeft { within }
        }
        _ => return pause_for(expectation),
    };
    is_judged(adapter, &other).then_some(Instruction::Expect(other))
}

pub(super) fn pause_for(expectation: &Expectation) -> Option<Instruction> {
    let longest = u64::try_from(expectation.longest().as_millis()).ok()?;
    Span::from_millis(longest.min(IN_PLACE_OF_WORDS))
        .map(|span| Instruction::Do(Action::Wait(span)))
}

fn cannot(adapter: &Adapter, sentence: &str) -> bool {
    adapter.cannot.iter().any(|words| begins_with(sentence, words))
}

fn begins_with(sentence: &str, words: &str) -> bool {
    let mut sentence = sentence.split_whitespace();
    words
        .split_whitespace()
        .all(|word| sentence.next().is_some_and(|it| it.eq_ignore_ascii_case(word)))
}

/// Returns the first entry of the adapter's `cannot` list that matches no scenario sentence.
#[must_use]
pub fn unknown(adapter: &Adapter) -> Option<&str> {
    let is_known = |words: &str| {
        let rows = actions::rows().map(|row| row.words).chain(faults::rows().map(|row| row.words));
        rows.chain([DOWNGRADES, VOLUMES_GO, VOLUMES_STAY, "expect <what>"]).any(|sentence| {
            let before_a_slot = sentence.split_once('<').map(|(fixed, _)| fixed);
            begins_with(sentence, words) || before_a_slot.is_some_and(|it| begins_with(words, it))
        })
    };
    adapter.cannot.iter().map(String::as_str).find(|it| it.trim().is_empty() || !is_known(it))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::library;

    fn held(adapter: &str, story: &str) -> Result<Offered, NotOffered> {
        let adapter = Adapter::find(adapter.as_ref()).unwrap();
        assert_eq!(unknown(&adapter), None);
        offered(&adapter, &library::find(story).unwrap().scenario)
    }

    #[test]
    fn general_actions_are_sentences_of_the_language() {
        for (words, _) in GENERAL {
            assert!(actions::rows().any(|row| row.words == words), "{words}");
        }
    }

    #[test]
    fn who_keeps_volumes_has_to_delete_the_rest() {
        let walk = held("etcd-io", "walk-1-3-5-3-1").unwrap();
        assert_eq!(walk.unjudged, ["expect nothing is left within 1m"]);
        assert!(walk.scenario.to_string().contains("expect only volumes are left"));
        assert!(held("ours", "walk-1-3-5-3-1").unwrap().unjudged.is_empty());
    }

    #[test]
    fn an_upgrade_is_left_out_and_a_story_of_backups_is_refused() {
        assert!(held("cozystack", "upgrade-minor").unwrap().undone[0].starts_with("upgrade to"));
        assert!(held("etcd-k8s-operator", "backed-up-while-one-is-cut-off").is_err());
    }
}
