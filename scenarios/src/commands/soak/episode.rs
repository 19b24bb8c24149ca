//! The episode that a long life is in.
//!
//! Owns: what is kept of it: enough to tell it, to draw it and to play it on a cluster of its own.
//! Always holds: of earlier episodes nothing is kept.

use std::time::Duration;

use crate::{
    commands::recording::Recording,
    report::{Report, Subject},
    run::{Episode, Event, Ran},
    scenario::{Expectation, Instruction, RunAs, Scenario, Span, Step, actions::cluster::CREATE},
};

#[derive(Clone, Default)]
pub(super) struct Current {
    episode: Option<Episode>,
    recording: Recording,
}

impl Current {
    pub(super) fn hear(&mut self, event: &Event) {
        if let Event::Episode(episode) = event {
            self.episode = Some((**episode).clone());
            self.recording = Recording::default();
        }
        self.recording.add(event.clone());
    }

    /// What happened in it, in the words of a scenario; the beginning has none.
    pub(super) fn lines(&self) -> Vec<String> {
        let Some(episode) = &self.episode else { return Vec::new() };
        let cluster = &episode.cluster;
        let mut lines = vec![format!(
            "episode {}, which began with {} members of {}:",
            episode.number, cluster.size, cluster.version
        )];
        lines.extend(episode.step.instructions.iter().map(|it| format!("  {it}")));
        lines
    }

    /// A file that plays it on a new cluster, and its page. What it takes may be older than the
    /// episode: then the life itself has to be lived again.
    pub(super) fn written(
        mut self,
        beginning: &Scenario,
        subject: Subject,
        ran: Ran,
        wall: Duration,
    ) -> (Scenario, String) {
        let seed = subject.seed;
        let report = self.recording.report(subject, ran, wall);
        let scenario = match self.episode {
            None => {
                let run_as = RunAs { seed: Some(seed), ..beginning.run_as.clone() };
                Scenario { run_as, ..beginning.clone() }
            }
            Some(episode) => alone(beginning, &episode, seed, &report),
        };
        let page = self.recording.page(&report, &scenario);
        (scenario, page)
    }
}

fn alone(beginning: &Scenario, episode: &Episode, seed: u64, report: &Report) -> Scenario {
    let mut instructions = vec![CREATE.once()];
    let count = episode.cluster.size;
    let within = Span::from_millis(600_000);
    instructions
        .extend(within.map(|within| Instruction::Expect(Expectation::Members { count, within })));
    let reason = report.reason.as_deref().unwrap_or_default();
    Scenario {
        story: vec![
            format!("Episode {} of `scenarios soak`, seed {seed}.", episode.number),
            format!("{}: {}", report.verdict, reason.replace('\n', " ").trim()),
        ],
        run_as: RunAs { seed: Some(seed), ..beginning.run_as.clone() },
        cluster: episode.cluster.clone(),
        steps: vec![Step { title: "create".to_owned(), instructions }, episode.step.clone()],
        ..beginning.clone()
    }
}
