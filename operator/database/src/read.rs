//! Iterates over the buckets and rows (key-value pairs) of a bbolt file.
//!
//! Invariants: each row is returned once, in key order. Pages that refer to each other in a cycle cause an error. Only
//! one page per tree level is held in memory, plus the data that has been read ahead.

use std::{collections::VecDeque, ops::Range, sync::Arc};

use bytes::Bytes;
use object_store::{ObjectStore, ObjectStoreExt, path::Path};

use crate::pages::{META_RECORD_SIZE, MetaPage, PAGE_HEADER_SIZE, Page, ReadError, Row, u64_at};

/// Number of bytes of child pages to fetch in one request. At least one page is always fetched.
const READ_AHEAD_BYTES: u64 = 256 << 10;
/// The maximum size of a bbolt page, including its overflow pages. A larger page is treated as corrupt. Valid pages are
/// far smaller: even four values of etcd's recommended maximum size (10 MiB) take only 40 MiB.
const MAX_PAGE_BYTES: u64 = 256 << 20;
/// Maximum tree depth. No real file is this deep, so a deeper tree is corrupt.
const MAX_TREE_DEPTH: usize = 24;
/// Maximum number of buckets before a file is treated as corrupt. etcd has about ten.
const MAX_BUCKETS: usize = 1000;

/// An etcd database file in an object store, opened for reading.
#[derive(Clone, Debug)]
pub struct Database {
    folder: Arc<dyn ObjectStore>,
    file: Path,
    size: u64,
    root: MetaPage,
}

/// A top-level bbolt bucket.
#[derive(Clone, Debug)]
pub(crate) struct Bucket {
    pub name: Bytes,
    page: u64,
    /// The bucket's content, if the bucket is small enough for bbolt to store it inline instead of on its own pages.
    inline: Bytes,
}

impl Database {
    /// Opens a database file. Data after the last page, such as a snapshot's checksum, is ignored.
    pub async fn open(folder: &Arc<dyn ObjectStore>, file: &Path) -> Result<Self, ReadError> {
        let size = folder.head(file).await?.size;
        let mut found: Option<MetaPage> = None;
        // The second meta record starts the second page. The page size is stored in the meta records, so try each size.
        let second = (9..=16).map(|power| 1_u64 << power);
        for page in std::iter::once(0).chain(second) {
            let (from, length) = (page + PAGE_HEADER_SIZE as u64, META_RECORD_SIZE as u64);
            if from + length > size {
                break;
            }
            let bytes = folder.get_range(file, from..from + length).await?;
            let root = MetaPage::decode(&bytes);
            let root = root.filter(|it| page == 0 || u64::from(it.page_size) == page);
            found = found.into_iter().chain(root).max_by_key(|it| it.transaction);
        }
        let root = found.ok_or(ReadError::Unknown)?;
        Ok(Self { folder: Arc::clone(folder), file: file.clone(), size, root })
    }

    /// Returns the page size in bytes.
    #[must_use]
    pub(crate) fn page_size(&self) -> u32 {
        self.root.page_size
    }

    /// Returns all buckets, sorted by name.
    pub(crate) async fn buckets(&self) -> Result<Vec<Bucket>, ReadError> {
        let mut rows = self.cursor_from_root_page(self.read_page(self.root.page).await?);
        let mut found = Vec::new();
        while let Some((row, is_bucket)) = rows.next_row_with_bucket_flag().await? {
            let page = u64_at(&row.value, 0).filter(|_| is_bucket);
            let damaged = |what| ReadError::Page(self.root.page, what);
            let page = page.ok_or(damaged("has a non-bucket entry in the list of buckets"))?;
            if found.len() == MAX_BUCKETS {
                return Err(damaged("has too many buckets"));
            }
            let inline = row.value.slice(16.min(row.value.len())..);
            found.push(Bucket { name: row.key, page, inline });
        }
        Ok(found)
    }

