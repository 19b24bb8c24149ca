//! What is: Kubernetes objects and every member's own word.
//!
//! Owns: the picture of one cluster that the planner decides on.
//! Always holds: the membership counts only when it came from a linearizable read; otherwise it is
//! *unknown*, which is never read as *empty*.

mod agents;
mod anyway;
mod backups;
mod caches;
mod connections;
mod corruption;
mod drills;
mod follower;
mod foreign;
mod homes;
mod kept_claims;
mod latest_backup;
mod live_pods;
mod look;
mod others;
mod packed;
mod refusals;
mod restores;
mod saved;
mod second_cluster;
mod seeds;
mod strangers;
mod views;

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{ConfigMap, PersistentVolumeClaim, Service},
        networking::v1::NetworkPolicy,
        policy::v1::PodDisruptionBudget,
    },
    apimachinery::pkg::api::resource::Quantity,
};

use crate::{
    api::{DrillStatus, EtcdClusterStatus, MemberStatus, TlsMode},
    desired::{Desired, Listeners},
    etcd::{Database, Member, MemberReport},
    identity::Identity,
    last_words::LastWords,
    resources::data_of::DataOf,
    tls::CertificatesState,
};

pub(crate) use agents::lacks_etcdutl;
pub use agents::{AgentPod, AgentState, NO_ETCDUTL, agent_pod};
pub use backups::Backups;
pub(crate) use caches::with_unseen;
pub use caches::{CachesClosed, CachesSynced, Objects, Stores};
pub use connections::{Connections, Door};
pub use corruption::Corruption;
pub use drills::DrillCluster;
pub use follower::{Follower, LogView};
pub use homes::{find_homes, forget_deleted_volumes, home};
pub use latest_backup::{BEFORE_UPGRADE, BeforeUpgrade, Latest, LatestBackups};
pub use live_pods::live_pods;
pub use look::{observe, receiving};
pub(crate) use others::dismissed;
pub use others::{Host, HostCluster, HostMember, Others};
pub use packed::{Packed, Packer};
pub use refusals::refusal;
pub use restores::{BEFORE_RESTORE, First, RestoreRequest, RestoreView, Restores};
pub(crate) use restores::{OUTAGE, before_restore, first_data, has_begun};
pub use seeds::SeedView;
pub use strangers::{EarlierCluster, Stranger, foreign_pods, strangers};
pub(crate) use strangers::{foreign_pods_named, other_operator};
pub(crate) use views::{capacity, is_owned_by, lasting_size, requested};

