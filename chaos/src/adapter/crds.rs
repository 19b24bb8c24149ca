//! Loads the CRDs that an adapter lists under `install`.
//!
//! Other documents in those files are ignored, so an adapter can name a complete release manifest.

use std::{
    fs,
    path::{Path, PathBuf},
};

use serde_json::Value;

use super::{Adapter, AdapterError};
use crate::text;

impl Adapter {
    /// Loads the adapter's CRDs. Each path is looked up in the adapter's directory, then in the ancestors of the
    /// path `operator_binary`, then in the current directory.
    ///
    /// # Errors
    /// Fails if a path is missing, cannot be parsed, or contains no CRD.
    pub fn load_crds(&self, operator_binary: &Path) -> Result<Vec<Value>, AdapterError> {
        let mut all = Vec::new();
        for named in &self.install {
            let folders = self.folder.as_deref().into_iter().chain(operator_binary.ancestors());
            let mut places = folders.map(|folder| folder.join(named)).chain([named.clone()]);
            let path = places.find(|place| place.exists());
            let path = path.ok_or_else(|| AdapterError::NoDefinitions(named.clone()))?;
            let before = all.len();
            for path in manifest_files(&path) {
                all.extend(read_crds(&path).map_err(|why| AdapterError::Wrong { path, why })?);
            }
            if all.len() == before {
                let why = "the file or directory contains no CustomResourceDefinition".to_owned();
                return Err(AdapterError::Wrong { path, why });
            }
        }
        Ok(all)
    }
}

/// Returns the files that `kubectl apply -f` would read for `path`.
fn manifest_files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(path) else { return vec![path.to_owned()] };
    let is_manifest = |path: &PathBuf| {
        path.extension().is_some_and(|it| it == "yaml" || it == "yml" || it == "json")
    };
    let mut files: Vec<_> = entries.flatten().map(|it| it.path()).filter(is_manifest).collect();
    files.sort();
    files
}

fn read_crds(path: &Path) -> Result<Vec<Value>, String> {
    let text = text::read_file(path).map_err(|error| error.to_string())?;
    let mut all: Vec<Value> =
        serde_saphyr::from_multiple(&text).map_err(|error| error.to_string())?;
    all.retain(|it| it["kind"] == "CustomResourceDefinition");
    Ok(all)
}
