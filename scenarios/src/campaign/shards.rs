//! Reads the result files of a fuzzing campaign's shards, and checks that none is missing or from another campaign.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use crate::fuzz::shard::{FuzzShardState, ShardResult, is_result_file};

#[derive(Debug, thiserror::Error)]
pub(super) enum ShardError {
    #[error("failed to read {path}: {source}. Check the path")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error(
        "the folder {0} contains no shard result file, such as result-1-of-8.json. Pass the \
         --out folder of `scenarios fuzz` or `scenarios ci`"
    )]
    NoResult(PathBuf),
    #[error(
        "{path} is truncated or was written by another build of this program. Replace the file \
         with a complete copy, or run that shard again with this build. Parse error: {source}"
    )]
    Damaged { path: PathBuf, source: serde_json::Error },
    #[error(
        "{path} is from build {build}, but this program is build {own}. Run all shards and the merge \
         with the same build"
    )]
    OtherBuild { path: PathBuf, build: String, own: String },
    #[error(
        "{path} and {first} come from different fuzzing runs. Remove one of the two files. The \
         first is from `{campaign}`, and the second is from `{expected}`"
    )]
    OtherCampaign { path: PathBuf, campaign: String, first: PathBuf, expected: String },
    #[error("shard {shard} is given twice, as {first} and as {second}; remove one of them")]
    Duplicate { shard: String, first: PathBuf, second: PathBuf },
    #[error("shard {0} is missing; add its folder, or run it again")]
    Missing(String),
    #[error(
        "shards {first} to {last} of {count} are missing; add their folders, or run them again"
    )]
    MissingRange { first: u64, last: u64, count: u64 },
    #[error("{path} has the invalid shard number {shard}/{count}; run that shard again")]
    InvalidNumber { path: PathBuf, shard: u64, count: u64 },
    #[error("shard {shard} {why}")]
    Incomplete { shard: String, why: &'static str },
}

/// The results read from the shards of a fuzzing campaign, and any problems, such as a missing shard.
#[derive(Debug, Default)]
pub(super) struct CampaignShardResults {
    pub(super) results: BTreeMap<u64, (PathBuf, ShardResult)>,
    pub(super) problems: Vec<ShardError>,
}

impl CampaignShardResults {
    /// Reads all result files under `folders`, recursively. Only accepts results produced by `expected_build`.
    pub(super) fn read(folders: &[PathBuf], expected_build: &str) -> Self {
        let mut shards = Self::default();
        for folder in folders {
            match result_files(folder) {
                Ok(files) if files.is_empty() => {
                    shards.problems.push(ShardError::NoResult(folder.clone()));
                }
                Ok(files) => {
                    for file in files {
                        let problem = shards.add_result_file(file, expected_build).err();
                        shards.problems.extend(problem.map(|problem| *problem));
                    }
                }
                Err(source) => {
                    shards.problems.push(ShardError::Unreadable { path: folder.clone(), source });
                }
            }
        }
        shards.record_missing_or_unfinished_shards();
        shards
    }

    pub(super) fn first_shard_result(&self) -> Option<&ShardResult> {
        self.results.values().next().map(|(_, result)| result)
    }

    fn add_result_file(
        &mut self,
        path: PathBuf,
        expected_build: &str,
    ) -> Result<(), Box<ShardError>> {
        let bytes = fs::read(&path)
            .map_err(|source| ShardError::Unreadable { path: path.clone(), source })?;
        let result: ShardResult = serde_json::from_slice(&bytes)
            .map_err(|source| ShardError::Damaged { path: path.clone(), source })?;
        if !(1..=result.shards).contains(&result.shard) {
            let (shard, count) = (result.shard, result.shards);
            return Err(ShardError::InvalidNumber { path, shard, count }.into());
        }
        if result.build != expected_build {
            let (build, own) = (result.build, expected_build.to_owned());
            return Err(ShardError::OtherBuild { path, build, own }.into());
        }
        if let Some((first, other)) = self.results.values().next() {
            let (campaign, expected) = (describe_campaign(&result), describe_campaign(other));
            if campaign != expected {
                let first = first.clone();
                return Err(ShardError::OtherCampaign { path, campaign, first, expected }.into());
            }
        }
        if let Some((first, _)) = self.results.get(&result.shard) {
            let shard = format!("{}/{}", result.shard, result.shards);
            return Err(ShardError::Duplicate { shard, first: first.clone(), second: path }.into());
        }
        self.results.insert(result.shard, (path, result));
        Ok(())
    }

    fn record_missing_or_unfinished_shards(&mut self) {
        use FuzzShardState::*;
        let count = self.first_shard_result().map_or(0, |result| result.shards);
        let mut previous = 0;
        for (&number, (_, result)) in &self.results {
            self.problems.extend(missing_shards_error(previous, number - 1, count));
            previous = number;
            let why = match result.state {
                Finished => continue,
                Running => "is still running or was killed. Wait for it to finish, or run it again",
                StoppedBySignal => "was stopped by a signal. Run the shard again",
                StoppedAtFirstFailure => {
                    "stopped at its first failure. Run the shard again with --keep-going"
                }
                NothingTested => {
                    "reached its time limit before any run finished. Run the shard again with a \
                     longer duration in --for"
                }
            };
            self.problems.push(ShardError::Incomplete { shard: format!("{number}/{count}"), why });
        }
        self.problems.extend(missing_shards_error(previous, count, count));
    }
}

