//! Controls the operator under test on a real cluster. The operator runs in one of three places: in an existing
//! Deployment, in this process, or in a child process.
//!
//! Invariants: if the cluster has a deployed operator, no second one is started on this machine. An unexpected exit of
//! the operator is reported as a crash.

mod deployed;
mod deployment;
mod in_process;
mod program;

use std::{net::IpAddr, sync::Arc};

use chaos::{
    adapter::Adapter,
    inspect::{cluster_api, format_error_chain},
    world::{
        ApiAndEtcdCallCounts, WorldOperationError, WorldResult, WorldSetupError, unsupported_error,
    },
};
use deployed::DeployedOperator;
use deployment::{OperatorDeployment, find_any_operator_pod};
use in_process::InProcessOperator;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use program::OperatorProcess;
use simulator::world::OutgoingCallInterceptor;
use tokio::time::{Duration, sleep, timeout};

use super::{OperatorChoice, connection::KubeConnection, kube_setup_error, pod_dialer::PodDialer};
use crate::worlds::world_setup_error;

const RESTART_DELAY: Duration = Duration::from_secs(1);

const CRD_ESTABLISHED_TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) enum RunningOperator {
    Deployed(DeployedOperator),
    InProcess(InProcessOperator),
    Program(OperatorProcess),
}

impl RunningOperator {
    /// Returns a handle to the operator that `choice` selects. For a local operator, first installs the CRD and starts
    /// the operator.
    ///
    /// `interceptor` is used only for an in-process operator.
    pub(crate) async fn find_or_start(
        choice: &OperatorChoice,
        connection: &KubeConnection,
        namespace: &str,
        dialer: &Arc<PodDialer>,
        interceptor: Arc<dyn OutgoingCallInterceptor>,
        adapter: Option<&Adapter>,
    ) -> Result<Self, WorldSetupError> {
        if *choice == OperatorChoice::Deployed {
            check_crd_installed(&connection.kube, namespace, adapter).await?;
            let named = connection.options.deployment.as_ref();
            let deployment =
                OperatorDeployment::find(&connection.kube, named, namespace, adapter).await?;
            return DeployedOperator::watch(&connection.kube, deployment).await.map(Self::Deployed);
        }
        if let Some(pod) = find_any_operator_pod(&connection.kube).await? {
            return Err(WorldSetupError(format!(
                "an operator is already running in this Kubernetes cluster, in pod {pod}. To test \
                 that operator, pass --operator deployed. Otherwise, scale its Deployment to 0 \
                 first"
            )));
        }
        install_crd(&connection.kube).await?;
        if let OperatorChoice::Program(path) = choice {
            return OperatorProcess::start(path, connection, namespace).map(Self::Program);
        }
        InProcessOperator::start(connection, namespace, dialer, interceptor).map(Self::InProcess)
    }

    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Deployed(operator) => operator.describe(),
            Self::InProcess(_) => "the operator that is built into this test program".to_owned(),
            Self::Program(operator) => operator.describe(),
        }
    }

    /// Kills the operator and lets it restart, as a Deployment's pod would.
    pub(crate) async fn kill_and_restart(&self) -> WorldResult {
        match self {
            Self::Deployed(operator) => operator.kill().await,
            Self::InProcess(_) | Self::Program(_) => {
                self.stop().await?;
                sleep(RESTART_DELAY).await;
                self.start().await
            }
        }
    }

    pub(crate) async fn stop(&self) -> WorldResult {
        match self {
            Self::Deployed(operator) => return operator.scale_to_zero_or_back(false).await,
            Self::InProcess(operator) => operator.kill(),
            Self::Program(operator) => operator.kill(),
        }
        Ok(())
    }

    pub(crate) async fn start(&self) -> WorldResult {
        let started = match self {
            Self::Deployed(operator) => return operator.scale_to_zero_or_back(true).await,
            Self::InProcess(operator) => operator.launch(),
            Self::Program(operator) => operator.launch(),
        };
        started.map_err(|error| WorldOperationError::Host {
            doing: self.describe(),
            why: format!("{error}. The test was restarting the operator after a fault"),
        })
    }

    /// Suspends or resumes the operator. Fails unless the operator runs as a child process (`--operator PATH`).
    pub(crate) async fn set_paused(&self, paused: bool) -> WorldResult {
        let Self::Program(operator) = self else {
            return Err(unsupported_error(
                ". To pause the operator, run it as a separate local process with --operator PATH",
            ));
        };
        let signalled = operator.set_paused(paused);
        let command = if paused {
            "`kill -STOP` to pause the operator"
        } else {
            "`kill -CONT` to resume the operator"
        };
        signalled.map_err(|error| host_command_error(command, &error))
    }

    /// Whether the operator runs in this process, where its requests can be intercepted.
    pub(crate) fn is_in_process(&self) -> bool {
        matches!(self, Self::InProcess(_))
    }

    /// Returns the operator's Kubernetes and etcd request counts, which are known only for an in-process operator.
    pub(crate) fn call_counts(&self) -> Option<ApiAndEtcdCallCounts> {
        match self {
            Self::InProcess(operator) => Some(operator.call_counts()),
            Self::Deployed(_) | Self::Program(_) => None,
        }
    }

    pub(crate) fn is_down(&self) -> bool {
        match self {
            Self::Deployed(operator) => operator.is_powered_off(),
            Self::InProcess(operator) => operator.is_stopped(),
            Self::Program(_) => false,
        }
    }

    pub(crate) fn record_node_power_off(&self, node: &str) {
        if let Self::Deployed(operator) = self {
            operator.record_node_power_off(node);
        }
    }

    /// Returns the IPs of the operator's pods; empty if it runs on this machine.
    pub(crate) fn pod_ips(&self) -> Vec<IpAddr> {
        match self {
            Self::Deployed(operator) => operator.pod_ips(),
            Self::InProcess(_) | Self::Program(_) => Vec::new(),
        }
    }

    pub(crate) fn crash_reason(&self) -> Option<String> {
        match self {
            Self::Deployed(operator) => operator.crash_reason(),
            Self::InProcess(operator) => operator.crash_reason(),
            Self::Program(operator) => operator.describe_crash(),
        }
    }
}

