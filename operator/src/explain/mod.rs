//! `operator explain`: shows the observed state of one cluster, the operator's next steps, and what it is waiting for.
//!
//! Invariants: [`explain`] uses the controller's own observation and planning code and writes nothing. Anything that
//! could not be observed is reported as unknown.

mod certificates;
mod inspect;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::{
    api::{EtcdClusterStatus, PAUSED_ANNOTATION, Phase, RestorePhase},
    controller::ReconcileFailed,
    etcd::{LOGIN_REQUIRED_MESSAGE, Member, MemberStatusResponse},
    observe::{Membership, Observed},
    plan::{Plan, Precondition, QuorumSafetyChecker, quorum_size},
    resources::stateful_set::POD_TEMPLATE_RENDERER_VERSION,
    validate::{Desired, InvalidSpec},
};

pub use certificates::TlsSummary;
pub use inspect::explain;

#[derive(Debug, thiserror::Error)]
pub enum ExplainFailed {
    #[error(
        "there is no EtcdCluster {name} in namespace {namespace}; use -n to select another \
         namespace"
    )]
    NoSuchCluster { namespace: String, name: String },
    #[error("failed to read {what}")]
    Kubernetes { what: String, source: kube::Error },
    /// The spec is invalid, so the operator does not plan for this cluster.
    #[error("the operator does not reconcile this cluster. Reason: {0}")]
    Invalid(#[from] InvalidSpec),
    /// Observing the cluster failed for another reason.
    #[error(transparent)]
    Look(ReconcileFailed),
    /// Another operator manages the cluster.
    #[error("the operator does not reconcile this cluster. Reason: {0}")]
    OtherOperator(String),
}

/// The observed state of a cluster and the planner's decision for it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// The cluster's `namespace/name`.
    pub cluster: String,
    pub size: u32,
    pub version: String,
    pub phase: String,
    /// etcd's cluster ID, if the membership is known.
    #[serde(rename = "clusterID")]
    pub cluster_id: Option<String>,
    /// Why the membership is unknown, if it is.
    pub membership_unknown: Option<String>,
    /// Each member, or each pod when the membership is unknown.
    pub members: Vec<MemberSummary>,
    /// The voter counts from which the planner decides whether quorum is safe. `None` if the member list is unknown.
    pub gate: Option<QuorumSummary>,
    /// The steps that the operator would take next.
    pub next: Vec<String>,
    pub waiting: Option<WaitReason>,
    /// Name of the planner rule that decided what to do next: either take an action or wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rule: Option<&'static str>,
    /// Caveats about this explanation, such as checks that were skipped.
    pub notes: Vec<String>,
}

/// The observed state of one member, as shown by `operator explain`.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberSummary {
    /// The member's name, which is also its pod's name.
    pub name: String,
    /// The member ID in hexadecimal.
    pub id: Option<String>,
    /// `voter`, `learner`, `unknown`, or `no member` for a pod or PVC that is not in the membership.
    pub role: &'static str,
    /// Summary of the member's status response, or the reason why there is none.
    pub says: String,
    /// Whether the status request failed. `None` unless the member should be serving clients.
    #[serde(skip)]
    pub has_query_failed: Option<bool>,
    /// Whether the member counts as healthy. `None` for non-voters.
    pub healthy: Option<bool>,
    pub pod: String,
    pub volume: String,
    /// The member's server certificate and trusted CAs. `None` without TLS.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<TlsSummary>,
}

/// The voter counts that the planner's safety checks use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct QuorumSummary {
    pub voters: usize,
    pub healthy: usize,
    pub quorum: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WaitReason {
    /// A stable, machine-readable reason.
    pub reason: &'static str,
    pub message: String,
}

impl Explanation {
    #[must_use]
    pub fn from_plan(desired: &Desired, observed: &Observed, plan: &Plan) -> Self {
        let identity = &desired.identity;
        let gate = observed.membership.members().map(|members| {
            let gate = QuorumSafetyChecker::new(observed, members);
            let voters = gate.voter_count();
            QuorumSummary { voters, healthy: gate.healthy_count(), quorum: quorum_size(voters) }
        });
        let (next, waiting) = next_steps_and_wait_reason(desired, observed, plan);
        Self {
            cluster: format!("{}/{}", identity.namespace, identity.name),
            size: desired.size,
            version: desired.version.to_string(),
            phase: observed.status.phase.to_string(),
            cluster_id: match &observed.membership {
                Membership::Known { cluster_id, .. } => Some(format!("{cluster_id:x}")),
                Membership::Unknown { .. } | Membership::NotAsked | Membership::Withheld => None,
            },
            membership_unknown: match &observed.membership {
                Membership::Known { .. } => None,
                Membership::Unknown { why } => Some(why.clone()),
                Membership::Withheld => Some(LOGIN_REQUIRED_MESSAGE.to_owned()),
                Membership::NotAsked => Some("no member is running".to_owned()),
            },
            members: summarize_members(desired, observed),
            gate,
            next,
            waiting,
            rule: plan.rule,
            notes: collect_explanation_notes(desired, observed, plan),
        }
    }
}

