//! Installs a third-party operator's CRDs in simulated Kubernetes, starts the operator, and waits until it is running.
//!
//! If the operator fails to start, no scenario runs, and the error includes the operator's output.

use std::{
    path::Path,
    sync::{Arc, OnceLock},
    time::Duration,
};

use chaos::{
    adapter::{Adapter, NonEtcdImageBehavior, api_resource_for_cluster_kind},
    world::Ability,
    world::{ExternalOperatorProcess, OperatorUnderTest, WorldSetupError},
};
use serde_json::Value;
use simulator::world::{OutgoingCallInterceptor, World};
use simulator_process::SteppedClock;
use tokio::time::{Instant, sleep};

use super::{
    ThirdPartyOptions,
    process::{Busybox, OperatorLaunchCommands, OperatorProgram},
    simulated::OperatorStartResult,
    world_setup_error,
};

const STARTUP_TIMEOUT: Duration = Duration::from_secs(60);
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The number of lines shown from each end of the operator's log when it fails to start.
const LOG_EXCERPT_LINES: usize = 5;

#[derive(Debug)]
pub struct ThirdPartyOperator {
    pub(super) adapter: Arc<Adapter>,
    /// The host's busybox. Needed only if the operator creates pods that run shell scripts.
    pub(super) busybox: Option<Busybox>,
    commands: OperatorLaunchCommands,
    crds: Vec<Value>,
    wants_real_time: bool,
    is_clock_available: OnceLock<bool>,
}

impl ThirdPartyOperator {
    /// Returns the abilities that depend on how this operator was given.
    pub(super) fn abilities(&self) -> &'static [Ability] {
        if self.commands.another_build.is_some() {
            &[Ability::RunOtherOperatorVersion]
        } else {
            &[]
        }
    }

    pub(super) fn from_commands(
        adapter: &Arc<Adapter>,
        command: &str,
        options: &ThirdPartyOptions,
    ) -> Result<Self, WorldSetupError> {
        let second_build_command = options.second_build;
        for command in [Some(command), second_build_command].into_iter().flatten() {
            chaos::text::check_plain_punctuation(command)
                .map_err(|found| WorldSetupError(format!("the command `{command}` has {found}")))?;
        }
        let arguments = shlex::split(command).unwrap_or_default();
        let program = arguments.iter().map(Path::new).find(|argument| argument.exists());
        let crds = adapter.load_crds(program.unwrap_or(Path::new("")));
        let crds = crds.map_err(|why| WorldSetupError(format!("failed to {why}")))?;
        check_cluster_kind_has_crd(adapter, &crds)?;
        let needs_busybox = adapter.images.values().any(|it| *it == NonEtcdImageBehavior::Busybox);
        let busybox = needs_busybox.then(Busybox::find).transpose().map_err(|why| {
            WorldSetupError(format!(
                "failed to run busybox: {why}. The adapter file needs busybox to run scripts in \
                 pods. Install it (on Debian, the package busybox-static)"
            ))
        })?;
        let commands = OperatorLaunchCommands {
            operator: command.to_owned(),
            another_build: second_build_command.map(str::to_owned),
            environment: adapter.environment.clone(),
        };
        Ok(Self {
            adapter: Arc::clone(adapter),
            busybox,
            commands,
            crds,
            wants_real_time: options.real_time,
            is_clock_available: OnceLock::new(),
        })
    }

    /// Whether the operator must keep the machine's clock. Says once why, unless the user has asked for that.
    pub(super) fn needs_real_time(&self) -> bool {
        let check = || {
            let explain = |why: &_| eprintln!("note: running in real time, because {why}");
            SteppedClock::check_availability().inspect_err(explain).is_ok()
        };
        self.wants_real_time || !self.is_clock_available.get_or_init(check)
    }

    pub(super) async fn start(
        &self,
        world: &World,
        interceptor: Arc<dyn OutgoingCallInterceptor>,
    ) -> OperatorStartResult {
        for crd in &self.crds {
            let name = &crd["metadata"]["name"];
            let installed = world
                .with_api_server_state(|api| api.install_crd(world.clock().now(), crd.clone()));
            installed.map_err(|why| world_setup_error(&format!("install {name}"), why))?;
        }
        let operator = OperatorProgram::start(world, self.commands.clone(), Some(interceptor));
        let operator = operator.map_err(|why| world_setup_error("start the operator", why))?;
        if let Err(why) = self.wait_until_running(world, &operator).await {
            let lines = operator.last_lines();
            // Include the first lines too: a flag error is printed above the usage text.
            let (first, rest) = lines.split_at(lines.len().min(LOG_EXCERPT_LINES));
            let last = first.iter().chain(&rest[rest.len().saturating_sub(LOG_EXCERPT_LINES)..]);
            return Err(WorldSetupError(last.fold(why, |text, line| text + "\n  " + line)));
        }
        Ok(Arc::new(operator))
    }

    /// Waits until the operator has requested its custom resources from the API server.
    async fn wait_until_running(
        &self,
        world: &World,
        operator: &OperatorProgram,
    ) -> Result<(), String> {
        let (kind, started) = (api_resource_for_cluster_kind(Some(&self.adapter)), Instant::now());
        let command = &self.commands.operator;
        loop {
            let served = world
                .with_api_server_state(|api| api.resource_of_kind(&kind.api_version, &kind.kind));
            let calls = operator.counter().counts().kubernetes;
            let missing = match served {
                None => format!(
                    "no CRD defines kind {} in {}. Check the fields `install` and `cluster` in \
                     the adapter file",
                    kind.kind, kind.api_version
                ),
                Some(served) if served.plural != kind.plural => {
                    let plural = &served.plural;
                    return Err(format!(
                        "the adapter file and the CRD use different plural names for the \
                         resource. Set `plural: {plural}` under `cluster` in the adapter file"
                    ));
                }
                Some(_) if calls.keys().any(|call| call.ends_with(&kind.plural)) => return Ok(()),
                Some(_) => format!(
                    "the operator has sent no API request for the resource `{}`. Check that the \
                     operator uses $KUBECONFIG",
                    kind.plural
                ),
            };
            if let Some(end) = operator.crashed() {
                return Err(format!("failed to run `{command}`: {end}"));
            }
            if started.elapsed() > STARTUP_TIMEOUT {
                let seconds = STARTUP_TIMEOUT.as_secs();
                return Err(format!("`{command}` started, but after {seconds} s, {missing}"));
            }
            sleep(STARTUP_POLL_INTERVAL).await;
        }
    }
}

fn check_cluster_kind_has_crd(adapter: &Adapter, crds: &[Value]) -> Result<(), WorldSetupError> {
    let kinds = crds.iter().map(|it| &it["spec"]).flat_map(|spec| {
        let versions = spec["versions"].as_array().into_iter().flatten();
        versions.map(|it| {
            format!("{} of {}/{}", spec["names"]["kind"], spec["group"], it["name"])
                .replace('"', "")
        })
    });
    let (kinds, cluster): (Vec<_>, _) = (kinds.collect(), &adapter.cluster);
    let expected = format!("{} of {}", cluster.kind, cluster.api_version);
    if kinds.is_empty() || kinds.contains(&expected) {
        return Ok(());
    }
    Err(WorldSetupError(format!(
        "the adapter file's `cluster` field names the kind {expected}, but `install` defines only \
         {}. Correct `cluster`, or add the missing CRD to `install`",
        kinds.join(", ")
    )))
}
