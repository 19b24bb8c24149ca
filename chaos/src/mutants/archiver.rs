//! Planted (deliberately injected) bugs in the log archiver, which copies etcd's changes to the backup store. Each bug
//! hides the damage that it does: every file stays readable, and the revision ranges in the file names show no gap.

use std::{io, sync::Arc};

use async_trait::async_trait;
use object_store::{Error, PutOptions, PutPayload, PutResult, Result, path::Path};
use parking_lot::Mutex;
use serde_json::Value;
use simulator::world::OutgoingCallInterceptor;

use super::store::{BackingStore, ObjectStoreOverrides, interceptor_for_store_hook};

const LOG_FILE_SUFFIX: &str = ".jsonl.zst";
const FILE_NAME_REVISION_DIGITS: usize = 19;

type EditChangeLogLinesFn = fn(&mut Vec<Value>);

/// Planted bug: the log archiver loses its first file, and names the second file as if it covered both.
pub(super) fn dropped_log_file_bug() -> Arc<dyn OutgoingCallInterceptor> {
    interceptor_for_store_hook(FirstLogFileDroppingHook::default)
}

pub(super) fn archiver_omits_leases_bug() -> Arc<dyn OutgoingCallInterceptor> {
    interceptor_for_store_hook(|| {
        LogEditingHook(|lines| lines.retain(|line| line.get("lease").is_none()))
    })
}

pub(super) fn partial_transaction_bug() -> Arc<dyn OutgoingCallInterceptor> {
    interceptor_for_store_hook(|| {
        LogEditingHook(|lines| {
            if let Some(second) = index_of_second_write_in_transaction(lines) {
                lines.remove(second);
            }
        })
    })
}

pub(super) fn reordered_transaction_bug() -> Arc<dyn OutgoingCallInterceptor> {
    interceptor_for_store_hook(|| {
        LogEditingHook(|lines| {
            if let Some(second) = index_of_second_write_in_transaction(lines) {
                lines.swap(second - 1, second);
            }
        })
    })
}

fn index_of_second_write_in_transaction(lines: &[Value]) -> Option<usize> {
    let revision = |line: &Value| line["kv"]["mod_revision"].as_i64();
    let same =
        |pair: &[Value]| revision(&pair[0]).is_some() && revision(&pair[0]) == revision(&pair[1]);
    lines.windows(2).position(same).map(|first| first + 1)
}

fn edit_compressed_lines(compressed: &[u8], change: EditChangeLogLinesFn) -> io::Result<Vec<u8>> {
    let text = zstd::decode_all(compressed)?;
    let lines = text.split(|it| *it == b'\n').filter(|line| !line.is_empty());
    let mut lines = lines.map(serde_json::from_slice).collect::<Result<Vec<Value>, _>>()?;
    change(&mut lines);
    let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
    zstd::encode_all(text.as_bytes(), 1)
}

#[derive(Debug)]
struct LogEditingHook(EditChangeLogLinesFn);

#[async_trait]
impl ObjectStoreOverrides for LogEditingHook {
    async fn put(
        &self,
        store: &BackingStore,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        if !location.as_ref().ends_with(LOG_FILE_SUFFIX) {
            return store.put_opts(location, payload, options).await;
        }
        let bytes: Vec<u8> = payload.iter().flatten().copied().collect();
        let other = edit_compressed_lines(&bytes, self.0)
            .map_err(|error| Error::Generic { store: "log", source: error.into() })?;
        store.put_opts(location, other.into(), options).await
    }
}

#[derive(Debug, Default)]
struct FirstLogFileDroppingHook {
    /// The first revision in the dropped log file, and whether the next file has been renamed to hide the gap. `None`
    /// until a file has been dropped.
    skipped: Mutex<Option<(String, bool)>>,
}

impl FirstLogFileDroppingHook {
    /// Returns where to store an uploaded log file, or `None` to drop the file.
    ///
    /// The first file with revisions is dropped, and the second is renamed to hide the gap. For example, if revisions
    /// 1-5 are dropped, the file with 6-9 is named as if it held 1-9. All other files are stored at `location`.
    fn upload_path_unless_dropped(&self, location: &Path) -> Option<Path> {
        let name = location.filename().unwrap_or_default();
        let (first, rest) = name.split_at_checked(FILE_NAME_REVISION_DIGITS).unwrap_or_default();
        let last = rest.get(1..=FILE_NAME_REVISION_DIGITS).unwrap_or_default();
        let mut skipped = self.skipped.lock();
        if last < first {
            // The file contains no revisions.
            return Some(location.clone());
        }
        match skipped.as_mut() {
            None => {
                *skipped = Some((first.to_owned(), false));
                None
            }
            Some((_, true)) => Some(location.clone()),
            Some((earlier, is_covered)) => {
                *is_covered = true;
                Some(Path::from(location.as_ref().replacen(name, &format!("{earlier}{rest}"), 1)))
            }
        }
    }
}

#[async_trait]
impl ObjectStoreOverrides for FirstLogFileDroppingHook {
    async fn put(
        &self,
        store: &BackingStore,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        if !location.as_ref().ends_with(LOG_FILE_SUFFIX) {
            return store.put_opts(location, payload, options).await;
        }
        match self.upload_path_unless_dropped(location) {
            Some(location) => store.put_opts(&location, payload, options).await,
            None => Ok(PutResult { e_tag: None, version: None, extensions: Default::default() }),
        }
    }
}
