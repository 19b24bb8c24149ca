//! Where a member's container mounts its volumes.

/// Where the member's volume is mounted.
pub const DATA_MOUNT: &str = "/var/lib/etcd";
/// Where the members' configuration files are mounted.
pub const CONFIG_MOUNT: &str = "/etc/etcd";
/// Where the members' certificate is mounted.
pub const TLS_MOUNT: &str = "/etc/etcd-tls";
/// Where the CA bundle that members trust is mounted.
pub const AUTHORITIES_MOUNT: &str = "/etc/etcd-authorities";
