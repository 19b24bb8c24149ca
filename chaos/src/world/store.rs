//! Injects outages and slow transfers into the backup store.
//!
//! Invariants: these faults never change stored data. A transfer that a fault has slowed stays slow after the fault
//! ends.

use std::{
    fmt, io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use async_trait::async_trait;
use futures::{StreamExt, stream::BoxStream};
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, path::Path,
};
use operator::agent::STORE_MOUNT;
use parking_lot::Mutex;
use simulator::{s3, world::AgentVolumeWrapperFn};
use tokio::time::sleep;

const SLOW_SNAPSHOT_TRANSFER_DELAY: Duration = Duration::from_secs(70);

const SNAPSHOT_FILE_SUFFIXES: [&str; 4] = [".db", ".db.zst", ".db.age", ".db.zst.age"];

const SNAPSHOT_TO_OTHER_FILE_DELAY_RATIO: u32 = 100;

/// The active faults of the backup store. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct BackupStoreFaults {
    /// The store fails all reads and writes.
    pub away: Arc<AtomicBool>,
    /// Each snapshot transfer takes more than a minute.
    pub slow: Arc<AtomicBool>,
    /// How long the transfer of a snapshot takes without a fault.
    snapshot_time: Arc<Mutex<Duration>>,
}

impl BackupStoreFaults {
    pub(super) fn volume_wrapper_that_injects_faults(&self) -> Arc<AgentVolumeWrapperFn> {
        let faults = self.clone();
        Arc::new(move |path: &str, store: Arc<dyn ObjectStore>| -> Arc<dyn ObjectStore> {
            match path {
                STORE_MOUNT => Arc::new(FaultyStore { store, faults: faults.clone() }),
                _ => store,
            }
        })
    }

    pub fn set_snapshot_transfer_duration(&self, time: Duration) {
        *self.snapshot_time.lock() = time;
    }

    /// Returns how long the transfer of a snapshot takes if it starts now.
    #[must_use]
    pub fn snapshot_transfer_duration(&self) -> Duration {
        let usual = *self.snapshot_time.lock();
        if self.slow.load(Relaxed) { usual.max(SLOW_SNAPSHOT_TRANSFER_DELAY) } else { usual }
    }

    fn file_transfer_time(&self, file: &str) -> Duration {
        if SNAPSHOT_FILE_SUFFIXES.iter().any(|ending| file.ends_with(ending)) {
            return self.snapshot_transfer_duration();
        }
        *self.snapshot_time.lock() / SNAPSHOT_TO_OTHER_FILE_DELAY_RATIO
    }

    fn fail_if_store_is_down(&self) -> Result<()> {
        if !self.away.load(Relaxed) {
            return Ok(());
        }
        let stale = io::Error::new(io::ErrorKind::StaleNetworkFileHandle, "Stale file handle");
        Err(Error::Generic { store: "volume", source: Box::new(stale) })
    }

    async fn simulate_transfer(&self, file: &Path) -> Result<()> {
        self.fail_if_store_is_down()?;
        let time = self.file_transfer_time(file.as_ref());
        if !time.is_zero() {
            sleep(time).await;
        }
        self.fail_if_store_is_down()
    }
}

impl s3::S3FaultSource for BackupStoreFaults {
    fn delay(&self, method: &str, path: &str) -> Duration {
        let transfers = matches!(method, "GET" | "PUT") && !self.away.load(Relaxed);
        if transfers { self.file_transfer_time(path) } else { Duration::ZERO }
    }

    fn trouble(&self) -> s3::S3Fault {
        if self.away.load(Relaxed) { s3::S3Fault::Unavailable } else { s3::S3Fault::None }
    }
}

#[derive(Debug)]
struct FaultyStore {
    store: Arc<dyn ObjectStore>,
    faults: BackupStoreFaults,
}

impl fmt::Display for FaultyStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.store.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for FaultyStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.faults.simulate_transfer(location).await?;
        self.store.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.faults.simulate_transfer(location).await?;
        self.store.put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        if options.head {
            self.faults.fail_if_store_is_down()?;
        } else {
            self.faults.simulate_transfer(location).await?;
        }
        self.store.get_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let reachable = self.faults.fail_if_store_is_down();
        reachable.map_or_else(error_stream, |()| self.store.delete_stream(locations))
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.faults.fail_if_store_is_down().map_or_else(error_stream, |()| self.store.list(prefix))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.faults.fail_if_store_is_down()?;
        self.store.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.faults.fail_if_store_is_down()?;
        self.store.copy_opts(from, to, options).await
    }
}

fn error_stream<T: Send + 'static>(error: Error) -> BoxStream<'static, Result<T>> {
    futures::stream::iter([Err(error)]).boxed()
}

#[cfg(test)]
mod tests {
    use object_store::{ObjectStoreExt, memory::InMemory};
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn store_faults_apply_only_while_active() {
        let faults = BackupStoreFaults::default();
        let store =
            faults.volume_wrapper_that_injects_faults()(STORE_MOUNT, Arc::new(InMemory::new()));
        let put = async |file: &str| {
            let (began, path) = (Instant::now(), Path::from(file));
            let done = store.put(&path, "a".into()).await;
            done.map(|_| began.elapsed())
        };
        assert_eq!(put("a.db").await.ok(), Some(Duration::ZERO));
        faults.slow.store(true, Relaxed);
        assert_eq!(put("b.db").await.ok(), Some(SLOW_SNAPSHOT_TRANSFER_DELAY));
        assert_eq!(put("b.json").await.ok(), Some(Duration::ZERO));
        faults.away.store(true, Relaxed);
        assert!(put("c.json").await.is_err());
        faults.away.store(false, Relaxed);
        assert!(put("c.json").await.is_ok());
    }

    #[test]
    fn the_bucket_has_the_same_speed_and_faults() {
        use s3::S3FaultSource;
        let faults = BackupStoreFaults::default();
        faults.set_snapshot_transfer_duration(Duration::from_secs(10));
        assert_eq!(faults.delay("PUT", "/backups/a.db.zst"), Duration::from_secs(10));
        assert_eq!(faults.delay("GET", "/backups/a.json"), Duration::from_millis(100));
        assert_eq!(faults.delay("HEAD", "/backups/a.db"), Duration::ZERO);
        faults.slow.store(true, Relaxed);
        assert_eq!(faults.delay("GET", "/backups/a.db"), SLOW_SNAPSHOT_TRANSFER_DELAY);
        assert_eq!(faults.trouble(), s3::S3Fault::None);
        faults.away.store(true, Relaxed);
        assert_eq!(faults.trouble(), s3::S3Fault::Unavailable);
    }
}
