//! Planted bugs in the backup agent. They change which member it reads, which requests it sends, or how its writes
//! reach the store.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream::BoxStream};
use object_store::{
    GetOptions, GetResult, MultipartUpload, ObjectMeta, ObjectStore, ObjectStoreExt,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, memory::InMemory, path::Path,
};
use simulator::world::{InterceptDecision, OutgoingCall, OutgoingCallInterceptor};
use tokio::time::sleep;

use super::{
    grpc,
    store::{BackingStore, ObjectStoreOverrides, interceptor_for_store_hook},
};

/// A deliberately injected bug that lets the backup agent read stale data. The agent always connects to the same member
/// (ordinal 2), healthy or not, and its reads are serializable instead of linearizable.
struct StaleReadInterceptor;

/// Protobuf encoding of `RangeRequest.serializable = true` (field 7).
const PROTOBUF_SERIALIZABLE_READ_FLAG: [u8; 2] = [0x38, 1];

impl OutgoingCallInterceptor for StaleReadInterceptor {
    fn rule(&self, _: &OutgoingCall) -> InterceptDecision {
        InterceptDecision::Pass
    }

    fn member(&self, host: &str) -> Option<String> {
        let (name, domain) = host.split_once('.')?;
        let (cluster, last) = name.rsplit_once('-')?;
        // The log archiver dials the client Service, whose hostname lacks the members' subdomain.
        let service = if last == "client" { format!("{cluster}.") } else { String::new() };
        Some(format!("{cluster}-2.{service}{domain}"))
    }

    fn request(&self, call: &OutgoingCall, body: &Bytes) -> Option<Bytes> {
        let serializable =
            |message: Vec<u8>| [message, PROTOBUF_SERIALIZABLE_READ_FLAG.to_vec()].concat();
        (call.name == "Range").then(|| grpc::rewrite_message(body, serializable))?
    }
}

/// Returns an interceptor that makes the backup agent read from a member that may be stale. It implements the
/// deliberately injected bugs `reads-any-member` and `follows-any-member`.
pub(super) fn interceptor_for_stale_read_bug() -> Arc<dyn OutgoingCallInterceptor> {
    Arc::new(StaleReadInterceptor)
}

pub(super) fn bug_that_deletes_older_backups() -> Arc<dyn OutgoingCallInterceptor> {
    interceptor_for_store_hook(|| KeepOnlyLatestBackupHook)
}

pub(super) fn ignore_existing_backups_bug() -> Arc<dyn OutgoingCallInterceptor> {
    interceptor_for_store_hook(|| EmptyStoreListingHook)
}

pub(super) fn manifest_uploaded_before_snapshot_bug() -> Arc<dyn OutgoingCallInterceptor> {
    interceptor_for_store_hook(DelayedSnapshotUploadHook::default)
}

#[derive(Debug)]
struct KeepOnlyLatestBackupHook;

#[async_trait]
impl ObjectStoreOverrides for KeepOnlyLatestBackupHook {
    async fn put(
        &self,
        store: &BackingStore,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        if location.as_ref().ends_with(".json") {
            let own = location.as_ref().trim_end_matches(".json").to_owned();
            let files: Vec<ObjectMeta> = store.list(None).try_collect().await?;
            for file in files.iter().filter(|it| !it.location.as_ref().starts_with(&own)) {
                store.delete(&file.location).await?;
            }
        }
        store.put_opts(location, payload, options).await
    }
}

#[derive(Debug)]
struct EmptyStoreListingHook;

#[async_trait]
impl ObjectStoreOverrides for EmptyStoreListingHook {
    fn list(&self, _: &BackingStore, _: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        futures::stream::empty().boxed()
    }
}

const SNAPSHOT_UPLOAD_DELAY: Duration = Duration::from_secs(2);

/// Planted bug: holds each snapshot in memory, and uploads it only after its manifest is in the backup store.
#[derive(Debug, Default)]
struct DelayedSnapshotUploadHook {
    held: InMemory,
}

impl DelayedSnapshotUploadHook {
    async fn upload_buffered_snapshot(&self, store: &BackingStore, manifest: &Path) -> Result<()> {
        let snapshot = Path::from(manifest.as_ref().replace(".json", ".db"));
        let Ok(held) = self.held.get(&snapshot).await else { return Ok(()) };
        let bytes = held.bytes().await?;
        sleep(SNAPSHOT_UPLOAD_DELAY).await;
        store.put(&snapshot, bytes.into()).await?;
        self.held.delete(&snapshot).await
    }
}

#[async_trait]
impl ObjectStoreOverrides for DelayedSnapshotUploadHook {
    async fn put(
        &self,
        store: &BackingStore,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        if location.as_ref().ends_with(".db") {
            return self.held.put_opts(location, payload, options).await;
        }
        let put = store.put_opts(location, payload, options).await?;
        self.upload_buffered_snapshot(store, location).await?;
        Ok(put)
    }

    async fn put_multipart(
        &self,
        _: &BackingStore,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.held.put_multipart_opts(location, options).await
    }

    async fn get(
        &self,
        store: &BackingStore,
        location: &Path,
        options: GetOptions,
    ) -> Result<GetResult> {
        match self.held.get_opts(location, options.clone()).await {
            Err(_) => store.get_opts(location, options).await,
            held => held,
        }
    }
}
