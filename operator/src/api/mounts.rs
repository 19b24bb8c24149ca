//! The operator's volumes in a member's pod, and their mount paths.

pub(crate) const CONFIG_VOLUME: &str = "config";
pub(crate) const TLS_VOLUME: &str = "tls";
pub(crate) const CA_BUNDLE_VOLUME: &str = "authorities";

pub(crate) const DATA_MOUNT: &str = "/var/lib/etcd";
pub(crate) const CONFIG_MOUNT: &str = "/etc/etcd";
pub(crate) const TLS_MOUNT: &str = "/etc/etcd-tls";
pub(crate) const CA_BUNDLE_MOUNT: &str = "/etc/etcd-authorities";
