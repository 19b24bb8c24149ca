//! Computes `status.failureTolerance` and the condition `MembersSpread`.
//!
//! Both describe the current voters, and keep their values only while one of those has no node.

use std::collections::BTreeSet;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, LabelSelector};
use kube::core::{Selector, SelectorExt};

use super::new_condition;
use crate::{
    api::{FailureTolerance, MEMBERS_SPREAD, NextStep, StepAction, StepLoss},
    observe::{Observed, parse_member_id},
    plan::placement::{
        FailureDomain::{self, Node, Zone},
        Placement,
    },
    validate::Desired,
};

/// A smaller cluster survives no failure, wherever its members are.
const MIN_SIZE: u32 = 3;

/// Returns the voters' ordinals, if all are managed members and have a node.
fn placed_voters(desired: &Desired, observed: &Observed) -> Option<Vec<u32>> {
    let voters = observed.membership.members()?.iter().filter(|it| !it.learner);
    let ordinals = voters.map(|it| {
        let ordinal = desired.identity.ordinal_of_member(&it.peer_urls)?;
        Node.of_pod(observed, ordinal).map(|_| ordinal)
    });
    let mut voters = ordinals.collect::<Option<Vec<u32>>>()?;
    voters.sort_unstable();
    Some(voters)
}

fn is_settled(desired: &Desired, observed: &Observed, voters: &[u32]) -> bool {
    voters.iter().copied().eq(0..desired.size)
        && observed.membership.members().is_some_and(|it| it.len() == voters.len())
}

fn tolerance_of(observed: &Observed, voters: &[u32]) -> FailureTolerance {
    Placement::new(observed, voters.iter().copied().map(Some)).best_tolerance(u32::MAX)
}

/// Whether the status was computed for the current voters, as far as those are known.
fn has_same_voters(observed: &Observed) -> bool {
    let Some(members) = observed.membership.members() else { return true };
    let recorded = observed.status.members.iter().filter(|it| !it.learner);
    let recorded: BTreeSet<u64> = recorded.filter_map(|it| parse_member_id(&it.id)).collect();
    recorded == members.iter().filter(|it| !it.learner).map(|it| it.id).collect()
}

pub(in crate::report) fn failure_tolerance(
    desired: &Desired,
    observed: &Observed,
) -> Option<FailureTolerance> {
    let current = placed_voters(desired, observed).map(|voters| tolerance_of(observed, &voters));
    let recorded = || observed.status.failure_tolerance.filter(|_| has_same_voters(observed));
    current.or_else(recorded).filter(|_| desired.size >= MIN_SIZE)
}

pub(super) fn members_spread_condition(
    desired: &Desired,
    observed: &Observed,
) -> Option<Condition> {
    failure_tolerance(desired, observed)?;
    let Some(voters) = placed_voters(desired, observed) else {
        return observed.status.conditions.iter().find(|it| it.type_ == MEMBERS_SPREAD).cloned();
    };
    if voters.len() < MIN_SIZE as usize {
        return None;
    }
    let tolerance = tolerance_of(observed, &voters);
    let crowded = |domain, reason| {
        let message = describe_crowded_domain(desired, observed, &voters, domain)?;
        Some(new_condition(MEMBERS_SPREAD, false, reason, message))
    };
    let spread = |message| Some(new_condition(MEMBERS_SPREAD, true, "Spread", message));
    match (FailureDomain::with_majority(tolerance), tolerance.zones) {
        (Some(Node), _) => crowded(Node, "MajorityOnOneNode"),
        (Some(Zone), _) => crowded(Zone, "MajorityInOneZone"),
        (None, Some(_)) => spread("quorum survives the failure of any one node or zone"),
        (None, None) => {
            spread("quorum survives the failure of any one node. The nodes' zones are unknown")
        }
    }
}

fn largest_crowd(observed: &Observed, voters: &[u32], domain: FailureDomain) -> Option<Vec<u32>> {
    let place = |ordinal: &u32| domain.of_pod(observed, *ordinal);
    let beside = |one| voters.iter().copied().filter(|it| place(it) == place(one)).collect();
    voters.iter().map(beside).max_by_key(Vec::len)
}

