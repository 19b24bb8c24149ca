//! Backups, what clients fill the database with, and a quorum that is lost.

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
    meaning: "a client writes down what is to be in the backup, and the user asks for one, on a volume of their own",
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
    meaning: "the user has the cluster backed up on schedule, and the latest backup restored and compared as often",
    tell: |story, it| {
        story.exists()?;
        story.has_drills = true;
        schedule(it.span()).map(drop)
    },
    act: |user, cluster, it| {
        // The file was refused where no schedule is like that.
        Box::pin(user.schedule_backups(cluster, schedule(it.span()).unwrap_or_default()))
    },
    ..USUAL
};

pub static RESTORE: Row = Row {
    words: "create the cluster from its backup",
    meaning: "the user creates the cluster again, as the heading says, with the data of its last backup",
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
    meaning: "the user has the last backup take the place of what the cluster has; clients stop until it is restored",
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
    meaning: "the user has the cluster followed: each write is in the store of its backups within so long, from 1s to 5m",
    tell: |story, it| {
        story.exists()?;
        let seconds = it.span().duration().as_secs();
        let is_taken = (1..=300).contains(&seconds);
        is_taken.then_some(()).ok_or_else(|| "it takes from 1s to 5m".to_owned())?;
        story.moment = story.moment.max(Some(Moment::Followed));
        Ok(())
    },
    act: |user, cluster, it| Box::pin(user.store_writes(cluster, it.span())),
    ..USUAL
};

pub static NOTE_MOMENT: Row = Row {
    words: "note what the cluster has",
    meaning: "the user remembers every key, with its value, versions and lease, and the revision",
    tell: |story, _| {
        story.exists()?;
        story
            .moment
            .ok_or("nobody follows the cluster: `store every write within 5s` comes first")?;
        story.moment = Some(Moment::Noted);
        Ok(())
    },
    act: |user, _, _| Box::pin(user.note_moment()),
    ..USUAL
};

pub static UNDO: Row = Row {
    words: "restore the cluster to what was noted",
    meaning: "somebody deletes every key and compacts the history; the user has the cluster go back to the noted revision",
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
    meaning: "the user creates the cluster again, as the heading says, with the last write that is in the store",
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
    meaning: "the user follows the advice of a cluster that lost its quorum for good",
    act: |user, cluster, _| Box::pin(user.approve(&cluster.name)),
    ..USUAL
};

static NOTE_APPROVAL: Row = Row {
    words: "note the word that the status asks for",
    meaning: "the user keeps it for later: whether to accept a loss is talked over first",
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
    meaning: "the user gives it now, whether it is still asked for or not",
    tell: |story, _| {
        story.exists()?;
        let first = "`note the word that the status asks for` comes first";
        let why = || format!("no word was noted before this point: {first}");
        story.noted.then_some(()).ok_or_else(why)
    },
    act: |user, cluster, _| Box::pin(user.approve_as_noted(&cluster.name)),
    ..USUAL
};

pub static FILL: Row = Row {
    words: "fill the database with <mebibytes> MiB",
    meaning: "clients write so much; whoever joins or was away for long has to copy it",
    act: |user, cluster, it| Box::pin(user.fill(&cluster.name, it.number())),
    ..USUAL
};

pub static EMPTY: Row = Row {
    words: "delete what fills the database",
    meaning: "clients delete what they have filled it with, and compact it; its file keeps its size",
    act: |user, cluster, _| Box::pin(user.empty(&cluster.name)),
    ..USUAL
};
