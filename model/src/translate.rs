//! Translates between model states and the operator's types, using precomputed names, IDs and configuration files.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::{
    api::resource::Quantity,
    apis::meta::v1::{Condition, Time},
};
use operator::{
    api::{MemberStatus, version::EtcdVersion},
    cluster::identity::ClusterIdentity,
    etcd::{self, MemberStatusResponse},
    observe::{
        ClaimView, ContainerExit, DroppedMemberDataRetention, Membership, Observed, PodView,
        StatefulSetView,
    },
    report::AVAILABLE,
    resources::member_config,
    validate::Desired,
};

use crate::{
    operator_view::{FIXED_PLANNER_TIME, OperatorView},
    world::{
        Claim, File, MAX_MEMBERS, MemberState, MemberStatusEntry, Pod, Published, RecordedMember,
        Role, Template, Volume, all_pod_ordinals, ordinal_to_u8,
    },
};

const CLUSTER_ID: u64 = 0xc;
const VOLUME_SIZE: &str = "1Gi";

/// Converts an [`OperatorView`] into the planner's input, and the planner's output back into the model's types.
pub(crate) struct ModelPlannerConverter {
    /// The planner's desired states, indexed by cluster size and then by whether the pod template is broken.
    desired: [[Desired; 2]; MAX_MEMBERS + 1],
    version: String,
    slots: [MemberIdentityAndConfigs; MAX_MEMBERS],
}

struct MemberIdentityAndConfigs {
    ordinal: u32,
    name: String,
    /// The etcd member ID. Unlike real etcd, the model reuses the ID when it replaces the member.
    id: u64,
    peer_url: String,
    client_url: String,
    file_name: String,
    new: String,
    join: String,
    started: String,
    earlier: String,
}

impl ModelPlannerConverter {
    /// Creates a translator for this etcd version. Precomputes each member's name, ID, URLs and configuration files.
    pub(crate) fn new(version: EtcdVersion) -> Self {
        let desired = default_desired_state(version);
        let identity = &desired.identity;
        let ids: BTreeMap<u32, u64> = all_pod_ordinals()
            .map(|slot| u32::from(ordinal_to_u8(slot)))
            .map(|ordinal| (ordinal, identity.bootstrap_member_id(ordinal)))
            .collect();
        let new = member_config::bootstrap_config_files(&desired, &ids);
        let join =
            member_config::config_files_for_existing_cluster(&desired, &ids, &BTreeSet::new());
        let slots = std::array::from_fn(|slot| {
            let ordinal = u32::from(ordinal_to_u8(slot));
            let file_name = member_config::file_name(identity, ordinal);
            let started = |id| member_config::config_for_started_member(&desired, ordinal, id);
            MemberIdentityAndConfigs {
                ordinal,
                name: identity.member_name(ordinal),
                id: ids[&ordinal],
                peer_url: identity.peer_url(ordinal),
                client_url: identity.client_url(ordinal),
                new: new[&file_name].clone(),
                join: join[&file_name].clone(),
                started: started(ids[&ordinal]),
                earlier: started(id_for_removed_member(slot)),
                file_name,
            }
        });
        let with_spec = |size, template| Desired {
            size: u32::from(ordinal_to_u8(size)),
            template_hash: template_hash(template),
            ..desired.clone()
        };
        let with_size =
            |size| [Template::Good, Template::Bad].map(|template| with_spec(size, template));
        Self { desired: std::array::from_fn(with_size), version: version.to_string(), slots }
    }

    pub(crate) fn desired_state_for(&self, view: &OperatorView) -> &Desired {
        &self.desired[usize::from(view.kube.size)][usize::from(view.kube.bad)]
    }

    pub(crate) fn observed_state_for(&self, view: &OperatorView) -> Observed {
        let mut observed = Observed {
            stateful_set: view.kube.set.map(|set| StatefulSetView {
                uid: "set".into(),
                replicas: u32::from(set.replicas),
                template: Some(template_hash(set.template)),
                up_to_date: true,
                owned: true,
                ..StatefulSetView::default()
            }),
            config: self.config_files(view),
            membership: self.membership(view),
            ..Observed::default()
        };
        for slot in all_pod_ordinals() {
            self.observe_member(view, slot, &mut observed);
        }
        observed.status.cluster_id = view.kube.has_id.then(|| format!("{CLUSTER_ID:x}"));
        if observed.membership.members().is_none() {
            observed.status.conditions.push(quorum_lost_condition(view));
        }
        observed
    }

    fn observe_member(&self, view: &OperatorView, slot: usize, observed: &mut Observed) {
        let ordinal = self.slots[slot].ordinal;
        let pod = pod_view(view, slot);
        let has_address = pod.as_ref().is_some_and(|pod| pod.ip.is_some());
        if view.answers[slot] {
            observed.reports.insert(ordinal, Ok(self.etcd_status_response(view, slot)));
        } else if has_address {
            observed.reports.insert(ordinal, Err("connection refused".to_owned()));
        }
        observed.pods.extend(pod.map(|pod| (ordinal, pod)));
        observed.claims.extend(pvc_view_for_ordinal(view, slot).map(|claim| (ordinal, claim)));
        observed.status.members.extend(self.status_entry_for_member(view, slot));
    }

