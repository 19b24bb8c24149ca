//! The messages about joining an existing cluster, and about its members.

use crate::plan::text::{describe_external_members, format_or_empty};

/// The step that must precede the removal of external members. One that restarts without its data would bootstrap an
/// empty cluster at the old address.
const DISABLE_RESTARTS_HINT: &str = "Keep each external member running until it is removed, but \
    disable its automatic restarts. A restart without data could cause a split brain";

pub(super) fn cluster_recreated() -> String {
    "split brain: the external members (those that this operator does not run) now \
     form a second cluster with less data. They probably lost their volumes and \
     bootstrapped again. The operator makes no changes. Keep clients away from the \
     second cluster: stop the external members, or point the clients at this \
     EtcdCluster. For the next steps, see `kubectl etcd manual SplitBrain`"
        .to_owned()
}

pub(super) fn removal_first(members: &str, command: &Option<String>) -> String {
    format!(
        "the rollout is blocked until spec.version and {} have the same etcd minor \
         version. Make the versions match{}",
        describe_external_members(members).0,
        format_or_empty(command, |command| format!(
            ". Alternatively, remove every external member: {}",
            describe_external_removal_steps(command)
        ))
    )
}

pub(super) fn join_rejected(why: &str) -> String {
    format!("the operator has not joined the existing cluster. Reason: {why}")
}

pub(super) fn joining(cluster: u64, others: &str) -> String {
    format!("joining the existing etcd cluster {cluster:x}, whose members are {others}")
}

pub(super) fn joined(others: &str, word: &str, votes: bool, alone: bool) -> String {
    if votes {
        format!(
            "this EtcdCluster has joined {}{}. To finish the migration, remove every \
             external member: {}",
            describe_external_members(others).0,
            if alone { ". Quorum does not depend on the new members yet" } else { "" },
            describe_external_removal_steps(word)
        )
    } else {
        format!(
            "this EtcdCluster's first member has joined, and remains a learner until you \
             approve the removal of {}. To finish the migration: (1) \
             {DISABLE_RESTARTS_HINT}. (2) Run this command as is: {word}. (3) Immediately \
             point clients at this EtcdCluster, because a removed member stops serving",
            describe_external_members(others).0
        )
    }
}

pub(super) fn backup_before_removal(
    backup: &Option<String>,
    trouble: &Option<String>,
    command: &str,
) -> String {
    format!(
        "the operator will remove the external members once a backup{} is complete{}. \
         If the backup fails, delete its EtcdBackup to retry. If the backup cannot \
         succeed, you can skip it: {}",
        format_or_empty(backup, |name| format!(" (EtcdBackup {name})")),
        format_or_empty(trouble, |trouble| format!(". The backup reports \"{trouble}\"")),
        if trouble.is_some() {
            command
        } else {
            "append /anyway to the value of the annotation etcd.etcd.io/remove-members"
        }
    )
}

pub(super) fn unexpected_members(others: &str, word: &str) -> String {
    format!(
        "the cluster has external members ({others}), which count toward quorum but \
         are not managed by the operator. If they should take over, set spec.size to \
         0, and the operator removes its own members. To remove the external members \
         instead, run this command as is: {word}"
    )
}

pub(super) fn too_few_voters(others: usize, ours: usize) -> String {
    format!(
        "scaling to 0 would hand the cluster over to the external members. This is \
         blocked, because there are fewer external voters ({others}) than \
         operator-managed voters ({ours}). Option 1, to keep etcd running without the \
         operator: add external voters until there are {ours}. Option 2, to stop etcd: \
         set spec.size back to {ours}, remove the external members, and scale to 0 \
         again"
    )
}

/// Returns the numbered steps that remove the external members.
fn describe_external_removal_steps(command: &str) -> String {
    format!(
        "(1) Point clients at this EtcdCluster. (2) {DISABLE_RESTARTS_HINT}. (3) Run this command \
         as is: {command}"
    )
}
