//! Mount paths in a member's container.

pub const DATA_MOUNT: &str = "/var/lib/etcd";
pub const CONFIG_MOUNT: &str = "/etc/etcd";
pub const TLS_MOUNT: &str = "/etc/etcd-tls";
pub const CA_BUNDLE_MOUNT: &str = "/etc/etcd-authorities";