    pub(crate) async fn rows(&self, bucket: &Bucket) -> Result<RowCursor<'_>, ReadError> {
        let page = match bucket.page {
            0 => Page::new(0, bucket.inline.clone())?,
            page => self.read_page(page).await?,
        };
        Ok(self.cursor_from_root_page(page))
    }

    /// Returns a cursor over the rows of the named bucket. It is empty if the bucket does not exist.
    pub async fn rows_in_bucket(&self, name: &str) -> Result<RowCursor<'_>, ReadError> {
        let buckets = self.buckets().await?;
        match buckets.iter().find(|it| it.name == name.as_bytes()) {
            Some(bucket) => self.rows(bucket).await,
            None => Ok(RowCursor { database: self, levels: Vec::new(), last: None }),
        }
    }

    fn cursor_from_root_page(&self, page: Page) -> RowCursor<'_> {
        let levels = vec![BTreeCursorLevel { page, next: 0, ahead: VecDeque::new() }];
        RowCursor { database: self, levels, last: None }
    }

    fn byte_range(&self, first_page: u64, page_count: u64) -> Result<Range<u64>, ReadError> {
        let size = u64::from(self.root.page_size);
        let end = first_page.checked_add(page_count).and_then(|it| it.checked_mul(size));
        let is_in_file = first_page >= 2 && end.is_some_and(|end| end <= self.size);
        if !is_in_file {
            return Err(ReadError::Page(first_page, "is out of range"));
        }
        Ok(first_page * size..(first_page + page_count) * size)
    }

    async fn read_page(&self, page: u64) -> Result<Page, ReadError> {
        let range = self.byte_range(page, 1)?;
        let first = self.folder.get_range(&self.file, range).await?;
        self.read_with_overflow(page, first).await
    }

    /// Parses a page whose start has already been read into `first_page`. Fetches the rest if it has overflow pages.
    async fn read_with_overflow(&self, page: u64, first_page: Bytes) -> Result<Page, ReadError> {
        let more = Page::overflow_page_count(&first_page);
        if more == 0 {
            return Page::new(page, first_page);
        }
        let range = self.byte_range(page, more + 1)?;
        if range.end - range.start > MAX_PAGE_BYTES {
            return Err(ReadError::Page(page, "is larger than any valid etcd page"));
        }
        Page::new(page, self.folder.get_range(&self.file, range).await?)
    }
}

/// A cursor over the rows of a bucket, in key order.
#[derive(Debug)]
pub struct RowCursor<'a> {
    database: &'a Database,
    levels: Vec<BTreeCursorLevel>,
    last: Option<Bytes>,
}

#[derive(Debug)]
struct BTreeCursorLevel {
    page: Page,
    /// Index of the next row or child pointer in `page`.
    next: usize,
    /// The prefetched child pages that the cursor visits next. Their overflow pages are not prefetched.
    ahead: VecDeque<Bytes>,
}

impl RowCursor<'_> {
    pub async fn next(&mut self) -> Result<Option<Row>, ReadError> {
        match self.next_row_with_bucket_flag().await? {
            Some((_, true)) => {
                let page = self.levels.last().map_or(0, |level| level.page.number);
                Err(ReadError::Page(page, "has a nested bucket, which etcd never creates"))
            }
            entry => Ok(entry.map(|(row, _)| row)),
        }
    }

    async fn next_row_with_bucket_flag(&mut self) -> Result<Option<(Row, bool)>, ReadError> {
        loop {
            let depth = self.levels.len();
            let Some(level) = self.levels.last_mut() else { return Ok(None) };
            if level.next == level.page.count {
                self.levels.pop();
            } else if level.page.is_leaf {
                let (row, is_bucket) = level.page.leaf_row_and_bucket_flag(level.next)?;
                level.next += 1;
                if self.last.as_ref().is_some_and(|last| *last >= row.key) {
                    return Err(ReadError::Page(level.page.number, "has keys out of order"));
                }
                self.last = Some(row.key.clone());
                return Ok(Some((row, is_bucket)));
            } else {
                let page = level.next_child_page(self.database).await?;
                if depth == MAX_TREE_DEPTH || page.count == 0 {
                    let what = match page.count {
                        0 => "has an empty child page",
                        _ => "is nested too deeply in the B+ tree",
                    };
                    return Err(ReadError::Page(level.page.number, what));
                }
                self.levels.push(BTreeCursorLevel { page, next: 0, ahead: VecDeque::new() });
            }
        }
    }
}

impl BTreeCursorLevel {
    async fn next_child_page(&mut self, database: &Database) -> Result<Page, ReadError> {
        if self.ahead.is_empty() {
            let batch = (READ_AHEAD_BYTES / u64::from(database.root.page_size)).max(1);
            let until = self.page.count.min(self.next.saturating_add(batch as usize));
            let ranges = (self.next..until)
                .map(|at| database.byte_range(self.page.child_page_number(at)?, 1));
            let ranges = ranges.collect::<Result<Vec<_>, _>>()?;
            let pages = database.folder.get_ranges(&database.file, &ranges).await?;
            self.ahead = pages.into();
        }
        let page = self.page.child_page_number(self.next)?;
        self.next += 1;
        let first = self.ahead.pop_front().ok_or(ReadError::Page(page, "is missing"))?;
        database.read_with_overflow(page, first).await
    }
}
