//! Compares the members, volumes, etcd version and pods with the spec.
//!
//! Invariant: the result depends on observed facts, never on the plan. It is therefore the same while the cluster is
//! paused, outside a maintenance window, or busy with something else.

use crate::{
    api::version::EtcdVersion,
    observe::{Observed, PodView},
    plan::are_volumes_expanding,
    resources::stateful_set::POD_TEMPLATE_RENDERER_VERSION,
    validate::Desired,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpecMismatch {
    /// A member is missing, surplus, or still a learner.
    Members,
    VolumeReplacement,
    ExternalMembers,
    Version,
    /// A pod lacks a spec edit or the current CAs.
    Pods,
    VolumeSize,
}

impl SpecMismatch {
    pub(super) fn find(desired: &Desired, observed: &Observed) -> Option<Self> {
        let members = observed.membership.members().unwrap_or_default().iter();
        let mut roles: Vec<_> = members
            .map(|it| (desired.identity.ordinal_of_member(&it.peer_urls), it.learner))
            .collect();
        let has_external_members = roles.iter().any(|(ordinal, _)| ordinal.is_none());
        roles.retain(|(ordinal, _)| ordinal.is_some());
        roles.sort_unstable();
        let are_members_wrong = observed.membership.members().is_some()
            && !roles.into_iter().eq((0..desired.size).map(|it| (Some(it), false)));
        [
            (Self::Members, are_members_wrong),
            (Self::VolumeReplacement, observed.has_outdated_pvc(desired)),
            (Self::ExternalMembers, has_external_members),
            (Self::Version, has_other_version(desired, observed)),
            (Self::Pods, observed.pods.values().any(|pod| lacks_spec_edit(desired, pod))),
            (Self::VolumeSize, are_volumes_expanding(desired, observed)),
        ]
        .into_iter()
        .find_map(|(mismatch, applies)| applies.then_some(mismatch))
    }

    /// Whether the operator resolves the mismatch by adding and removing members.
    pub(super) fn needs_membership_change(self) -> bool {
        matches!(self, Self::Members | Self::VolumeReplacement)
    }

    pub(super) fn reason_and_message(self) -> (&'static str, &'static str) {
        match self {
            Self::Members => ("Scaling", "members are being added or removed"),
            Self::VolumeReplacement => ("Scaling", "members are moving to new volumes"),
            Self::ExternalMembers => ("OtherMembers", "the cluster has external members"),
            Self::Version => ("Upgrading", "a member runs another etcd version than spec.version"),
            Self::Pods => ("Upgrading", "members are being restarted"),
            Self::VolumeSize => ("Resizing", "volumes are being resized"),
        }
    }
}

fn has_other_version(desired: &Desired, observed: &Observed) -> bool {
    let wanted = desired.postponed_version.unwrap_or(desired.version);
    let reports = observed.reports.values().flatten();
    let mut running = reports.filter_map(|it| it.version.parse::<EtcdVersion>().ok());
    desired.downgrade.is_some() || running.any(|it| it != wanted)
}

/// The template hash of a pod from another operator release may differ without any edit, so only its TLS settings count.
fn lacks_spec_edit(desired: &Desired, pod: &PodView) -> bool {
    pod.template.as_ref() != Some(&desired.template_hash)
        && (pod.rendering == POD_TEMPLATE_RENDERER_VERSION
            || pod.tls != desired.tls.as_ref().map(|it| it.mode)
            || pod.accepted != desired.accepted)
}
