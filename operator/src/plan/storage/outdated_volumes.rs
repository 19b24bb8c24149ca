//! Finds the PVCs that must be replaced, because the user has changed the StorageClass or lowered the size.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use crate::{
    api::extra_wal_disk_bytes,
    cluster::defaults::database_capacity_bytes,
    etcd::Member,
    k8s::quantity,
    observe::{ClaimView, DroppedMemberDataRetention, Observed},
    plan::ClusterWithKnownMembers,
    resources::stateful_set::{LARGEST_SPEC_SIZE_ANNOTATION, PVC_REPLACEMENT_ALLOWED_ANNOTATION},
    validate::Desired,
};

/// Whether the operator may replace PVCs to apply a new StorageClass or a smaller size. See
/// [`PVC_REPLACEMENT_ALLOWED_ANNOTATION`].
fn is_pvc_replacement_allowed(desired: &Desired) -> bool {
    desired.claims.annotations.contains_key(PVC_REPLACEMENT_ALLOWED_ANNOTATION)
}

pub(in crate::plan) fn needs_pvc_replacement(desired: &Desired, claim: &ClaimView) -> bool {
    // A retained PVC is never deleted, so a new member would get it again.
    claim.kept != Some(DroppedMemberDataRetention::Claim)
        && (needs_storage_class_change(desired, claim) || is_oversized(desired, claim))
}

pub(in crate::plan) fn has_outdated_volume(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
) -> bool {
    let claim = cluster.observed.claims.get(&ordinal);
    claim.is_some_and(|claim| needs_pvc_replacement(cluster.desired, claim))
}

pub(in crate::plan) fn voters_with_outdated_pvc<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
) -> impl Iterator<Item = (u32, &'a Member)> {
    cluster.voters().filter(|(ordinal, _)| has_outdated_volume(cluster, *ordinal))
}

pub(in crate::plan) fn needs_storage_class_change(desired: &Desired, claim: &ClaimView) -> bool {
    claim.class.is_some()
        && desired.storage_class.is_some()
        && has_outdated_storage_class(desired, claim)
}

/// Whether `claim` has no volume, and the user has since asked for another StorageClass. It may never be bound.
pub(in crate::plan) fn is_unbound_despite_corrected_class(
    desired: &Desired,
    claim: &ClaimView,
) -> bool {
    !claim.has_persistent_volume()
        && !claim.terminating
        && desired.storage_class.is_some()
        && has_outdated_storage_class(desired, claim)
}

fn has_outdated_storage_class(desired: &Desired, claim: &ClaimView) -> bool {
    let desired_class = desired.storage_class.as_deref().unwrap_or_default();
    is_pvc_replacement_allowed(desired)
        && claim.class != desired.storage_class
        && originally_requested_class_and_size(claim)
            .is_none_or(|(class, _)| class != desired_class)
}

/// Whether the PVC `claim` must be replaced with a smaller one because the user lowered the size in the spec. A PVC
/// that exceeds the spec only because someone enlarged it by hand does not count.
fn is_oversized(desired: &Desired, claim: &ClaimView) -> bool {
    can_replace_with_smaller_pvc(desired, claim)
        && is_claim_oversized_after_size_decrease(desired, claim)
}

fn is_claim_oversized_after_size_decrease(desired: &Desired, claim: &ClaimView) -> bool {
    let exceeds_spec = |size: &Quantity| quantity::is_less(&desired.storage_size, size);
    let largest = desired.claims.annotations.get(LARGEST_SPEC_SIZE_ANNOTATION);
    largest.is_some_and(|it| exceeds_spec(&Quantity(it.clone())))
        && claim.requested.as_ref().is_some_and(exceeds_spec)
        && claim.capacity.as_ref().is_none_or(exceeds_spec)
}

fn can_replace_with_smaller_pvc(desired: &Desired, claim: &ClaimView) -> bool {
    is_pvc_replacement_allowed(desired)
        && originally_requested_class_and_size(claim)
            .is_none_or(|(_, size)| size != desired.storage_size.0)
}

/// Returns the StorageClass and the size that the operator asked for, before any admission webhook changed them.
fn originally_requested_class_and_size(claim: &ClaimView) -> Option<(&str, &str)> {
    claim.created_for.as_ref()?.split_once('/')
}

/// Whether the size recorded on `claim` at its creation (`created_for`) is smaller than the spec's current size. If so,
/// the operator must clear `created_for`. Otherwise, if the user later lowered the spec to the recorded size, the PVC
/// would seem to have that size already and would not be replaced.
pub(super) fn was_created_smaller_than_spec(desired: &Desired, claim: &ClaimView) -> bool {
    originally_requested_class_and_size(claim).is_some_and(|(class, size)| {
        // The record is still needed if an admission webhook has changed the class.
        (class.is_empty() || claim.class.as_deref() == Some(class))
            && quantity::is_less(&Quantity(size.to_owned()), &desired.storage_size)
    })
}

/// Whether volumes may be replaced, and a PVC is larger than the lowered `spec.storage.size`. PVCs that are exempt from
/// replacement count too. Otherwise a new PVC would get the size of the largest existing PVC, and would be replaced
/// again.
fn has_oversized_claim(desired: &Desired, observed: &Observed) -> bool {
    is_pvc_replacement_allowed(desired)
        && observed.claims.values().any(|it| is_claim_oversized_after_size_decrease(desired, it))
}

