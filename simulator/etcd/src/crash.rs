//! Builds the text that a panicking etcd writes to its container log: a log line, a message and a goroutine stack.
//!
//! The text comes from templates in `crash/`, which were recorded from etcd 3.5.21 and 3.6.16. This module only fills
//! in the version, time, path, message and addresses.

use std::fmt;

use super::version::Version;

pub(super) const PANIC_EXIT_CODE: i32 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum EtcdPanic {
    /// The leader's commit index is beyond the end of this member's log, so data was lost.
    LogLost {
        commit: u64,
        last: u64,
    },
    Database {
        path: String,
    },
}

impl fmt::Display for EtcdPanic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LogLost { commit, last } => write!(
                f,
                "tocommit({commit}) is out of range [lastIndex({last})]. Was the raft log \
                 corrupted, truncated, or lost?"
            ),
            Self::Database { .. } => f.write_str("failed to open database"),
        }
    }
}

impl EtcdPanic {
    pub(super) fn output_lines(&self, version: Version, time: impl fmt::Display) -> Vec<String> {
        let old = version < Version::new(3, 6, 0);
        let (template, path) = match self {
            Self::LogLost { .. } if old => (include_str!("crash/log_lost-3.5.txt"), ""),
            Self::LogLost { .. } => (include_str!("crash/log_lost-3.6.txt"), ""),
            Self::Database { path } if old => {
                (include_str!("crash/database-3.5.txt"), path.as_str())
            }
            Self::Database { path } => (include_str!("crash/database-3.6.txt"), path.as_str()),
        };
        let text = template.replace("{version}", &version.to_string());
        let text = text.replace("{time}", &time.to_string()).replace("{path}", path);
        text.replace("{message}", &self.to_string()).lines().map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_tail_contains_the_panic_message() {
        let crash = EtcdPanic::LogLost { commit: 9, last: 0 };
        for version in [Version::new(3, 5, 21), Version::new(3, 6, 16)] {
            let text = crash.output_lines(version, "now").join("\n");
            let end = &text[text.len() - 2000..];
            assert!(end.contains("\npanic: tocommit(9) is out of range [lastIndex(0)]. Was"));
            assert!(!text.contains("{message}") && !text.contains("{time}"));
        }
    }
}
