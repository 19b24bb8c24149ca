//! The options that restore a new cluster from the database file of a member, a former member or an external member.

use super::{
    deleted_pvc::{SAVE_DATA_FIRST_HINT, option_to_restore_saved_file},
    render::{Advice, RecoveryAdvice, RecoveryOption, Step},
};
use crate::{
    api::Need,
    cluster::identity::{ClusterIdentity, DATA_MOUNT, data_dir},
    observe::{Observed, parse_member_id},
    plan::recovery::{quorum_loss::LearnerDataCopy, ranking::sort_best_copy_first},
    validate::Desired,
};

/// The steps work even if the learner does not serve clients.
pub(super) fn option_to_restore_from_learner(
    identity: &ClusterIdentity,
    observed: &Observed,
    learner: &LearnerDataCopy,
) -> RecoveryOption {
    let revision = learner.revision.map_or("unknown".to_owned(), |it| it.to_string());
    let member = identity.member_name(learner.ordinal);
    let goal = format!("use the copy of the data on learner {member} (revision {revision})");
    let loss = format!("writes that had not reached {member} will be lost");
    let actions = [Need::RestoredCopy.action_for(&member)];
    if observed.claims.get(&learner.ordinal).is_some_and(|claim| claim.terminating) {
        let restore = option_to_restore_saved_file(&member).goal;
        let consequence = format!("{loss}, and {SAVE_DATA_FIRST_HINT}");
        let option = RecoveryOption::new(goal, consequence, [Step::Manual(restore)]);
        return option.with_purpose("use the copy").with_actions(actions);
    }
    RecoveryOption::new(goal, loss, database_restore_steps(identity, learner.ordinal, learner.id))
        .with_actions(actions)
}

/// Returns an option if a former member's PVC may hold the last copy of the data. For example, a quorum recovery leaves
/// such PVCs behind.
pub(super) fn option_to_restore_from_former_member(
    desired: &Desired,
    observed: &Observed,
) -> Option<RecoveryOption> {
    let former = observed.claims.iter().filter_map(|(&ordinal, claim)| {
        let data = claim.data_of.as_ref().filter(|_| !claim.terminating)?;
        let id = parse_member_id(&data.member)?;
        let is_former = observed.status.cluster_id.as_ref() == Some(&data.cluster)
            && observed.member_status_by_id(id).is_none();
        is_former.then_some((ordinal, id))
    });
    let mut former: Vec<_> = former.collect();
    sort_best_copy_first(desired, observed, &mut former, |it| it.0);
    let &(ordinal, id) = former.first()?;
    let member = desired.identity.member_name(ordinal);
    let option = RecoveryOption::new(
        format!("use the PVC of the former member {member}"),
        "it may hold newer data than any backup, but lacks the writes since that member left",
        database_restore_steps(&desired.identity, ordinal, id),
    );
    Some(option.with_actions([Need::RestoredCopy.action_for(member)]))
}

/// Returns an option if an external member, even a removed one, may hold the last copy of the data. The operator cannot
/// read its disk.
pub(super) fn option_to_restore_from_external_member(
    desired: &Desired,
    observed: &Observed,
) -> Option<RecoveryOption> {
    let current =
        observed.external_members_in_status(&desired.identity).min_by_key(|it| it.learner);
    let (member, action) = match current.map(|it| &it.name) {
        Some(name) => (format!("the external member {name}"), Need::RestoredCopy.action_for(name)),
        None if desired.is_migrated => {
            ("a former external member".to_owned(), Need::RestoredCopy.action())
        }
        None => return None,
    };
    let step = "stop that member, copy member/snap/db from its data directory to a bucket or PVC, \
        and create an EtcdCluster with another name and spec.bootstrap.restore.file";
    let option = RecoveryOption::new(
        format!("use the disk of {member}"),
        "it may hold newer data than any backup, but lacks the writes since that member stopped",
        [Step::Manual(step.to_owned())],
    );
    Some(option.with_actions([action]))
}

/// The advice for a survivor whose database has applied entries that its write-ahead log lacks.
pub(in crate::plan) fn advice_for_wal_behind_database(
    identity: &ClusterIdentity,
    (ordinal, id): (u32, u64),
) -> RecoveryAdvice {
    let member = identity.member_name(ordinal);
    let problem = "its database has applied entries that its write-ahead log lacks, so etcd would \
        skip new writes";
    let option = RecoveryOption::new(
        format!("restore the database file of {member}"),
        format!("writes that had not reached {member} will be lost"),
        database_restore_steps(identity, ordinal, id),
    );
    let options = vec![option.with_actions([Need::RestoredCopy.action_for(member)])];
    Advice { problem: vec![problem.to_owned()], only_if: None, options }.render()
}

/// Returns the steps that restore the database file of member `id` from the PVC with this ordinal.
fn database_restore_steps(identity: &ClusterIdentity, ordinal: u32, id: u64) -> [Step; 2] {
    let ClusterIdentity { name, namespace, .. } = identity;
    let (claim, directory) = (identity.pvc_name(ordinal), data_dir(id));
    let directory = directory.trim_start_matches(DATA_MOUNT).trim_start_matches('/');
    [
        format!(
            "stop this cluster with `kubectl scale etcdcluster {name} -n {namespace} --replicas \
             0`, which keeps the data"
        ),
        format!(
            "create an EtcdCluster with another name, and copy this into its spec as is: \
             `bootstrap: {{restore: {{store: {{volume: {{claimName: {claim}}}}}, file: \
             {directory}/member/snap/db}}}}`"
        ),
    ]
    .map(Step::Manual)
}
