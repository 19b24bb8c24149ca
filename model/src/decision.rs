//! Connects the model to the operator's real code, which plans an action, checks its safety and computes the status.
//! The input is an [`OperatorView`] (what the operator observes), and the result is converted to the model's types.
//!
//! Each result is cached by its input. That is sound because the planner is a pure function.

#![expect(clippy::disallowed_types, reason = "looked up and never iterated, with a fixed hasher")]

use std::{
    collections::HashMap,
    hash::{BuildHasherDefault, Hasher},
};

use jiff::Timestamp;
use operator::{
    api::version::EtcdVersion,
    observe::Observed,
    plan::{Action, EmptyClusterBootstrapStep, Plan, RemovalReason, RestartReason, audit::audit},
    report,
    validate::Desired,
};

use crate::{
    operator_view::{FIXED_PLANNER_TIME, OperatorView},
    packed::hash_words,
    translate::ModelPlannerConverter,
    world::{File, MAX_MEMBERS, MemberStatusEntry},
};

/// A planner function: the real one, or one with a planted bug.
pub type Planner<'a> = &'a dyn Fn(&Desired, &Observed, Timestamp) -> Plan;

/// A planned action, with the member identified by its ordinal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ModelAction {
    Add(u8),
    Promote(u8),
    Remove(u8, RemovalReason),
    MoveLeader(u8),
    Restart(u8, RestartReason),
    DeleteClaim(u8),
}

/// What the operator decides in one reconcile pass: the objects to write, the action to take, and the new status.
#[derive(Clone, Debug)]
pub(crate) struct PlannerDecision {
    pub replicas: Option<u8>,
    pub files: Option<[File; MAX_MEMBERS]>,
    pub act: Option<ModelAction>,
    /// If the plan bootstraps the cluster, the number of initial members. The operator creates their data directories.
    pub seeds: Option<u8>,
    /// The `status.members` entries that this reconcile pass writes, indexed by ordinal.
    pub records: [MemberStatusEntry; MAX_MEMBERS],
    /// Whether the EtcdCluster status that this reconcile pass writes contains the etcd cluster ID.
    pub has_id: bool,
    /// Whether the operator is idle: it has no action to take and nothing to wait for.
    pub settled: bool,
    /// The first problem that the operator's own safety check (the audit) finds in the plan, if any.
    pub finding: Option<String>,
}

pub(crate) struct PlannerDecisionCache<'a> {
    planner: Planner<'a>,
    translator: ModelPlannerConverter,
    learner_limit: usize,
    by_view: HashMap<u128, usize, BuildHasherDefault<DeterministicHasher>>,
    all: Vec<PlannerDecision>,
}

impl<'a> PlannerDecisionCache<'a> {
    pub(crate) fn new(planner: Planner<'a>, version: EtcdVersion) -> Self {
        Self {
            planner,
            translator: ModelPlannerConverter::new(version),
            learner_limit: version.learner_limit(),
            by_view: HashMap::default(),
            all: Vec::new(),
        }
    }

    /// Returns how often the planner has run, which is once for each distinct [`OperatorView`].
    pub(crate) fn planner_call_count(&self) -> usize {
        self.all.len()
    }

    pub(crate) fn learner_limit(&self) -> usize {
        self.learner_limit
    }

    /// Returns what the planner decides when it observes `view`. Runs the planner only if the result is not cached.
    pub(crate) fn decision_for(&mut self, view: &OperatorView) -> &PlannerDecision {
        let key = view.cache_key();
        if let Some(&index) = self.by_view.get(&key) {
            return &self.all[index];
        }
        let index = self.all.len();
        self.all.push(self.compute_decision(view));
        self.by_view.insert(key, index);
        &self.all[index]
    }

    /// Describes what the operator plans to do when it observes `view`, for example `wait (QuorumLost)`.
    pub(crate) fn describe_plan(&self, view: &OperatorView) -> String {
        let (_, _, plan) = self.run_planner(view);
        match (&plan.action, &plan.waiting) {
            (Some(action), _) => action.to_string(),
            (None, Some(waiting)) => format!("wait ({})", waiting.reason()),
            (None, None) => "nothing to do".to_owned(),
        }
    }

    fn run_planner(&self, view: &OperatorView) -> (&Desired, Observed, Plan) {
        let desired = self.translator.desired_state_for(view);
        let observed = self.translator.observed_state_for(view);
        let plan = (self.planner)(desired, &observed, FIXED_PLANNER_TIME);
        (desired, observed, plan)
    }

    fn compute_decision(&self, view: &OperatorView) -> PlannerDecision {
        let (desired, observed, plan) = self.run_planner(view);
        let mut records = [MemberStatusEntry::NONE; MAX_MEMBERS];
        for member in report::member_statuses(desired, &observed, FIXED_PLANNER_TIME) {
            if let Some((slot, record)) = self.translator.parse_member_status(&member) {
                records[slot] = record;
            }
        }
        let finding = audit(desired, &observed, &plan).into_iter().next();
        PlannerDecision {
            replicas: plan.replicas.map(|count| u8::try_from(count).unwrap_or(u8::MAX)),
            files: plan.config.as_ref().map(|files| self.translator.classify_config_files(files)),
            act: plan.action.as_ref().map(to_model_action),
            seeds: match &plan.seeding {
                Some(EmptyClusterBootstrapStep::Create { cluster, .. }) => {
                    u8::try_from(cluster.members).ok()
                }
                _ => None,
            },
            records,
            has_id: report::cluster_id(&observed).is_some(),
            settled: plan.action.is_none() && plan.waiting.is_none(),
            finding: finding.map(|finding| finding.to_string()),
        }
    }
}

fn to_model_action(action: &Action) -> ModelAction {
    let slot = |ordinal: &u32| u8::try_from(*ordinal).unwrap_or(u8::MAX);
    match action {
        Action::AddLearner { ordinal } => ModelAction::Add(slot(ordinal)),
        Action::Promote { ordinal, .. } => ModelAction::Promote(slot(ordinal)),
        Action::MoveLeader { to, .. } => ModelAction::MoveLeader(slot(to)),
        Action::RemoveMember { ordinal, why, .. } => ModelAction::Remove(slot(ordinal), *why),
        Action::RestartPod { ordinal, why, .. } => ModelAction::Restart(slot(ordinal), *why),
        Action::DeleteClaim { ordinal, .. } => ModelAction::DeleteClaim(slot(ordinal)),
        // The model has no volume or database growth, alarms, quorum recovery, TLS, upgrades or external members.
        Action::WakeKubelet { .. }
        | Action::UpdateImage { .. }
        | Action::GrowVolume { .. }
        | Action::RecreateStatefulSet { .. }
        | Action::KeepVolume { .. }
        | Action::UpdatePeerUrl { .. }
        | Action::Defragment { .. }
        | Action::DisarmSpaceAlarm { .. }
        | Action::EnableDowngrade { .. }
        | Action::CancelDowngrade
        | Action::PassLeadership { .. }
        | Action::RemoveOther { .. }
        | Action::DisarmAlarm { .. } => unreachable!("not modelled: {action}"),
    }
}

/// An unseeded hasher, so that every run produces the same hashes.
#[derive(Default)]
struct DeterministicHasher(u64);

impl Hasher for DeterministicHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = hash_words(&[self.0, u64::from(*byte)]);
        }
    }

    fn write_u128(&mut self, number: u128) {
        self.0 = hash_words(&[number as u64, (number >> 64) as u64]);
    }
}
