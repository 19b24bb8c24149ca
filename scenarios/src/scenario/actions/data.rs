//! Actions for backups, restores, database size and quorum recovery.

use chaos::world::Ability;

use super::{ACTION_DEFAULTS, ActionDefinition, EffectOnClusterData};
use crate::scenario::{
    cron_schedule,
    state::{PointInTimeRestorePreparationStage, require_condition},
};

pub(super) static ACTIONS: &[&ActionDefinition] = &[
    &BACK_UP,
    &SCHEDULE_BACKUPS,
    &CREATE_CLUSTER_FROM_BACKUP,
    &RESTORE_IN_PLACE,
    &ENABLE_CONTINUOUS_BACKUP,
    &RECORD_RESTORE_TARGET,
    &RESTORE_TO_TARGET,
    &CREATE_FROM_ARCHIVED_LOG,
    &APPROVE_RECOVERY,
    &SAVE_APPROVAL_COMMAND,
    &RUN_SAVED_APPROVAL_COMMAND,
    &FILL_DATABASE,
    &DELETE_FILLER_DATA,
];

pub(crate) static BACK_UP: ActionDefinition = ActionDefinition {
    syntax: "back up the cluster",
    meaning: "the user requests a backup to a PVC. A test key is written first, so that later \
              checks can recognize the backup's data",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.backed_up = true;
        Ok(())
    },
    needs: &[Ability::RunBackupPods],
    perform: |user, cluster, _| Box::pin(user.request_backup(cluster)),
    ..ACTION_DEFAULTS
};

