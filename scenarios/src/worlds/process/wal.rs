//! Reads the write-ahead log (WAL) of a real etcd data directory, also while etcd appends to it.
//!
//! A WAL file is a sequence of frames: a length, and a `walpb.Record` (etcd's `server/storage/wal/encoder.go`). An entry
//! can have megabytes, so only the start of each record is read. That rules out a protobuf library, but every message
//! here has its integers first and at most one field of bytes, at the end.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io::{self, BufReader, Read, Seek},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use crc_fast::{CrcAlgorithm, Digest};
use prost::encoding::decode_varint;
use serde_json::Value;
use simulator::etcd::LogEntryId;

/// The values of `walpb.Record.type`.
const METADATA_RECORD: u64 = 1;
const ENTRY_RECORD: u64 = 2;
const STATE_RECORD: u64 = 3;
const CRC_RECORD: u64 = 4;
const SNAPSHOT_RECORD: u64 = 5;

/// `raftpb.EntryConfChange`, and the values of `raftpb.ConfChange.type`.
const CONF_CHANGE_ENTRY: u64 = 1;
const CONF_CHANGE_ADD_NODE: u64 = 0;
const CONF_CHANGE_REMOVE_NODE: u64 = 1;
const CONF_CHANGE_UPDATE_NODE: u64 = 2;
const CONF_CHANGE_ADD_LEARNER_NODE: u64 = 3;

/// How much of a record is read. Only entries with client data are longer.
const MAX_RECORD_PREFIX_BYTES: u64 = 4096;
/// How much of an entry's payload is kept to tell it from another cluster's entry with the same index and term.
const ENTRY_PREFIX_BYTES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct WriteAheadLog {
    pub(super) member: u64,
    pub(super) cluster: u64,
    /// etcd writes a new commit index only together with the next entry, so this can be one batch of entries behind.
    commit: u64,
    snapshot: Snapshot,
    entries: BTreeMap<u64, Entry>,
}

#[derive(Debug, Default)]
struct Snapshot {
    index: u64,
    term: u64,
    /// Whether each member is a learner, by member ID.
    members: BTreeMap<u64, bool>,
}

#[derive(Debug)]
struct Entry {
    term: u64,
    is_conf_change: bool,
    data: Vec<u8>,
}

/// Returns the WAL files of the data directory `data_dir`, oldest first.
pub(super) fn wal_files(data_dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(data_dir.join("member/wal")).into_iter().flatten().flatten();
    let paths = entries.map(|it| it.path());
    let files: BTreeSet<_> =
        paths.filter(|it| it.extension().is_some_and(|it| it == "wal")).collect();
    files.into_iter().collect()
}

/// Flips a bit in the metadata record of each WAL file, which etcd verifies when it starts.
pub(super) fn corrupt(data_dir: &Path) -> io::Result<()> {
    for path in wal_files(data_dir) {
        let mut records = Records::open(&path)?;
        let (Some(checksum), Some(metadata)) = (records.next(), records.next()) else { continue };
        if let Some(last) = metadata.bytes.last().filter(|_| is_intact(&checksum, &metadata)) {
            let file = File::options().write(true).open(&path)?;
            file.write_all_at(&[last ^ 1], metadata.end - 1)?;
        }
    }
    Ok(())
}

impl WriteAheadLog {
    /// Reads the log of the data directory `data_dir`. Returns `None` if there is none, or if [`corrupt`] damaged it.
    pub(super) fn read(data_dir: &Path) -> Option<Self> {
        let mut log = Self::default();
        // etcd may delete an old file at any time.
        for mut records in wal_files(data_dir).iter().filter_map(|it| Records::open(it).ok()) {
            let (checksum, metadata) = (records.next()?, records.next()?);
            if !is_intact(&checksum, &metadata) {
                return None;
            }
            std::iter::once(metadata).chain(records).for_each(|record| log.apply(&record.bytes));
        }
        (log.member != 0).then_some(log)
    }

    fn apply(&mut self, record: &[u8]) {
        let record = Message::parse(record);
        let body = Message::parse(record.bytes);
        match record.integer(1) {
            METADATA_RECORD => (self.member, self.cluster) = (body.integer(1), body.integer(2)),
            STATE_RECORD => self.commit = body.integer(3),
            ENTRY_RECORD => {
                let (index, is_conf_change) =
                    (body.integer(3), body.integer(1) == CONF_CHANGE_ENTRY);
                let kept = if is_conf_change { usize::MAX } else { ENTRY_PREFIX_BYTES };
                let data = body.bytes[..body.bytes.len().min(kept)].to_vec();
                // A new leader overwrites the uncommitted entries.
                self.entries.split_off(&index);
                self.entries.insert(index, Entry { term: body.integer(2), is_conf_change, data });
            }
            SNAPSHOT_RECORD if body.integer(1) >= self.snapshot.index => {
                let roles = Message::parse(body.bytes).integers.into_iter();
                let members = roles.filter(|(field, _)| *field <= 2).map(|(it, id)| (id, it == 2));
                let (index, term) = (body.integer(1), body.integer(2));
                self.snapshot = Snapshot { index, term, members: members.collect() };
            }
            _ => {}
        }
    }

