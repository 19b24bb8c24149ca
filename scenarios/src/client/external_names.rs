//! The names of the Kubernetes objects of the external etcd cluster (one that the operator does not manage).

/// The name of the external members' StatefulSet and Service.
pub(super) const EXTERNAL_ETCD_NAME: &str = "elsewhere";

/// The Secret that `spec.bootstrap.join.secretRef` names.
pub(super) const JOIN_SECRET_NAME: &str = "elsewhere-join";
/// The name of the Secret with the TLS certificates that the members of the external etcd cluster mount.
pub(super) const MEMBER_TLS_SECRET_NAME: &str = "elsewhere-tls";
/// The Secret with the TLS certificate and key that the test's clients use to connect to the external etcd cluster.
pub(super) const CLIENT_SECRET_NAME: &str = "elsewhere-client";
