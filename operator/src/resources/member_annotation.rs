//! The PVC annotation that records which member's data a volume holds. If the EtcdCluster is deleted and its volumes
//! are kept, the annotation has everything that a new EtcdCluster needs to adopt them.

use std::{fmt, str::FromStr};

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;

pub(crate) const PVC_MEMBER_IDENTITY_ANNOTATION: &str = "etcd.etcd.io/member";

/// The PVC annotation that holds a copy of `status.join.authentication`. The value is not part of
/// [`PVC_MEMBER_IDENTITY_ANNOTATION`], because earlier operator releases could not parse that annotation with an added field.
pub(crate) const AUTH_ALREADY_ENABLED_ANNOTATION: &str = "etcd.etcd.io/joined-authentication";

/// The annotation on the PVC of a member that was removed in a recovery from quorum loss. If a new cluster adopts the
/// PVCs, it starts such members only if no other member has data, because they could form a second quorum.
pub(crate) const DROPPED_BY_QUORUM_RECOVERY_ANNOTATION: &str = "etcd.etcd.io/dropped-member";

/// The annotation on a recreated PVC that was adopted beyond a quorum. The value is the ID of the member that must never
/// start from it: see `plan/bootstrap/adopt_volumes.rs`.
pub(crate) const HELD_BACK_MEMBER_ANNOTATION: &str = "etcd.etcd.io/held-back-member";

/// The PVC annotation `NAMESPACE/CREATION_TIME`. A tool that recreates the PVC changes both, but keeps annotations.
pub(crate) const PVC_ORIGIN_ANNOTATION: &str = "etcd.etcd.io/origin";

/// Returns the value of [`PVC_ORIGIN_ANNOTATION`] that describes `claim` itself.
pub(crate) fn format_origin(claim: &PersistentVolumeClaim) -> Option<String> {
    Some(format!("{}/{}", claim.namespace()?, claim.creation_timestamp()?.0))
}

/// Returns the namespace and the creation time in the [`PVC_ORIGIN_ANNOTATION`] of `claim`.
pub(crate) fn read_origin(claim: &PersistentVolumeClaim) -> Option<(&str, Timestamp)> {
    let (namespace, created) = claim.annotations().get(PVC_ORIGIN_ANNOTATION)?.split_once('/')?;
    Some((namespace, created.parse().ok()?))
}

/// The last `/`-separated part of a [`PvcMemberAnnotation`] value. Present only if the cluster uses peer TLS.
const PEER_TLS_SUFFIX: &str = "tls";

/// The member whose data a volume holds, as recorded in an annotation on its PVC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PvcMemberAnnotation {
    /// The etcd cluster ID in hexadecimal.
    pub cluster: String,
    /// The member ID in hexadecimal, which is also the name of the data directory.
    pub member: String,
    /// The UID of the PVC that the operator annotated. Used to detect a copied PVC, which has the same annotation but a
    /// new UID. A copy may hold data from a different time.
    pub claim: String,
    /// The etcd version that the member ran.
    pub version: String,
    pub over_tls: bool,
}

impl fmt::Display for PvcMemberAnnotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cluster, member, claim, version, over_tls } = self;
        write!(f, "{cluster}/{member}/{claim}/{version}")?;
        if *over_tls { write!(f, "/{PEER_TLS_SUFFIX}") } else { Ok(()) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a valid member annotation")]
pub struct InvalidMemberAnnotation(String);

impl FromStr for PvcMemberAnnotation {
    type Err = InvalidMemberAnnotation;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts: Vec<&str> = text.trim().split('/').collect();
        let is_id = |text: &str| u64::from_str_radix(text, 16).is_ok();
        let ([cluster, member, claim, version]
        | [cluster, member, claim, version, PEER_TLS_SUFFIX]) = parts.as_slice()
        else {
            return Err(InvalidMemberAnnotation(text.to_owned()));
        };
        if !is_id(cluster) || !is_id(member) {
            return Err(InvalidMemberAnnotation(text.to_owned()));
        }
        let over_tls = parts.len() > 4;
        let [cluster, member, claim, version] =
            [cluster, member, claim, version].map(|it| (*it).to_owned());
        Ok(Self { cluster, member, claim, version, over_tls })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_prints_annotation() {
        for text in [
            "9d3f0c1b2a4e5f60/8e9e05c52164694d/u-1/3.6.17",
            "9d3f0c1b2a4e5f60/8e9e05c5/u-1/3.6.17/tls",
        ] {
            let read: PvcMemberAnnotation = text.parse().expect("a member");
            assert_eq!(read.to_string(), text);
        }
        for text in ["", "8e9e05c52164694d", "9d3f0c1b2a4e5f60/8e9e05c5", "demo/demo-0/u-1/3.6.17"]
        {
            assert!(text.parse::<PvcMemberAnnotation>().is_err(), "{text}");
        }
    }
}
