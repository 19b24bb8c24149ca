//! `operator explain`: what the planner sees of one cluster, what it would do next, and why not more.
//!
//! Owns: the words for it; see [`explain`] for the look.
//! Always holds: it is the controller's own observing and planning; nothing is written. What could
//! not be seen is called unknown.

mod certificates;
mod look;
mod text;

use std::{collections::BTreeMap, fmt::Debug};

use serde::Serialize;

use crate::{
    api::{EtcdClusterStatus, PAUSED},
    controller::ReconcileFailed,
    etcd::{Member, MemberReport, WANTS_LOGIN},
    observe::{Membership, Observed},
    plan::{Gate, Plan, quorum},
    resources::stateful_set::RENDERING,
    validate::{Desired, Invalid},
};

pub use certificates::TlsSeen;
pub use look::explain;

/// Why nothing can be explained.
#[derive(Debug, thiserror::Error)]
pub enum ExplainFailed {
    /// There is none.
    #[error("there is no EtcdCluster {name} in namespace {namespace}; -n names another one")]
    NoSuchCluster {
        /// Where it was looked for.
        namespace: String,
        /// What was looked for.
        name: String,
    },
    /// Kubernetes did not answer.
    #[error("failed to read {what}")]
    Kubernetes {
        /// What was to be read.
        what: String,
        /// Why it was not.
        source: kube::Error,
    },
    /// The planner never sees this cluster.
    #[error("the operator leaves the cluster alone: {0}")]
    Invalid(#[from] Invalid),
    /// Something else was not told.
    #[error(transparent)]
    Look(ReconcileFailed),
    /// Another operator looks after it.
    #[error("the operator leaves the cluster alone: {0}")]
    OtherOperator(String),
}

/// What the planner sees and decides.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// `namespace/name`.
    pub cluster: String,
    /// Members that the user wants.
    pub size: u32,
    /// The version that the user wants.
    pub version: String,
    /// The phase in the status.
    pub phase: String,
    /// etcd's cluster ID, from the linearizable read that told the membership.
    #[serde(rename = "clusterID")]
    pub cluster_id: Option<String>,
    /// Why the membership is unknown, if it is.
    pub membership_unknown: Option<String>,
    /// Each member, or each pod when the membership is unknown.
    pub members: Vec<MemberSeen>,
    /// The arithmetic that every step is held against; None while the membership is unknown.
    pub gate: Option<GateSeen>,
    /// What the operator would write or do now.
    pub next: Vec<String>,
    /// Why it does not do more.
    pub waiting: Option<Reason>,
    /// Name of the planner's rule that acts, or else of the one that waits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<&'static str>,
    /// What the reader should know of this look.
    pub notes: Vec<String>,
}

/// One member.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSeen {
    /// Its name, which is that of its pod.
    pub name: String,
    /// Its ID in hexadecimal.
    pub id: Option<String>,
    /// voter, learner or unknown.
    pub role: &'static str,
    /// In the words of the member, or why there are none.
    pub says: String,
    /// Whether it counts as healthy; unknown for those that are not voters.
    pub healthy: Option<bool>,
    /// Its pod.
    pub pod: String,
    /// Its volume claim.
    pub volume: String,
    /// The certificate that it shows to clients, and whom it trusts; None without TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsSeen>,
}

/// The gate's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GateSeen {
    /// Members with a vote.
    pub voters: usize,
    /// Those seen healthy.
    pub healthy: usize,
    /// Those needed.
    pub quorum: usize,
}

/// A reason with its words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Reason {
    /// A stable word.
    pub reason: &'static str,
    /// For people.
    pub message: String,
}