/// One cluster, as seen just now.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// Pods by ordinal.
    pub pods: BTreeMap<u32, PodView>,
    /// The pods that create the data directories of a new cluster, by ordinal.
    pub seeds: BTreeMap<u32, SeedView>,
    /// Volumes by ordinal.
    pub claims: BTreeMap<u32, ClaimView>,
    /// Those of an earlier cluster that this one is to go on with, and that are not taken over yet.
    pub left: BTreeMap<u32, ClaimView>,
    /// The StatefulSet, if there is one.
    pub stateful_set: Option<StatefulSetView>,
    /// The members' configuration files: name to content. None when the ConfigMap is not there.
    pub config: Option<BTreeMap<String, String>>,
    /// What each pod's member says of itself, by ordinal; absent for pods without an address.
    pub reports: BTreeMap<u32, Result<MemberReport, String>>,
    /// ID of the member that the status marks with `beganAgain`. Its answer is not among the reports.
    pub second_cluster: Option<u64>,
    /// What each member says of its database, by ordinal, of those that answer.
    pub databases: BTreeMap<u32, Database>,
    /// Whether less and less of them is in use: a compaction is at work.
    pub is_compacting: bool,
    /// Members that run and serve nobody, by ordinal: the last entry that each has applied, as its
    /// metrics tell. etcd opens its client port after a restart only once a majority has heard of it.
    /// Asked only while the membership is unknown.
    pub unserved: BTreeMap<u32, u64>,
    /// The revision that each running member has, by ordinal, as its metrics tell. One that was killed
    /// forgets the last entry that it had applied, and not what was in it. Asked only at the same time.
    pub revisions: BTreeMap<u32, u64>,
    /// The last revision in the continuous backup. Asked only at the same time.
    pub logged_revision: Option<i64>,
    /// Whose data is wrong, where etcd does not tell.
    pub corruption: Corruption,
    /// Learners that serve nobody yet and are being sent the database, by ordinal.
    pub receiving: BTreeSet<u32>,
    /// Why Kubernetes makes no pod for an ordinal, in its own words.
    pub refused_pods: BTreeMap<u32, String>,
    /// What Kubernetes refuses to have written at an object that is there, and why.
    pub refused_write: Option<(String, String)>,
    /// What comes before restarts that only a new release of the operator asks for, if anything does.
    pub release_waits: Option<String>,
    /// The membership.
    pub membership: Membership,
    /// Members that this operator does not run.
    pub others: Others,
    /// Objects that are in the way and not ours.
    pub strangers: Vec<Stranger>,
    /// The cluster of this name before this one, if its volumes were kept and nobody has said that a
    /// new one may begin beside them. Looked for only before the cluster has begun.
    pub earlier: Option<EarlierCluster>,
    /// Those before that one, whose volumes are there too.
    pub still_earlier: Vec<EarlierCluster>,
    /// The backup that the cluster is to begin with, or to have in place of what it has.
    pub restore: Option<RestoreView>,
    /// The annotation that requests an in-place restore of this cluster, even if the request was rejected.
    pub restore_request: Option<RestoreRequest>,
    /// Whether a snapshot of it is being read.
    pub is_backed_up: bool,
    /// What is known of its backups, where it has options for them.
    pub backups: Option<Backups>,
    /// The cluster that was made for a drill of them.
    pub drill: Option<DrillCluster>,
    /// The EtcdBackup that this cluster is to prove, where it was made for a drill itself.
    pub proves: Option<String>,
    /// The pod that fetches a backup, where none is to be restored any more.
    pub unwanted_restore: Option<AgentPod>,
    /// The pod that stores every write, where nobody wants that any more.
    pub unwanted_follower: Option<Follower>,
    /// What is known of its certificates, where it has some.
    pub certificates: Option<CertificatesState>,
    /// What a cluster that was made for a drill has of its backup, if that was found out just now.
    pub compared: Option<DrillStatus>,
    /// The status as last written.
    pub status: EtcdClusterStatus,
}

/// The live objects that are compared with what they should be.
#[derive(Clone, Debug, Default)]
pub struct LiveObjects {
    /// Members' configuration.
    pub config_map: Option<ConfigMap>,
    /// The members' pods.
    pub stateful_set: Option<StatefulSet>,
    /// Services by name.
    pub services: BTreeMap<String, Service>,
    /// Disruption budget.
    pub budget: Option<PodDisruptionBudget>,
    /// NetworkPolicy, if there is one; None while that is unknown.
    pub policy: Option<Option<NetworkPolicy>>,
    /// Volume claims by ordinal.
    pub claims: BTreeMap<u32, PersistentVolumeClaim>,
    /// Those of an earlier cluster that this one is to go on with, and that are not taken over yet.
    pub left: BTreeMap<u32, PersistentVolumeClaim>,
    /// What the volumes are called, where somebody has said so.
    pub volumes: Option<String>,
}

