//! Builds a bbolt file from sorted rows.
//!
//! Invariants: pages are produced in file order, except for the two meta pages, whose content is known only at the end.
//! The same rows give the same bytes. Every branch page has at least two children, because etcd panics when it deletes
//! the last row under a branch's only child.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::pages::{
    BRANCH_PAGE_FLAG, BUCKET_LEAF_FLAG, LEAF_PAGE_FLAG, META_PAGE_FLAG, MetaPage,
    PAGE_ELEMENT_SIZE, PAGE_HEADER_SIZE,
};

/// The page size in bytes for new files.
pub const DEFAULT_PAGE_SIZE: u32 = 4096;
/// bbolt's `MinKeysPerPage`. A leaf per large row would waste the rest of each row's last page, so that a restored
/// database could be a third larger than the original, and exceed its quota.
const MIN_ENTRIES_PER_NODE: usize = 2;

/// Packs sorted rows into bbolt pages.
#[derive(Debug)]
pub struct DatabaseWriter {
    page_size: usize,
    /// Number of the next page to write.
    next: u64,
    /// The unfinished node at each tree level, from the leaves to the root.
    levels: Vec<PendingBTreeNode>,
    buckets: BTreeMap<Bytes, u64>,
    ready: Vec<u8>,
}

#[derive(Debug, Default)]
struct PendingBTreeNode {
    items: Vec<BTreeNodeEntry>,
    bytes: usize,
}

#[derive(Debug)]
struct BTreeNodeEntry {
    key: Bytes,
    what: BTreeEntryValue,
}

#[derive(Debug)]
enum BTreeEntryValue {
    Row(Bytes),
    Bucket(u64),
    /// The page number of a child of a branch page.
    Page(u64),
}

impl BTreeNodeEntry {
    fn encoded_len(&self) -> usize {
        let value = match &self.what {
            BTreeEntryValue::Row(value) => value.len(),
            BTreeEntryValue::Bucket(_) => 16,
            BTreeEntryValue::Page(_) => 0,
        };
        PAGE_ELEMENT_SIZE + self.key.len() + value
    }
}

impl DatabaseWriter {
    #[must_use]
    pub fn new(page_size: u32) -> Self {
        Self {
            page_size: page_size as usize,
            next: 2,
            levels: Vec::new(),
            buckets: BTreeMap::new(),
            ready: Vec::new(),
        }
    }

