//! Whether a fault can hit whom it names, as far as a file alone tells.
//!
//! Owns: the mistakes in aiming that are refused before anything runs.
//! Always holds: where a member may be there by then, it is left to the run to find out.

use chaos::fault::{Target, Trigger};

use super::{
    Action, Instruction, Span,
    actions::cluster::{CREATE, SCALE},
    slot,
    words::Word,
};
use crate::faults::ScheduledFault;

/// What there is to aim at, while a file is read.
pub(super) struct Aims {
    /// The most pods that there can be. Unknown once anything has happened for which an operator may add one.
    pub(super) pods: Option<u32>,
    pub(super) has_zones: bool,
}

impl Aims {
    /// Tells the next instruction.
    pub(super) fn tell(&mut self, instruction: &Instruction) -> Result<(), String> {
        match instruction {
            Instruction::Do(Action::User(deed)) if deed.is(&CREATE) || deed.is(&SCALE) => {
                self.pods = self.pods.map(|pods| pods.max(deed.number()));
            }
            Instruction::Do(Action::User(_)) => self.pods = None,
            Instruction::Do(Action::Strike(strike)) => {
                self.check(strike)?;
                self.pods = None;
            }
            _ => {}
        }
        Ok(())
    }

    fn check(&self, ScheduledFault { trigger, fault }: &ScheduledFault) -> Result<(), String> {
        if matches!(trigger, Trigger::Every(span, _) if *span < Span::SECOND) {
            return Err("a fault comes once a second at most: say `every 1s` or longer".to_owned());
        }
        if let Some((one, other)) = fault.target().zip(fault.peer()) {
            let is_the_same = one == other && matches!(one, Target::Leader | Target::Ordinal(_));
            if is_the_same || one.is_group() || other.is_group() {
                return Err(
                    "a link is between two members, such as `the leader and a follower`".to_owned()
                );
            }
        }
        let pods = self.pods.filter(|_| *trigger == Trigger::Now);
        fault.target().into_iter().chain(fault.peer()).try_for_each(|whom| match (whom, pods) {
            (Target::Zone, _) if !self.has_zones => {
                Err("there are no zones: say `volumes in zones` before the first step".to_owned())
            }
            (Target::Ordinal(ordinal), Some(pods)) if ordinal >= pods => {
                Err(format!("there is no {whom} among {pods}: members are numbered from 0"))
            }
            (Target::Followers(count), Some(pods)) if count >= pods => {
                Err(format!("there are no {whom} among {pods}: one of them leads"))
            }
            _ => Ok(()),
        })
    }
}

/// What is wrong with the words of a fault that name a pod of another cluster.
pub(super) fn stranger(words: &[Word], cluster: &str) -> Option<String> {
    let mut pods = words.iter().filter_map(slot::pod);
    let (name, ordinal) = pods.find(|(name, _)| !name.eq_ignore_ascii_case(cluster))?;
    Some(format!(
        "`{name}-{ordinal}` is no pod of this cluster: did you mean `{cluster}-{ordinal}`?"
    ))
}
