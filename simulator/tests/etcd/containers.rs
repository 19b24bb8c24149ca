//! Extracts etcd binaries from the official images, for machines that have Docker but no configured etcd.
//!
//! The binaries run as ordinary processes, so that test scripts can pause members, fill their disks and delete their
//! data.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
};

use testcontainers::{GenericImage, TestcontainersError, runners::SyncRunner as _};

/// The etcd versions for which recorded responses exist.
const VERSIONS: [&str; 2] = ["3.5.21", "3.6.16"];

/// Returns the path of the etcd binary for each version, extracting it if necessary.
pub(crate) fn programs() -> Result<Vec<PathBuf>, TestcontainersError> {
    VERSIONS.into_iter().map(extract_binary).collect()
}

fn extract_binary(version: &str) -> Result<PathBuf, TestcontainersError> {
    let program = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("etcd-{version}"));
    if program.exists() {
        return Ok(program);
    }
    let image = GenericImage::new("gcr.io/etcd-development/etcd", &format!("v{version}"));
    let half = program.with_extension(std::process::id().to_string());
    image.start()?.copy_file_from("/usr/local/bin/etcd", half.as_path())?;
    fs::set_permissions(&half, Permissions::from_mode(0o755))?;
    fs::rename(&half, &program)?;
    Ok(program)
}