/// What matters of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodView {
    /// Its UID.
    pub uid: String,
    /// Its resource version: every change gives it another one.
    pub revision: String,
    /// Its address, once it has one.
    pub ip: Option<String>,
    /// When it was created.
    pub created: Option<Timestamp>,
    /// Whether it is being deleted.
    pub terminating: bool,
    /// Whether its container runs.
    pub running: bool,
    /// Why it does not run, in the kubelet's or the scheduler's words.
    pub trouble: Option<String>,
    /// Whether its readiness probe succeeds.
    pub ready: bool,
    /// Since when its readiness probe, a read that needs the leader, has failed after it had
    /// succeeded in this life of its container.
    pub withdrawn: Option<Timestamp>,
    /// Since when its container runs.
    pub started: Option<Timestamp>,
    /// Whether its startup probe has succeeded: etcd has read the membership from the others and
    /// takes part, though it may serve no clients yet.
    pub joined: bool,
    /// Whether it was changed for the kubelet to look at it again.
    pub resynced: bool,
    /// Whether it was annotated so that the kubelet refreshes its configuration file.
    pub refreshed: bool,
    /// The node that it was given to.
    pub node: Option<String>,
    /// Times its container was started again.
    pub restarts: u32,
    /// How its container ended the last time, if it ever did.
    pub last_exit: Option<Exit>,
    /// Hash of the template that it was made from, as the operator wrote it down there.
    pub template: Option<String>,
    /// The image that it is to run.
    pub image: Option<String>,
    /// Which release's way of making pods it was made in.
    pub rendering: u32,
    /// How its member serves clients over TLS, if it does.
    pub tls: Option<TlsMode>,
    /// Where its member listens for the others.
    pub peers: Listeners,
    /// Name of the list of authorities that its member trusts.
    pub accepted: Option<String>,
    /// Whether its member has started with a configuration for other pods than this one.
    pub misconfigured: bool,
    /// Whether the user wants it restarted.
    pub restart_asked: bool,
    /// Whether clients are led to it: all that is in it is ready.
    pub is_served: bool,
}

impl PodView {
    /// Whether its container runs, and nobody has asked it to go.
    #[must_use]
    pub fn runs_on(&self) -> bool {
        self.running && !self.terminating
    }

    /// Whether its container has ever run: then there may be data on its volume.
    #[must_use]
    pub fn has_run(&self) -> bool {
        self.running || self.started.is_some() || self.last_exit.is_some() || self.restarts > 0
    }
}

/// How a container ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exit {
    /// Its exit code.
    pub code: i32,
    /// The kubelet's word for it: `Error`, `Completed`, `OOMKilled`.
    pub reason: String,
    /// Its last words: the end of its log.
    pub message: String,
    /// When.
    pub finished: Option<Timestamp>,
    /// How long it had run.
    pub ran: Option<SignedDuration>,
}

/// What matters of a volume claim.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ClaimView {
    /// Its UID.
    pub uid: String,
    /// Its `resourceVersion`.
    pub revision: String,
    /// When it was created.
    pub created: Option<Timestamp>,
    /// Whether it is being deleted.
    pub terminating: bool,
    /// Whether it has a volume.
    pub bound: bool,
    /// The size that it asks for.
    pub requested: Option<Quantity>,
    /// The size that it has.
    pub capacity: Option<Quantity>,
    /// Name of its volume, once it has one.
    pub volume: Option<String>,
    /// Its StorageClass.
    pub class: Option<String>,
    /// Whether its volume can be mounted anywhere.
    pub home: Home,
    /// What a recovery has decided about the data on it.
    pub kept: Option<Kept>,
    /// Name of the backup whose data is on it.
    pub restored: Option<String>,
    /// ID of the cluster in whose place that is to begin, if there is one.
    pub replaces: Option<String>,
    /// The folder with what that one had, if it was backed up.
    pub backed_up: Option<String>,
    /// Whether it is deleted with the cluster.
    pub owned: bool,
    /// Whose data it says that it has.
    pub data_of: Option<DataOf>,
    /// The size and pod template that the cluster had, if the PVC was created to bootstrap it.
    pub first_seed: Option<String>,
    /// A lower number of first members, if not all seed pods could start.
    pub seed_limit: Option<String>,
}

/// How the data of a member outlives a recovery that went on without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kept {
    /// Its volume stays when the claim is deleted.
    Volume,
    /// The operator has no right to see to that, so the claim stays, and the next member shares the
    /// volume: each has a folder of its own.
    Claim,
}

