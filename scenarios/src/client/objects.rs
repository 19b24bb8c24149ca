//! Kubernetes objects that the user creates to interfere with the operator. They either take a name that the operator
//! needs, or restrict which pods and PVCs can be created.

use std::{fmt, str::FromStr};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserObjectKind {
    ConfigMap,
    Service,
    PodDisruptionBudget,
    /// A ResourceQuota that requires every pod to set a memory limit.
    ResourceQuota,
    /// A LimitRange that requires PVCs of at least 5 GiB.
    LimitRange,
}

/// A Kubernetes object that the user owns, identified by kind and name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserOwnedObject {
    pub kind: UserObjectKind,
    pub name: String,
}

impl UserOwnedObject {
    #[must_use]
    pub(crate) fn restricts_pod_or_pvc_creation(&self) -> bool {
        matches!(self.kind, UserObjectKind::ResourceQuota | UserObjectKind::LimitRange)
    }
}

impl UserObjectKind {
    pub const ALL: [Self; 5] = [
        Self::ConfigMap,
        Self::Service,
        Self::PodDisruptionBudget,
        Self::ResourceQuota,
        Self::LimitRange,
    ];
}

impl fmt::Display for UserObjectKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The variants are named after the Kubernetes kinds.
        write!(f, "{self:?}")
    }
}

impl FromStr for UserObjectKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let found = Self::ALL.into_iter().find(|kind| kind.to_string().eq_ignore_ascii_case(text));
        found.ok_or_else(|| {
            let all = Self::ALL.map(|kind| kind.to_string()).join(", ");
            format!("`{text}` is not a supported object kind. Use one of {all}")
        })
    }
}

impl fmt::Display for UserOwnedObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} named {}", self.kind, self.name)
    }
}
