//! Writes ConfigMap and Secret volumes to disk.
//!
//! Updates are atomic: as with the kubelet, each file is a symlink through `..data`, which points to the current
//! content.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
};

use super::bind::path_under;

const CURRENT_DATA_SYMLINK: &str = "..data";

/// Atomically replaces the contents of `folder` with `files`.
pub(super) fn replace_volume_files(
    folder: &Path,
    files: &BTreeMap<String, Vec<u8>>,
) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let old = fs::read_link(folder.join(CURRENT_DATA_SYMLINK)).ok();
    let new = next_versioned_dir_name(old.as_deref());
    fs::create_dir(folder.join(&new))?;
    for (name, content) in files {
        fs::write(path_under(&folder.join(&new), name)?, content)?;
    }
    let prepared = folder.join("..data_tmp");
    symlink(&new, &prepared)?;
    fs::rename(prepared, folder.join(CURRENT_DATA_SYMLINK))?;
    sync_file_symlinks(folder, files)?;
    old.map_or(Ok(()), |old| fs::remove_dir_all(folder.join(old)))
}

fn next_versioned_dir_name(old: Option<&Path>) -> PathBuf {
    let number = old.and_then(|path| path.to_str()?.trim_start_matches('.').parse::<u64>().ok());
    PathBuf::from(format!("..{}", number.unwrap_or(0) + 1))
}

fn sync_file_symlinks(folder: &Path, files: &BTreeMap<String, Vec<u8>>) -> io::Result<()> {
    for name in files.keys() {
        let link = path_under(folder, name)?;
        if fs::symlink_metadata(&link).is_err() {
            symlink(Path::new(CURRENT_DATA_SYMLINK).join(name), link)?;
        }
    }
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if !is_kubelet_internal_file(&name)
            && !name.to_str().is_some_and(|name| files.contains_key(name))
        {
            fs::remove_file(folder.join(name))?;
        }
    }
    Ok(())
}

/// Whether `name` is one of the kubelet's own entries, such as `..data`. ConfigMap keys cannot start with `..`.
fn is_kubelet_internal_file(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(b"..")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content(pairs: &[(&str, &str)]) -> BTreeMap<String, Vec<u8>> {
        pairs.iter().map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec())).collect()
    }

    fn visible_files(folder: &Path) -> BTreeMap<String, Vec<u8>> {
        let names = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name());
        names
            .filter(|name| !is_kubelet_internal_file(name))
            .map(|name| (name.to_str().unwrap().to_owned(), fs::read(folder.join(&name)).unwrap()))
            .collect()
    }

    #[test]
    fn directory_contains_only_latest_files() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("config");
        for pairs in [&[("a", "1"), ("b", "2")][..], &[("b", "3"), ("c", "4")], &[], &[("a", "5")]]
        {
            replace_volume_files(&folder, &content(pairs)).unwrap();
            assert_eq!(visible_files(&folder), content(pairs));
        }
    }

    #[test]
    fn old_content_does_not_pile_up() {
        let dir = tempfile::tempdir().unwrap();
        for text in ["1", "2", "3"] {
            replace_volume_files(dir.path(), &content(&[("a", text)])).unwrap();
        }
        // The content directory, the `..data` link and the file's link.
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }
}
