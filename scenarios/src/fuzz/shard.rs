//! The result file that each shard (part) of a fuzzing campaign writes, and that `scenarios merge` reads.

use std::{
    collections::BTreeMap,
    fs::File,
    hash::{DefaultHasher, Hash, Hasher},
    io::{self, Read},
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use super::{failure::FuzzFailure, group::KnownFailureCause, stats::CampaignStats};
use crate::{
    fuzz::{BUILD_VERSION, Shard},
    report::{Report, Verdict},
};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShardResult {
    /// Identifies the build that produced this result; see [`build_id`].
    pub build: String,
    /// The options of `scenarios fuzz` that all shards of one campaign share.
    pub options: Vec<String>,
    /// The number of this shard, from 1.
    pub shard: u64,
    pub shards: u64,
    pub state: FuzzShardState,
    pub wall_ms: u64,
    pub tally: CampaignStats,
    pub found: Vec<FuzzFailure>,
    /// The text of the example scenario for each failure group, by seed.
    pub examples: BTreeMap<u64, String>,
    pub known: Vec<KnownFailureCause>,
    /// The results of the scenario files that `scenarios ci` ran before fuzzing; `None` for `scenarios fuzz`.
    pub suite: Option<ScenarioSuiteResult>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FuzzShardState {
    Running,
    StoppedBySignal,
    StoppedAtFirstFailure,
    /// The time limit expired before the first run finished.
    NothingTested,
    Finished,
}

/// The results of the scenario files that `scenarios ci` runs before fuzzing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ScenarioSuiteResult {
    pub runs: usize,
    /// The number of failed runs whose scenario is marked `known to fail`.
    pub known: usize,
    pub failed: Vec<FailedScenario>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FailedScenario {
    pub scenario: String,
    pub seed: u64,
    pub verdict: Verdict,
    pub reason: String,
    pub explanation: Vec<String>,
    pub reproduce: String,
}

impl ScenarioSuiteResult {
    pub(crate) fn from_reports(reports: &[Report]) -> Self {
        let failed = reports
            .iter()
            .filter(|report| report.verdict_ignoring_known_failure() != Verdict::Pass);
        let failed = failed.map(|report| FailedScenario {
            scenario: report.subject.scenario.clone(),
            seed: report.subject.seed,
            verdict: report.verdict,
            reason: report.reason.clone().unwrap_or_default(),
            explanation: report.failure_explanation(),
            reproduce: report.subject.reproduce.clone(),
        });
        let known = reports.iter().filter(|report| report.known.is_some()).count();
        Self { runs: reports.len(), known, failed: failed.collect() }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.runs += other.runs;
        self.known += other.known;
        self.failed.extend(other.failed);
    }
}

/// The outcome of merging the shards of a fuzzing campaign: how many were merged, what is missing, and the combined
/// results of the scenario files.
#[derive(Debug, Default)]
pub(crate) struct ShardMergeSummary {
    pub joined: usize,
    pub shards: u64,
    /// Reasons why the report is incomplete. A report with any such reason never passes.
    pub problems: Vec<String>,
    pub suite: ScenarioSuiteResult,
}

/// The path of a shard's result. Shards can share a folder, because each has its own file.
pub(crate) fn shard_result_path(folder: &Path, shard: Shard) -> PathBuf {
    folder.join(format!("result-{}-of-{}.json", shard.index + 1, shard.of))
}

pub(crate) fn is_result_file(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str());
    let shard = name.and_then(|name| name.strip_prefix("result-")?.strip_suffix(".json"));
    shard.is_some_and(|shard| shard.replace("-of-", "/").parse::<Shard>().is_ok())
}

/// Identifies this build: by its commit if `BUILD_COMMIT` was set, and otherwise by its executable.
pub(crate) fn build_id() -> io::Result<String> {
    /// The number of leading bytes of the executable that are hashed. They contain the linker's unique build ID.
    const EXECUTABLE_BYTES_TO_HASH: u64 = 16 * 1024;
    if option_env!("BUILD_COMMIT").is_some_and(|commit| !commit.is_empty()) {
        return Ok(BUILD_VERSION.clone());
    }
    let executable = File::open(std::env::current_exe()?)?;
    let (length, mut head) = (executable.metadata()?.len(), Vec::new());
    executable.take(EXECUTABLE_BYTES_TO_HASH).read_to_end(&mut head)?;
    let mut hasher = DefaultHasher::new();
    (length, head).hash(&mut hasher);
    Ok(format!("{} (executable {:016x})", *BUILD_VERSION, hasher.finish()))
}
