//! Runs the real planner, audit and status on a state of the placement model, and applies the plan.

use operator::{
    execute::ActionOutcome,
    plan::{Action, RestartReason, audit::audit},
    report::compute_status,
    resources::member_config,
    validate::Desired,
};

use super::{
    PlacementBounds,
    cluster::{Cluster, Container},
};
use crate::decision::Planner;

impl Cluster {
    /// Returns a description of the reconcile.
    ///
    /// # Errors
    /// The safety rule that the plan breaks.
    pub(super) fn reconcile(
        &mut self,
        base: &Desired,
        bounds: &PlacementBounds<'_>,
        planner: Planner<'_>,
    ) -> Result<String, String> {
        let desired = self.desired(base);
        let observed = self.observe(&desired, bounds);
        let plan = planner(&desired, &observed, self.now);
        if let Some(finding) = audit(&desired, &observed, &plan).first() {
            return Err(finding.to_string());
        }
        if let Some(replicas) = plan.replicas {
            (self.replicas, self.applied_template) = (replicas as usize, self.template);
            self.preference = plan.preferred_place.clone();
        }
        self.config = plan.config.clone().unwrap_or(self.config.clone());
        for (ordinal, slot) in (0..).zip(&mut self.slots) {
            let file = self.config.get(&member_config::file_name(&desired.identity, ordinal));
            slot.configured = file.and_then(|it| member_config::member_id(it));
        }
        let done = match plan.action.clone() {
            Some(action) if self.perform(&action)? => ActionOutcome::Done(action),
            _ => ActionOutcome::Nothing,
        };
        *self.status = compute_status(&desired, &observed, &plan, &done, self.now);
        let waiting = || plan.waiting.as_ref().map(|it| format!("wait ({})", it.reason()));
        let step = plan.action.as_ref().map(Action::to_string).or_else(waiting);
        Ok(format!("the operator plans to {}", step.as_deref().unwrap_or("do nothing")))
    }

    /// Returns whether etcd or Kubernetes accepted the action.
    fn perform(&mut self, action: &Action) -> Result<bool, String> {
        let ordinal = action.ordinal().ok_or_else(|| format!("not modelled: {action}"))? as usize;
        let is_complete = self.running_voters().count() == self.voters().count();
        let (had_quorum, slot) = (self.has_quorum(), &mut self.slots[ordinal]);
        match action {
            Action::AddLearner { .. } if !is_complete => return Ok(false),
            Action::AddLearner { .. } => slot.add_member(ordinal, true),
            Action::Promote { .. } => slot.member.iter_mut().for_each(|it| it.is_learner = false),
            Action::MoveLeader { to, .. } => self.leader = *to as usize,
            Action::RemoveMember { .. } => {
                slot.member = None;
                self.stop_container(ordinal, Container::ExitedRemoved);
            }
            Action::RestartPod { why: RestartReason::NodeUnreachable, .. } => slot.pod = None,
            Action::RestartPod { .. } => self.delete_pod(ordinal),
            Action::KeepVolume { .. } => slot.claim.iter_mut().for_each(|it| it.is_retained = true),
            Action::DeleteClaim { .. } => slot.claim.iter_mut().for_each(|it| it.is_deleted = true),
            _ => return Err(format!("not modelled: {action}")),
        }
        match had_quorum && !self.has_quorum() {
            true => Err(format!("the cluster loses quorum by the step to {action}")),
            false => Ok(true),
        }
    }
}
