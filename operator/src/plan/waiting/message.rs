//! The condition reason and message of each [`Waiting`] variant.
//!
//! Invariants: a reason is never renamed. A message says what the operator waits for and what the user can do.

use std::fmt;

use super::{WaitCategory, Waiting};
use crate::{
    api::{
        FENCED_ANNOTATION,
        legacy_messages::{ABORTING_RESTORE_MESSAGE, PROBLEM_SEPARATOR, RESTORE_PROBLEM_MESSAGE},
    },
    cluster::identity::{START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION},
    etcd::LOGIN_REQUIRED_MESSAGE,
    observe::{DeletedClusterWithRetainedPvcs, UnownedObject},
    plan::text::{
        capitalize, describe_external_members, describe_rollout, display_storage_class,
        format_in_parentheses_if_present, format_or_empty,
    },
};

/// The message for a restore that is proceeding normally. Any details follow in parentheses.
const RESTORING_MESSAGE: &str = "the backup is being restored";
/// The step that must precede the removal of external members. One that restarts without its data would bootstrap an
/// empty cluster at the old address.
const DISABLE_RESTARTS_HINT: &str = "Keep each external member running until it is removed, but \
    disable its automatic restarts. A restart without data could cause a split brain";

impl Waiting {
    /// Returns the condition reason, category and message that report this wait. The `render_message` callback receives
    /// the unformatted message, so a caller that needs no text pays nothing for formatting.
    #[expect(clippy::too_many_lines, reason = "one arm for each reason")]
    pub(super) fn reason_category_and_message<T>(
        &self,
        render_message: impl FnOnce(fmt::Arguments<'_>) -> T,
    ) -> (&'static str, WaitCategory, T) {
        use WaitCategory::{Fault, Refused, Scheduled, Start, Step, Unhealthy};
        macro_rules! message {
            ($($format:tt)*) => { render_message(format_args!($($format)*)) };
        }
        let fault_if = |fault: &bool| if *fault { Fault } else { Step };
        match self {
            Self::FirstMembers { answering, wanted, trouble } => (
                "FirstMembersStarting",
                Start,
                message!(
                    "{}{}",
                    match answering {
                        0 => "no initial member is responding yet".to_owned(),
                        _ if u32::try_from(*answering) == Ok(*wanted) =>
                            "every initial member is responding, but the cluster is not ready yet"
                                .to_owned(),
                        1 => format!("1 of {wanted} initial members is responding"),
                        _ => format!("{answering} of {wanted} initial members are responding"),
                    },
                    format_or_empty(trouble, |trouble| format!(". Details: {trouble}"))
                ),
            ),
            Self::Restoring { is_cancelled: true, .. } => {
                ("Restoring", Step, message!("{ABORTING_RESTORE_MESSAGE}"))
            }
            Self::Restoring { trouble: Some(problem), fault: true, .. } => (
                "Restoring",
                Fault,
                message!("{RESTORE_PROBLEM_MESSAGE}{PROBLEM_SEPARATOR}{problem}"),
            ),
            Self::Restoring { trouble, fault, is_cancelled: false } => {
                let what = if *fault { RESTORE_PROBLEM_MESSAGE } else { RESTORING_MESSAGE };
                (
                    "Restoring",
                    fault_if(fault),
                    message!("{what}{}", format_in_parentheses_if_present(trouble)),
                )
            }
            Self::RestorePending { why, fault } => (
                "RestorePending",
                fault_if(fault),
                message!(
                    "the restore has not started yet, and the cluster is unchanged. Reason: {why}"
                ),
            ),
            Self::ExternalClusterRecreated => (
                "MembershipUnknown",
                Fault,
                message!(
                    "split brain: the external members (those that this operator does not run) now \
                     form a second cluster with less data. They probably lost their volumes and \
                     bootstrapped again. The operator makes no changes. Keep clients away from the \
                     second cluster: stop the external members, or point the clients at this \
                     EtcdCluster. For the next steps, see `kubectl etcd manual SplitBrain`"
                ),
            ),
            Self::MembershipUnknown { why, trouble, advice } => (
                "MembershipUnknown",
                Fault,
                message!(
                    "quorum counts as lost until the operator reaches a majority of the voters. \
                     Reason: {why}{}{}",
                    format_or_empty(trouble, |trouble| format!(". {trouble}")),
                    format_or_empty(advice, |advice| format!(". {}", capitalize(advice)))
                ),
            ),
            Self::QuorumLost { loss, advice } => {
                let text =
                    message!("quorum will not return by itself. {loss}. {}", capitalize(advice));
                ("QuorumLost", Fault, text)
            }
            Self::Recovering { member, trouble: Some(problem) } => (
                "Recovering",
                Fault,
                message!(
                    "you approved recover-quorum, but the recovery from {member} is held up: \
                    {problem}"
                ),
            ),
            Self::Recovering { member, trouble: None } => (
                "Recovering",
                Fault,
                message!(
                    "the operator is recovering quorum from the surviving member {member}, as \
                     requested by the recover-quorum annotation"
                ),
            ),
            Self::LearnerStarting { member, trouble } => (
                "LearnerStarting",
                Start,
                message!(
                    "learner {member} cannot be promoted yet. Reason: {}",
                    trouble.as_deref().unwrap_or("etcd is still starting in its pod")
                ),
            ),
            Self::LearnerBehind { member, entries } => {
                let entries = round_down_to_one_significant_digit(*entries);
                let message =
                    message!("learner {member} is about {entries} log entries behind the leader");
                ("LearnerBehind", Step, message)
            }
            Self::OnlyEndpoint { member, unready } => (
                "MemberDraining",
                Start,
                message!(
                    "the operator will remove member {member} once pod {unready} is ready. Until \
                     then, {member} is the only member behind the client Service"
                ),
            ),
            Self::QuorumAtRisk { step, refusal } => (
                "QuorumAtRisk",
                Fault,
                message!(
                    "it is not yet safe to {step}, because {refusal}. The operator will continue \
                     once enough voters are healthy"
                ),
            ),
            Self::DataDiffers { groups, commands } => (
                "DataCorrupt",
                Fault,
                message!(
                    "the members' data differs, so the operator adds and removes no member. Members \
                     with equal data: {groups}. {}. For details, run `kubectl etcd manual DataCorrupt`",
                    commands.as_ref().map_or("No majority shows which copy is intact, so delete none".to_owned(), |it| {
                        format!(
                            "The majority is wrong if it copied a corrupt leader, so check its data. To \
                             replace the other member, whose volume the operator retains, run {it}"
                        )
                    })
                ),
            ),
            Self::NoRoomForSpare { why } => (
                "NoRoomForSpare",
                Refused,
                message!(
                    "replacing the volumes needs one spare member, but {why}. Remove that obstacle, \
                     or undo the change of spec.storage"
),
            ),
            Self::Misplaced { member, id, place } => (
                "MemberMisplaced",
                Fault,
                message!(
                    "the operator does not promote {member}, because it shares {place} with other \
                     members, so the cluster would survive fewer failures than before. Make room \
                     for the pod elsewhere; the operator recreates it every 5 minutes. To accept \
                     this placement, run `etcdctl member promote {id:x}`"
                ),
            ),
            Self::CorruptAlarm => (
                "DataCorrupt",
                Fault,
                message!(
                    "etcd has raised a CORRUPT alarm. The operator does not scale the cluster or replace \
                     volumes until the alarm is cleared, because that could destroy the only intact \
                     copy of the data. For the next steps, run `kubectl etcd manual DataCorrupt`"
                ),
            ),
            Self::Leftovers { member, what } => (
                "WaitingForCleanup",
                Step,
                message!("the old {what} of {member} is still being deleted"),
            ),
            Self::VolumeGoing { member } => (
                "VolumeClaimTerminating",
                Fault,
                message!(
                    "the PVC of {member} was deleted, and its data lasts only as long as the pod, \
                     so do not delete the pod. Once all voters are healthy, the operator will copy \
                     the data to an extra member and then replace {member}"
                ),
            ),
            Self::VoterUnhealthy { member, why } => {
                ("MemberUnhealthy", Unhealthy, message!("member {member} is not healthy: {why}"))
            }
            Self::Rollout { next, asked: true, why, .. } => {
                let message = message!(
                    "the annotation etcd.etcd.io/restart requests a restart. {next} will be restarted \
                     once {why}"
                );
                ("RollingOut", Step, message)
            }
            Self::OutsideWindow { what, opens, word, unread, .. } => (
                "OutsideWindow",
                Scheduled,
                message!(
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
                ),
            ),
            Self::Rollout { change, done, total, next, why, .. } => {
                let what = describe_rollout(change.as_ref());
                let message = message!(
                    "{what}: {done} of {total} members done. {next} will be restarted once {why}"
                );
                ("RollingOut", Step, message)
            }
            Self::RemovalBeforeRollout { members, command } => (
                "RollingOut",
                Step,
                message!(
                    "the rollout is blocked until spec.version and {} have the same etcd minor \
                     version. Make the versions match{}",
                    describe_external_members(members).0,
                    format_or_empty(command, |command| format!(
                        ". Alternatively, remove every external member: {}",
                        describe_external_removal_steps(command)
                    ))
                ),
            ),
            Self::Defragmentation { member, why } => (
                "DefragmentationPending",
                Step,
                message!("{member} will be defragmented once {why}"),
            ),
            Self::VersionRefused(refused) => {
                (refused.condition_reason(), Refused, message!("{refused}"))
            }
            Self::SpecRefused { why } => ("InvalidSpec", Refused, message!("{why}")),
            Self::VolumeReplacement { left, why } => (
                "ReplacingVolumes",
                Step,
                message!(
                    "replacing the members' volumes: {left} left to replace. The operator will \
                     continue once {why}"
                ),
            ),
            Self::VolumeShrinkRefused { wanted, has, database: Some(bytes) } => (
                "VolumeShrinkRefused",
                Refused,
                message!(
                    "volumes of {wanted} were too small for the database, now about {} MiB. A volume \
                     also needs room for the WAL and for defragmentation. Set spec.storage.size \
                     back to {has}. To shrink the volumes later, delete keys, compact and \
                     defragment, then lower the size again",
                    round_down_to_one_significant_digit(bytes.unsigned_abs() >> 20)
                ),
            ),
            Self::VolumeShrinkRefused { wanted, has, database: None } => (
                "VolumeShrinkRefused",
                Refused,
                message!(
                    "the spec asks for {wanted}, but the volumes have {has}. The operator does not \
                     shrink them, because the difference may be unintended. Set spec.storage.size \
                     to {has}. If you do want smaller volumes, wait until the cluster is Ready, \
                     then lower the size again to confirm"
                ),
            ),
            Self::StorageClassRefused { wanted, has } => (
                "StorageClassRefused",
                Refused,
                message!(
                    "the spec asks for StorageClass {wanted}, but the volumes use {has}. The \
                     operator does not migrate them, because the difference may be unintended. Set \
                     spec.storage.storageClassName to {has}. If you do want to migrate, wait until \
                     the cluster is Ready, then set {wanted} again to confirm",
                    wanted = display_storage_class(wanted),
                    has = display_storage_class(has)
                ),
            ),
            Self::Fenced { member, is_resized } => {
                let size =
                    is_resized.then_some(". The cluster is not scaled while the member is stopped");
                let size = size.unwrap_or_default();
                let message = message!(
                    "{member} is stopped because the annotation {FENCED_ANNOTATION} lists it{size}. To \
                     start the member again, remove its name from the annotation"
                );
                ("Fenced", Fault, message)
            }
            Self::NotFenced { member, why } => (
                "FencingRefused",
                Refused,
                message!(
                    "the annotation {FENCED_ANNOTATION} asks the operator to stop {member}, but \
                     {why}"
                ),
            ),
            Self::NewerOperator => (
                "ManagedByNewerOperator",
                Step,
                message!(
                    "this operator leaves the pod template unchanged, because a newer operator \
                     release wrote the template. If both releases are running, stop the older \
                     one. If you rolled back on purpose, remove the StatefulSet's annotation \
                     etcd.etcd.io/rendering"
                ),
            ),
            Self::Stopping => (
                "Stopping",
                Step,
                message!("spec.size is 0, so the pods are stopping. Their volumes are kept"),
            ),
            Self::ForeignMember { peer_urls } => (
                "ForeignMember",
                Fault,
                message!(
                    "a member of this EtcdCluster has a wrong or duplicate peer URL{}. Find the \
                     member's ID with `etcdctl member list`, and remove the member with `etcdctl \
                     member remove`. The operator then adds the member again",
                    if peer_urls.is_empty() {
                        String::new()
                    } else {
                        format!(
                            " (peer URLs that the operator did not assign: {})",
                            peer_urls.join(", ")
                        )
                    }
                ),
            ),
            Self::JoinRefused { why, .. } => (
                "JoinRefused",
                Fault,
                message!("the operator has not joined the existing cluster. Reason: {why}"),
            ),
            Self::Joining { cluster, others } => (
                "Joining",
                Step,
                message!(
                    "joining the existing etcd cluster {cluster:x}, whose members are {others}"
                ),
            ),
            Self::OthersStay { others, word, votes: true, alone } => (
                "OthersStay",
                Step,
                message!(
                    "this EtcdCluster has joined {}{}. To finish the migration, remove every \
                     external member: {}",
                    describe_external_members(others).0,
                    if *alone { ". Quorum does not depend on the new members yet" } else { "" },
                    describe_external_removal_steps(word)
                ),
            ),
            Self::OthersStay { others, word, votes: false, .. } => (
                "OthersStay",
                Step,
                message!(
                    "this EtcdCluster's first member has joined, and remains a learner until you \
                     approve the removal of {}. To finish the migration: (1) \
                     {DISABLE_RESTARTS_HINT}. (2) Run this command as is: {word}. (3) Immediately \
                     point clients at this EtcdCluster, because a removed member stops serving",
                    describe_external_members(others).0
                ),
            ),
            Self::BackupBeforeRemoval { backup, trouble, command } => (
                "BackupBeforeRemoval",
                Step,
                message!(
                    "the operator will remove the external members once a backup{} is complete{}. \
                     If the backup fails, delete its EtcdBackup to retry. If the backup cannot \
                     succeed, you can skip it: {}",
                    format_or_empty(backup, |name| format!(" (EtcdBackup {name})")),
                    format_or_empty(trouble, |trouble| format!(
                        ". The backup reports \"{trouble}\""
                    )),
                    if trouble.is_some() {
                        command
                    } else {
                        "append /anyway to the value of the annotation etcd.etcd.io/remove-members"
                    }
                ),
            ),
            Self::OtherMembers { others, word } => (
                "OtherMembers",
                Fault,
                message!(
                    "the cluster has external members ({others}), which count toward quorum but \
                     are not managed by the operator. If they should take over, set spec.size to \
                     0, and the operator removes its own members. To remove the external members \
                     instead, run this command as is: {word}"
                ),
            ),
            Self::OthersTooFew { others, ours } => (
                "OthersTooFew",
                Fault,
                message!(
                    "scaling to 0 would hand the cluster over to the external members. This is \
                     blocked, because there are fewer external voters ({others}) than \
                     operator-managed voters ({ours}). Option 1, to keep etcd running without the \
                     operator: add external voters until there are {ours}. Option 2, to stop etcd: \
                     set spec.size back to {ours}, remove the external members, and scale to 0 \
                     again"
                ),
            ),
            Self::OtherCluster { expected, found } => (
                "ClusterIDMismatch",
                Fault,
                message!(
                    "the pods belong to etcd cluster {found}, but the status records cluster \
                     {expected}, so the operator makes no changes. Either put back the volumes of \
                     the recorded cluster, or create an EtcdCluster with another name to start over"
                ),
            ),
            Self::NotOurs(UnownedObject { kind, name, owner }) => (
                if kind == "StatefulSet" { "StatefulSetNotOwned" } else { "ObjectNotOwned" },
                Refused,
                message!(
                    "a {kind} named {name} already exists and belongs to {owner}. This EtcdCluster \
                     needs the name for its own {kind}. Option 1, only if this EtcdCluster has no \
                     data yet: recreate it under another name. Option 2: free the name by \
                     deleting the existing {kind}, or recreating it under another name"
),
            ),
            Self::EarlierCluster { name, namespace, earlier, others, size } => (
                "EarlierClusterKept",
                Fault,
                message!("{}", leftover_pvcs_message(name, namespace, earlier, others, *size)),
            ),
            Self::VolumesNotTaken { name, why } => (
                "EarlierClusterKept",
                Fault,
                message!(
                    "EtcdCluster {name} has not adopted the PVCs of an earlier cluster with the same \
                     name yet. {why}"
                ),
            ),
            Self::LoginRequired => (
                "LoginRequired",
                Fault,
                message!(
                    "{LOGIN_REQUIRED_MESSAGE}. It cannot scale, upgrade or repair the cluster. If \
                     spec.tls requires client certificates and all members are ready and run by \
                     the operator, it restarts them to get a login. Otherwise, run \
                     `etcdctl auth disable`, and enable authentication again afterwards. In \
                     between, every client can read and write all keys"
                ),
            ),
            Self::KubernetesRefuses { what, why } => (
                "KubernetesRefuses",
                Fault,
                message!(
                    "Kubernetes refuses to {what}: {why}. Change the spec, or the policy that \
                     rejects the request"
                ),
            ),
        }
    }
}

impl fmt::Display for Waiting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.reason_category_and_message(|message| f.write_fmt(message)).2
    }
}

