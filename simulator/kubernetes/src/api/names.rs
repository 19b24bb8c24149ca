//! Validates object names (DNS-1123, DNS-1035) with kube-apiserver's error text, and generates names and UIDs.
//!
//! Invariants: all randomness comes from the RNG that the caller passes in.

use rand::{RngExt, rngs::SmallRng};

const INVALID_SUBDOMAIN_MESSAGE: &str = "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')";
const INVALID_DNS_LABEL_MESSAGE: &str = "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?')";
const INVALID_DNS_1035_LABEL_MESSAGE: &str = "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is '[a-z]([-a-z0-9]*[a-z0-9])?')";

/// The characters of `generateName` suffixes. There are no vowels, so a suffix cannot spell a word.
const GENERATED_NAME_ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";
const MAX_NAME_PREFIX_LENGTH: usize = 63 - 5;

pub(super) fn find_dns_subdomain_problem(name: &str) -> Option<String> {
    if name.len() > 253 {
        return Some("must be no more than 253 characters".to_owned());
    }
    (!name.split('.').all(is_dns_label_syntax)).then(|| INVALID_SUBDOMAIN_MESSAGE.to_owned())
}

pub(super) fn find_host_name_problem(name: &str) -> Option<String> {
    match name.parse::<std::net::IpAddr>() {
        Ok(_) => Some("must be a DNS name, not an IP address".to_owned()),
        Err(_) => find_dns_subdomain_problem(name),
    }
}

pub(super) fn check_dns_label(name: &str) -> Option<String> {
    if name.len() > 63 {
        return Some("must be no more than 63 characters".to_owned());
    }
    if is_dns_label_syntax(name) {
        return None;
    }
    // A name that is valid except for its dots gets a more specific error.
    let dots_only = find_dns_subdomain_problem(name).is_none();
    Some(if dots_only { "must not contain dots" } else { INVALID_DNS_LABEL_MESSAGE }.to_owned())
}

/// Returns the validation error if `name` is not a DNS-1035 label, which must start with a letter.
pub(super) fn check_dns_1035_label(name: &str) -> Option<String> {
    if name.len() > 63 {
        return Some("must be no more than 63 characters".to_owned());
    }
    let starts = name.starts_with(|c: char| c.is_ascii_lowercase());
    (!starts || !is_dns_label_syntax(name)).then(|| INVALID_DNS_1035_LABEL_MESSAGE.to_owned())
}

/// Returns the validation error if `name` is not a valid URL path segment. Used for roles and role bindings.
pub(super) fn why_invalid_path_segment(name: &str) -> Option<String> {
    if name == "." || name == ".." {
        return Some(format!("may not be '{name}'"));
    }
    ['/', '%'].into_iter().find(|c| name.contains(*c)).map(|c| format!("may not contain '{c}'"))
}

fn is_dns_label_syntax(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    !text.is_empty() && text.bytes().all(inner) && !text.starts_with('-') && !text.ends_with('-')
}

/// Returns a sort key for API versions. Stable ranks above beta, beta above alpha, and newer above older.
pub(super) fn api_version_sort_key(version: &str) -> (u8, u64, u64) {
    let rest = version.strip_prefix('v').unwrap_or_default();
    let number = |text: &str| text.parse().unwrap_or(0);
    if let Some((major, minor)) = rest.split_once("beta") {
        (1, number(major), number(minor))
    } else if let Some((major, minor)) = rest.split_once("alpha") {
        (0, number(major), number(minor))
    } else {
        (2, number(rest), 0)
    }
}

/// Returns the `generateName` prefix `base` followed by five random characters.
pub(super) fn generate_name(base: &str, rng: &mut SmallRng) -> String {
    let mut name: String = base.chars().take(MAX_NAME_PREFIX_LENGTH).collect();
    for _ in 0..5 {
        let index = rng.random_range(0..GENERATED_NAME_ALPHABET.len());
        name.push(char::from(GENERATED_NAME_ALPHABET[index]));
    }
    name
}

/// Returns a random (version 4) UUID.
pub(super) fn generate_uid(rng: &mut SmallRng) -> String {
    let bits: u128 = rng.random();
    let bits = (bits & !(0xf << 76) | (0x4 << 76)) & !(0x3 << 62) | (0x2 << 62);
    let hex = format!("{bits:032x}");
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn names_follow_their_rules() {
        for (name, as_subdomain, as_label, as_1035) in [
            ("demo-0", true, true, true),
            ("0-demo", true, true, false),
            ("a.b", true, false, false),
            ("a..b", false, false, false),
            ("Demo", false, false, false),
            ("-a", false, false, false),
            ("", false, false, false),
        ] {
            let is_subdomain = find_dns_subdomain_problem(name).is_none();
            assert_eq!(is_subdomain, as_subdomain, "subdomain {name:?}");
            assert_eq!(check_dns_label(name).is_none(), as_label, "label {name:?}");
            assert_eq!(check_dns_1035_label(name).is_none(), as_1035, "1035 label {name:?}");
        }
    }

    #[test]
    fn uids_are_version_4_uuids_and_follow_the_seed() {
        let uid = |seed| super::generate_uid(&mut SmallRng::seed_from_u64(seed));
        assert_eq!(uid(1), uid(1));
        assert_ne!(uid(1), uid(2));
        let (uid, lengths) = (uid(1), [8, 4, 4, 4, 12]);
        assert_eq!(uid.split('-').map(str::len).collect::<Vec<_>>(), lengths);
        assert_eq!(&uid[14..15], "4");
        assert!("89ab".contains(&uid[19..20]), "{uid}");
    }

    #[test]
    fn stable_versions_come_before_beta_and_alpha() {
        let mut versions = ["v1alpha1", "v2", "v1beta1", "v1", "v1beta2"];
        versions.sort_by_key(|version| std::cmp::Reverse(api_version_sort_key(version)));
        assert_eq!(versions, ["v2", "v1", "v1beta2", "v1beta1", "v1alpha1"]);
    }
}
