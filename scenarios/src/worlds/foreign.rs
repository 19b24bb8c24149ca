//! Installs a third-party operator's CRDs in simulated Kubernetes, starts the operator, and waits until it is running.
//!
//! If it does not start, the error includes its output and no scenario runs.

use std::{path::Path, sync::Arc, time::Duration};

use serde_json::Value;
use simulator::world::{Wire, World};
use tokio::time::{Instant, sleep};

use super::simulated::Started;
use crate::{
    adapter::{Adapter, Image, resource_of},
    process::{Busybox, Commands, OperatorProgram},
    reproduce,
    world::{CannotBegin, Program, UnderTest},
};

const STARTS_WITHIN: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// The number of lines shown from each end of the operator's log when it fails to start.
const WORDS: usize = 5;

#[derive(Debug)]
pub struct Foreign {
    pub(super) adapter: Arc<Adapter>,
    /// The busybox binary, if the operator's pods run scripts.
    pub(super) busybox: Option<Busybox>,
    commands: Commands,
    definitions: Vec<Value>,
}

impl Foreign {
    pub(super) fn find(
        adapter: &Arc<Adapter>,
        operator: &str,
        beside: Option<&str>,
    ) -> Result<Self, CannotBegin> {
        let words = reproduce::split(operator).unwrap_or_default();
        let program = words.iter().map(Path::new).find(|word| word.exists());
        let definitions = adapter.definitions(program.unwrap_or(Path::new("")));
        let definitions = definitions.map_err(|why| CannotBegin(format!("failed to {why}")))?;
        defines_the_kind(adapter, &definitions)?;
        let busybox = adapter.images.values().any(|it| *it == Image::Busybox).then(Busybox::find);
        let busybox = busybox.transpose().map_err(|why| {
            CannotBegin(format!(
                "failed to run busybox, which the adapter requires: {why}; install it (Debian: \
                 busybox-static)"
            ))
        })?;
        let commands = Commands {
            operator: operator.to_owned(),
            another_build: beside.map(str::to_owned),
            environment: adapter.environment.clone(),
        };
        Ok(Self { adapter: Arc::clone(adapter), busybox, commands, definitions })
    }

    pub(super) async fn start(&self, world: &World, wire: Arc<dyn Wire>) -> Started {
        for definition in &self.definitions {
            let name = &definition["metadata"]["name"];
            let installed =
                world.with_api(|api| api.install(world.clock().now(), definition.clone()));
            installed.map_err(|why| CannotBegin(format!("failed to install {name}: {why}")))?;
        }
        let operator = OperatorProgram::start(world, self.commands.clone(), Some(wire));
        let operator =
            operator.map_err(|why| CannotBegin(format!("failed to start the operator: {why}")))?;
        if let Err(why) = self.is_at_work(world, &operator).await {
            let lines = operator.last_lines();
            // Include the first lines too: a flag error is printed above the usage text.
            let (first, rest) = lines.split_at(lines.len().min(WORDS));
            let last = first.iter().chain(&rest[rest.len().saturating_sub(WORDS)..]);
            let failed = format!("failed to run `{}`: {why}", self.commands.operator);
            return Err(CannotBegin(last.fold(failed, |text, line| text + "\n  " + line)));
        }
        Ok(Arc::new(operator))
    }

    /// Waits until the operator has requested its custom resources from the API server.
    async fn is_at_work(&self, world: &World, operator: &OperatorProgram) -> Result<(), String> {
        let (kind, began) = (resource_of(Some(&self.adapter)), Instant::now());
        loop {
            let served = world.with_api(|api| api.resource_of_kind(&kind.api_version, &kind.kind));
            let calls = operator.counter().calls().kubernetes;
            let missing = match served {
                None => format!(
                    "no CRD for {} of {} is installed: check `install` and `cluster` in the adapter",
                    kind.kind, kind.api_version
                ),
                Some(served) if served.plural != kind.plural => {
                    return Err(format!(
                        "the adapter needs `plural: {}` in `cluster`",
                        served.plural
                    ));
                }
                Some(_) if calls.keys().any(|call| call.ends_with(&kind.plural)) => return Ok(()),
                Some(_) => {
                    format!(
                        "the operator has not requested {} from the API server in KUBECONFIG",
                        kind.plural
                    )
                }
            };
            if let Some(end) = operator.crashed() {
                return Err(end);
            }
            if began.elapsed() > STARTS_WITHIN {
                return Err(format!("after {} s {missing}", STARTS_WITHIN.as_secs()));
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

fn defines_the_kind(adapter: &Adapter, definitions: &[Value]) -> Result<(), CannotBegin> {
    let kinds = definitions.iter().map(|it| &it["spec"]).flat_map(|spec| {
        let versions = spec["versions"].as_array().into_iter().flatten();
        versions.map(|it| {
            format!("{} of {}/{}", spec["names"]["kind"], spec["group"], it["name"])
                .replace('"', "")
        })
    });
    let (kinds, cluster): (Vec<_>, _) = (kinds.collect(), &adapter.cluster);
    let wanted = format!("{} of {}", cluster.kind, cluster.api_version);
    if kinds.is_empty() || kinds.contains(&wanted) {
        return Ok(());
    }
    Err(CannotBegin(format!(
        "the adapter's `cluster` is {wanted}, but its `install` defines only {}",
        kinds.join(", ")
    )))
}
