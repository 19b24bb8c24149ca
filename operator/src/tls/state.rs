//! The result of reconciling a cluster's certificates, as used by the rest of the operator.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::{ExternalMemberAccess, TlsClient};

/// The certificates that are currently usable for a cluster, and their status.
#[derive(Clone, Debug, Default)]
pub struct Certificates {
    /// The operator's TLS client for connecting to members.
    pub client: Option<TlsClient>,
    /// The ID of the CA bundle that members should use to verify client certificates.
    pub accepted: Option<String>,
    /// Certificate details for the cluster's status. `None` if TLS is not used.
    pub state: Option<CertificatesState>,
    /// The etcd users that have no client certificate of their own, as a map from user name to reason.
    pub users_without: BTreeMap<String, String>,
    /// Whether the operator is waiting for an external issuer to sign a certificate.
    pub is_awaited: bool,
    /// The TLS clients and credentials for connecting to the existing etcd cluster that this cluster joined.
    pub external: ExternalMemberAccess,
    /// Whether members trust the peer CA of the existing etcd cluster that they joined (`spec.bootstrap.join`).
    pub trusts_joined_peers: bool,
}

/// Certificate details reported in the cluster's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificatesState {
    pub not_after: Option<Timestamp>,
    /// The reason why the requested certificates cannot be used.
    pub trouble: Option<String>,
    /// Advice for the user if the certificates are valid but need attention, for example because of a legacy key type.
    pub note: Option<String>,
    /// The IDs of obsolete CA bundles that members loaded at startup. A bundle is obsolete if it contains none of the
    /// cluster's current CAs.
    pub useless: BTreeSet<String>,
}

impl Certificates {
    /// Returns a result with no usable certificates and `reason` as the error.
    #[must_use]
    pub fn unavailable(reason: String) -> Self {
        let state = CertificatesState {
            not_after: None,
            trouble: Some(reason),
            note: None,
            useless: BTreeSet::new(),
        };
        Self { state: Some(state), ..Self::default() }
    }
}
