//! Derives a cluster's object names, URLs and etcd IDs.
//!
//! Invariants: all values are pure functions of [`ClusterIdentity`], which includes the EtcdCluster's UID. A recreated
//! cluster has a new UID, so it shares no token, ID or data directory with its predecessor.
//!
//! IDs are computed as in etcd (`server/etcdserver/api/membership`), from the first eight bytes of a SHA-1 hash. A
//! member ID hashes the member's sorted peer URLs and the cluster token. A cluster ID hashes the sorted IDs of the
//! initial members.

use std::collections::BTreeMap;

use sha1::{Digest, Sha1};

pub(crate) use crate::api::mounts::{CA_BUNDLE_MOUNT, CONFIG_MOUNT, DATA_MOUNT, TLS_MOUNT};
use crate::api::{EtcdCluster, MAX_CLUSTER_SIZE};

pub const CLIENT_PORT: u16 = 2379;
/// Port for peer traffic without TLS.
pub(crate) const PEER_PORT: u16 = 2380;
pub(crate) const SECURE_PEER_PORT: u16 = 2382;
/// Plain HTTP port for probes and metrics. It responds even if etcd's gRPC server is stuck.
pub const METRICS_PORT: u16 = 2381;

pub const DEFAULT_DOMAIN: &str = "cluster.local";

/// EtcdCluster annotation that approves recovering from quorum loss by rebuilding the cluster from one surviving
/// member.
pub const RECOVER_QUORUM_ANNOTATION: &str = "etcd.etcd.io/recover-quorum";

/// EtcdCluster annotation with which the user lets a new cluster start empty, even though an earlier cluster with the
/// same name left PVCs behind. The value is the earlier cluster's UID.
pub const START_EMPTY_ANNOTATION: &str = "etcd.etcd.io/start-empty";

/// EtcdCluster annotation with which the user lets a new cluster adopt the PVCs of an earlier cluster that had the same
/// name. The value is the earlier cluster's UID. The annotation is ignored once the new cluster has bootstrapped.
pub const USE_VOLUMES_ANNOTATION: &str = "etcd.etcd.io/use-volumes";

/// EtcdCluster annotation with which the user asks to replace a running cluster's data with a backup. The value has two
/// parts: the cluster's current etcd cluster ID, and the name of the EtcdBackup to restore.
pub const RESTORE_ANNOTATION: &str = "etcd.etcd.io/restore";

/// EtcdCluster annotation with which the user approves removing members that the operator does not manage. The value
/// lists their member IDs. It also holds a prefix of the EtcdCluster's UID, which ties the approval to one cluster,
/// because member IDs can repeat across clusters.
pub const REMOVE_MEMBERS_ANNOTATION: &str = "etcd.etcd.io/remove-members";

/// EtcdCluster annotation that lets EtcdClusters of other namespaces join this cluster (`spec.bootstrap.join`). The
/// value is a comma-separated list of `NAMESPACE/NAME`.
pub const ALLOW_JOIN_ANNOTATION: &str = "etcd.etcd.io/allow-join";

/// EtcdCluster annotation with a timestamp. For one day from that time, maintenance does not wait for a window.
pub const MAINTENANCE_ANNOTATION: &str = "etcd.etcd.io/maintenance-approved-at";

/// Pod annotation that requests a restart of the member as soon as the cluster can tolerate it.
pub const RESTART_ANNOTATION: &str = "etcd.etcd.io/restart";

/// Annotation that marks the temporary EtcdCluster of a restore test (drill). The value names the EtcdBackup tested.
pub(crate) const DRILL_ANNOTATION: &str = "etcd.etcd.io/drill";

pub const CLUSTER_UID_LABEL: &str = "etcd.etcd.io/cluster-uid";

const MAX_CLUSTER_NAME_LENGTH: usize = 45;

/// A cluster's namespace and name.
pub(crate) type ClusterKey = (String, String);

