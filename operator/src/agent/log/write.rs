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
/// How long revisions may arrive before the time is noted again.
const NOTED: SignedDuration = SignedDuration::from_secs(1);

/// A file that is being written.
pub(in super::super) struct LogFile {
    packed: Encoder<'static, Vec<u8>>,
    line: Vec<u8>,
    first: i64,
    last: i64,
    noted: Timestamp,
    /// When the last revision arrived, unless a time has been noted after it.
    received: Option<Timestamp>,
}

impl LogFile {
    /// Begins a file for what comes after a revision, of which everything had been heard by now.
    pub(in super::super) fn after(last: i64, now: Timestamp) -> io::Result<Self> {
        let packed = compressor()?;
        let mut file =
            Self { packed, line: Vec::new(), first: last + 1, last, noted: now, received: None };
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
        self.received = Some(now);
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
        // A restore dates a write by the next time after it. After a quiet period, `now` would be too late for that.
        if let Some(received) = self.received.take().filter(|it| (self.noted..now).contains(it)) {
            self.put(&Line::Time(received))?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::KeyValue;

    fn at(millisecond: i64) -> Timestamp {
        Timestamp::from_millisecond(millisecond).expect("a time")
    }

    /// The time that a restore gives to each write: the first one after it in the file.
    fn dates(arrivals: &[i64], end: i64) -> Vec<i64> {
        let mut file = LogFile::after(1, at(0)).expect("a file");
        for (revision, arrival) in (2..).zip(arrivals) {
            let kv = KeyValue { mod_revision: revision, ..KeyValue::default() };
            let write = Write { is_deletion: false, kv };
            file.revision(vec![write], at(*arrival)).expect("it is added");
        }
        let (_, packed) = file.end(at(end), at(end)).expect("it ends");
        let text = zstd::decode_all(packed.as_slice()).expect("zstd");
        let (mut dates, mut writes) = (Vec::new(), 0);
        for line in String::from_utf8(text).expect("text").lines() {
            let line: serde_json::Value = serde_json::from_str(line).expect("JSON");
            match line["time"].as_str().map(|it| it.parse::<Timestamp>().expect("a time")) {
                Some(time) => dates.resize(writes, time.as_millisecond()),
                None => writes += 1,
            }
        }
        dates
    }

    #[test]
    fn a_write_is_dated_within_a_second_however_long_it_is_quiet_afterwards() {
        for arrivals in [&[400][..], &[3000], &[100, 900, 1000, 1100, 6000, 6500]] {
            let dates = dates(arrivals, 10_000);
            assert_eq!(dates.len(), arrivals.len());
            for (arrival, date) in arrivals.iter().zip(dates) {
                assert!((*arrival..arrival + 1000).contains(&date), "{arrival} is dated {date}");
            }
        }
    }
}