fn summarize_members(desired: &Desired, observed: &Observed) -> Vec<MemberSummary> {
    let identity = &desired.identity;
    let mut known: BTreeMap<u32, (u64, bool)> = BTreeMap::new();
    let list = observed.membership.members().unwrap_or_default();
    for member in list {
        if let Some(ordinal) = identity.ordinal_of_member(&member.peer_urls) {
            known.insert(ordinal, (member.id, member.learner));
        }
    }
    let mut ordinals: BTreeSet<u32> = known.keys().copied().collect();
    ordinals.extend(observed.pods.keys().chain(observed.claims.keys()));
    let gate = QuorumSafetyChecker::new(observed, list);
    let external = list.iter().filter(|it| identity.ordinal_of_member(&it.peer_urls).is_none());
    let external =
        external.map(|member| summarize_external_member(desired, observed, &gate, member));
    let managed = ordinals.into_iter().map(|ordinal| {
        let member = known.get(&ordinal).copied();
        MemberSummary {
            name: identity.member_name(ordinal),
            id: member.map(|(id, _)| format!("{id:x}")),
            role: match member {
                Some((_, true)) => "learner",
                Some((_, false)) => "voter",
                None if list.is_empty() => "unknown",
                None => "no member",
            },
            says: describe_member_status(desired, observed, &gate, ordinal),
            has_query_failed: (observed.pods.get(&ordinal))
                .filter(|pod| pod.running && !pod.terminating && pod.not_running_reason.is_none())
                .filter(|pod| {
                    pod.ready || !observed.applied_index_of_starting_members.contains_key(&ordinal)
                })
                .map(|_| observed.reports.get(&ordinal).is_some_and(Result::is_err)),
            healthy: member.filter(|(_, learner)| !learner).map(|(id, _)| gate.is_healthy(id)),
            pod: describe_pod(observed, ordinal),
            volume: describe_pvc(observed, ordinal),
            tls: certificates::member_tls_summary(observed, ordinal),
        }
    });
    managed.chain(external).collect()
}

fn summarize_external_member(
    desired: &Desired,
    observed: &Observed,
    quorum_gate: &QuorumSafetyChecker,
    member: &Member,
) -> MemberSummary {
    MemberSummary {
        name: desired.identity.external_member_name(member.id, &member.name),
        id: Some(format!("{:x}", member.id)),
        role: if member.learner { "learner" } else { "voter" },
        says: match observed.status_response_by_member_id(member.id) {
            Some(report) => describe_status_response(desired, observed, report),
            None => format!("unknown: {}", observed.why_external_member_is_unresponsive(member)),
        },
        has_query_failed: None,
        healthy: (!member.learner).then(|| quorum_gate.is_healthy(member.id)),
        pod: format!(
            "none, because this is an external member at {}",
            member.client_urls.join(", ")
        ),
        volume: "not managed by this operator".to_owned(),
        tls: None,
    }
}

fn describe_member_status(
    desired: &Desired,
    observed: &Observed,
    gate: &QuorumSafetyChecker,
    ordinal: u32,
) -> String {
    let pod = observed.pods.get(&ordinal);
    match observed.reports.get(&ordinal) {
        None => "not queried, because the member's pod has no IP address".to_owned(),
        // In these two cases, the connection error would suggest a problem on the user's machine.
        Some(Err(_)) if pod.is_some_and(|it| !it.running) => "etcd is not running".to_owned(),
        Some(Err(_))
            if observed.applied_index_of_starting_members.contains_key(&ordinal)
                && pod.is_some_and(|it| !it.ready) =>
        {
            "etcd is running, but does not serve clients without quorum".to_owned()
        }
        Some(Err(why)) => format!("unknown: {why}"),
        Some(Ok(report)) => {
            let says = describe_status_response(desired, observed, report);
            match gate.unhealthy_voters().any(|id| id == report.member_id) {
                true => format!("{says}; {}", observed.responding_voter_problem(report, pod)),
                false => says,
            }
        }
    }
}

fn member_name_or_id(desired: &Desired, observed: &Observed, id: u64) -> String {
    let mut reports = observed.reports.iter();
    let pod = reports.find(|(_, it)| it.as_ref().is_ok_and(|it| it.member_id == id));
    let name = pod.map(|(ordinal, _)| desired.identity.member_name(*ordinal));
    let recorded = || Some(observed.member_status_by_id(id)?.name.clone());
    name.or_else(recorded).unwrap_or_else(|| format!("{id:x}"))
}

