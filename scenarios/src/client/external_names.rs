//! The names of the Kubernetes objects of the external etcd cluster (one that the operator does not manage).

/// The name of the external members' StatefulSet and Service.
pub(super) const EXTERNAL_ETCD_NAME: &str = "elsewhere";

/// The Secret that `spec.bootstrap.join.secretRef` names.
pub(super) const JOIN_SECRET_NAME: &str = "elsewhere-join";
/// The Secret that the external members mount.
pub(super) const MEMBER_TLS_SECRET_NAME: &str = "elsewhere-tls";
/// The Secret of the external cluster's clients.
pub(super) const CLIENT_SECRET_NAME: &str = "elsewhere-client";
