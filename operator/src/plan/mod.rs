//! What to do next, and why not more.
//!
//! Owns: the order of work. A plan has the declared state of Kubernetes objects, at most one
//! action, what else is to be done beside it, and, when it waits, the reason as data.
//! Always holds: `plan` is a synchronous function of its arguments. Voters change one at a time;
//! pods follow the membership, never the other way round; what is unknown is left alone.
//! Deliberately does not know: how anything is read or written.

mod action;
mod approval;
pub mod audit;
mod backups;
mod blocking_pod;
mod bootstrap;
mod cluster;
mod crash_backoff;
mod damage;
mod database_format;
mod distrust;
mod downgrade;
pub(crate) mod effective;
mod evacuate;
mod fence;
mod follow;
mod gate;
mod grow;
mod in_place;
mod isolated_member;
mod join;
mod loss;
mod lost_restore;
mod maintenance;
mod moves;
mod names;
mod others;
mod peers;
mod pending_approvals;
mod question;
mod recover;
mod recovery_advice;
mod replace;
mod restore;
pub(crate) mod restore_request;
mod rollout;
mod rules;
mod seed;
mod shrink;
mod space;
mod startup_deadlock;
mod take_back;
mod take_over;
mod task;
mod volumes;
mod waiting;

use std::collections::BTreeMap;

use jiff::Timestamp;

pub use crate::{quorum::quorum, resources::seed_pod::InitialCluster};
pub use action::{Action, Removal, Restart};
pub(crate) use approval::{is_late, last_index};
pub use damage::Damage;
pub(crate) use downgrade::is_prepared;
pub(crate) use evacuate::{going, going_reason};
pub use gate::{Gate, Refusal};
pub(crate) use grow::LEARNER_DEADLINE;
pub(crate) use in_place::{asked_before_restore, successor};
pub use loss::{Loss, Survivor};
pub(crate) use maintenance::is_closed;
pub use pending_approvals::Approval;
pub(crate) use pending_approvals::pending_approvals;
pub use question::Question;

pub use restore::Restoring;
pub(crate) use rollout::is_made_by_newer;
pub use rules::rule_names;
pub use seed::{SeedDeletion, Seeding};
pub(crate) use take_back::is_reverting;
pub use task::{BackupReason, Task};
pub(crate) use volumes::{are_growing, largest_volume};
pub use waiting::Waiting;

use cluster::Cluster;
use rules::Step;

use crate::{
    etcd::{Member, MemberReport, WANTS_LOGIN},
    observe::{Membership, Observed},
    resources::member_config,
    validate::Desired,
};

/// What to do next.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The members' configuration files as they should be; None leaves them as they are.
    pub config: Option<BTreeMap<String, String>>,
    /// Pods that the StatefulSet should have; None leaves it as it is, or absent.
    pub replicas: Option<u32>,
    /// Voters that the disruption budget protects.
    pub protected_voters: u32,
    /// The one change to make, if any.
    pub action: Option<Action>,
    /// Whether pods are still made as before.
    pub keeps_template: bool,
    /// The one that would be made if the cluster were not paused.
    pub on_hold: Option<Action>,
    /// What is to be done for the backup that the cluster begins with.
    pub restoring: Option<Restoring>,
    /// The next step in the bootstrap of an empty cluster.
    pub seeding: Option<Seeding>,
    /// Why the last attempt to restore has failed.
    pub restore_failure: Option<String>,
    /// The annotations that the advice in `waiting` asks the user to set.
    pub approvals: Vec<Approval>,
    /// What else is to be done, in this order, whatever becomes of the rest.
    pub tasks: Vec<Task>,
    /// What stands in the way of more.
    pub waiting: Option<Waiting>,
    /// Name of the rule that acts, or else of the one that waits.
    pub rule: Option<&'static str>,
}