    /// Returns the last entry that the log shows to be committed.
    pub(super) fn committed(&self) -> LogEntryId {
        let at_snapshot = LogEntryId::new(self.snapshot.index, self.snapshot.term, None);
        self.entry(self.commit.max(self.snapshot.index)).unwrap_or(at_snapshot)
    }

    /// Whether the log has `entry`. An entry that a snapshot covers counts as present.
    pub(super) fn contains(&self, entry: &LogEntryId) -> bool {
        entry.index < self.snapshot.index
            || self.entry(entry.index).is_some_and(|it| it.is_same_entry(entry))
    }

    fn entry(&self, index: u64) -> Option<LogEntryId> {
        if index == self.snapshot.index {
            return Some(LogEntryId::new(index, self.snapshot.term, None));
        }
        self.entries.get(&index).map(|it| LogEntryId::new(index, it.term, Some(it.data.clone())))
    }

    /// Returns an index, and whether each member at that index is a learner.
    ///
    /// Every change in the log counts, because the commit index on disk lags behind a change that was just applied.
    pub(super) fn membership(&self) -> (u64, BTreeMap<u64, bool>) {
        let mut at = self.committed().index;
        let mut members =
            Membership { is_learner: self.snapshot.members.clone(), ..Membership::default() };
        let entries = self.entries.range(self.snapshot.index + 1..);
        for (index, entry) in entries.filter(|(_, it)| it.is_conf_change) {
            members.apply(&Message::parse(&entry.data));
            at = at.max(*index);
        }
        (at, members.is_learner)
    }
}

#[derive(Default)]
struct Membership {
    is_learner: BTreeMap<u64, bool>,
    /// Known only for the members that were added after the snapshot.
    peer_urls: BTreeMap<u64, Value>,
    removed: BTreeSet<u64>,
}

impl Membership {
    /// Applies a `raftpb.ConfChange`, unless etcd rejects it when it applies the entry (`ValidateConfigurationChange`).
    /// The log does not show `--max-learners`, so a learner above that limit is kept. It never becomes a voter.
    fn apply(&mut self, change: &Message<'_>) {
        let (kind, id) = (change.integer(2), change.integer(3));
        let context: Value = serde_json::from_slice(change.bytes).unwrap_or_default();
        let urls = &context["peerURLs"];
        // A member that is added again in the same second gets the ID that it had.
        let is_new = !self.is_learner.contains_key(&id)
            && !self.removed.contains(&id)
            && self.peer_urls.values().all(|it| it != urls);
        match kind {
            CONF_CHANGE_ADD_NODE if context["isPromote"] == true => {
                self.is_learner.entry(id).and_modify(|it| *it = false);
            }
            CONF_CHANGE_ADD_NODE | CONF_CHANGE_ADD_LEARNER_NODE if is_new => {
                self.is_learner.insert(id, kind == CONF_CHANGE_ADD_LEARNER_NODE);
                self.peer_urls.insert(id, urls.clone());
            }
            CONF_CHANGE_UPDATE_NODE => {
                self.peer_urls.entry(id).and_modify(|it| it.clone_from(urls));
            }
            CONF_CHANGE_REMOVE_NODE if self.is_learner.contains_key(&id) => {
                self.is_learner.remove(&id);
                self.peer_urls.remove(&id);
                self.removed.insert(id);
            }
            _ => {}
        }
    }
}

/// Whether the first two records of a file agree. Each record's checksum continues that of the record before it.
fn is_intact(checksum: &Record, metadata: &Record) -> bool {
    let (checksum, metadata) = (Message::parse(&checksum.bytes), Message::parse(&metadata.bytes));
    let state = checksum.integer(2) ^ u64::from(u32::MAX);
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, state);
    digest.update(metadata.bytes);
    checksum.integer(1) == CRC_RECORD && digest.finalize() == metadata.integer(2)
}

struct Record {
    /// At most [`MAX_RECORD_PREFIX_BYTES`].
    bytes: Vec<u8>,
    /// The offset in the file at which `bytes` ends.
    end: u64,
}

struct Records(BufReader<File>);

impl Records {
    fn open(path: &Path) -> io::Result<Self> {
        Ok(Self(BufReader::new(File::open(path)?)))
    }
}

impl Iterator for Records {
    type Item = Record;

    fn next(&mut self) -> Option<Record> {
        let mut frame = [0; 8];
        self.0.read_exact(&mut frame).ok()?;
        // The top byte holds the padding. etcd preallocates the file, so a length of zero is its end.
        let padding = u64::from(std::mem::take(&mut frame[7]) & 0x7);
        let length = Some(u64::from_le_bytes(frame)).filter(|it| *it > 0)?;
        let read = length.min(MAX_RECORD_PREFIX_BYTES);
        let mut bytes = vec![0; usize::try_from(read).ok()?];
        self.0.read_exact(&mut bytes).ok()?;
        let end = self.0.stream_position().ok()?;
        self.0.seek_relative(i64::try_from(length - read + padding).ok()?).ok()?;
        Some(Record { bytes, end })
    }
}

