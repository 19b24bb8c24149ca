//! Turns a stopped member into a cluster of its own, by appending to its write-ahead log (WAL) the membership changes that
//! etcd's `force-new-cluster` would append (`CreateConfigChangeEnts` in etcd's `server/storage/util.go`).
//!
//! It differs from that flag in two ways. The flag discards the entries above the stored commit index. etcd does not sync
//! that index, and a follower learns it only after the client has its response, so those entries can be acknowledged
//! writes. The flag also makes a learner panic with "removed all voters".
//!
//! A WAL file is a sequence of frames: a length, and a `walpb.Record` (etcd's `server/storage/wal/encoder.go`).
//!
//! Invariants: no intact record is changed. A log that is corrupt before its end is left as it is.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, TryLockError},
    io::{self, BufReader, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use crc_fast::{CrcAlgorithm, Digest};
use prost::Message;

/// The values of `walpb.Record.type`.
const METADATA_RECORD: i64 = 1;
const ENTRY_RECORD: i64 = 2;
const STATE_RECORD: i64 = 3;
const CRC_RECORD: i64 = 4;
const SNAPSHOT_RECORD: i64 = 5;

/// `raftpb.EntryConfChange`.
const CONF_CHANGE_ENTRY: i32 = 1;

/// The values of `raftpb.ConfChangeType`. `ADD_NODE` also promotes a learner.
const ADD_NODE: i32 = 0;
const REMOVE_NODE: i32 = 1;
const ADD_LEARNER_NODE: i32 = 3;

const FRAME_HEADER_BYTES: usize = 8;
/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

#[derive(Debug, thiserror::Error)]
pub enum WalError {
    #[error("failed to read or write the write-ahead log")]
    File(#[from] io::Error),
    #[error("the write-ahead log is corrupt: {} has an invalid record at byte {offset}", file.display())]
    Corrupt { file: PathBuf, offset: u64 },
    #[error("another process is using the data directory")]
    InUse,
    #[error("the data directory has no write-ahead log")]
    Missing,
    #[error("the write-ahead log does not show that its member has joined the cluster")]
    NotAMember,
    /// Since etcd 3.6, a follower may apply an entry before it has synced it. etcd would skip new entries up to `applied`.
    #[error(
        "the database has applied entry {applied}, but the write-ahead log ends at entry {last}"
    )]
    BehindDatabase { applied: u64, last: u64 },
}

#[derive(Message)]
struct Record {
    #[prost(int64, required, tag = "1")]
    kind: i64,
    /// The checksum of the data of this and all earlier records.
    #[prost(uint32, required, tag = "2")]
    checksum: u32,
    #[prost(bytes = "bytes", tag = "3")]
    data: Bytes,
}

#[derive(Clone, Copy, Message)]
struct HardState {
    #[prost(uint64, required, tag = "1")]
    term: u64,
    #[prost(uint64, required, tag = "2")]
    vote: u64,
    #[prost(uint64, required, tag = "3")]
    commit: u64,
}

#[derive(Message)]
struct Entry {
    #[prost(int32, tag = "1")]
    kind: i32,
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    data: Bytes,
}

#[derive(Message)]
struct ConfChange {
    #[prost(int32, required, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    member: u64,
    #[prost(bytes = "bytes", tag = "4")]
    context: Bytes,
}

#[derive(Message)]
struct Metadata {
    #[prost(uint64, tag = "1")]
    member: u64,
}

#[derive(Message)]
struct Snapshot {
    #[prost(uint64, tag = "1")]
    index: u64,
    #[prost(message, tag = "3")]
    members: Option<ConfState>,
}

#[derive(Message)]
struct ConfState {
    #[prost(uint64, repeated, packed = "false", tag = "1")]
    voters: Vec<u64>,
    #[prost(uint64, repeated, packed = "false", tag = "2")]
    learners: Vec<u64>,
}