pub(crate) static SCHEDULE_BACKUPS: ActionDefinition = ActionDefinition {
    syntax: "schedule backups and drills every <duration>",
    meaning: "the user schedules backups and drills (restore tests of the latest backup) at this \
         interval",
    check_and_update_state: |state, it| {
        state.require_cluster()?;
        state.has_drills = true;
        cron_schedule(it.duration_arg()).map(drop)
    },
    needs: &[Ability::RunBackupPods],
    perform: |user, cluster, it| {
        // The parser has already rejected intervals that have no cron schedule.
        let schedule = cron_schedule(it.duration_arg()).unwrap_or_default();
        Box::pin(user.schedule_backups(cluster, schedule))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static CREATE_CLUSTER_FROM_BACKUP: ActionDefinition = ActionDefinition {
    syntax: "create the cluster from its backup",
    meaning: "the user recreates the cluster from its last backup, with the spec in the scenario header",
    check_and_update_state: |state, _| {
        state.require_no_cluster()?;
        state.require_backup()?;
        state.create_cluster()
    },
    data: EffectOnClusterData::RestoredIntoNewCluster,
    perform: |user, cluster, _| {
        Box::pin(user.create_cluster(cluster, user.bootstrap_spec_from_last_backup()))
    },
    ..ACTION_DEFAULTS
};

const CLUSTER_STOPPED_ERROR: &str = "the cluster has size 0 at this point: scale it up first";

pub(crate) static RESTORE_IN_PLACE: ActionDefinition = ActionDefinition {
    syntax: "restore the cluster in place",
    meaning: "the user restores the last backup into the existing cluster. Clients stop until \
        the restore completes",
    check_and_update_state: |state, _| {
        require_condition(state.require_cluster_and_get_size()? > 0, CLUSTER_STOPPED_ERROR)?;
        state.require_backup()?;
        state.goes_back = true;
        Ok(())
    },
    data: EffectOnClusterData::RestoredInPlace,
    perform: |user, cluster, _| Box::pin(user.restore_latest_backup(cluster)),
    ..ACTION_DEFAULTS
};

pub(crate) static ENABLE_CONTINUOUS_BACKUP: ActionDefinition = ActionDefinition {
    syntax: "enable continuous backup every <duration>",
    meaning: "the user enables continuous backup, which copies each write to the backup store \
        within the given duration (1s to 5m)",
    check_and_update_state: |state, it| {
        state.require_cluster()?;
        let seconds = it.duration_arg().duration().as_secs();
        require_condition((1..=300).contains(&seconds), "the duration must be between 1s and 5m")?;
        state.moment = state.moment.max(Some(PointInTimeRestorePreparationStage::Followed));
        Ok(())
    },
    needs: &[Ability::RunBackupPods],
    perform: |user, cluster, it| {
        Box::pin(user.enable_continuous_backup(cluster, it.duration_arg()))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static RECORD_RESTORE_TARGET: ActionDefinition = ActionDefinition {
    syntax: "record a restore target",
    meaning: "the user notes etcd's current revision, in order to restore to it later. A copy of \
         all keys is saved to verify that restore",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        let why = "continuous backup is not enabled: add `enable continuous backup every 5s` first";
        state.moment.ok_or(why)?;
        state.moment = Some(PointInTimeRestorePreparationStage::Noted);
        Ok(())
    },
    perform: |user, _, _| Box::pin(user.capture_state_as_restore_target()),
    ..ACTION_DEFAULTS
};

pub(crate) static RESTORE_TO_TARGET: ActionDefinition = ActionDefinition {
    syntax: "restore the cluster to the restore target",
    meaning: "the user restores the cluster to the revision saved by the line `record a restore \
              target`. To prove that the data comes from the backup, the user first deletes all \
              keys and compacts etcd",
    check_and_update_state: |state, _| {
        require_condition(state.require_cluster_and_get_size()? > 0, CLUSTER_STOPPED_ERROR)?;
        state.require_archived_restore_target()?;
        state.goes_back = true;
        Ok(())
    },
    data: EffectOnClusterData::RestoredInPlace,
    perform: |user, cluster, _| Box::pin(user.delete_all_keys_and_request_restore(cluster)),
    ..ACTION_DEFAULTS
};

pub(crate) static CREATE_FROM_ARCHIVED_LOG: ActionDefinition = ActionDefinition {
    syntax: "create the cluster from its continuous backup",
    meaning: "the user recreates the cluster with the spec in the scenario header, and restores \
         every write that continuous backup has stored",
    check_and_update_state: |state, _| {
        state.require_no_cluster()?;
        state.require_archived_restore_target()?;
        state.create_cluster()
    },
    data: EffectOnClusterData::RestoredIntoNewCluster,
    perform: |user, cluster, _| {
        let bootstrap = user.bootstrap_spec_for_point_in_time_restore(cluster);
        Box::pin(user.create_cluster(cluster, Some(bootstrap)))
    },
    ..ACTION_DEFAULTS
};

pub(crate) static APPROVE_RECOVERY: ActionDefinition = ActionDefinition {
    syntax: "approve the pending request",
    alternative_syntax: Some("approve the recovery"),
    meaning: "the user runs the `kubectl annotate` command that the status asks for, \
        such as the command that approves a recovery from quorum loss",
    perform: |user, cluster, _| Box::pin(user.grant_approval_requested_in_status(&cluster.name)),
    ..ACTION_DEFAULTS
};

static SAVE_APPROVAL_COMMAND: ActionDefinition = ActionDefinition {
    syntax: "save the approval command",
    meaning: "the user copies the `kubectl annotate` command that the status asks for, \
         but does not run it yet",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        state.noted = true;
        Ok(())
    },
    perform: |user, cluster, _| Box::pin(user.remember_requested_approval_for_later(&cluster.name)),
    ..ACTION_DEFAULTS
};

static RUN_SAVED_APPROVAL_COMMAND: ActionDefinition = ActionDefinition {
    syntax: "run the saved approval command",
    meaning: "the user runs the `kubectl annotate` command that the line `save the approval \
              command` copied from the status, such as the approval of a quorum recovery. The \
              command runs even if the status no longer asks for it",
    check_and_update_state: |state, _| {
        state.require_cluster()?;
        let first = "add `save the approval command` first";
        require_condition(state.noted, &format!("no approval was saved before this point: {first}"))
    },
    perform: |user, cluster, _| Box::pin(user.apply_saved_approval_annotation(&cluster.name)),
    ..ACTION_DEFAULTS
};

pub(crate) static FILL_DATABASE: ActionDefinition = ActionDefinition {
    syntax: "fill the database with <mebibytes> MiB",
    meaning: "clients write this much data, which a new or lagging member must then copy",
    perform: |user, cluster, it| Box::pin(user.fill_database(&cluster.name, it.number_arg())),
    ..ACTION_DEFAULTS
};

pub(crate) static DELETE_FILLER_DATA: ActionDefinition = ActionDefinition {
    syntax: "delete the filler data",
    meaning: "clients delete the data written by `fill the database`, and compact etcd. The \
        database file keeps its size",
    perform: |user, cluster, _| Box::pin(user.delete_filler_data(&cluster.name)),
    ..ACTION_DEFAULTS
};
