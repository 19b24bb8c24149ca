//! Wraps a backup agent's object store so that a planted bug can override individual operations.

use std::{fmt, sync::Arc};

use async_trait::async_trait;
use futures::stream::BoxStream;
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, path::Path,
};
use operator::agent::STORE_MOUNT;
use simulator::world::{InterceptDecision, OutgoingCall, OutgoingCallInterceptor};

pub(super) type BackingStore = Arc<dyn ObjectStore>;

/// Overrides for object store operations. The default methods delegate to the real store.
#[async_trait]
pub(super) trait ObjectStoreOverrides: fmt::Debug + Send + Sync + 'static {
    async fn put(
        &self,
        store: &BackingStore,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        store.put_opts(location, payload, options).await
    }

    async fn put_multipart(
        &self,
        store: &BackingStore,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        store.put_multipart_opts(location, options).await
    }

    async fn get(
        &self,
        store: &BackingStore,
        location: &Path,
        options: GetOptions,
    ) -> Result<GetResult> {
        store.get_opts(location, options).await
    }

    fn list(
        &self,
        store: &BackingStore,
        prefix: Option<&Path>,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        store.list(prefix)
    }
}

/// An interceptor that injects a bug into the backup agent's object store. Holds the constructor of the [`ObjectStoreOverrides`]
/// that implements the bug. Each store that the agent opens gets its own hook.
struct BuggyStoreInterceptor<O>(fn() -> O);

pub(super) fn interceptor_for_store_hook<O: ObjectStoreOverrides>(
    create_hook: fn() -> O,
) -> Arc<dyn OutgoingCallInterceptor> {
    Arc::new(BuggyStoreInterceptor(create_hook))
}

impl<O: ObjectStoreOverrides> OutgoingCallInterceptor for BuggyStoreInterceptor<O> {
    fn rule(&self, _: &OutgoingCall) -> InterceptDecision {
        InterceptDecision::Pass
    }

    fn folder(&self, path: &str, folder: BackingStore) -> BackingStore {
        if path != STORE_MOUNT {
            return folder;
        }
        Arc::new(ObjectStoreWithHook { volume: folder, hook: (self.0)() })
    }
}

#[derive(Debug)]
struct ObjectStoreWithHook<O> {
    volume: BackingStore,
    hook: O,
}

impl<O> fmt::Display for ObjectStoreWithHook<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a store with a planted bug")
    }
}

#[async_trait]
impl<O: ObjectStoreOverrides> ObjectStore for ObjectStoreWithHook<O> {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.hook.put(&self.volume, location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.hook.put_multipart(&self.volume, location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        self.hook.get(&self.volume, location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.volume.delete_stream(locations)
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.hook.list(&self.volume, prefix)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.volume.list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.volume.copy_opts(from, to, options).await
    }
}
