//! Keeps the PVCs' owner references and metadata in line with the spec and the status.
//!
//! Invariant: annotations never use the version or peer TLS mode in `Desired`. This module runs both before and after a
//! reconcile corrects those values, so the PVC would be rewritten in a loop.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{ResourceExt, api::Patch};
use serde_json::json;

use super::{Executor, WriteFailed};
use crate::{
    api::{EtcdClusterStatus, PeerConnections, RestorePhase, RetentionPolicy},
    cluster::identity::RESTORE_ANNOTATION,
    observe::{self, LiveObjects},
    resources::{
        member_annotation::{
            AUTH_ALREADY_ENABLED_ANNOTATION, DROPPED_BY_QUORUM_RECOVERY_ANNOTATION,
            PVC_MEMBER_IDENTITY_ANNOTATION, PVC_ORIGIN_ANNOTATION, PvcMemberAnnotation,
            format_origin,
        },
        member_config,
        pod::ETCD_CONTAINER,
        stateful_set::{self, patch_to_set_pvc_owner_and_member},
    },
    validate::version_from_image,
};

fn is_annotated_with_peer_tls(claim: &PersistentVolumeClaim) -> bool {
    let data = claim.annotations().get(PVC_MEMBER_IDENTITY_ANNOTATION);
    data.is_some_and(|it| it.parse::<PvcMemberAnnotation>().is_ok_and(|it| it.over_tls))
}

fn etcd_version_in_pod_template(live: &LiveObjects) -> Option<String> {
    let pod = live.stateful_set.as_ref()?.spec.as_ref()?.template.spec.as_ref()?;
    let etcd = pod.containers.iter().find(|it| it.name == ETCD_CONTAINER)?;
    Some(version_from_image(etcd.image.as_ref()?)?.to_string())
}

/// Whether a quorum recovery dropped the member named in `annotation`, a PVC's member annotation. `was_dropped` says
/// whether the PVC is already marked as dropped. Returns false once the ConfigMap has a config file for the member
/// again, as after an abandoned recovery.
fn is_member_dropped_by_recovery(
    live: &LiveObjects,
    annotation: Option<&str>,
    was_dropped: bool,
) -> bool {
    let data = annotation.and_then(|it| it.parse::<PvcMemberAnnotation>().ok());
    let Some(id) = data.and_then(|it| observe::parse_member_id(&it.member)) else { return false };
    let files = || live.config_map.iter().flat_map(|it| &it.data).flat_map(|it| it.values());
    (was_dropped || files().any(|it| member_config::forces_new_cluster(it)))
        && files().all(|it| member_config::member_id(it) != Some(id))
}

