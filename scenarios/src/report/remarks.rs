//! What a run with an adapter tells besides its verdict.

use serde::{Deserialize, Serialize};

use super::Aspect;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Remarks {
    /// Sentences of the story that the operator does not offer.
    pub left_out: Vec<String>,
    /// What it does against rules of our own design.
    pub unscored: Vec<String>,
    /// What it needed of a world that lacks it, where it did not get there.
    pub not_modelled: Option<String>,
    /// Whether nobody could be asked for the acknowledged writes at the end.
    pub unread: bool,
    /// Longest time for which its status said more ready members than pods ran.
    pub overstated_ms: u64,
    /// The aspect in which the operator failed, if that ended the run.
    pub stopped_by: Option<Aspect>,
}

impl Remarks {
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let left_out = self.left_out.iter().map(|it| format!("not offered, and left out: {it}"));
        let unscored = self.unscored.iter().map(|it| format!("not scored: {it}"));
        let lacking =
            self.not_modelled.iter().map(|it| format!("this may be the world's fault: {it}"));
        left_out.chain(unscored).chain(lacking).collect()
    }
}
