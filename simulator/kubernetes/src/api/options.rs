//! The settings of an API server that correspond to flags of kube-apiserver.

use std::{collections::BTreeSet, net::Ipv4Addr, str::FromStr};

/// The settings of an [`ApiServer`](super::ApiServer). The defaults are those of a complete cluster.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ApiServerOptions {
    /// Whether the server runs without kube-controller-manager, as in envtest. Namespaces then get no `default`
    /// ServiceAccount, and aggregated ClusterRoles get no rules.
    pub is_standalone: bool,
    pub disabled_admission_plugins: BTreeSet<AdmissionPlugin>,
    pub service_range: ServiceIpRange,
    /// The memory that the stored objects may take. `None` means 2 GiB, which is etcd's default quota.
    pub storage_quota_bytes: Option<usize>,
    /// If set, every request except a read fails with 501 and this message.
    pub write_refusal: Option<String>,
    /// Whether a connection without TLS is anonymous, and not the administrator's.
    pub requires_credentials: bool,
    /// Signs tokens, together with the seed. A server that other programs can reach needs a random one.
    pub token_key: u64,
    /// Whether to reject a request that needs no credentials if it [may come from a web page](super::reject_web_page).
    pub rejects_web_pages: bool,
    /// Whether a write gets a warning for each field that the simulated controllers and kubelets do not act on.
    pub warns_about_unmodelled_fields: bool,
    /// Whether `pods/exec` gets `101 Switching Protocols`, for an HTTP server that completes the upgrade.
    pub accepts_exec: bool,
}

/// An admission plugin that can be disabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum AdmissionPlugin {
    MutatingAdmissionWebhook,
    ServiceAccount,
    StorageObjectInUseProtection,
    TaintNodesByCondition,
    ValidatingAdmissionWebhook,
}

impl AdmissionPlugin {
    /// Returns the plugin that has this name in `--disable-admission-plugins`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "MutatingAdmissionWebhook" => Self::MutatingAdmissionWebhook,
            "ServiceAccount" => Self::ServiceAccount,
            "StorageObjectInUseProtection" => Self::StorageObjectInUseProtection,
            "TaintNodesByCondition" => Self::TaintNodesByCondition,
            "ValidatingAdmissionWebhook" => Self::ValidatingAdmissionWebhook,
            _ => return None,
        })
    }
}

/// The IPv4 range from which Services get their cluster IPs. It parses from CIDR notation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceIpRange {
    first: Ipv4Addr,
    prefix_length: u32,
}

/// The error for text that is not a [`ServiceIpRange`].
#[derive(Debug, thiserror::Error)]
#[error("expected one IPv4 range with a prefix length from 8 to 30, such as 10.0.0.0/24")]
#[non_exhaustive]
pub struct InvalidServiceIpRange;

impl Default for ServiceIpRange {
    fn default() -> Self {
        Self { first: Ipv4Addr::new(10, 96, 0, 0), prefix_length: 16 }
    }
}

impl FromStr for ServiceIpRange {
    type Err = InvalidServiceIpRange;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (address, length) = text.split_once('/')?;
            let prefix_length: u32 = length.parse().ok().filter(|it| (8..=30).contains(it))?;
            let first =
                address.parse::<Ipv4Addr>().ok()?.to_bits() & u32::MAX << (32 - prefix_length);
            Some(Self { first: first.into(), prefix_length })
        };
        parse().ok_or(InvalidServiceIpRange)
    }
}

impl ServiceIpRange {
    pub(super) fn size(self) -> i64 {
        1 << (32 - self.prefix_length)
    }

    /// Returns the address at `offset`, which must be less than the range's size.
    pub(super) fn address(self, offset: i64) -> Ipv4Addr {
        (self.first.to_bits() + u32::try_from(offset).unwrap_or(0)).into()
    }

    pub(super) fn contains(self, ip: Ipv4Addr) -> bool {
        (self.first..=self.address(self.size() - 1)).contains(&ip)
    }

    pub(super) fn to_cidr(self) -> String {
        format!("{}/{}", self.first, self.prefix_length)
    }
}
