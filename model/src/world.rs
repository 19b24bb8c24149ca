//! The state that the model checker explores: an abstract etcd cluster and its Kubernetes objects.
//!
//! A state holds only what can affect the planner. It stores no IDs, UIDs or times, as these would allow infinitely
//! many states. Instead it stores relations, such as "belongs to an earlier member". Equal states have the same
//! successors.

/// The number of ordinals in the model, and so the largest cluster size.
pub const MAX_MEMBERS: usize = 5;

/// Declares a small enum with conversions to and from its discriminant, for bit packing.
macro_rules! states {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $state:ident),+ $(,)? }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum $name { $($(#[$about])* $state),+ }

        impl $name {
            const ALL: &'static [Self] = &[$(Self::$state),+];

            pub(crate) fn number(self) -> u64 {
                self as u64
            }

            pub(crate) fn from_number(number: u64) -> Self {
                Self::ALL[usize::try_from(number).unwrap_or(usize::MAX)]
            }
        }
    };
}

states! {
    /// The Raft role of the etcd member at a StatefulSet ordinal, or `None` if that ordinal has no member.
    Role { None, Learner, Voter }
}

states! {
    /// What etcd's member list shows about a member: nothing yet, only its name, or its name and client URLs.
    Published {
        /// Neither name nor client URLs: the member was added but has not started.
        Nothing,
        /// etcd's member list shows the member's name but no client URLs, as for an initial member that has not started
        /// yet.
        Name,
        /// etcd's member list shows both the name and the client URLs, so the member has started.
        All,
    }
}

states! {
    /// Whether a member's data directory has never been created, exists, or has been lost.
    Data { Never, Here, Lost }
}

states! {
    Pod {
        None,
        Pending,
        /// The etcd process in the pod is running and responds to requests.
        Running,
        /// The etcd process in the pod exited for a reason unrelated to its data.
        Crashed,
        /// The etcd process in the pod exited because its data directory is empty.
        ExitedNoData,
        /// The etcd process in the pod exited because its configuration file is missing.
        ExitedNoConfig,
        Ending,
    }
}

states! {
    /// The pod template of a pod or the StatefulSet.
    Template {
        /// The latest valid template.
        Good,
        /// A pod template that works, but that the user has since changed.
        Old,
        /// A broken template with which no member starts.
        Bad,
    }
}

states! {
    Claim { None, Bound, Going }
}

states! {
    File {
        None,
        New,
        /// The etcd configuration of a member that joins an existing cluster. It lists the peers, so the member can
        /// start with an empty data directory.
        Join,
        /// The etcd configuration of a member that has already started. It lists no peers, so the member cannot start
        /// with an empty data directory.
        Started,
        /// The etcd configuration file is stale: it was written for a previous member at this ordinal.
        Earlier,
    }
}

states! {
    /// Which member the EtcdCluster's status lists for an ordinal: none, an earlier member that has since been removed,
    /// or the current member.
    RecordedMember { Nobody, Earlier, Present }
}

states! {
    /// The PVC recorded in a member's status entry: none, the member's current PVC, or a different PVC.
    Volume { None, Same, Other }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberStatusEntry {
    pub member_ref: RecordedMember,
    pub learner: bool,
    pub volume: Volume,
}

/// The Kubernetes data for one StatefulSet ordinal: pod, PVC, EtcdCluster status entry and etcd configuration file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KubeObjectsAtOrdinal {
    pub pod: Pod,
    /// The template that the pod was created from.
    pub template: Template,
    pub claim: Claim,
    pub record: MemberStatusEntry,
    /// The member's etcd configuration file, as stored in the cluster's ConfigMap.
    pub file: File,
}

/// The etcd member, if any, at one StatefulSet ordinal: its role, its member list entry and its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemberState {
    pub role: Role,
    pub published: Published,
    pub data: Data,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StatefulSetState {
    pub replicas: u8,
    /// The template for new pods.
    pub template: Template,
}

/// The state that the operator reads from the API server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KubeObjectsState {
    pub slots: [KubeObjectsAtOrdinal; MAX_MEMBERS],
    pub set: Option<StatefulSetState>,
    pub size: u8,
    /// Whether the spec has a broken pod template, with which no member starts.
    pub bad: bool,
    pub has_id: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StaleCache {
    pub kube: KubeObjectsState,
    /// For each ordinal, whether the cache and the API server have the same pod (or both have none).
    pub same_pod: [bool; MAX_MEMBERS],
    /// For each ordinal, whether the cache and the API server have the same PVC (or both have none).
    pub same_claim: [bool; MAX_MEMBERS],
    /// Whether the pod template has been edited since the cache stopped updating.
    pub edited: bool,
}

/// A membership change that etcd has not committed yet, and may commit at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MembershipChange {
    Add(u8),
    Promote(u8),
    Remove(u8),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RemainingEditsAndFaults {
    pub edits: u8,
    pub faults: u8,
}

/// One state of the model: the etcd members, the Kubernetes objects and the operator's cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct World {
    pub members: [MemberState; MAX_MEMBERS],
    pub kube: KubeObjectsState,
    pub cache: Option<StaleCache>,
    /// Ordinal of the leader.
    pub leader: Option<u8>,
    /// Whether the cluster has been bootstrapped.
    pub formed: bool,
    /// A requested membership change that etcd may still commit.
    pub pending: Option<MembershipChange>,
    pub left: RemainingEditsAndFaults,
}

