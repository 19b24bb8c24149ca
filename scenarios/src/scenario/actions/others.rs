//! Objects of the user's own, and other applications and clusters.

use super::{Data, Row, USUAL};
use crate::user::beside;

pub(super) static ROWS: &[&Row] = &[
    &MAKE,
    &GIVE_UP,
    &CREATE_TENANT,
    &DELETE_TENANT,
    &INSTALL_ISSUER,
    &ISSUE,
    &ISSUE_BY_NOBODY,
    &ANOTHER_AUTHORITY,
    &CREATE_BESIDE,
    &SCALE_BESIDE,
    &RUN_ELSEWHERE,
    &JOIN_ELSEWHERE,
    &LEAVE_ELSEWHERE,
    &ADD_ELSEWHERE,
    &DELETE_EXTERNAL,
];

pub static MAKE: Row = Row {
    words: "a <kind> named <name> exists",
    meaning: "the user has an object of that name, with content of their own; a ResourceQuota asks every pod for a limit of its memory, a LimitRange every volume for 5 GiB",
    tell: |story, it| {
        if let Some(own) = it.own() {
            if story.own.contains(&own) {
                return Err(format!("there is a {own} already at this point"));
            }
            story.own.push(own);
        }
        Ok(())
    },
    act: |user, _, it| Box::pin(user.make(it.own())),
    ..USUAL
};

pub static GIVE_UP: Row = Row {
    words: "delete the <kind> named <name>",
    meaning: "the user gives way, and deletes that object",
    tell: |story, it| {
        let found = story.own.iter().position(|own| it.own().as_ref() == Some(own));
        let own = it.own().map_or_else(String::new, |own| own.to_string());
        let why = || format!("the user has no {own} at this point: `a {own} exists` comes first");
        story.own.remove(found.ok_or_else(why)?);
        Ok(())
    },
    act: |user, _, it| Box::pin(user.give_up(it.own())),
    ..USUAL
};

pub static CREATE_TENANT: Row = Row {
    words: "create an EtcdUser",
    meaning: "an application gets a certificate of its own, for keys that begin with `tenant/`",
    tell: |story, _| {
        story.exists()?;
        if story.tenant == Some(true) {
            return Err("there is an EtcdUser already at this point".to_owned());
        }
        story.tenant = Some(true);
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.create_tenant(cluster)),
    ..USUAL
};

pub static DELETE_TENANT: Row = Row {
    words: "delete the EtcdUser",
    meaning: "that application is to reach nothing any more",
    tell: |story, _| {
        story.has_a_tenant()?;
        story.tenant = Some(false);
        Ok(())
    },
    act: |user, _, _| Box::pin(user.delete_tenant()),
    ..USUAL
};

/// Members restart whenever somebody else signs, and as clients come to trust him.
pub(super) const OF_AN_ISSUER: Row = Row {
    tell: |story, _| {
        story.exists()?;
        story.awaits_signer = true;
        Ok(())
    },
    ..USUAL
};

static INSTALL_ISSUER: Row = Row {
    words: "install cert-manager with a CA issuer",
    meaning: "the user creates an Issuer named `company`, and leaves the cluster's spec as it is",
    tell: |_, _| Ok(()),
    act: |user, _, _| Box::pin(user.install_issuer()),
    ..USUAL
};

pub static ISSUE: Row = Row {
    words: "have cert-manager sign the certificate",
    meaning: "the user makes an issuer with an authority of his own, and members show a certificate of it",
    act: |user, cluster, _| Box::pin(user.make_issuer(cluster)),
    ..OF_AN_ISSUER
};

static ISSUE_BY_NOBODY: Row = Row {
    words: "name an issuer of cert-manager that is not there",
    meaning: "the user has mistyped it, or cert-manager was never installed",
    act: |user, cluster, _| Box::pin(user.name_issuer(cluster, "nobody")),
    ..OF_AN_ISSUER
};