    /// Adds a row to the current bucket. Keys must be in ascending order.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let (key, what) = (key.into(), BTreeEntryValue::Row(value.into()));
        self.add_entry_at_level(0, BTreeNodeEntry { key, what });
    }

    /// Finishes the current bucket and gives it `name`. The next row starts a new bucket.
    pub fn end_bucket(&mut self, name: impl Into<Bytes>) {
        let root = self.finish_tree();
        self.buckets.insert(name.into(), root);
    }

    /// Removes and returns the pages completed since the last call.
    pub fn take_pages(&mut self) -> Bytes {
        std::mem::take(&mut self.ready).into()
    }

    /// Returns the size in bytes of the completed pages that have not been taken yet.
    #[must_use]
    pub(crate) fn buffered_len(&self) -> usize {
        self.ready.len()
    }

    /// Returns the remaining pages, and the two meta pages that go at the start of the file.
    #[must_use]
    pub fn finish(mut self) -> (Bytes, Bytes) {
        for (key, page) in std::mem::take(&mut self.buckets) {
            let what = BTreeEntryValue::Bucket(page);
            self.add_entry_at_level(0, BTreeNodeEntry { key, what });
        }
        let page = self.finish_tree();
        let pages = self.next;
        let last = self.take_pages();
        for transaction in [0, 1] {
            let root = MetaPage { page_size: len_to_u32(self.page_size), page, pages, transaction };
            self.write_page(transaction, META_PAGE_FLAG, 0, &root.encode());
        }
        (last, self.take_pages())
    }

    fn add_entry_at_level(&mut self, level: usize, item: BTreeNodeEntry) {
        if self.levels.len() == level {
            self.levels.push(PendingBTreeNode::default());
        }
        let node = &self.levels[level];
        if node.items.len() >= MIN_ENTRIES_PER_NODE
            && PAGE_HEADER_SIZE + node.bytes + item.encoded_len() > self.page_size
        {
            self.flush_full_node(level);
        }
        self.append_to_node(level, item);
    }

    /// Writes the full B+ tree node at `level` as a page, and starts a new node.
    ///
    /// A full branch node first gives its last child to the new node. Otherwise the new node could end up with a single
    /// child, and every branch node needs at least two.
    fn flush_full_node(&mut self, level: usize) {
        if level == 0 {
            return self.flush_node(level);
        }
        let node = &mut self.levels[level];
        // With long keys, three items may not fit in one page. The node then uses overflow pages.
        if node.items.len() > MIN_ENTRIES_PER_NODE
            && let Some(last) = node.items.pop()
        {
            node.bytes -= last.encoded_len();
            self.flush_node(level);
            self.append_to_node(level, last);
        }
    }

    fn append_to_node(&mut self, level: usize, item: BTreeNodeEntry) {
        let node = &mut self.levels[level];
        node.bytes += item.encoded_len();
        node.items.push(item);
    }

    fn flush_node(&mut self, level: usize) {
        let node = std::mem::take(&mut self.levels[level]);
        let key = node.items.first().map(|it| it.key.clone()).unwrap_or_default();
        let what = BTreeEntryValue::Page(self.write_node(&node));
        self.add_entry_at_level(level + 1, BTreeNodeEntry { key, what });
    }

    /// Writes the remaining nodes of the current tree and returns its root page number.
    fn finish_tree(&mut self) -> u64 {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            self.flush_node(level);
            level += 1;
        }
        let root = std::mem::take(&mut self.levels).pop();
        self.write_node(&root.unwrap_or_default())
    }

    fn write_node(&mut self, node: &PendingBTreeNode) -> u64 {
        let first = node.items.first().map(|it| &it.what);
        let is_branch = matches!(first, Some(BTreeEntryValue::Page(_)));
        let mut content = Vec::with_capacity(node.bytes);
        let mut data = node.items.len() * PAGE_ELEMENT_SIZE;
        for (at, item) in node.items.iter().enumerate() {
            // The offset is relative to the element's own position.
            let (offset, key) =
                (len_to_u32(data - at * PAGE_ELEMENT_SIZE), len_to_u32(item.key.len()));
            let fields = match &item.what {
                BTreeEntryValue::Row(value) => [0, offset, key, len_to_u32(value.len())],
                BTreeEntryValue::Bucket(_) => [BUCKET_LEAF_FLAG, offset, key, 16],
                BTreeEntryValue::Page(page) => [offset, key, *page as u32, (page >> 32) as u32],
            };
            content.extend(fields.iter().flat_map(|it| it.to_le_bytes()));
            data += item.encoded_len() - PAGE_ELEMENT_SIZE;
        }
        for item in &node.items {
            content.extend_from_slice(&item.key);
            match &item.what {
                BTreeEntryValue::Row(value) => content.extend_from_slice(value),
                BTreeEntryValue::Bucket(page) => {
                    content.extend_from_slice(&page.to_le_bytes());
                    content.extend_from_slice(&[0; 8]);
                }
                BTreeEntryValue::Page(_) => {}
            }
        }
        let (page, kind) = (self.next, if is_branch { BRANCH_PAGE_FLAG } else { LEAF_PAGE_FLAG });
        self.next += self.write_page(page, kind, node.items.len(), &content);
        page
    }

    /// Appends a page header and `content` to the output. Returns the number of pages used, which is more than one if
    /// `content` needs overflow pages.
    fn write_page(&mut self, page: u64, flags: u16, element_count: usize, content: &[u8]) -> u64 {
        let pages = (PAGE_HEADER_SIZE + content.len()).div_ceil(self.page_size);
        let begin = self.ready.len();
        self.ready.extend_from_slice(&page.to_le_bytes());
        self.ready.extend_from_slice(&flags.to_le_bytes());
        // The count fits in 16 bits: elements have at least 16 bytes, and only pages with few of them exceed 64 KiB.
        self.ready.extend_from_slice(&(element_count as u16).to_le_bytes());
        self.ready.extend_from_slice(&len_to_u32(pages - 1).to_le_bytes());
        self.ready.extend_from_slice(content);
        self.ready.resize(begin + pages * self.page_size, 0);
        pages as u64
    }
}

fn len_to_u32(length: usize) -> u32 {
    u32::try_from(length).expect("etcd rows and pages are smaller than 4 GiB")
}