pub(crate) fn all_pod_ordinals() -> std::ops::Range<usize> {
    0..MAX_MEMBERS
}

pub(crate) fn ordinal_to_u8(slot: usize) -> u8 {
    u8::try_from(slot).unwrap_or(u8::MAX)
}

impl MemberStatusEntry {
    pub(crate) const NONE: Self =
        Self { member_ref: RecordedMember::Nobody, learner: false, volume: Volume::None };
}

impl MemberState {
    pub(crate) const NONE: Self =
        Self { role: Role::None, published: Published::Nothing, data: Data::Never };
}

impl World {
    /// Returns the initial state: an EtcdCluster of this size, and no other objects.
    #[must_use]
    pub(crate) fn new(size: u8, left: RemainingEditsAndFaults) -> Self {
        let nothing = KubeObjectsAtOrdinal {
            pod: Pod::None,
            template: Template::Good,
            claim: Claim::None,
            record: MemberStatusEntry::NONE,
            file: File::None,
        };
        let slots = [nothing; MAX_MEMBERS];
        Self {
            members: [MemberState::NONE; MAX_MEMBERS],
            kube: KubeObjectsState { slots, set: None, size, bad: false, has_id: false },
            cache: None,
            leader: None,
            formed: false,
            pending: None,
            left,
        }
    }

    pub(crate) fn successor_if_enabled(
        &self,
        is_enabled: bool,
        change: impl FnOnce(&mut Self),
    ) -> Option<Self> {
        is_enabled.then(|| {
            let mut world = *self;
            change(&mut world);
            world
        })
    }

    #[must_use]
    pub(crate) fn cached_kube_state(&self) -> &KubeObjectsState {
        self.cache.as_ref().map_or(&self.kube, |cache| &cache.kube)
    }

    /// Whether the operator's cache and the API server have the same pod at ordinal `slot` (or both have none).
    #[must_use]
    pub(crate) fn is_cached_pod_current(&self, slot: usize) -> bool {
        self.cache.is_none_or(|cache| cache.same_pod[slot])
    }

    /// Whether the operator's cache and the API server have the same PVC at ordinal `slot` (or both have none).
    #[must_use]
    pub(crate) fn is_cached_claim_current(&self, slot: usize) -> bool {
        self.cache.is_none_or(|cache| cache.same_claim[slot])
    }
}