/// Returns the step that moves a member away from the node or zone with a majority, once there are enough other places.
pub(in crate::report) fn step_to_spread_members(
    desired: &Desired,
    observed: &Observed,
) -> Option<NextStep> {
    let voters = placed_voters(desired, observed).filter(|it| is_settled(desired, observed, it))?;
    let domain = FailureDomain::with_majority(tolerance_of(observed, &voters))?;
    let moves = Placement::new(observed, voters.iter().copied().map(Some)).moves_to_survive(domain);
    let (identity, last) = (&desired.identity, *largest_crowd(observed, &voters, domain)?.last()?);
    let goal = format!(
        "replace {} with a member in another {}, if other pods leave room there for two members",
        identity.member_name(last),
        domain.noun()
    );
    let deletion = StepAction::delete("pvc", identity.pvc_name(last));
    let can_help = moves <= observed.free_places && describe_ineffective_rule(desired).is_none();
    can_help.then(|| NextStep::new(goal, StepLoss::OneCopy, [deletion]))
}

fn describe_crowded_domain(
    desired: &Desired,
    observed: &Observed,
    voters: &[u32],
    domain: FailureDomain,
) -> Option<String> {
    let identity = &desired.identity;
    let crowd = largest_crowd(observed, voters, domain)?;
    let (last, noun) = (*crowd.last()?, domain.noun());
    let names: Vec<String> = crowd.iter().map(|it| identity.member_name(*it)).collect();
    let remedy = if is_settled(desired, observed, voters) {
        format!(
            "The operator does not move members by itself. Provide a {noun} without members, then \
             delete pod {}. If its volume cannot move, leave the pod running and run `kubectl \
             delete pvc {} -n {} --wait=false` instead. For details, run `kubectl etcd manual \
             MembersSpread`",
            identity.member_name(last),
            identity.pvc_name(last),
            identity.namespace,
        )
    } else {
        "The operator is adding or removing members; see the condition Progressing".to_owned()
    };
    Some(format!(
        "the cluster loses quorum if {noun} {} fails, because it runs {}. {}{remedy}",
        domain.of_pod(observed, last)?,
        names.join(", "),
        describe_ineffective_rule(desired).unwrap_or_default(),
    ))
}

/// Names a spread rule whose selector matches no member. Such a rule replaces the default, and spreads nothing.
fn describe_ineffective_rule(desired: &Desired) -> Option<String> {
    let template = &desired.pod_template;
    let mut labels = template.metadata.labels.clone();
    labels.extend(desired.identity.labels());
    let selects_members = |selector: &Option<LabelSelector>| {
        let selector = selector.clone().and_then(|it| Selector::try_from(it).ok());
        selector.is_some_and(|it| it.matches(&labels))
    };
    let spread = template.topology_spread_constraints.iter().flatten();
    let anti_affinity = template.affinity.as_ref().and_then(|it| it.pod_anti_affinity.as_ref());
    let terms = anti_affinity.into_iter().flat_map(|it| {
        let preferred = it.preferred_during_scheduling_ignored_during_execution.iter().flatten();
        let required = it.required_during_scheduling_ignored_during_execution.iter().flatten();
        required.chain(preferred.map(|it| &it.pod_affinity_term))
    });
    let rules: [(_, Vec<_>); 2] = [
        ("topologySpreadConstraints", spread.map(|it| &it.label_selector).collect()),
        ("affinity.podAntiAffinity", terms.map(|it| &it.label_selector).collect()),
    ];
    let is_ineffective =
        |it: &[&Option<_>]| !it.is_empty() && !it.iter().any(|it| selects_members(it));
    let (field, _) = rules.iter().find(|(_, selectors)| is_ineffective(selectors))?;
    Some(format!(
        "No labelSelector in spec.podTemplate.{field} selects the members, which have the label \
         app.kubernetes.io/instance={}. ",
        desired.identity.name
    ))
}
