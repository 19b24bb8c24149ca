//! Commits the whole write-ahead log (WAL) of a data directory, and makes its member the only one, just before etcd opens it.
//!
//! Invariant: a member's WAL changes only if its configuration file is that of a released quorum recovery.

use std::{io, path::Path};

use clap::Args;
use tracing::{info, warn};

use super::{
    mounted_dir::open_directory,
    protocol::{
        DATA_DIR_SETTING, EXIT_RECOVERY_ON_HOLD, EXIT_WAL_BEHIND_DATABASE, FORCE_NEW_CLUSTER_LINE,
        RECOVERY_ON_HOLD_LINE,
    },
};
use crate::database::{Database, DatabaseMetadata, WalError, force_new_cluster};

/// Arguments for committing a write-ahead log.
#[derive(Args, Clone, Debug)]
#[group(required = true, multiple = false)]
pub struct CommitWalJob {
    /// A data directory that no cluster will use again.
    #[arg(long)]
    data_dir: Option<String>,
    /// A member's etcd configuration file. Nothing happens unless it exists and is that of a quorum recovery.
    #[arg(long)]
    config_file: Option<String>,
}

#[derive(Debug, thiserror::Error)]
pub enum CommitWalError {
    /// If etcd started now, a later restart of its container could read the released file without this step.
    #[error("waiting for the operator to release the quorum recovery")]
    OnHold,
    #[error("failed to read the member's configuration file")]
    Config(#[source] io::Error),
    #[error(transparent)]
    Wal(#[from] WalError),
}

impl CommitWalError {
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            Self::OnHold => EXIT_RECOVERY_ON_HOLD,
            Self::Wal(WalError::BehindDatabase { .. }) => EXIT_WAL_BEHIND_DATABASE,
            Self::Config(_) | Self::Wal(_) => 1,
        }
    }
}

impl CommitWalJob {
    /// Returns the data directory whose log must be committed, if any. `read` returns the text of a file.
    ///
    /// # Errors
    /// Fails if the configuration file is unreadable, or holds the recovery back.
    pub fn data_dir_to_commit(
        &self,
        read: impl Fn(&str) -> io::Result<String>,
    ) -> Result<Option<String>, CommitWalError> {
        let Some(path) = &self.config_file else { return Ok(self.data_dir.clone()) };
        let config = match read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read.map_err(CommitWalError::Config)?,
        };
        // The operator writes the flag as a comment, so that etcd itself never applies it.
        let has_line = |line: &str| config.lines().any(|it| it.trim_start_matches("# ") == line);
        if has_line(RECOVERY_ON_HOLD_LINE) {
            return Err(CommitWalError::OnHold);
        }
        let dir = config.lines().find_map(|it| it.strip_prefix(DATA_DIR_SETTING));
        Ok(dir.filter(|_| has_line(FORCE_NEW_CLUSTER_LINE)).map(str::to_owned))
    }

    pub(super) async fn run(&self) -> Result<(), CommitWalError> {
        let Some(dir) = self.data_dir_to_commit(|path| std::fs::read_to_string(path))? else {
            return Ok(());
        };
        // etcd rejects a database that cannot be read.
        let applied = read_consistent_index(&dir).await.unwrap_or_default();
        match force_new_cluster(Path::new(&dir), applied) {
            Ok(entries) => info!(dir, entries, "committed the log, and removed all other members"),
            // etcd rejects such a directory, and the operator takes its exit as the evidence of data loss.
            Err(error @ (WalError::Missing | WalError::Corrupt { .. })) => warn!(dir, %error),
            // The etcd that reads a copy has the flag, which adds the member, and it takes no writes.
            Err(error @ (WalError::NotAMember | WalError::BehindDatabase { .. }))
                if self.data_dir.is_some() =>
            {
                warn!(dir, %error);
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

/// Returns the index of the last Raft entry that the database in `data_dir` has applied.
pub async fn read_consistent_index(data_dir: &str) -> Option<u64> {
    let folder = open_directory(data_dir).ok()?;
    let database = Database::open(&folder, &"member/snap/db".into()).await.ok()?;
    Some(DatabaseMetadata::read(&database).await.ok()?.consistent_index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_released_recovery_changes_a_members_log() {
        let job = CommitWalJob { data_dir: None, config_file: Some("demo-0.yaml".into()) };
        let with = |lines: &str| job.data_dir_to_commit(|_| Ok(format!("data-dir: /a\n{lines}")));
        assert_eq!(with("").expect("an ordinary member"), None);
        let released = with(&format!("# {FORCE_NEW_CLUSTER_LINE}"));
        assert_eq!(released.expect("a survivor").as_deref(), Some("/a"));
        let held = with(&format!("{FORCE_NEW_CLUSTER_LINE}\n{RECOVERY_ON_HOLD_LINE}"));
        assert!(matches!(held, Err(CommitWalError::OnHold)));
        let dropped = job.data_dir_to_commit(|_| Err(io::ErrorKind::NotFound.into()));
        assert_eq!(dropped.expect("a dropped member"), None);
    }
}
