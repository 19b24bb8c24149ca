//! Removes the scenario lines that an operator does not support.
//!
//! An adapter file describes each operator to the harness. The file's `cannot` key lists the unsupported lines.
//!
//! Invariant: a line is removed only if the rest of the scenario makes sense without it. Every removed line is
//! reported.

use chaos::{
    adapter::{Adapter, ChangeableClusterSetting},
    faults,
};

use crate::scenario::{
    Action, Condition, Expectation, Instruction, Scenario, Span, UserAction, VolumeRetention,
    actions,
    actions::EffectOnClusterData,
    aliases::{current_and_legacy_syntax_pairs, sentence_in_older_wording},
};

const DOWNGRADE_FEATURE_NAME: &str = "downgrades";
const DELETE_PVCS_WITH_CLUSTER_FEATURE: &str = "volumes deleted with it";
const RETAIN_PVCS_FEATURE_NAME: &str = "volumes stay when it is deleted";

/// The maximum length of the pause that replaces a scenario expectation which the operator under test does not support.
/// The pause gives the operator time to start working before the next step.
const MAX_WAIT_FOR_SKIPPED_EXPECTATION_MS: u64 = 10_000;

/// The scenario actions that can also test third-party operators. Each is paired with the spec change that it needs, if
/// any. The operator's adapter file must define how to make that change.
const OPERATOR_INDEPENDENT_ACTIONS: [(&str, Option<ChangeableClusterSetting>); 20] = [
    ("create the cluster", None),
    ("recreate the cluster from its manifest", None),
    ("delete the cluster", None),
    ("scale to <size>", Some(ChangeableClusterSetting::Size)),
    ("upgrade to <version>", Some(ChangeableClusterSetting::Version)),
    ("limit memory to <mebibytes> MiB", Some(ChangeableClusterSetting::Memory)),
    ("grow volumes to <gibibytes> GiB", Some(ChangeableClusterSetting::Volume)),
    ("use a nonexistent image", Some(ChangeableClusterSetting::Image)),
    ("use a valid image again", Some(ChangeableClusterSetting::Image)),
    ("fill the database with <mebibytes> MiB", None),
    ("delete the filler data", None),
    ("a <kind> named <name> exists", None),
    ("delete the <kind> named <name>", None),
    ("set the StatefulSet to <size> replicas by hand", None),
    ("delete the StatefulSet by hand", None),
    ("delete the ConfigMap by hand", None),
    ("empty the ConfigMap by hand", None),
    ("delete the Services by hand", None),
    ("delete the PodDisruptionBudget by hand", None),
    ("delete all PVCs", None),
];

#[derive(Debug)]
pub(crate) struct ScenarioReducedToSupportedLines {
    pub scenario: Scenario,
    /// The actions and faults that were skipped.
    pub undone: Vec<String>,
    /// The first skipped action or fault that the scenario needs in order to test what it is meant to test. Any skipped
    /// action or fault counts, except manual edits such as `delete the ConfigMap by hand`.
    pub essential: Option<String>,
    /// The expectations that were skipped.
    pub unjudged: Vec<String>,
}

/// The error when a scenario needs a line that the operator under test does not support. Holds that line.
#[derive(Debug, thiserror::Error)]
#[error("not offered: `{0}`")]
pub(crate) struct UnsupportedScenarioLine(pub String);

/// Completes the sentence "this operator does not support ..." for a scenario line or a feature name.
pub(crate) fn describe_unsupported_line(line: &str) -> String {
    match line {
        RETAIN_PVCS_FEATURE_NAME => "keeping the PVCs of a deleted cluster".to_owned(),
        DELETE_PVCS_WITH_CLUSTER_FEATURE => {
            "deleting the PVCs together with the cluster".to_owned()
        }
        _ => format!("`{line}`"),
    }
}

/// Returns the first line of `scenario` that only this project's operator supports, such as taking a backup.
#[must_use]
pub(crate) fn first_line_needing_our_operator(scenario: &Scenario) -> Option<String> {
    let cluster = &scenario.cluster;
    let heading = [
        (cluster.spec.is_some(), "the spec has"),
        (cluster.tls, "clients connect over TLS"),
        (cluster.quota_follows, "the quota follows the volumes"),
    ];
    let heading = heading.into_iter().find_map(|(is, words)| is.then(|| words.to_owned()));
    let is_ours = |it: &&Instruction| matches!(it, Instruction::Do(Action::User(action)) if change_if_portable(action).is_none());
    heading.or_else(|| scenario.instructions().find(is_ours).map(ToString::to_string))
}

