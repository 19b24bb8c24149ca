//! The planner: decides the operator's next step from the desired state, the observed state and the time.
//!
//! A [`Plan`] holds the desired Kubernetes objects, at most one action, additional tasks, and the reason for waiting,
//! if any.
//!
//! Invariants: `plan` is a pure function. Voters change one at a time. Pods follow the etcd membership, never the
//! reverse. Unknown state is left unchanged.

mod action;
pub mod audit;
mod backups;
mod bootstrap;
mod cluster;
mod drain;
pub(crate) mod effective_spec;
mod gate;
mod membership;
mod names;
pub(crate) mod next_steps;
mod outcome;
mod pending_approvals;
pub(crate) mod placement;
mod pods;
mod precondition;
mod recovery;
pub(crate) mod restore;
mod rules;
mod storage;
mod task;
mod text;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};

pub use action::{Action, RemovalReason, RestartReason};
pub use bootstrap::seed::{EmptyClusterBootstrapStep, SeedPodDeletionMode};
use cluster::ClusterWithKnownMembers;
pub(crate) use drain::must_service_select_by_serving_label;
pub use gate::{QuorumSafetyChecker, TooFewHealthyVotersError};
use jiff::Timestamp;
pub use membership::data_loss::DataLossEvidence;
pub(crate) use membership::{
    deleted_claim::name_of_member_with_deleted_pvc,
    learner::LEARNER_NO_PROGRESS_TIMEOUT,
    removal_backup::is_pre_removal_backup_due,
    split_brain::{SplitBrainVerdict, detect_split_brain, recorded_split_brain_condition},
    vacancy::MIN_VOTER_UPTIME_FOR_NEW_POD,
};
use membership::{
    external_members, external_removal, last_copy, progress, split_brain, target, vacancy,
};
use outcome::PlannerRuleOutcome;
pub use pending_approvals::Approval;
pub(crate) use pending_approvals::pending_approvals;
use pods::restart_guard;
pub(crate) use pods::{
    fence::is_fence_requested, maintenance::is_outside_maintenance_window,
    restart_guard::deleted_pvc_wait_reason, rollout::is_rendered_by_newer_operator,
};
pub use precondition::Precondition;
pub(crate) use recovery::approval::{highest_commit_index, is_recovery_approval_expired};
pub use recovery::quorum_loss::{QuorumLoss, Survivor};
pub use restore::RestoreStep;
pub(crate) use restore::{
    abort::is_restore_being_aborted, in_place::unrecorded_cluster_id_after_restore,
};
pub(crate) use rules::is_rolling_restart;
pub use rules::rule_names;
pub(crate) use storage::{
    defragment::{enforced_quota_bytes, why_database_space_is_unmanaged},
    downgrade::is_downgrade_prepared,
    outdated_volumes::refused_volume_size,
    volumes::{are_volumes_expanding, largest_volume_size, reported_volume_size},
};
pub use task::{BackupReason, Task};
pub use waiting::Waiting;

pub(crate) use crate::cluster::quorum::quorum_size;
pub use crate::resources::{
    kept_template::TemplateRepair,
    placement::{PodSelection, PreferredPlace},
    seed_pod::InitialCluster,
};
use crate::{
    api::{MembershipChange, NextStep},
    etcd::{LOGIN_REQUIRED_MESSAGE, Member},
    observe::{Membership, Observed},
    resources::member_config,
    validate::Desired,
};

