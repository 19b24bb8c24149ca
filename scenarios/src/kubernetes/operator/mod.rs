//! The operator under test on a real cluster: already deployed, in this process, or a child process.
//!
//! Invariants: a local operator is not started if one is deployed. An unexpected exit is reported as a crash.

mod deployed;
mod in_process;
mod program;

use std::{net::IpAddr, sync::Arc};

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use simulator::world::Wire;
use tokio::time::{Duration, sleep, timeout};

use super::{OperatorChoice, connection::Connection, reach::Reach};
use crate::{
    adapter::Adapter,
    kubectl::{chain, cluster_api},
    world::{Calls, CannotBegin, WorldFailed, lacks},
};
use deployed::Deployed;
use in_process::InProcess;
use program::Program;

/// The delay before a killed local operator is restarted.
const COMING_BACK: Duration = Duration::from_secs(1);

/// How long to wait for a new CRD to become `Established`.
const ESTABLISHED: Duration = Duration::from_secs(30);

/// A handle to the operator under test.
pub(crate) enum Operator {
    Deployed(Deployed),
    InProcess(InProcess),
    Program(Program),
}

impl Operator {
    /// Finds the deployed operator, or installs the CRD and starts a local one. The requests of an in-process operator
    /// pass through `wire`.
    pub(crate) async fn choose(
        choice: &OperatorChoice,
        connection: &Connection,
        namespace: &str,
        reach: &Arc<Reach>,
        wire: Arc<dyn Wire>,
        adapter: Option<&Adapter>,
    ) -> Result<Self, CannotBegin> {
        let deployed = Deployed::find(&connection.kube, adapter).await?;
        if *choice == OperatorChoice::Deployed {
            served(&connection.kube, namespace, adapter).await?;
            return Ok(Self::Deployed(deployed));
        }
        if let Some(pod) = deployed.pods().first() {
            return Err(CannotBegin(format!(
                "an operator is already running in this cluster (pod {pod}) and would conflict \
                 with a second one; use --operator deployed, or scale it to 0 first"
            )));
        }
        install_crd(&connection.kube).await?;
        match choice {
            OperatorChoice::Program(path) => {
                Program::start(path, connection, namespace).map(Self::Program)
            }
            _ => InProcess::start(connection, namespace, reach, wire).map(Self::InProcess),
        }
    }

    /// Describes the operator for reports.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Deployed(operator) => operator.describe(),
            Self::InProcess(_) => "operator in this process".to_owned(),
            Self::Program(operator) => operator.describe(),
        }
    }

    /// Kills the operator and lets it restart, as a Deployment's pod would.
    pub(crate) async fn kill_once(&self) -> Result<(), WorldFailed> {
        match self {
            Self::Deployed(operator) => operator.kill().await,
            Self::InProcess(_) | Self::Program(_) => {
                self.stop().await?;
                sleep(COMING_BACK).await;
                self.start().await
            }
        }
    }

    /// Stops the operator until [`Operator::start`] is called.
    pub(crate) async fn stop(&self) -> Result<(), WorldFailed> {
        match self {
            Self::Deployed(operator) => operator.scale(false).await,
            Self::InProcess(operator) => {
                operator.kill();
                Ok(())
            }
            Self::Program(operator) => {
                operator.kill();
                Ok(())
            }
        }
    }

    /// Restarts the operator after [`Operator::stop`].
    pub(crate) async fn start(&self) -> Result<(), WorldFailed> {
        let started = match self {
            Self::Deployed(operator) => return operator.scale(true).await,
            Self::InProcess(operator) => operator.boot(),
            Self::Program(operator) => operator.boot(),
        };
        started.map_err(|error| WorldFailed::Host {
            doing: "the operator again after stopping it".to_owned(),
            why: error.to_string(),
        })
    }

    /// Suspends or resumes the operator process. Only a child process supports this.
    pub(crate) async fn pause(&self, paused: bool) -> Result<(), WorldFailed> {
        match self {
            Self::Program(operator) => operator.pause(paused).map_err(|error| WorldFailed::Host {
                doing: "kill -STOP on the operator".to_owned(),
                why: error.to_string(),
            }),
            Self::Deployed(_) | Self::InProcess(_) => Err(lacks(" (this needs --operator PATH)")),
        }
    }

    /// Whether the operator runs in this process, where its requests can be intercepted.
    pub(crate) fn is_in_process(&self) -> bool {
        matches!(self, Self::InProcess(_))
    }

    /// Returns the operator's Kubernetes and etcd request counts, which are known only for an in-process operator.
    pub(crate) fn calls(&self) -> Option<Calls> {
        match self {
            Self::InProcess(operator) => Some(operator.calls()),
            Self::Deployed(_) | Self::Program(_) => None,
        }
    }

    /// Whether the in-process operator has been killed and not yet restarted.
    pub(crate) fn is_dead(&self) -> bool {
        matches!(self, Self::InProcess(operator) if operator.is_dead())
    }

    /// Returns the IPs of the operator's pods; empty if it runs on this machine.
    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        match self {
            Self::Deployed(operator) => operator.addresses(),
            Self::InProcess(_) | Self::Program(_) => Vec::new(),
        }
    }

    /// Returns a description of the crash if the operator exited unexpectedly.
    pub(crate) fn crashed(&self) -> Option<String> {
        match self {
            Self::Deployed(operator) => operator.crashed(),
            Self::InProcess(operator) => operator.crashed(),
            Self::Program(operator) => operator.crashed(),
        }
    }
}

/// Checks that EtcdClusters can be listed. A deployed operator is expected to have installed its CRD.
async fn served(
    kube: &Client,
    namespace: &str,
    adapter: Option<&Adapter>,
) -> Result<(), CannotBegin> {
    let listed =
        cluster_api(kube.clone(), namespace, adapter).list(&ListParams::default().limit(1)).await;
    let how = adapter
        .map_or(" Deploy it with `kind-config/deploy`, or pass --operator in-process", |_| "");
    listed.map(drop).map_err(|error| {
        CannotBegin(format!(
            "failed to list EtcdClusters in {namespace}: {}\n  is the operator deployed?{how}",
            chain(&error)
        ))
    })
}

async fn install_crd(kube: &Client) -> Result<(), CannotBegin> {
    let definitions: Api<CustomResourceDefinition> = Api::all(kube.clone());
    let definition = operator::crd();
    let name = definition.metadata.name.clone().unwrap_or_default();
    let failed = |error: kube::Error| {
        CannotBegin(format!("failed to install the CRD {name}: {}", chain(&error)))
    };
    let params = PatchParams::apply("scenarios").force();
    let applied = definitions.patch(&name, &params, &Patch::Apply(&definition)).await;
    applied.map_err(failed)?;
    let established = async {
        loop {
            let found = definitions.get(&name).await?;
            let conditions = found.status.and_then(|status| status.conditions);
            let mut conditions = conditions.into_iter().flatten();
            if conditions.any(|it| it.type_ == "Established" && it.status == "True") {
                return Ok(());
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    match timeout(ESTABLISHED, established).await {
        Ok(result) => result.map_err(failed),
        Err(_) => Err(CannotBegin(format!(
            "failed to install the CRD {name}: timed out waiting for it to become Established"
        ))),
    }
}
