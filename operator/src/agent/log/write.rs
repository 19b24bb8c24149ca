//! Builds a compressed change log file in memory. The file holds etcd writes, and timestamps that date those writes.
//!
//! Invariants: all writes of one revision go into the same file. Data is compressed before it is buffered.

use std::io::{self, Write as _};

use jiff::{SignedDuration, Timestamp};
use zstd::stream::write::Encoder;

use super::{BackupLogEntry, LogFileRange};
use crate::{agent::packing::zstd_encoder, database::PutOrDeleteEvent};

/// A log file is uploaded ahead of schedule once it reaches this compressed size, to limit memory use.
const MAX_LOG_FILE_BYTES: usize = 16 << 20;
/// How often a timestamp line is added to the log file while the cluster is receiving writes.
const TIMESTAMP_LINE_INTERVAL: SignedDuration = SignedDuration::from_secs(1);

pub(in super::super) struct LogFileBuilder {
    packed: Encoder<'static, Vec<u8>>,
    line: Vec<u8>,
    first: i64,
    last: i64,
    /// The time in the most recent timestamp line of the file.
    dated: Timestamp,
    /// When the newest revision was received from etcd. `None` if that revision is undated, or if a timestamp line has
    /// been written to the file since then.
    received: Option<Timestamp>,
}

impl LogFileBuilder {
    /// Starts a change log file for the revisions after `last`.
    pub(in super::super) fn new_after_revision(last: i64) -> io::Result<Self> {
        let (packed, dated) = (zstd_encoder()?, Timestamp::MIN);
        Ok(Self { packed, line: Vec::new(), first: last + 1, last, dated, received: None })
    }

    /// Returns the last revision in the file. For an empty file, returns the revision that the file starts after.
    pub(in super::super) fn last_revision(&self) -> i64 {
        self.last
    }

    pub(in super::super) fn is_empty(&self) -> bool {
        self.last < self.first
    }

    pub(in super::super) fn is_full(&self) -> bool {
        self.packed.get_ref().len() >= MAX_LOG_FILE_BYTES
    }

    pub(in super::super) fn append_lease_entry(&mut self, id: i64, granted: i64) -> io::Result<()> {
        self.append_entry(&BackupLogEntry::Lease { id, granted })
    }

    /// Appends all writes of the next revision. `received` is when they arrived, or `None` if they arrived too late for
    /// that time to date them.
    pub(in super::super) fn append_revision(
        &mut self,
        writes: Vec<PutOrDeleteEvent>,
        received: Option<Timestamp>,
    ) -> io::Result<()> {
        match received {
            Some(now) if now.duration_since(self.dated) >= TIMESTAMP_LINE_INTERVAL => {
                self.append_timestamp_line(now)?;
            }
            Some(_) => {}
            None => self.date_last_revision()?,
        }
        for write in writes {
            self.last = write.kv.mod_revision;
            self.append_entry(&BackupLogEntry::Write(write))?;
        }
        self.received = received;
        Ok(())
    }

    /// Ends the file, and returns its revision range and compressed bytes.
    ///
    /// `until` is the time up to which the log is complete: the caller must already have logged every write that etcd
    /// acknowledged before then.
    pub(in super::super) fn finish(
        mut self,
        until: Timestamp,
    ) -> io::Result<(LogFileRange, Vec<u8>)> {
        self.date_last_revision()?;
        let span = LogFileRange { first: self.first, last: self.last, until };
        Ok((span, self.packed.finish()?))
    }

    /// Records that the cluster had no later revision at `time`. Omits the line if the file already reaches `time`.
    pub(in super::super) fn append_timestamp_line(&mut self, time: Timestamp) -> io::Result<()> {
        // A restore dates a write by the next time after it. After a quiet period, `time` would be too late for that.
        self.date_last_revision()?;
        if time <= self.dated {
            return Ok(());
        }
        self.dated = time;
        self.append_entry(&BackupLogEntry::Time(time))
    }

    fn date_last_revision(&mut self) -> io::Result<()> {
        let Some(received) = self.received.take() else { return Ok(()) };
        // The clock may have been set back.
        self.dated = self.dated.max(received);
        self.append_entry(&BackupLogEntry::Time(self.dated))
    }

    fn append_entry(&mut self, line: &BackupLogEntry) -> io::Result<()> {
        self.line.clear();
        line.write_json(&mut self.line);
        self.packed.write_all(&self.line)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::KeyValue;

    fn at_millisecond(millisecond: i64) -> Timestamp {
        Timestamp::from_millisecond(millisecond).expect("a time")
    }

    /// Returns the time that a restore assigns to each write: the first timestamp after it in the file.
    fn assigned_write_times(arrivals: &[i64], end: i64) -> Vec<i64> {
        let mut file = LogFileBuilder::new_after_revision(1).expect("a file");
        for (revision, arrival) in (2..).zip(arrivals) {
            let kv = KeyValue { mod_revision: revision, ..KeyValue::default() };
            let write = PutOrDeleteEvent { is_deletion: false, kv };
            file.append_revision(vec![write], Some(at_millisecond(*arrival))).expect("it is added");
        }
        file.append_timestamp_line(at_millisecond(end)).expect("it is added");
        let (_, packed) = file.finish(at_millisecond(end)).expect("it ends");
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
            let dates = assigned_write_times(arrivals, 10_000);
            assert_eq!(dates.len(), arrivals.len());
            for (arrival, date) in arrivals.iter().zip(dates) {
                assert!((*arrival..arrival + 1000).contains(&date), "{arrival} is dated {date}");
            }
        }
    }
}