/// The planner's decision for one reconcile round.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The desired member configuration files. `None` leaves them unchanged.
    pub config: Option<BTreeMap<String, String>>,
    /// The desired StatefulSet replicas. `None` leaves the StatefulSet unchanged, or absent.
    pub replicas: Option<u32>,
    /// The ordinal whose pod and PVC are for a new member that has not joined yet.
    pub candidate: Option<u32>,
    /// Number of voters that the PodDisruptionBudget protects.
    pub protected_voters: u32,
    /// The one change to make, if any.
    pub action: Option<Action>,
    /// A volume expansion to request if [`Self::action`] cannot proceed, for example because a node is cordoned.
    pub fallback_action: Option<Action>,
    /// Whether the StatefulSet's pod template must stay unchanged, because a spec edit is postponed.
    pub keeps_template: bool,
    /// The parts of a postponed edit that enter the pod template nevertheless, because they may repair a pod.
    pub template_repairs: BTreeSet<TemplateRepair>,
    /// Where the scheduler should put the next new member.
    pub preferred_place: PreferredPlace,
    /// The progress of the membership change, for the status. Meaningful only while the membership is known, or
    /// volumes are being seeded.
    pub membership_change: Option<MembershipChange>,
    /// Whether the volumes are being shrunk: new PVCs get the size in the spec instead of the larger existing size.
    pub shrinks_volumes: bool,
    /// The action that would be taken if the cluster were not paused.
    pub on_hold: Option<Action>,
    pub restoring: Option<RestoreStep>,
    /// The next step in the bootstrap of an empty cluster.
    pub seeding: Option<EmptyClusterBootstrapStep>,
    /// Why the last restore attempt failed.
    pub restore_failure: Option<String>,
    /// The approvals that the status message for [`Self::waiting`] asks the user for. An approval is an annotation that
    /// the user sets on the EtcdCluster.
    pub approvals: Vec<Approval>,
    /// The ways out that the message for [`Self::waiting`] describes, if the wait alone does not determine them.
    pub options: Vec<NextStep>,
    /// Additional tasks to run in order, regardless of the outcome of the action.
    pub tasks: Vec<Task>,
    /// Why the operator cannot make further progress, if it is waiting.
    pub waiting: Option<Waiting>,
    /// Name of the planner rule that produced `action`. Without an action, the rule that produced `waiting`.
    pub rule: Option<&'static str>,
}

/// Computes the operator's next step for a cluster.
#[must_use]
pub fn plan(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    if desired.deleting {
        return Plan::default();
    }
    if observed.restore.is_some()
        && restore::request::why_restore_request_is_rejected(desired, observed, now).is_some()
    {
        return plan(desired, &Observed { restore: None, ..observed.clone() }, now);
    }
    let mut plan = plan_next_step_for_members(desired, observed, now);
    bootstrap::adopt_volumes::remove_config_of_held_back_members(&mut plan, observed);
    if !bootstrap::needs_pods_to_seed_data_dirs(&plan, observed) {
        plan.seeding = bootstrap::seed::delete_all_seed_pods(observed).or_else(|| {
            bootstrap::seed::delete_pvcs_created_before_choice(desired, observed, &plan)
        });
    }
    let mut tasks = backups::plan_backup_tasks(desired, observed, &plan, now);
    let refresh = bootstrap::task_to_refresh_config_after_bootstrap(desired, observed, now);
    tasks.extend(
        refresh.or_else(|| recovery::recover::task_to_refresh_survivor_config(desired, observed)),
    );
    let keeps_template = effective_spec::must_keep_current_pod_template(desired, observed, now);
    let fallback_action =
        storage::volumes::expansion_if_blocked(desired, observed, plan.action.as_ref());
    let template_repairs = effective_spec::repairs_of_kept_template(desired, observed, now);
    let mut plan = Plan { tasks, keeps_template, template_repairs, fallback_action, ..plan };
    if let (true, Some(live)) = (keeps_template, &observed.config) {
        // Pods with the old template must keep getting settings that work with it.
        plan.config = plan.config.map(|files| member_config::with_live_settings(files, live));
        if let Some(quota) = storage::full_database::released_quota(desired, observed) {
            plan.config = plan.config.map(|files| member_config::with_quota(files, quota));
        }
    }
    if desired.paused { restrict_plan_while_paused(plan, desired, observed, now) } else { plan }
}

