//! Provides etcd binaries from the official images, for machines that have Docker but no configured etcd.
//!
//! The binaries run as ordinary processes, so that test scripts can pause members, fill their disks and delete their
//! data.

use std::path::{Path, PathBuf};

use etcd_images::{TestcontainersError, extract_binary};

/// The etcd versions for which recorded responses exist.
const VERSIONS: [&str; 2] = ["3.5.21", "3.6.16"];

/// Returns the path of the etcd binary for each version, extracting it if necessary.
pub(crate) fn programs() -> Result<Vec<PathBuf>, TestcontainersError> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    VERSIONS.into_iter().map(|version| extract_binary(version, folder)).collect()
}