/// Commits all entries in the WAL of `data_dir`, makes its member the only one, and returns how many existing entries
/// that commits. Stops before an entry that removes the member itself, because etcd would exit. `applied` is the
/// consistent index of the member's database.
///
/// # Errors
/// Fails if the log is missing, corrupt, in use or behind the database, or cannot be written. With
/// [`WalError::NotAMember`], the entries are committed, but the membership is unchanged.
pub fn force_new_cluster(data_dir: &Path, applied: u64) -> Result<u64, WalError> {
    let or_missing = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => WalError::Missing,
        _ => error.into(),
    };
    // bbolt holds this lock while etcd runs, which it may still do after its pod was force-deleted. NFS needs write access.
    let database = File::options().write(true).open(data_dir.join("member/snap/db"));
    let database = database.map_err(or_missing)?;
    if matches!(database.try_lock(), Err(TryLockError::WouldBlock)) {
        return Err(WalError::InUse);
    }
    let mut files = BTreeSet::new();
    let entries = fs::read_dir(data_dir.join("member/wal")).map_err(or_missing)?;
    for entry in entries {
        files.extend(Some(entry?.path()).filter(|it| it.extension().is_some_and(|it| it == "wal")));
    }
    let last = files.last().ok_or(WalError::Missing)?;
    let (mut log, mut end) = (Log::default(), 0);
    for file in &files {
        end = log.read_file(file, file == last)?;
    }
    let kept = log.last_index_to_keep();
    if applied > kept {
        return Err(WalError::BehindDatabase { applied, last: kept });
    }
    let changes = log.changes_to_stand_alone(kept);
    let outcome = changes.as_ref().map(|_| kept - log.state.commit).ok_or(WalError::NotAMember);
    let records = log.records_to_commit(kept, &changes.unwrap_or_default());
    if records.is_empty() {
        return outcome;
    }
    if log.is_torn {
        // etcd keeps the same copy when it repairs a log.
        fs::copy(last, last.with_extension("wal.broken"))?;
    }
    let mut file = File::options().write(true).open(last)?;
    // What follows the last record is preallocated space, or a torn write that would look corrupt after a new record.
    file.set_len(end)?;
    file.seek(SeekFrom::End(0))?;
    file.write_all(&records)?;
    file.sync_all()?;
    outcome
}

#[derive(Default)]
struct Log {
    checksum: u32,
    member: u64,
    state: HardState,
    last_index: u64,
    last_term: u64,
    is_torn: bool,
    /// The membership changes and the snapshots' memberships, by index.
    changes: BTreeMap<u64, ConfChange>,
    snapshots: BTreeMap<u64, ConfState>,
}

impl Log {
    fn last_index_to_keep(&self) -> u64 {
        let mut uncommitted = self.changes.range(self.state.commit + 1..);
        let removal =
            uncommitted.find(|(_, it)| (it.kind, it.member) == (REMOVE_NODE, self.member));
        removal.map_or(self.last_index, |(index, _)| index - 1).max(self.state.commit)
    }

