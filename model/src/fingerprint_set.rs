//! A compact hash set of 64-bit state fingerprints.
//!
//! It uses open addressing in a power-of-two array that is at most five eighths full.

/// The value of an empty bucket. To avoid a clash, a fingerprint that is itself 0 is stored as 1.
const EMPTY_BUCKET_MARKER: u64 = 0;

pub(crate) struct FingerprintSet {
    buckets: Vec<u64>,
    len: usize,
}

impl FingerprintSet {
    pub(crate) fn new() -> Self {
        Self { buckets: vec![EMPTY_BUCKET_MARKER; 1 << 12], len: 0 }
    }

    pub(crate) fn contains(&self, fingerprint: u64) -> bool {
        let fingerprint = fingerprint.max(1);
        self.buckets[self.find_bucket(fingerprint)] == fingerprint
    }

    /// Adds a fingerprint. Returns `false` if it was already present.
    pub(crate) fn insert(&mut self, fingerprint: u64) -> bool {
        let fingerprint = fingerprint.max(1);
        let index = self.find_bucket(fingerprint);
        if self.buckets[index] == fingerprint {
            return false;
        }
        self.buckets[index] = fingerprint;
        self.len += 1;
        if self.len * 8 > self.buckets.len() * 5 {
            self.grow();
        }
        true
    }

    /// Returns the index of the bucket that holds the fingerprint, or where it would be inserted.
    fn find_bucket(&self, fingerprint: u64) -> usize {
        let mask = self.buckets.len() - 1;
        let mut index = fingerprint as usize & mask;
        while self.buckets[index] != EMPTY_BUCKET_MARKER && self.buckets[index] != fingerprint {
            index = (index + 1) & mask;
        }
        index
    }

    fn grow(&mut self) {
        let larger = vec![EMPTY_BUCKET_MARKER; self.buckets.len() * 2];
        let before = std::mem::replace(&mut self.buckets, larger);
        for print in before.into_iter().filter(|print| *print != EMPTY_BUCKET_MARKER) {
            let index = self.find_bucket(print);
            self.buckets[index] = print;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_are_kept_when_the_set_grows() {
        let mut prints = FingerprintSet::new();
        let all = || (0..20_000_u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        assert!(all().all(|print| prints.insert(print)));
        assert!(all().all(|print| prints.contains(print) && !prints.insert(print)));
        assert!(!prints.contains(7));
    }
}
