//! Actions for arbitrary spec fields, annotations and manifests, and for following the commands that status conditions
//! recommend.

use serde_json::Value;

use super::{Data, Deed, Row, USUAL};
use crate::{
    inputs::document,
    oracles::advice::Policy,
    scenario::{MAX_SIZE, story::Story},
};

pub(super) static ROWS: &[&Row] = &[
    &CREATE_WITH,
    &PATCH,
    &ANNOTATE,
    &ANNOTATE_POD,
    &REMOVE_ANNOTATION,
    &APPLY,
    &FOLLOW_ADVICE,
    &FOLLOW_URGENT_ADVICE,
    &IGNORE_ADVICE,
    &REPEAT_ADVICE,
];

pub(crate) static CREATE_WITH: Row = Row {
    words: "create the cluster with <yaml>",
    meaning: "the user creates the cluster in the scenario header, with this YAML merged into its spec",
    tell: |story, it| {
        story.create()?;
        story.guest |= document::get(it.yaml().value(), "bootstrap.join").is_some();
        check_patch(story, it)
    },
    data: Data::Begins,
    act: |user, cluster, it| Box::pin(user.create_with(cluster, it.yaml())),
    ..USUAL
};

pub(crate) static PATCH: Row = Row {
    words: "patch the spec with <yaml>",
    meaning: "the user sends a merge patch for the spec, in which `null` removes a field",
    tell: check_patch,
    data: Data::Moves,
    act: |user, cluster, it| Box::pin(user.patch_spec(&cluster.name, it.yaml())),
    ..USUAL
};

fn check_patch(story: &mut Story, deed: &Deed) -> Result<(), String> {
    story.exists()?;
    if deed.yaml().value().get("spec").is_some() {
        return Err(
            "the YAML is applied to the spec itself: write `{size: 3}`, not `{spec: {size: 3}}`"
                .to_owned(),
        );
    }
    resize(story, deed.yaml().value());
    Ok(())
}

/// Tracks the size in `spec`, against which `expect N members` is validated.
fn resize(story: &mut Story, spec: &Value) {
    let size = spec["size"].as_u64().and_then(|it| u32::try_from(it).ok());
    if let Some(size) = size.filter(|it| *it <= MAX_SIZE) {
        story.resize(size);
    }
}

pub(crate) static ANNOTATE: Row = Row {
    words: "set the annotation <key> to <value>",
    meaning: "the user annotates the EtcdCluster; the value may contain placeholders such as ${clusterID}",
    act: |user, cluster, it| {
        Box::pin(async move {
            let value = user.expand(&cluster.name, it.quoted()).await?;
            user.annotate(&cluster.name, it.key(), Some(value)).await
        })
    },
    ..USUAL
};

pub(crate) static ANNOTATE_POD: Row = Row {
    words: "set the annotation <key> to <value> on pod <ordinal>",
    meaning: "the user annotates the member's pod with this ordinal",
    act: |user, cluster, it| {
        Box::pin(user.annotate_pod(&cluster.name, it.number(), it.key(), it.quoted()))
    },
    ..USUAL
};

pub(crate) static REMOVE_ANNOTATION: Row = Row {
    words: "remove the annotation <key>",
    meaning: "the user removes this annotation from the EtcdCluster, if present",
    act: |user, cluster, it| Box::pin(user.annotate(&cluster.name, it.key(), None)),
    ..USUAL
};

pub(crate) static APPLY: Row = Row {
    words: "apply <yaml>",
    meaning: "the user sends this manifest of any kind to the API server, as `kubectl apply --server-side --force-conflicts` does",
    tell: check_manifest,
    act: |user, cluster, it| Box::pin(user.apply(&cluster.name, it.yaml())),
    ..USUAL
};

fn check_manifest(story: &mut Story, deed: &Deed) -> Result<(), String> {
    let manifest = deed.yaml().value();
    let text = |path: &str| document::get(manifest, path).and_then(Value::as_str);
    if let Some(field) =
        ["apiVersion", "kind", "metadata.name"].into_iter().find(|it| text(it).is_none())
    {
        return Err(format!("the manifest has no `{field}`"));
    }
    let mut names = ["metadata.name", "metadata.namespace"].into_iter().filter_map(text);
    if let Some(name) = names.find(|it| it.is_empty() || it.contains(['/', '?', '#', '%', ' '])) {
        return Err(format!("`{name}` is not a valid Kubernetes object name"));
    }
    if text("kind") == Some("EtcdCluster") && text("metadata.name") == Some(story.name()) {
        story.exists()?;
        resize(story, &manifest["spec"]);
    }
    Ok(())
}

/// Defaults for advice actions, which require an unscripted scenario: following advice can lose data at any time, and
/// only the oracles can check that.
const ABOUT_ADVICE: Row = Row { tell: |story, _| story.is_unscripted(), ..USUAL };

pub(crate) static FOLLOW_ADVICE: Row = Row {
    words: "follow all advice after <duration>",
    meaning: "from now on the user runs each command that a condition recommends, this long after reading it",
    act: |user, _, it| {
        let policy = Policy { delay: it.span().duration(), approves_maintenance: true };
        Box::pin(user.react_to_advice(move |reader| reader.set_policy(Some(policy))))
    },
    ..ABOUT_ADVICE
};

pub(crate) static FOLLOW_URGENT_ADVICE: Row = Row {
    words: "follow urgent advice after <duration>",
    meaning: "like `follow all advice`, but the user does not approve maintenance",
    act: |user, _, it| {
        let policy = Policy { delay: it.span().duration(), approves_maintenance: false };
        Box::pin(user.react_to_advice(move |reader| reader.set_policy(Some(policy))))
    },
    ..ABOUT_ADVICE
};

pub(crate) static IGNORE_ADVICE: Row = Row {
    words: "ignore all advice",
    meaning: "from now on the user runs no recommended commands (the default)",
    act: |user, _, _| Box::pin(user.react_to_advice(|reader| reader.set_policy(None))),
    ..ABOUT_ADVICE
};

pub(crate) static REPEAT_ADVICE: Row = Row {
    words: "rerun the last advised command",
    meaning: "the user repeats the last recommended command, even if no condition recommends it any more",
    act: |user, _, _| Box::pin(user.react_to_advice(|reader| reader.repeat_last())),
    ..ABOUT_ADVICE
};
