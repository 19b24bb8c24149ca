//! The kinds of Kubernetes and etcd calls at which a fault can kill the operator, and how scenario files name them.

use std::{fmt, str::FromStr};

use super::name_of_variant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorKillTiming {
    /// The operator is killed before it sends the call.
    Before,
    /// The call takes effect, but the operator never receives the response.
    After,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum OperatorCall {
    /// Any call that changes something, in Kubernetes or etcd.
    Write,
    MemberAdd,
    MemberPromote,
    MemberRemove,
    MoveLeader,
    /// A write to the members' ConfigMap.
    ConfigWrite,
    StatefulSetWrite,
    StatusWrite,
    Deletion,
}

impl OperatorCall {
    /// Every kind of call, with its name in scenario files.
    pub const ALL: [(&'static str, Self); 9] = [
        ("write", Self::Write),
        ("MemberAdd", Self::MemberAdd),
        ("MemberPromote", Self::MemberPromote),
        ("MemberRemove", Self::MemberRemove),
        ("MoveLeader", Self::MoveLeader),
        ("config-write", Self::ConfigWrite),
        ("StatefulSet-write", Self::StatefulSetWrite),
        ("status-write", Self::StatusWrite),
        ("deletion", Self::Deletion),
    ];
}

impl fmt::Display for OperatorCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(name_of_variant(&Self::ALL, self))
    }
}

impl FromStr for OperatorCall {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.iter().find(|(name, _)| *name == text);
        found.map(|(_, call)| *call).ok_or_else(|| {
            let names: Vec<&str> = Self::ALL.iter().map(|(name, _)| *name).collect();
            format!(
                "`{text}` is not an operator call that can trigger a fault. Use one of: {}",
                names.join(", ")
            )
        })
    }
}

/// Which upcoming operator call a fault waits for, counted from 1. Scenarios write it as `next`, `2nd`, `3rd`, etc.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NthOperatorCall(pub u32);

impl fmt::Display for NthOperatorCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suffix = match (self.0 % 100, self.0 % 10) {
            (11..=13, _) => "th",
            (_, 1) => "st",
            (_, 2) => "nd",
            (_, 3) => "rd",
            _ => "th",
        };
        match self.0 {
            1 => f.write_str("next"),
            number => write!(f, "{number}{suffix}"),
        }
    }
}

impl FromStr for NthOperatorCall {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let digits = text.trim_end_matches(|c: char| c.is_ascii_lowercase());
        let number = if text == "next" { Some(1) } else { digits.parse().ok() };
        let nth = number.map(Self).filter(|nth| nth.0 > 0 && nth.to_string() == text);
        nth.ok_or_else(|| {
            format!(
                "`{text}` is not accepted here. To choose which of the operator's upcoming API \
                 calls triggers the fault, write `next`, `2nd`, `3rd`, `4th` and so on"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn occurrences_round_trip_through_text() {
        for number in 1..=130 {
            let text = NthOperatorCall(number).to_string();
            assert_eq!(text.parse(), Ok(NthOperatorCall(number)), "{text}");
        }
        for text in ["", "1st", "0th", "2th", "nd", "-1st"] {
            assert!(text.parse::<NthOperatorCall>().is_err(), "{text}");
        }
    }
}
