//! Parses and validates the values of placeholders ("slots") in scenario lines, such as `<size>` or `<duration>`.

use std::fmt;

use chaos::{
    faults::Fault,
    history::latency::Percentile,
    targeting::{FaultTarget, NthOperatorCall, OperatorCall, TargetRole},
};

use super::{
    Condition, EtcdVersion, MAX_CLUSTER_SIZE, ScenarioInvariant, Span, UserObjectKind, lexer::Word,
    parse_version,
};
use crate::inputs::{YamlFlowMapping, placeholder};

/// The spelled-out numbers that a scenario line may use instead of digits, indexed by value.
const NUMBER_WORDS: [&str; 11] =
    ["zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten"];

/// The parsed value of one placeholder in a scenario line, such as the `3` that matches `scale to <size>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SlotValue {
    Number(u32),
    Seed(u64),
    Span(Span),
    Version(EtcdVersion),
    /// A name or a title.
    Text(String),
    Member(FaultTarget),
    /// Which occurrence of an API call triggers a fault, such as `2nd` in `kill the operator after its 2nd MemberAdd`.
    Nth(NthOperatorCall),
    /// A call that the operator makes to etcd or Kubernetes.
    Call(OperatorCall),
    Fault(Fault),
    Condition(Condition),
    Truth(bool),
    Kind(UserObjectKind),
    /// The value of an annotation.
    Quoted(String),
    /// A patch or a manifest.
    Yaml(YamlFlowMapping),
    Percentile(Percentile),
    /// The `20` of `20%`.
    Percent(u32),
}

impl fmt::Display for SlotValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Seed(seed) => seed.fmt(f),
            Self::Span(span) => span.fmt(f),
            Self::Version(version) => version.fmt(f),
            Self::Text(text) => f.write_str(text),
            Self::Member(target) => target.fmt(f),
            Self::Nth(nth) => nth.fmt(f),
            Self::Call(call) => call.fmt(f),
            Self::Fault(fault) => fault.fmt(f),
            Self::Condition(condition) => condition.fmt(f),
            Self::Truth(truth) => truth.fmt(f),
            Self::Kind(kind) => kind.fmt(f),
            Self::Quoted(text) => write!(f, "\"{text}\""),
            Self::Yaml(yaml) => yaml.fmt(f),
            Self::Percentile(percentile) => percentile.fmt(f),
            Self::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

/// Returns how many words the placeholder `slot` consumes from the start of `words`. For example, a duration consumes
/// one word for `60s` and two for `60 s`.
pub(super) fn count_placeholder_words(slot: &str, words: &[Word]) -> usize {
    let is_apart = || match words {
        [number, unit, ..] => {
            let is_number = number.text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
            is_number && format!("1{}", unit.text).parse::<Span>().is_ok()
        }
        _ => false,
    };
    match slot {
        "member" | "peer" if starts_with(words, &WORST_PLACED_MEMBER) => WORST_PLACED_MEMBER.len(),
        "member" | "peer" if starts_with(words, &EXPENDABLE_MEMBER) => EXPENDABLE_MEMBER.len(),
        "percent" if words.get(1).is_some_and(|it| ["%", "percent"].contains(&&*it.text)) => 2,
        "member" | "peer" if has_fallback_to_any_member(words) => 2 + ANY_MEMBER_SUFFIX.len(),
        "member" | "peer"
            if words.first().is_none_or(|it| parse_one_word_fault_target(it).is_none()) =>
        {
            2
        }
        "duration" | "delay" if is_apart() => 2,
        _ => 1,
    }
}