fn host_command_error(command: &str, error: &std::io::Error) -> WorldOperationError {
    WorldOperationError::Host { doing: command.to_owned(), why: error.to_string() }
}

/// Checks that the operator's CRD is installed, by listing its custom resources. Used when testing an operator that is
/// already deployed, because the test does not install the CRD in that case.
async fn check_crd_installed(
    kube: &Client,
    namespace: &str,
    adapter: Option<&Adapter>,
) -> Result<(), WorldSetupError> {
    let listed =
        cluster_api(kube.clone(), namespace, adapter).list(&ListParams::default().limit(1)).await;
    let how = adapter
        .map_or(" Deploy it with `kind-config/deploy`, or pass --operator in-process", |_| "");
    let kind = chaos::adapter::api_resource_for_cluster_kind(adapter).kind;
    listed.map(drop).map_err(|error| {
        WorldSetupError(format!(
            "failed to list {kind} objects in namespace {namespace}: {}\n  Check that the \
             operator and its CRD are installed.{how}",
            format_error_chain(&error)
        ))
    })
}

async fn install_crd(kube: &Client) -> Result<(), WorldSetupError> {
    let crds: Api<CustomResourceDefinition> = Api::all(kube.clone());
    let crd = operator::cluster_crd();
    let name = crd.metadata.name.clone().unwrap_or_default();
    let doing = format!("install the CRD {name}");
    let failed = |error: kube::Error| kube_setup_error(&doing, &error);
    let installed = crds.get_opt(&name).await.map_err(failed)?;
    let revision = operator::api::CRD_REVISION_ANNOTATION;
    if installed.is_some_and(|it| !kube::ResourceExt::annotations(&it).contains_key(revision)) {
        let why = "the installed CRD has no revision, so it may belong to another etcd operator. \
            Use another cluster";
        return Err(world_setup_error(&doing, why));
    }
    let params = PatchParams::apply("scenarios").force();
    crds.patch(&name, &params, &Patch::Apply(&crd)).await.map_err(failed)?;
    let established = async {
        loop {
            let found = crds.get(&name).await?;
            let conditions = found.status.and_then(|status| status.conditions);
            let mut conditions = conditions.into_iter().flatten();
            if conditions.any(|it| it.type_ == "Established" && it.status == "True") {
                return Ok(());
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    let late = "timed out waiting for its Established condition to become True";
    let result = timeout(CRD_ESTABLISHED_TIMEOUT, established).await;
    result.map_err(|_| world_setup_error(&doing, late))?.map_err(failed)
}
