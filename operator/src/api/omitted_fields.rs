//! The spec fields whose default could harm a running cluster, so that omitting one keeps the value in effect.

/// The comments say what the defaults would do. A parent precedes its fields.
const KEPT_IF_OMITTED: [&str; 26] = [
    // Expose the data, or lock out the clients.
    "tls",
    "tls.mode",
    "tls.clientCertificates",
    "tls.dnsNames",
    "tls.issuerRef",
    "tls.secretRef",
    "tls.trustJoinedCAForClients",
    "networkPolicy",
    "networkPolicy.clientsFrom",
    "networkPolicy.metricsFrom",
    "clientService.spec.loadBalancerSourceRanges",
    // Store backups in plaintext.
    "backup.encryption",
    "backup.store.s3.serverSideEncryption",
    "backup.store.s3.kmsKeyId",
    // Downgrade etcd.
    "version",
    // Replace a vetted image with one that the nodes may be unable to pull.
    "image",
    // Remove members and their volumes, or start a stopped cluster.
    "size",
    // Replace the volumes, or put new members on other storage.
    "storage.size",
    "storage.storageClassName",
    // Replace a member that the user wants to wait for.
    "replaceMemberAfter",
    // Discard history or backups.
    "options.autoCompactionRetention",
    "options.autoCompactionMode",
    "backup.keep.last",
    "backup.keep.daily",
    "backup.keep.weekly",
    "backup.continuous.keep",
];

/// The paths of those fields that a spec does not mention. Two specs with the same values are equal regardless.
#[derive(Clone, Debug, Default, serde::Serialize)]
pub(crate) struct OmittedFields(pub(crate) Vec<&'static str>);

impl OmittedFields {
    pub(super) fn find(is_written: impl Fn(&str) -> bool) -> Self {
        Self(KEPT_IF_OMITTED.into_iter().filter(|it| !is_written(it)).collect())
    }

    /// Whether `path` is one of those fields, and the spec mentions it, if only as `false`.
    pub(crate) fn is_written(&self, path: &str) -> bool {
        KEPT_IF_OMITTED.contains(&path) && !self.0.contains(&path)
    }
}

impl PartialEq for OmittedFields {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