    fn etcd_status_response(&self, view: &OperatorView, slot: usize) -> MemberStatusResponse {
        MemberStatusResponse {
            member_id: self.slots[slot].id,
            cluster_id: CLUSTER_ID,
            leader: view.leader.map(|leader| self.slots[usize::from(leader)].id),
            term: 2,
            raft_index: 100,
            applied_index: 100,
            learner: view.members[slot].role == Role::Learner,
            version: self.version.clone(),
            db_size: 20480,
            errors: Vec::new(),
        }
    }

    /// Returns etcd's member list as the operator sees it. Reading the list needs a leader and a reachable voter.
    fn membership(&self, view: &OperatorView) -> Membership {
        let votes = |slot: usize| view.members[slot].role == Role::Voter;
        let reaches_voter = all_pod_ordinals().any(|slot| view.answers[slot] && votes(slot));
        if view.leader.is_none() || !reaches_voter {
            return Membership::Unknown { why: "no reachable member has a leader".into() };
        }
        let members = all_pod_ordinals().zip(&view.members);
        let members = members.filter(|(_, member)| member.role != Role::None);
        let members = members.map(|(slot, member)| self.build_etcd_member(slot, member));
        Membership::Known { cluster_id: CLUSTER_ID, members: members.collect() }
    }

    fn build_etcd_member(&self, slot: usize, member: &MemberState) -> etcd::Member {
        let slot = &self.slots[slot];
        let has_name = member.published != Published::Nothing;
        let has_urls = member.published == Published::All;
        etcd::Member {
            id: slot.id,
            name: if has_name { slot.name.clone() } else { String::new() },
            peer_urls: vec![slot.peer_url.clone()],
            client_urls: if has_urls { vec![slot.client_url.clone()] } else { Vec::new() },
            learner: member.role == Role::Learner,
        }
    }

    fn status_entry_for_member(&self, view: &OperatorView, slot: usize) -> Option<MemberStatus> {
        let MemberStatusEntry { member_ref, learner, volume } = view.kube.slots[slot].record;
        let id = match member_ref {
            RecordedMember::Nobody => return None,
            RecordedMember::Earlier => id_for_removed_member(slot),
            RecordedMember::Present => self.slots[slot].id,
        };
        let silent = member_ref == RecordedMember::Earlier || !view.answers[slot];
        Some(MemberStatus {
            name: self.slots[slot].name.clone(),
            id: format!("{id:x}"),
            learner,
            healthy: !silent,
            last_seen: silent.then(|| Time(last_change_time(view))),
            learner_since: learner.then(|| Time(last_change_time(view))),
            volume: match volume {
                Volume::None => None,
                Volume::Same => Some(pvc_uid_for_member_slot(slot)),
                Volume::Other => Some("another".into()),
            },
            version: Some(self.version.clone()),
            ..MemberStatus::default()
        })
    }

    /// Converts an entry of the EtcdCluster's `status.members` to the model's type. Also returns the member's ordinal.
    pub(crate) fn parse_member_status(
        &self,
        member: &MemberStatus,
    ) -> Option<(usize, MemberStatusEntry)> {
        let slot = all_pod_ordinals().find(|slot| self.slots[*slot].name == member.name)?;
        let is_present = member.id == format!("{:x}", self.slots[slot].id);
        let record = MemberStatusEntry {
            member_ref: if is_present { RecordedMember::Present } else { RecordedMember::Earlier },
            learner: member.learner,
            volume: match &member.volume {
                Some(_) if !is_present => Volume::None,
                Some(uid) if *uid == pvc_uid_for_member_slot(slot) => Volume::Same,
                Some(_) => Volume::Other,
                None => Volume::None,
            },
        };
        Some((slot, record))
    }

    fn config_files(&self, view: &OperatorView) -> Option<BTreeMap<String, String>> {
        let mut files = BTreeMap::new();
        for (slot, seen) in self.slots.iter().zip(&view.kube.slots) {
            let content = match seen.file {
                File::None => continue,
                File::New => &slot.new,
                File::Join => &slot.join,
                File::Started => &slot.started,
                File::Earlier => &slot.earlier,
            };
            files.insert(slot.file_name.clone(), content.clone());
        }
        (!files.is_empty()).then_some(files)
    }

    /// Classifies the configuration files of a plan, by ordinal.
    ///
    /// # Panics
    ///
    /// If a file has `force-new-cluster`: quorum recovery is not modelled.
    pub(crate) fn classify_config_files(
        &self,
        files: &BTreeMap<String, String>,
    ) -> [File; MAX_MEMBERS] {
        std::array::from_fn(|slot| {
            let slot = &self.slots[slot];
            let Some(file) = files.get(&slot.file_name) else { return File::None };
            assert!(!member_config::forces_new_cluster(file), "not modelled");
            if *file == slot.started {
                File::Started
            } else if member_config::member_id(file) != Some(slot.id) {
                File::Earlier
            } else if member_config::is_config_for_existing_cluster(file) {
                File::Join
            } else {
                File::New
            }
        })
    }
}

