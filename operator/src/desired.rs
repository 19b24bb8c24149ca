//! What is wanted of a cluster.
//!
//! Owns: the spec as everybody after [`validate`](crate::validate) reads it.
//! Always holds: it was checked, and can be planned.

use k8s_openapi::{
    api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity,
};

use crate::{
    api::{
        ClientService, Defragmentation, EtcdOptions, IssuerReference, Maintenance,
        NetworkPolicyOptions, PeerConnections, PodMetadata, PodTemplate, RetentionPolicy,
        SecretReference, Store, TlsMode,
    },
    defaults::Defaults,
    identity::Identity,
    moment::Moment,
    version::{EtcdVersion, PathRefused},
};

/// What is wanted, checked.
#[derive(Clone, Debug, PartialEq)]
pub struct Desired {
    /// Who the cluster is.
    pub identity: Identity,
    /// Members; 0 means stopped.
    pub size: u32,
    /// Version that every member is to run.
    pub version: EtcdVersion,
    /// Why that is not the one in the spec.
    pub version_refused: Option<PathRefused>,
    /// What else of the spec is not followed, and why.
    pub refused: Option<String>,
    /// The earlier minor release that members go back to, once etcd has prepared their databases for it.
    pub downgrade: Option<Downgrade>,
    /// Image with its tag.
    pub image: String,
    /// Size of each volume.
    pub storage_size: Quantity,
    /// StorageClass, if named.
    pub storage_class: Option<String>,
    /// What becomes of volumes on deletion.
    pub retention: RetentionPolicy,
    /// Compute resources of each member.
    pub resources: ResourceRequirements,
    /// Settings of etcd.
    pub options: EtcdOptions,
    /// What they have where the spec says nothing.
    pub defaults: Defaults,
    /// Whether members are defragmented.
    pub defragmentation: Defragmentation,
    /// When healthy members may be disturbed, if not always.
    pub maintenance: Option<Maintenance>,
    /// From when on that waits for no window, as the user has written it.
    pub approved_at: Option<String>,
    /// Whether members are to be left as they are.
    pub paused: bool,
    /// Members that are to be stopped while their pods and volumes stay, as the user calls them.
    pub fenced: Vec<String>,
    /// TLS for clients, if they are to have it.
    pub tls: Option<Tls>,
    /// Where members listen for each other.
    pub peers: Listeners,
    /// Name of the ConfigMap with whom members trust, where they have certificates.
    pub accepted: Option<String>,
    /// Whether somebody else runs members of the cluster, or is about to.
    pub has_others: bool,
    /// Who may open connections to members, if anybody is kept from it.
    pub network_policy: Option<NetworkPolicyOptions>,
    /// About the Service for clients.
    pub client_service: ClientService,
    /// Labels and annotations of the volume claims.
    pub claims: PodMetadata,
    /// About the pods.
    pub pod_template: PodTemplate,
    /// Hash of all that a member gets from here when it starts: a pod that carries another one is
    /// outdated.
    pub template_hash: String,
    /// The user's word to start anew from one survivor, if given.
    pub recovery_token: Option<String>,
    /// What is noted down of the spec that is followed, for the day on which another one cannot be.
    pub followed: Option<String>,
    /// Generation of the spec.
    pub generation: Option<i64>,
    /// Whether the cluster is being deleted.
    pub deleting: bool,
}

impl Desired {
    /// Whether clients may come without TLS.
    #[must_use]
    pub fn serves_plain(&self) -> bool {
        let tls = self.tls.as_ref();
        tls.is_none_or(|tls| tls.mode != TlsMode::Required)
    }

    /// Whether every client has to show a certificate, by which etcd knows who it is.
    #[must_use]
    pub fn asks_for_certificates(&self) -> bool {
        let tls = self.tls.as_ref();
        tls.is_some_and(|tls| tls.mode == TlsMode::Required && tls.client_certificates)
    }
}

/// An earlier minor release to go back to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Downgrade {
    /// The version.
    pub to: EtcdVersion,
    /// Its image.
    pub image: String,
}

/// Where the backup is that a cluster begins with.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RestoreSource {
    /// The store.
    pub store: Store,
    /// Whose backup: `NAMESPACE/NAME`, with the UID behind it if one is meant.
    pub cluster: String,
    /// Its name, or `latest`; the path of a file where there is one.
    pub backup: String,
    /// Whether it is a file that etcd's own tools have made, of nobody whom we know.
    pub is_file: bool,
    /// Whether it is the data dir of a member, whose log is to be read too.
    pub is_data_dir: bool,
    /// Whether that is a name whatever it says.
    pub by_name: bool,
    /// The moment to go back to, if it is not that of the backup.
    pub to: Option<Moment>,
    /// Its size in bytes, where that is known.
    pub size: Option<i64>,
    /// The latest etcd version that may have written it, where that is known.
    pub etcd_version: Option<EtcdVersion>,
    /// ID of the cluster that makes room for it, if there is one.
    pub replaces: Option<String>,
    /// Whether there is no backup of what that one has.
    pub unsaved: bool,
    /// Folder on the first member's volume with the data of the cluster before that one, if it was backed up.
    pub backed_up: Option<String>,
    /// Whether revisions stay as they are, to be compared: clients that have seen later ones would not notice.
    pub exact: bool,
    /// Whether the log before the backup is to be proven with it.
    pub through_log: bool,
    /// Whether it is known to be encrypted, or a part of the way to it may be.
    pub is_encrypted: bool,
    /// The Secret with keys for what is.
    pub keys: Option<SecretReference>,
}

/// How clients are served over TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// Never [`TlsMode::Disabled`].
    pub mode: TlsMode,
    /// Whether they have to show a certificate.
    pub client_certificates: bool,
    /// Names under which they look for members besides those that Kubernetes gives.
    pub dns_names: Vec<String>,
    /// The Secret with the certificate that the user brings, if he does.
    pub secret: Option<String>,
    /// Who signs it for cert-manager, if that is wanted.
    pub issuer: Option<IssuerReference>,
    /// Why clients have to show certificates though the spec does not ask for it.
    pub kept: Option<String>,
}

/// Where a member listens for the others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Listeners {
    /// Without TLS.
    #[default]
    Plain,
    /// Either way, while they change from one to the other.
    Both,
    /// Over TLS.
    Secure,
}

impl Listeners {
    /// Where members listen that are reached like this now, and are to be reached over TLS or without it.
    #[must_use]
    pub fn between(peers: PeerConnections, over_tls: bool) -> Self {
        match (over_tls, peers) {
            (true, PeerConnections::Secure) => Self::Secure,
            (false, PeerConnections::Plain) => Self::Plain,
            _ => Self::Both,
        }
    }
}
