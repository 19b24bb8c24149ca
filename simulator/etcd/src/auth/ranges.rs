//! Checks whether a set of permissions covers a key range.
//!
//! Ranges are written as in etcd's requests. An empty `range_end` selects only `key`. A `range_end` of a single zero
//! byte selects `key` and all keys after it.

use super::Permission;

/// Returns the exclusive end of a range, or `None` if it is unbounded.
fn exclusive_range_end(key: &[u8], range_end: &[u8]) -> Option<Vec<u8>> {
    match range_end {
        [] => Some([key, &[0]].concat()),
        [0] => None,
        end => Some(end.to_vec()),
    }
}

pub(super) fn covers_range<'a>(
    permissions: impl Iterator<Item = &'a Permission>,
    key: &[u8],
    range_end: &[u8],
) -> bool {
    let permissions: Vec<_> = permissions
        .map(|it| (it.key.as_slice(), exclusive_range_end(&it.key, &it.range_end)))
        .collect();
    let (mut reached, limit) = (key.to_vec(), exclusive_range_end(key, range_end));
    loop {
        if limit.as_ref().is_some_and(|limit| reached >= *limit) {
            return true;
        }
        let next = permissions.iter().filter(|(first, end)| {
            *first <= reached.as_slice() && end.as_ref().is_none_or(|end| *end > reached)
        });
        // An unbounded range extends furthest.
        let next = next.max_by_key(|(_, end)| (end.is_none(), end.clone()));
        match next {
            Some((_, None)) => return true,
            Some((_, Some(end))) => reached.clone_from(end),
            None => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_covered(permissions: &[(&str, &str)], key: &str, end: &str) -> bool {
        let permission = |&(key, end): &(&str, &str)| Permission {
            kind: 0,
            key: key.into(),
            range_end: end.into(),
        };
        let all: Vec<_> = permissions.iter().map(permission).collect();
        covers_range(all.iter(), key.as_bytes(), end.as_bytes())
    }

    #[test]
    fn adjacent_permissions_combine() {
        let both = [("a", "c"), ("c", "e")];
        assert!(is_covered(&both, "b", "d") && is_covered(&both, "d", ""));
        assert!(!is_covered(&both, "b", "f") && !is_covered(&both, "b", "\0"));
        assert!(is_covered(&[("a", "")], "a", "") && !is_covered(&[("a", "")], "ab", ""));
        assert!(is_covered(&[("\0", "\0")], "\0", "\0") && !is_covered(&[("b", "\0")], "a", "\0"));
    }
}
