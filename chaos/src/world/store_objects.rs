//! The objects of all backup stores in a simulated world, on volumes and in the S3 bucket.

use std::sync::Arc;

use bytes::Bytes;

use jiff::Timestamp;

use simulator::{kubernetes::api::resource::PERSISTENT_VOLUMES, s3::S3};

use super::{PodAccess, Volume};

/// A snapshot, manifest or log file in a backup store. Holds the content so that a removed file can be put back.
#[derive(Clone)]
pub(crate) struct BackupStoreFile {
    pub key: String,
    content: Bytes,
    modified: Timestamp,
    store: BackupObjectLocation,
}

#[derive(Clone)]
enum BackupObjectLocation {
    Volume(Arc<dyn Volume>),
    Bucket(S3),
}

impl BackupStoreFile {
    /// Removes the object from its store, bypassing any active store fault.
    pub(crate) fn remove(&self) {
        match &self.store {
            BackupObjectLocation::Volume(volume) => volume.remove_file(&self.key),
            BackupObjectLocation::Bucket(s3) => drop(s3.bucket().remove(&self.key)),
        }
    }

    /// Writes this removed object back to its backup store, unless the store now has another object with the same key.
    pub(crate) fn restore_if_absent(&self) {
        let content = self.content.clone();
        match &self.store {
            BackupObjectLocation::Volume(volume) => {
                volume.create_file_if_absent(&self.key, content)
            }
            BackupObjectLocation::Bucket(s3) => {
                s3.bucket().insert_if_absent(&self.key, content, self.modified)
            }
        }
    }
}

impl PodAccess {
    /// Returns every object in every backup store, oldest first.
    pub(crate) fn list_backup_store_objects(&self) -> Vec<BackupStoreFile> {
        let in_bucket = self.bucket_objects().into_iter().filter_map(|(key, content)| {
            let modified = self.s3.bucket().last_modified(&key)?;
            let store = BackupObjectLocation::Bucket(self.s3.clone());
            Some(BackupStoreFile { key, content, modified, store })
        });
        let volumes = self.world.with_api_server_state(|api| api.list(&PERSISTENT_VOLUMES, None));
        let disks = volumes
            .iter()
            .filter_map(|it| self.containers.volume(it["metadata"]["name"].as_str()?));
        let on_volumes = disks.flat_map(backup_objects_on_volume);
        let mut objects: Vec<_> = in_bucket.chain(on_volumes).collect();
        objects.sort_by_key(|object| object.modified);
        objects
    }
}

fn backup_objects_on_volume(volume: Arc<dyn Volume>) -> impl Iterator<Item = BackupStoreFile> {
    volume.list_files().into_iter().filter_map(move |(key, modified)| {
        let content = volume.read_file(&key)?;
        let store = BackupObjectLocation::Volume(Arc::clone(&volume));
        Some(BackupStoreFile { key, content, modified, store })
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;

    use simulator::{
        net::run_in_real_time,
        world::{SimWorld, WorldOptions},
    };
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::world::SimPods;

    /// Sends a request to the bucket from a new host, and returns the status code.
    async fn request(pods: &SimPods, method: &str, body: &str) -> String {
        let client = pods.access.world.net().add_host("client").unwrap();
        let mut stream =
            pods.access.world.connector(client).connect("s3.test", 9000).await.unwrap();
        let length = body.len();
        let head = format!("{method} /backups/a.json HTTP/1.1\r\ncontent-length: {length}");
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
        let mut status_line = [0; 12];
        stream.read_exact(&mut status_line).await.unwrap();
        String::from_utf8_lossy(&status_line[9..]).into_owned()
    }

    #[test]
    fn an_object_in_the_bucket_can_be_removed_and_put_back() {
        let run = run_in_real_time(1, async |simulation| {
            let options = WorldOptions::new(simulation.seed);
            let sim = SimWorld::start(&simulation, options, Vec::new()).await.unwrap();
            let pods = SimPods::new(&sim, simulation.net.clone());
            pods.start_s3().await.unwrap();
            assert_eq!(request(&pods, "PUT", "{}").await, "200");
            assert_eq!(pods.access.bucket_objects(), [("a.json".to_owned(), Bytes::from("{}"))]);
            let object = pods.access.list_backup_store_objects().remove(0);
            object.remove();
            assert_eq!(request(&pods, "GET", "").await, "404");
            object.restore_if_absent();
            assert_eq!(request(&pods, "GET", "").await, "200");
            pods.store.away.store(true, Relaxed);
            assert_eq!(request(&pods, "GET", "").await, "503");
        });
        run.unwrap();
    }
}
