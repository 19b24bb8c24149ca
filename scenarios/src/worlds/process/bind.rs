//! Makes host files and directories visible inside a container, using bind mounts.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use nix::mount::{MsFlags, mount};

#[derive(Debug)]
pub(super) struct BindMount {
    pub(super) source: PathBuf,
    /// Absolute path in the container.
    pub(super) target: String,
    pub(super) read_only: bool,
}

impl BindMount {
    pub(super) fn mount_under(&self, root: &Path) -> io::Result<()> {
        let target = path_under_container_root(root, &self.target);
        if self.source.is_dir() {
            fs::create_dir_all(&target)?;
        }
        let change = |flags| mount(Some(&self.source), &target, None::<&str>, flags, None::<&str>);
        change(MsFlags::MS_BIND)?;
        if self.read_only {
            change(MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY)?;
        }
        Ok(())
    }
}

pub(super) fn path_under_container_root(root: &Path, path: &str) -> PathBuf {
    root.join(path.trim_start_matches('/'))
}
