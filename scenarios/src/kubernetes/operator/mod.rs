//! Who looks after the cluster.
//!
//! Owns: the choice between an operator that is there and one that runs from here, and the CRD of
//! the latter.
//! Always holds: there is exactly one that we know of; an end that nobody asked for is told.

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

/// Time between the death of an operator on this machine and its next life.
const COMING_BACK: Duration = Duration::from_secs(1);

/// Time that a new CRD has until the API server serves it.
const ESTABLISHED: Duration = Duration::from_secs(30);

/// The operator of a run.
pub(crate) enum Operator {
    Deployed(Deployed),
    InProcess(InProcess),
    Program(Program),
}

impl Operator {
    /// Finds the operator, or starts it. The calls of one in this process go over this wire.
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
                "an operator runs in this cluster already (pod {pod}), and two would work on the \
                 same resource: use --operator deployed, or scale it to 0 first"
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

    /// Which one it is, for people.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Deployed(operator) => operator.describe(),
            Self::InProcess(_) => "operator in this process".to_owned(),
            Self::Program(operator) => operator.describe(),
        }
    }

    /// Kills it; it comes back by itself, as a Deployment's pod does.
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

    /// Kills it, and keeps it from coming back.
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

    /// Starts it again after [`Operator::stop`].
    pub(crate) async fn start(&self) -> Result<(), WorldFailed> {
        let started = match self {
            Self::Deployed(operator) => return operator.scale(true).await,
            Self::InProcess(operator) => operator.boot(),
            Self::Program(operator) => operator.boot(),
        };
        started.map_err(|error| WorldFailed::Host {
            doing: "the operator again".to_owned(),
            why: error.to_string(),
        })
    }

    /// Stops its process where it is, or lets it go on.
    pub(crate) async fn pause(&self, paused: bool) -> Result<(), WorldFailed> {
        match self {
            Self::Program(operator) => operator.pause(paused).map_err(|error| WorldFailed::Host {
                doing: "kill -STOP on the operator".to_owned(),
                why: error.to_string(),
            }),
            Self::Deployed(_) | Self::InProcess(_) => Err(lacks(" (with --operator PATH it can)")),
        }
    }

    /// Whether its calls go over the wire that it was given.
    pub(crate) fn is_in_process(&self) -> bool {
        matches!(self, Self::InProcess(_))
    }

    /// What it has asked so far, where that is seen.
    pub(crate) fn calls(&self) -> Option<Calls> {
        match self {
            Self::InProcess(operator) => Some(operator.calls()),
            Self::Deployed(_) | Self::Program(_) => None,
        }
    }

    /// Whether it is dead and comes back in a moment.
    pub(crate) fn is_dead(&self) -> bool {
        matches!(self, Self::InProcess(operator) if operator.is_dead())
    }

    /// Addresses of its pods; none when it runs on this machine.
    pub(crate) fn addresses(&self) -> Vec<IpAddr> {
        match self {
            Self::Deployed(operator) => operator.addresses(),
            Self::InProcess(_) | Self::Program(_) => Vec::new(),
        }
    }

    /// Why it is not running any more, when nobody asked for that.
    pub(crate) fn crashed(&self) -> Option<String> {
        match self {
            Self::Deployed(operator) => operator.crashed(),
            Self::InProcess(operator) => operator.crashed(),
            Self::Program(operator) => operator.crashed(),
        }
    }
}

/// A deployed operator brings its CRD.
async fn served(
    kube: &Client,
    namespace: &str,
    adapter: Option<&Adapter>,
) -> Result<(), CannotBegin> {
    let listed =
        cluster_api(kube.clone(), namespace, adapter).list(&ListParams::default().limit(1)).await;
    let how = adapter.map_or(" `kind-config/deploy` does it; or say --operator in-process", |_| "");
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
            "failed to install the CRD {name}: the API server does not serve it"
        ))),
    }
}