    /// Returns the changes after entry `index` that leave this member as the only voter. `None` if it is no member then.
    /// They may include the removal of a member whose addition etcd had rejected, which etcd rejects too.
    fn changes_to_stand_alone(&self, index: u64) -> Option<Vec<ConfChange>> {
        // etcd ignores a snapshot above the commit index.
        let snapshot = self.snapshots.range(..=self.state.commit).next_back();
        let mut is_voter = BTreeMap::new();
        if let Some((_, members)) = snapshot {
            is_voter.extend(members.voters.iter().map(|id| (*id, true)));
            is_voter.extend(members.learners.iter().map(|id| (*id, false)));
        }
        let later = self.changes.range(snapshot.map_or(0, |(at, _)| at + 1)..);
        for (_, change) in later.take_while(|(at, _)| **at <= index) {
            match change.kind {
                ADD_NODE => is_voter.insert(change.member, true),
                ADD_LEARNER_NODE => is_voter.insert(change.member, false),
                REMOVE_NODE => is_voter.remove(&change.member),
                _ => None,
            };
        }
        let member = self.member;
        let context = format!(r#"{{"id":{member},"isPromote":true}}"#).into();
        let promotion =
            (!is_voter.remove(&member)?).then_some(ConfChange { kind: ADD_NODE, member, context });
        let removal = |member| ConfChange { kind: REMOVE_NODE, member, context: Bytes::new() };
        Some(promotion.into_iter().chain(is_voter.into_keys().map(removal)).collect())
    }

    /// Encodes the records that put `changes` after entry `index`, and commit all up to there. Empty if that is so already.
    fn records_to_commit(&self, index: u64, changes: &[ConfChange]) -> Vec<u8> {
        let (term, mut checksum) = (self.state.term.max(self.last_term), self.checksum);
        let (mut commit, mut records) = (index, Vec::new());
        for change in changes {
            commit += 1;
            let data = change.encode_to_vec().into();
            let entry = Entry { kind: CONF_CHANGE_ENTRY, term, index: commit, data };
            records.extend(encode_frame(ENTRY_RECORD, &entry.encode_to_vec(), &mut checksum));
        }
        if commit > self.state.commit {
            let state = HardState { commit, term, ..self.state };
            records.extend(encode_frame(STATE_RECORD, &state.encode_to_vec(), &mut checksum));
        }
        records
    }

    /// Reads all records of a file, and returns the offset at which they end. Only the last file may end in a torn write.
    fn read_file(&mut self, path: &Path, is_last: bool) -> Result<u64, WalError> {
        let (mut file, mut offset) = (BufReader::new(File::open(path)?), 0);
        loop {
            let mut header = [0; FRAME_HEADER_BYTES];
            match file.read_exact(&mut header) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(offset),
                read => read?,
            }
            let padding = u64::from(std::mem::take(&mut header[7]) & 0x7);
            let length = u64::from_le_bytes(header);
            if length == 0 {
                return Ok(offset);
            }
            let mut frame = Vec::new();
            let is_whole = file.by_ref().take(length + padding).read_to_end(&mut frame)? as u64
                == length + padding;
            let (frame, start) = (Bytes::from(frame), offset + FRAME_HEADER_BYTES as u64);
            if !is_whole || self.apply(frame.slice(..frame.len() - padding as usize)).is_none() {
                self.is_torn = is_last && (!is_whole || has_unwritten_sector(&frame, start));
                let corrupt = WalError::Corrupt { file: path.to_owned(), offset };
                return if self.is_torn { Ok(offset) } else { Err(corrupt) };
            }
            offset = start + length + padding;
        }
    }

    /// Returns `None` if the record is invalid.
    fn apply(&mut self, record: Bytes) -> Option<()> {
        let Record { kind, checksum, data } = Record::decode(record).ok()?;
        if kind != CRC_RECORD && checksum != continue_checksum(self.checksum, &data) {
            return None;
        }
        match kind {
            METADATA_RECORD => self.member = Metadata::decode(data).ok()?.member,
            STATE_RECORD => self.state = HardState::decode(data).ok()?,
            ENTRY_RECORD => self.append(Entry::decode(data).ok()?)?,
            SNAPSHOT_RECORD => self.add_snapshot(Snapshot::decode(data).ok()?),
            CRC_RECORD => {}
            _ => return None,
        }
        self.checksum = checksum;
        Some(())
    }

    fn add_snapshot(&mut self, Snapshot { index, members }: Snapshot) {
        // A snapshot from the leader replaces the log, whose entries stay in the file.
        if index > self.state.commit {
            self.last_index = self.state.commit;
            self.changes.split_off(&(self.state.commit + 1));
        }
        self.snapshots.extend(members.map(|it| (index, it)));
    }

    /// A new leader's entry replaces those from its index on.
    fn append(&mut self, entry: Entry) -> Option<()> {
        (self.last_index, self.last_term) = (entry.index, entry.term);
        self.changes.split_off(&entry.index);
        if entry.kind == CONF_CHANGE_ENTRY {
            self.changes.insert(entry.index, ConfChange::decode(entry.data).ok()?);
        }
        Some(())
    }
}

/// Whether the part of `frame` in any sector is all zeros, which is how etcd recognizes a torn write (`isTornEntry`).
fn has_unwritten_sector(frame: &[u8], offset: u64) -> bool {
    let in_first_sector = SECTOR_BYTES - (offset % SECTOR_BYTES as u64) as usize;
    let (first, rest) = frame.split_at(in_first_sector.min(frame.len()));
    std::iter::once(first).chain(rest.chunks(SECTOR_BYTES)).any(|it| it.iter().all(|it| *it == 0))
}

fn continue_checksum(previous: u32, data: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, u64::from(!previous));
    digest.update(data);
    digest.finalize() as u32
}

