//! Volumes that grow with the spec.
//!
//! Owns: when a claim is asked to be larger, and which size volumes have by now.
//! Always holds: no pod is touched. Growing a volume harms nobody, so it does not wait for anybody to
//! be healthy: a member whose disk is full needs nothing more than this.
//! Deliberately does not know: whether a class allows it; the API server does.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::{Action, Waiting};
use crate::{
    observe::{ClaimView, Observed},
    quantity,
    resources::stateful_set::LARGEST_SPEC_SIZE,
    validate::Desired,
};

/// What is to be done about sizes, when nothing more urgent is.
pub(super) fn grow(desired: &Desired, observed: &Observed) -> Option<Action> {
    let wanted = &desired.storage_size;
    // What is not bound yet cannot grow yet.
    let differs = |claim: &ClaimView| {
        let larger = claim.requested.as_ref().is_some_and(|size| quantity::less(size, wanted));
        // A request that storage could not meet may be lowered, to more than the volume has.
        let asked_too_much =
            claim.requested.as_ref().is_some_and(|size| quantity::less(wanted, size));
        let has_less = claim.capacity.as_ref().is_some_and(|size| quantity::less(size, wanted));
        larger || (asked_too_much && has_less)
    };
    let mut claims = observed.claims.iter();
    let small = claims.find(|(_, claim)| claim.bound && !claim.terminating && differs(claim));
    small.map(|(ordinal, claim)| Action::GrowVolume {
        ordinal: *ordinal,
        uid: claim.uid.clone(),
        size: wanted.0.clone(),
    })
}

/// Whether volumes are still to become as large as is wanted.
pub(crate) fn are_growing(desired: &Desired, observed: &Observed) -> bool {
    let is_small = |size: &Quantity| quantity::less(size, &desired.storage_size);
    let mut claims = observed.claims.values().filter(|claim| claim.bound);
    claims.any(|claim| claim.capacity.as_ref().is_some_and(is_small))
}

/// What the spec asks of volumes and they cannot do. The API server lets it through: see [`crate::api`].
pub(super) fn refused(desired: &Desired, observed: &Observed) -> Option<Waiting> {
    let wanted = desired.storage_class.as_ref();
    let mut classes = observed.claims.values().filter_map(|claim| claim.class.as_ref());
    if let Some((wanted, has)) = wanted.zip(classes.find(|has| Some(*has) != wanted)) {
        return Some(Waiting::StorageClassRefused { wanted: wanted.clone(), has: has.clone() });
    }
    // Claims that were enlarged from outside are no fault of a spec that was never lowered.
    let earlier = desired.claims.annotations.get(LARGEST_SPEC_SIZE).cloned().map(Quantity);
    if earlier.is_some_and(|earlier| !quantity::less(&desired.storage_size, &earlier)) {
        return None;
    }
    // A disk that somebody has given may be larger than was asked for.
    let sizes = observed.claims.values().filter_map(|claim| {
        let (has, asked) = (claim.capacity.as_ref(), claim.requested.as_ref());
        let both = has.zip(asked);
        let lasting = both.map(|(has, asked)| quantity::smaller(has, asked));
        lasting.or(asked).or(has)
    });
    let has = largest(sizes);
    let has = has.or(observed.status.volume_size.as_ref())?.clone();
    quantity::less(&desired.storage_size, &has).then(|| Waiting::VolumeShrinkRefused {
        wanted: desired.storage_size.0.clone(),
        has: has.0,
    })
}

/// The largest size that a volume has; the one that was reported last when there is none.
pub(crate) fn largest_volume(observed: &Observed) -> Option<Quantity> {
    let claims = observed.claims.values();
    let requested = largest(claims.filter_map(|claim| claim.requested.as_ref()));
    let size = requested.or(observed.status.volume_size.as_ref())?.clone();
    Some(quantity::in_whole_units(size))
}

fn largest<'a>(sizes: impl Iterator<Item = &'a Quantity>) -> Option<&'a Quantity> {
    sizes.reduce(quantity::larger)
}
