//! Validation of etcd's `cipher-suites` flag.

use std::collections::BTreeMap;

use super::{comma_separated_items, flag_value};
use crate::api::{EtcdClusterSpec, TlsMode};

/// The ECDSA form of the cipher suite that HTTP/2 requires. If client TLS is on, the `cipher-suites` flag must include
/// this suite or its RSA form, or etcd exits (see Go's `http2.ConfigureServer`).
pub(super) const HTTP2_ECDSA_SUITE: &str = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
const HTTP2_RSA_SUITE: &str = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256";

/// The TLS 1.2 suites for ECDSA certificates that HTTP/2 permits (RFC 9113, appendix A).
const ECDSA_SUITES: [&str; 4] = [
    HTTP2_ECDSA_SUITE,
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
];

/// The cipher suites that etcd accepts in addition to `ECDSA_SUITES`. Source: `GetCipherSuite` in etcd's `tlsutil`
/// package, which takes the list from Go's `crypto/tls`.
const OTHER_ACCEPTED_CIPHER_SUITES: [&str; 23] = [
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
    HTTP2_RSA_SUITE,
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305",
    "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_RSA_WITH_RC4_128_SHA",
];

/// Returns the first cipher suite in `list` that etcd does not know. Such a suite makes etcd exit, even without TLS.
pub(super) fn find_unknown_cipher_suite(list: &str) -> Option<&str> {
    comma_separated_items(list)
        .find(|name| !ECDSA_SUITES.contains(name) && !OTHER_ACCEPTED_CIPHER_SUITES.contains(name))
}

fn has_any_cipher_suite(flags: &BTreeMap<String, String>, suites: &[&str]) -> Option<bool> {
    let list = flag_value(flags, "cipher-suites")?;
    Some(comma_separated_items(list).any(|name| suites.contains(&name)))
}

impl EtcdClusterSpec {
    pub(crate) fn describe_cipher_suite_conflict(&self) -> Option<String> {
        let tls = self.tls.as_ref().filter(|tls| tls.mode != TlsMode::Disabled)?;
        let flags = &self.options.flags;
        let peers_use_tls12 =
            self.size > 1 && flag_value(flags, "tls-max-version") == Some("TLS1.2");
        let why = if !has_any_cipher_suite(flags, &[HTTP2_ECDSA_SUITE, HTTP2_RSA_SUITE])? {
            "lacks the cipher suite that HTTP/2 requires, so etcd would not start"
        } else if has_any_cipher_suite(flags, &ECDSA_SUITES)? {
            return None;
        } else if tls.secret_ref.is_none() {
            "has no suite for the members' ECDSA certificates, so no TLS 1.2 client could connect"
        } else if peers_use_tls12 {
            "has no suite for the ECDSA peer certificates, so the members could not connect to each other"
        } else {
            return None;
        };
        Some(format!("spec.options.flags.cipher-suites {why}: add {HTTP2_ECDSA_SUITE}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn conflict(tls: &Value, suites: &str, max_version: &str) -> String {
        let flags = json!({"cipher-suites": suites, "tls-max-version": max_version});
        let spec = json!({"size": 3, "tls": tls, "options": {"flags": flags}});
        let spec: EtcdClusterSpec = serde_json::from_value(spec).expect("a spec");
        assert_eq!(spec.refused, []);
        spec.describe_cipher_suite_conflict().unwrap_or_default()
    }

    #[test]
    fn http2_needs_its_suite_only_with_tls() {
        let suites = "TLS_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
        assert!(conflict(&json!({}), suites, "TLS1.3").contains("HTTP/2"));
        assert_eq!(conflict(&json!({"mode": "Disabled"}), suites, "TLS1.3"), "");
        assert_eq!(conflict(&json!({}), HTTP2_ECDSA_SUITE, "TLS1.2"), "");
    }

    #[test]
    fn ecdsa_certificates_need_an_ecdsa_suite() {
        let (generated, provided) = (json!({}), json!({"secretRef": {"name": "rsa"}}));
        assert!(conflict(&generated, HTTP2_RSA_SUITE, "TLS1.3").contains("no TLS 1.2 client"));
        assert!(conflict(&provided, HTTP2_RSA_SUITE, "TLS1.2").contains("peer certificates"));
        assert_eq!(conflict(&provided, HTTP2_RSA_SUITE, "TLS1.3"), "");
        let mixed = format!("{HTTP2_RSA_SUITE}, TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384");
        assert_eq!(conflict(&generated, &mixed, "TLS1.2"), "");
    }
}