/// The values from which a cluster's object names, URLs and etcd IDs are derived.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterIdentity {
    pub name: String,
    pub namespace: String,
    /// The EtcdCluster's UID. Also used as etcd's initial cluster token, which keeps members from joining another
    /// cluster.
    pub uid: String,
    pub domain: String,
    /// Whether peer URLs use TLS. This affects member IDs, which etcd derives from the initial peer URLs.
    pub secure_peers: bool,
    /// Overrides the name of the data volume, which is normally derived from the UID. Set if this cluster adopted the
    /// PVCs of an earlier cluster, because the PVC names contain that cluster's volume name.
    pub volumes: Option<String>,
}

fn shorten_uid(uid: &str) -> &str {
    uid.split('-').next().unwrap_or_default()
}

fn data_volume_name_for_uid(uid: &str) -> String {
    format!("data-{}", shorten_uid(uid))
}

impl ClusterIdentity {
    pub(crate) fn key(&self) -> ClusterKey {
        (self.namespace.clone(), self.name.clone())
    }

    /// Returns `NAMESPACE/NAME/UID`, which distinguishes clusters that reused a name, for example in a backup store.
    #[must_use]
    pub(crate) fn namespace_name_and_uid(&self) -> String {
        [&self.namespace, "/", &self.name, "/", &self.uid].concat()
    }

    /// Name of the member, pod and configuration file with this ordinal.
    #[must_use]
    pub fn member_name(&self, ordinal: u32) -> String {
        [&self.name, "-", &ordinal.to_string()].concat()
    }

    #[must_use]
    pub(crate) fn short_uid(&self) -> &str {
        shorten_uid(&self.uid)
    }

    /// Parses the ordinal from a member name. `None` if the name does not belong to this cluster.
    #[must_use]
    pub fn ordinal_of_name(&self, member: &str) -> Option<u32> {
        let digits = member.strip_prefix(self.name.as_str())?.strip_prefix('-')?;
        let ordinal: u32 = digits.parse().ok()?;
        // A cluster of the maximum size has one extra member during a replacement.
        (ordinal <= MAX_CLUSTER_SIZE && ordinal.to_string() == digits).then_some(ordinal)
    }

    /// Returns the display name of a member that the operator does not manage. This is normally `name`.
    ///
    /// Falls back to `id` in hexadecimal if `name`:
    /// - is empty,
    /// - looks like the name of a managed member, or
    /// - contains control or shell characters, which would be unsafe to paste into a terminal.
    #[must_use]
    pub(crate) fn external_member_name(&self, id: u64, name: &str) -> String {
        let is_taken = self.ordinal_of_name(name).is_some()
            || self.parse_recovery_number_from_name(name).is_some();
        let is_unsafe = name.chars().any(|it| it.is_control() || "`$;|&".contains(it));
        if name.is_empty() || is_taken || is_unsafe { format!("{id:x}") } else { name.to_owned() }
    }

    /// Returns the temporary etcd name that a member uses while it recovers a lost quorum with `force-new-cluster`.
    /// `recovery_number` numbers the cluster's quorum recoveries, so that each one uses a different name.
    #[must_use]
    pub fn member_name_during_quorum_recovery(&self, ordinal: u32, recovery_number: u32) -> String {
        format!("{}.recovery-{recovery_number}", self.member_name(ordinal))
    }

    /// Parses the recovery number from a name built by [`ClusterIdentity::member_name_during_quorum_recovery`].
    #[must_use]
    pub(crate) fn parse_recovery_number_from_name(&self, name: &str) -> Option<u32> {
        let (member, recovery) = name.split_once(".recovery-")?;
        self.ordinal_of_name(member)?;
        recovery.parse().ok()
    }