fn change_if_portable(action: &UserAction) -> Option<Option<ChangeableClusterSetting>> {
    let found = OPERATOR_INDEPENDENT_ACTIONS.iter().find(|(words, _)| *words == action.row.syntax);
    found.map(|(_, change)| *change)
}

/// Removes the lines of `scenario` that the operator under test does not support. `adapter` describes that operator.
///
/// # Errors
/// Fails if an unsupported line cannot be removed, because the rest of the scenario depends on it.
pub(crate) fn remove_unsupported_scenario_lines(
    adapter: &Adapter,
    scenario: &Scenario,
) -> Result<ScenarioReducedToSupportedLines, UnsupportedScenarioLine> {
    let size = Some(format!("scale to {}", scenario.cluster.size));
    let size = size.filter(|it| adapter.cannot.contains(it));
    let back = (is_unsupported(adapter, DOWNGRADE_FEATURE_NAME) && has_downgrade(scenario))
        .then(|| DOWNGRADE_FEATURE_NAME.to_owned());
    if let Some(sentence) = first_line_needing_our_operator(scenario).or(size).or(back) {
        return Err(UnsupportedScenarioLine(sentence));
    }
    let (mut scenario, mut undone, mut unjudged) = (scenario.clone(), Vec::new(), Vec::new());
    let retains = scenario.cluster.volumes == VolumeRetention::Kept;
    let volumes = if retains { RETAIN_PVCS_FEATURE_NAME } else { DELETE_PVCS_WITH_CLUSTER_FEATURE };
    let (mut was_deleted, mut essential) = (false, None);
    for step in &mut scenario.steps {
        for instruction in std::mem::take(&mut step.instructions) {
            let sentence = instruction.to_string();
            let data = match &instruction {
                Instruction::Do(Action::User(action)) => action.row.data,
                _ => EffectOnClusterData::Unchanged,
            };
            was_deleted |= data == EffectOnClusterData::Deleted;
            let begins =
                matches!(data, EffectOnClusterData::Created | EffectOnClusterData::Recreated);
            if was_deleted && begins && is_unsupported(adapter, volumes) {
                return Err(UnsupportedScenarioLine(volumes.to_owned()));
            }
            match instruction {
                Instruction::Expect(it) if !supports_expectation(adapter, &it) => {
                    step.instructions.extend(replacement_for_unsupported_check(adapter, &it));
                    unjudged.push(sentence);
                }
                Instruction::Do(it) if !supports_action(adapter, &it) => {
                    if data != EffectOnClusterData::Unchanged {
                        return Err(UnsupportedScenarioLine(sentence));
                    }
                    if !matches!(&it, Action::User(action) if action.row.is_manual_edit) {
                        essential.get_or_insert_with(|| sentence.clone());
                    }
                    undone.push(sentence);
                }
                instruction => step.instructions.push(instruction),
            }
        }
    }
    let skipped = scenario.finally.extract_if(.., |it| !supports_expectation(adapter, it));
    unjudged.extend(skipped.map(|it| it.to_string()));
    Ok(ScenarioReducedToSupportedLines { scenario, undone, essential, unjudged })
}

fn has_downgrade(scenario: &Scenario) -> bool {
    let versions = scenario.instructions().filter_map(|instruction| match instruction {
        Instruction::Do(Action::User(action)) => action.version_arg(),
        _ => None,
    });
    ![scenario.cluster.version].into_iter().chain(versions).is_sorted()
}

fn supports_action(adapter: &Adapter, action: &Action) -> bool {
    let lacks_template = |action: &UserAction| {
        let change = change_if_portable(action).flatten();
        change.is_some_and(|change| !adapter.change.contains_key(&change))
    };
    match action {
        Action::User(action) if lacks_template(action) => false,
        Action::InjectFault(strike) => !is_unsupported(adapter, &strike.fault.to_string()),
        _ => !is_unsupported(adapter, &action.to_string()),
    }
}

fn supports_expectation(adapter: &Adapter, expectation: &Expectation) -> bool {
    match expectation {
        _ if is_unsupported(adapter, &expectation.to_string()) => false,
        Expectation::NothingLeft { .. } => {
            !is_unsupported(adapter, DELETE_PVCS_WITH_CLUSTER_FEATURE)
        }
        Expectation::OnlyVolumesLeft { .. } => !is_unsupported(adapter, RETAIN_PVCS_FEATURE_NAME),
        Expectation::Condition { kind: Condition::Available, .. }
        | Expectation::ConditionStays { kind: Condition::Available, .. } => {
            adapter.read.available.is_some()
        }
        Expectation::Condition { .. }
        | Expectation::ConditionStays { .. }
        | Expectation::StatusNames { .. } => false,
        _ => true,
    }
}

