//! Tests that pages are filled as in bbolt, which never writes a branch with one child, and panics when that child
//! is emptied.

use bytes::Bytes;
use operator::database::{DatabaseWriter, Revision, RewriteOptions};

use super::{
    member::{
        EtcdProcess, download_snapshot, free_port, installed_releases, releases_with_etcdutl,
    },
    open_in_memory, rewrite_in_memory,
};
use crate::{
    real_etcd::restore_data_dir,
    workload::{compact, current_revision},
};

const BRANCH_PAGE_FLAG: u16 = 1;

fn u16_at(bytes: &[u8], at: usize) -> u16 {
    u16::from_le_bytes([bytes[at], bytes[at + 1]])
}

/// Returns the number of children of each branch page in the file.
fn branch_child_counts(file: &[u8], page_size: usize) -> Vec<u16> {
    let (mut page, mut found) = (2, Vec::new());
    while page * page_size < file.len() {
        let head = &file[page * page_size..];
        if u16_at(head, 8) == BRANCH_PAGE_FLAG {
            found.push(u16_at(head, 10));
        }
        page += 1 + usize::from(u16_at(head, 12));
    }
    found
}

/// Builds a file whose `key` bucket has this many leaf pages, with two rows each.
fn file_with_leaves(leaves: i64, page_size: u32, key: impl Fn(i64) -> Bytes) -> Vec<u8> {
    let mut writer = DatabaseWriter::new(page_size);
    for row in 0..2 * leaves {
        writer.put(key(row), vec![b'v'; page_size as usize / 2]);
    }
    writer.end_bucket("key");
    let (last, head) = writer.finish();
    [head, last].concat()
}

fn revision_key(main: i64) -> Bytes {
    let revision = Revision { main, ..Revision::default() };
    revision.to_bytes()
}

#[test]
fn no_branch_page_has_a_single_child() {
    // Small pages give three levels of branch pages.
    let small = (2..600).map(|leaves| (512, leaves));
    let usual = [123, 124, 125, 246, 247, 248, 370].map(|leaves| (4096, leaves));
    for (page_size, leaves) in small.chain(usual) {
        let file = file_with_leaves(leaves, page_size, revision_key);
        let found = branch_child_counts(&file, page_size as usize);
        let fewest = found.iter().min();
        assert!(fewest >= Some(&2), "{leaves} leaves: {found:?}");
    }
}

#[test]
fn no_branch_page_has_a_single_child_with_oversized_keys() {
    for leaves in 2..40 {
        let long = |row: i64| format!("{row:0700}").into();
        let found = branch_child_counts(&file_with_leaves(leaves, 512, long), 512);
        assert!(found.iter().min() >= Some(&2), "{leaves} leaves: {found:?}");
    }
}

#[tokio::test]
async fn etcd_compacts_the_last_leaf_and_restarts() {
    for release in releases_with_etcdutl() {
        let folder = tempfile::tempdir().expect("a folder");
        let (port, peer) = (free_port(), free_port());
        let member = EtcdProcess::start(&release, &folder.path().join("first"), port, peer).await;
        let mut client = member.client(None).await;
        // Two puts fill one leaf, and 124 leaves are one more than a branch page can hold.
        for _ in 0..2 * 124 {
            let put = client.put("k", vec![b'v'; 2100], None).await;
            put.expect("a put");
        }
        let (_, database) = open_in_memory(download_snapshot(&mut client).await).await;
        drop(member);
        let (bytes, _) = rewrite_in_memory(&database, RewriteOptions::default()).await;
        let data = restore_data_dir(&release, folder.path(), "again", &bytes, peer);
        for _ in 0..2 {
            let member = EtcdProcess::start(&release, &data, port, peer).await;
            let mut client = member.client(None).await;
            client.put("k", "small", None).await.expect("a put");
            let now = current_revision(&mut client).await;
            compact(&mut client, now).await;
            let read = client.get("k", None).await.expect("a read");
            assert_eq!(read.kvs()[0].value(), b"small");
        }
        println!("{}: compacted and restarted", release.name);
    }
}

#[test]
fn large_rows_share_their_overflow_pages() {
    let mut writer = DatabaseWriter::new(4096);
    (0..100).for_each(|row| writer.put(revision_key(row), vec![b'v'; 5000]));
    writer.end_bucket("key");
    // Three pages for each pair of rows, one branch page, and the page that lists the buckets.
    assert_eq!(writer.finish().0.len() / 4096, 50 * 3 + 2);
}

#[tokio::test]
async fn a_rewritten_database_is_about_as_small_as_the_snapshot() {
    for release in installed_releases() {
        for sizes in [[5000, 5000, 5000], [9000, 9000, 9000], [300, 4200, 2500]] {
            let folder = tempfile::tempdir().expect("a folder");
            let data = folder.path().join("data");
            let member = EtcdProcess::start(&release, &data, free_port(), free_port()).await;
            let mut client = member.client(None).await;
            for size in sizes.into_iter().cycle().take(600) {
                client.put("k", vec![b'v'; size], None).await.expect("a put");
            }
            let snapshot = download_snapshot(&mut client).await;
            let before = snapshot.len();
            let (_, database) = open_in_memory(snapshot).await;
            let after = rewrite_in_memory(&database, RewriteOptions::default()).await.0.len();
            // bbolt stores small buckets inside their parent, whereas the writer gives each a page.
            assert!(after <= before + 16 * 4096, "{sizes:?}: {before} bytes became {after}");
        }
    }
}
