//! Records of operator calls that can destroy data. Each record says which members and volumes held the cluster's data
//! just before the call. The invariants in `scenarios` decide which calls are violations.
//!
//! A call is recorded only if it took effect. The location of the data is read from Kubernetes objects and disks, not
//! from the cluster's status.

use std::{collections::BTreeSet, time::Duration};

/// An operator call that took effect and can destroy data or disrupt a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DestructiveCall {
    /// The time at which the call was sent, since the start of the run.
    pub at: Duration,
    /// The call as it appears in violation messages: `DELETE pods demo-1`.
    pub call: String,
    pub act: DestructiveCallEffect,
    /// The members and volumes that held the cluster's data just before the call. Left empty if the call was recorded
    /// only for ignoring a pause, skipping maintenance approval, or changing an object that no EtcdCluster owns.
    pub before: ClusterDataPlacement,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DestructiveCallEffect {
    RemovesMember(u64),
    /// Deletes the volumes of these PVCs, either immediately or when the pods that use them are gone.
    DropsVolumes(BTreeSet<String>),
    /// Starts a member with `force-new-cluster`, which drops all other members.
    BeginsAnew,
    /// Writes or deletes the named Kubernetes object, which no EtcdCluster owns.
    TouchesStranger(String),
    /// Destroys no data, but changes a cluster that is paused or is waiting for maintenance approval.
    Disturbs(ClusterChangeRestriction),
}

/// A user's restriction on changes to a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterChangeRestriction {
    /// The cluster is paused: the operator must not change its members.
    Paused,
    /// `spec.maintenance` is set but has no windows, so the operator must wait for the user's approval before it
    /// restarts a healthy member.
    NotNow,
}

/// The members and volumes that hold a cluster's data at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterDataPlacement {
    /// The desired cluster size; `None` if the user has deleted the cluster.
    pub wanted: Option<u32>,
    /// IDs of the voters; `None` if no member reports the membership.
    pub voters: Option<BTreeSet<u64>>,
    pub learners: BTreeSet<u64>,
    /// Every volume that the cluster's pods use or have used.
    pub volumes: Vec<VolumeWithMemberData>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeWithMemberData {
    pub claim: String,
    /// Whether a member can still start on the volume. True if the PVC exists and a node can mount the volume.
    pub in_reach: bool,
    /// Whether the PVC has been deleted. If so, the volume is lost as soon as the pod that uses it is gone.
    pub going: bool,
    /// The data directories on the volume from which a member could start.
    pub data: Vec<MemberDataDirState>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberDataDirState {
    pub member: u64,
    /// The index of the last Raft entry that the member knows to be committed.
    pub committed: u64,
    /// The other PVCs, and the pods of external voters, that also hold the Raft entry at index `committed`.
    pub also_on: BTreeSet<String>,
}

impl ClusterDataPlacement {
    /// Returns the IDs of the voters that still have data on a usable volume, including voters that are down. If the
    /// membership is unknown, every member counts as a voter.
    #[must_use]
    pub fn voters_with_data(&self) -> BTreeSet<u64> {
        let in_reach = self.volumes.iter().filter(|volume| volume.in_reach);
        let members = in_reach.flat_map(|volume| &volume.data).map(|it| it.member);
        let votes = |id: &u64| self.voters.as_ref().is_none_or(|voters| voters.contains(id));
        members.filter(votes).collect()
    }

    /// Returns the data directories on the volumes of these PVCs, each with its PVC name.
    pub fn member_data_on_pvcs<'a>(
        &'a self,
        claims: &'a BTreeSet<String>,
    ) -> impl Iterator<Item = (&'a str, &'a MemberDataDirState)> {
        let volumes = self.volumes.iter().filter(|it| claims.contains(&it.claim));
        volumes.flat_map(|volume| volume.data.iter().map(|data| (volume.claim.as_str(), data)))
    }
}
