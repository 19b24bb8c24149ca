//! TLS between clients and members.
//!
//! Owns: certificates, from their making to their end: who signs them, whom members and clients trust, and the
//! client's side of a connection.
//! Always holds: nobody is shown a certificate before all whom it concerns trust its signer. What is offered is
//! checked before it is used.
//! Deliberately does not know: Kubernetes, and where any of it is kept.

mod authority;
mod bundle;
mod certificate;
mod client;
#[cfg(test)]
mod earlier;
mod in_use;
#[cfg(test)]
mod interleavings;
mod state;

use std::fmt;

pub use authority::{Authorities, Signers};
pub(crate) use bundle::read_bundle;
pub use certificate::{ExternalCertificate, Shown, expires, split};
pub use client::TlsClient;
pub use in_use::{InUse, Others, Wanted};
pub use state::{Certificates, CertificatesState};

/// What [`ExternalCertificate`] is called in earlier builds.
pub type Own = ExternalCertificate;

/// A certificate and its private key, both in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct Pair {
    /// The certificate, with those that lead to its authority behind it.
    pub certificate: String,
    /// The key.
    pub key: String,
}

impl fmt::Debug for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Pair").finish_non_exhaustive()
    }
}

/// Why a certificate cannot be made or used.
#[derive(Debug, thiserror::Error)]
pub enum TlsFailed {
    /// The operating system gives no random numbers.
    #[error("failed to draw a private key: {0}")]
    Random(getrandom::Error),
    /// What is to be signed, or who is to sign it, is not as it should be.
    #[error("failed to make a certificate")]
    Make(#[from] rcgen::Error),
    /// It is none.
    #[error("{0} is not a certificate in PEM")]
    NotACertificate(&'static str),
    /// There is no key.
    #[error("{0} is not a private key in PEM")]
    NotAKey(&'static str),
    /// A certificate that does not go with its key, or is not valid for whom it is to serve.
    #[error("the certificate cannot be used: {0}")]
    Unsound(String),
    /// Nobody connects to a server with such a name.
    #[error("{0} is not a DNS name")]
    Name(String),
}
