//! How runs are shown.
//!
//! Owns: the outputs: text and a page with a picture for people, JSON and JUnit for machines.
//! Always holds: what is shown is in the report; JSON is one document on standard output.

pub mod campaign;
pub mod card;
pub mod corpus;
pub mod human;
pub mod index;
pub mod json;
pub mod junit;
mod markup;
pub mod page;
pub mod paint;
pub mod progress;
pub mod summary;
pub mod table;

use std::time::Duration;

use crate::{
    report::{Report, Subject},
    run::Event,
    scenario::Scenario,
};

/// Something that shows runs while they go.
pub trait Show: Send {
    fn begin(&mut self, subject: &Subject, scenario: &Scenario);

    /// Something happened in it.
    fn event(&mut self, event: &Event);

    /// It came to its end.
    fn end(&mut self, report: &Report);

    /// All of them did.
    fn conclude(&mut self, _: &[Report]) {}
}

/// Shows nothing, of a run that goes on beside others.
pub(crate) struct Unseen;

impl Show for Unseen {
    fn begin(&mut self, _: &Subject, _: &Scenario) {}

    fn event(&mut self, _: &Event) {}

    fn end(&mut self, _: &Report) {}
}

/// Seconds with two digits: `12.34 s`.
pub(crate) fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

/// How long something took: as [`seconds`], and from ten minutes on as people say it.
pub(crate) fn took(time: Duration) -> String {
    let all = time.as_secs();
    let (hours, minutes, left) = (all / 3600, all / 60 % 60, all % 60);
    match hours {
        0 if minutes < 10 => seconds(time),
        0 => format!("{minutes} min {left} s"),
        _ => format!("{hours} h {minutes} min {left} s"),
    }
}

/// Short times in milliseconds, longer ones in seconds.
pub(crate) fn short(time: Duration) -> String {
    if time < Duration::from_secs(1) {
        format!("{} ms", time.as_millis())
    } else {
        format!("{:.1} s", time.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_times_are_told_as_people_do() {
        let told = |millis| took(Duration::from_millis(millis));
        assert_eq!(told(12_340), "12.34 s");
        assert_eq!(told(605_910), "10 min 5 s");
        assert_eq!(told(3_602_250), "1 h 0 min 2 s");
    }
}