/// Whether there is a node on which a volume can be mounted, now or some day.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Home {
    /// Nobody has asked, or the operator may not read it.
    #[default]
    Unknown,
    /// There is one, or its zone may get one.
    There,
    /// It was bound to machines that are no more, or is no more itself.
    Gone,
}

/// What matters of the StatefulSet.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StatefulSetView {
    /// Its UID.
    pub uid: String,
    /// Its `resourceVersion`.
    pub revision: String,
    /// Wanted pods.
    pub replicas: u32,
    /// Whether it is being deleted.
    pub terminating: bool,
    /// Hash of its pod template.
    pub template: Option<String>,
    /// The etcd image in its pod template.
    pub image: Option<String>,
    /// Whether its controller has seen all that it says.
    pub up_to_date: bool,
    /// Whether this cluster owns it: a StatefulSet of the same name may be somebody else's.
    pub owned: bool,
    /// Which release's way of making pods it has: see [`RENDERING`].
    ///
    /// [`RENDERING`]: crate::resources::stateful_set::RENDERING
    pub rendering: u32,
    /// Whether all pods that it makes ask for a restart, which then means nothing.
    pub asks_for_restarts: bool,
}

/// What is known of the membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Membership {
    /// Not known, and why.
    #[default]
    NotAsked,
    /// Nobody could answer for a majority.
    Unknown {
        /// In the words of the last member that was asked.
        why: String,
    },
    /// A majority answers, and tells nobody without a login who is in it.
    Withheld,
    /// As a linearizable read told it.
    Known {
        /// The cluster's ID.
        cluster_id: u64,
        /// Every member.
        members: Vec<Member>,
    },
}

impl Membership {
    /// The members, if they are known.
    #[must_use]
    pub fn members(&self) -> Option<&[Member]> {
        match self {
            Self::Known { members, .. } => Some(members),
            Self::NotAsked | Self::Unknown { .. } | Self::Withheld => None,
        }
    }

    /// Whether a majority has just confirmed a read.
    #[must_use]
    pub fn is_confirmed(&self) -> bool {
        matches!(self, Self::Known { .. } | Self::Withheld)
    }
}

impl Observed {
    /// What the member in this pod says, if it answers. One that answers runs, whatever a kubelet
    /// that is behind says of its pod.
    #[must_use]
    pub fn answer_of(&self, ordinal: u32) -> Option<&MemberReport> {
        self.reports.get(&ordinal)?.as_ref().ok()
    }

    /// The etcd image that a new pod gets. It differs from the spec's while an upgrade waits for its window or its backup.
    pub(crate) fn template_image<'a>(&'a self, desired: &'a Desired) -> &'a String {
        self.stateful_set.as_ref().and_then(|set| set.image.as_ref()).unwrap_or(&desired.image)
    }

    /// The revision in the metrics of this member. They are read only while no majority answers.
    pub(crate) fn revision_of(&self, ordinal: u32) -> Option<i64> {
        i64::try_from(*self.revisions.get(&ordinal)?).ok()
    }

    /// The report of the member with this ID, if its pod answered as that very member.
    #[must_use]
    pub fn report_of(&self, id: u64) -> Option<&MemberReport> {
        self.all_reports().find(|report| report.member_id == id)
    }

    /// What all members say of themselves, whoever runs them.
    pub fn all_reports(&self) -> impl Iterator<Item = &MemberReport> {
        self.reports.values().flatten().chain(self.others.reports())
    }

    /// Voters that answered, with their pods, in the order in which to ask them for more: the
    /// leader first, since it answers without forwarding.
    #[must_use]
    pub fn answering_voters(&self) -> Vec<(&PodView, &MemberReport)> {
        let leader = self.leader();
        let mut voters: Vec<_> = self
            .reports
            .iter()
            .filter_map(|(ordinal, report)| Some((self.pods.get(ordinal)?, report.as_ref().ok()?)))
            .filter(|(_, report)| !report.learner)
            .collect();
        voters.sort_by_key(|(_, report)| Some(report.member_id) != leader);
        voters
    }

