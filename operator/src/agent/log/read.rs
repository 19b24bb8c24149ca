//! Streams the entries of a change log file.
//!
//! Invariants: a corrupt or truncated file ends in an error. Only one line and one chunk are held in memory.

use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};

use super::Line;
use crate::agent::packing::{Pieces, UnpackFailed, decompressed};

/// The maximum accepted line length. etcd recommends requests of at most 10 MiB, which is 14 MiB in base64.
const LONGEST: usize = 256 << 20;

/// An error while reading a change log file.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// Downloading, decrypting or decompressing the file failed.
    #[error(transparent)]
    Packed(#[from] UnpackFailed),
    /// A line is not a valid log entry.
    #[error("the file contains an invalid log entry")]
    Line(#[source] serde_json::Error),
    /// A line exceeds `MAX_LINE_BYTES`.
    #[error("the file contains a line longer than {LONGEST} bytes")]
    Long,
}

/// Decompresses an unencrypted or already decrypted log file and streams its entries.
pub(in super::super) fn lines(file: Pieces) -> BoxStream<'static, Result<Line, Unreadable>> {
    let reading = decompressed(file).map_err(Unreadable::Packed).map(|pieces| {
        stream::try_unfold(Unpacking { pieces, text: Vec::new(), at: 0, seen: 0 }, Unpacking::next)
    });
    stream::iter([reading]).try_flatten().boxed()
}

struct Unpacking {
    pieces: Pieces,
    /// Decompressed bytes. The next line starts at index `at` and has no newline before index `seen`.
    text: Vec<u8>,
    at: usize,
    seen: usize,
}

impl Unpacking {
    async fn next(mut self) -> Result<Option<(Line, Self)>, Unreadable> {
        loop {
            if let Some(end) = self.text[self.seen..].iter().position(|it| *it == b'\n') {
                let (from, end) = (self.at, self.seen + end);
                self.at = end + 1;
                self.seen = self.at;
                let line = Line::read(&self.text[from..end]).map_err(Unreadable::Line)?;
                if let Some(line) = line {
                    return Ok(Some((line, self)));
                }
            } else if !self.unpack().await? {
                let is_whole = self.at == self.text.len();
                return if is_whole { Ok(None) } else { Err(UnpackFailed::Cut.into()) };
            }
        }
    }

    /// Appends the next decompressed chunk to the buffer. Returns `false` at the end of the file.
    async fn unpack(&mut self) -> Result<bool, Unreadable> {
        self.text.drain(..self.at);
        self.at = 0;
        self.seen = self.text.len();
        if self.seen > LONGEST {
            return Err(Unreadable::Long);
        }
        let Some(piece) = self.pieces.try_next().await? else { return Ok(false) };
        self.text.extend_from_slice(&piece);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::{super::LogFile, *};
    use crate::database::{KeyValue, Write};

    fn write(revision: i64, value: Vec<u8>) -> Write {
        let (key, value) = ("k".into(), value.into());
        let kv = KeyValue { key, value, mod_revision: revision, ..KeyValue::default() };
        Write { is_deletion: false, kv }
    }

    async fn read(bytes: Vec<u8>) -> Result<Vec<Line>, Unreadable> {
        lines(stream::iter([Ok(bytes.into())]).boxed()).try_collect().await
    }

    #[tokio::test]
    async fn what_was_written_is_read_and_what_was_cut_or_changed_is_not() {
        let now: Timestamp = "2026-12-20T10:03:00Z".parse().expect("a time");
        let later = now + SECOND;
        let mut file = LogFile::after(6, now).expect("memory");
        assert!(file.is_empty());
        // One value is larger than a decompression chunk, and one is incompressible.
        let mut random = fastrand::Rng::with_seed(1);
        let noise: Vec<u8> = (0..3 * PIECE).map(|_| random.u8(..)).collect();
        let writes = [write(7, vec![b'x'; 5 * PIECE]), write(8, noise)];
        for written in writes.clone() {
            file.revision(vec![written], now).expect("memory");
        }
        let (span, bytes) = file.end(now, later).expect("memory");
        assert_eq!((span.first, span.last, span.until), (7, 8, now));
        let [first, second] = writes.map(Line::Write);
        let expected = vec![Line::Time(now), first, second, Line::Time(now), Line::Time(later)];
        assert_eq!(read(bytes.clone()).await.expect("a whole file"), expected);
        for length in [0, 1, bytes.len() / 2, bytes.len() - 1] {
            let cut = read(bytes[..length].to_vec()).await;
            assert!(matches!(cut, Err(Unreadable::Packed(UnpackFailed::Cut))), "{length}: {cut:?}");
        }
        let mut changed = bytes;
        let middle = changed.len() / 2;
        changed[middle] ^= 1;
        assert!(read(changed).await.is_err());
    }

    const PIECE: usize = 128 << 10;
    const SECOND: jiff::SignedDuration = jiff::SignedDuration::from_secs(1);
}