pub(super) fn parse_placeholder_value(slot: &str, words: &[Word]) -> Result<SlotValue, String> {
    let Some(word) = words.first() else {
        return Err(format!("{} is missing", describe_expected_value(slot)));
    };
    if matches!(slot, "member" | "peer") {
        return parse_fault_target(words);
    }
    let text = word.text.as_str();
    if word.quoted != matches!(slot, "title" | "value") {
        let how = if word.quoted { "without quotes" } else { "in double quotes" };
        return Err(format!("{} must be written {how}", describe_expected_value(slot)));
    }
    match slot {
        "size" | "ordinal" => parse_number(text, 0, MAX_CLUSTER_SIZE),
        "seed" => {
            let why = |_| format!("`{text}` is not a valid seed: use an unsigned 64-bit integer");
            text.parse().map(SlotValue::Seed).map_err(why)
        }
        "rate" | "count" => parse_number(text, 0, 10_000),
        "keys" | "times" => parse_number(text, 1, 10_000),
        "mebibytes" => parse_number(text, 1, 65_536),
        "gibibytes" => parse_number(text, 1, 1024),
        "factor" => parse_number(text, 2, 100),
        "nodes" => parse_number(text, 2, MAX_CLUSTER_SIZE),
        "percent" => parse_percent(words),
        "percentile" => Percentile::parse(text).map(SlotValue::Percentile).ok_or_else(|| {
            format!("`{text}` is not a percentile from p0.001 to p100, such as p99 or p99.9")
        }),
        "expression" => {
            ScenarioInvariant::check_expression(text).map(|()| SlotValue::Text(text.to_owned()))
        }
        "duration" | "delay" => {
            let texts: Vec<&str> = words.iter().map(|word| word.text.as_str()).collect();
            texts.concat().parse().map(SlotValue::Span)
        }
        "version" => parse_version(text).map(SlotValue::Version),
        "name" => parse_dns_label(&text.to_ascii_lowercase()),
        "title" => parse_title(text),
        "key" => parse_annotation_key(text),
        "value" => {
            placeholder::check_placeholder_names(text).map_err(|unknown| unknown.to_string())?;
            Ok(SlotValue::Quoted(text.to_owned()))
        }
        "yaml" => text.parse::<YamlFlowMapping>().map(SlotValue::Yaml).map_err(|it| it.to_string()),
        "nth" => text.parse().map(SlotValue::Nth),
        "call" => text.parse().map(SlotValue::Call),
        "condition" => text.to_ascii_lowercase().parse().map(SlotValue::Condition),
        "kind" => text.parse().map(SlotValue::Kind),
        "truth" => match text.to_ascii_lowercase().as_str() {
            "true" => Ok(SlotValue::Truth(true)),
            "false" => Ok(SlotValue::Truth(false)),
            _ => Err(format!("`{text}` is neither `true` nor `false`")),
        },
        _ => Err(format!("internal error: the parser does not know the placeholder `<{slot}>`")),
    }
}

fn parse_percent(words: &[Word]) -> Result<SlotValue, String> {
    let text: String = words.iter().map(|word| word.text.as_str()).collect();
    let number = text.strip_suffix('%').or(text.strip_suffix("percent"));
    number.and_then(|it| parse_in_range(it, 1, 99).ok()).map(SlotValue::Percent).ok_or_else(|| {
        format!("`{text}` is not a whole percentage from 1% to 99%. To drop all packets, use `partition`")
    })
}

fn parse_number(text: &str, min: u32, max: u32) -> Result<SlotValue, String> {
    parse_in_range(text, min, max).map(SlotValue::Number)
}

fn parse_in_range(text: &str, min: u32, max: u32) -> Result<u32, String> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let number = digits.then(|| text.parse::<u32>().ok()).flatten();
    let spelt = (0..).zip(NUMBER_WORDS).find(|(_, word)| word.eq_ignore_ascii_case(text));
    let number = number.or(spelt.map(|(number, _)| number));
    let number = number.filter(|number| (min..=max).contains(number));
    number.ok_or_else(|| format!("`{text}` is not a number from {min} to {max}"))
}

pub(super) fn parse_pod_name(word: &Word) -> Option<(&str, u32)> {
    let (cluster, ordinal) = word.text.rsplit_once('-')?;
    Some((cluster, ordinal.parse().ok().filter(|ordinal| *ordinal <= MAX_CLUSTER_SIZE)?))
}

/// Parses a fault target written as one word: a role such as `leader`, or a pod name.
fn parse_one_word_fault_target(word: &Word) -> Option<FaultTarget> {
    match word.text.to_ascii_lowercase().as_str() {
        "leader" => Some(FaultTarget::Leader),
        "follower" => Some(FaultTarget::Follower),
        "learner" => Some(FaultTarget::Learner),
        _ => parse_pod_name(word).map(|(_, ordinal)| FaultTarget::Ordinal(ordinal)),
    }
}

/// The words `or any member`, as in `the leader or any member`: if no member has the role, the fault hits any member.
const ANY_MEMBER_SUFFIX: [&str; 3] = ["or", "any", "member"];

const WORST_PLACED_MEMBER: [&str; 3] = ["the", "worst-placed", "member"];
const EXPENDABLE_MEMBER: [&str; 3] = ["an", "expendable", "member"];

fn starts_with(words: &[Word], texts: &[&str]) -> bool {
    let first = words.iter().take(texts.len());
    first.map(|word| word.text.to_ascii_lowercase()).eq(texts.iter().copied())
}

fn has_fallback_to_any_member(words: &[Word]) -> bool {
    starts_with(words.get(2..).unwrap_or_default(), &ANY_MEMBER_SUFFIX)
}