/// The leading integer fields of a protobuf message, and what there is of the field of bytes that follows them.
struct Message<'a> {
    /// The number and value of each field.
    integers: Vec<(u64, u64)>,
    bytes: &'a [u8],
}

impl<'a> Message<'a> {
    fn parse(mut rest: &'a [u8]) -> Self {
        let mut integers = Vec::new();
        while let (Ok(key), Ok(value)) = (decode_varint(&mut rest), decode_varint(&mut rest)) {
            let is_integer = key & 0x7 == 0;
            if !is_integer {
                let length = usize::try_from(value).unwrap_or(usize::MAX);
                return Self { integers, bytes: &rest[..rest.len().min(length)] };
            }
            integers.push((key >> 3, value));
        }
        Self { integers, bytes: &[] }
    }

    fn integer(&self, field: u64) -> u64 {
        self.integers.iter().find(|(it, _)| *it == field).map_or(0, |(_, value)| *value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes a message. The integers are fields 1, 2 and so on, and `bytes` is the field after them.
    fn message(integers: &[u64], bytes: &[u8]) -> Vec<u8> {
        let mut encoded = Vec::new();
        let fields = integers.iter().map(|it| (0, *it)).chain([(2, bytes.len() as u64)]);
        for (number, (wire_type, value)) in (1..).zip(fields) {
            encoded.push(number << 3 | wire_type);
            prost::encoding::encode_varint(value, &mut encoded);
        }
        [&encoded, bytes].concat()
    }

    fn entry(kind: u64, term: u64, index: u64, data: &[u8]) -> Vec<u8> {
        message(&[ENTRY_RECORD, 0], &message(&[kind, term, index], data))
    }

    fn conf_change(index: u64, kind: u64, member: u64, context: &str) -> Vec<u8> {
        entry(CONF_CHANGE_ENTRY, 1, index, &message(&[0, kind, member], context.as_bytes()))
    }

    /// Returns a data directory whose log has these records, followed by preallocated space.
    fn data_dir(records: &[Vec<u8>]) -> tempfile::TempDir {
        let metadata = message(&[7, 9], &[]);
        let checksum = crc_fast::checksum(CrcAlgorithm::Crc32Iscsi, &metadata);
        let head =
            [message(&[CRC_RECORD, 0], &[]), message(&[METADATA_RECORD, checksum], &metadata)];
        let frames = head.iter().chain(records);
        let frames = frames.flat_map(|it| [&(it.len() as u64).to_le_bytes()[..], it].concat());
        let dir = tempfile::tempdir().expect("a folder");
        fs::create_dir_all(dir.path().join("member/wal")).expect("created");
        let content: Vec<u8> = frames.chain([0; 64]).collect();
        fs::write(dir.path().join("member/wal/0-0.wal"), content).expect("written");
        dir
    }

    #[test]
    fn the_membership_leaves_out_the_changes_that_etcd_rejects() {
        let promote = r#"{"isPromote": true}"#;
        let dir = data_dir(&[
            conf_change(1, CONF_CHANGE_ADD_NODE, 7, r#"{"peerURLs": ["a"]}"#),
            conf_change(2, CONF_CHANGE_ADD_LEARNER_NODE, 300, r#"{"peerURLs": ["b"]}"#),
            conf_change(3, CONF_CHANGE_ADD_LEARNER_NODE, 301, r#"{"peerURLs": ["c"]}"#),
            conf_change(4, CONF_CHANGE_ADD_LEARNER_NODE, 302, r#"{"peerURLs": ["c"]}"#),
            conf_change(5, CONF_CHANGE_REMOVE_NODE, 300, ""),
            conf_change(6, CONF_CHANGE_ADD_LEARNER_NODE, 300, r#"{"peerURLs": ["b"]}"#),
            conf_change(7, CONF_CHANGE_ADD_NODE, 300, promote),
            conf_change(8, CONF_CHANGE_ADD_NODE, 301, promote),
        ]);
        let log = WriteAheadLog::read(dir.path()).expect("a log");
        assert_eq!((log.member, log.cluster), (7, 9));
        assert_eq!(log.membership(), (8, [(7, false), (301, false)].into()));
    }

    #[test]
    fn a_new_leader_overwrites_entries_after_a_large_one() {
        let commit = message(&[STATE_RECORD, 0], &message(&[2, 7, 2], &[]));
        let large = entry(0, 1, 1, &[1; 10_000]);
        let dir = data_dir(&[
            large,
            entry(0, 1, 2, b"a"),
            entry(0, 1, 3, b"b"),
            entry(0, 2, 2, b"c"),
            commit,
        ]);
        let log = WriteAheadLog::read(dir.path()).expect("a log");
        assert_eq!(log.committed(), LogEntryId::new(2, 2, Some(b"c".to_vec())));
        assert!(!log.contains(&LogEntryId::new(3, 1, Some(b"b".to_vec()))));
    }

    #[test]
    fn a_log_stays_corrupt_when_it_is_corrupted_again() {
        let dir = data_dir(&[]);
        for _ in 0..2 {
            corrupt(dir.path()).expect("a writable file");
            assert!(WriteAheadLog::read(dir.path()).is_none());
        }
    }
}
