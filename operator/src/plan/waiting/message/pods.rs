//! The messages about restarting and stopping pods, and about rejected writes.

use jiff::Timestamp;

use crate::{
    api::FENCED_ANNOTATION,
    plan::text::{describe_rollout, format_or_empty},
};

pub(super) fn requested_restart(next: &str, why: &str) -> String {
    format!(
        "the annotation etcd.etcd.io/restart requests a restart. {next} will be restarted \
         once {why}"
    )
}

pub(super) fn rollout(
    change: &Option<(String, String)>,
    done: usize,
    total: usize,
    next: &str,
    why: &str,
) -> String {
    let what = describe_rollout(change.as_ref());
    format!("{what}: {done} of {total} members done. {next} will be restarted once {why}")
}

pub(super) fn outside_window(
    what: &str,
    opens: Option<Timestamp>,
    word: &str,
    unread: &Option<String>,
) -> String {
    format!(
        "{} before {what}. To start immediately, run {word}{}",
        match opens {
            Some(opens) => format!(
                "the operator is waiting for the maintenance window that opens at \
                 {opens}"
            ),
            None => "there is no upcoming maintenance window, so the operator is \
                waiting for your approval"
                .to_owned(),
        },
        format_or_empty(unread, |word| format!(
            ". That command replaces the annotation's current value {word:?}, which \
             is not a valid timestamp and has no effect"
        ))
    )
}

pub(super) fn fenced(member: &str, is_resized: bool) -> String {
    let size =
        if is_resized { ". The cluster is not scaled while the member is stopped" } else { "" };
    format!(
        "{member} is stopped because the annotation {FENCED_ANNOTATION} lists it{size}. To \
         start the member again, remove its name from the annotation"
    )
}

pub(super) fn not_fenced(member: &str, why: &str) -> String {
    format!(
        "the annotation {FENCED_ANNOTATION} asks the operator to stop {member}, but \
         {why}"
    )
}

pub(super) fn newer_operator() -> String {
    "this operator leaves the pod template unchanged, because a newer operator \
     release wrote the template. If both releases are running, stop the older \
     one. If you rolled back on purpose, remove the StatefulSet's annotation \
     etcd.etcd.io/rendering"
        .to_owned()
}

pub(super) fn stopping() -> String {
    "spec.size is 0, so the pods are stopping. Their volumes are kept".to_owned()
}

pub(super) fn write_rejected(what: &str, why: &str) -> String {
    format!(
        "Kubernetes refuses to {what}: {why}. Change the spec, or the policy that \
         rejects the request"
    )
}
