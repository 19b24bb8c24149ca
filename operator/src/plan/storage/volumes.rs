//! Plans PVC expansion, and reports storage changes that cannot be applied.
//!
//! Expansion touches no pod and does not wait for healthy members, because a member with a full disk may need it to
//! recover. The API server decides whether the StorageClass allows it.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::outdated_volumes;
use crate::{
    etcd::exit_cause::ExitCause,
    k8s::quantity,
    observe::{ClaimView, Observed, PodView},
    plan::{Action, Waiting, membership::data_loss::last_exit_cause},
    resources::stateful_set::LARGEST_SPEC_SIZE_ANNOTATION,
    validate::Desired,
};

pub(in crate::plan) fn expand_next_volume(
    desired: &Desired,
    observed: &Observed,
) -> Option<Action> {
    let desired_size = &desired.storage_size;
    // An unbound PVC cannot be expanded yet.
    let differs = |claim: &ClaimView| {
        let larger =
            claim.requested.as_ref().is_some_and(|size| quantity::is_less(size, desired_size));
        // A request that the storage could not satisfy may be lowered, as long as it stays above the current capacity.
        let asked_too_much =
            claim.requested.as_ref().is_some_and(|size| quantity::is_less(desired_size, size));
        let has_less =
            claim.capacity.as_ref().is_some_and(|size| quantity::is_less(size, desired_size));
        // A statically provisioned volume may be larger than its request, and cannot be expanded.
        let has_enough = claim.capacity.is_some() && !has_less;
        (larger && !has_enough) || (asked_too_much && has_less)
    };
    let mut claims: Vec<_> =
        expandable_claims(desired, observed).filter(|(_, it)| !it.terminating).collect();
    // Full disks come first, because a PVC whose expansion is rejected holds up those after it.
    claims.sort_by_key(|(ordinal, _)| {
        !observed.pods.get(ordinal).is_some_and(is_down_with_full_disk)
    });
    claims.into_iter().find_map(|(&ordinal, claim)| {
        // A PVC that was already enlarged by hand keeps its size. The patch only clears the record of its first size.
        let enlarged = claim.requested.as_ref();
        let enlarged =
            enlarged.filter(|_| outdated_volumes::was_created_smaller_than_spec(desired, claim));
        let size = if differs(claim) { desired_size } else { enlarged? };
        Some(Action::GrowVolume { ordinal, uid: claim.uid.clone(), size: size.0.clone() })
    })
}

/// Returns the expansion that must not wait for the planned `action`. That action may be blocked for a long time, even
/// by the full disk itself: etcd rejects new members while a voter is down.
pub(in crate::plan) fn expansion_if_blocked(
    desired: &Desired,
    observed: &Observed,
    action: Option<&Action>,
) -> Option<Action> {
    action.filter(|it| !matches!(it, Action::GrowVolume { .. }))?;
    expand_next_volume(desired, observed)
}

fn is_down_with_full_disk(pod: &PodView) -> bool {
    !pod.ready && last_exit_cause(pod) == Some(ExitCause::DiskFull)
}

pub(crate) fn are_volumes_expanding(desired: &Desired, observed: &Observed) -> bool {
    let is_small = |size: &Quantity| quantity::is_less(size, &desired.storage_size);
    expandable_claims(desired, observed).any(|(_, it)| it.capacity.as_ref().is_some_and(is_small))
}

/// Returns the bound PVCs that may be expanded. Skips PVCs that will be replaced to change their StorageClass, because
/// the old class often cannot expand volumes. Skips none while a `NOSPACE` alarm or a full disk blocks the replacement.
fn expandable_claims<'a>(
    desired: &'a Desired,
    observed: &'a Observed,
) -> impl Iterator<Item = (&'a u32, &'a ClaimView)> {
    let is_full =
        observed.has_nospace_alarm() || observed.pods.values().any(is_down_with_full_disk);
    let stays = move |claim| {
        is_full
            || !outdated_volumes::needs_pvc_replacement(desired, claim)
            || !outdated_volumes::needs_storage_class_change(desired, claim)
    };
    observed.claims.iter().filter(move |(_, claim)| claim.bound && stays(claim))
}

/// Reports a spec edit that changes the StorageClass or shrinks the volumes, if the operator cannot apply that edit.
pub(in crate::plan) fn find_unsupported_storage_edit(
    desired: &Desired,
    observed: &Observed,
) -> Option<Waiting> {
    let database = outdated_volumes::database_size_if_too_large_to_shrink(desired, observed);
    let mut claims = observed.claims.values();
    if database.is_none()
        && claims.any(|claim| outdated_volumes::needs_pvc_replacement(desired, claim))
    {
        return None;
    }
    let wanted = desired.storage_class.as_ref().filter(|_| database.is_none());
    let mut classes = observed.claims.values().filter_map(|claim| claim.class.as_ref());
    if let Some((wanted, has)) = wanted.zip(classes.find(|has| Some(*has) != wanted)) {
        return Some(Waiting::StorageClassRefused { wanted: wanted.clone(), has: has.clone() });
    }
    // PVCs that were expanded by hand are not an error if the size in the spec was never lowered.
    let earlier =
        desired.claims.annotations.get(LARGEST_SPEC_SIZE_ANNOTATION).cloned().map(Quantity);
    if earlier.is_some_and(|earlier| !quantity::is_less(&desired.storage_size, &earlier)) {
        return None;
    }
    // A pre-provisioned volume may be larger than requested.
    let sizes = observed.claims.values().filter_map(|claim| {
        let (has, asked) = (claim.capacity.as_ref(), claim.requested.as_ref());
        let lasting = has.zip(asked).map(|(has, asked)| quantity::min_quantity(has, asked));
        lasting.or(asked).or(has)
    });
    let has = largest_quantity(sizes).or(observed.status.volume_size.as_ref())?.clone();
    let is_shrunk = quantity::is_less(&desired.storage_size, &has);
    let wanted = desired.storage_size.0.clone();
    is_shrunk.then_some(Waiting::VolumeShrinkRefused { wanted, has: has.0, database })
}

/// Returns the largest size that any PVC requests, or the size in the status if there are no PVCs.
pub(crate) fn largest_volume_size(observed: &Observed) -> Option<Quantity> {
    let claims = observed.claims.values();
    let requested = largest_quantity(claims.filter_map(|claim| claim.requested.as_ref()));
    let size = requested.or(observed.status.volume_size.as_ref())?.clone();
    Some(quantity::round_up_to_whole_number(size))
}

fn largest_quantity<'a>(sizes: impl Iterator<Item = &'a Quantity>) -> Option<&'a Quantity> {
    sizes.reduce(quantity::max_quantity)
}

/// Returns the largest request, or the size in the spec if that is larger and every volume already has that capacity.
pub(crate) fn reported_volume_size(desired: &Desired, observed: &Observed) -> Option<Quantity> {
    let (largest, wanted) = (largest_volume_size(observed)?, &desired.storage_size);
    let has_enough = |claim: &ClaimView| {
        claim.capacity.as_ref().is_some_and(|it| !quantity::is_less(it, wanted))
    };
    let is_met = quantity::is_less(&largest, wanted) && observed.claims.values().all(has_enough);
    Some(if is_met { wanted.clone() } else { largest })
}