/// Volumes shrink only if the database would use at most this percentage of the etcd quota on the smaller volume. The
/// margin leaves the database room to grow.
const MAX_QUOTA_USAGE_PERCENT_AFTER_SHRINK: i128 = 80;

/// If the largest database would not fit on the smaller volumes that the spec asks for, or did not when the user
/// asked, returns its size in bytes.
pub(in crate::plan) fn database_size_if_too_large_to_shrink(
    desired: &Desired,
    observed: &Observed,
) -> Option<i64> {
    let largest = observed.reports.values().flatten().map(|it| it.db_size).max()?;
    let volume = quantity::parse_as_whole_units(&desired.storage_size)?;
    let options = &desired.options;
    // etcd needs room for a second copy when it defragments or receives a snapshot.
    let quota = database_capacity_bytes(volume - extra_wal_disk_bytes(&options.flags)) / 2;
    let fits = i128::from(largest) * 100 <= quota * MAX_QUOTA_USAGE_PERCENT_AFTER_SHRINK;
    let is_refused = !fits || is_size_refused(desired, observed);
    (is_refused && has_oversized_claim(desired, observed)).then_some(largest)
}

fn is_size_refused(desired: &Desired, observed: &Observed) -> bool {
    observed.status.refused_volume_size.as_ref() == Some(&desired.storage_size.0)
}

/// Returns `status.refusedVolumeSize`. Without it, a compaction could start the replacement weeks after its refusal.
pub(crate) fn refused_volume_size(desired: &Desired, observed: &Observed) -> Option<String> {
    let is_refused = is_size_refused(desired, observed)
        || database_size_if_too_large_to_shrink(desired, observed).is_some();
    is_refused.then(|| desired.storage_size.0.clone())
}

/// Whether the user has lowered `spec.storage.size` and the database fits, so that new PVCs get the smaller size.
pub(in crate::plan) fn should_shrink_volumes(desired: &Desired, observed: &Observed) -> bool {
    has_oversized_claim(desired, observed)
        && database_size_if_too_large_to_shrink(desired, observed).is_none()
}

fn claim_template(observed: &Observed) -> Option<&ClaimView> {
    observed.stateful_set.as_ref()?.claim_template.as_ref()
}

/// Whether the StatefulSet's volume claim template would create PVCs other than those that the spec asks for.
pub(in crate::plan) fn is_claim_template_outdated(desired: &Desired, observed: &Observed) -> bool {
    claim_template(observed).is_some_and(|template| {
        let size =
            template.requested.as_ref().filter(|_| can_replace_with_smaller_pvc(desired, template));
        desired.storage_class.is_some() && has_outdated_storage_class(desired, template)
            || size.is_some_and(|size| quantity::is_less(size, &desired.storage_size))
            || is_oversized(desired, template) && should_shrink_volumes(desired, observed)
    })
}

/// Whether the volume claim template is smaller than an existing PVC, although the database is too large to shrink the
/// volumes. The template must then be replaced: a PVC created from it would stay small, and could lower etcd's backend
/// quota below the database's size.
pub(in crate::plan) fn is_claim_template_too_small(desired: &Desired, observed: &Observed) -> bool {
    let size = claim_template(observed).and_then(|it| it.requested.as_ref());
    let exceeds_template = |other: &Option<Quantity>| {
        size.zip(other.as_ref()).is_some_and(|(size, other)| quantity::is_less(size, other))
    };
    let mut oversized = observed.claims.values().filter(|it| is_oversized(desired, it));
    database_size_if_too_large_to_shrink(desired, observed).is_some()
        && oversized.any(|it| exceeds_template(&it.requested) && exceeds_template(&it.capacity))
}

/// Whether the user has reverted or corrected a StorageClass, for example because it does not work. The volume
/// claim template then still names a class that neither the spec nor any bound PVC uses.
pub(in crate::plan) fn is_storage_class_change_reverted(
    desired: &Desired,
    observed: &Observed,
) -> bool {
    claim_template(observed).is_some_and(|template| {
        let bound = || observed.claims.values().filter(|it| it.bound);
        // A PVC gets the default class if the template names none, so only the lack of bound PVCs shows that there is none.
        (template.class.is_some() || bound().next().is_none())
            && has_outdated_storage_class(desired, template)
            && bound().all(|it| it.class != template.class)
    })
}

/// Whether `claim` is unbound and has a StorageClass that neither the spec nor the volume claim template names any
/// more. Such a PVC has no data, and may never be bound.
pub(in crate::plan) fn is_unbound_with_old_storage_class(
    desired: &Desired,
    observed: &Observed,
    claim: &ClaimView,
) -> bool {
    let class_of = |claim| originally_requested_class_and_size(claim).map(|(class, _)| class);
    let classes = class_of(claim).zip(claim_template(observed).and_then(class_of));
    !claim.has_persistent_volume()
        && !claim.terminating
        && has_outdated_storage_class(desired, claim)
        && classes.is_some_and(|(old, new)| old != new)
}