/// Decides what to do next.
#[must_use]
pub fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    if desired.deleting {
        return Plan::default();
    }
    if observed.restore.is_some() && restore_request::rejection(desired, observed, now).is_some() {
        return plan(desired, &Observed { restore: None, ..observed.clone() }, now);
    }
    let mut plan = for_members(desired, observed, now);
    if !bootstrap::needs_seeds(&plan, observed) {
        plan.seeding = seed::clean_up(observed);
    }
    let mut tasks = backups::tasks(desired, observed, &plan, now);
    let refresh = bootstrap::refresh_first_file(desired, observed, now);
    tasks.extend(refresh.or_else(|| recover::refresh_forced_file(desired, observed)));
    let keeps_template = effective::keeps_template(desired, observed, now);
    let mut plan = Plan { tasks, keeps_template, ..plan };
    if let (true, Some(live)) = (keeps_template, &observed.config) {
        // A pod that is made as before reads what it could read before.
        plan.config = plan.config.map(|files| member_config::with_live_settings(files, live));
    }
    if desired.paused { on_hold(plan) } else { plan }
}

/// What is told of a paused cluster, and done beside its members.
fn on_hold(plan: Plan) -> Plan {
    Plan {
        tasks: plan.tasks.into_iter().filter(|task| !task.is_for_members()).collect(),
        on_hold: plan.action,
        waiting: plan.waiting,
        approvals: plan.approvals,
        restore_failure: plan.restore_failure,
        rule: plan.rule,
        ..Plan::default()
    }
}

fn for_members(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    if let Some(stranger) = observed.strangers.first()
        && !bootstrap::happened(observed)
    {
        return Plan::wait(Waiting::NotOurs(stranger.clone())).by(rules::SPARE_OTHERS);
    }
    if observed.stateful_set.as_ref().is_some_and(|set| !set.owned) {
        return Plan::wait(Waiting::Leftovers {
            member: desired.identity.name.clone(),
            what: "StatefulSet",
        })
        .by(rules::SPARE_OTHERS);
    }
    let mut plan = match in_place::plan(desired, observed, now) {
        Some(plan) => looked_after(plan, desired, observed, now).by(rules::RESTORE_IN_PLACE),
        None => match evacuate::before_the_stop(desired, observed) {
            Some(first) => by_membership(&first, observed, now),
            None => as_it_is(desired, observed, now),
        },
    };
    if plan.waiting.as_ref().is_some_and(Waiting::is_for_a_pod) {
        plan.waiting = refused_pod(desired, observed).or(plan.waiting);
    }
    plan
}

/// While members make room for a backup, and the first one starts with it, an edit of the spec may be the cure.
fn looked_after(plan: Plan, desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let is_idle = plan.action.is_none() && plan.restoring.is_none();
    if !is_idle || observed.membership.members().is_some() {
        return plan;
    }
    plan.with(rules::cure(desired, observed, now))
}

/// The cluster goes on. Whoever wants a backup in its place is told before all else why not yet.
fn as_it_is(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let plan = by_membership(desired, observed, now);
    match in_place::pending(desired, observed) {
        Some(waiting) => Plan { waiting: Some(waiting), ..plan }.by(rules::RESTORE_IN_PLACE),
        None => plan,
    }
}

fn by_membership(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    match &observed.membership {
        Membership::Known { cluster_id, members } => {
            known(desired, observed, now, *cluster_id, members)
        }
        Membership::Unknown { why } => without_majority(desired, observed, now, why),
        Membership::Withheld if desired.size > 0 => withheld(desired, observed, now),
        Membership::Withheld => without_majority(desired, observed, now, WANTS_LOGIN),
        Membership::NotAsked => without_majority(desired, observed, now, "no member runs"),
    }
}

/// The cluster serves, and whoever has no login can change nothing in it. Kubernetes' side of it is looked after.
fn withheld(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    Plan::wait(Waiting::LoginRequired).with(rules::cure(desired, observed, now))
}

