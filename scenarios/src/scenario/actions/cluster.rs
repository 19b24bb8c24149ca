//! Actions that create, edit and delete the cluster.

use serde_json::json;

use super::{Data, Row, USUAL};

pub(super) static ROWS: &[&Row] = &[
    &CREATE,
    &CREATE_AGAIN,
    &SCALE,
    &UPGRADE,
    &LIMIT_MEMORY,
    &GROW_VOLUMES,
    &MISSING_IMAGE,
    &RIGHT_IMAGE,
    &REQUIRE_TLS,
    &PREFER_TLS,
    &DISABLE_TLS,
    &DELETE,
];

pub static CREATE: Row = Row {
    words: "create the cluster",
    meaning: "the user creates the cluster",
    tell: |story, _| story.create(),
    data: Data::Begins,
    act: |user, cluster, _| Box::pin(user.create(cluster, None)),
    ..USUAL
};

pub static CREATE_AGAIN: Row = Row {
    words: "create the cluster again from its manifest",
    meaning: "the user reapplies the manifest that last created the cluster, including any backup \
         that it restores from",
    tell: |story, _| {
        let is_first = story.is_absent().is_ok() && !story.was_created();
        if is_first { story.exists().map(drop) } else { story.create() }
    },
    data: Data::BeginsAgain,
    act: |user, cluster, _| Box::pin(user.create(cluster, user.in_git())),
    ..USUAL
};

pub static SCALE: Row = Row {
    words: "scale to <size>",
    meaning: "the user sets the number of members",
    tell: |story, it| match story.exists()? {
        now if now == it.number() => Err(format!("the desired cluster size is already {now}")),
        now => {
            // Scaling up from zero rejoins the external members, which kept running.
            story.guest |= now == 0 && story.elsewhere > Some(0);
            story.resize(it.number());
            Ok(())
        }
    },
    data: Data::Moves,
    act: |user, cluster, it| Box::pin(user.scale(&cluster.name, it.number())),
    ..USUAL
};

pub static UPGRADE: Row = Row {
    words: "upgrade to <version>",
    meaning: "the user sets the etcd version",
    tell: |story, it| {
        story.exists()?;
        story.version = it.version().unwrap_or(story.version);
        Ok(())
    },
    act: |user, cluster, it| {
        let version = it.version().map(|version| version.to_string());
        Box::pin(user.change(cluster, it, json!({"version": version})))
    },
    ..USUAL
};

pub static LIMIT_MEMORY: Row = Row {
    words: "limit memory to <mebibytes> MiB",
    meaning: "the user limits the memory of each member",
    act: |user, cluster, it| {
        let memory = format!("{}Mi", it.number());
        Box::pin(user.change(cluster, it, json!({"resources": {"limits": {"memory": memory}}})))
    },
    ..USUAL
};

pub static GROW_VOLUMES: Row = Row {
    words: "grow volumes to <gibibytes> GiB",
    meaning: "the user sets the size of the members' volumes",
    tell: |story, it| {
        story.exists()?;
        story.volume = it.number();
        Ok(())
    },
    act: |user, cluster, it| {
        let size = format!("{}Gi", it.number());
        Box::pin(user.change(cluster, it, json!({"storage": {"size": size}})))
    },
    ..USUAL
};

pub static MISSING_IMAGE: Row = Row {
    words: "use an image that nobody has",
    meaning: "the user sets an image that cannot be pulled",
    act: |user, cluster, it| {
        let image = "registry.invalid/nobody/has-this";
        Box::pin(user.change(cluster, it, json!({"image": image})))
    },
    ..USUAL
};

pub static RIGHT_IMAGE: Row = Row {
    words: "use the right image again",
    meaning: "the user reverts to a valid image",
    act: |user, cluster, it| Box::pin(user.change(cluster, it, json!({"image": user.image()}))),
    ..USUAL
};

pub static REQUIRE_TLS: Row = Row {
    words: "serve clients over TLS alone",
    meaning: "the user sets TLS mode Required, so plaintext clients are rejected",
    act: |user, cluster, it| {
        Box::pin(user.change(cluster, it, json!({"tls": {"mode": "Required"}})))
    },
    ..USUAL
};

pub static PREFER_TLS: Row = Row {
    words: "serve clients over TLS as well",
    meaning: "the user sets TLS mode Preferred, so both TLS and plaintext clients are served",
    act: |user, cluster, it| {
        Box::pin(user.change(cluster, it, json!({"tls": {"mode": "Preferred"}})))
    },
    ..USUAL
};

pub static DISABLE_TLS: Row = Row {
    words: "serve clients without TLS",
    meaning: "the user disables TLS",
    act: |user, cluster, it| {
        Box::pin(user.change(cluster, it, json!({"tls": {"mode": "Disabled"}})))
    },
    ..USUAL
};

pub static DELETE: Row = Row {
    words: "delete the cluster",
    meaning: "the clients stop, then the user deletes the cluster",
    tell: |story, _| {
        story.exists()?;
        story.size = None;
        Ok(())
    },
    data: Data::Ends,
    act: |user, cluster, _| Box::pin(user.delete(&cluster.name)),
    ..USUAL
};
