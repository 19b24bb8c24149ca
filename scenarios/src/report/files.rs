//! Saves reports and scenarios without losing what is already on disk.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use simulator::checksum::is_unedited;

/// Writes `text` to `path`, creating parent directories. An interrupted write leaves the old contents intact.
pub(crate) fn write_atomically(path: &Path, text: &str) -> io::Result<()> {
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    fs::create_dir_all(folder)?;
    if path.exists() && !path.is_file() {
        return fs::write(path, text); // A special file such as /dev/stdout.
    }
    // The permissions of an ordinary new file, before the umask is applied.
    let permissions = fs::Permissions::from_mode(0o666);
    let mut file = tempfile::Builder::new().permissions(permissions).tempfile_in(folder)?;
    file.write_all(text.as_bytes())?;
    file.persist(path)?;
    Ok(())
}

/// Whether writing to `path` loses nothing of the user's: it is no regular file, or it is empty, or its checksum line
/// shows that it is as a command generated it.
pub(crate) fn is_replaceable(path: &Path) -> bool {
    !path.is_file() || fs::read_to_string(path).is_ok_and(|it| it.is_empty() || is_unedited(&it))
}

/// Returns a path at which `text` can be saved without overwriting different content. Tries `preferred` first, and then
/// appends `-2`, `-3` and so on to its file stem.
pub(crate) fn path_that_avoids_overwriting(preferred: &Path, text: &str) -> PathBuf {
    let stem = preferred.file_stem().unwrap_or_default().to_string_lossy();
    let (mut path, mut number) = (preferred.to_owned(), 1);
    while path.symlink_metadata().is_ok() && !fs::read(&path).is_ok_and(|it| it == text.as_bytes())
    {
        number += 1;
        path = preferred.with_file_name(format!("{stem}-{number}.scenario"));
    }
    path
}
