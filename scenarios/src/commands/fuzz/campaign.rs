//! A campaign while it runs.
//!
//! Owns: what becomes of each outcome, until the last word.
//! Always holds: a failure is on disk before it is told: its scenario, its page and the JUnit report.
//! Deliberately does not know: which seeds there are, and how a report looks.

use std::{fs, time::Duration};

use simulator::determinism::wall_time;

use super::{
    remembered::{Now, Remembered},
    worker::arguments_of,
};
use crate::{
    cli::Fuzz,
    commands::{CommandFailed, save},
    faults::Fault,
    fuzz::{
        crew::Crew,
        found::{self, Found, faults, written},
        generate, situations,
        tally::Tally,
        worker::{Answer, Task},
    },
    report::Verdict,
    scenario::Scenario,
    show::{campaign as show, progress::Progress},
    stop_signal::{self, StopSignal},
};

pub(super) struct Campaign<'a> {
    pub(super) options: &'a Fuzz,
    pub(super) kinds: &'a [Fault],
    tally: Tally,
    pub(super) found: Vec<Found>,
    pub(super) remembered: Remembered,
    began: Duration,
    /// Time on the wall for all seeds, once they are over.
    took: Option<Duration>,
    pub(super) progress: Progress,
    /// When a line of progress was written last.
    told: Duration,
}

/// What has come of it.
pub(in crate::commands) struct Over {
    pub(in crate::commands) verdict: Verdict,
    pub(in crate::commands) stopped: Option<StopSignal>,
    pub(in crate::commands) runs: u64,
    pub(in crate::commands) found: Vec<Found>,
}

impl<'a> Campaign<'a> {
    /// Refuses places that nothing can be written to, before anything runs.
    pub(super) fn begin(options: &'a Fuzz, kinds: &'a [Fault]) -> Result<Self, CommandFailed> {
        let began = wall_time();
        let campaign = Self {
            options,
            kinds,
            tally: Tally::of(situations::to_reach(kinds)),
            found: Vec::new(),
            remembered: Remembered::in_folder(&options.out),
            began,
            took: None,
            progress: Progress::on_stderr(),
            told: began,
        };
        let folder = options.out.display();
        fs::create_dir_all(&options.out).map_err(|error| {
            CommandFailed::BadInput(format!("error: failed to make the folder {folder}: {error}"))
        })?;
        campaign.report().map_err(CommandFailed::into_bad_input)?;
        eprintln!("{}", show::name(options));
        Ok(campaign)
    }

    /// What earlier campaigns have found: it is tried first.
    pub(super) fn remembered(&self) -> Vec<Task> {
        let (index, of) = (self.options.shard.index as usize, self.options.shard.of as usize);
        self.remembered.tasks().into_iter().skip(index).step_by(of).collect()
    }

    /// Runs everything, or until it is enough.
    pub(super) fn run(
        &mut self,
        tasks: impl Iterator<Item = Task> + Send,
    ) -> Result<(), CommandFailed> {
        let options = self.options;
        let crew = Crew {
            jobs: options.jobs,
            arguments: arguments_of(options),
            limit: Duration::from_secs(options.limit_s),
        };
        let until = options.lasting.map(|span| self.began + span.duration());
        let is_over = || {
            let is_late = until.is_some_and(|until| wall_time() >= until);
            is_late || stop_signal::received().is_some()
        };
        // Another build makes another story of a seed, whose failure would take the place of the file.
        let kept = self.remembered.seeds();
        let tasks = tasks.filter(move |task| task.is_remembered || !kept.contains(&task.seed));
        let mut heard = Ok(());
        let ran = crew.run(tasks, is_over, |answer| match self.hear(answer) {
            Ok(goes_on) => goes_on,
            Err(error) => {
                heard = Err(error);
                false
            }
        });
        self.took = Some(wall_time() - self.began);
        self.progress.clear();
        ran.map_err(no_process)?;
        heard
    }

    /// Whether to go on after this outcome.
    fn hear(&mut self, answer: Answer) -> Result<bool, CommandFailed> {
        let Some(answer) = self.news(answer) else { return Ok(true) };
        self.tally.add(&answer.attempt);
        let passed = answer.attempt.passed();
        if !passed {
            self.keep(answer)?;
        }
        let wanted = self.options.wanted().map(|it| it.div_ceil(self.options.shard.of));
        let line = self.tally.progress(
            wanted.map(|wanted| wanted + self.remembered.len() as u64),
            self.options.lasting.map(|it| it.duration()),
            wall_time() - self.began,
            self.options.jobs,
        );
        self.tell(&line);
        let reached = |times| self.tally.missing(times).is_empty();
        let enough = self.options.until_reached.is_some_and(reached);
        Ok((passed || self.options.keep_going) && !enough)
    }

