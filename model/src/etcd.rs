//! Models etcd: leader election, membership changes and member startup.
//!
//! The rules are those of etcd 3.5 and 3.6 with `strict-reconfig-check` (`etcdserver/server.go`, `bootstrap.go`). A
//! running learner counts as in sync.
//!
//! Invariants: the leader is a running voter. There is no leader unless a majority of the voters is running.

use crate::{
    quorum::quorum,
    safety::OperatorRuleViolation,
    world::{
        Claim, Data, File, KubeObjectsAtOrdinal, MemberState, MembershipChange, Pod, Published,
        RecordedMember, Role, Template, Volume, World, all_pod_ordinals, ordinal_to_u8,
    },
};

impl World {
    pub(crate) fn is_pod_running(&self, slot: usize) -> bool {
        self.kube.slots[slot].pod == Pod::Running
    }

    /// Returns the ordinals of the voters.
    pub(crate) fn voters(&self) -> impl Iterator<Item = usize> + '_ {
        all_pod_ordinals().filter(|slot| self.members[*slot].role == Role::Voter)
    }

    pub(crate) fn running_voter_count(&self) -> usize {
        self.voters().filter(|slot| self.is_pod_running(*slot)).count()
    }

    /// Whether a majority of voters runs.
    pub(crate) fn has_quorum(&self) -> bool {
        self.formed && self.running_voter_count() >= quorum(self.voters().count())
    }

    /// Whether the cluster has a leader and so serves requests.
    pub(crate) fn has_leader(&self) -> bool {
        self.leader.is_some()
    }

    pub(crate) fn learner_count(&self) -> usize {
        all_pod_ordinals().filter(|slot| self.members[*slot].role == Role::Learner).count()
    }

    /// Applies the changes that etcd makes on its own. A new cluster bootstraps once enough members run. A leader steps
    /// down if it has stopped, is no longer a voter, or has lost quorum.
    pub(crate) fn update_bootstrap_and_leader_state(&mut self) {
        if !self.formed {
            self.bootstrap_if_majority_is_running();
        }
        if let Some(leader) = self.leader {
            let leader = usize::from(leader);
            let leads = self.members[leader].role == Role::Voter && self.is_pod_running(leader);
            if !leads || !self.has_quorum() {
                self.leader = None;
            }
        }
    }

    /// Bootstraps the cluster if a majority of the initial members (those with `initial-cluster-state: new`) is
    /// running. Every initial member becomes a voter, even if it is not running.
    fn bootstrap_if_majority_is_running(&mut self) {
        let initial = || all_pod_ordinals().filter(|slot| self.kube.slots[*slot].file == File::New);
        let running = initial().filter(|slot| self.is_pod_running(*slot)).count();
        if running == 0 || running < quorum(initial().count()) {
            return;
        }
        for slot in initial().collect::<Vec<_>>() {
            let data = if self.is_pod_running(slot) { Data::Here } else { Data::Never };
            self.members[slot] =
                MemberState { role: Role::Voter, published: Published::Name, data };
        }
        self.formed = true;
    }

    /// Whether etcd accepts `change`. Every change needs a leader. Adding a member requires all voters to be connected.
    /// Removing a voter requires a majority of the remaining voters to be connected.
    pub(crate) fn etcd_accepts(&self, change: MembershipChange, learner_limit: usize) -> bool {
        let voters = self.voters().count();
        self.has_leader()
            && match change {
                MembershipChange::Add(slot) => {
                    self.members[usize::from(slot)].role == Role::None
                        && self.learner_count() < learner_limit
                        && self.running_voter_count() == voters
                }
                MembershipChange::Promote(slot) => {
                    let member = self.members[usize::from(slot)];
                    member.role == Role::Learner
                        && member.data == Data::Here
                        && self.is_pod_running(usize::from(slot))
                }
                MembershipChange::Remove(slot) => {
                    let slot = usize::from(slot);
                    let votes = usize::from(self.members[slot].role == Role::Voter);
                    let lives = usize::from(votes == 1 && self.is_pod_running(slot));
                    self.members[slot].role != Role::None
                        && (votes == 0
                            || (voters > 1
                                && self.running_voter_count() - lives >= quorum(voters - votes)))
                }
            }
    }

    /// Commits `change`. Does nothing if the member to add already exists, or the member to promote or remove is gone.
    pub(crate) fn commit_membership_change(&mut self, change: MembershipChange) {
        match change {
            MembershipChange::Add(slot) => {
                let member = &mut self.members[usize::from(slot)];
                if member.role == Role::None {
                    member.role = Role::Learner;
                }
            }
            MembershipChange::Promote(slot) => {
                let member = &mut self.members[usize::from(slot)];
                if member.role == Role::Learner {
                    member.role = Role::Voter;
                }
            }
            MembershipChange::Remove(slot) => self.remove_member(usize::from(slot)),
        }
        self.update_bootstrap_and_leader_state();
    }

    /// Removes and stops the member with ordinal `slot`. Marks its status entry and configuration file as stale.
    fn remove_member(&mut self, slot: usize) {
        if self.members[slot].role == Role::None {
            return;
        }
        self.members[slot] = MemberState::NONE;
        if matches!(self.pending, Some(MembershipChange::Promote(other) | MembershipChange::Remove(other)) if other == ordinal_to_u8(slot))
        {
            self.pending = None;
        }
        self.mark_container_crashed(slot);
        mark_status_and_config_stale(&mut self.kube.slots[slot]);
        if let Some(cache) = &mut self.cache {
            mark_status_and_config_stale(&mut cache.kube.slots[slot]);
        }
    }

    /// Returns the model state after the kubelet starts etcd in the pending or exited pod at ordinal `slot`, or the
    /// correctness rule that this start violates. Returns `None` if the container cannot start, or nothing would
    /// change.
    pub(crate) fn start_container(
        &self,
        slot: usize,
    ) -> Option<Result<Self, OperatorRuleViolation>> {
        let seen = self.kube.slots[slot];
        let has_exited = matches!(seen.pod, Pod::Crashed | Pod::ExitedNoData | Pod::ExitedNoConfig);
        let waits = seen.pod == Pod::Pending || has_exited;
        let mountable =
            seen.claim == Claim::Bound || (seen.claim == Claim::Going && seen.pod != Pod::Pending);
        if !waits || !mountable || seen.template == Template::Bad {
            return None;
        }
        let mut world = *self;
        let pod = self.pod_state_after_container_start(slot)?;
        if pod == seen.pod {
            return None;
        }
        world.kube.slots[slot].pod = pod;
        if pod == Pod::Running && self.members[slot].role != Role::None {
            let member = &mut world.members[slot];
            // If an initial member never published itself, its peers cannot know that it had data.
            let voted = member.role == Role::Voter && member.published != Published::Name;
            if voted && member.data == Data::Lost {
                return Some(Err(OperatorRuleViolation::Forgotten(ordinal_to_u8(slot))));
            }
            member.data = Data::Here;
        }
        world.update_bootstrap_and_leader_state();
        Some(Ok(world))
    }

    /// Returns the pod's state after its container starts. Returns `None` if the member cannot join yet, because no
    /// other member is running.
    fn pod_state_after_container_start(&self, slot: usize) -> Option<Pod> {
        let member = self.members[slot];
        let has_running_peer = all_pod_ordinals().any(|other| {
            other != slot && self.members[other].role != Role::None && self.is_pod_running(other)
        });
        Some(match self.kube.slots[slot].file {
            File::None => Pod::ExitedNoConfig,
            File::New if !self.formed => Pod::Running,
            _ if member.role == Role::None => Pod::Crashed,
            // The configured member ID is not in the membership that its peers report.
            File::Earlier => Pod::ExitedNoData,
            _ if member.data == Data::Here => Pod::Running,
            File::Started => Pod::ExitedNoData,
            // etcd exits with "has already been bootstrapped" or "no match found".
            File::New | File::Join if member.published == Published::All => Pod::ExitedNoData,
            File::New => Pod::Running,
            File::Join if has_running_peer => Pod::Running,
            File::Join => return None,
        })
    }

    /// Returns the state after member `slot` publishes its client URLs, or `None` if it cannot or already has.
    pub(crate) fn publish_client_urls(&self, slot: usize) -> Option<Self> {
        let member = self.members[slot];
        let is_due = member.role != Role::None && member.published != Published::All;
        let can_publish = self.is_pod_running(slot) && self.has_leader();
        self.successor_if_enabled(is_due && can_publish, |world| {
            world.members[slot].published = Published::All
        })
    }

    /// Returns the state after member `slot` is elected leader, or `None` if it cannot be elected now.
    pub(crate) fn elect_leader(&self, slot: usize) -> Option<Self> {
        let is_eligible = self.members[slot].role == Role::Voter && self.is_pod_running(slot);
        let can_elect = self.leader.is_none() && self.has_quorum();
        self.successor_if_enabled(is_eligible && can_elect, |world| {
            world.leader = Some(ordinal_to_u8(slot))
        })
    }

    /// Returns the state after a fault erases the data of member `slot` and crashes it, or `None` if it has no data.
    pub(crate) fn lose_data(&self, slot: usize) -> Option<Self> {
        self.successor_if_enabled(self.members[slot].data == Data::Here, |world| {
            world.members[slot].lose_data();
            world.mark_container_crashed(slot);
            world.update_bootstrap_and_leader_state();
        })
    }

    /// Marks the member's container as crashed if it is running.
    pub(crate) fn mark_container_crashed(&mut self, slot: usize) {
        let pod = &mut self.kube.slots[slot].pod;
        if *pod == Pod::Running {
            *pod = Pod::Crashed;
        }
    }

    /// Whether so many voters have lost their data that the cluster can never regain quorum.
    pub(crate) fn is_quorum_permanently_lost(&self) -> bool {
        let voters = self.voters().count();
        let lost = self.voters().filter(|slot| match self.members[*slot].data {
            Data::Here => false,
            Data::Lost => true,
            // This voter cannot start either if its configuration expects existing data.
            Data::Never => self.kube.slots[*slot].file == File::Started,
        });
        self.formed && voters - lost.count() < quorum(voters)
    }
}

impl MemberState {
    pub(crate) fn lose_data(&mut self) {
        if self.data == Data::Here {
            self.data = Data::Lost;
        }
    }
}

fn mark_status_and_config_stale(objects: &mut KubeObjectsAtOrdinal) {
    if objects.record.member_ref == RecordedMember::Present {
        objects.record.member_ref = RecordedMember::Earlier;
        objects.record.volume = Volume::None;
    }
    if objects.file != File::None {
        objects.file = File::Earlier;
    }
}
