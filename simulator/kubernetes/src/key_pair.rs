//! A certificate with its private key.

#[derive(Clone)]
pub struct PemKeyPair {
    pub certificate: String,
    pub key: String,
}
