//! Changes that people or other tools make to the operator's objects, without regard for the operator.

use serde_json::json;

use super::{Data, Row, USUAL};
use crate::user::{BUDGETS, CONFIG_MAPS, SECRETS, SERVICES, STATEFUL_SETS};

pub(super) static ROWS: &[&Row] = &[
    &REAPPLY,
    &APPLY_MISTAKE,
    &COPY_BACKUPS,
    &FIT_PODS,
    &ALLOW_PODS,
    &OWN_SERVICE,
    &Row {
        words: "set the StatefulSet to <size> replicas by hand",
        meaning: "the user scales the StatefulSet directly, bypassing the EtcdCluster",
        act: |user, cluster, it| {
            let replicas = json!({"spec": {"replicas": it.number()}});
            Box::pin(user.edit(cluster, it, STATEFUL_SETS, Some(replicas)))
        },
        ..USUAL
    },
    &Row {
        words: "delete the StatefulSet by hand",
        meaning: "the user deletes the StatefulSet and its pods",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, STATEFUL_SETS, None)),
        ..USUAL
    },
    &Row {
        words: "delete the ConfigMap by hand",
        meaning: "the user deletes the members' configuration",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, CONFIG_MAPS, None)),
        ..USUAL
    },
    &Row {
        words: "empty the ConfigMap by hand",
        meaning: "the user removes all data from the members' ConfigMap",
        act: |user, cluster, it| {
            Box::pin(user.edit(cluster, it, CONFIG_MAPS, Some(json!({"data": null}))))
        },
        ..USUAL
    },
    &Row {
        words: "delete the Services by hand",
        meaning: "the user deletes the Services, so member and cluster DNS names stop resolving",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, SERVICES, None)),
        ..USUAL
    },
    &Row {
        words: "delete the disruption budget by hand",
        meaning: "the user deletes the PodDisruptionBudget, so a drain can evict any number of members",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, BUDGETS, None)),
        ..USUAL
    },
    &DELETE_AUTHORITY,
    &Row {
        words: "delete the Secrets by hand",
        meaning: "the user deletes the cluster's certificates and CA keys",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, SECRETS, None)),
        ..USUAL
    },
    &DELETE_CLAIMS,
];

pub static DELETE_AUTHORITY: Row = Row {
    words: "delete the Secret of the certificate authority",
    meaning: "the user forces a new CA, for example because its key was compromised",
    act: |user, cluster, _| Box::pin(user.delete_authority(&cluster.name)),
    ..super::others::OF_AN_ISSUER
};

pub static REAPPLY: Row = Row {
    words: "apply the first manifest by force",
    meaning: "GitOps or `kubectl apply --force` reapplies the original manifest, and recreates the \
         object if the update is rejected",
    tell: |story, _| {
        story.exists()?;
        story.be_as_first();
        Ok(())
    },
    data: Data::Moves,
    act: |user, cluster, _| Box::pin(user.apply_by_force(cluster)),
    ..USUAL
};

pub static APPLY_MISTAKE: Row = Row {
    words: "apply a manifest with a mistake by force",
    meaning: "GitOps force-applies a manifest with an invalid version, and recreates the object if \
         the update is rejected",
    act: |user, cluster, _| Box::pin(user.apply_mistake(&cluster.name)),
    ..USUAL
};

pub static COPY_BACKUPS: Row = Row {
    words: "copy the EtcdBackups back without their status",
    meaning: "the EtcdBackups are recreated without status, as after a namespace restore or a copy \
         with `kubectl get -o yaml`",
    tell: |story, _| story.has_a_backup(),
    act: |user, _, _| Box::pin(user.copy_backups()),
    ..USUAL
};

pub static FIT_PODS: Row = Row {
    words: "allow no more pods than the cluster has members",
    meaning: "an administrator creates a ResourceQuota that leaves no room for additional pods",
    tell: |story, _| {
        story.exists()?;
        if story.fits {
            return Err("a pod quota already exists at this point".to_owned());
        }
        story.fits = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.fit_pods(&cluster.name)),
    ..USUAL
};

pub static ALLOW_PODS: Row = Row {
    words: "allow more pods again",
    meaning: "the administrator removes the pod quota",
    tell: |story, _| {
        if !story.fits {
            let first = FIT_PODS.words;
            return Err(format!("there is no pod quota at this point: add `{first}` first"));
        }
        story.fits = false;
        Ok(())
    },
    act: |user, _, _| Box::pin(user.allow_pods()),
    ..USUAL
};

pub static OWN_SERVICE: Row = Row {
    words: "lead clients to the pods by a label of their own",
    meaning: "the user creates a Service for external clients and adds its selector label to the pods",
    act: |user, cluster, _| Box::pin(user.lead_by_label(&cluster.name)),
    ..USUAL
};

/// Deletes all member PVCs. They stay in `Terminating` while pods use them.
pub static DELETE_CLAIMS: Row = Row {
    words: "delete all volume claims",
    meaning: "the user deletes the PVCs of running pods; each PVC is removed once its pod is deleted",
    tell: |story, _| {
        story.exists()?;
        story.claims_go = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.delete_claims(&cluster.name)),
    ..USUAL
};