fn replacement_for_unsupported_check(
    adapter: &Adapter,
    expectation: &Expectation,
) -> Option<Instruction> {
    use Expectation::{NothingLeft, OnlyVolumesLeft};
    let lacks = |feature: &str| is_unsupported(adapter, feature);
    let other = match *expectation {
        NothingLeft { within } if lacks(DELETE_PVCS_WITH_CLUSTER_FEATURE) => {
            OnlyVolumesLeft { within }
        }
        OnlyVolumesLeft { within } if lacks(RETAIN_PVCS_FEATURE_NAME) => NothingLeft { within },
        _ => return wait_instead_of(expectation),
    };
    supports_expectation(adapter, &other).then_some(Instruction::Expect(other))
}

pub(super) fn wait_instead_of(expectation: &Expectation) -> Option<Instruction> {
    let longest = u64::try_from(expectation.max_check_duration().as_millis()).ok()?;
    Span::from_millis(longest.min(MAX_WAIT_FOR_SKIPPED_EXPECTATION_MS))
        .map(|span| Instruction::Do(Action::Wait(span)))
}

/// Whether the operator under test lacks support for `scenario_line`. `adapter.cannot` lists the prefixes of
/// unsupported lines.
fn is_unsupported(adapter: &Adapter, scenario_line: &str) -> bool {
    // An adapter may still use the older scenario syntax.
    let older = sentence_in_older_wording(scenario_line);
    let mut wordings = older.as_deref().into_iter().chain([scenario_line]);
    wordings.any(|it| adapter.cannot.iter().any(|words| starts_with_words(it, words)))
}

fn starts_with_words(sentence: &str, words: &str) -> bool {
    let mut sentence = sentence.split_whitespace();
    let mut words = words.split_whitespace();
    words.all(|word| sentence.next().is_some_and(|it| it.eq_ignore_ascii_case(word)))
}

/// Finds a likely typo in the adapter's list of unsupported lines: an entry that matches no valid scenario line.
#[must_use]
pub(crate) fn find_typo_in_unsupported_lines(adapter: &Adapter) -> Option<&str> {
    let is_known = |words: &str| {
        let actions = actions::action_definitions().map(|row| row.syntax);
        let faults = faults::all_fault_definitions().map(|row| row.syntax);
        let sentences =
            actions.chain(faults).chain(current_and_legacy_syntax_pairs().map(|(_, alias)| alias));
        let features =
            [DOWNGRADE_FEATURE_NAME, DELETE_PVCS_WITH_CLUSTER_FEATURE, RETAIN_PVCS_FEATURE_NAME];
        sentences.chain(features).chain(["expect <what>"]).any(|sentence| {
            let before_a_slot = sentence.split_once('<').map(|(fixed, _)| fixed);
            starts_with_words(sentence, words)
                || before_a_slot.is_some_and(|it| starts_with_words(words, it))
        })
    };
    adapter.cannot.iter().map(String::as_str).find(|it| it.trim().is_empty() || !is_known(it))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::library;

    fn reduce_built_in(
        adapter: &str,
        story: &str,
    ) -> Result<ScenarioReducedToSupportedLines, UnsupportedScenarioLine> {
        let adapter = Adapter::load(adapter.as_ref()).unwrap();
        assert_eq!(find_typo_in_unsupported_lines(&adapter), None);
        remove_unsupported_scenario_lines(&adapter, &library::find(story).unwrap().scenario)
    }

    #[test]
    fn portable_actions_are_valid_sentences() {
        for (words, _) in OPERATOR_INDEPENDENT_ACTIONS {
            assert!(actions::action_definitions().any(|row| row.syntax == words), "{words}");
        }
    }

    #[test]
    fn an_operator_that_retains_volumes_must_delete_everything_else() {
        let walk = reduce_built_in("etcd-io", "walk-1-3-5-3-1").unwrap();
        assert_eq!(walk.unjudged, ["expect nothing is left within 1m"]);
        assert!(walk.scenario.to_string().contains("expect only volumes are left"));
        assert!(reduce_built_in("ours", "walk-1-3-5-3-1").unwrap().unjudged.is_empty());
    }

    #[test]
    fn upgrades_are_skipped_and_backup_scenarios_are_rejected() {
        let upgrade = reduce_built_in("cozystack", "upgrade-minor").unwrap();
        assert!(upgrade.undone[0].starts_with("upgrade to"));
        assert!(reduce_built_in("etcd-k8s-operator", "backed-up-while-one-is-cut-off").is_err());
    }
}
