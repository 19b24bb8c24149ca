//! Detects members that still run on a deleted PVC, whose data lasts only as long as their pod.

use super::data_loss::is_running_from_current_pvc;
use crate::{
    api::MemberStatus,
    observe::{ClaimView, DroppedMemberDataRetention, Observed, PodView, parse_member_id},
    validate::Desired,
};

/// Whether deleting this member's pod would lose its data, because its PVC was deleted.
pub(in crate::plan) fn would_pod_deletion_lose_data(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> bool {
    let member = desired.identity.member_name(ordinal);
    let known = observed.membership.members();
    // The status entry may belong to the previous member with this name.
    let is_member =
        |id: &str| known.is_none_or(|all| all.iter().any(|it| format!("{:x}", it.id) == id));
    let records = observed.status.members.iter();
    let mut records = records.filter(|it| it.name == member && is_member(&it.id));
    !is_data_of_former_member_dispensable(observed, ordinal)
        && is_claim_deleted(observed, ordinal, records.next())
}

/// A member that is removed while it is cut off keeps running, or seems to if its node is dead. Its pod may go if the
/// operator has retained the volume, or a voter has the data.
fn is_data_of_former_member_dispensable(observed: &Observed, ordinal: u32) -> bool {
    let claim = observed.claims.get(&ordinal);
    let recorded = claim.and_then(|it| parse_member_id(&it.data_of.as_ref()?.member));
    let is_retained =
        recorded.and(claim).is_some_and(|it| it.kept == Some(DroppedMemberDataRetention::Volume));
    // If the PVC was force-deleted, only the member itself still tells whose data the pod holds.
    let owner = recorded.or(observed.status_response_by_ordinal(ordinal).map(|it| it.member_id));
    let members = owner.zip(observed.membership.members());
    members.is_some_and(|(owner, all)| all.iter().all(|it| it.id != owner))
        && (is_retained || has_voter_with_durable_data(observed))
}

pub(crate) fn name_of_member_with_deleted_pvc(
    desired: &Desired,
    observed: &Observed,
) -> Option<String> {
    members_with_deleted_pvc(desired, observed).next().map(|it| it.name.clone())
}

pub(in crate::plan) fn members_with_deleted_pvc<'a>(
    desired: &'a Desired,
    observed: &'a Observed,
) -> impl Iterator<Item = &'a MemberStatus> {
    observed.status.members.iter().filter(|member| {
        let ordinal = desired.identity.ordinal_of_name(&member.name);
        ordinal.is_some_and(|ordinal| {
            let pod = observed.pods.get(&ordinal).filter(|pod| !pod.terminating);
            // A container that was killed is about to restart.
            let has_data = pod.is_some_and(PodView::has_run);
            has_data && is_claim_deleted(observed, ordinal, Some(member))
        })
    })
}

/// Whether the PVC with the member's data was deleted. There are two signs:
/// - That PVC is terminating.
/// - The member still serves, but its PVC is missing or was recreated.
pub(in crate::plan) fn is_claim_deleted(
    observed: &Observed,
    ordinal: u32,
    member: Option<&MemberStatus>,
) -> bool {
    let known = member.and_then(|member| member.volume.as_ref());
    let runs = observed.pods.get(&ordinal).is_some_and(PodView::is_running_and_not_deleted);
    let serves = runs && observed.status_response_by_ordinal(ordinal).is_some();
    let id = member.and_then(|it| parse_member_id(&it.id));
    let has_run_as_voter = id.is_some_and(|id| is_voter(observed, id))
        && observed.pods.get(&ordinal).is_some_and(PodView::has_run);
    let is_mounted = || is_running_from_current_pvc(observed, ordinal);
    match (observed.claims.get(&ordinal), known) {
        (Some(claim), _) if claim.terminating && is_mounted() => true,
        (Some(claim), Some(known)) if claim.uid == *known => claim.terminating,
        // A voter has the data even if it never answered the operator, as when it stopped right after its promotion.
        (Some(claim), None) if claim.terminating && has_run_as_voter => true,
        // The status has no UID to compare yet. An unbound PVC under a serving member must have been recreated.
        (Some(claim), None) => serves && (claim.terminating || !claim.has_persistent_volume()),
        _ => serves,
    }
}

/// Whether `id` is a voter in the last known membership. A member's own response is not enough, because a removed member
/// can keep responding.
pub(super) fn is_voter(observed: &Observed, id: u64) -> bool {
    match observed.membership.members() {
        Some(members) => members.iter().any(|it| it.id == id && !it.learner),
        None => observed.member_status_by_id(id).is_some_and(|it| !it.learner),
    }
}

/// Whether the PVC on which the member last responded is gone or already replaced.
pub(super) fn has_member_lost_volume(observed: &Observed, ordinal: u32, id: u64) -> bool {
    let claim = observed.claims.get(&ordinal);
    let record = observed.member_status_by_id(id);
    let known = record.and_then(|record| record.volume.as_ref());
    claim.is_none_or(|claim| {
        !claim.has_persistent_volume() || known.is_some_and(|known| claim.uid != *known)
    })
}

/// Whether the PVC `claim` is terminating and its volume is not retained. The data is then lost as soon as the pod that
/// mounts the PVC is deleted.
pub(in crate::plan) fn is_deleted_without_retaining_volume(claim: &ClaimView) -> bool {
    claim.terminating && claim.bound && claim.kept.is_none()
}

/// Whether some responding voter has a durable copy of the data: it is an external member, or its PVC was not deleted.
pub(super) fn has_voter_with_durable_data(observed: &Observed) -> bool {
    ordinal_of_voter_with_intact_pvc(observed).is_some()
        || observed.external_members.reports().any(|it| is_voter(observed, it.member_id))
}

/// Returns the ordinal of a responding voter that still has the PVC on which it last responded.
pub(in crate::plan) fn ordinal_of_voter_with_intact_pvc(observed: &Observed) -> Option<u32> {
    observed.claims.iter().find_map(|(&ordinal, claim)| {
        let voter = observed
            .status_response_by_ordinal(ordinal)
            .filter(|it| is_voter(observed, it.member_id))?;
        (!claim.terminating && !has_member_lost_volume(observed, ordinal, voter.member_id))
            .then_some(ordinal)
    })
}