    /// All voters that answered, and where, in the same order.
    #[must_use]
    pub fn voters_to_ask(&self) -> Vec<(Door<'_>, &MemberReport)> {
        let ours = self.answering_voters().into_iter();
        let ours = ours.map(|(pod, report)| (Door::Pod(pod), report));
        let others = self.others.answers.iter().filter_map(|(url, answer)| {
            let report = answer.as_ref().ok().filter(|report| !report.learner)?;
            Some((Door::Url(url), report))
        });
        let leader = self.leader();
        let mut all: Vec<_> = ours.chain(others).collect();
        all.sort_by_key(|(_, report)| Some(report.member_id) != leader);
        all
    }

    /// What the status recorded of the member with this ID.
    #[must_use]
    pub fn recorded(&self, id: u64) -> Option<&MemberStatus> {
        let id = format!("{id:x}");
        self.status.members.iter().find(|member| member.id == id)
    }

    /// Members that somebody else runs, as the status has them, be they silent now.
    pub fn recorded_others(&self, identity: &Identity) -> impl Iterator<Item = &MemberStatus> {
        let members = self.status.members.iter();
        members.filter(|it| identity.ordinal_of_name(&it.name).is_none())
    }

    /// Whether any of them has a vote. Once none of them answers, those that the `remove-members` annotation names do not
    /// count: without a quorum they can never be removed.
    #[must_use]
    pub fn others_vote(&self, identity: &Identity) -> bool {
        let any_answers = self.others.reports().next().is_some();
        self.recorded_others(identity)
            .any(|it| !it.learner && (any_answers || !self.others.is_dismissed(it)))
    }

    /// Why the member with this ordinal does not answer, in words for people.
    #[must_use]
    pub fn silence(&self, ordinal: u32) -> String {
        let Some(pod) = self.pods.get(&ordinal) else {
            let (mut strangers, suffix) = (self.strangers.iter(), format!("-{ordinal}"));
            let in_the_way = strangers.find(|it| it.kind == "Pod" && it.name.ends_with(&suffix));
            return match in_the_way {
                Some(it) => format!("a pod named {} is there and belongs to {}", it.name, it.owner),
                None => match self.refused_pods.get(&ordinal) {
                    Some(why) => format!("Kubernetes refuses its pod: {why}"),
                    None => "it has no pod".to_owned(),
                },
            };
        };
        if pod.terminating {
            return match &pod.node {
                Some(node) => format!("its pod is being deleted from node {node}"),
                None => "its pod is being deleted".to_owned(),
            };
        }
        if let Some(conflict) = foreign::port_conflict(pod) {
            return conflict;
        }
        if let Some(trouble) = &pod.trouble {
            let words = pod.last_exit.as_ref().filter(|_| !pod.running);
            let words = words.and_then(|exit| LastWords::of(&exit.message));
            return match words {
                Some(words) => format!("{words}: {trouble}"),
                None => trouble.clone(),
            };
        }
        match self.reports.get(&ordinal) {
            Some(Err(why)) => why.clone(),
            Some(Ok(_)) => "its pod answers as another member".to_owned(),
            None => "its pod has no address yet".to_owned(),
        }
    }

    /// The same for one that somebody else runs.
    #[must_use]
    pub fn silence_of_other(&self, member: &Member) -> String {
        let mut answers = member.client_urls.iter().map(|url| (url, self.others.answers.get(url)));
        match answers.next() {
            None => "it tells clients no address".to_owned(),
            Some((url, Some(Err(why)))) => format!("{url}: {why}"),
            Some((url, Some(Ok(_)))) => format!("{url} leads to another member"),
            Some((url, None)) => format!("{url} was not asked yet"),
        }
    }

    /// The leader that the members agree on: the one named in the highest term.
    #[must_use]
    pub fn leader(&self) -> Option<u64> {
        self.all_reports()
            .filter_map(|report| Some((report.term, report.leader?)))
            .max_by_key(|(term, _)| *term)
            .map(|(_, leader)| leader)
    }
}