fn parse_fault_target(words: &[Word]) -> Result<SlotValue, String> {
    if has_fallback_to_any_member(words) {
        let preferred = parse_fault_target(&words[..2])?;
        let is_meant =
            |role: &TargetRole| SlotValue::Member(role.to_target_without_fallback()) == preferred;
        let role = TargetRole::ALL.into_iter().find(is_meant);
        return role.map(|role| SlotValue::Member(FaultTarget::OrAny(role))).ok_or_else(|| {
            "the fallback `or any member` is valid only after `the leader`, `a follower`, `a \
             learner` or `a majority`, as in `kill the leader or any member`"
                .to_owned()
        });
    }
    if let Some(target) = words.first().and_then(parse_one_word_fault_target) {
        return Ok(SlotValue::Member(target));
    }
    let texts: Vec<String> = words.iter().map(|word| word.text.to_ascii_lowercase()).collect();
    let texts: Vec<&str> = texts.iter().map(String::as_str).collect();
    let target = match texts[..] {
        ["the", "leader"] => FaultTarget::Leader,
        ["the", "worst-placed", "member"] => FaultTarget::WorstPlaced,
        ["an", "expendable", "member"] => FaultTarget::Expendable,
        ["a", "follower"] => FaultTarget::Follower,
        ["a", "learner"] => FaultTarget::Learner,
        ["a", "majority"] => FaultTarget::Majority,
        ["a", "zone"] => FaultTarget::Zone,
        ["all", "members"] => FaultTarget::All,
        ["any", "member"] => FaultTarget::Any,
        [count, "followers"] => {
            FaultTarget::Followers(parse_in_range(count, 2, MAX_CLUSTER_SIZE - 1)?)
        }
        ["member", ordinal] => FaultTarget::Ordinal(parse_in_range(ordinal, 0, MAX_CLUSTER_SIZE)?),
        _ => {
            let found = match texts[..] {
                // The second word belongs to the rest of the sentence.
                [first, "for" | "from" | "after" | "and" | "permanently"] => first.to_owned(),
                _ => texts.join(" "),
            };
            let expected = describe_expected_value("member");
            return Err(format!("`{found}` is not a valid fault target. Use {expected}"));
        }
    };
    Ok(SlotValue::Member(target))
}

pub(crate) fn parse_dns_label(text: &str) -> Result<SlotValue, String> {
    let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let fine = text.starts_with(|c: char| c.is_ascii_lowercase())
        && text.chars().all(inner)
        && !text.ends_with('-')
        && text.len() <= 45;
    fine.then(|| SlotValue::Text(text.to_owned())).ok_or_else(|| {
        format!(
            "`{text}` is not a valid name: use at most 45 characters from a-z, 0-9 and `-`, \
             start with a letter, and do not end with `-`"
        )
    })
}

fn parse_annotation_key(text: &str) -> Result<SlotValue, String> {
    let fine = text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
    fine.then(|| SlotValue::Text(text.to_owned())).ok_or_else(|| {
        format!(
            "`{text}` is not a valid annotation key. Use a key such as \
            etcd.etcd.io/paused"
        )
    })
}

fn parse_title(text: &str) -> Result<SlotValue, String> {
    let fine = !text.trim().is_empty() && text.trim() == text && !text.contains('\u{1b}');
    fine.then(|| SlotValue::Text(text.to_owned())).ok_or_else(|| {
        "the text in quotes must not be empty or have an escape character, and must not start or end with \
            whitespace"
            .to_owned()
    })
}

/// Describes the value that a placeholder such as `<size>` expects, for error messages.
pub(super) fn describe_expected_value(slot: &str) -> &'static str {
    match slot {
        "size" => "a number of members",
        "ordinal" => "a pod ordinal such as `0`",
        "seed" => "a seed",
        "rate" => "a number of requests per second",
        "count" => "a number of requests",
        "keys" => "a number of keys",
        "mebibytes" => "a number of mebibytes",
        "gibibytes" => "a number of gibibytes",
        "duration" | "delay" => "a duration",
        "times" => "a repeat count such as `3`",
        "factor" => "a multiplier from 2 to 100",
        "nodes" => "a number of nodes",
        "percent" => "a percentage such as `20%`",
        "percentile" => "a percentile such as `p99`",
        "expression" => "a CEL expression",
        "version" => "a version of etcd",
        "name" => "a name",
        "title" => "a title",
        "key" => "an annotation key",
        "value" => "the annotation's value",
        "yaml" => "a YAML mapping in braces",
        "member" => {
            "`the leader`, `a follower`, `a learner`, `member N`, `any member`, `N followers`, `a majority`, `a zone` or `all members`"
        }
        "peer" => "`the leader`, `a follower`, `a learner`, `member N` or `any member`",
        "nth" => "an ordinal for the API call, such as `next`, `2nd` or `3rd`",
        "call" => "an operator API call such as `MemberAdd`",
        "fault" => "a fault such as `kill the leader`",
        "condition" => "a status condition such as `ready`",
        "truth" => "`true` or `false`",
        "kind" => "a Kubernetes kind such as `ConfigMap`",
        _ => "a value",
    }
}
