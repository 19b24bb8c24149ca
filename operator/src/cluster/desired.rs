//! The desired state of a cluster: its spec after [`validate`](crate::validate), ready for planning.

use k8s_openapi::{
    api::core::v1::ResourceRequirements, apimachinery::pkg::api::resource::Quantity,
};

use super::{defaults::EtcdDefaultsProfile, identity::ClusterIdentity};
use crate::api::{
    ClientService, Defragmentation, EtcdOptions, IssuerReference, Maintenance,
    NetworkPolicyOptions, PeerConnections, PodMetadata, PodTemplate, RetentionPolicy,
    SecretReference, Store, TlsMode,
    restore_target::RestoreTarget,
    version::{EtcdVersion, VersionChangeError},
};

/// The validated desired state of a cluster.
#[derive(Clone, Debug, PartialEq)]
pub struct Desired {
    /// The cluster's name, namespace and UID, from which the names of its objects are derived.
    pub identity: ClusterIdentity,
    /// The number of members. 0 means that the cluster is stopped.
    pub size: u32,
    pub version: EtcdVersion,
    /// Why the operator rejected `spec.version`, if it did. In that case, [`Self::version`] differs from the spec.
    pub version_refused: Option<VersionChangeError>,
    /// Whether the spec asks for an earlier minor release than [`Self::version`], and the operator rejected that.
    pub is_rollback_rejected: bool,
    /// A message that says which spec fields the operator rejected, and why. For `spec.version`, see `version_refused`.
    pub refused: Option<String>,
    /// The earlier minor release to downgrade to. Set only once etcd has converted the members' databases for it.
    pub downgrade: Option<DowngradeTarget>,
    /// The etcd image, including its tag.
    pub image: String,
    /// Size of each volume.
    pub storage_size: Quantity,
    /// The StorageClass of the volumes, or `None` for the default class.
    pub storage_class: Option<String>,
    /// Whether volumes are kept or deleted when the cluster is deleted.
    pub retention: RetentionPolicy,
    pub resources: ResourceRequirements,
    pub options: EtcdOptions,
    /// The defaults for etcd options that the spec omits.
    pub defaults: EtcdDefaultsProfile,
    pub defragmentation: Defragmentation,
    /// Maintenance windows that restrict when healthy members may be disrupted, or `None` for no restriction.
    pub maintenance: Option<Maintenance>,
    /// How long a voter may be down before it is replaced, or `None` if it never is.
    pub replace_member_after: Option<jiff::SignedDuration>,
    /// The raw timestamp in the `maintenance-approved-at` annotation, which allows maintenance outside its windows.
    pub approved_at: Option<String>,
    /// Whether the cluster is paused, so that the operator leaves its members unchanged.
    pub paused: bool,
    /// Names of the members that the user has fenced: etcd must not run there, but their pods and volumes are kept.
    pub fenced: Vec<String>,
    /// Client TLS settings, or `None` if TLS is disabled.
    pub tls: Option<DesiredTls>,
    pub peers: PeerListenerTlsMode,
    /// Name of the ConfigMap with the CAs that members trust, if they use TLS.
    pub accepted: Option<String>,
    /// Whether the etcd cluster has, or is about to have, members that this operator does not run.
    pub has_others: bool,
    /// Whether the spec has `bootstrap.join`, so that the disks of external members may have the data.
    pub is_migrated: bool,
    /// The etcd version that the spec requests, while the change to that version must wait. The `version` field holds
    /// the running version in the meantime.
    pub postponed_version: Option<EtcdVersion>,
    /// Whether this cluster joined an existing etcd cluster that had authentication enabled. If so, the operator always
    /// presents its client certificate.
    pub has_joined_authentication: bool,
    /// Whether the operator leaves member restarts to the user after the cluster's CAs were lost and recreated. The
    /// external members would reject a restarted member until the user makes them trust the new peer CA.
    pub withholds_lost_ca_restarts: bool,
    /// Whether members trust the peer CA of a cluster that they joined.
    pub trusts_joined_peers: bool,
    /// NetworkPolicy settings, or `None` if connections to members are unrestricted.
    pub network_policy: Option<NetworkPolicyOptions>,
    pub client_service: ClientService,
    /// Labels and annotations of every object. `claims` and `pod_template` include them.
    pub common_metadata: PodMetadata,
    pub client_secret_metadata: PodMetadata,
    /// Labels and annotations of the PVCs.
    pub claims: PodMetadata,
    pub pod_template: PodTemplate,
    /// Hash of all settings that a member reads at startup. A pod with a different hash is outdated.
    pub template_hash: String,
    /// Value of the `recover-quorum` annotation, which approves rebuilding the cluster from one surviving member.
    pub recovery_token: Option<String>,
    /// The last valid spec, serialized. The operator records it, and falls back to it if a later spec is invalid.
    pub followed: Option<String>,
    pub generation: Option<i64>,
    pub deleting: bool,
}

