//! Streams the entries of a change log file.
//!
//! Invariants: a corrupt or truncated file ends in an error. Only one line and one chunk are held in memory.

use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};

use super::BackupLogEntry;
use crate::agent::packing::{ChunkStream, UnpackError, decompress_stream};

/// The maximum length of a change log line. A line holds at most one write, so this is ample: etcd recommends requests
/// of at most 10 MiB, which is 14 MiB in base64.
const MAX_LINE_BYTES: usize = 256 << 20;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ChangeLogReadError {
    /// Downloading, decrypting or decompressing the file failed.
    #[error(transparent)]
    Packed(#[from] UnpackError),
    #[error("the file contains an invalid log entry")]
    Line(#[source] serde_json::Error),
    #[error("the file contains a line longer than {MAX_LINE_BYTES} bytes")]
    Long,
}

/// Decompresses an unencrypted or already decrypted log file and streams its entries.
pub(in super::super) fn read_entries(
    file: ChunkStream,
) -> BoxStream<'static, Result<BackupLogEntry, ChangeLogReadError>> {
    let reading = decompress_stream(file).map_err(ChangeLogReadError::Packed).map(|chunks| {
        let reader = ChangeLogEntryReader { chunks, text: Vec::new(), at: 0, seen: 0 };
        stream::try_unfold(reader, ChangeLogEntryReader::next_entry)
    });
    stream::iter([reading]).try_flatten().boxed()
}

struct ChangeLogEntryReader {
    chunks: ChunkStream,
    /// The buffer of decompressed bytes.
    text: Vec<u8>,
    /// The index in `text` at which the next line starts.
    at: usize,
    /// The index in `text` at which the search for a newline resumes.
    seen: usize,
}

impl ChangeLogEntryReader {
    async fn next_entry(mut self) -> Result<Option<(BackupLogEntry, Self)>, ChangeLogReadError> {
        loop {
            if let Some(end) = self.text[self.seen..].iter().position(|it| *it == b'\n') {
                let (from, end) = (self.at, self.seen + end);
                self.at = end + 1;
                self.seen = self.at;
                let line = BackupLogEntry::parse_json(&self.text[from..end]);
                if let Some(line) = line.map_err(ChangeLogReadError::Line)? {
                    return Ok(Some((line, self)));
                }
            } else if !self.fill_buffer().await? {
                let is_whole = self.at == self.text.len();
                return if is_whole { Ok(None) } else { Err(UnpackError::Cut.into()) };
            }
        }
    }

    /// Appends the next decompressed chunk to the buffer. Returns `false` at the end of the file.
    async fn fill_buffer(&mut self) -> Result<bool, ChangeLogReadError> {
        self.text.drain(..self.at);
        self.at = 0;
        self.seen = self.text.len();
        if self.seen > MAX_LINE_BYTES {
            return Err(ChangeLogReadError::Long);
        }
        let Some(chunk) = self.chunks.try_next().await? else { return Ok(false) };
        self.text.extend_from_slice(&chunk);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::{super::LogFileBuilder, *};
    use crate::database::{KeyValue, PutOrDeleteEvent};

    fn put_at_revision(revision: i64, value: Vec<u8>) -> PutOrDeleteEvent {
        let (key, value) = ("k".into(), value.into());
        let kv = KeyValue { key, value, mod_revision: revision, ..KeyValue::default() };
        PutOrDeleteEvent { is_deletion: false, kv }
    }

    async fn read_all_entries(bytes: Vec<u8>) -> Result<Vec<BackupLogEntry>, ChangeLogReadError> {
        read_entries(stream::iter([Ok(bytes.into())]).boxed()).try_collect().await
    }

    #[tokio::test]
    async fn log_file_round_trips_and_corruption_is_detected() {
        use BackupLogEntry::{Time, Write};
        let now: Timestamp = "2026-12-20T10:03:00Z".parse().expect("a time");
        let later = now + jiff::SignedDuration::from_secs(1);
        let mut file = LogFileBuilder::new_after_revision(6).expect("memory");
        assert!(file.is_empty());
        // One value is larger than a decompression chunk, and one is incompressible.
        let mut random = fastrand::Rng::with_seed(1);
        let noise: Vec<u8> = (0..3 * CHUNK_BYTES).map(|_| random.u8(..)).collect();
        let writes = [put_at_revision(7, vec![b'x'; 5 * CHUNK_BYTES]), put_at_revision(8, noise)];
        for written in writes.clone() {
            file.append_revision(vec![written], Some(now)).expect("memory");
        }
        file.append_timestamp_line(later).expect("memory");
        let (span, bytes) = file.finish(now).expect("memory");
        assert_eq!((span.first, span.last, span.until), (7, 8, now));
        let [first, second] = writes.map(Write);
        let expected = vec![Time(now), first, second, Time(now), Time(later)];
        assert_eq!(read_all_entries(bytes.clone()).await.expect("a whole file"), expected);
        for length in [0, 1, bytes.len() / 2, bytes.len() - 1] {
            let cut = read_all_entries(bytes[..length].to_vec()).await;
            let is_truncated = matches!(cut, Err(ChangeLogReadError::Packed(UnpackError::Cut)));
            assert!(is_truncated, "{length}: {cut:?}");
        }
        let mut changed = bytes;
        let middle = changed.len() / 2;
        changed[middle] ^= 1;
        assert!(read_all_entries(changed).await.is_err());
    }

    const CHUNK_BYTES: usize = 128 << 10;
}
