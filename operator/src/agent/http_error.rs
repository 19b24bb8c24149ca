//! The error type for building the HTTP client of a backup store.

use std::io;

use super::proxy::InvalidProxyUrlError;

#[derive(Debug, thiserror::Error)]
pub enum HttpClientError {
    /// The rustls configuration could not be built.
    #[error("failed to configure TLS for connections to the backup store")]
    Tls(#[from] rustls::Error),
    #[error(transparent)]
    Proxy(#[from] InvalidProxyUrlError),
    /// `ca.crt` in the store's Secret exists but cannot be read.
    #[error("failed to read ca.crt from the store's Secret")]
    Unreadable(#[source] io::Error),
    #[error(
        "ca.crt in the store's Secret is not a valid certificate: provide PEM text that begins \
         with -----BEGIN CERTIFICATE-----"
    )]
    NoAuthority,
}
