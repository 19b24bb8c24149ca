//! Flips a bit in the database file of a real etcd data directory, and detects the flip and etcd's alarm about it.
//!
//! etcd maps the file into memory, so a running member serves the flipped bit immediately.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{Arc, LazyLock},
};

use futures::FutureExt;
use object_store::{ObjectStore, ObjectStoreExt, memory::InMemory};
use operator::database::Database;

/// A key that no client reads or overwrites, so that only a comparison of hashes finds the flip.
pub(super) const BIT_FLIP_KEY: &str = "scenarios/bit-flip";
const INTACT_VALUE: &str = "the last bit of this value is 0";
const FLIPPED_VALUE: &str = "the last bit of this value is 1";

/// bbolt stores a bucket of less than a quarter page inline, and a write transaction may hold a copy of that in memory.
/// Its commit would undo the flip. This size exceeds a quarter of the largest page, 64 KiB.
const PADDED_VALUE_BYTES: usize = 17 << 10;

pub(super) static PADDED_VALUE: LazyLock<String> =
    LazyLock::new(|| format!("{INTACT_VALUE:.<PADDED_VALUE_BYTES$}"));

/// The end of an encoded `AlarmMember` whose `alarm` is `CORRUPT`.
const CORRUPT_ALARM_SUFFIX: [u8; 2] = [0x10, 2];

fn database_path(data_dir: &Path) -> PathBuf {
    data_dir.join("member/snap/db")
}

/// Flips the bit in every copy of [`INTACT_VALUE`], in free pages too. Returns whether the file now has a flipped bit.
pub(super) fn flip_bit(data_dir: &Path) -> io::Result<bool> {
    let path = database_path(data_dir);
    let (content, file) = (fs::read(&path)?, File::options().write(true).open(&path)?);
    for offset in memchr::memmem::find_iter(&content, INTACT_VALUE) {
        file.write_all_at(FLIPPED_VALUE.as_bytes(), offset as u64)?;
    }
    Ok(has_flipped_bit(data_dir))
}

pub(super) fn has_flipped_bit(data_dir: &Path) -> bool {
    let content = fs::read(database_path(data_dir)).unwrap_or_default();
    memchr::memmem::find(&content, FLIPPED_VALUE.as_bytes()).is_some()
}

pub(super) fn has_corrupt_alarm(data_dir: &Path) -> bool {
    let find_alarm = async {
        let (store, file): (Arc<dyn ObjectStore>, _) = (Arc::new(InMemory::new()), "db".into());
        store.put(&file, fs::read(database_path(data_dir)).ok()?.into()).await.ok()?;
        let database = Database::open(&store, &file).await.ok()?;
        let mut alarms = database.rows_in_bucket("alarm").await.ok()?;
        while !alarms.next().await.ok()??.key.ends_with(&CORRUPT_ALARM_SUFFIX) {}
        Some(())
    };
    // Operations on an in-memory store complete immediately.
    find_alarm.now_or_never().flatten().is_some()
}