/// Returns the desired state of a cluster with no members and no optional feature. The benchmarks use it too.
#[must_use]
pub fn default_desired_state(version: EtcdVersion) -> Desired {
    Desired {
        common_metadata: Default::default(),
        client_secret_metadata: Default::default(),
        identity: ClusterIdentity {
            name: "demo".into(),
            namespace: "default".into(),
            uid: "5f3e1c00-1111".into(),
            domain: "cluster.local".into(),
            secure_peers: false,
            volumes: None,
        },
        size: 0,
        version,
        image: format!("gcr.io/etcd-development/etcd:v{version}"),
        storage_size: Quantity(VOLUME_SIZE.into()),
        storage_class: None,
        retention: operator::api::RetentionPolicy::Retain,
        version_refused: None,
        is_rollback_rejected: false,
        refused: None,
        downgrade: None,
        resources: Default::default(),
        options: Default::default(),
        defaults: Default::default(),
        defragmentation: Default::default(),
        maintenance: None,
        replace_member_after: Some(operator::api::DEFAULT_REPLACE_MEMBER_AFTER),
        approved_at: None,
        paused: false,
        fenced: Vec::new(),
        tls: None,
        peers: Default::default(),
        accepted: None,
        postponed_version: None,
        has_joined_authentication: false,
        withholds_lost_ca_restarts: false,
        has_others: false,
        is_migrated: false,
        trusts_joined_peers: false,
        network_policy: Default::default(),
        client_service: Default::default(),
        claims: Default::default(),
        pod_template: Default::default(),
        template_hash: String::new(),
        recovery_token: None,
        followed: None,
        generation: Some(1),
        deleting: false,
    }
}

fn last_change_time(view: &OperatorView) -> Timestamp {
    FIXED_PLANNER_TIME - view.age.duration()
}

fn pod_view(view: &OperatorView, slot: usize) -> Option<PodView> {
    let seen = &view.kube.slots[slot];
    let exit = |message: &str| ContainerExit {
        code: 1,
        reason: "Error".into(),
        message: message.into(),
        ..ContainerExit::default()
    };
    let running = seen.pod == Pod::Running;
    let last_exit = match seen.pod {
        Pod::None => return None,
        Pod::Pending | Pod::Running | Pod::Ending => None,
        Pod::Crashed => Some(exit("signal: killed")),
        Pod::ExitedNoData => Some(exit("has already been bootstrapped")),
        Pod::ExitedNoConfig => Some(exit("failed to verify flags\",\"error\":\"open demo.yaml")),
    };
    Some(PodView {
        uid: format!("pod-{slot}"),
        revision: "1".into(),
        ip: (seen.pod != Pod::Pending).then(|| "10.0.0.1".into()),
        node: (seen.pod != Pod::Pending).then(|| format!("node-{slot}")),
        created: Some(last_change_time(view)),
        terminating: seen.pod == Pod::Ending,
        running,
        not_running_reason: last_exit.as_ref().map(|_| "CrashLoopBackOff: back-off".into()),
        ready: running && view.leader.is_some(),
        refreshed: true,
        started: running.then(|| last_change_time(view)),
        joined: running,
        restarts: u32::from(last_exit.is_some()),
        last_exit,
        template: Some(template_hash(seen.template)),
        ..PodView::default()
    })
}

fn pvc_view_for_ordinal(view: &OperatorView, slot: usize) -> Option<ClaimView> {
    let seen = &view.kube.slots[slot];
    let terminating = seen.claim == Claim::Going;
    (seen.claim != Claim::None).then(|| ClaimView {
        uid: pvc_uid_for_member_slot(slot),
        terminating,
        // Makes the planner skip the step that retains the volume. The model still treats the data as lost.
        kept: terminating.then_some(DroppedMemberDataRetention::Volume),
        bound: true,
        requested: Some(Quantity(VOLUME_SIZE.into())),
        ..ClaimView::default()
    })
}

fn quorum_lost_condition(view: &OperatorView) -> Condition {
    Condition {
        type_: AVAILABLE.into(),
        status: "False".into(),
        reason: "QuorumLost".into(),
        message: String::new(),
        last_transition_time: Time(last_change_time(view)),
        observed_generation: None,
    }
}

fn id_for_removed_member(slot: usize) -> u64 {
    0xea00 + u64::from(ordinal_to_u8(slot))
}

fn pvc_uid_for_member_slot(slot: usize) -> String {
    format!("claim-{slot}")
}

fn template_hash(template: Template) -> String {
    match template {
        Template::Good => "good",
        Template::Old => "old",
        Template::Bad => "bad",
    }
    .to_owned()
}
