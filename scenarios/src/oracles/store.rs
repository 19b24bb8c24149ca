//! Which revisions a backup store holds, read from its documented layout without the operator's code.

use bytes::Bytes;
use serde_json::Value;

/// What a store holds of one history of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stored {
    /// The highest revision that a complete snapshot and the log after it lead to without a gap.
    pub(crate) restorable: i64,
    /// The highest revision in any manifest or log file. It exceeds `restorable` when an object is missing.
    pub(crate) highest: i64,
}

/// What `objects` hold of `history`, which is `CLUSTER-ID-RECOVERIES`. `None` without a complete snapshot.
pub(crate) fn stored(objects: &[(String, Bytes)], history: &str) -> Option<Stored> {
    let mut log: Vec<(i64, i64)> =
        objects.iter().filter_map(|(path, _)| log_range(path, history)).collect();
    log.sort_unstable();
    let manifests = objects.iter().filter(|(path, _)| path.ends_with(".json"));
    let manifests = manifests.filter_map(|(_, text)| serde_json::from_slice::<Value>(text).ok());
    let snapshots = manifests.filter(|it| it["history"] == history).filter_map(|manifest| {
        let file = manifest["path"].as_str()?.rsplit('/').next()?;
        objects.iter().find(|(path, _)| path.ends_with(file))?;
        manifest["revision"].as_i64()
    });
    let snapshot = snapshots.max()?;
    let extend = |reached: i64, &(first, last): &(i64, i64)| {
        if first <= reached + 1 { reached.max(last) } else { reached }
    };
    let highest = log.iter().map(|(_, last)| *last).fold(snapshot, i64::max);
    Some(Stored { restorable: log.iter().fold(snapshot, extend), highest })
}

/// The first and last revision of a file `.../log/HISTORY/FIRST-LAST-UNTIL...`.
fn log_range(path: &str, history: &str) -> Option<(i64, i64)> {
    let (_, name) = path.rsplit_once(&format!("/log/{history}/"))?;
    let mut numbers = name.split('-').map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(files: &[&str]) -> Vec<(String, Bytes)> {
        let manifest = r#"{"history": "1f-0", "revision": 10, "path": "p/a/b/u/one.db"}"#;
        let files = files.iter().map(|file| (format!("p/a/b/u/{file}"), Bytes::new()));
        files.chain([("p/a/b/u/one.json".to_owned(), manifest.into())]).collect()
    }

    #[test]
    fn the_log_counts_up_to_its_first_gap() {
        let files = ["one.db", "log/1f-0/08-14-T.jsonl.zst", "log/1f-0/21-30-T.jsonl.zst"];
        assert_eq!(stored(&store(&files), "1f-0"), Some(Stored { restorable: 14, highest: 30 }));
    }

    #[test]
    fn other_histories_and_manifests_without_a_snapshot_do_not_count() {
        let files = ["one.db", "log/1f-1/11-14-T.jsonl.zst"];
        assert_eq!(stored(&store(&files), "1f-0"), Some(Stored { restorable: 10, highest: 10 }));
        assert_eq!(stored(&store(&files), "1f-1"), None);
        assert_eq!(stored(&store(&[]), "1f-0"), None);
    }
}
