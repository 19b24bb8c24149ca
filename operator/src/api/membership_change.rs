//! The progress of a membership change and of a planned restart, and `spec.replaceMemberAfter`.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{backup_options::parse_duration, schema};

/// Longer than a node's reboot or upgrade, and than the six minutes that detaching a volume from a lost node takes.
pub const DEFAULT_REPLACE_MEMBER_AFTER: SignedDuration = SignedDuration::from_mins(30);
const MIN_REPLACE_MEMBER_AFTER: SignedDuration = SignedDuration::from_mins(1);
const MAX_REPLACE_MEMBER_AFTER: SignedDuration = SignedDuration::from_hours(365 * 24);

/// Parses `spec.replaceMemberAfter`. Returns `None` for `Never`.
///
/// # Errors
/// If `text` is no duration within the limits.
pub fn parse_replace_member_after(text: &str) -> Result<Option<SignedDuration>, String> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(None);
    }
    let allowed = MIN_REPLACE_MEMBER_AFTER..=MAX_REPLACE_MEMBER_AFTER;
    parse_duration(text).filter(|it| allowed.contains(it)).map(Some).ok_or_else(|| {
        "spec.replaceMemberAfter must be a duration from 1m to 365d, such as 30m or 2h, or Never"
            .to_owned()
    })
}

/// How many failure domains the cluster can lose at once, whichever they are.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
#[non_exhaustive]
pub struct FailureTolerance {
    /// Number of nodes that can fail.
    #[serde(default)]
    pub nodes: u32,
    /// Number of zones that can fail. Absent unless the operator can read the label `topology.kubernetes.io/zone` of
    /// every member's node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zones: Option<u32>,
}

/// Progress of adding, removing or replacing members.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MembershipChange {
    /// Highest number of voters that the cluster has had during the change, up to `spec.size`.
    pub voters: u32,
    /// Failure tolerance from before the change, which the operator tries to keep.
    pub tolerance: FailureTolerance,
    /// UIDs of the PersistentVolumeClaims of new members that were scheduled where they lower that tolerance. After
    /// two, the operator accepts any placement.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub misplaced_volumes: Vec<String>,
    /// Nodes whose kubelet did not start a member's pod. New members avoid them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_nodes: Vec<String>,
    /// New member that found no node or volume. It joins etcd once it has both.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unscheduled: Option<UnscheduledMember>,
    /// Time at which the operator replaces a voter that is down, if its successor has room.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub replace_at: Option<Time>,
    /// Time since which etcd has rejected the next step, although all voters are healthy. After two minutes, the
    /// operator restarts one follower, which renews its connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub rejected_since: Option<Time>,
}

/// A new member that waits for a node or a volume.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Eq, Serialize)]
#[serde(default)]
pub struct UnscheduledMember {
    /// Name of the member and of its pod.
    pub name: String,
    /// Reason why the pod could not run.
    pub message: String,
}

/// A healthy member that the operator has just restarted.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(default)]
pub struct PlannedRestart {
    /// Name of the member.
    pub member: String,
    /// UID of the pod that the operator deleted.
    pub pod: String,
    /// Time from which the member counts as unhealthy if it has not returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schema::timestamp_schema")]
    pub deadline: Option<Time>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replace_member_after_is_a_duration_or_never() {
        let minutes = |text| parse_replace_member_after(text).map(|it| it.map(|it| it.as_mins()));
        assert_eq!(["90m", " 1h30m "].map(minutes), [Ok(Some(90)), Ok(Some(90))]);
        assert_eq!(["Never", "never"].map(minutes), [Ok(None), Ok(None)]);
        assert!(["30", "0s", "-1h", "59s", "400d", ""].map(minutes).iter().all(Result::is_err));
    }
}
