//! Reads Kubernetes objects from a file, or from the files of a folder.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;
use simulator_kubernetes::{ClusterError, parse_manifest};

use crate::error::CheckError;

/// Returns each file that has objects, in name order. Like kubectl, this skips subfolders and other file types.
pub(super) fn read_manifests(path: &Path) -> Result<Vec<(PathBuf, Vec<Value>)>, CheckError> {
    let unreadable = |source| CheckError::Unreadable { path: path.to_owned(), source };
    let mut paths = vec![path.to_owned()];
    if path.is_dir() {
        let entries = fs::read_dir(path).map_err(unreadable)?;
        paths = entries.map(|it| Ok(it?.path())).collect::<Result<_, _>>().map_err(unreadable)?;
        paths.retain(|it| is_manifest(it));
        paths.sort();
    }
    let files = paths.into_iter().map(|path| read_objects(&path).map(|objects| (path, objects)));
    let mut files: Vec<_> = files.collect::<Result<_, _>>()?;
    files.retain(|(_, objects)| !objects.is_empty());
    if files.is_empty() { Err(CheckError::NoManifests(path.to_owned())) } else { Ok(files) }
}

fn is_manifest(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default();
    // Editors and macOS leave hidden files with the same extension.
    let is_hidden = path.file_name().is_some_and(|it| it.as_encoded_bytes().starts_with(b"."));
    ["yaml", "yml", "json"].iter().any(|it| extension.eq_ignore_ascii_case(it))
        && !is_hidden
        && !path.is_dir()
}

fn read_objects(path: &Path) -> Result<Vec<Value>, CheckError> {
    if path.file_stem().is_some_and(|it| it == "kustomization") {
        return Err(CheckError::Kustomization(path.to_owned()));
    }
    let bytes =
        fs::read(path).map_err(|source| CheckError::Unreadable { path: path.into(), source })?;
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    if is_malformed {
        return Err(CheckError::Encoding(path.to_owned()));
    }
    match parse_manifest(&text) {
        Err(ClusterError::EmptyManifest) => Ok(Vec::new()),
        parsed => {
            parsed.map_err(|source| CheckError::InvalidManifest { path: path.into(), source })
        }
    }
}
