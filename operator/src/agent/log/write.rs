//! A file of the log on its way into the store.
//!
//! Owns: packing lines, and when the time is noted among them.
//! Always holds: a revision is added whole or not at all. In memory is what is packed already.

use std::io::{self, Write as _};

use jiff::{SignedDuration, Timestamp};
use zstd::stream::write::Encoder;

use super::{Line, Span};
use crate::{agent::packing::compressor, database::Write};

/// Packed bytes with which a file ends before its time, so that it fits into memory. It may have one more revision.
const FULL: usize = 16 << 20;
/// The time is noted once in so long at most.
const NOTED: SignedDuration = SignedDuration::from_secs(1);

/// A file that is being written.
pub(in super::super) struct LogFile {
    packed: Encoder<'static, Vec<u8>>,
    line: Vec<u8>,
    first: i64,
    last: i64,
    noted: Timestamp,
}

impl LogFile {
    /// Begins a file for what comes after a revision, of which everything had been heard by now.
    pub(in super::super) fn after(last: i64, now: Timestamp) -> io::Result<Self> {
        let packed = compressor()?;
        let mut file = Self { packed, line: Vec::new(), first: last + 1, last, noted: now };
        file.put(&Line::Time(now))?;
        Ok(file)
    }

    /// The last revision in it, or that before it.
    pub(in super::super) fn last(&self) -> i64 {
        self.last
    }

    /// Whether there is any.
    pub(in super::super) fn is_empty(&self) -> bool {
        self.last < self.first
    }

    /// Whether it has to end.
    pub(in super::super) fn is_full(&self) -> bool {
        self.packed.get_ref().len() >= FULL
    }

    /// Notes the length of a lease that is about to be named.
    pub(in super::super) fn lease(&mut self, id: i64, granted: i64) -> io::Result<()> {
        self.put(&Line::Lease { id, granted })
    }

    /// Adds all writes of the next revision, which was heard now.
    pub(in super::super) fn revision(
        &mut self,
        writes: Vec<Write>,
        now: Timestamp,
    ) -> io::Result<()> {
        if now.duration_since(self.noted) >= NOTED {
            self.note(now)?;
        }
        for write in writes {
            self.last = write.kv.mod_revision;
            self.put(&Line::Write(write))?;
        }
        Ok(())
    }

    /// Ends the file: what it has was heard by now, and what was acknowledged before `until` is in it.
    pub(in super::super) fn end(
        mut self,
        until: Timestamp,
        now: Timestamp,
    ) -> io::Result<(Span, Vec<u8>)> {
        self.note(now)?;
        let span = Span { first: self.first, last: self.last, until };
        Ok((span, self.packed.finish()?))
    }

    /// A clock that was set back says nothing for a while.
    fn note(&mut self, now: Timestamp) -> io::Result<()> {
        if now <= self.noted {
            return Ok(());
        }
        self.noted = now;
        self.put(&Line::Time(now))
    }

    fn put(&mut self, line: &Line) -> io::Result<()> {
        self.line.clear();
        line.write(&mut self.line);
        self.packed.write_all(&self.line)
    }
}