    /// Returns the labels of all of the cluster's objects, also used as the pod selector. They include the UID, so that
    /// terminating pods of a deleted cluster with the same name do not receive the new cluster's traffic.
    #[must_use]
    pub fn labels(&self) -> BTreeMap<String, String> {
        let labels = [
            ("app.kubernetes.io/name", "etcd"),
            ("app.kubernetes.io/instance", self.name.as_str()),
            ("app.kubernetes.io/managed-by", "etcd-operator"),
            (CLUSTER_UID_LABEL, self.uid.as_str()),
        ];
        labels.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[must_use]
    pub(crate) fn label_selector(&self) -> String {
        format!("{CLUSTER_UID_LABEL}={}", self.uid)
    }

    /// Name of the headless Service that gives members their DNS names.
    #[must_use]
    pub(crate) fn peer_service_name(&self) -> String {
        self.name.clone()
    }

    #[must_use]
    pub(crate) fn client_service_name(&self) -> String {
        format!("{}-client", self.name)
    }

    /// Name of the Secret with the certificates that are in use.
    #[must_use]
    pub fn tls_secret_name(&self) -> String {
        format!("{}-tls", self.name)
    }

    /// Name of the Secret with the TLS credentials for client applications.
    #[must_use]
    pub(crate) fn client_tls_secret_name(&self) -> String {
        format!("{}-client-tls", self.name)
    }

    /// Name of the cert-manager Certificate for the server certificate, and of its Secret.
    #[must_use]
    pub(crate) fn server_certificate_name(&self) -> String {
        format!("{}-server-tls", self.name)
    }

    #[must_use]
    pub(crate) fn ca_secret_name(&self) -> String {
        format!("{}-ca", self.name)
    }

    /// Name of the ConfigMap with the trusted CA bundle that has this ID.
    #[must_use]
    pub(crate) fn ca_bundle_name(&self, id: &str) -> String {
        format!("{}-ca-{id}", self.name)
    }

    /// Returns the DNS names of the client Service, fully qualified name first.
    #[must_use]
    pub(crate) fn client_dns_names(&self) -> [String; 4] {
        let (service, namespace) = (self.client_service_name(), &self.namespace);
        let qualified = format!("{service}.{namespace}.svc.{}", self.domain);
        [qualified, format!("{service}.{namespace}.svc"), format!("{service}.{namespace}"), service]
    }

    /// Returns the names that a certificate must cover for connections to any single member. These are wildcards such
    /// as `*.demo.default.svc`, plus `localhost` and the loopback addresses.
    #[must_use]
    pub(crate) fn member_dns_names(&self) -> [String; 5] {
        let members = format!("*.{}.{}.svc", self.peer_service_name(), self.namespace);
        let qualified = format!("{members}.{}", self.domain);
        [qualified, members, "localhost".to_owned(), "127.0.0.1".to_owned(), "::1".to_owned()]
    }

    #[must_use]
    pub(crate) fn config_map_name(&self) -> String {
        format!("{}-config", self.name)
    }

    /// Name of the temporary EtcdCluster used for drills (restore tests) of this cluster's backups.
    #[must_use]
    pub(crate) fn drill_cluster_name(&self) -> String {
        const DRILL_CLUSTER_NAME_SUFFIX: &str = "-drill";
        let kept = self.name.len().min(MAX_CLUSTER_NAME_LENGTH - DRILL_CLUSTER_NAME_SUFFIX.len());
        format!("{}{DRILL_CLUSTER_NAME_SUFFIX}", self.name[..kept].trim_end_matches('-'))
    }

    /// Name of the pod's data volume and of the `volumeClaimTemplate`. The name includes part of the cluster's UID, so
    /// a recreated cluster does not accidentally use or delete its predecessor's PVCs.
    #[must_use]
    pub fn data_volume_name(&self) -> String {
        self.volumes.clone().unwrap_or_else(|| data_volume_name_for_uid(&self.uid))
    }

    /// Whether the members' volumes were first created by the cluster `uid`. They keep their name through adoptions.
    pub(crate) fn are_volumes_named_after(&self, uid: &str) -> bool {
        self.data_volume_name() == data_volume_name_for_uid(uid)
    }

    pub(crate) fn has_adopted_volumes(&self) -> bool {
        !self.are_volumes_named_after(&self.uid)
    }

    /// Name of a member's PersistentVolumeClaim, as the StatefulSet controller composes it.
    #[must_use]
    pub fn pvc_name(&self, ordinal: u32) -> String {
        format!("{}-{}", self.data_volume_name(), self.member_name(ordinal))
    }

    #[must_use]
    pub(crate) fn member_dns_name(&self, ordinal: u32) -> String {
        let (member, service) = (self.member_name(ordinal), self.peer_service_name());
        [&member, ".", &service, ".", &self.namespace, ".svc.", &self.domain].concat()
    }

    #[must_use]
    pub fn peer_url(&self, ordinal: u32) -> String {
        self.peer_url_for_tls_mode(ordinal, self.secure_peers)
    }

    /// Returns the member's peer URL with or without TLS, regardless of `secure_peers`.
    #[must_use]
    pub fn peer_url_for_tls_mode(&self, ordinal: u32, tls: bool) -> String {
        let (scheme, port) =
            if tls { ("https://", SECURE_PEER_PORT) } else { ("http://", PEER_PORT) };
        [scheme, &self.member_dns_name(ordinal), ":", &port.to_string()].concat()
    }

    #[must_use]
    pub fn client_url(&self, ordinal: u32) -> String {
        format!("http://{}:{CLIENT_PORT}", self.member_dns_name(ordinal))
    }

    /// The URL of the client Service, which is stable across membership changes.
    #[must_use]
    pub(crate) fn client_service_url(&self) -> String {
        let [host, ..] = self.client_dns_names();
        format!("http://{host}:{CLIENT_PORT}")
    }

    /// Parses the ordinal from a peer URL. `None` if the URL does not belong to this cluster.
    #[must_use]
    pub(crate) fn ordinal_of_url(&self, peer_url: &str) -> Option<u32> {
        let host = peer_url.split_once("://")?.1.split('.').next()?;
        let ordinal = self.ordinal_of_name(host)?;
        let mut ours = [false, true].into_iter();
        ours.any(|tls| self.peer_url_for_tls_mode(ordinal, tls) == peer_url).then_some(ordinal)
    }

    /// Returns the ordinal of the member with these peer URLs. `None` for an external member.
    #[must_use]
    pub fn ordinal_of_member(&self, peer_urls: &[String]) -> Option<u32> {
        peer_urls.iter().find_map(|url| self.ordinal_of_url(url))
    }

    /// Finds the first of `peer_urls` that names a member of this cluster in any DNS domain, and returns that domain.
    #[must_use]
    pub(crate) fn domain_from_peer_urls<'a>(
        &self,
        peer_urls: impl IntoIterator<Item = &'a String>,
    ) -> Option<&'a str> {
        peer_urls.into_iter().find_map(|url| {
            let domain = domain_from_url(url)?;
            let candidate = Self { domain: domain.to_owned(), ..self.clone() };
            candidate.ordinal_of_url(url).map(|_| domain)
        })
    }

    /// Returns the ID that etcd assigns to member `ordinal` if it is one of the cluster's initial members.
    #[must_use]
    pub fn bootstrap_member_id(&self, ordinal: u32) -> u64 {
        self.member_id(ordinal, &self.uid)
    }

    pub(crate) fn member_id(&self, ordinal: u32, token: &str) -> u64 {
        let mut hash = Sha1::new();
        hash.update(self.peer_url(ordinal));
        hash.update(token);
        id_from_digest(&hash.finalize())
    }

    /// The cluster ID that etcd computes when bootstrapped with this many members.
    #[must_use]
    pub fn bootstrap_cluster_id(&self, members: u32) -> u64 {
        compute_etcd_cluster_id((0..members).map(|o| self.bootstrap_member_id(o)).collect())
    }

    /// Whether these are the IDs that etcd assigns when member 0 bootstraps a cluster on its own.
    #[must_use]
    pub(crate) fn are_ids_from_single_member_bootstrap(
        &self,
        member_id: u64,
        cluster_id: u64,
    ) -> bool {
        // etcd derives both IDs from the peer URL at bootstrap. TLS may have been switched on or off since then, so try
        // both forms of the URL.
        let first = |secure_peers| Self { secure_peers, ..self.clone() }.bootstrap_member_id(0);
        cluster_id == compute_etcd_cluster_id(vec![member_id])
            && [false, true].map(first).contains(&member_id)
    }

    /// Returns etcd's `initial-cluster-token` for a restore of `backup`.
    ///
    /// For a restore into a new cluster, the token is the EtcdCluster's UID. For an in-place restore,
    /// `replaced_cluster_id` and `backup` are appended to the UID, so that each restore gets new etcd IDs and data
    /// directories.
    #[must_use]
    pub(crate) fn cluster_token_for_restore(
        &self,
        backup: &str,
        replaced_cluster_id: Option<&String>,
    ) -> String {
        match replaced_cluster_id {
            None => self.uid.clone(),
            Some(earlier) => format!("{}-{earlier}-{backup}", self.uid),
        }
    }

    /// Returns `(cluster ID, member ID)` of the single-member cluster that a restore of `backup` creates.
    /// `replaced_cluster_id` is the etcd cluster ID before an in-place restore, or `None` for a restore into a new
    /// cluster.
    #[must_use]
    pub fn cluster_and_member_id_after_restore(
        &self,
        backup: &str,
        replaced_cluster_id: Option<&String>,
    ) -> (u64, u64) {
        let member =
            self.member_id(0, &self.cluster_token_for_restore(backup, replaced_cluster_id));
        (compute_etcd_cluster_id(vec![member]), member)
    }
}

