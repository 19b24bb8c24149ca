//! The inputs other than the spec that determine a cluster's desired state.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    api::{EtcdCluster, EtcdUser, PeerConnections, version::EtcdVersion},
    cluster::identity::dns_domain_from_status,
    observe::{LiveObjects, PodView},
    tls::Certificates,
};

/// The members' current configuration. Until the operator has queried the members, the values are taken from the
/// EtcdCluster's status.
#[derive(Clone, Debug)]
pub(crate) struct CurrentMemberConfig {
    /// The Kubernetes cluster domain in the members' DNS names.
    pub(crate) domain: String,
    /// The kind of connection between members: plaintext or TLS. `None` before bootstrap.
    pub(crate) peers: Option<PeerConnections>,
    /// Whether the members' databases are ready for the requested minor version downgrade.
    pub(crate) may_go_back: bool,
    /// The etcd version and image that members keep while the spec's version change is postponed. Set when other spec
    /// edits are applied in the meantime, for example to repair the cluster.
    pub(crate) held: Option<EtcdRelease>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EtcdRelease {
    pub(crate) version: EtcdVersion,
    pub(crate) image: String,
}

impl CurrentMemberConfig {
    /// Reads the members' configuration from the cluster's status. A new cluster has no DNS domain in its status yet,
    /// and gets `default_domain`.
    pub(crate) fn from_status(cluster: &EtcdCluster, default_domain: &str) -> Self {
        let status = cluster.status.as_ref();
        let recorded = status.and_then(|it| it.tls.as_ref()).map(|tls| tls.peers);
        Self {
            domain: dns_domain_from_status(cluster).unwrap_or(default_domain).to_owned(),
            peers: recorded.or(cluster.is_bootstrapped().then_some(PeerConnections::Plain)),
            may_go_back: false,
            held: None,
        }
    }
}

pub(crate) struct DesiredStateInputs<'a> {
    pub(crate) setup: &'a CurrentMemberConfig,
    pub(crate) live: &'a LiveObjects,
    pub(crate) pods: &'a BTreeMap<u32, PodView>,
    /// The cluster's EtcdUsers, or `None` if the operator has not read them yet.
    pub(crate) users: Option<&'a [Arc<EtcdUser>]>,
    /// The cluster's certificates, or `None` if they have not been reconciled yet.
    pub(crate) certificates: Option<&'a Certificates>,
}
