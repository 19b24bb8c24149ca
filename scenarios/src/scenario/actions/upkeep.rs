//! Actions that pause reconciliation, and that hold, approve or request member restarts.

use operator::{api::PAUSED, identity::MAINTENANCE_ANNOTATION};
use serde_json::json;

use super::{Row, USUAL};

pub(super) static ROWS: &[&Row] = &[&PAUSE, &RESUME, &HOLD, &APPROVE, &RESTART_ALL];

pub static PAUSE: Row = Row {
    words: "pause the cluster",
    meaning: "the user pauses reconciliation, so the operator leaves the members unchanged",
    tell: |story, _| {
        story.exists()?;
        story.paused = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.annotate(&cluster.name, PAUSED, Some("true".to_owned()))),
    ..USUAL
};

pub static RESUME: Row = Row {
    words: "end the pause",
    meaning: "the user resumes reconciliation",
    tell: |story, _| {
        story.exists()?;
        let was_paused = std::mem::replace(&mut story.paused, false);
        was_paused.then_some(()).ok_or_else(|| {
            "the cluster is not paused at this point: add `pause the cluster` first".to_owned()
        })
    },
    act: |user, cluster, _| Box::pin(user.annotate(&cluster.name, PAUSED, None)),
    ..USUAL
};

pub static HOLD: Row = Row {
    words: "have restarts wait for approval",
    meaning: "the user sets `spec.maintenance` without a window, and removes any earlier approval",
    act: |user, cluster, it| {
        Box::pin(async move {
            user.annotate(&cluster.name, MAINTENANCE_ANNOTATION, None).await?;
            user.change(cluster, it, json!({"maintenance": {"windows": []}})).await
        })
    },
    ..USUAL
};

pub static APPROVE: Row = Row {
    words: "approve restarts",
    meaning: "the user allows restarts of healthy members for one day",
    act: |user, cluster, _| {
        let now = user.now().to_string();
        Box::pin(user.annotate(&cluster.name, MAINTENANCE_ANNOTATION, Some(now)))
    },
    ..USUAL
};

pub static RESTART_ALL: Row = Row {
    words: "have all members restarted",
    meaning: "the user annotates all member pods, and the operator restarts them one at a time",
    act: |user, cluster, _| Box::pin(user.have_restarted(&cluster.name)),
    ..USUAL
};
