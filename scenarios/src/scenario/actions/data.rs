//! Actions for backups, restores, database size and quorum recovery.

use super::{Data, Row, USUAL};
use crate::scenario::{schedule, story::Moment};

pub(super) static ROWS: &[&Row] = &[
    &BACK_UP,
    &SCHEDULE,
    &RESTORE,
    &GO_BACK,
    &STORE_WRITES,
    &NOTE_MOMENT,
    &UNDO,
    &RETURN,
    &APPROVE,
    &NOTE_APPROVAL,
    &APPROVE_AS_NOTED,
    &FILL,
    &EMPTY,
];

pub static BACK_UP: Row = Row {
    words: "back up the cluster",
    meaning: "the user records the expected contents, then requests a backup to a PVC",
    tell: |story, _| {
        story.exists()?;
        story.backed_up = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.back_up(cluster)),
    ..USUAL
};

pub static SCHEDULE: Row = Row {
    words: "schedule backups and drills every <duration>",
    meaning: "the user schedules backups and drills (restore tests of the latest backup) at this \
         interval",
    tell: |story, it| {
        story.exists()?;
        story.has_drills = true;
        schedule(it.span()).map(drop)
    },
    act: |user, cluster, it| {
        // The parser has already rejected intervals that have no cron schedule.
        Box::pin(user.schedule_backups(cluster, schedule(it.span()).unwrap_or_default()))
    },
    ..USUAL
};

pub static RESTORE: Row = Row {
    words: "create the cluster from its backup",
    meaning: "the user recreates the cluster from its last backup, with the spec in the scenario header",
    tell: |story, _| {
        story.is_absent()?;
        story.has_a_backup()?;
        story.create()
    },
    data: Data::Returns,
    act: |user, cluster, _| Box::pin(user.create(cluster, user.bootstrap())),
    ..USUAL
};

pub static GO_BACK: Row = Row {
    words: "restore the cluster in place",
    meaning: "the user restores the last backup into the existing cluster; clients stop until the \
         restore completes",
    tell: |story, _| {
        if story.exists()? == 0 {
            return Err("the cluster is stopped at this point: scale it up first".to_owned());
        }
        story.has_a_backup()?;
        story.goes_back = true;
        Ok(())
    },
    data: Data::GoesBack,
    act: |user, cluster, _| Box::pin(user.go_back(cluster)),
    ..USUAL
};

pub static STORE_WRITES: Row = Row {
    words: "store every write within <duration>",
    meaning: "the user enables continuous backup: each write reaches the backup store within this \
         time (1s to 5m)",
    tell: |story, it| {
        story.exists()?;
        let seconds = it.span().duration().as_secs();
        let is_taken = (1..=300).contains(&seconds);
        is_taken
            .then_some(())
            .ok_or_else(|| "the duration must be between 1s and 5m".to_owned())?;
        story.moment = story.moment.max(Some(Moment::Followed));
        Ok(())
    },
    act: |user, cluster, it| Box::pin(user.store_writes(cluster, it.span())),
    ..USUAL
};

pub static NOTE_MOMENT: Row = Row {
    words: "note what the cluster has",
    meaning: "the user records a restore target: the current revision and every key with its value, \
         versions and lease",
    tell: |story, _| {
        story.exists()?;
        story
            .moment
            .ok_or("continuous backup is not enabled: add `store every write within 5s` first")?;
        story.moment = Some(Moment::Noted);
        Ok(())
    },
    act: |user, _, _| Box::pin(user.note_moment()),
    ..USUAL
};

pub static UNDO: Row = Row {
    words: "restore the cluster to what was noted",
    meaning: "all keys are deleted and compacted, then the user restores the cluster to the recorded \
         revision",
    tell: |story, _| {
        if story.exists()? == 0 {
            return Err("the cluster is stopped at this point: scale it up first".to_owned());
        }
        story.has_a_moment()?;
        story.goes_back = true;
        Ok(())
    },
    data: Data::GoesBack,
    act: |user, cluster, _| Box::pin(user.undo(cluster)),
    ..USUAL
};

pub static RETURN: Row = Row {
    words: "create the cluster from all that was stored",
    meaning: "the user recreates the cluster from the latest write in the backup store, with the \
         spec in the scenario header",
    tell: |story, _| {
        story.is_absent()?;
        story.has_a_moment()?;
        story.create()
    },
    data: Data::Returns,
    act: |user, cluster, _| {
        let bootstrap = user.bootstrap_from_log(&cluster.name);
        Box::pin(user.create(cluster, Some(bootstrap)))
    },
    ..USUAL
};

pub static APPROVE: Row = Row {
    words: "give the word that the status asks for",
    also: Some("approve the recovery"),
    meaning: "the user approves the recovery that the status recommends after a permanent quorum loss",
    act: |user, cluster, _| Box::pin(user.approve(&cluster.name)),
    ..USUAL
};

static NOTE_APPROVAL: Row = Row {
    words: "note the word that the status asks for",
    meaning: "the user saves the approval command from the status without running it yet",
    tell: |story, _| {
        story.exists()?;
        story.noted = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.note_approval(&cluster.name)),
    ..USUAL
};

static APPROVE_AS_NOTED: Row = Row {
    words: "give the word that was noted",
    meaning: "the user runs the saved approval command, even if the status no longer asks for it",
    tell: |story, _| {
        story.exists()?;
        let first = "add `note the word that the status asks for` first";
        let why = || format!("no approval was saved before this point: {first}");
        story.noted.then_some(()).ok_or_else(why)
    },
    act: |user, cluster, _| Box::pin(user.approve_as_noted(&cluster.name)),
    ..USUAL
};

pub static FILL: Row = Row {
    words: "fill the database with <mebibytes> MiB",
    meaning: "clients write this much data, which a new or lagging member must then copy",
    act: |user, cluster, it| Box::pin(user.fill(&cluster.name, it.number())),
    ..USUAL
};

pub static EMPTY: Row = Row {
    words: "delete what fills the database",
    meaning: "clients delete and compact the filler data; the database file keeps its size",
    act: |user, cluster, _| Box::pin(user.empty(&cluster.name)),
    ..USUAL
};
