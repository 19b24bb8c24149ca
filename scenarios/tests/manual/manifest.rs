//! Applies a `yaml` block to a simulated cluster, and checks the result.

use operator::{EtcdCluster, validate::validate};
use serde_json::Value;
use simulator::determinism::{Simulation, simulate};

use crate::{
    Outcome,
    directive::{Directives, Expect},
    given,
    page::{Block, read_file},
    world::{Applied, World, parse_objects},
};

pub(crate) fn check(block: &Block) -> Outcome {
    let outcome = simulate(1, async |simulation| run(&simulation, block).await);
    outcome.expect("a simulation").map_err(|error| format!("{block}: {error}"))
}

async fn run(simulation: &Simulation, block: &Block) -> Outcome {
    let mut world =
        World::start(simulation, block.text.contains("topology.kubernetes.io/zone")).await;
    let mut text = block.text.clone();
    if let Some(given) = block.directives.given {
        let created = given::create(&world, given).await;
        if let Some(time) = created.map_err(|error| format!("failed to set up `given`: {error}"))? {
            text = given::replace_times(&text, time);
        }
    }
    let mut applied = Vec::new();
    for object in parse_objects(&text)? {
        applied.extend(apply(&mut world, &block.directives, object).await?);
    }
    // A condition describes the clusters, if the block has any.
    let has_cluster = applied.iter().any(|it| it.kind == "EtcdCluster");
    for object in &applied {
        match &block.directives.expect {
            Some(Expect::Condition { .. }) if has_cluster && object.kind != "EtcdCluster" => {}
            Some(Expect::Condition { name, status, reason }) => {
                object.wait_for_condition(name, status, reason.as_deref()).await?;
            }
            Some(_) => check_spec(object).await?,
            None => check_result(&world, &block.directives, object).await?,
        }
    }
    Ok(())
}

/// Applies a manifest or a patch. Returns `None` if it was skipped.
async fn apply(
    world: &mut World,
    directives: &Directives,
    mut object: Value,
) -> Outcome<Option<Applied>> {
    let is_patch = object.as_object().is_some_and(|it| it.keys().eq(["spec"]));
    let Some(api_version) = object["apiVersion"].as_str().or(is_patch.then_some("")) else {
        return Err("the block has no `apiVersion:`, and is not a patch of `spec:`".to_owned());
    };
    let is_third_party =
        ["cert-manager.io/", "kamaji.clastix.io/"].iter().any(|it| api_version.starts_with(it));
    if is_third_party && directives.expect == Some(Expect::Valid) {
        return Ok(None);
    }
    world.provide_for(&mut object).await?;
    let applied = if !is_patch {
        world.apply(&object).await
    } else if directives.given.is_some() {
        world.patch_demo(&object).await
    } else {
        let mut demo = parse_objects(&read_file("examples/cluster.yaml"))?.remove(0);
        json_patch::merge(&mut demo, &object);
        world.apply(&demo).await
    };
    applied.map(Some)
}

/// Validates an EtcdCluster as the API server stored it. `Ready` is not enough, because a running cluster keeps its last
/// valid spec.
async fn check_spec(object: &Applied) -> Outcome {
    if object.kind != "EtcdCluster" {
        return Ok(());
    }
    let cluster: EtcdCluster =
        serde_json::from_value(object.get().await).map_err(|it| it.to_string())?;
    let validated = validate(&cluster, "cluster.local");
    validated.map(drop).map_err(|error| format!("the operator rejects the spec: {error}"))
}

async fn check_result(world: &World, directives: &Directives, object: &Applied) -> Outcome {
    match object.kind.as_str() {
        "EtcdCluster" => check_cluster(world, directives, object).await,
        "EtcdBackup" => object.wait_until_completed().await,
        "EtcdUser" => object.wait_until_ready().await,
        _ => Ok(()),
    }
}

async fn check_cluster(world: &World, directives: &Directives, object: &Applied) -> Outcome {
    check_spec(object).await?;
    object.wait_until_ready().await?;
    let cluster = object.get().await;
    if cluster["spec"]["bootstrap"]["restore"].is_object() {
        given::check_restored_data(world, directives.given, &cluster).await?;
    }
    // A cluster is Ready even if its store does not work.
    if cluster["spec"]["backup"]["store"].is_object() {
        world.back_up(&cluster, &format!("{}-check", object.name)).await?;
    }
    Ok(())
}
