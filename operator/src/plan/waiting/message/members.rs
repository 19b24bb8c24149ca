//! The messages about membership changes and member health.

use super::round_down_to_one_significant_digit;
use crate::{etcd::LOGIN_REQUIRED_MESSAGE, plan::TooFewHealthyVotersError};

pub(super) fn candidate_pending(member: &str, trouble: &Option<String>) -> String {
    let reason = trouble.as_ref().map(|it| format!(". Reason: {it}")).unwrap_or_default();
    format!("{member} joins as a learner once its pod has a node and a volume{reason}")
}

pub(super) fn learner_starting(member: &str, trouble: &Option<String>) -> String {
    format!(
        "learner {member} cannot be promoted yet. Reason: {}",
        trouble.as_deref().unwrap_or("etcd is still starting in its pod")
    )
}

pub(super) fn learner_behind(member: &str, entries: u64) -> String {
    let entries = round_down_to_one_significant_digit(entries);
    format!("learner {member} is about {entries} log entries behind the leader")
}

pub(super) fn only_endpoint(member: &str, unready: &str) -> String {
    format!(
        "the operator will remove member {member} once pod {unready} is ready. Until \
         then, {member} is the only member behind the client Service"
    )
}

pub(super) fn quorum_at_risk(step: &str, refusal: &TooFewHealthyVotersError) -> String {
    format!(
        "it is not yet safe to {step}, because {refusal}. The operator will continue \
         once enough voters are healthy"
    )
}

pub(super) fn no_room(member: &str, why: &str) -> String {
    format!(
        "{member} cannot join until its pod has a working node and a volume: {why}. If this lasts, \
         add a node or undo any edit that caused it"
    )
}

pub(super) fn moving(member: &str, why: &str) -> String {
    format!(
        "{member} shares a node or zone with other members, so the cluster would survive fewer \
         failures than before. The operator will replace it elsewhere once {why}"
    )
}

pub(super) fn leftovers(member: &str, what: &str) -> String {
    format!("the old {what} of {member} is still being deleted")
}

pub(super) fn voter_unhealthy(member: &str, why: &str) -> String {
    format!("member {member} is not healthy: {why}")
}

pub(super) fn foreign_member(peer_urls: &[String]) -> String {
    format!(
        "a member of this EtcdCluster has a wrong or duplicate peer URL{}. Find the \
         member's ID with `etcdctl member list`, and remove the member with `etcdctl \
         member remove`. The operator then adds the member again",
        if peer_urls.is_empty() {
            String::new()
        } else {
            format!(" (peer URLs that the operator did not assign: {})", peer_urls.join(", "))
        }
    )
}

pub(super) fn login_required() -> String {
    format!(
        "{LOGIN_REQUIRED_MESSAGE}. It cannot scale, upgrade or repair the cluster. If \
         spec.tls requires client certificates and all members are ready and run by \
         the operator, it restarts them to get a login. Otherwise, run \
         `etcdctl auth disable`, and enable authentication again afterwards. In \
         between, every client can read and write all keys"
    )
}
