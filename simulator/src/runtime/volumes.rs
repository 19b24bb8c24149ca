//! The contents of persistent and `emptyDir` volumes.
//!
//! A persistent volume keeps its data until it is deleted. An `emptyDir` is deleted with its pod.

use std::collections::BTreeMap;

use crate::{
    etcd::Disk,
    kubernetes::runtime::{Container, Volume},
};

#[derive(Default)]
pub(super) struct PodVolumeDisks {
    persistent: BTreeMap<String, Disk>,
    /// The `emptyDir` volumes, keyed by pod UID and mount path.
    scratch: BTreeMap<(String, String), Disk>,
}

impl PodVolumeDisks {
    /// Returns the container's disks by mount path, creating them on first use.
    pub(super) fn mount(&mut self, pod_uid: &str, container: &Container) -> BTreeMap<String, Disk> {
        let mut disks = BTreeMap::new();
        for (path, volume) in &container.mounts {
            let disk = match volume {
                Volume::Files(_) => continue,
                Volume::Persistent { volume } => {
                    let (volume, folder) = volume.split_once('/').unwrap_or((volume, ""));
                    self.persistent.entry(volume.to_owned()).or_default().with_sub_path(folder)
                }
                Volume::Scratch => {
                    self.scratch.entry((pod_uid.to_owned(), path.clone())).or_default().clone()
                }
            };
            disks.insert(path.clone(), disk);
        }
        disks
    }

    pub(super) fn persistent_disk(&self, volume: &str) -> Option<Disk> {
        self.persistent.get(volume).cloned()
    }

    /// Deletes a persistent volume. Later writes by a process that still has it mounted are lost.
    pub(super) fn delete_persistent_volume(&mut self, volume: &str) {
        if let Some(disk) = self.persistent.remove(volume) {
            disk.erase();
        }
    }

    pub(super) fn delete_empty_dirs(&mut self, pod_uid: &str) {
        self.scratch.retain(|(pod, _), _| pod != pod_uid);
    }
}

/// Returns the files of the container's mounted ConfigMaps and Secrets, by absolute path.
pub(super) fn mounted_files(container: &Container) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for (path, volume) in &container.mounts {
        if let Volume::Files(content) = volume {
            files.extend(prefix_files_with_mount_path(path, content));
        }
    }
    files
}

pub(super) fn prefix_files_with_mount_path<'a>(
    mount_path: &'a str,
    files: &'a BTreeMap<String, Vec<u8>>,
) -> impl Iterator<Item = (String, Vec<u8>)> + 'a {
    let folder = mount_path.trim_end_matches('/');
    files.iter().map(move |(name, bytes)| (format!("{folder}/{name}"), bytes.clone()))
}
