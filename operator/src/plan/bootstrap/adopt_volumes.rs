//! Adopts the PVCs left behind by a deleted cluster with the same name, one at a time.
//!
//! Invariants: no member starts before all PVCs are adopted. Until the status lists the members, the membership is read
//! from the PVCs. The user's approval works only once, because an adopted PVC no longer belongs to the deleted cluster.
//!
//! Recreated PVCs may hold snapshots from different times. If all members started, older copies could elect a leader, and
//! a newer copy would diverge unnoticed. So exactly a quorum starts: an election then needs every vote, and the newest
//! log wins. The other members are held back ([`super::held_back`]), and are replaced once there is a quorum.

use serde_json::json;

use crate::{
    api::{
        Need, NextStep, StepAction, StepLoss,
        version::{EtcdVersion, RunningVersionRange},
    },
    cluster::identity::{ClusterIdentity, START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION},
    observe::{ClaimView, Observed, claims_of_last_members, parse_member_id},
    plan::{Plan, RestoreStep, Waiting, quorum_size, recovery::ranking::sort_best_copy_first},
    resources::{member_annotation::PvcMemberAnnotation, member_config},
    validate::Desired,
};

/// Plans the adoption of the next PVC, or reports what blocks it. Returns `None` if there is nothing to adopt.
pub(in crate::plan) fn plan_volume_adoption(
    desired: &Desired,
    observed: &Observed,
) -> Option<Plan> {
    let (ordinal, next) = observed.unadopted_claims.first_key_value()?;
    let name = desired.identity.name.clone();
    let wait = |why| Plan::wait(Waiting::VolumesNotTaken { name, why });
    // A restored pod would keep its deleted PVC from ever going away.
    let holds_deleted_pvc = |it| observed.unadopted_claims.get(it).is_some_and(|it| it.terminating);
    let obstacle = why_volumes_cannot_be_adopted(desired, observed);
    if let Some((why, options)) =
        obstacle.filter(|_| !observed.unadopted_pods.keys().any(holds_deleted_pvc))
    {
        return Some(Plan { options, ..wait(why) });
    }
    // Pods go first, because they would start as soon as the ConfigMap exists.
    let step = match observed.unadopted_pods.first_key_value() {
        Some((ordinal, pod)) => {
            RestoreStep::DeleteLeftPod { ordinal: *ordinal, pod: pod.uid.clone() }
        }
        None => RestoreStep::TakeOver {
            ordinal: *ordinal,
            claim: next.uid.clone(),
            held_back_member: member_to_hold_back(desired, observed, *ordinal),
        },
    };
    let waiting = wait("The operator is working through them, and you need not act".to_owned());
    Some(Plan { restoring: Some(step), ..waiting })
}

/// Returns the ID of the member on the PVC `next`, if that PVC was recreated and a quorum starts without it.
fn member_to_hold_back(desired: &Desired, observed: &Observed, next: u32) -> Option<String> {
    let mut claims = observed.claims.clone();
    claims.extend(observed.unadopted_claims.clone());
    let mut members = claims_of_last_members(&claims);
    // PVCs can be missing.
    let voters = members.len().max(usize::try_from(desired.size).unwrap_or(usize::MAX));
    sort_best_copy_first(desired, observed, &mut members, |(ordinal, ..)| *ordinal);
    let rank = members.iter().position(|(ordinal, ..)| *ordinal == next)?;
    let starting = members.iter().enumerate().filter(|(at, (ordinal, claim, data))| {
        let has_precedence = *at < rank || observed.claims.contains_key(ordinal);
        has_precedence && claim.held_back_member != parse_member_id(&data.member)
    });
    let (_, claim, data) = members[rank];
    (data.claim != claim.uid && starting.count() >= quorum_size(voters))
        .then(|| data.member.clone())
}

/// Removes the configuration files of held-back members from `plan`. etcd cannot start without its file.
pub(in crate::plan) fn remove_config_of_held_back_members(plan: &mut Plan, observed: &Observed) {
    for id in observed.claims.values().filter_map(|claim| claim.held_back_member) {
        if let Some(files) = &mut plan.config {
            files.retain(|_, file| member_config::member_id(file) != Some(id));
        }
    }
}

/// Whether `claim` may be a copy whose original runs in another namespace. The data has the original's peer URLs, so a
/// member that started from the copy would connect to the original's peers.
fn may_be_copy_from_other_namespace(
    identity: &ClusterIdentity,
    claim: &ClaimView,
    data: &PvcMemberAnnotation,
) -> bool {
    data.claim != claim.uid
        && match &claim.origin_namespace {
            Some(namespace) => *namespace != identity.namespace,
            // A provisioner names a volume after the UID of its first PVC.
            None => claim.volume != Some(format!("pvc-{}", data.claim)),
        }
}

/// The reason why an adoption is blocked, and the user's options.
type Obstacle = (String, Vec<NextStep>);