/// Returns the DNS domain that the members use, read from `status.endpoints`, or `None` before bootstrap. Members keep
/// their original DNS names, so the operator must prefer this domain to the one in its own configuration.
#[must_use]
pub(crate) fn dns_domain_from_status(cluster: &EtcdCluster) -> Option<&str> {
    let status = cluster.status.as_ref()?;
    status.cluster_id.as_ref()?;
    domain_from_url(status.endpoints.first()?)
}

/// Extracts the cluster's DNS domain from a pod's `/etc/resolv.conf`, where the kubelet lists the search domains
/// `NAMESPACE.svc.DOMAIN`, `svc.DOMAIN` and `DOMAIN`.
#[must_use]
pub fn domain_from_resolv_conf(resolv_conf: &str) -> Option<&str> {
    let search_lines = resolv_conf.lines().filter_map(|line| line.trim().strip_prefix("search"));
    search_lines.flat_map(str::split_whitespace).find_map(|name| name.strip_prefix("svc."))
}

/// Extracts the DNS domain from a URL, such as `cluster.local` from
/// `http://demo-0.demo.default.svc.cluster.local:2380`.
fn domain_from_url(url: &str) -> Option<&str> {
    let (host, _) = url.split_once("://")?.1.rsplit_once(':')?;
    Some(host.split_once(".svc.")?.1)
}

