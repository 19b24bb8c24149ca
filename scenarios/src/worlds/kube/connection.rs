//! Connects to the API server selected by a kubeconfig.
//!
//! Invariant: this process, kubectl and an operator child process all use the same cluster and credentials.

use std::{error::Error, io::Write, time::Duration};

use chaos::{inspect::format_error_chain, world::WorldSetupError};
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use tempfile::NamedTempFile;

use super::{KubeOptions, kube_setup_error};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A Kubernetes client, with the configuration and options that it was built from.
pub(crate) struct KubeConnection {
    pub(crate) config: Config,
    pub(crate) kube: Client,
    options: KubeOptions,
}

impl KubeConnection {
    pub(crate) async fn open(options: &KubeOptions) -> Result<Self, WorldSetupError> {
        let config = load_config(options).await;
        let mut config = config.map_err(|error| {
            let why = format_error_chain(&*error);
            WorldSetupError(format!(
                "failed to find a Kubernetes cluster to connect to: {why}\n  Set KUBECONFIG or \
                 pass --kubeconfig FILE. To choose a context, pass --context NAME"
            ))
        })?;
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        // kube would repeat an eviction that a PodDisruptionBudget rejects for minutes, while the scenario stands still.
        config.default_retry = false;
        let kube = Client::try_from(config.clone());
        let kube = kube.map_err(|error| kube_setup_error("create a Kubernetes client", &error))?;
        Ok(Self { config, kube, options: options.clone() })
    }

    /// Returns the `--kubeconfig` and `--context` arguments that point kubectl at the same cluster.
    pub(crate) fn kubectl_arguments(&self) -> Vec<String> {
        let mut arguments = Vec::new();
        if let Some(path) = &self.options.kubeconfig {
            arguments.extend(["--kubeconfig".to_owned(), path.display().to_string()]);
        }
        if let Some(context) = &self.options.context {
            arguments.extend(["--context".to_owned(), context.clone()]);
        }
        arguments
    }

    /// Writes a temporary kubeconfig whose current context is the selected one, for programs that have no `--context`
    /// flag. The file is readable only by its owner and is deleted on drop.
    pub(crate) fn write_temp_kubeconfig(&self) -> Result<NamedTempFile, Box<dyn Error>> {
        let mut kubeconfig = read_kubeconfig(&self.options)?;
        if let Some(context) = &self.options.context {
            kubeconfig.current_context = Some(context.clone());
        }
        let mut file = NamedTempFile::with_prefix("kubeconfig-")?;
        file.write_all(serde_json::to_string(&kubeconfig)?.as_bytes())?;
        Ok(file)
    }
}

/// Returns `options` with the context that is current now, so that a later `kubectl config use-context` does not send
/// the faults of the remaining runs to another cluster. Inside a pod, there may be no kubeconfig.
pub(in crate::worlds) fn with_current_context(options: &KubeOptions) -> KubeOptions {
    let current = || read_kubeconfig(options).ok()?.current_context;
    KubeOptions { context: options.context.clone().or_else(current), ..options.clone() }
}

fn read_kubeconfig(options: &KubeOptions) -> Result<Kubeconfig, KubeconfigError> {
    options.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from)
}

async fn load_config(options: &KubeOptions) -> Result<Config, Box<dyn Error>> {
    let choice =
        KubeConfigOptions { context: options.context.clone(), ..KubeConfigOptions::default() };
    Ok(match &options.kubeconfig {
        Some(path) => Config::from_custom_kubeconfig(Kubeconfig::read_from(path)?, &choice).await?,
        None if options.context.is_some() => Config::from_kubeconfig(&choice).await?,
        None => Config::infer().await?,
    })
}
