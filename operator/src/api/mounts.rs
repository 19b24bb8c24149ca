//! The operator's volumes in a member's pod, and their mount paths.

pub const CONFIG_VOLUME: &str = "config";
pub const TLS_VOLUME: &str = "tls";
pub const CA_BUNDLE_VOLUME: &str = "authorities";

pub const DATA_MOUNT: &str = "/var/lib/etcd";
pub const CONFIG_MOUNT: &str = "/etc/etcd";
pub const TLS_MOUNT: &str = "/etc/etcd-tls";
pub const CA_BUNDLE_MOUNT: &str = "/etc/etcd-authorities";
