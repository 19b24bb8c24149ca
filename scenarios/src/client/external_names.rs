//! The names of the Kubernetes objects of the external etcd cluster (one that the operator does not manage).

pub(super) const EXTERNAL_ETCD_NAME: &str = "elsewhere";

/// The Secret that `spec.bootstrap.join.secretRef` names.
pub(super) const JOIN_SECRET_NAME: &str = "elsewhere-join";
pub(super) const MEMBER_TLS_SECRET_NAME: &str = "elsewhere-tls";
/// The Secret with the TLS certificate and key that the test's clients use to connect to the external etcd cluster.
pub(super) const CLIENT_SECRET_NAME: &str = "elsewhere-client";
