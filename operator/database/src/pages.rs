//! The bbolt page layout: page headers, leaf and branch elements, and the two meta pages.
//!
//! Invariant: nothing is read outside a page's bytes, even if its offsets are corrupt.

use bytes::Bytes;

pub(super) const PAGE_HEADER_SIZE: usize = 16;
pub(super) const PAGE_ELEMENT_SIZE: usize = 16;

pub(super) const BRANCH_PAGE_FLAG: u16 = 1;
pub(super) const LEAF_PAGE_FLAG: u16 = 2;
pub(super) const META_PAGE_FLAG: u16 = 4;

pub(super) const BUCKET_LEAF_FLAG: u32 = 1;

const BBOLT_MAGIC: u32 = 0xED0C_DAED;
const FORMAT_VERSION: u32 = 2;
/// Freelist page number meaning that no freelist is stored. bbolt rebuilds it when it opens the file.
const NO_FREE_LIST: u64 = u64::MAX;
pub(super) const META_RECORD_SIZE: usize = 64;

#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("failed to read the database")]
    File(#[from] object_store::Error),
    /// The file has no valid bbolt meta page.
    #[error("the file is not an etcd database")]
    Unknown,
    /// The page with this number is corrupt.
    #[error("the database is damaged: page {0} {1}")]
    Page(u64, &'static str),
    /// A row in this bucket is not in etcd's format.
    #[error("the database is damaged: the {0:?} bucket has an entry that is not in etcd's format")]
    Row(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    pub key: Bytes,
    pub value: Bytes,
}

fn bytes_at<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset.checked_add(N)?)?.try_into().ok()
}

pub(super) fn u32_at(bytes: &[u8], offset: usize) -> Option<u32> {
    bytes_at(bytes, offset).map(u32::from_le_bytes)
}

pub(super) fn u64_at(bytes: &[u8], offset: usize) -> Option<u64> {
    bytes_at(bytes, offset).map(u64::from_le_bytes)
}

#[derive(Clone, Debug)]
pub(super) struct Page {
    pub(super) number: u64,
    bytes: Bytes,
    pub(super) is_leaf: bool,
    pub(super) count: usize,
}

impl Page {
    pub(super) fn overflow_page_count(head: &[u8]) -> u64 {
        u32_at(head, 12).map_or(0, u64::from)
    }

    pub(super) fn new(page: u64, bytes: Bytes) -> Result<Self, ReadError> {
        let damaged = |what| ReadError::Page(page, what);
        let kind = bytes_at(&bytes, 8).map(u16::from_le_bytes);
        let count = bytes_at(&bytes, 10).map(u16::from_le_bytes);
        let (kind, count) = kind.zip(count).ok_or(damaged("is truncated"))?;
        if u64_at(&bytes, 0) != Some(page) {
            return Err(damaged("has the wrong page number in its header"));
        }
        if kind != BRANCH_PAGE_FLAG && kind != LEAF_PAGE_FLAG {
            return Err(damaged("is neither a branch nor a leaf page"));
        }
        Ok(Self { number: page, bytes, is_leaf: kind == LEAF_PAGE_FLAG, count: count.into() })
    }

    fn checked_slice(&self, from: usize, length: u32) -> Option<Bytes> {
        let to = from.checked_add(usize::try_from(length).ok()?)?;
        (to <= self.bytes.len()).then(|| self.bytes.slice(from..to))
    }

    /// Returns the key-value pair at `index` in this leaf page, and whether the value is a nested bbolt bucket.
    pub(super) fn leaf_row_and_bucket_flag(&self, index: usize) -> Result<(Row, bool), ReadError> {
        let element = PAGE_HEADER_SIZE + index * PAGE_ELEMENT_SIZE;
        let field = |n: usize| u32_at(&self.bytes, element + 4 * n);
        let row = || {
            let from = element.checked_add(usize::try_from(field(1)?).ok()?)?;
            let key = self.checked_slice(from, field(2)?)?;
            let value = self.checked_slice(from.checked_add(key.len())?, field(3)?)?;
            Some((Row { key, value }, field(0)? & BUCKET_LEAF_FLAG != 0))
        };
        let what = "has an entry that extends past the end of the page";
        row().ok_or(ReadError::Page(self.number, what))
    }

    pub(super) fn child_page_number(&self, index: usize) -> Result<u64, ReadError> {
        let link = u64_at(&self.bytes, PAGE_HEADER_SIZE + index * PAGE_ELEMENT_SIZE + 8);
        let what = "has a child pointer that lies past the end of the page";
        link.ok_or(ReadError::Page(self.number, what))
    }
}

/// The content of a bbolt meta page. Of the two in a file, the one with the later transaction is current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MetaPage {
    pub(super) page_size: u32,
    /// Root page of the tree that lists all buckets.
    pub(super) page: u64,
    pub(super) pages: u64,
    /// ID of the transaction that wrote this meta page.
    pub(super) transaction: u64,
}

impl MetaPage {
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let is_valid = u32_at(bytes, 0)? == BBOLT_MAGIC
            && u32_at(bytes, 4)? == FORMAT_VERSION
            && u64_at(bytes, 56)? == meta_page_checksum(&bytes[..56]);
        let page_size = u32_at(bytes, 8)?;
        (is_valid && page_size.is_power_of_two() && page_size >= 512).then_some(Self {
            page_size,
            page: u64_at(bytes, 16)?,
            pages: u64_at(bytes, 40)?,
            transaction: u64_at(bytes, 48)?,
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let numbers = [BBOLT_MAGIC, FORMAT_VERSION, self.page_size, 0];
        let mut bytes: Vec<u8> = numbers.iter().flat_map(|it| it.to_le_bytes()).collect();
        let numbers = [self.page, 0, NO_FREE_LIST, self.pages, self.transaction];
        bytes.extend(numbers.iter().flat_map(|it| it.to_le_bytes()));
        let checksum = meta_page_checksum(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        bytes
    }
}

/// Computes the 64-bit FNV-1a hash, which bbolt uses for meta pages.
fn meta_page_checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