impl Executor<'_> {
    /// Updates the PVCs' owner references and metadata to match the retention policy. Runs regardless of the plan,
    /// because the user may delete the cluster right after changing the policy.
    ///
    /// An owner reference is removed immediately, but added only once the PVC is bound. Adding it sooner would conflict
    /// with the write by which Kubernetes' volume controller binds the PVC. That controller retries only at its next
    /// resync, up to 15 s later (seen on Kubernetes 1.34).
    ///
    /// # Errors
    /// [`WriteFailed`]. If the update of one PVC is rejected, the other PVCs are updated before the error is returned.
    pub(crate) async fn reconcile_pvc_ownership(
        &self,
        live: &LiveObjects,
        status: &EtcdClusterStatus,
    ) -> Result<(), WriteFailed> {
        let identity = &self.desired.identity;
        let delete = self.desired.retention == RetentionPolicy::Delete;
        let mut refused = None;
        for (ordinal, claim) in &live.claims {
            let is_owned = observe::is_owned_by(claim, &identity.uid);
            let phase = claim.status.as_ref().and_then(|it| it.phase.as_deref());
            let is_marked = stateful_set::has_desired_metadata(claim, &self.desired.claims);
            let may_wait = (delete || is_owned == delete) && phase != Some("Bound");
            let terminating = claim.metadata.deletion_timestamp.is_some();
            let recorded = claim.annotations().get(PVC_MEMBER_IDENTITY_ANNOTATION).cloned();
            let member = self.desired_member_annotation(claim, live, status);
            let had_auth = claim.annotations().contains_key(AUTH_ALREADY_ENABLED_ANNOTATION);
            let has_auth = status.join.authentication || had_auth && status.cluster_id.is_none();
            let was_dropped =
                claim.annotations().contains_key(DROPPED_BY_QUORUM_RECOVERY_ANNOTATION);
            let is_dropped = is_member_dropped_by_recovery(live, member.as_deref(), was_dropped);
            let origin = member.as_ref().and_then(|_| format_origin(claim));
            let notes = [
                (AUTH_ALREADY_ENABLED_ANNOTATION, has_auth.then_some("true")),
                (DROPPED_BY_QUORUM_RECOVERY_ANNOTATION, is_dropped.then_some("true")),
                (PVC_ORIGIN_ANNOTATION, origin.as_deref()),
            ];
            let has_origin = origin.is_none()
                || claim.annotations().get(PVC_ORIGIN_ANNOTATION) == origin.as_ref();
            let is_noted = member == recorded && has_auth == had_auth && is_dropped == was_dropped;
            let as_is = is_owned == delete && is_marked && is_noted && has_origin;
            // For a paused cluster, only remove owner references so that volumes are retained.
            let is_left_alone = self.desired.paused && (delete || !is_owned);
            let is_skipped = as_is || may_wait || terminating || is_left_alone;
            if is_skipped || !self.can_record_observations().await? {
                continue;
            }
            let written = if is_owned && !delete {
                self.remove_owner_reference(claim).await
            } else {
                let name = identity.pvc_name(*ordinal);
                let mut rendered =
                    patch_to_set_pvc_owner_and_member(self.desired, &name, member.as_deref());
                for (key, value) in notes.into_iter().filter(|(_, value)| value.is_some()) {
                    rendered["metadata"]["annotations"][key] = json!(value);
                }
                self.server_side_apply(Some(claim), &rendered).await
            };
            match written {
                Err(failed) if failed.request_and_message_if_not_transient().is_some() => {
                    refused = refused.or(Some(failed))
                }
                written => written?,
            }
        }
        refused.map_or(Ok(()), Err)
    }

    /// Returns the value of the member annotation for `claim`, which says whose data the PVC holds.
    ///
    /// During an in-place restore, the value names the restored member even before it starts, because that member may
    /// accept writes while the operator is down. If the restore is cancelled, the value stops naming that member.
    fn desired_member_annotation(
        &self,
        claim: &PersistentVolumeClaim,
        live: &LiveObjects,
        status: &EtcdClusterStatus,
    ) -> Option<String> {
        let (identity, annotations) = (&self.desired.identity, claim.annotations());
        let current = self.member_annotation_from_status(claim, status);
        let current = current.or_else(|| annotations.get(PVC_MEMBER_IDENTITY_ANNOTATION).cloned());
        let replaces = annotations.get(stateful_set::REPLACED_CLUSTER_ID_ANNOTATION);
        let is_unfinished = replaces.is_some() && replaces == status.cluster_id.as_ref();
        let backup = annotations.get(stateful_set::RESTORED_BACKUP_NAME_ANNOTATION);
        let Some(backup) = backup.filter(|_| is_unfinished) else { return current };
        let (cluster, member) = identity.cluster_and_member_id_after_restore(backup, replaces);
        let request = self.cluster.annotations().get(RESTORE_ANNOTATION);
        let target = request.and_then(|it| it.split('/').nth(1));
        let is_requested = target.is_some_and(|it| it.trim().eq_ignore_ascii_case(backup))
            && status.restore.as_ref().is_some_and(|it| it.phase == RestorePhase::Restoring);
        let mut files = live.config_map.iter().flat_map(|it| &it.data).flat_map(|it| it.values());
        if !is_requested && files.all(|it| member_config::member_id(it) != Some(member)) {
            return current.filter(|it| it.split('/').next() == status.cluster_id.as_deref());
        }
        let version = etcd_version_in_pod_template(live).or_else(|| status.version.clone());
        let restored = PvcMemberAnnotation {
            cluster: format!("{cluster:x}"),
            member: format!("{member:x}"),
            claim: claim.uid()?,
            version: version.unwrap_or_else(|| self.cluster.spec.version.clone()),
            over_tls: self.is_member_using_peer_tls(claim, status),
        };
        Some(restored.to_string())
    }

    fn is_member_using_peer_tls(
        &self,
        claim: &PersistentVolumeClaim,
        status: &EtcdClusterStatus,
    ) -> bool {
        match &status.tls {
            Some(tls) => tls.peers == PeerConnections::Secure,
            // An older CRD prunes `status.tls`.
            None => self.desired.tls.is_some() && is_annotated_with_peer_tls(claim),
        }
    }

    /// Returns the value of the PVC annotation that says which member's data `claim` holds, or `None` if `status` lacks
    /// that information. The value comes from the status, because a fresh observation varies with which members
    /// respond.
    fn member_annotation_from_status(
        &self,
        claim: &PersistentVolumeClaim,
        status: &EtcdClusterStatus,
    ) -> Option<String> {
        let member = status.members.iter().find(|it| it.volume == claim.metadata.uid)?;
        let data = PvcMemberAnnotation {
            cluster: status.cluster_id.clone()?,
            member: member.id.clone(),
            claim: claim.metadata.uid.clone()?,
            version: member.version.clone()?,
            over_tls: self.is_member_using_peer_tls(claim, status),
        };
        Some(data.to_string())
    }

    /// Removes the cluster's owner reference from a PVC. Uses a merge patch, because server-side apply cannot remove a
    /// reference that was set at creation (Kubernetes documentation, "Server-Side Apply").
    async fn remove_owner_reference(
        &self,
        claim: &PersistentVolumeClaim,
    ) -> Result<(), WriteFailed> {
        let uid = &self.desired.identity.uid;
        let owners = claim.owner_references().iter();
        let remaining: Vec<_> = owners.filter(|owner| owner.uid != *uid).collect();
        let change = json!({"metadata": {
            "uid": claim.uid(),
            "resourceVersion": claim.resource_version(),
            "ownerReferences": remaining,
        }});
        let (name, what) = (claim.name_any(), "the PVC");
        self.patch_if_unchanged::<PersistentVolumeClaim>(name, Patch::Merge, change, what)
            .await
            .map(drop)
    }
}
