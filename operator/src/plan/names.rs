//! Names for the `planned` log event: of actions, of waiting reasons, and of planner rules that are not in
//! `rules::PLANNER_RULES_BY_PRIORITY`.

use super::{Action, Waiting};

/// Defines two items for an enum: the constant `NAMES`, which lists its variant names, and the method `name`.
/// Compilation fails if the macro call omits a variant, because `name` uses an exhaustive `match`.
macro_rules! variant_names {
    ($type:ident: $($variant:ident),+ $(,)?) => {
        impl $type {
            pub const NAMES: &'static [&'static str] = &[$(stringify!($variant)),+];

            /// Returns the variant's Rust name, which is unique within the enum.
            #[must_use]
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => stringify!($variant)),+
                }
            }
        }
    };
}

variant_names! {
    Action: AddLearner, Promote, MoveLeader, RemoveMember, PassLeadership, RemoveOther,
    UpdatePeerUrl, RestartPod, UpdateImage, WakeKubelet, GrowVolume, KeepVolume, DisarmAlarm,
    Defragment, DisarmSpaceAlarm, EnableDowngrade, CancelDowngrade, DeleteClaim,
    RecreateStatefulSet,
}

variant_names! {
    Waiting: FirstMembers, Restoring, RestorePending, MembershipUnknown, QuorumLost, Recovering,
    LearnerStarting, LearnerBehind, QuorumAtRisk, Leftovers, VolumeGoing, VoterUnhealthy, Fenced,
    NotFenced, Rollout, OutsideWindow, Defragmentation, VersionRefused, SpecRefused,
    VolumeReplacement,
    VolumeShrinkRefused, StorageClassRefused, NewerOperator, Stopping, ForeignMember, JoinRefused,
    Joining, OthersStay, OtherMembers, OthersTooFew, OtherCluster, NotOurs, EarlierCluster,
    BackupBeforeRemoval, VolumesNotTaken, LoginRequired, KubernetesRefuses, RemovalBeforeRollout,
    CorruptAlarm, ExternalClusterRecreated, OnlyEndpoint, DataDiffers, NoRoomForSpare, NoRoom,
    Moving, CandidatePending,
}

/// Defines name constants for the planner rules not in `PLANNER_RULES_BY_PRIORITY`. See
/// [`rule_names`](super::rule_names).
macro_rules! other_rules {
    ($($constant:ident = $name:literal;)+) => {
        $(pub(super) const $constant: &str = $name;)+
        pub(super) const OTHER_RULES: &[&str] = &[$($constant),+];
    };
}

// Rules outside `PLANNER_RULES_BY_PRIORITY`, most of which run before there is a membership to work on.
other_rules! {
    SPARE_OTHERS = "leave objects of other owners unchanged";
    BEGIN = "bootstrap the cluster";
    RESTORE_IN_PLACE = "restore a backup in place";
    RECOVER = "recover a lost quorum";
    GROW_VOLUMES = "expand volumes";
}
