//! The advice if external members may still be running. A recovery beside them could cause a split brain.

use super::{
    IF_MAJORITY_STAYS_DOWN,
    render::{Advice, RecoveryAdvice, RecoveryOption, Step},
};
use crate::{
    api::Need,
    cluster::identity::ClusterIdentity,
    etcd::MemberStatusResponse,
    observe::Observed,
    plan::{
        QuorumLoss, Survivor, recovery::stored_revisions::highest_revision_in_backup_store,
        text::describe_external_members,
    },
};

/// The manual step that the conditions ask for if a running external member blocks a quorum recovery.
const STOP_EXTERNAL_MEMBERS_ADVICE: &str = "stop the external members permanently";

/// Returns advice if an external voter is running, but the operator cannot log in to check its data.
pub(in crate::plan) fn external_login_failure_advice(
    observed: &Observed,
) -> Option<RecoveryAdvice> {
    let mut voters = observed.status.members.iter().filter(|it| !it.learner);
    let voter = voters
        .find(|it| it.endpoints.iter().any(|url| observed.external_members.locked.contains(url)))?;
    let name = &voter.name;
    let problem = format!(
        "the operator cannot log in to the external member {name}, which may have the newest data"
    );
    let steps = [
        format!("save the data directory of {name}"),
        format!("{STOP_EXTERNAL_MEMBERS_ADVICE}, to avoid a split brain"),
        "delete their Service, if you pointed it at this EtcdCluster".to_owned(),
    ];
    let option = RecoveryOption::new(
        "continue without the external members",
        "recovery options appear here once their client URLs stop answering",
        steps.map(Step::Manual),
    )
    .with_actions([Need::StoppedExternalMembers.action()]);
    Some(
        Advice { problem: vec![problem], only_if: IF_MAJORITY_STAYS_DOWN, options: vec![option] }
            .render(),
    )
}

pub(super) fn advice_if_external_member_responds(
    observed: &Observed,
    loss: &QuorumLoss,
) -> Option<Advice> {
    let is_ours =
        |report: &&MemberStatusResponse| observed.is_recorded_cluster_id(report.cluster_id);
    observed.external_members.reports().find(is_ours)?;
    let is_our_voter = |report: &&MemberStatusResponse| !report.learner && is_ours(report);
    let answers = observed.external_members.answers.iter();
    let voters =
        answers.filter_map(|(url, it)| Some((url, it.as_ref().ok().filter(is_our_voter)?)));
    let newest = voters.max_by_key(|(_, report)| report.raft_index);
    // An external learner also blocks the recovery, but is not a recovery source.
    let newest_index = newest.map_or(0, |(_, report)| report.raft_index);
    let up_to_date = loss.survivors.first().filter(|it| it.index >= newest_index);
    if let Some(Survivor { member, .. }) = up_to_date {
        let stop = format!(
            "{STOP_EXTERNAL_MEMBERS_ADVICE} (those that this operator does not run), to avoid a \
             split brain"
        );
        let option = RecoveryOption::new(
            format!("recover from {member} alone"),
            "writes that only other members had will be lost",
            [stop, "run the command that appears here".to_owned()].map(Step::Manual),
        )
        .with_actions([Need::StoppedExternalMembers.action()]);
        return Some(Advice {
            problem: Vec::new(),
            only_if: IF_MAJORITY_STAYS_DOWN,
            options: vec![option],
        });
    }
    let (url, _) = newest?;
    // The external member chooses this URL, and the user pastes the command into a shell.
    let is_plain = url.chars().all(|it| it.is_ascii_alphanumeric() || ":/.-_[]".contains(it));
    let url = format!("'{}'", if is_plain { url } else { "MEMBER_CLIENT_URL" });
    let stored = highest_revision_in_backup_store(observed).map(|it| format!(" (revision {it})"));
    let stored = stored.unwrap_or_default();
    let problem = vec![
        "an external member has the newest data".to_owned(),
        format!("save it first: `etcdctl snapshot save --endpoints={url} etcd.db`"),
    ];
    let options = vec![
        RecoveryOption::new(
            "restore etcd.db into an EtcdCluster with another name (spec.bootstrap.restore.file)",
            "clients must then move to the new cluster",
            [],
        )
        .with_actions([Need::RestoredCopy.action()]),
        RecoveryOption::new(
            format!("recover from a backup{stored} or another copy"),
            "writes that only the external members have will be lost",
            [STOP_EXTERNAL_MEMBERS_ADVICE, "follow the steps that appear here"]
                .map(|it| Step::Manual(it.to_owned())),
        )
        .with_actions([Need::StoppedExternalMembers.action()]),
    ];
    Some(Advice { problem, only_if: IF_MAJORITY_STAYS_DOWN, options })
}

/// Returns the sentence that must precede any recovery or restore while there are external members.
pub(super) fn warning_to_stop_external_members(
    identity: &ClusterIdentity,
    observed: &Observed,
) -> Option<String> {
    let names: Vec<&str> =
        observed.external_members_in_status(identity).map(|it| it.name.as_str()).collect();
    let (members, _) = describe_external_members(&names.join(", "));
    (!names.is_empty()).then(|| {
        format!(
            "to avoid a split brain, make sure that {members} can never start again before you \
             recover or restore"
        )
    })
}
