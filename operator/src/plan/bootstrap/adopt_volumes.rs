//! Adopts the PVCs left behind by a deleted cluster with the same name, one at a time.
//!
//! Invariants: no member starts before all PVCs are adopted. Until the status lists the members, the membership is read
//! from the PVCs. The user's approval works only once, because an adopted PVC no longer belongs to the deleted cluster.

use crate::{
    api::version::{EtcdVersion, RunningVersions},
    observe::Observed,
    plan::{Plan, RestoreStep, Waiting},
    validate::Desired,
};

/// Plans the adoption of the next PVC, or reports what blocks it. Returns `None` if there is nothing to adopt.
pub(in crate::plan) fn plan(desired: &Desired, observed: &Observed) -> Option<Plan> {
    let (ordinal, next) = observed.left.first_key_value()?;
    let name = desired.identity.name.clone();
    let wait = |why| Plan::wait(Waiting::VolumesNotTaken { name, why });
    if let Some(why) = adoption_blocker(desired, observed) {
        return Some(wait(why));
    }
    let step = RestoreStep::TakeOver { ordinal: *ordinal, claim: next.uid.clone() };
    let waiting = wait("the operator is still adopting the PVCs, one at a time".to_owned());
    Some(Plan { restoring: Some(step), ..waiting })
}

fn adoption_blocker(desired: &Desired, observed: &Observed) -> Option<String> {
    let identity = &desired.identity;
    let doomed = observed.left.iter().find(|(_, it)| it.terminating || it.owned);
    if let Some((ordinal, _)) = doomed {
        let claim = identity.pvc_name(*ordinal);
        return Some(format!(
            "PVC {claim} is about to be deleted together with the earlier cluster"
        ));
    }
    let annotated = observed.left.values().filter(|it| it.data_of.is_some()).count();
    for (ordinal, claim) in &observed.left {
        let name = identity.pvc_name(*ordinal);
        match &claim.data_of {
            // A new member's PVC is annotated only once the member answers. Half of the members overlap every quorum.
            None if annotated * 2 >= observed.left.len() => {
                return Some(format!(
                    "PVC {name} does not record which member's data it holds, probably because \
                     that member had just joined. If all other PVCs of the earlier cluster still \
                     exist, delete PVC {name}. The operator then replaces the member, or \
                     advises a quorum recovery if too few voters remain"
                ));
            }
            None => {
                return Some(format!(
                    "PVC {name} does not record which member's data it holds. Instead of adopting \
                     the PVC, {RESTORE_FROM_PVC_ADVICE}"
                ));
            }
            Some(data) if data.claim != claim.uid => {
                return Some(format!(
                    "PVC {name} is a copy of the original PVC, so its data may be older or newer \
                     than the other members' data. Instead of adopting the PVC, \
                     {RESTORE_FROM_PVC_ADVICE}"
                ));
            }
            Some(data) if data.over_tls && desired.tls.is_none() => {
                let why = "the earlier cluster's members used peer TLS. Set spec.tls as it was in \
                    that cluster";
                return Some(why.to_owned());
            }
            Some(_) => {}
        }
    }
    check_version_compatible(desired, observed)
}

const RESTORE_FROM_PVC_ADVICE: &str = "restore its data into an EtcdCluster with another name. Set \
     spec.bootstrap.restore.store to the PVC, and spec.bootstrap.restore.file to the path of \
     member/snap/db on that PVC";

/// Returns an error message unless `spec.version` is the version that last ran on the volumes, or a valid upgrade from
/// it.
fn check_version_compatible(desired: &Desired, observed: &Observed) -> Option<String> {
    let data = observed.left.values().filter_map(|it| it.data_of.as_ref());
    let versions: Vec<EtcdVersion> = data.filter_map(|it| it.version.parse().ok()).collect();
    let latest = versions.iter().copied().max()?;
    let running = RunningVersions { latest, earliest: versions.into_iter().min()? };
    let target = desired.version;
    let is_refused = running.is_minor_downgrade(target) || running.check_change_to(target).is_err();
    is_refused.then(|| {
        format!(
            "the earlier cluster's members ran etcd {latest}. Set spec.version \
        to that version first"
        )
    })
}