    /// What is told of something that was found before, unless it is a failure again.
    fn news(&mut self, answer: Answer) -> Option<Answer> {
        if !answer.is_remembered {
            return Some(answer);
        }
        let file = found::file(&self.options.out, answer.attempt.seed);
        let file = file.display();
        let news = match self.remembered.now(answer.attempt) {
            Now::Fails(attempt) => return Some(Answer { attempt, ..answer }),
            Now::Passes => format!("{file}: found by an earlier campaign, and passes now"),
            Now::FailsAsKnown(known) => format!("{file}: fails as is known: {known}"),
        };
        self.progress.clear();
        eprintln!("{news}");
        None
    }

    fn keep(&mut self, answer: Answer) -> Result<(), CommandFailed> {
        let seed = answer.attempt.seed;
        if self.found.iter().any(|found| found.attempt.seed == seed) {
            return Ok(()); // The file has a smaller one.
        }
        let remembered = self.remembered.scenario(seed).filter(|_| answer.is_remembered).cloned();
        let file = found::file(&self.options.out, seed);
        let scenario = match remembered {
            // As it is, with what people have written into it.
            Some(remembered) => remembered,
            None => {
                let made_up = generate::scenario(seed, self.kinds);
                let text = written(&made_up, &answer.attempt, self.options.planted, false);
                self.write(&text, &answer)?;
                made_up
            }
        };
        self.found.push(Found {
            scenario: file.to_string_lossy().into_owned(),
            faults: faults(&scenario),
            tried: 0,
            reproduce: found::reproduce(&file, seed, self.options.planted),
            attempt: answer.attempt,
        });
        self.report()?;
        self.progress.clear();
        eprint!("{}", self.found.last().map(show::failure).unwrap_or_default());
        Ok(())
    }

    /// Writes the scenario, and the page if there is one.
    pub(super) fn write(&self, scenario: &Scenario, answer: &Answer) -> Result<(), CommandFailed> {
        let file = found::file(&self.options.out, answer.attempt.seed);
        let page = answer.page.iter().map(|page| (file.with_extension("html"), page.clone()));
        for (path, text) in [(file.clone(), scenario.to_string())].into_iter().chain(page) {
            save(&path, &text).map_err(|error| {
                let path = path.display();
                CommandFailed::Cannot(format!("error: failed to write {path}: {error}"))
            })?;
        }
        Ok(())
    }

    /// Writes what there is to report by now.
    pub(super) fn report(&self) -> Result<(), CommandFailed> {
        let Some(path) = &self.options.junit else { return Ok(()) };
        save(path, &show::junit(&self.shown())).map_err(|error| {
            let path = path.display();
            CommandFailed::Cannot(format!("error: failed to write --junit {path}: {error}"))
        })
    }

    /// Shows how far it is: always on a terminal, and in a log every so often.
    pub(super) fn tell(&mut self, line: &str) {
        self.progress.show(line);
        let now = wall_time();
        if !self.progress.is_seen() && (now - self.told).as_secs() >= self.options.tell_every_s {
            self.told = now;
            eprintln!("{line}");
        }
    }

    /// The last reports, and the verdict.
    pub(super) fn conclude(self) -> Result<Over, CommandFailed> {
        self.report()?;
        let shown = self.shown();
        if self.options.json {
            println!("{:#}", show::document(&shown));
        } else {
            print!("{}", show::text(&shown));
        }
        let (verdict, stopped) = (shown.verdict, shown.stopped);
        Ok(Over { verdict, stopped, runs: self.tally.runs, found: self.found })
    }

    fn shown(&self) -> show::Campaign<'_> {
        let verdicts = self.found.iter().map(|found| found.attempt.verdict());
        let mut verdict = verdicts.fold(Verdict::Pass, Verdict::worse);
        let is_missing = |times| !self.tally.missing(times).is_empty();
        if self.took.is_some() && self.options.until_reached.is_some_and(is_missing) {
            verdict = verdict.worse(Verdict::Liveness);
        }
        let is_too_short = self.options.lasting.is_some() && self.tally.runs == 0;
        if self.took.is_some() && is_too_short && stop_signal::received().is_none() {
            verdict = verdict.worse(Verdict::Liveness);
        }
        show::Campaign {
            tally: &self.tally,
            found: &self.found,
            wall: self.took.unwrap_or_else(|| wall_time() - self.began),
            options: self.options,
            verdict,
            stopped: stop_signal::received(),
        }
    }
}

pub(super) fn no_process(why: std::io::Error) -> CommandFailed {
    CommandFailed::Cannot(format!("error: failed to start another process: {why}"))
}