/// Returns the numbered steps that remove the external members.
fn describe_external_removal_steps(command: &str) -> String {
    format!(
        "(1) Point clients at this EtcdCluster. (2) {DISABLE_RESTARTS_HINT}. (3) Run this command \
         as is: {command}"
    )
}

/// Returns the message that asks the user to adopt the volumes of an earlier cluster or to start without them.
fn leftover_pvcs_message(
    name: &str,
    namespace: &str,
    DeletedClusterWithRetainedPvcs { uid, claims }: &DeletedClusterWithRetainedPvcs,
    others: &[DeletedClusterWithRetainedPvcs],
    size: u32,
) -> String {
    let resize_first = |claims: &[String]| {
        let all = claims.len();
        if u32::try_from(all).is_ok_and(|all| all <= size) {
            return String::new();
        }
        format!(
            "first raise spec.size from {size} to {all}, or the operator will delete the extra \
             PVCs. Then "
        )
    };
    let others = others.iter().zip(3_u32..).map(|(cluster, number)| {
        let DeletedClusterWithRetainedPvcs { uid, claims } = cluster;
        format!(
            ". Option {number}: an even earlier cluster also left PVCs ({}). To start with those \
             instead, {}set the annotation {USE_VOLUMES_ANNOTATION} to {uid}",
            claims.join(", "),
            resize_first(claims)
        )
    });
    format!(
        "an earlier cluster named {name} left PVCs behind ({}), so the new cluster waits for your \
         choice. Option 1: to start with the old data, {}run `kubectl annotate etcdcluster {name} \
         -n {namespace} --overwrite {USE_VOLUMES_ANNOTATION}={uid}`. Option 2: to start without \
         that data and keep the PVCs, run `kubectl annotate etcdcluster {name} -n {namespace} \
         --overwrite {START_EMPTY_ANNOTATION}={uid}`{}",
        claims.join(", "),
        resize_first(claims),
        others.collect::<String>()
    )
}

/// Rounds down to one significant digit, so that a changing number does not cause a status write on every reconcile.
fn round_down_to_one_significant_digit(number: u64) -> u64 {
    let unit = 10_u64.pow(number.checked_ilog10().unwrap_or(0));
    number / unit * unit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_earlier_cluster_with_extra_pvcs_gets_its_own_warning() {
        let cluster = |uid: &str, count: usize| DeletedClusterWithRetainedPvcs {
            uid: uid.to_owned(),
            claims: vec!["data".to_owned(); count],
        };
        let message = |newest, older| {
            leftover_pvcs_message("demo", "a", &cluster("new", newest), &[cluster("old", older)], 3)
        };
        let warning = "first raise spec.size from 3 to 5, or the operator will delete the extra \
            PVCs";
        assert!(message(3, 5).contains(&format!("with those instead, {warning}")));
        assert!(message(5, 3).contains(&format!("with the old data, {warning}")));
        assert!(!message(3, 3).contains("raise spec.size"));
    }
}
