//! Makes host files and directories visible inside a container, using bind mounts.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use nix::{
    mount::{MsFlags, mount},
    sys::statvfs::{FsFlags, statvfs},
};

#[derive(Debug)]
pub(super) struct BindMount {
    pub(super) source: PathBuf,
    /// Absolute path in the container.
    pub(super) target: String,
    pub(super) read_only: bool,
}

impl BindMount {
    pub(super) fn mount_under(&self, root: &Path) -> io::Result<()> {
        let target = path_under(root, &self.target)?;
        if self.source.is_dir() {
            fs::create_dir_all(&target)?;
        }
        let change = |flags| mount(Some(&self.source), &target, None::<&str>, flags, None::<&str>);
        change(MsFlags::MS_BIND)?;
        if self.read_only {
            // In a user namespace, a remount must repeat the source's restrictions.
            let restrictions = FsFlags::ST_NOSUID | FsFlags::ST_NODEV | FsFlags::ST_NOEXEC;
            let kept =
                MsFlags::from_bits_truncate((statvfs(&target)?.flags() & restrictions).bits());
            change(MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY | kept)?;
        }
        Ok(())
    }
}

/// Returns `path` below `root`. Every path from a manifest goes through here, because the host's files are writable.
pub(super) fn path_under(root: &Path, path: &str) -> io::Result<PathBuf> {
    if path.split('/').any(|part| part == "..") {
        return Err(io::Error::other(format!(
            "not modelled: the simulator does not support `..` in the container path {path}"
        )));
    }
    Ok(root.join(path.trim_start_matches('/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_path_leaves_the_root() {
        let under = |path| path_under(Path::new("/root"), path).ok();
        assert_eq!(under("//tmp/a..b"), Some("/root/tmp/a..b".into()));
        assert_eq!([under(".."), under("/a/../../b")], [None, None]);
    }
}
