//! Decides whether a spare may join, so that a serving voter can be replaced.

use super::{
    steps,
    target::{Departure, Leaver},
};
use crate::{
    observe::RestartRoom,
    plan::{
        ClusterWithKnownMembers, Waiting,
        pods::rollout,
        storage::{claim_template, outdated_volumes},
    },
};

/// Returns why a spare may not join for `leaver` now. Nor may a member leave on schedule then.
pub(super) fn why_replacement_must_wait(
    cluster: &ClusterWithKnownMembers<'_>,
    leaver: Leaver<'_>,
) -> Option<Waiting> {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let member = || desired.identity.member_name(leaver.ordinal);
    match leaver.why {
        // etcd rejects new members while a voter is unreachable.
        Departure::PvcDeleted => {
            steps::why_external_voter_blocks_member_add(cluster).or_else(|| {
                cluster.gate.unhealthy_voters().next()?;
                Some(Waiting::VolumeGoing { member: member() })
            })
        }
        Departure::VolumeOutdated => {
            let template = outdated_volumes::is_claim_template_outdated(desired, observed)
                .then(|| "the StatefulSet has the new volume claim template".to_owned());
            let why =
                template.or_else(|| rollout::describe_wait_before_disruption(cluster, &[]))?;
            let left = outdated_volumes::voters_with_outdated_pvc(cluster).count();
            Some(Waiting::VolumeReplacement { left, why })
        }
        Departure::CannotRestart if !claim_template::may_replace_serving_members(cluster) => {
            let why = format!(
                "no node that can mount the volume of {} fits its new pod, and no member is \
                 replaced during a NOSPACE alarm, a fence or a migration",
                member()
            );
            Some(Waiting::NoRoom { member: desired.identity.member_name(desired.size), why })
        }
        Departure::CannotRestart => {
            let why = rollout::describe_wait_before_disruption(cluster, &[])?;
            let left = observed.restart_room.values().filter(|it| **it == RestartRoom::Missing);
            Some(Waiting::VolumeReplacement { left: left.count(), why })
        }
        _ => rollout::describe_wait_before_disruption(cluster, &[])
            .map(|why| Waiting::Moving { member: member(), why }),
    }
}
