//! Tracks faults that tested nothing, so that a passing run can report them: those that never triggered, found no
//! target, were healed immediately, or had no expectation after them.

use super::{LOOK_EVERY, Run, Stopped};
use crate::{
    faults::Fault,
    report::{Aspect, Untested, Verdict, WhyUntested},
    scenario::Expectation,
};

impl Run<'_> {
    /// Checks an expectation and marks the preceding faults as tested. `NoViolation` does not mark them, because it
    /// does not wait.
    pub(super) async fn judge(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        if let Err(mut stopped) = self.expect(expectation).await {
            if [Verdict::Safety, Verdict::Liveness].contains(&stopped.verdict) {
                stopped.aspect = self.aspect_of(expectation, stopped.verdict);
            }
            return Err(stopped);
        }
        if *expectation != Expectation::NoViolation {
            self.unjudged.clear();
        }
        Ok(())
    }

    fn aspect_of(&self, failed: &Expectation, verdict: Verdict) -> Option<Aspect> {
        Some(match failed {
            Expectation::NoViolation => Aspect::of_rule(self.violations().first()?.invariant),
            Expectation::NothingLeft { .. }
            | Expectation::OnlyVolumesLeft { .. }
            | Expectation::OwnUntouched => Aspect::Manners,
            Expectation::WritesReadable | Expectation::SameData if verdict == Verdict::Safety => {
                Aspect::Data
            }
            _ => Aspect::GetsThere,
        })
    }

    /// Records the faults that `heal everything` cancels or ends before they can take effect.
    pub(super) fn call_off(&mut self) {
        let young = self.faults.younger_than(LOOK_EVERY, self.user.elapsed());
        self.unjudged.retain(|fault| !young.contains(fault));
        self.note_untested(self.faults.announced(), WhyUntested::CalledOff);
        self.note_untested(young, WhyUntested::LastedNoTime);
    }

    /// Records a fault that found no target. Soak runs skip this to keep memory bounded.
    pub(super) fn missed(&mut self, fault: &Fault) {
        if !self.leaves_out_what_cannot_be_done {
            self.note_untested(vec![fault.to_string()], WhyUntested::HitNobody);
        }
    }

    /// Records a line of an unscripted scenario that was skipped.
    pub(super) fn skip(&mut self, line: &impl ToString, why: &str) {
        self.note(format!("skipped `{}`: {why}", line.to_string()));
        self.note_untested(vec![line.to_string()], WhyUntested::Skipped);
    }

    /// Returns all faults that tested nothing. Call at the end of a passing run.
    pub(super) fn untested(&mut self) -> Vec<Untested> {
        self.note_untested(self.faults.announced(), WhyUntested::RunWasOver);
        let unjudged = std::mem::take(&mut self.unjudged);
        self.note_untested(unjudged, WhyUntested::NothingExpected);
        std::mem::take(&mut self.untested)
    }

    fn note_untested(&mut self, faults: Vec<String>, why: WhyUntested) {
        for untested in faults.into_iter().map(|fault| Untested { fault, why }) {
            if !self.untested.contains(&untested) {
                self.untested.push(untested);
            }
        }
    }
}