impl Desired {
    #[must_use]
    pub(crate) fn allows_plaintext(&self) -> bool {
        self.tls.as_ref().is_none_or(|tls| tls.mode != TlsMode::Required)
    }

    /// Whether the operator identifies itself to etcd with a client certificate. If not, restoring a backup that has
    /// etcd authentication enabled would lock the operator out.
    pub(crate) fn can_operator_log_in(&self) -> bool {
        self.requires_client_certificates() || self.has_joined_authentication
    }

    /// Whether every client must present a certificate, which identifies it to etcd.
    #[must_use]
    pub(crate) fn requires_client_certificates(&self) -> bool {
        let tls = self.tls.as_ref();
        tls.is_some_and(|tls| tls.mode == TlsMode::Required && tls.client_certificates)
    }
}

/// The target of a downgrade to an earlier minor release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DowngradeTarget {
    pub to: EtcdVersion,
    pub image: String,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct RestoreSource {
    pub store: Store,
    /// The backed-up cluster as `NAMESPACE/NAME`, optionally followed by its UID.
    pub cluster: String,
    /// The backup's name, `latest`, or the path of a file.
    pub backup: String,
    /// Whether `backup` is the path of an `etcdctl` snapshot or of a member's `db` file. If so, `cluster` is empty.
    pub is_file: bool,
    /// Whether the source is a member's data directory, whose WAL is also replayed.
    pub is_data_dir: bool,
    /// Whether `backup` is always a literal name. If false, the value `latest` selects the newest backup.
    pub by_name: bool,
    /// The point-in-time recovery target, or `None` to restore the backup as it is.
    pub to: Option<RestoreTarget>,
    /// The highest revision that is known to be backed up from the cluster that this restore replaces.
    pub old_cluster_revision: Option<i64>,
    /// The size of the backup in bytes, if known.
    pub size: Option<i64>,
    /// The newest etcd version that may have written the backup, if known.
    pub etcd_version: Option<EtcdVersion>,
    /// For an in-place restore, the ID of the etcd cluster that is replaced.
    pub replaces: Option<String>,
    /// The IDs of the etcd clusters whose data in-place restores have discarded, which must not count as the latest state.
    pub discarded: Vec<String>,
    /// `true` if no backup holds the current data, which this restore is about to replace.
    pub unsaved: bool,
    /// The data directory that an earlier restore replaced and left on the first member's volume. Set only if that data
    /// is backed up, in which case this restore may delete the directory.
    pub backed_up: Option<String>,
    /// The data directories of unfinished and cancelled restores.
    pub abandoned: Vec<String>,
    /// The UID of the EtcdBackup, if the source is one.
    pub backup_uid: Option<String>,
    /// Whether the restored cluster keeps the backup's revision. Restore tests need this to compare hashes. Otherwise
    /// the revision jumps ahead, so that clients notice the restore even if they have seen later revisions.
    pub exact: bool,
    /// Whether this restore is a test of continuous backup. If true, the restore tries to reach the state in `backup`
    /// by another route: it starts from the previous full backup and replays the writes archived since then.
    pub through_log: bool,
    /// Whether any file that the restore reads may be encrypted. This includes archived writes that are replayed.
    pub is_encrypted: bool,
    /// The Secret with the decryption keys.
    pub keys: Option<SecretReference>,
}

/// The desired TLS settings for client connections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DesiredTls {
    /// Whether TLS is required or preferred. Never [`TlsMode::Disabled`].
    pub mode: TlsMode,
    pub client_certificates: bool,
    /// Names that clients connect to, in addition to the Kubernetes DNS names.
    pub dns_names: Vec<String>,
    /// Name of the Secret with a user-provided server certificate.
    pub secret: Option<String>,
    /// The cert-manager issuer that signs the server certificate.
    pub issuer: Option<IssuerReference>,
    /// A warning that the operator still requires client certificates, although the spec no longer does. The operator
    /// keeps the requirement if dropping it would lock out the EtcdUsers.
    pub kept: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PeerListenerTlsMode {
    #[default]
    Plain,
    /// Plaintext and TLS, during a migration between them.
    Both,
    Secure,
}

impl PeerListenerTlsMode {
    #[must_use]
    pub(crate) fn for_tls_migration(peers: PeerConnections, wants_tls: bool) -> Self {
        match (wants_tls, peers) {
            (true, PeerConnections::Secure) => Self::Secure,
            (false, PeerConnections::Plain) => Self::Plain,
            _ => Self::Both,
        }
    }
}