fn describe_status_response(
    desired: &Desired,
    observed: &Observed,
    report: &MemberStatusResponse,
) -> String {
    let leader = match report.leader {
        Some(id) if id == report.member_id => "leads".to_owned(),
        Some(id) => format!("follows {}", member_name_or_id(desired, observed, id)),
        None => "sees no leader".to_owned(),
    };
    let mut says = format!(
        "{leader}, Raft term {}, applied {} of {} log entries, etcd {}",
        report.term, report.applied_index, report.raft_index, report.version
    );
    for error in &report.errors {
        says = format!("{says}, {error}");
    }
    says
}

fn describe_pod(observed: &Observed, ordinal: u32) -> String {
    let Some(pod) = observed.pods.get(&ordinal) else {
        let is_seeding = observed.seeds.contains_key(&ordinal);
        return if is_seeding { "a temporary pod that initializes the volume" } else { "none" }
            .to_owned();
    };
    let state = match (pod.terminating, pod.running, &pod.not_running_reason) {
        (true, ..) => "being deleted".to_owned(),
        (_, _, Some(trouble)) => trouble.clone(),
        (_, true, None) => "running".to_owned(),
        (_, false, None) => "starting".to_owned(),
    };
    let address = pod.ip.as_deref().unwrap_or("no address");
    format!("{state} ({address})")
}

fn describe_pvc(observed: &Observed, ordinal: u32) -> String {
    match observed.claims.get(&ordinal) {
        None => "none".to_owned(),
        Some(claim) if claim.terminating => "being deleted".to_owned(),
        Some(claim) => format!("PVC with UID {}", claim.uid),
    }
}

fn next_steps_and_wait_reason(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> (Vec<String>, Option<WaitReason>) {
    let next = next_steps(desired, observed, plan);
    // The controller does not plan for a new cluster until its certificates exist.
    let is_new = observed.status.cluster_id.is_none() && !desired.deleting;
    if is_new && is_tls_enabled_without_certificates(desired) && !next.is_empty() {
        let message = "the cluster cannot be created until it has certificates".to_owned();
        return (Vec::new(), Some(WaitReason { reason: "CertificateAwaited", message }));
    }
    let waiting = match &plan.waiting {
        Some(it) => Some(WaitReason { reason: it.reason(), message: it.to_string() }),
        None if plan.on_hold.is_some() => {
            Some(WaitReason { reason: "Paused", message: "the cluster is paused".to_owned() })
        }
        None => None,
    };
    (next, waiting)
}

fn is_tls_enabled_without_certificates(desired: &Desired) -> bool {
    desired.tls.is_some() && desired.accepted.is_none()
}

fn next_steps(desired: &Desired, observed: &Observed, plan: &Plan) -> Vec<String> {
    let mut next: Vec<String> = plan.tasks.iter().map(ToString::to_string).collect();
    next.extend(plan.seeding.as_ref().map(|it| it.describe(&desired.identity)));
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
            let pods = if replicas == 1 { "pod" } else { "pods" };
            next.push(format!("scale StatefulSet {name} from {from} to {replicas} {pods}"));
        }
    }
    next.extend(plan.action.as_ref().map(|it| it.describe(&desired.identity)));
    next
}

fn collect_explanation_notes(desired: &Desired, observed: &Observed, plan: &Plan) -> Vec<String> {
    let mut notes = Vec::from_iter(observed.status.describe_missing_shard().map(str::to_owned));
    let is_any_ready = observed.pods.values().any(|pod| pod.ready);
    if is_any_ready && !observed.reports.is_empty() && observed.reports.values().all(Result::is_err)
    {
        notes.push(format!(
            "no member could be reached from here. Pod IPs are usually unreachable from outside \
             Kubernetes, so the members may still be healthy. Run this in the operator's pod \
             instead: `kubectl -n etcd-operator-system exec deploy/etcd-operator -- /operator \
             explain {} -n {}`",
            desired.identity.name, desired.identity.namespace
        ));
        notes.extend(describe_last_written_status(&observed.status));
    }
    notes.extend(describe_recorded_state(desired, observed));
    notes.extend(describe_skipped_checks(desired, observed).map(str::to_owned));
    if desired.paused {
        let describe = |next| format!(". Without the pause, the operator would {next}");
        let next = plan.on_hold.as_ref().map(|it| it.describe(&desired.identity));
        let next = next.map(describe).unwrap_or_default();
        notes.push(format!(
            "the cluster is paused: the operator changes no members until you remove the \
             annotation {PAUSED_ANNOTATION}{next}"
        ));
    }
    let preconditions = plan.action.iter().flat_map(|action| action.preconditions(observed));
    let checks: Vec<String> = preconditions.map(|it| describe_precondition(desired, &it)).collect();
    if let Some(action) = plan.action.as_ref().filter(|_| !checks.is_empty()) {
        let step = action.describe(&desired.identity);
        notes.push(format!(
            "the next step is to {step}. The operator will first confirm the following (not \
             checked by this command): {}",
            checks.join("; ")
        ));
    }
    notes
}

