//! Actions for the user's own objects, EtcdUsers, cert-manager issuers, a second cluster and external members.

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
    meaning: "the user creates an unrelated object with this name; a ResourceQuota requires a memory \
         limit on every pod, and a LimitRange requires 5 GiB per volume",
    tell: |story, it| {
        if let Some(own) = it.own() {
            if story.own.contains(&own) {
                return Err(format!("a {own} already exists at this point"));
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
    meaning: "the user deletes this user-owned object",
    tell: |story, it| {
        let found = story.own.iter().position(|own| it.own().as_ref() == Some(own));
        let own = it.own().map_or_else(String::new, |own| own.to_string());
        let why = || format!("the user has no {own} at this point: add `a {own} exists` first");
        story.own.remove(found.ok_or_else(why)?);
        Ok(())
    },
    act: |user, _, it| Box::pin(user.give_up(it.own())),
    ..USUAL
};

pub static CREATE_TENANT: Row = Row {
    words: "create an EtcdUser",
    meaning: "an application gets a client certificate with access to keys under `tenant/`",
    tell: |story, _| {
        story.exists()?;
        if story.tenant == Some(true) {
            return Err("an EtcdUser already exists at this point".to_owned());
        }
        story.tenant = Some(true);
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.create_tenant(cluster)),
    ..USUAL
};

pub static DELETE_TENANT: Row = Row {
    words: "delete the EtcdUser",
    meaning: "the user deletes the EtcdUser, which revokes the application's access",
    tell: |story, _| {
        story.has_a_tenant()?;
        story.tenant = Some(false);
        Ok(())
    },
    act: |user, _, _| Box::pin(user.delete_tenant()),
    ..USUAL
};

/// Defaults for actions that change the CA. Members restart when the CA changes, and again as it becomes trusted.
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
    meaning: "the user creates a CA Issuer and has it sign the members' certificate",
    act: |user, cluster, _| Box::pin(user.make_issuer(cluster)),
    ..OF_AN_ISSUER
};

static ISSUE_BY_NOBODY: Row = Row {
    words: "name an issuer of cert-manager that is not there",
    meaning: "the user references a missing Issuer, as after a typo or without cert-manager installed",
    act: |user, cluster, _| Box::pin(user.name_issuer(cluster, "nobody")),
    ..OF_AN_ISSUER
};

pub static ANOTHER_AUTHORITY: Row = Row {
    words: "give the issuer another authority",
    meaning: "the Issuer's CA certificate and key are replaced abruptly, and certificates are reissued",
    act: |user, _, _| Box::pin(user.replace_authority()),
    ..OF_AN_ISSUER
};

/// Creates a second EtcdCluster, to detect operators that reconcile one cluster at a time or are blocked by a broken
/// one.
pub static CREATE_BESIDE: Row = Row {
    words: "create a second cluster of size <size>",
    meaning: "the user creates a second EtcdCluster, which no fault targets",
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
    meaning: "the user sets the size of the second EtcdCluster",
    tell: |story, it| match story.exists_beside()? {
        now if now == it.number() => {
            Err(format!("the desired size of the second cluster is already {now}"))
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

const ELSEWHERE: &str = "external members already exist at this point";

pub static RUN_ELSEWHERE: Row = Row {
    words: "an etcd cluster of <size> runs already",
    meaning: "the user runs an external etcd cluster in a separate StatefulSet, and clients start \
         using it",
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
    meaning: "the user creates an EtcdCluster that joins the external etcd cluster",
    tell: |story, _| {
        let first = RUN_ELSEWHERE.words;
        let why =
            || format!("there is no external cluster to join at this point: add `{first}` first");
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
    meaning: "the user ensures that the external members will not be restarted, then approves their \
         removal",
    tell: |story, _| {
        story.exists()?;
        let why = || {
            "there are no external members to remove at this point: the cluster has not joined any"
                .to_owned()
        };
        story.guest.then_some(()).ok_or_else(why)?;
        (story.guest, story.elsewhere) = (false, Some(0));
        Ok(())
    },
    act: |user, cluster, _| Box::pin(user.leave_elsewhere(&cluster.name)),
    ..USUAL
};

pub static ADD_ELSEWHERE: Row = Row {
    words: "add <size> members elsewhere",
    meaning: "the user adds external members by hand, one at a time, and waits until the status \
         lists them",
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
    meaning: "the external members are permanently deleted, but may remain in etcd's membership",
    tell: |story, _| {
        let why = || {
            format!(
                "there are no external members at this point: add `{}` first",
                RUN_ELSEWHERE.words
            )
        };
        story.elsewhere.filter(|count| *count > 0).ok_or_else(why)?;
        story.elsewhere = Some(0);
        Ok(())
    },
    act: |user, _, _| Box::pin(user.delete_external_members()),
    ..USUAL
};
