//! Every sentence that a scenario file may contain.
//!
//! Owns: the wording, where each sentence may stand, and what it becomes. The tables are in `heading`,
//! `deeds` and `expectations`; the sentences that are faults in [`super::faults`].
//! Always holds: what is in none of the tables cannot be said.
//! Deliberately does not know: how words are matched against them ([`super::matching`]), and whether
//! a sentence makes sense where the story has got to.

mod deeds;
mod expectations;
mod heading;

use std::borrow::Cow;

use simulator::kubernetes::control_plane::Reach;

use super::{Action, Cluster, Expectation, Setting, Span, Traffic, actions, faults, slot::Value};
use crate::faults::Fault;

/// The part of the file that a line stands in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// Before the first step.
    Heading,
    Step,
    End,
}

/// What one line says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Statement {
    Cluster(Cluster),
    Traffic(Traffic),
    Seed(u64),
    /// The operator has this bug.
    Planted(String),
    /// Somebody knows that it fails, and says where.
    Known(String),
    /// Clients connect over TLS.
    Tls,
    /// The user says nothing of how large the database may become.
    QuotaFollows,
    /// From where volumes can be reached.
    VolumesIn(Reach),
    /// There is a node for the control plane alone.
    ControlPlane,
    /// A mesh adds a container to pods.
    Mesh,
    /// Pods without an owner are refused.
    OwnedPodsOnly,
    /// A setting of the infrastructure.
    Environment(Setting),
    /// Actions may overlap in any way, and the oracles check the result.
    Unscripted,
    Step(String),
    /// The last part begins.
    Finally,
    Do(Action),
    Expect(Expectation),
}

/// One row of the table.
pub struct Sentence {
    /// The wording. `<slot>` stands for a value, `a|b` for either word.
    pub form: Cow<'static, str>,
    /// Where it may stand.
    pub places: &'static [Place],
    /// What it means, in one line.
    pub meaning: &'static str,
    /// What it becomes with these values; `None` if they are not those of its slots.
    pub(super) make: Make,
}

/// How a sentence becomes a statement.
pub(super) enum Make {
    /// It says always the same.
    Always(Statement),
    /// It says this of its values.
    Statement(fn(&[Value]) -> Option<Statement>),
    /// With its values, somebody does this.
    Action(fn(&[Value]) -> Option<Action>),
    /// A user does this, with the sentence's values.
    Deed(&'static actions::Row),
    /// With its values, this must hold.
    Expectation(fn(&[Value]) -> Option<Expectation>),
    /// It is this fault, with the sentence's values in their places.
    Fault(Fault),
    /// It is the fault at its end, as soon as this is seen.
    When(chaos::fault::Situation),
}

impl Sentence {
    const fn new(
        form: &'static str,
        places: &'static [Place],
        meaning: &'static str,
        make: Make,
    ) -> Self {
        Self { form: Cow::Borrowed(form), places, meaning, make }
    }

    /// The statement with these values.
    pub(super) fn make(&self, values: &[Value]) -> Option<Statement> {
        match &self.make {
            Make::Always(statement) => Some(statement.clone()),
            Make::Statement(make) => make(values),
            Make::Action(make) => make(values).map(Statement::Do),
            Make::Deed(row) => Some(Statement::Do(Action::User(row.deed(values)))),
            Make::Expectation(make) => make(values).map(Statement::Expect),
            Make::Fault(fault) => faults::fault(*fault, values),
            Make::When(situation) => faults::when(*situation, values),
        }
    }
}

/// Begins the last part of a file.
static FINALLY: Sentence = Sentence::new(
    "finally",
    &[Place::Step],
    "what must hold when all is over",
    Make::Always(Statement::Finally),
);

/// Every sentence of the language.
pub fn sentences() -> impl Iterator<Item = &'static Sentence> {
    let written = heading::SENTENCES.iter().chain(deeds::sentences());
    let written = written.chain(expectations::SENTENCES);
    written.chain(faults::sentences()).chain([&FINALLY])
}

/// The value of a sentence that has one duration.
fn span(values: &[Value]) -> Option<Span> {
    match values {
        [Value::Span(span)] => Some(*span),
        _ => None,
    }
}

/// A form as people write it: `expect SIZE members within DURATION`.
#[must_use]
pub fn wording(form: &str) -> String {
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
        assert_eq!(wording("cluster <name> : size <size> , a|b"), "cluster NAME: size SIZE, a");
        assert_eq!(wording("the taint a=b : NoSchedule"), "the taint a=b:NoSchedule");
    }
}
