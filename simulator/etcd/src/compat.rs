//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{Disk, Launch, LogEntryId, Running, Version};

pub mod root {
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

    #[deprecated = "renamed to `contains_entry`"]
    pub fn has(&self, mark: &LogEntryId) -> bool {
        self.contains_entry(mark)
    }
}

impl Launch {
    #[deprecated = "renamed to `client_listen_host`"]
    pub fn listens_on(&self) -> Option<String> {
        self.client_listen_host()
    }
}

impl Running {
    #[deprecated = "renamed to `corrupt_database`"]
    pub fn damage_database(&self) -> bool {
        self.corrupt_database()
    }
}

impl Version {
    #[deprecated = "renamed to `to_cluster_version`"]
    pub const fn of_cluster(self) -> Self {
        self.to_cluster_version()
    }
}