pub static ANOTHER_AUTHORITY: Row = Row {
    words: "give the issuer another authority",
    meaning: "the company's authority is replaced at once, key and all, and signs anew",
    act: |user, _, _| Box::pin(user.replace_authority()),
    ..OF_AN_ISSUER
};

/// An operator that looks after one cluster at a time, or is held up by one that is broken, is found out by it.
pub static CREATE_BESIDE: Row = Row {
    words: "create a second cluster of size <size>",
    meaning: "the user creates another cluster beside the first; no fault is aimed at it",
    tell: |story, it| {
        if story.beside.is_some() {
            return Err("the second cluster exists already at this point".to_owned());
        }
        story.beside = Some(it.number());
        Ok(())
    },
    act: |user, cluster, it| Box::pin(user.create_beside(cluster, it.number())),
    ..USUAL
};

pub static SCALE_BESIDE: Row = Row {
    words: "scale the second cluster to <size>",
    meaning: "the user sets its number of members",
    tell: |story, it| match story.exists_beside()? {
        now if now == it.number() => {
            Err(format!("the second cluster is wanted at size {now} already"))
        }
        _ => {
            story.beside = Some(it.number());
            Ok(())
        }
    },
    act: |user, cluster, it| {
        Box::pin(async move { user.scale(&beside(&cluster.name), it.number()).await })
    },
    ..USUAL
};

const ELSEWHERE: &str = "the user runs members of his own already at this point";

pub static RUN_ELSEWHERE: Row = Row {
    words: "an etcd cluster of <size> runs already",
    meaning: "the user has one in a StatefulSet of his own, and its clients go on with it from here",
    tell: |story, it| {
        story.is_absent()?;
        story.elsewhere.is_none().then_some(()).ok_or_else(|| ELSEWHERE.to_owned())?;
        story.elsewhere = Some(it.number());
        Ok(())
    },
    data: Data::Begins,
    act: |user, cluster, it| Box::pin(user.run_elsewhere(cluster, it.number())),
    ..USUAL
};

pub static JOIN_ELSEWHERE: Row = Row {
    words: "create the cluster by joining it",
    meaning: "the user creates the cluster as a part of the one that he runs himself",
    tell: |story, _| {
        let first = RUN_ELSEWHERE.words;
        let why = || format!("there is nothing to join at this point: `{first}` comes first");
        story.elsewhere.map(drop).ok_or_else(why)?;
        story.create()?;
        story.guest = true;
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.join_elsewhere(cluster)),
    ..USUAL
};

pub static LEAVE_ELSEWHERE: Row = Row {
    words: "let the others go",
    meaning: "the user sees to it that nobody starts the members that he runs himself anew, and gives the word by which they leave",
    tell: |story, _| {
        story.exists()?;
        let why = || "nobody is to leave at this point: the others were not there first".to_owned();
        story.guest.then_some(()).ok_or_else(why)?;
        (story.guest, story.elsewhere) = (false, Some(0));
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.leave_elsewhere(&cluster.name)),
    ..USUAL
};

pub static ADD_ELSEWHERE: Row = Row {
    words: "add <size> members elsewhere",
    meaning: "the user adds members of his own to the cluster by hand, one after the other, and waits until the status lists them",
    tell: |story, it| {
        story.exists()?;
        story.elsewhere.is_none().then_some(()).ok_or_else(|| ELSEWHERE.to_owned())?;
        story.elsewhere = Some(it.number());
        Ok(())
    },
    act: |user, cluster, it| Box::pin(user.add_elsewhere(cluster, it.number())),
    ..USUAL
};

pub(crate) static DELETE_EXTERNAL: Row = Row {
    words: "delete the external members",
    meaning: "the members that the user runs are gone for good, while they may still be in etcd's membership",
    tell: |story, _| {
        let why = || format!("there are none at this point: `{}` comes first", RUN_ELSEWHERE.words);
        story.elsewhere.filter(|count| *count > 0).ok_or_else(why)?;
        story.elsewhere = Some(0);
        Ok(())
    },
    act: |user, _, _| Box::pin(user.delete_external_members()),
    ..USUAL
};
