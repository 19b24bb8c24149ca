//! Computes `status.failureTolerance` and the condition `MembersSpread`.
//!
//! The tolerance keeps its value while members are added or removed, so the planner knows what the cluster could survive
//! before the change. The condition follows the voters throughout. Both keep their values while a voter has no node.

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

/// Returns the voters' ordinals, if all are managed members and have a node.
fn placed_voters(desired: &Desired, observed: &Observed) -> Option<Vec<u32>> {
    let voters = observed.membership.members()?.iter().filter(|it| !it.learner);
    let ordinals = voters.map(|it| {
        let ordinal = desired.identity.ordinal_of_member(&it.peer_urls)?;
        Node.of_pod(observed, ordinal).map(|_| ordinal)
    });
    let mut voters = ordinals.collect::<Option<Vec<u32>>>()?;
    voters.sort_unstable();
    (voters.len() >= MIN_SIZE as usize).then_some(voters)
}

fn is_settled(desired: &Desired, observed: &Observed, voters: &[u32]) -> bool {
    voters.iter().copied().eq(0..desired.size)
        && observed.membership.members().is_some_and(|it| it.len() == voters.len())
}

fn tolerance_of(observed: &Observed, voters: &[u32]) -> FailureTolerance {
    let knows_zones = voters.iter().all(|it| Zone.of_pod(observed, *it).is_some());
    FailureTolerance {
        nodes: Node.tolerance(observed, voters),
        zones: knows_zones.then(|| Zone.tolerance(observed, voters)),
    }
}

pub(in crate::report) fn failure_tolerance(
    desired: &Desired,
    observed: &Observed,
) -> Option<FailureTolerance> {
    let settled = placed_voters(desired, observed).filter(|it| is_settled(desired, observed, it));
    let current = settled.map(|voters| tolerance_of(observed, &voters));
    current.or(observed.status.failure_tolerance).filter(|_| desired.size >= MIN_SIZE)
}

pub(super) fn members_spread_condition(
    desired: &Desired,
    observed: &Observed,
) -> Option<Condition> {
    failure_tolerance(desired, observed)?;
    let Some(voters) = placed_voters(desired, observed) else {
        return observed.status.conditions.iter().find(|it| it.type_ == MEMBERS_SPREAD).cloned();
    };
    let tolerance = tolerance_of(observed, &voters);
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
        "the cluster loses quorum if {noun} {} fails, because it runs {}. {remedy}",
        domain.of_pod(observed, last)?,
        names.join(", "),
    ))
}
