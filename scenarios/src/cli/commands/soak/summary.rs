//! Describes a whole soak run, including the time before each resume, as text, JSON, HTML and JUnit XML.

use operator::k8s::time::format_rough_duration;
use serde_json::{Value, json};

use super::{checkpoint::SoakCheckpoint, journal::save_during_run};
use crate::{
    cli::{
        SoakArgs,
        output::{junit, page::soak::SoakTimeline},
    },
    lost_output::record_error,
    report::format_count,
};

/// The HTML report and the soak log have the other stalls.
const MAX_STALL_LINES: usize = 5;

impl SoakCheckpoint {
    pub(super) fn totals_line(&self) -> String {
        format!(
            "{} scenario time: {}, {}, {} acknowledged",
            format_rough_duration(self.world),
            format_count(self.episodes, "episode"),
            format_count(self.faults, "fault"),
            format_count(self.clients.acknowledged, "write"),
        )
    }

    /// Describes the resumes, the growth of memory and the longest stalls.
    pub(super) fn summary_lines(&self) -> Vec<String> {
        let resumes = self.resumes.iter().map(|it| {
            let at = format_rough_duration(it.at);
            format!("resumed after {at}, with a new cluster and seed {}", it.seed)
        });
        let mut lines: Vec<String> = resumes.collect();
        let longest = format_rough_duration(self.longest_unbroken_run());
        lines.push(format!("longest unbroken run: {longest}"));
        lines.push(self.memory_growth().to_string());
        lines.extend(self.stalls.longest.iter().take(MAX_STALL_LINES).map(ToString::to_string));
        if self.stalls.count > MAX_STALL_LINES {
            lines.push(format!("{} long stalls in all. The soak log has each", self.stalls.count));
        }
        lines
    }

    pub(super) fn add_summary_to_record(&self, record: &mut Value) {
        let resumes =
            self.resumes.iter().map(|it| json!({"world_s": it.at.as_secs(), "seed": it.seed}));
        record["resumes"] = resumes.collect();
        record["longest_unbroken_run_s"] = self.longest_unbroken_run().as_secs().into();
        record["memory_growth"] = json!(self.memory_growth());
        record["long_stalls"] = json!(self.stalls);
    }

    pub(super) fn timeline(&self) -> SoakTimeline<'_> {
        let stalls =
            self.stalls.longest.iter().map(|it| (it.to_string(), it.instructions.join("\n")));
        SoakTimeline {
            samples: self.samples.as_slice(),
            resumes: self.resumes.iter().map(|it| it.at).collect(),
            stalls: stalls.collect(),
        }
    }

    /// Writes the JUnit report, if one was requested. `failure` is the message of a run that has not passed.
    pub(super) fn save_junit_report(
        &self,
        options: &SoakArgs,
        failure: Option<&str>,
        lines: &[String],
    ) {
        let Some(path) = &options.junit else { return };
        let output = [&[self.totals_line()], lines].concat().join("\n");
        let xml = junit::render_single_verdict("soak", self.wall.as_secs_f64(), failure, &output);
        save_during_run(path, &xml).unwrap_or_else(record_error);
    }
}