fn encode_frame(kind: i64, data: &[u8], checksum: &mut u32) -> Vec<u8> {
    *checksum = continue_checksum(*checksum, data);
    let record = Record { kind, checksum: *checksum, data: Bytes::copy_from_slice(data) };
    let mut record = record.encode_to_vec();
    let (length, padded) = (record.len(), record.len().next_multiple_of(FRAME_HEADER_BYTES));
    let mut header = (length as u64).to_le_bytes();
    if padded > length {
        header[7] = 0x80 | (padded - length) as u8;
    }
    record.resize(padded, 0);
    [&header[..], &record].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MEMBER: u64 = 7;

    type Records = Vec<(i64, Vec<u8>)>;

    fn state(commit: u64) -> (i64, Vec<u8>) {
        (STATE_RECORD, HardState { term: 2, vote: 9, commit }.encode_to_vec())
    }

    fn put(index: u64) -> (i64, Vec<u8>) {
        let data = vec![1; 2 * SECTOR_BYTES].into();
        (ENTRY_RECORD, Entry { kind: 0, term: 2, index, data }.encode_to_vec())
    }

    fn change(index: u64, kind: i32, member: u64) -> (i64, Vec<u8>) {
        let data = ConfChange { kind, member, context: Bytes::new() }.encode_to_vec().into();
        (ENTRY_RECORD, Entry { kind: CONF_CHANGE_ENTRY, term: 2, index, data }.encode_to_vec())
    }

    fn removal(index: u64, member: u64) -> (i64, Vec<u8>) {
        change(index, REMOVE_NODE, member)
    }

    fn snapshot(index: u64, voters: &[u64], learners: &[u64]) -> (i64, Vec<u8>) {
        let members = Some(ConfState { voters: voters.into(), learners: learners.into() });
        (SNAPSHOT_RECORD, Snapshot { index, members }.encode_to_vec())
    }

    fn empty_data_dir() -> io::Result<tempfile::TempDir> {
        let dir = tempfile::tempdir()?;
        fs::create_dir_all(dir.path().join("member/wal"))?;
        fs::create_dir_all(dir.path().join("member/snap"))?;
        File::create(dir.path().join("member/snap/db"))?;
        Ok(dir)
    }

    /// Returns the number of committed entries and the stored commit index.
    fn commit(files: &[Records], damage: impl Fn(&mut Vec<u8>)) -> Result<(u64, u64), WalError> {
        force(files, damage).map(|(count, log)| (count, log.state.commit))
    }

    /// Writes a WAL file for each list of records, lets `damage` change the last one, and forces a new cluster. The log
    /// starts with one voter. Returns the number of committed entries and the new log.
    fn force(files: &[Records], damage: impl Fn(&mut Vec<u8>)) -> Result<(u64, Log), WalError> {
        let dir = empty_data_dir()?;
        let path = |number: usize| dir.path().join(format!("member/wal/{number}.wal"));
        let mut checksum = 0;
        for (number, records) in files.iter().enumerate() {
            let member = Metadata { member: MEMBER }.encode_to_vec();
            let head =
                [(CRC_RECORD, Vec::new()), (METADATA_RECORD, member), snapshot(0, &[MEMBER], &[])];
            let frames = head.iter().chain(records);
            let mut bytes: Vec<u8> =
                frames.flat_map(|(kind, data)| encode_frame(*kind, data, &mut checksum)).collect();
            if number + 1 == files.len() {
                damage(&mut bytes);
            }
            fs::write(path(number), bytes)?;
        }
        let before = fs::read(path(files.len() - 1))?;
        assert!(force_new_cluster(dir.path(), 100).is_err(), "the database is ahead of the log");
        assert_eq!(fs::read(path(files.len() - 1))?, before, "a refusal changes nothing");
        let count = force_new_cluster(dir.path(), 1)?;
        let written = fs::read(path(files.len() - 1))?;
        assert_eq!(force_new_cluster(dir.path(), 1)?, 0);
        assert_eq!(fs::read(path(files.len() - 1))?, written, "a second run changes nothing");
        let mut log = Log::default();
        log.read_file(&path(files.len() - 1), count == 0)?;
        assert_eq!((log.state.term, log.state.vote), (2, 9));
        Ok((count, log))
    }

    fn preallocate(bytes: &mut Vec<u8>) {
        bytes.extend([0; 4096]);
    }

    #[test]
    fn the_commit_index_rises_to_the_last_entry_that_the_member_can_apply() {
        let snapshot = snapshot(2, &[MEMBER], &[]);
        let cases = [
            ("uncommitted entries", vec![put(2), put(3)], (2, 3)),
            ("nothing to commit", vec![put(2), state(2)], (0, 2)),
            ("an overwritten tail", vec![put(2), put(3), put(4), put(2)], (1, 2)),
            ("another member's removal", vec![removal(2, 8), put(3)], (2, 3)),
            ("its own removal", vec![put(2), removal(3, MEMBER), put(4)], (1, 2)),
            ("an overwritten removal", vec![removal(2, MEMBER), put(2), put(3)], (2, 3)),
            ("a snapshot from the leader", vec![put(2), put(3), snapshot, state(2)], (0, 2)),
        ];
        for (case, tail, expected) in cases {
            let records = [vec![put(1), state(1)], tail].concat();
            assert_eq!(commit(&[records], preallocate).expect(case), expected, "{case}");
        }
    }

    #[test]
    fn the_member_becomes_the_only_voter() {
        let (promoted, removed) = ((ADD_NODE, MEMBER), |id| (REMOVE_NODE, id));
        let learner = snapshot(1, &[8], &[MEMBER]);
        let cases = [
            ("a voter", vec![snapshot(1, &[MEMBER, 8], &[9])], vec![removed(8), removed(9)]),
            ("a learner", vec![learner.clone()], vec![promoted, removed(8)]),
            ("a stored promotion", vec![learner, change(2, ADD_NODE, MEMBER)], vec![removed(8)]),
            ("a later member", vec![change(2, ADD_LEARNER_NODE, 8)], vec![removed(8)]),
            ("a former member", vec![change(2, ADD_NODE, 8), removal(3, 8)], vec![]),
            ("an overwritten member", vec![change(2, ADD_NODE, 8), put(2)], vec![]),
            ("its own removal", vec![change(2, ADD_NODE, 8), removal(3, MEMBER)], vec![removed(8)]),
        ];
        for (case, tail, expected) in cases {
            let records = [vec![put(1), state(1)], tail].concat();
            let (count, log) = force(&[records], preallocate).expect(case);
            let added = log.changes.range(count + 2..).map(|(_, it)| (it.kind, it.member));
            assert_eq!(added.collect::<Vec<_>>(), expected, "{case}");
            assert_eq!(log.state.commit, log.last_index, "{case}");
        }
        let outsider = force(&[vec![put(1), state(1), snapshot(1, &[8], &[])]], preallocate);
        assert!(matches!(outsider, Err(WalError::NotAMember)));
    }

    #[test]
    fn the_log_of_a_running_member_is_not_touched() {
        let dir = empty_data_dir().expect("a folder");
        let database = File::open(dir.path().join("member/snap/db")).expect("a file");
        database.lock().expect("the lock");
        assert!(matches!(force_new_cluster(dir.path(), 0), Err(WalError::InUse)));
    }

    #[test]
    fn the_last_entry_can_be_in_an_earlier_file() {
        let files = [vec![put(1), state(1), put(2)], vec![state(1)]];
        assert_eq!(commit(&files, preallocate).expect("a valid log"), (1, 2));
    }

    #[test]
    fn a_torn_write_is_dropped_and_corruption_is_an_error() {
        let files = [vec![put(1), state(1), put(2), put(3)]];
        let cut = |bytes: &mut Vec<u8>| bytes.truncate(bytes.len() - 2 * SECTOR_BYTES);
        assert_eq!(commit(&files, cut).expect("a short file"), (1, 2));
        let tear = |bytes: &mut Vec<u8>| {
            cut(bytes);
            preallocate(bytes);
        };
        assert_eq!(commit(&files, tear).expect("unwritten sectors"), (1, 2));
        let flipped = commit(&files, |bytes| bytes[SECTOR_BYTES] ^= 2);
        assert!(matches!(flipped, Err(WalError::Corrupt { .. })), "{flipped:?}");
    }
}