fn why_volumes_cannot_be_adopted(desired: &Desired, observed: &Observed) -> Option<Obstacle> {
    let identity = &desired.identity;
    let doomed = observed.unadopted_claims.iter().find(|(_, it)| it.terminating || it.owned);
    if let Some((ordinal, view)) = doomed {
        let claim = identity.pvc_name(*ordinal);
        let state = match view.terminating {
            true => "is being deleted",
            false => "is still owned by that cluster, so Kubernetes will delete it",
        };
        let why = format!(
            "PVC {claim} {state}. The operator cannot adopt such a PVC, and waits until it is gone"
        );
        return Some((why, Vec::new()));
    }
    let mut claims = observed.unadopted_claims.iter();
    claims
        .find_map(|(ordinal, claim)| why_pvc_cannot_be_adopted(desired, observed, *ordinal, claim))
        .or_else(|| why_version_is_incompatible(desired, observed))
}

fn why_pvc_cannot_be_adopted(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
    claim: &ClaimView,
) -> Option<Obstacle> {
    let (identity, name) = (&desired.identity, desired.identity.pvc_name(ordinal));
    let annotated = observed.unadopted_claims.values().filter(|it| it.data_of.is_some()).count();
    let impossible = |why| (why, options_without_adoption(observed));
    Some(match &claim.data_of {
        // A new member's PVC is annotated only once the member answers. Half of the members overlap every quorum.
        None if annotated * 2 >= observed.unadopted_claims.len() => {
            let why = format!(
                "PVC {name} has no member ID annotation, probably because its member had just \
                 joined. If all other PVCs of that cluster still exist, delete this PVC. The \
                 operator will then replace the member or offer a quorum recovery. If any PVC \
                 is missing, delete nothing: restore the PVC with the highest revision into an \
                 EtcdCluster with another name"
            );
            let goal = "adopt the other PVCs, if none is missing";
            let step = NextStep::new(goal, StepLoss::OneCopy, [StepAction::delete("pvc", name)]);
            (why, [step].into_iter().chain(options_without_adoption(observed)).collect())
        }
        None => impossible(format!(
            "PVC {name} has no member ID annotation, so the adoption is impossible. \
             {RESTORE_FROM_PVC_ADVICE}"
        )),
        Some(data) if may_be_copy_from_other_namespace(identity, claim, data) => {
            let origin = claim.origin_namespace.as_ref();
            let origin =
                origin.map_or("an unknown namespace".to_owned(), |it| format!("namespace {it}"));
            impossible(format!(
                "PVC {name} is a copy of a PVC in {origin}, and its member would connect to the \
                 members there. The adoption is therefore impossible. {RESTORE_FROM_PVC_ADVICE}"
            ))
        }
        Some(data) if data.over_tls && desired.tls.is_none() => {
            let why = "That cluster's members used peer TLS, but this EtcdCluster disables \
                TLS. Set spec.tls as in the deleted cluster's manifest";
            let patch = StepAction::patch_spec(&json!({"tls": {"mode": "Required"}}));
            (why.to_owned(), vec![NextStep::harmless("enable TLS", patch)])
        }
        Some(_) => return None,
    })
}

fn options_without_adoption(observed: &Observed) -> Vec<NextStep> {
    let copy =
        NextStep::new("use the old data", StepLoss::RecentWrites, [Need::RestoredCopy.action()]);
    let uid = observed.approved_predecessor.iter();
    let start_empty = uid.map(|uid| {
        let actions = [
            StepAction::remove_annotation(USE_VOLUMES_ANNOTATION),
            StepAction::annotate(START_EMPTY_ANNOTATION, uid),
        ];
        NextStep::new("start without the data", StepLoss::AllData, actions)
    });
    [copy].into_iter().chain(start_empty).collect()
}

const RESTORE_FROM_PVC_ADVICE: &str = "To use the old data, create an EtcdCluster with another \
    name. Set spec.bootstrap.restore.store.volume.claimName to the PVC of a former voter. Set \
    spec.bootstrap.restore.file to DIRECTORY/member/snap/db, where DIRECTORY is the data directory \
    that the member last used. To start without the data, remove the annotation \
    etcd.etcd.io/use-volumes, and approve start-empty";

/// Returns an error message unless `spec.version` is the version that last ran on the volumes, or a valid upgrade from
/// it.
fn why_version_is_incompatible(desired: &Desired, observed: &Observed) -> Option<Obstacle> {
    let data = observed.unadopted_claims.values().filter_map(|it| it.data_of.as_ref());
    let versions: Vec<EtcdVersion> = data.filter_map(|it| it.version.parse().ok()).collect();
    let latest = versions.iter().copied().max()?;
    let earliest = versions.into_iter().min()?;
    let running = RunningVersionRange { latest, earliest, may_have_run_3_5: false };
    let target = desired.version;
    let is_refused =
        running.is_minor_downgrade(target) || running.check_version_change_to(target).is_err();
    is_refused.then(|| {
        let why = format!(
            "That cluster's members ran etcd {latest}. Set spec.version to that version first"
        );
        let patch = StepAction::patch_spec(&json!({"version": latest.to_string()}));
        (why, vec![NextStep::harmless(format!("start with etcd {latest}"), patch)])
    })
}