impl Explanation {
    /// Puts a look and its plan into words.
    #[must_use]
    pub fn of(desired: &Desired, observed: &Observed, plan: &Plan) -> Self {
        let identity = &desired.identity;
        let gate = observed.membership.members().map(|members| {
            let gate = Gate::new(observed, members);
            GateSeen {
                voters: gate.voters(),
                healthy: gate.healthy(),
                quorum: quorum(gate.voters()),
            }
        });
        Self {
            cluster: format!("{}/{}", identity.namespace, identity.name),
            size: desired.size,
            version: desired.version.to_string(),
            phase: format!("{:?}", observed.status.phase),
            cluster_id: match &observed.membership {
                Membership::Known { cluster_id, .. } => Some(format!("{cluster_id:x}")),
                Membership::Unknown { .. } | Membership::NotAsked | Membership::Withheld => None,
            },
            membership_unknown: match &observed.membership {
                Membership::Known { .. } => None,
                Membership::Unknown { why } => Some(why.clone()),
                Membership::Withheld => Some(WANTS_LOGIN.to_owned()),
                Membership::NotAsked => Some("no member runs".to_owned()),
            },
            members: members(desired, observed),
            gate,
            next: next(desired, observed, plan),
            waiting: plan
                .waiting
                .as_ref()
                .map(|waiting| Reason { reason: waiting.reason(), message: waiting.to_string() }),
            rule: plan.rule,
            notes: notes(desired, observed, plan),
        }
    }
}

/// Everybody who is a member, has a pod, or left a volume.
fn members(desired: &Desired, observed: &Observed) -> Vec<MemberSeen> {
    let identity = &desired.identity;
    let mut known: BTreeMap<u32, (u64, bool)> = BTreeMap::new();
    let list = observed.membership.members().unwrap_or_default();
    for member in list {
        if let Some(ordinal) = identity.ordinal_of_member(&member.peer_urls) {
            known.insert(ordinal, (member.id, member.learner));
        }
    }
    let mut ordinals: Vec<u32> = known.keys().copied().collect();
    ordinals.extend(observed.pods.keys().chain(observed.claims.keys()));
    ordinals.sort_unstable();
    ordinals.dedup();
    let gate = Gate::new(observed, list);
    let others = list.iter().filter(|it| identity.ordinal_of_member(&it.peer_urls).is_none());
    let others = others.map(|member| of_others(desired, observed, &gate, member));
    ordinals
        .into_iter()
        .map(|ordinal| {
            let member = known.get(&ordinal).copied();
            MemberSeen {
                name: identity.member(ordinal),
                id: member.map(|(id, _)| format!("{id:x}")),
                role: match member {
                    Some((_, true)) => "learner",
                    Some((_, false)) => "voter",
                    None if list.is_empty() => "unknown",
                    None => "no member",
                },
                says: says(observed, ordinal),
                healthy: member.filter(|(_, learner)| !learner).map(|(id, _)| gate.is_healthy(id)),
                pod: pod(observed, ordinal),
                volume: volume(observed, ordinal),
                tls: certificates::of_member(observed, ordinal),
            }
        })
        .chain(others)
        .collect()
}

/// A member that somebody else runs.
fn of_others(desired: &Desired, observed: &Observed, gate: &Gate, member: &Member) -> MemberSeen {
    MemberSeen {
        name: desired.identity.name_of_other(member.id, &member.name),
        id: Some(format!("{:x}", member.id)),
        role: if member.learner { "learner" } else { "voter" },
        says: match observed.report_of(member.id) {
            Some(report) => in_words(report),
            None => format!("unknown: {}", observed.silence_of_other(member)),
        },
        healthy: (!member.learner).then(|| gate.is_healthy(member.id)),
        pod: format!("somebody else runs it ({})", member.client_urls.join(", ")),
        volume: "not ours".to_owned(),
        tls: None,
    }
}

fn says(observed: &Observed, ordinal: u32) -> String {
    match observed.reports.get(&ordinal) {
        None => "not asked: its pod has no address".to_owned(),
        Some(Err(why)) => format!("unknown: {why}"),
        Some(Ok(report)) => in_words(report),
    }
}

fn in_words(report: &MemberReport) -> String {
    let leader = match report.leader {
        Some(id) if id == report.member_id => "leads".to_owned(),
        Some(id) => format!("follows {id:x}"),
        None => "sees no leader".to_owned(),
    };
    let mut says = format!(
        "{leader}, term {}, applied {} of {}, etcd {}",
        report.term, report.applied_index, report.raft_index, report.version
    );
    for error in &report.errors {
        says = format!("{says}, {error}");
    }
    says
}

fn pod(observed: &Observed, ordinal: u32) -> String {
    let Some(pod) = observed.pods.get(&ordinal) else {
        let is_seeding = observed.seeds.contains_key(&ordinal);
        return if is_seeding { "a seed pod" } else { "none" }.to_owned();
    };
    let state = match (pod.terminating, pod.running, &pod.trouble) {
        (true, ..) => "being deleted".to_owned(),
        (_, _, Some(trouble)) => trouble.clone(),
        (_, true, None) => "runs".to_owned(),
        (_, false, None) => "starts".to_owned(),
    };
    let address = pod.ip.as_deref().unwrap_or("no address");
    format!("{state} ({address})")
}

