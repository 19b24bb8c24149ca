//! Retries failed requests to the backup store, and resumes downloads after a broken connection.
//!
//! Retries go on for a fixed time instead of a fixed count, so that a backup or restore outlasts a store restart.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use object_store::{
    BackoffConfig, GetOptions, GetRange, ObjectStore, Result, RetryConfig, path::Path,
};

/// How long a failed request to the backup store is retried.
///
/// Must stay below five minutes. Retries reuse the first attempt's signature and access token, and a Google Cloud token
/// may have only five minutes left at that first attempt.
pub(super) const STORE_RETRY_TIMEOUT: Duration = Duration::from_secs(270);

const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);

pub(super) fn retry_config(timeout: Duration) -> RetryConfig {
    RetryConfig {
        backoff: BackoffConfig {
            init_backoff: Duration::from_millis(500),
            max_backoff: MAX_RETRY_DELAY,
            // Each delay is random, up to `base` times the previous one. With a base below e, the delays do not grow.
            base: 3.,
        },
        // High enough that the timeout always expires first.
        max_retries: 1000,
        retry_timeout: timeout,
    }
}

/// Streams a file from the store. A large file on a slow link can take longer than any request timeout. So if a request
/// fails after delivering some data, a new request continues from the last byte received.
pub(super) fn read_resumable(
    store: &Arc<dyn ObjectStore>,
    path: &Path,
) -> BoxStream<'static, Result<Bytes>> {
    let (store, path) = (Arc::clone(store), path.clone());
    let reading =
        ResumableDownload { store, path, at: 0, size: None, rest: None, has_progressed: false };
    stream::try_unfold(reading, ResumableDownload::next_chunk).boxed()
}

struct ResumableDownload {
    store: Arc<dyn ObjectStore>,
    path: Path,
    /// The number of bytes read so far.
    at: u64,
    size: Option<u64>,
    rest: Option<BoxStream<'static, Result<Bytes>>>,
    /// Whether the current connection has delivered any bytes. If not, a broken download is not resumed.
    has_progressed: bool,
}

impl ResumableDownload {
    async fn next_chunk(mut self) -> Result<Option<(Bytes, Self)>> {
        while self.size != Some(self.at) {
            let mut rest = match self.rest.take() {
                Some(rest) => rest,
                None => self.request_remainder().await?,
            };
            match rest.next().await {
                Some(Ok(chunk)) => {
                    self.at += chunk.len() as u64;
                    self.has_progressed |= !chunk.is_empty();
                    self.rest = Some(rest);
                    return Ok(Some((chunk, self)));
                }
                None => break,
                Some(Err(_)) if self.has_progressed => {}
                Some(Err(error)) => return Err(error),
            }
        }
        Ok(None)
    }

    async fn request_remainder(&mut self) -> Result<BoxStream<'static, Result<Bytes>>> {
        let range = (self.at > 0).then_some(GetRange::Offset(self.at));
        let from_here = GetOptions { range, ..GetOptions::default() };
        let found = self.store.get_opts(&self.path, from_here).await?;
        self.size = Some(found.meta.size);
        self.has_progressed = false;
        Ok(found.into_stream())
    }
}

#[cfg(test)]
mod tests;
