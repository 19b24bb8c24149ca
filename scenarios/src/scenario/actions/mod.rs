//! What somebody does in a step. What goes wrong by itself is in [`crate::faults`].
//!
//! Owns: one [`Row`] for each action, with everything that there is to know of it: its sentence, when it makes sense,
//! what it changes in the story, and how a user does it. Parser, help and made-up stories are made from the rows.
//! Always holds: an action prints as it is written.
//!
//! | file | rows about |
//! |---|---|
//! | [`cluster`] | the cluster from its creation to its deletion, and its spec |
//! | [`data`] | backups, what clients fill it with, and a quorum that is lost |
//! | [`others`] | objects of the user's own, and other applications and clusters |
//! | [`upkeep`] | who may touch the members, and when |
//! | `generic` | any spec field, annotation or manifest, and the advice in the conditions |
//! | [`meddling`] | what people do by hand, and other people's tools |

pub mod cluster;
pub mod data;
pub(crate) mod generic;
pub mod meddling;
pub mod others;
pub mod upkeep;

use std::{fmt, sync::LazyLock};

use futures::future::LocalBoxFuture;

use super::{Action, EtcdVersion, Instruction, Own, Span, slot::Value, story::Story};
use crate::{
    inputs::Yaml,
    user::{Cluster, User},
    world::Done,
};

/// A kind of action.
#[derive(Debug)]
pub struct Row {
    /// Its sentence, with a `<slot>` for each value.
    pub words: &'static str,
    /// Another sentence for it, which prints as the first.
    pub also: Option<&'static str>,
    /// What it means, in one line.
    pub meaning: &'static str,
    /// Notes in the story what it changes.
    ///
    /// # Errors
    /// When it makes no sense there; the text says why and what would.
    pub tell: fn(&mut Story, &Deed) -> Result<(), String>,
    /// What becomes of what the cluster has.
    pub data: Data,
    /// Does it.
    pub act: for<'a> fn(&'a User, &'a Cluster, &'a Deed) -> LocalBoxFuture<'a, Done>,
}

/// What becomes of what the cluster has, which clients have to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Data {
    Stays,
    /// It stays, and another number of members has it.
    Moves,
    Begins,
    /// It begins as it did the last time.
    BeginsAgain,
    /// It begins with a backup.
    Returns,
    /// A backup takes its place.
    GoesBack,
    Ends,
}

/// What most rows have: the cluster has to be there.
const USUAL: Row = Row {
    words: "",
    also: None,
    meaning: "",
    tell: |story, _| story.exists().map(drop),
    data: Data::Stays,
    act: |_, _, _| Box::pin(std::future::ready(Ok(()))),
};

/// Every kind of action.
pub fn rows() -> impl Iterator<Item = &'static Row> {
    let all = [cluster::ROWS, data::ROWS, others::ROWS, upkeep::ROWS, meddling::ROWS];
    all.into_iter().chain([generic::ROWS]).flatten().copied()
}

/// Something that a user does.
#[derive(Clone, Debug)]
pub struct Deed {
    pub row: &'static Row,
    values: Vec<Value>,
}

impl Row {
    /// What is done in a step.
    #[must_use]
    pub fn once(&'static self) -> Instruction {
        self.with([])
    }

    /// The same, with a value for each slot.
    #[must_use]
    pub fn with(&'static self, values: impl Into<Vec<Value>>) -> Instruction {
        Instruction::Do(Action::User(self.deed(values)))
    }

    pub(crate) fn deed(&'static self, values: impl Into<Vec<Value>>) -> Deed {
        Deed { row: self, values: values.into() }
    }
}

impl Deed {
    /// Whether it is of this kind.
    #[must_use]
    pub fn is(&self, row: &Row) -> bool {
        self.row.words == row.words
    }

    /// Its number. The parser has seen to it that each slot has its value.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.find(|it| if let Value::Number(it) = it { Some(*it) } else { None }).unwrap_or(0)
    }

    #[must_use]
    pub fn span(&self) -> Span {
        let span = self.find(|it| if let Value::Span(it) = it { Some(*it) } else { None });
        span.unwrap_or(Span::SECOND)
    }

    #[must_use]
    pub fn version(&self) -> Option<EtcdVersion> {
        self.find(|it| if let Value::Version(it) = it { Some(*it) } else { None })
    }

    /// The key of its annotation.
    pub(crate) fn key(&self) -> &str {
        self.find(|it| if let Value::Text(it) = it { Some(it.as_str()) } else { None })
            .unwrap_or("")
    }

    /// The value of its annotation.
    pub(crate) fn quoted(&self) -> &str {
        self.find(|it| if let Value::Quoted(it) = it { Some(it.as_str()) } else { None })
            .unwrap_or("")
    }

    /// Its patch or manifest.
    pub(crate) fn yaml(&self) -> &Yaml {
        static EMPTY: LazyLock<Yaml> = LazyLock::new(|| serde_json::json!({}).into());
        self.find(|it| if let Value::Yaml(it) = it { Some(it) } else { None }).unwrap_or(&EMPTY)
    }

    fn find<'a, T>(&'a self, is_it: impl Fn(&'a Value) -> Option<T>) -> Option<T> {
        self.values.iter().find_map(is_it)
    }

    /// The object of the user's own that it is about.
    #[must_use]
    pub fn own(&self) -> Option<Own> {
        match &self.values[..] {
            [Value::Kind(kind), Value::Text(name)] => Some(Own { kind: *kind, name: name.clone() }),
            _ => None,
        }
    }
}

impl PartialEq for Deed {
    fn eq(&self, other: &Self) -> bool {
        self.is(other.row) && self.values == other.values
    }
}

impl Eq for Deed {}

impl fmt::Display for Deed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut values = self.values.iter();
        let words = self.row.words.split(' ').map(|word| match word.starts_with('<') {
            true => values.next().map_or_else(|| word.to_owned(), Value::to_string),
            false => word.to_owned(),
        });
        f.write_str(&words.collect::<Vec<_>>().join(" "))
    }
}