/// Removes from `plan` everything that must not run while the cluster is paused. Keeps the information for the status,
/// and the tasks that do not affect members. A new member still yields its node to a voter.
fn restrict_plan_while_paused(
    plan: Plan,
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Plan {
    let identity = &desired.identity;
    let is_voter = |ordinal| match observed.membership.members() {
        Some(all) => all
            .iter()
            .any(|it| !it.learner && identity.ordinal_of_member(&it.peer_urls) == Some(ordinal)),
        None => observed.voter_status(&identity.member_name(ordinal)).is_some(),
    };
    // Whatever the lists say, a ready pod serves clients.
    let stays = |it| is_voter(it) || observed.pods.get(&it).is_some_and(|it| it.ready);
    Plan {
        action: pods::displacing_pod::restart_pod_on_node_of_voter(observed, stays, now),
        tasks: plan.tasks.into_iter().filter(|task| !task.affects_members()).collect(),
        on_hold: plan.action,
        membership_change: plan.membership_change,
        waiting: plan.waiting,
        approvals: plan.approvals,
        options: plan.options,
        restore_failure: plan.restore_failure,
        rule: plan.rule,
        ..Plan::default()
    }
}

fn plan_next_step_for_members(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    if let Some(unowned) = observed.unowned_objects.first()
        && !bootstrap::is_bootstrapped(observed)
    {
        return Plan::wait(Waiting::NotOurs(unowned.clone())).with_rule(names::SPARE_OTHERS);
    }
    if observed.stateful_set.as_ref().is_some_and(|set| !set.owned) {
        let waiting =
            Waiting::Leftovers { member: desired.identity.name.clone(), what: "StatefulSet" };
        return Plan::wait(waiting).with_rule(names::SPARE_OTHERS);
    }
    if let Some(why) = observed.join_denied.clone() {
        let endpoints =
            observed.external_members.urls.iter().cloned().collect::<Vec<_>>().join(", ");
        return Plan::wait(Waiting::JoinRefused { endpoints, why }).with_rule(names::BEGIN);
    }
    let mut plan = match restore::in_place::plan_in_place_restore(desired, observed, now) {
        Some(plan) => with_pod_repair_during_restore(plan, desired, observed, now)
            .with_rule(names::RESTORE_IN_PLACE),
        None => match restart_guard::postpone_scale_to_zero(desired, observed) {
            Some(first) => plan_for_membership_state(&first, observed, now),
            None => plan_normal_operation(desired, observed, now),
        },
    };
    if plan.waiting.as_ref().is_some_and(Waiting::awaits_pod) {
        plan.waiting = wait_reason_for_rejected_pod(desired, observed).or(plan.waiting);
    }
    last_copy::retain_last_copy_before_pod_deletion(plan, desired, observed)
}

/// Adds a pod repair, such as a restart, to the `plan` of an in-place restore, if the plan has nothing else to do and
/// etcd's member list is unavailable. If the restored member fails to start, the user can thus fix it by editing the
/// spec.
fn with_pod_repair_during_restore(
    plan: Plan,
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
) -> Plan {
    let is_idle = plan.action.is_none() && plan.restoring.is_none();
    if !is_idle || observed.membership.members().is_some() {
        return plan;
    }
    plan.with_action_and_rule(rules::find_repair_safe_without_quorum(desired, observed, now))
}

/// Plans the next step while no in-place restore is running. If a requested restore cannot start yet, the plan reports
/// why, in place of any other reason to wait.
fn plan_normal_operation(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let plan = plan_for_membership_state(desired, observed, now);
    match restore::in_place::pending_restore_wait_reason(desired, observed, now) {
        Some(waiting) => Plan { waiting: Some(waiting), ..plan }.with_rule(names::RESTORE_IN_PLACE),
        None => plan,
    }
}

fn plan_for_membership_state(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    match &observed.membership {
        Membership::Known { cluster_id, members } => {
            plan_for_known_membership(desired, observed, now, *cluster_id, members)
        }
        Membership::Unknown { why } => plan_without_quorum(desired, observed, now, why),
        Membership::Withheld if desired.size > 0 => {
            plan_when_etcd_login_fails(desired, observed, now)
        }
        Membership::Withheld => plan_without_quorum(desired, observed, now, LOGIN_REQUIRED_MESSAGE),
        Membership::NotAsked => plan_without_quorum(desired, observed, now, "no member is running"),
    }
}

/// Plans the next step when etcd requires a login and the operator cannot log in. The member list is unknown then, so
/// only pods and volumes are repaired, and the spec is applied only if it gives the operator a login.
fn plan_when_etcd_login_fails(desired: &Desired, observed: &Observed, now: Timestamp) -> Plan {
    let objects = match pods::login::would_spec_give_operator_a_login(desired, observed) {
        true => recovery::recover::plan_objects_for_last_known_members(desired, observed),
        false => Plan::default(),
    };
    Plan { waiting: Some(Waiting::LoginRequired), ..objects }
        .with_action_and_rule(rules::find_repair_safe_without_quorum(desired, observed, now))
}

/// Plans the next step for a cluster without quorum, such as a bootstrap or a quorum recovery. If that plan has no safe
/// action, looks for a repair that needs no quorum, such as a volume expansion.
fn plan_without_quorum(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
    no_quorum_reason: &str,
) -> Plan {
    let mut plan = plan_for_unknown_membership(desired, observed, now, no_quorum_reason);
    let planned = plan.action.take();
    let ordinal = planned.as_ref().and_then(Action::ordinal);
    let guarded = planned.map(|action| {
        restart_guard::replace_restart_that_would_lose_data(desired, observed, action)
    });
    if let Some(ordinal) = ordinal.filter(|_| matches!(guarded, Some(Err(_))))
        && let Some(Waiting::Recovering { trouble, .. }) = &mut plan.waiting
    {
        let advice = recovery::advice::advice_for_deleted_pvc(desired, observed, ordinal, now);
        *trouble = Some(advice.message);
        (plan.approvals, plan.options) = (advice.approvals, advice.options);
    }
    match guarded {
        Some(Ok(action)) => Plan { action: Some(action), ..plan },
        _ => plan
            .with_action_and_rule(rules::find_repair_safe_without_quorum(desired, observed, now)),
    }
}

/// Plans the next step when the operator cannot read etcd's member list. If `spec.size` is 0, the plan stops the
/// cluster. Otherwise it recovers an existing cluster, or bootstraps a new one.
fn plan_for_unknown_membership(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
    no_quorum_reason: &str,
) -> Plan {
    let is_bootstrapped = bootstrap::is_bootstrapped(observed);
    if desired.size > 0 && is_bootstrapped {
        if let Some(plan) =
            plan_exchange_of_held_back_member(desired, observed, now, no_quorum_reason)
        {
            return plan;
        }
        let plan = recovery::recover::plan_response_to_quorum_loss(
            desired,
            observed,
            now,
            no_quorum_reason,
        );
        return bootstrap::report_startup_instead_of_outage(plan, desired, observed)
            .with_rule(names::RECOVER);
    }
    if desired.size > 0 {
        let adoption = bootstrap::adopt_volumes::plan_volume_adoption(desired, observed);
        if let Some(plan) =
            adoption.or_else(|| bootstrap::join::plan_join_if_requested(desired, observed))
        {
            return plan.with_rule(names::BEGIN);
        }
        if observed.restore.is_some() || bootstrap::bootstrap_backup_name(observed).is_some() {
            return restore::plan(desired, observed, now).with_rule(names::BEGIN);
        }
    }
    if desired.size > 0 || (!is_bootstrapped && observed.stateful_set.is_none()) {
        return bootstrap::plan(desired, observed, now).with_rule(names::BEGIN);
    }
    let files = observed.config.as_ref().map_or(0, BTreeMap::len);
    let protected_voters = u32::try_from(files).unwrap_or(u32::MAX);
    let live = observed.stateful_set_replicas();
    if live > 0 && observed.has_external_voters(&desired.identity) {
        // Stopping all pods at once could cost the external members their quorum. Wait, and then remove members one by
        // one.
        let (trouble, why) =
            (describe_first_pod_problem(desired, observed), no_quorum_reason.to_owned());
        let waiting = Waiting::MembershipUnknown { why, trouble, advice: None };
        return Plan { protected_voters, ..Plan::wait(waiting) };
    }
    let waiting = (live > 0 || !observed.pods.is_empty()).then_some(Waiting::Stopping);
    Plan { replicas: Some(0), protected_voters, waiting, ..Plan::default() }
}

fn plan_exchange_of_held_back_member(
    desired: &Desired,
    observed: &Observed,
    now: Timestamp,
    why: &str,
) -> Option<Plan> {
    let Plan { restoring, action, .. } =
        bootstrap::held_back::exchange_held_back_member(desired, observed, now)?;
    let (why, trouble) = (why.to_owned(), describe_first_pod_problem(desired, observed));
    let waiting = Some(Waiting::MembershipUnknown { why, trouble, advice: None });
    let objects = recovery::recover::plan_objects_for_last_known_members(desired, observed);
    Some(Plan { restoring, action, waiting, ..objects }.with_rule(names::RECOVER))
}

fn plan_for_known_membership(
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
    if split_brain::external_members_formed_new_cluster(&desired.identity, observed, members) {
        return Plan::wait(Waiting::ExternalClusterRecreated);
    }
    let Some(cluster) = ClusterWithKnownMembers::from_membership(desired, observed, members) else {
        return wait_for_peer_url_repair(desired, observed, members);
    };
    if let Some(plan) = recovery::recover::plan_for_unrecorded_recovery(&cluster) {
        return plan;
    }
    let files = || {
        let (ids, started) = (cluster.member_ids_by_ordinal(), cluster.started_ordinals());
        let files = member_config::config_files_with_external_members(
            desired,
            &ids,
            &started,
            &cluster.external_members,
        );
        pods::fence::add_fences_to_config_files(&cluster, files)
    };
    // With external members, size 0 removes our members and leaves the cluster running.
    if desired.size == 0 && cluster.external_members.is_empty() {
        return Plan {
            config: Some(files()),
            replicas: Some(0),
            protected_voters: cluster.voter_count(),
            ..Plan::wait(Waiting::Stopping)
        };
    }
    Plan { config: Some(files()), ..plan_from_rules(&cluster, now) }
}

fn plan_from_rules(cluster: &ClusterWithKnownMembers<'_>, now: Timestamp) -> Plan {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let target = target::choose_target(cluster, now);
    let (step, rule) = rules::evaluate_rules_and_name_deciding_rule(cluster, now);
    let mut plan = Plan {
        replicas: Some(vacancy::replicas(cluster, &target, now)),
        candidate: vacancy::candidate_with_pod(cluster, &target, now),
        protected_voters: count_protected_voters(cluster, &step),
        shrinks_volumes: storage::outdated_volumes::should_shrink_volumes(desired, observed),
        membership_change: progress::record_progress(cluster, &target, now),
        preferred_place: target.place,
        rule,
        ..Plan::default()
    };
    match step {
        PlannerRuleOutcome::Act(action) => return Plan { action: Some(action), ..plan },
        PlannerRuleOutcome::Wait(waiting) => {
            plan.approvals.extend(external_removal::suggested_removal_approval(cluster, &waiting));
            plan.options.extend(next_steps::step_to_replace_down_voter(cluster, now));
            plan.waiting = Some(waiting);
        }
        PlannerRuleOutcome::Settled => {}
    }
    plan.with_advice(restart_guard::advice_if_restart_would_lose_data(desired, observed))
        .with_action_and_rule(rules::evaluate_grow_volumes_rule(desired, observed))
}

/// The budget counts the actual voters, so that a new member delays no drain. It rises just before a promotion. Two
/// voters count as three if the spec asks for that many, because the budget for two allows an eviction.
fn count_protected_voters(cluster: &ClusterWithKnownMembers<'_>, step: &PlannerRuleOutcome) -> u32 {
    if cluster.observed.status.guest && external_members::external_members_have_quorum(cluster) {
        return 1;
    }
    let promotes = matches!(step, PlannerRuleOutcome::Act(Action::Promote { .. }));
    (cluster.voter_count() + u32::from(promotes)).max(cluster.desired.size.min(3))
}

/// Returns the plan for a cluster in which a member has an unexpected or duplicate peer URL. The plan only waits: it
/// does not change the membership, and every member keeps its pod.
fn wait_for_peer_url_repair(desired: &Desired, observed: &Observed, members: &[Member]) -> Plan {
    let pod_of = |id| {
        let mut reports = observed.reports.iter();
        let found = reports.find(|(_, answer)| answer.as_ref().is_ok_and(|it| it.member_id == id));
        found.map(|(ordinal, _)| *ordinal)
    };
    let ours = members.iter().filter_map(|member| {
        let by_address = desired.identity.ordinal_of_member(&member.peer_urls);
        by_address.or_else(|| pod_of(member.id))
    });
    let live = observed.stateful_set_replicas();
    let pods = ours.max().map_or(0, |highest| highest + 1).max(live);
    Plan {
        replicas: (desired.size > 0).then_some(pods),
        protected_voters: u32::try_from(members.len()).unwrap_or(u32::MAX),
        ..Plan::wait(Waiting::ForeignMember { peer_urls: unrecognized_peer_urls(desired, members) })
    }
}

fn unrecognized_peer_urls(desired: &Desired, members: &[Member]) -> Vec<String> {
    let is_foreign = |it: &&Member| desired.identity.ordinal_of_member(&it.peer_urls).is_none();
    members.iter().filter(is_foreign).flat_map(|member| member.peer_urls.clone()).collect()
}

fn describe_first_pod_problem(desired: &Desired, observed: &Observed) -> Option<String> {
    observed.pods.iter().find_map(|(ordinal, pod)| {
        pod.not_running_reason.as_ref()?;
        let member = desired.identity.member_name(*ordinal);
        let why = observed.unresponsive_reason(*ordinal);
        Some(format!("{member}: {}", text::trim_full_stop(&why)))
    })
}

fn wait_reason_for_rejected_pod(desired: &Desired, observed: &Observed) -> Option<Waiting> {
    let (ordinal, why) = observed.refused_pods.first_key_value()?;
    let what = format!("create Pod {}", desired.identity.member_name(*ordinal));
    Some(Waiting::KubernetesRefuses { what, why: why.clone() })
}

impl Plan {
    /// Whether the pod template needs the init container of a quorum recovery.
    pub(crate) fn commits_wal(&self) -> bool {
        let mut files = self.config.iter().flat_map(BTreeMap::values);
        files.any(|it| {
            member_config::wal_commit_in_config(it).stage != member_config::WalCommitStage::Skipped
        })
    }

    fn wait(waiting: Waiting) -> Self {
        Self { waiting: Some(waiting), ..Self::default() }
    }

    /// Sets `self.rule`, the name of the planner rule that produced this plan, unless it is already set.
    fn with_rule(self, rule: &'static str) -> Self {
        Self { rule: self.rule.or(Some(rule)), ..self }
    }

    fn with_advice(self, advice: Option<(Waiting, Vec<NextStep>)>) -> Self {
        let Some((waiting, options)) = advice else { return self };
        Self { waiting: Some(waiting), options, ..self }
    }

    fn with_action_and_rule(self, action_and_rule: Option<(Action, &'static str)>) -> Self {
        let Some((action, rule)) = action_and_rule else { return self };
        Self { action: Some(action), rule: Some(rule), ..self }
    }
}
