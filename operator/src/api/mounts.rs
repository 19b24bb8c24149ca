//! Mount paths in a member's container.

/// Mount path of the member's data volume.
pub const DATA_MOUNT: &str = "/var/lib/etcd";
/// Mount path of the members' configuration files.
pub const CONFIG_MOUNT: &str = "/etc/etcd";
pub const TLS_MOUNT: &str = "/etc/etcd-tls";
pub const CA_BUNDLE_MOUNT: &str = "/etc/etcd-authorities";
