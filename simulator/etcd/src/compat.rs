//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{Disk, LaunchOptions, LogEntryId, ProcessHandle, Version};

pub mod root {
    #[deprecated]
    pub use crate::LaunchOptions as Launch;
    #[deprecated]
    pub use crate::ProcessExit as Exit;
    #[deprecated]
    pub use crate::ProcessHandle as Running;
    #[deprecated]
    pub use crate::{
        DataDirSummary as Contents, LogEntryId as Mark, ParseVersionError as NotAVersion,
        RestoreError as RestoreFailed, StatusSnapshot as Glance,
    };
}

impl Disk {
    #[deprecated = "renamed to `with_sub_path`"]
    pub fn below(&self, folder: &str) -> Self {
        self.with_sub_path(folder)
    }

    #[deprecated = "renamed to `contains_raft_entry`"]
    pub fn has(&self, mark: &LogEntryId) -> bool {
        self.contains_raft_entry(mark)
    }
}

impl LaunchOptions {
    #[deprecated = "renamed to `client_listen_host`"]
    pub fn listens_on(&self) -> Option<String> {
        self.client_listen_host()
    }
}

impl ProcessHandle {
    #[deprecated = "renamed to `flip_database_bit`"]
    pub fn damage_database(&self) -> bool {
        self.flip_database_bit()
    }
}

impl Version {
    #[deprecated = "renamed to `to_cluster_version`"]
    pub const fn of_cluster(self) -> Self {
        self.to_cluster_version()
    }
}

impl crate::disk::Disk {
    #[deprecated = "renamed to `data_dir_summaries`"]
    pub fn contents(&self) -> Vec<crate::contents::DataDirSummary> {
        self.data_dir_summaries()
    }

    #[deprecated = "renamed to `corrupt_wal`"]
    pub fn corrupt(&self) {
        self.corrupt_wal()
    }

    #[deprecated = "renamed to `non_etcd_files`"]
    pub fn files(&self) -> std::sync::Arc<object_store::memory::InMemory> {
        self.non_etcd_files()
    }

    #[deprecated = "renamed to `has_no_wal`"]
    pub fn is_empty(&self) -> bool {
        self.has_no_wal()
    }

    #[deprecated = "renamed to `set_fsync_latency`"]
    pub fn set_sync_time(&self, time: std::time::Duration) {
        self.set_fsync_latency(time)
    }

    #[deprecated = "renamed to `reset_fsync_latency`"]
    pub fn reset_sync_time(&self) {
        self.reset_fsync_latency()
    }

    #[deprecated = "renamed to `member_and_cluster_ids`"]
    pub fn identity(&self, path: &str) -> Option<(u64, u64)> {
        self.member_and_cluster_ids(path)
    }
}

impl crate::process::ProcessHandle {
    #[deprecated = "renamed to `status_snapshot`"]
    pub fn glance(&self) -> Option<crate::status_snapshot::StatusSnapshot> {
        self.status_snapshot()
    }

    #[deprecated = "renamed to `predict_http_status`"]
    pub fn status_at_once(&self, port: u16, path: &str) -> Option<u16> {
        self.predict_http_status(port, path)
    }

    #[deprecated = "renamed to `call_counts`"]
    pub fn calls(&self) -> std::collections::BTreeMap<&'static str, u64> {
        self.call_counts()
    }

    #[deprecated = "renamed to `update_mounted_files`"]
    pub fn refresh_files(&self, changed: std::collections::BTreeMap<String, Vec<u8>>) {
        self.update_mounted_files(changed)
    }

    #[deprecated = "renamed to `flip_database_bit`"]
    pub fn corrupt_database(&self) -> bool {
        self.flip_database_bit()
    }
}
