//! Extracts etcd binaries from the official images. Needs Docker.

use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

pub use testcontainers::TestcontainersError;
use testcontainers::{GenericImage, runners::SyncRunner as _};

/// Returns the path of the etcd binary of `version` in `folder`, extracting it if necessary.
pub fn extract_binary(version: &str, folder: &Path) -> Result<PathBuf, TestcontainersError> {
    let program = folder.join(format!("etcd-{version}"));
    if program.exists() {
        return Ok(program);
    }
    let image = GenericImage::new("gcr.io/etcd-development/etcd", &format!("v{version}"));
    let partial = program.with_extension(std::process::id().to_string());
    image.start()?.copy_file_from("/usr/local/bin/etcd", partial.as_path())?;
    fs::set_permissions(&partial, Permissions::from_mode(0o755))?;
    fs::rename(&partial, &program)?;
    Ok(program)
}
