//! Records the current episode of a soak run, so that it can be reported and replayed on a new cluster. Earlier
//! episodes are discarded.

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

    /// Describes the current episode as scenario sentences. Empty before the first episode.
    pub(super) fn lines(&self) -> Vec<String> {
        let Some(episode) = &self.episode else { return Vec::new() };
        let cluster = &episode.cluster;
        let mut lines = vec![format!(
            "episode {}, which started with {} members on etcd {}:",
            episode.number, cluster.size, cluster.version
        )];
        lines.extend(episode.step.instructions.iter().map(|it| format!("  {it}")));
        lines
    }

    /// Returns a scenario that replays the episode on a new cluster, and its HTML page. A failure that depends on
    /// earlier episodes only reproduces by rerunning the whole soak.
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
