//! Computes `status.failureTolerance` and the condition `MembersSpread`.
//!
//! Both keep their values while a member has no node, or while members are added or removed. The planner thus knows
//! what the cluster could survive before a change.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::new_condition;
use crate::{
    api::{FailureTolerance, MEMBERS_SPREAD},
    observe::Observed,
    plan::placement::FailureDomain::{self, Node, Zone},
    validate::Desired,
};

/// A smaller cluster survives no failure, wherever its members are.
const MIN_SIZE: u32 = 3;

/// Returns the voters' ordinals, if the cluster has exactly its desired members and all have a node.
fn settled_voters(desired: &Desired, observed: &Observed) -> Option<Vec<u32>> {
    let members = observed.membership.members()?.iter();
    let ordinals = members.map(|it| {
        let ordinal = desired.identity.ordinal_of_member(&it.peer_urls)?;
        (!it.learner && ordinal < desired.size && Node.of_pod(observed, ordinal).is_some())
            .then_some(ordinal)
    });
    let mut voters = ordinals.collect::<Option<Vec<u32>>>()?;
    voters.sort_unstable();
    (voters.len() == desired.size as usize).then_some(voters)
}

pub(super) fn failure_tolerance(
    desired: &Desired,
    observed: &Observed,
) -> Option<FailureTolerance> {
    let current = settled_voters(desired, observed).map(|voters| {
        let knows_zones = voters.iter().all(|it| Zone.of_pod(observed, *it).is_some());
        FailureTolerance {
            nodes: Node.tolerance(observed, &voters),
            zones: knows_zones.then(|| Zone.tolerance(observed, &voters)),
        }
    });
    current.or(observed.status.failure_tolerance).filter(|_| desired.size >= MIN_SIZE)
}

pub(super) fn members_spread_condition(
    desired: &Desired,
    observed: &Observed,
) -> Option<Condition> {
    let tolerance = failure_tolerance(desired, observed)?;
    let Some(voters) = settled_voters(desired, observed) else {
        return observed.status.conditions.iter().find(|it| it.type_ == MEMBERS_SPREAD).cloned();
    };
    let crowded = |domain, reason| {
        let message = describe_crowded_domain(desired, observed, &voters, domain)?;
        Some(new_condition(MEMBERS_SPREAD, false, reason, message))
    };
    let spread = |message| Some(new_condition(MEMBERS_SPREAD, true, "Spread", message));
    match (tolerance.nodes, tolerance.zones) {
        (0, _) => crowded(Node, "MajorityOnOneNode"),
        (_, Some(0)) => crowded(Zone, "MajorityInOneZone"),
        (_, Some(_)) => spread("quorum survives the failure of any one node or zone"),
        (_, None) => {
            spread("quorum survives the failure of any one node. The nodes' zones are unknown")
        }
    }
}

fn describe_crowded_domain(
    desired: &Desired,
    observed: &Observed,
    voters: &[u32],
    domain: FailureDomain,
) -> Option<String> {
    let identity = &desired.identity;
    let beside = |ordinal: &u32| {
        let place = domain.of_pod(observed, *ordinal);
        voters.iter().filter(|it| domain.of_pod(observed, **it) == place).collect::<Vec<_>>()
    };
    let crowd = voters.iter().map(beside).max_by_key(Vec::len)?;
    let (last, noun) = (**crowd.last()?, domain.noun());
    let names: Vec<String> = crowd.iter().map(|it| identity.member_name(**it)).collect();
    Some(format!(
        "the cluster loses quorum if {noun} {} fails, because it runs {}. The operator moves no \
         member for this. Provide a {noun} without members, then recreate the pod of {}. If its \
         volume cannot follow, delete its PVC instead, and the operator replaces the member. For \
         details, run `kubectl etcd manual MembersSpread`",
        domain.of_pod(observed, last)?,
        names.join(", "),
        identity.member_name(last),
    ))
}
