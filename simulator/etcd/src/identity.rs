//! Derives member and cluster IDs exactly as etcd does.

use sha1::{Digest, Sha1};

/// Computes a member ID as etcd does.
/// - For an initial member of a cluster, pass the cluster token as `token`, and `None` as `added_at`.
/// - For a member added by `member add`, pass an empty `token`, and the Unix time in seconds as `added_at`.
#[must_use]
pub(crate) fn member_id(peer_urls: &[String], token: &str, added_at: Option<i64>) -> u64 {
    let mut urls: Vec<&str> = peer_urls.iter().map(String::as_str).collect();
    urls.sort_unstable();
    let mut text = urls.concat() + token;
    if let Some(second) = added_at {
        text += &second.to_string();
    }
    sha1_first_eight_bytes(text.as_bytes())
}

#[must_use]
pub(crate) fn cluster_id(members: impl IntoIterator<Item = u64>) -> u64 {
    let mut ids: Vec<u64> = members.into_iter().collect();
    ids.sort_unstable();
    let bytes: Vec<u8> = ids.into_iter().flat_map(u64::to_be_bytes).collect();
    sha1_first_eight_bytes(&bytes)
}

fn sha1_first_eight_bytes(data: &[u8]) -> u64 {
    Sha1::digest(data).iter().take(8).fold(0, |id, byte| id << 8 | u64::from(*byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recorded from etcd 3.5.21, started as `x` on this URL with the default token.
    #[test]
    fn ids_of_an_initial_cluster_are_those_of_real_etcd() {
        let id = member_id(&["http://127.0.0.1:4502".to_owned()], "etcd-cluster", None);
        assert_eq!(format!("{id:x}"), "dc9be70537594f9d");
        assert_eq!(format!("{:x}", cluster_id([id])), "48c185c1b7d63837");
    }

    #[test]
    fn a_member_added_again_gets_another_id() {
        let urls = ["http://a:2380".to_owned()];
        assert_ne!(member_id(&urls, "", Some(1)), member_id(&urls, "", Some(2)));
    }
}