fn missing_shards_error(last_present: u64, last_missing: u64, count: u64) -> Option<ShardError> {
    match last_missing - last_present {
        0 => None,
        1 => Some(ShardError::Missing(format!("{last_missing}/{count}"))),
        _ => Some(ShardError::MissingRange { first: last_present + 1, last: last_missing, count }),
    }
}

/// Describes the campaign that `result` belongs to. All shards of one campaign give the same description.
fn describe_campaign(result: &ShardResult) -> String {
    let command = if result.suite.is_some() { "ci" } else { "fuzz" };
    format!("{command} {} in {} shards", result.options.join(" "), result.shards)
}

/// Returns the shards' result files under `folder`, sorted. Unreadable subdirectories, such as `lost+found`, are
/// skipped without an error. If a shard's result is in such a directory, that shard is later reported as missing.
fn result_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            files.extend(result_files(&entry.path()).unwrap_or_default());
        } else if is_result_file(&entry.path()) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::{ShardError::*, *};

    fn shard_result(shard: u64) -> ShardResult {
        ShardResult {
            build: "ours".to_owned(),
            options: vec!["--seed=1".to_owned()],
            shard,
            shards: 2,
            state: FuzzShardState::Finished,
            wall_ms: 0,
            tally: Default::default(),
            found: Vec::new(),
            examples: BTreeMap::new(),
            known: Vec::new(),
            suite: None,
        }
    }

    fn to_json(result: &ShardResult) -> String {
        serde_json::to_string(result).expect("JSON")
    }

    /// Returns the problems found when a valid first shard is read together with the files in `others`.
    fn problems_with(others: &[String]) -> Vec<ShardError> {
        let root = tempfile::tempdir().expect("a folder");
        for (index, text) in [to_json(&shard_result(1))].iter().chain(others).enumerate() {
            let folder = root.path().join(index.to_string());
            fs::create_dir(&folder).expect("created");
            fs::write(folder.join("result-1-of-2.json"), text).expect("written");
        }
        CampaignShardResults::read(&[root.path().to_owned()], "ours").problems
    }

    #[test]
    fn a_whole_campaign_has_no_problem() {
        assert!(problems_with(&[to_json(&shard_result(2))]).is_empty());
    }

    #[test]
    fn a_missing_truncated_or_duplicated_shard_is_a_problem() {
        let second = to_json(&shard_result(2));
        assert!(matches!(&problems_with(&[])[..], [ShardError::Missing(shard)] if shard == "2/2"));
        let truncated = problems_with(&[second[..second.len() / 2].to_owned()]);
        assert!(matches!(truncated[..], [ShardError::Damaged { .. }, ShardError::Missing(_)]));
        let twice = problems_with(&[second.clone(), second]);
        assert!(matches!(twice[..], [Duplicate { .. }]));
    }

    #[test]
    fn a_shard_of_another_build_or_campaign_is_left_out() {
        let other = ShardResult { build: "theirs".to_owned(), ..shard_result(2) };
        let other = problems_with(&[to_json(&other)]);
        assert!(matches!(other[..], [ShardError::OtherBuild { .. }, ShardError::Missing(_)]));
        let options = vec!["--seed=9".to_owned()];
        let other_options = ShardResult { options, ..shard_result(2) };
        for other in [other_options, ShardResult { shards: 3, ..shard_result(2) }] {
            let other = problems_with(&[to_json(&other)]);
            assert!(matches!(other[..], [OtherCampaign { .. }, Missing(_)]));
        }
    }

    #[test]
    fn a_shard_number_outside_the_campaign_is_rejected() {
        for (shard, shards) in [(1, 0), (0, 2), (3, 2)] {
            let found = problems_with(&[to_json(&ShardResult { shards, ..shard_result(shard) })]);
            assert!(matches!(found[..], [InvalidNumber { .. }, Missing(_)]));
        }
    }

    #[test]
    fn consecutive_missing_shards_are_one_problem() {
        let only = ShardResult { shards: 100_000, ..shard_result(2) };
        let results = BTreeMap::from([(2, (PathBuf::new(), only))]);
        let mut shards = CampaignShardResults { results, problems: Vec::new() };
        shards.record_missing_or_unfinished_shards();
        let found = shards.problems;
        assert!(matches!(found[..], [Missing(_), MissingRange { first: 3, last: 100_000, .. }]));
    }

    #[test]
    fn a_shard_that_did_not_finish_is_a_problem() {
        use FuzzShardState::{NothingTested, Running, StoppedAtFirstFailure, StoppedBySignal};
        for state in [Running, StoppedBySignal, StoppedAtFirstFailure, NothingTested] {
            let found = problems_with(&[to_json(&ShardResult { state, ..shard_result(2) })]);
            assert!(matches!(found[..], [ShardError::Incomplete { .. }]), "{state:?}");
            // The report already puts this word in front of every problem.
            assert!(!found[0].to_string().contains("incomplete"), "{state:?}");
        }
    }
}
