//! The `approve` command: lists pending approvals and sets the annotation for one of them.
//!
//! Invariant: only an approval that the status currently requests is written, so the status has always explained its
//! consequences.

use std::fmt::Write;

use operator::{
    api::{EtcdClusterStatus, PROGRESSING, PendingApproval},
    identity::{MAINTENANCE_ANNOTATION, RESTORE_ANNOTATION, USE_VOLUMES_ANNOTATION},
};

use crate::{
    Failed, Session,
    restore::{DEFAULT_TIMEOUT, request::submit_and_wait},
};

/// Approvals that cannot lose writes. All others need confirmation.
const LOSSLESS: [&str; 2] = [MAINTENANCE_ANNOTATION, USE_VOLUMES_ANNOTATION];

/// An approval that the operator is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// The approval's name on the command line, such as `recover-quorum`: the annotation key without its prefix.
    pub word: String,
    /// The condition message that explains the approval.
    pub says: String,
    annotation: String,
    /// The annotation value to set. `None` means the current time.
    value: Option<String>,
}

/// Returns the approvals that the operator is waiting for.
#[must_use]
pub fn offers(status: &EtcdClusterStatus) -> Vec<Offer> {
    if status.pending_approvals.is_empty() {
        return offers_in_messages(status);
    }
    let offer = |PendingApproval { annotation, value, reason }: &PendingApproval| {
        let mut conditions = status.conditions.iter();
        let progressing = conditions.clone().find(|it| it.type_ == PROGRESSING);
        let condition =
            conditions.rfind(|it| it.reason == *reason && it.status == "True").or(progressing);
        Offer {
            word: annotation.rsplit('/').next().unwrap_or(annotation).to_owned(),
            says: condition.map(|it| it.message.clone()).unwrap_or_default(),
            annotation: annotation.clone(),
            value: value.clone(),
        }
    };
    status.pending_approvals.iter().map(offer).collect()
}

/// Parses approvals from the commands in condition messages, for an operator or CRD without `status.pendingApprovals`.
fn offers_in_messages(status: &EtcdClusterStatus) -> Vec<Offer> {
    let mut offers: Vec<Offer> = Vec::new();
    for condition in &status.conditions {
        let commands = condition.message.split('`').skip(1).step_by(2);
        for offer in commands.filter_map(|command| offer(command, &condition.message)) {
            if offers.iter().all(|it| it.word != offer.word) {
                offers.push(offer);
            }
        }
    }
    offers
}

fn offer(command: &str, says: &str) -> Option<Offer> {
    let rest = command.strip_prefix("kubectl annotate etcdcluster ")?;
    let (_, written) = rest.split_once("--overwrite ")?;
    let (annotation, value) = written.trim().split_once('=')?;
    let (_, word) = annotation.split_once('/')?;
    // Skip values with an upper-case placeholder, which the user must fill in manually.
    let is_whole = !value
        .split(['/', ','])
        .any(|it| it.len() > 1 && it.bytes().all(|it| it.is_ascii_uppercase()));
    is_whole.then(|| Offer {
        word: word.to_owned(),
        says: says.to_owned(),
        annotation: annotation.to_owned(),
        value: (!value.starts_with("$(date")).then(|| value.to_owned()),
    })
}

/// Calls [`approve_with_confirmation`] for a caller that has already confirmed.
///
/// # Errors
/// See [`approve_with_confirmation`].
pub async fn approve(session: &Session, name: &str, word: Option<&str>) -> Result<String, Failed> {
    approve_with_confirmation(session, name, word, |_| true, |_| {}).await
}

