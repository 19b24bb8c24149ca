//! Records the current episode (one round of changes and faults) of a soak run, so that it can be reported and replayed
//! on a new cluster. Earlier episodes are discarded.

use std::time::Duration;

use super::stalls::LongStall;
use crate::{
    cli::commands::recording::RunRecording,
    report::{
        RunParameters,
        run::{Episode, RunEvent, RunOutcomeWithTrace},
    },
    scenario::{
        Expectation, Instruction, Scenario, ScenarioOptions, Span, Step, actions::cluster::CREATE,
    },
};

#[derive(Clone, Default)]
pub(super) struct CurrentEpisode {
    episode: Option<Episode>,
    recording: RunRecording,
}

impl CurrentEpisode {
    pub(super) fn record_event(&mut self, event: &RunEvent) {
        if let RunEvent::Episode(episode) = event {
            self.episode = Some((**episode).clone());
            self.recording = RunRecording::default();
        }
        self.recording.record_event(event.clone());
    }

    /// Attributes a stall to this episode. `None` before the first episode starts.
    pub(super) fn attribute_stall(
        &self,
        stall: Duration,
        at: Duration,
        seed: u64,
    ) -> Option<LongStall> {
        let Episode { number, step, .. } = self.episode.as_ref()?;
        Some(LongStall {
            stall_ms: stall.as_millis() as u64,
            world_s: at.as_secs(),
            seed,
            episode: *number,
            title: step.title.clone(),
            instructions: step.instructions.iter().map(ToString::to_string).collect(),
        })
    }

    /// Returns a heading and the current episode's instructions, in scenario file syntax. Empty before the first
    /// episode starts.
    pub(super) fn episode_summary_lines(&self) -> Vec<String> {
        let Some(episode) = &self.episode else { return Vec::new() };
        let cluster = &episode.cluster;
        let mut lines = vec![format!(
            "episode {} of the soak run started at cluster size {} on etcd {}. Its instructions \
             were:",
            episode.number, cluster.size, cluster.version
        )];
        lines.extend(episode.step.instructions.iter().map(|it| format!("  {it}")));
        lines
    }

    /// Converts this episode (one round of a soak run) into a standalone scenario and an HTML report.
    ///
    /// The scenario starts from a new cluster, so it cannot reproduce a failure that depends on earlier episodes. For
    /// such a failure, repeat the whole soak run.
    pub(super) fn into_scenario_and_page(
        mut self,
        initial_scenario: &Scenario,
        parameters: RunParameters,
        result: RunOutcomeWithTrace,
        wall_time: Duration,
    ) -> (Scenario, String) {
        let seed = parameters.seed;
        let report = self.recording.build_report(parameters, result, wall_time);
        let run_as = ScenarioOptions { seed: Some(seed), ..initial_scenario.run_as.clone() };
        let mut scenario = Scenario { run_as, ..initial_scenario.clone() };
        if let Some(Episode { number, cluster, step }) = self.episode {
            let reason = report.reason.as_deref().unwrap_or_default();
            scenario.story = vec![
                format!("Episode {number} of `scenarios soak`, seed {seed}."),
                format!("{}: {}", report.verdict, reason.replace('\n', " ").trim()),
            ];
            scenario.unscripted = step.is_unscripted();
            scenario.steps = vec![cluster_creation_step(cluster.size), step];
            scenario.cluster = cluster;
        }
        let page = self.recording.render_page(&report, &scenario);
        (scenario, page)
    }
}

pub(super) fn cluster_creation_step(count: u32) -> Step {
    let expect = |within| Instruction::Expect(Expectation::Members { count, within });
    let mut instructions = vec![CREATE.to_instruction()];
    instructions.extend(Span::from_millis(600_000).map(expect));
    Step { title: "create".to_owned(), instructions }
}
