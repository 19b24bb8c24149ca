//! Parses etcd versions, written as `3.5.21` or as the release tag `v3.5.21`.

use operator::api::version::{EtcdVersion as Supported, SUPPORTED_VERSIONS};

pub use super::EtcdVersion;

/// Parses an etcd version that the operator supports.
///
/// # Errors
///
/// Fails if the version is malformed or unsupported. The message says what is accepted.
pub fn parse_version(text: &str) -> Result<EtcdVersion, String> {
    let plain = text.trim().trim_start_matches(['v', 'V']);
    let read = plain.parse::<EtcdVersion>().ok();
    let Some(version) = read.filter(|version| version.to_string() == plain) else {
        return Err(format!(
            "`{text}` is not a valid etcd version. Use a full version such as \
            3.5.21"
        ));
    };
    if !plain.parse().is_ok_and(Supported::is_supported) {
        return Err(format!(
            "etcd {plain} is not supported: use a release of {SUPPORTED_VERSIONS}"
        ));
    }
    Ok(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_prints_as_it_was_written() {
        assert_eq!(parse_version("3.6.16").map(|v| v.to_string()), Ok("3.6.16".to_owned()));
    }

    #[test]
    fn accepts_release_tags() {
        for text in ["v3.5.21", "V3.5.21", " 3.5.21 "] {
            let read = parse_version(text).map(|v| v.to_string());
            assert_eq!(read, Ok("3.5.21".to_owned()));
        }
    }

    #[test]
    fn rejects_malformed_and_unsupported_versions() {
        for text in [
            "3.4.30", "3.9.1", "4.0.0", "", "3.5", "v", "3.5.x", "3.5.21.1", "3.05.1", "3.5.+1",
            "3..1",
        ] {
            assert!(parse_version(text).is_err(), "{text}");
        }
    }
}