/// Writes an approval, or lists the pending approvals if `word` is `None`. Calls `is_sure` before an approval that can
/// lose writes. For a restore, also waits until the operator accepts or rejects it.
///
/// # Errors
/// Fails if the approval is not pending, the user does not confirm, the annotation cannot be written, or the operator
/// does not accept a restore.
pub async fn approve_with_confirmation(
    session: &Session,
    name: &str,
    word: Option<&str>,
    is_sure: impl FnOnce(&str) -> bool,
    mut progress: impl FnMut(&str),
) -> Result<String, Failed> {
    let cluster = session.cluster(name).await?;
    let offers = offers(&cluster.status.clone().unwrap_or_default());
    let Some(word) = word else { return Ok(listed(session, name, &offers)) };
    let Some(offer) = offers.iter().find(|it| it.word == word) else {
        let listed = listed(session, name, &offers);
        return Err(Failed::Refused(format!("{name} has no pending approval {word}: {listed}")));
    };
    let (namespace, details) = (&session.namespace, &offer.says);
    let question = format!("{details}\nApproving {word} for {name} in {namespace} can lose writes");
    if !LOSSLESS.contains(&offer.annotation.as_str()) && !is_sure(&question) {
        let why = format!("{word} was not approved; confirm at the prompt, or pass --yes");
        return Err(Failed::Refused(why));
    }
    let now = || session.backend.clock.now().strftime("%FT%TZ").to_string();
    let value = &offer.value.clone().unwrap_or_else(now);
    if offer.annotation == RESTORE_ANNOTATION {
        submit_and_wait(session, &cluster, value, Some(DEFAULT_TIMEOUT), &mut progress).await?;
    } else {
        session.annotate(name, &offer.annotation, Some(value)).await?;
    }
    let status = session.command("status", name);
    Ok(format!("{word} is approved for {name}. Run {status} to follow the progress\n"))
}

fn listed(session: &Session, name: &str, offers: &[Offer]) -> String {
    if offers.is_empty() {
        return "nothing needs your approval\n".to_owned();
    }
    let (mut text, mut said) = (String::new(), "");
    for offer in offers {
        if offer.says != said {
            let _ = writeln!(text, "{}", offer.says);
            said = &offer.says;
        }
        let _ =
            writeln!(text, "  {}", session.command("approve", &format!("{name} {}", offer.word)));
    }
    text
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

    use super::*;

    fn saying(message: &str) -> EtcdClusterStatus {
        let condition = Condition {
            type_: "Degraded".to_owned(),
            status: "True".to_owned(),
            reason: "EarlierClusterKept".to_owned(),
            message: message.to_owned(),
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        let again = Condition { type_: "Progressing".to_owned(), ..condition.clone() };
        EtcdClusterStatus { conditions: vec![condition, again], ..EtcdClusterStatus::default() }
    }

    #[test]
    fn each_command_of_a_message_is_one_word_with_all_that_is_said_of_it() {
        let status = saying(
            "volumes are there. To go on with them: `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/use-volumes=5f1c`. \
             To begin without them: `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/start-empty=5f1c`, and they are kept",
        );
        let offers = offers(&status);
        let words: Vec<_> = offers.iter().map(|it| it.word.as_str()).collect();
        assert_eq!(words, ["use-volumes", "start-empty"]);
        assert!(offers[0].says.ends_with("and they are kept"), "{}", offers[0].says);
        assert!(offers.iter().all(|it| it.value.as_deref() == Some("5f1c")));
    }

    #[test]
    fn a_command_with_a_gap_is_for_the_user_to_fill() {
        let status = saying(
            "go back to a backup: `kubectl annotate etcdcluster demo -n shop --overwrite etcd.etcd.io/restore=4f2a/BACKUP/anyway`",
        );
        assert_eq!(offers(&status), []);
    }

    #[test]
    fn other_commands_are_the_users() {
        let status =
            saying("if it is gone for good, `kubectl delete pvc data-5f1c-demo-0` has it replaced");
        assert_eq!(offers(&status), []);
    }

    #[test]
    fn pending_approvals_are_offered_whatever_the_message_says() {
        let approval = PendingApproval {
            annotation: USE_VOLUMES_ANNOTATION.to_owned(),
            value: Some("5f1c".to_owned()),
            reason: "EarlierClusterKept".to_owned(),
        };
        let status = EtcdClusterStatus { pending_approvals: vec![approval], ..saying("any text") };
        let offers: Vec<_> =
            offers(&status).into_iter().map(|it| (it.word, it.value, it.says)).collect();
        assert_eq!(offers, [("use-volumes".into(), Some("5f1c".into()), "any text".into())]);
    }
}
