//! The option `--manifest`, which several commands share.

use std::{
    path::PathBuf,
    sync::{Arc, OnceLock},
};

use clap::Args;

use crate::{
    manifest::{Manifest, ManifestError, Subject},
    report::run::WorldKind,
};

/// The option `--manifest`.
#[derive(Clone, Debug, Default, Args)]
#[non_exhaustive]
pub struct ManifestOption {
    /// Test the EtcdCluster in this YAML or JSON file, with the Nodes, StorageClasses and other objects beside it. May be
    /// repeated; `-` is standard input.
    #[arg(long, value_name = "FILE")]
    pub manifest: Vec<PathBuf>,
    /// Clones share this, because standard input can be read only once.
    #[arg(skip)]
    loaded: Arc<OnceLock<Arc<Manifest>>>,
}

impl ManifestOption {
    /// Returns the manifest, if the option was given. The first call reads it, and prints its notes.
    ///
    /// Call this after the world is prepared, which may run the command again in a child process.
    pub(crate) fn load(&self, world: WorldKind) -> Result<Option<Arc<Manifest>>, ManifestError> {
        if !self.manifest.is_empty() && self.loaded.get().is_none() {
            let is_simulated = world != WorldKind::Kube;
            let manifest = Manifest::load(&self.manifest, Subject::NewCluster, is_simulated)?;
            manifest.notes.lines().iter().for_each(|line| eprintln!("{line}"));
            self.loaded.get_or_init(|| Arc::new(manifest));
        }
        Ok(self.loaded.get().cloned())
    }

    pub(crate) fn to_args(&self) -> impl Iterator<Item = String> {
        self.manifest.iter().flat_map(|it| ["--manifest".to_owned(), it.display().to_string()])
    }
}
