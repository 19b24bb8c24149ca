//! Connects to the API server selected by a kubeconfig.
//!
//! Invariants:
//! - This process, kubectl and an operator child process all use the same cluster and credentials.
//! - Without `--context`, no request goes to any cluster but a local test cluster or the one that this pod runs in.

use std::{error::Error, io::Write, net::IpAddr, time::Duration};

use chaos::{inspect::format_error_chain, world::WorldSetupError};
use kube::{
    Client, Config,
    config::{KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use operator::k8s::shell::quote_for_shell;
use tempfile::NamedTempFile;

use super::{KubeOptions, kube_setup_error};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A Kubernetes client, with the configuration and options that it was built from.
pub(crate) struct KubeConnection {
    pub(crate) config: Config,
    pub(crate) kube: Client,
    /// The options, with the context that was current when the connection was opened.
    pub(in crate::worlds) options: KubeOptions,
}

impl KubeConnection {
    pub(crate) async fn open(given: &KubeOptions) -> Result<Self, WorldSetupError> {
        let options = with_current_context(given);
        let config = load_config(&options).await;
        let mut config = config.map_err(|error| {
            let why = format_error_chain(&*error);
            WorldSetupError(format!(
                "failed to find a Kubernetes cluster to connect to: {why}\n  Set KUBECONFIG or \
                 pass --kubeconfig FILE. To choose a context, pass --context NAME"
            ))
        })?;
        if let (None, Some(current)) = (&given.context, &options.context)
            && !is_local_test_cluster(current, config.cluster_url.host().unwrap_or_default())
        {
            return Err(WorldSetupError(format!(
                "failed to choose a Kubernetes cluster: the current context `{current}` is not a \
                 Kind cluster on this machine, and faults delete pods and drain nodes\n  If it \
                 is a test cluster, pass --context {}",
                quote_for_shell(current)
            )));
        }
        config.connect_timeout = Some(CONNECT_TIMEOUT);
        // kube would repeat an eviction that a PodDisruptionBudget rejects for minutes, while the scenario stands still.
        config.default_retry = false;
        let kube = Client::try_from(config.clone());
        let kube = kube.map_err(|error| kube_setup_error("create a Kubernetes client", &error))?;
        Ok(Self { config, kube, options })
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
fn with_current_context(options: &KubeOptions) -> KubeOptions {
    let current = || read_kubeconfig(options).ok()?.current_context.filter(|it| !it.is_empty());
    KubeOptions { context: options.context.clone().or_else(current), ..options.clone() }
}

/// Whether Kind or `simulator` named this context, and its API server at `host` is on this machine.
fn is_local_test_cluster(context: &str, host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    let is_local =
        host == "localhost" || address.is_ok_and(|it| it.is_loopback() || it.is_unspecified());
    is_local && (context.starts_with("kind-") || context == "simulator")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_local_test_cluster_needs_both_its_name_and_a_local_address() {
        assert!(is_local_test_cluster("kind-etcd", "127.0.0.1"));
        assert!(is_local_test_cluster("simulator", "[::1]"));
        assert!(!is_local_test_cluster("kind-of-production", "api.example.com"));
        assert!(!is_local_test_cluster("tunnel-to-production", "127.0.0.1"));
    }
}
