//! Certificate management for TLS and mTLS: issuing, rotation, trust bundles and the operator's TLS client. This module
//! is independent of Kubernetes and of where certificates are stored.
//!
//! Invariants: a certificate is presented only after every party that verifies it trusts its CA. A user-provided
//! certificate is validated before it is used.

mod active;
mod bundle;
mod ca;
mod certificate;
mod client;
pub(crate) mod hex;
#[cfg(test)]
mod interleavings;
mod join;
#[cfg(test)]
mod legacy_fixtures;
mod provider;
mod signing_key;
mod state;

use std::fmt;

pub(crate) use active::ExternalCaClientCertPolicy;
pub use active::{ActiveCertificates, DesiredCertificates};
pub(crate) use bundle::{read_bundle, separate_pem_blocks};
pub use ca::{ClusterCas, RotatingCa};
pub(crate) use certificate::PresentedCertificate;
pub use certificate::{ExternalCertificate, expiry_time, split_pem_bundle};
pub use client::TlsClient;
pub(crate) use join::PasswordLogin;
pub use join::{CaCertsOfJoinedCluster, ExternalMemberAccess};
pub(crate) use join::{InvalidJoinSecret, JoinCredentials};
pub(crate) use provider::crypto_provider;
pub use state::{Certificates, CertificatesState};

/// A certificate and its private key, both in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct CertKeyPair {
    /// The PEM certificate, followed by any intermediate certificates.
    pub certificate: String,
    pub key: String,
}

impl fmt::Debug for CertKeyPair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pair").finish_non_exhaustive()
    }
}

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The operating system failed to provide random numbers.
    #[error(
        "failed to generate a private key, because the operating system provided no random \
        numbers: {0}"
    )]
    Random(getrandom::Error),
    /// Key generation or signing failed, for example because the certificate parameters or the issuer are invalid.
    #[error("failed to issue a certificate")]
    Make(#[from] rcgen::Error),
    /// A file does not contain a PEM certificate. The string says which file.
    #[error("{0} is not a PEM-encoded certificate")]
    NotACertificate(&'static str),
    /// The named file is not a PEM private key.
    #[error("{0} is not a PEM-encoded private key")]
    NotAKey(&'static str),
    /// The certificate does not match its key, or fails verification.
    #[error("{0}")]
    Unsound(String),
    #[error(
        "{0:?} is not a valid DNS name for a TLS connection. Use a host name without \
        wildcards"
    )]
    Name(String),
}