fn volume(observed: &Observed, ordinal: u32) -> String {
    match observed.claims.get(&ordinal) {
        None => "none".to_owned(),
        Some(claim) if claim.terminating => "being deleted".to_owned(),
        Some(claim) => format!("claim {}", claim.uid),
    }
}

fn next(desired: &Desired, observed: &Observed, plan: &Plan) -> Vec<String> {
    let mut next: Vec<String> = plan.tasks.iter().map(ToString::to_string).collect();
    next.extend(plan.seeding.as_ref().map(ToString::to_string));
    if let Some(files) = &plan.config
        && observed.config.as_ref() != Some(files)
    {
        let names: Vec<&str> = files.keys().map(String::as_str).collect();
        next.push(format!("write the configuration files {}", names.join(", ")));
    }
    if let Some(replicas) = plan.replicas {
        let live = observed.stateful_set.as_ref().map(|set| set.replicas);
        if live != Some(replicas) {
            let from = live.map_or("none".to_owned(), |live| live.to_string());
            let name = &desired.identity.name;
            next.push(format!("set StatefulSet {name} from {from} to {replicas} pods"));
        }
    }
    next.extend(plan.action.as_ref().map(ToString::to_string));
    next
}

fn notes(desired: &Desired, observed: &Observed, plan: &Plan) -> Vec<String> {
    let mut notes = Vec::new();
    let asked = !observed.reports.is_empty();
    if asked && observed.reports.values().all(Result::is_err) {
        notes.push(format!(
            "no member could be reached from here. Where pods' addresses cannot be reached, as from \
             outside most clusters, this says nothing about the members: run it in the operator's \
             own pod, `kubectl -n etcd-operator-system exec deploy/etcd-operator -- /operator explain \
             {} -n {}`",
            desired.identity.name, desired.identity.namespace
        ));
        notes.extend(last_reported(&observed.status));
    }
    notes.extend(unasked(desired, observed).map(str::to_owned));
    if desired.paused {
        let next = plan.on_hold.as_ref().map(|next| format!("; it would {next}"));
        let next = next.unwrap_or_default();
        notes.push(format!(
            "the annotation {PAUSED} has the operator leave the members as they are{next}"
        ));
    }
    let questions = plan.action.iter().flat_map(|action| action.asked_before(observed));
    let asked: Vec<String> = questions.map(|it| it.to_string()).collect();
    if !asked.is_empty() {
        notes.push(format!(
            "right before that, the operator makes sure of this, which was not asked: {}",
            asked.join(", ")
        ));
    }
    notes
}

/// What only the operator itself knows, where that may change its next step.
fn unasked(desired: &Desired, observed: &Observed) -> impl Iterator<Item = &'static str> {
    let mut pods = observed.pods.values();
    let is_outdated = pods.any(|pod| pod.rendering < RENDERING);
    let lacks_certificates = desired.tls.is_some() && desired.accepted.is_none();
    let is_one_corrupt = observed.all_reports().any(MemberReport::has_corrupt_alarm_of_unknown);
    let notes = [
        (
            is_one_corrupt,
            "one member's data differs from the others': whose was not asked, since each would read all its keys for it",
        ),
        (
            is_outdated,
            "this release of the operator makes pods in another way, and restarts members of a few clusters at a \
             time: whose turn it is was not asked",
        ),
        (
            lacks_certificates,
            "the cluster has no certificates yet: the operator makes them first, or has them signed, and waits for that",
        ),
    ];
    notes.into_iter().filter_map(|(holds, note)| holds.then_some(note))
}

/// What the controller saw, for one who sees nothing.
fn last_reported(status: &EtcdClusterStatus) -> Vec<String> {
    let mut told = vec![format!(
        "the operator's last word: {:?}, {} healthy voters of {} members",
        status.phase, status.ready_replicas, status.replicas
    )];
    let conditions = status.conditions.iter();
    told.extend(conditions.map(|it| {
        format!(
            "{}={} since {}, {}: {}",
            it.type_, it.status, it.last_transition_time.0, it.reason, it.message
        )
    }));
    told
}
