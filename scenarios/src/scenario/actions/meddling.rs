//! What people do by hand to what the operator looks after, and what other people's tools and rules do.
//!
//! Always holds: they know of neither the operator nor its ways.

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
        meaning: "what people do who do not know of the resource",
        act: |user, cluster, it| {
            let replicas = json!({"spec": {"replicas": it.number()}});
            Box::pin(user.edit(cluster, it, STATEFUL_SETS, Some(replicas)))
        },
        ..USUAL
    },
    &Row {
        words: "delete the StatefulSet by hand",
        meaning: "it is deleted, and its pods with it",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, STATEFUL_SETS, None)),
        ..USUAL
    },
    &Row {
        words: "delete the ConfigMap by hand",
        meaning: "the members' configuration is gone",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, CONFIG_MAPS, None)),
        ..USUAL
    },
    &Row {
        words: "empty the ConfigMap by hand",
        meaning: "the members' configuration says nothing",
        act: |user, cluster, it| {
            Box::pin(user.edit(cluster, it, CONFIG_MAPS, Some(json!({"data": null}))))
        },
        ..USUAL
    },
    &Row {
        words: "delete the Services by hand",
        meaning: "names of members and of the cluster stop resolving",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, SERVICES, None)),
        ..USUAL
    },
    &Row {
        words: "delete the disruption budget by hand",
        meaning: "a drain may take as many members as it likes",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, BUDGETS, None)),
        ..USUAL
    },
    &DELETE_AUTHORITY,
    &Row {
        words: "delete the Secrets by hand",
        meaning: "the cluster's certificates are gone, and the keys of those who have signed them",
        act: |user, cluster, it| Box::pin(user.edit(cluster, it, SECRETS, None)),
        ..USUAL
    },
    &DELETE_CLAIMS,
];

pub static DELETE_AUTHORITY: Row = Row {
    words: "delete the Secret of the certificate authority",
    meaning: "the user wants another authority, since somebody may know the key of this one",
    act: |user, cluster, _| Box::pin(user.delete_authority(&cluster.name)),
    ..super::others::OF_AN_ISSUER
};

pub static REAPPLY: Row = Row {
    words: "apply the first manifest by force",
    meaning: "GitOps, or `kubectl apply --force`: what is refused as invalid is made anew",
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
    meaning: "GitOps once more, with a version that nobody would write so: a refusal ends in delete and create",
    act: |user, cluster, _| Box::pin(user.apply_mistake(&cluster.name)),
    ..USUAL
};

pub static COPY_BACKUPS: Row = Row {
    words: "copy the EtcdBackups back without their status",
    meaning: "a namespace comes back from a backup of its objects, or moves by `kubectl get -o yaml`",
    tell: |story, _| story.has_a_backup(),
    act: |user, _, _| Box::pin(user.copy_backups()),
    ..USUAL
};

pub static FIT_PODS: Row = Row {
    words: "allow no more pods than the cluster has members",
    meaning: "an administrator makes a ResourceQuota that just fits what runs",
    tell: |story, _| {
        story.exists()?;
        if story.fits {
            return Err("the pods are limited already at this point".to_owned());
        }
        story.fits = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.fit_pods(&cluster.name)),
    ..USUAL
};

pub static ALLOW_PODS: Row = Row {
    words: "allow more pods again",
    meaning: "the administrator takes that back",
    tell: |story, _| {
        if !story.fits {
            let first = FIT_PODS.words;
            return Err(format!("nobody limits the pods at this point: `{first}` comes first"));
        }
        story.fits = false;
        Ok(())
    },
    act: |user, _, _| Box::pin(user.allow_pods()),
    ..USUAL
};

pub static OWN_SERVICE: Row = Row {
    words: "lead clients to the pods by a label of their own",
    meaning: "the user makes a Service for clients outside, and gives the pods a label for it",
    act: |user, cluster, _| Box::pin(user.lead_by_label(&cluster.name)),
    ..USUAL
};

/// They stay, terminating, for as long as pods use them.
pub static DELETE_CLAIMS: Row = Row {
    words: "delete all volume claims",
    meaning: "somebody deletes them under living pods; they go when the pods do",
    tell: |story, _| {
        story.exists()?;
        story.claims_go = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.delete_claims(&cluster.name)),
    ..USUAL
};