/// Returns a member's data directory, which is named after its member ID. A member re-added under a new ID therefore
/// starts empty, whatever its predecessor left on the volume.
#[must_use]
pub(crate) fn data_dir(member_id: u64) -> String {
    format!("{DATA_MOUNT}/{member_id:016x}")
}

pub(crate) fn compute_etcd_cluster_id(mut members: Vec<u64>) -> u64 {
    members.sort_unstable();
    let mut hash = Sha1::new();
    for id in members {
        hash.update(id.to_be_bytes());
    }
    id_from_digest(&hash.finalize())
}

fn id_from_digest(digest: &[u8]) -> u64 {
    digest.iter().take(8).fold(0, |id, byte| (id << 8) | u64::from(*byte))
}

#[cfg(test)]
impl ClusterIdentity {
    /// The cluster `demo` in the namespace `n`, with the UID `u`.
    pub(crate) fn example() -> Self {
        Self {
            name: "demo".to_owned(),
            namespace: "n".to_owned(),
            uid: "u".to_owned(),
            domain: DEFAULT_DOMAIN.to_owned(),
            secure_peers: false,
            volumes: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn demo_identity() -> ClusterIdentity {
        let (namespace, uid) = ("default".into(), "t1".into());
        ClusterIdentity { namespace, uid, ..ClusterIdentity::example() }
    }

    #[test]
    fn drill_cluster_name_is_a_valid_cluster_name() {
        let drill_of =
            |name: String| ClusterIdentity { name, ..demo_identity() }.drill_cluster_name();
        assert_eq!(drill_of("demo".into()), "demo-drill");
        let long = drill_of(format!("{}-{}", "a".repeat(38), "b".repeat(6)));
        assert_eq!(long, format!("{}-drill", "a".repeat(38)));
        assert!(long.len() <= MAX_CLUSTER_NAME_LENGTH);
    }

    #[test]
    fn ordinal_is_parsed_from_peer_url() {
        let id = demo_identity();
        assert_eq!(id.ordinal_of_url(&id.peer_url(7)), Some(7));
        assert_eq!(id.ordinal_of_url(&id.peer_url_for_tls_mode(7, true)), Some(7));
        assert_eq!(id.ordinal_of_url("http://demo-7.other.default.svc.cluster.local:2380"), None);
        assert_eq!(id.ordinal_of_url("http://10.0.0.1:2380"), None);
        assert_eq!(id.ordinal_of_name("demo-07"), None);
        assert_eq!(id.ordinal_of_name("demo-x"), None);
        let recovering = id.member_name_during_quorum_recovery(2, 7);
        assert_eq!(id.parse_recovery_number_from_name(&recovering), Some(7));
        assert_eq!(id.parse_recovery_number_from_name("demo-2"), None);
    }

    #[test]
    fn domain_is_parsed_from_peer_urls() {
        let candidate = ClusterIdentity { domain: "k8s.example".into(), ..demo_identity() };
        let urls = ["http://10.0.0.1:2380".to_owned(), candidate.peer_url(2)];
        assert_eq!(demo_identity().domain_from_peer_urls(&urls), Some("k8s.example"));
        let foreign = ["http://other-0.other.default.svc.k8s.example:2380".to_owned()];
        assert_eq!(demo_identity().domain_from_peer_urls(&foreign), None);
    }

    #[test]
    fn domain_is_parsed_from_resolv_conf() {
        let pod = "nameserver 10.96.0.10\nsearch ops.svc.corp.example svc.corp.example corp.example lan\n\
                   options ndots:5\n";
        assert_eq!(domain_from_resolv_conf(pod), Some("corp.example"));
        assert_eq!(domain_from_resolv_conf("search lan\nnameserver 192.0.2.1"), None);
    }

    #[test]
    fn recreated_cluster_gets_new_ids() {
        let (old, new) = (demo_identity(), ClusterIdentity { uid: "t2".into(), ..demo_identity() });
        assert_ne!(old.bootstrap_member_id(0), new.bootstrap_member_id(0));
        assert_ne!(old.bootstrap_cluster_id(3), new.bootstrap_cluster_id(3));
    }

    #[test]
    fn in_place_restore_gets_new_ids() {
        let (id, earlier) = (demo_identity(), "c1".to_owned());
        let new = (id.bootstrap_cluster_id(1), id.bootstrap_member_id(0));
        assert_eq!(id.cluster_and_member_id_after_restore("b", None), new);
        let one = id.cluster_and_member_id_after_restore("b", Some(&earlier));
        let other = id.cluster_and_member_id_after_restore("c", Some(&earlier));
        assert!(one != new && one.0 != other.0 && one.1 != other.1);
    }

    #[test]
    fn unsafe_external_member_name_falls_back_to_id() {
        let name = |name| ClusterIdentity::example().external_member_name(0xa1, name);
        assert_eq!(name("etcd-0.example.org"), "etcd-0.example.org");
        assert_eq!([name("x: `kubectl delete ns a`"), name("a\nb"), name("demo-0")], ["a1"; 3]);
    }

    #[test]
    fn a_name_beyond_the_last_possible_member_has_no_ordinal() {
        let identity = ClusterIdentity::example();
        let parse = |ordinal| identity.ordinal_of_name(&identity.member_name(ordinal));
        assert_eq!([9, 10, u32::MAX].map(parse), [Some(9), None, None]);
    }
}