/// Returns notes on what the status records and the members do not show.
fn describe_recorded_state(desired: &Desired, observed: &Observed) -> Vec<String> {
    let (status, mut notes) = (&observed.status, Vec::new());
    let has_quorum = observed.membership.is_quorum_confirmed();
    let restore = status.restore.as_ref().map(|it| it.phase);
    if status.phase == Phase::Creating
        && matches!(restore, Some(RestorePhase::Restoring | RestorePhase::Completed))
    {
        notes.push(RESTORE_NOTE.to_owned());
    } else if has_quorum
        && desired.size > 0
        && status.ready_replicas == 0
        && status.outage().is_some()
    {
        notes.push(BLOCKED_OPERATOR_NOTE.to_owned());
    }
    let pods = observed.pods.keys().map(|it| desired.identity.member_name(*it));
    let is_in_outage = !has_quorum && !status.members.is_empty();
    notes
        .extend(pods.filter(|it| is_in_outage && observed.voter_status(it).is_none()).map(|pod| {
        format!(
            "{pod} was not a voter when quorum was lost. The operator had begun to add or replace \
             a member"
        )
    }));
    if !status.kept_volumes.is_empty() {
        notes.push(format!(
            "the operator retained the PersistentVolumes {}. Once you have checked your data, \
             delete them by setting their persistentVolumeReclaimPolicy to Delete",
            status.kept_volumes.join(", ")
        ));
    }
    notes
}

const RESTORE_NOTE: &str = "the cluster is being restored from a backup. Until all members are \
    back, the phase is Creating and unhealthy members are normal";
const BLOCKED_OPERATOR_NOTE: &str = "this command reaches the members, but the operator last \
    reported none as healthy. If that persists, check that the operator is running, and that no \
    NetworkPolicy, firewall or service mesh keeps it from the pods";

/// Like `Display`, but uses member names instead of ordinals.
fn describe_precondition(desired: &Desired, precondition: &Precondition) -> String {
    let name = |ordinal: &u32| desired.identity.member_name(*ordinal);
    match precondition {
        Precondition::KeepsVolume(it) => {
            format!("the PVC with {}'s data is not being deleted", name(it))
        }
        Precondition::LacksClaim(it) => {
            format!("{} has not gained a usable PVC in the meantime", name(it))
        }
        other => other.to_string(),
    }
}

/// Returns notes on the checks that `operator explain` skips. The running operator's next step may depend on them.
fn describe_skipped_checks(
    desired: &Desired,
    observed: &Observed,
) -> impl Iterator<Item = &'static str> {
    let is_outdated = observed.pods.values().any(|pod| {
        pod.rendering < POD_TEMPLATE_RENDERER_VERSION
            && pod.template.as_ref() != Some(&desired.template_hash)
    });
    let is_one_corrupt = observed.all_reports().any(MemberStatusResponse::has_any_corrupt_alarm);
    let notes = [
        (
            is_one_corrupt,
            "etcd has raised a CORRUPT alarm: the members' data differs. This command does not \
             identify the corrupt member, because every member would have to hash all its keys",
        ),
        (
            is_outdated,
            "an operator upgrade changed the pod template, so the members need a restart. The \
             operator restarts only a few clusters at a time, so this cluster may have to wait \
             for its turn",
        ),
        (
            is_tls_enabled_without_certificates(desired),
            "the spec enables TLS, but this command found no certificates for the cluster yet. If \
             that persists, see the EtcdCluster's status conditions for the cause",
        ),
    ];
    notes.into_iter().filter_map(|(applies, note)| applies.then_some(note))
}

/// Formats the status that the operator last wrote, for use when no member is reachable.
fn describe_last_written_status(status: &EtcdClusterStatus) -> Vec<String> {
    let mut notes = vec![format!(
        "last status written by the operator: phase {}, {} healthy {}",
        status.phase,
        status.ready_replicas,
        if status.ready_replicas == 1 { "voter" } else { "voters" }
    )];
    notes.extend(status.conditions.iter().map(|it| {
        format!(
            "last recorded condition: {}={} since {} ({}): {}",
            it.type_, it.status, it.last_transition_time.0, it.reason, it.message
        )
    }));
    notes
}
