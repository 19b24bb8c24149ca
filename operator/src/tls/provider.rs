//! Selects the cryptography behind every TLS connection.

use rustls::crypto::{CryptoProvider, ring};

/// Returns the provider that the Kubernetes client uses too.
#[expect(
    deprecated,
    reason = "ring has no post-quantum key exchange, but aws-lc-rs is a far larger build"
)]
pub(crate) fn crypto_provider() -> CryptoProvider {
    ring::default_provider()
}
