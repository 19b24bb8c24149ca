//! The build version and shard number that identify one part of a fuzzing run that is split across machines.

use std::{fmt, str::FromStr, sync::LazyLock};

/// The version, plus the commit if `BUILD_COMMIT` was set at build time. A seed only reproduces a run on the same
/// build. The commit is not read from git, because that would force a rebuild after every commit.
pub(crate) static BUILD_VERSION: LazyLock<String> = LazyLock::new(|| {
    let commit =
        option_env!("BUILD_COMMIT").filter(|it| !it.is_empty()).map(|it| format!(" ({it})"));
    format!("{}{}", env!("CARGO_PKG_VERSION"), commit.unwrap_or_default())
});

/// One of several equal parts of a campaign or test suite, written `I/N` on the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shard {
    /// The zero-based index of this shard.
    pub index: u64,
    pub of: u64,
}

impl Shard {
    /// Returns the items that belong to this shard. Items are assigned to the shards in turn.
    pub(crate) fn select_shard_items<T>(self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        items.into_iter().skip(self.index as usize).step_by(self.of as usize).collect()
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index + 1, self.of)
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts = text.split_once('/').and_then(|(index, of)| {
            let (index, of) = (index.parse::<u64>().ok()?, of.parse::<u64>().ok()?);
            (1..=of).contains(&index).then(|| Self { index: index - 1, of })
        });
        parts.ok_or_else(|| {
            format!("`{text}` is not a valid shard. Write I/N, such as 3/8 for shard 3 of 8")
        })
    }
}