/// Nobody answers for a majority: what may be the cure and harms nobody is done.
fn without_majority(desired: &Desired, observed: &Observed, now: Timestamp, why: &str) -> Plan {
    let mut plan = unknown(desired, observed, now, why);
    let begun = plan.action.take();
    let ordinal = begun.as_ref().and_then(Action::ordinal);
    let spared = begun.map(|action| evacuate::spare(desired, observed, action));
    if let Some(ordinal) = ordinal.filter(|_| matches!(spared, Some(Err(_))))
        && let Some(Waiting::Recovering { trouble, .. }) = &mut plan.waiting
    {
        let advice = recovery_advice::for_doomed(desired, observed, ordinal, now);
        (*trouble, plan.approvals) = (Some(advice.message), advice.approvals);
    }
    match spared {
        Some(Ok(action)) => Plan { action: Some(action), ..plan },
        _ => plan.with(rules::cure(desired, observed, now)),
    }
}

/// Nobody answers for a majority: nothing is changed that could make it worse.
fn unknown(desired: &Desired, observed: &Observed, now: Timestamp, why: &str) -> Plan {
    let happened = bootstrap::happened(observed);
    if desired.size > 0 && happened {
        let plan = recover::plan(desired, observed, now, why);
        return bootstrap::first_start(plan, desired, observed).by(rules::RECOVER);
    }
    if desired.size > 0
        && let Some(plan) = take_over::plan(desired, observed)
    {
        return plan.by(rules::BEGIN);
    }
    if desired.size > 0
        && let Some(plan) = join::plan(desired, observed)
    {
        return plan.by(rules::BEGIN);
    }
    if desired.size > 0 && (observed.restore.is_some() || bootstrap::restored(observed).is_some()) {
        return restore::plan(desired, observed, now).by(rules::BEGIN);
    }
    if desired.size > 0 || (!happened && observed.stateful_set.is_none()) {
        return bootstrap::plan(desired, observed, now).by(rules::BEGIN);
    }
    let files = observed.config.as_ref().map_or(0, BTreeMap::len);
    let live = observed.stateful_set.as_ref().map_or(0, |set| set.replicas);
    if live > 0 && observed.others_vote(&desired.identity) {
        // Those here leave one by one, once a majority answers; who is stopped at once costs the others theirs.
        let (trouble, why) = (first_trouble(desired, observed), why.to_owned());
        return Plan {
            protected_voters: u32::try_from(files).unwrap_or(u32::MAX),
            ..Plan::wait(Waiting::MembershipUnknown { why, trouble, advice: None })
        };
    }
    Plan {
        replicas: Some(0),
        protected_voters: u32::try_from(files).unwrap_or(u32::MAX),
        waiting: (live > 0 || !observed.pods.is_empty()).then_some(Waiting::Stopping),
        ..Plan::default()
    }
}

fn known(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
    cluster_id: u64,
    members: &[Member],
) -> Plan {
    let expected = observed.status.cluster_id.as_deref();
    let found = format!("{cluster_id:x}");
    if let Some(expected) = expected.filter(|expected| *expected != found) {
        return Plan::wait(Waiting::OtherCluster { expected: expected.to_owned(), found });
    }
    if others::have_begun_anew(observed, members) {
        let why = "those who were there before know nothing of the members here, and have less data: they have begun anew, maybe without their volumes; stop them, or lead clients here";
        let (trouble, advice) = (None, None);
        return Plan::wait(Waiting::MembershipUnknown { why: why.to_owned(), trouble, advice });
    }
    let Some(cluster) = Cluster::of(desired, observed, members) else {
        return moved_member(desired, observed, members);
    };
    if let Some(waiting) = recover::uncounted(&cluster) {
        return Plan::wait(waiting);
    }
    let files = || {
        let (ids, started) = (cluster.ids(), cluster.started());
        let files = member_config::files_beside(desired, &ids, &started, &cluster.others);
        fence::stopped(&cluster, files)
    };
    // Where there are others, members leave, and the cluster goes on.
    if desired.size == 0 && cluster.others.is_empty() {
        return Plan {
            config: Some(files()),
            replicas: Some(0),
            protected_voters: cluster.voter_count(),
            waiting: Some(Waiting::Stopping),
            ..Plan::default()
        };
    }
    let mut plan = Plan {
        config: Some(files()),
        replicas: Some(cluster.pods()),
        protected_voters: match observed.status.guest && others::go_on_alone(&cluster) {
            // Nobody depends on a guest.
            true => 1,
            false => cluster.voter_count().max(desired.size),
        },
        ..Plan::default()
    };
    let (step, rule) = rules::next_step(&cluster, now);
    plan.rule = rule;
    match step {
        Step::Act(action) => return Plan { action: Some(action), ..plan },
        Step::Wait(waiting) => {
            plan.approvals.extend(others::offered_removal(&cluster, &waiting));
            plan.waiting = Some(waiting);
        }
        Step::Settled => {}
    }
    plan.waiting = evacuate::irreparable(desired, observed).or(plan.waiting);
    plan.with(rules::grow_volumes(desired, observed))
}

/// Somebody has given a member another address, or two have one. The membership is left alone, but what the members have
/// keeps being looked after.
fn moved_member(desired: &Desired, observed: &Observed, members: &[Member]) -> Plan {
    let pod_of = |id| {
        let runs =
            |answer: &Result<MemberReport, _>| answer.as_ref().is_ok_and(|it| it.member_id == id);
        let found = observed.reports.iter().find(|(_, answer)| runs(answer));
        found.map(|(ordinal, _)| *ordinal)
    };
    let ours = members.iter().filter_map(|member| {
        let by_address = desired.identity.ordinal_of_member(&member.peer_urls);
        by_address.or_else(|| pod_of(member.id))
    });
    let live = observed.stateful_set.as_ref().map_or(0, |set| set.replicas);
    let pods = ours.max().map_or(0, |highest| highest + 1).max(live);
    Plan {
        replicas: (desired.size > 0).then_some(pods),
        protected_voters: u32::try_from(members.len()).unwrap_or(u32::MAX),
        waiting: Some(Waiting::ForeignMember { peer_urls: foreign_urls(desired, members) }),
        ..Plan::default()
    }
}

fn foreign_urls(desired: &Desired, members: &[Member]) -> Vec<String> {
    members
        .iter()
        .filter(|member| {
            let ordinal = desired.identity.ordinal_of_member(&member.peer_urls);
            ordinal.is_none()
        })
        .flat_map(|member| member.peer_urls.clone())
        .collect()
}

fn first_trouble(desired: &Desired, observed: &Observed) -> Option<String> {
    observed.pods.iter().find_map(|(ordinal, pod)| {
        pod.trouble.as_ref()?;
        let (member, why) = (desired.identity.member(*ordinal), observed.silence(*ordinal));
        Some(format!("{member}: {why}"))
    })
}

/// What only waits for a pod waits for the user when Kubernetes refuses to make it.
fn refused_pod(desired: &Desired, observed: &Observed) -> Option<Waiting> {
    let (ordinal, why) = observed.refused_pods.first_key_value()?;
    Some(Waiting::KubernetesRefuses {
        what: format!("create Pod {}", desired.identity.member(*ordinal)),
        why: why.clone(),
    })
}

impl Plan {
    fn wait(waiting: Waiting) -> Self {
        Self { waiting: Some(waiting), ..Self::default() }
    }

    /// The same with the name of the rule that it follows, unless one for a part of it has acted.
    fn by(self, rule: &'static str) -> Self {
        Self { rule: self.rule.or(Some(rule)), ..self }
    }

    /// The same with the action of a rule, if one has something to do.
    fn with(self, decided: Option<(Action, &'static str)>) -> Self {
        match decided {
            Some((action, rule)) => Self { action: Some(action), rule: Some(rule), ..self },
            None => self,
        }
    }
}
