//! Connects to the API server, choosing the kubeconfig and the proxy as kubectl does.
//!
//! Invariant: any configuration problem that kubectl ignores is ignored here too.

mod fallback;
mod proxy;

use std::{
    env,
    error::Error,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use kube::{
    Api, Config,
    client::ClientBuilder,
    config::{Cluster, Context, KubeConfigOptions, Kubeconfig, KubeconfigError},
};
use operator::{
    Backend,
    error::error_chain_to_string,
    k8s::spec_filter::with_oversized_spec_filter,
    manager::{client, server_clock::ServerClock},
};
use tokio::time::timeout;
use tower::{BoxError, util::MapFutureLayer};

use crate::{PluginError, PluginResult, Session, fail_with_message, port_forward::PortForwarder};

/// Connection options from the command line.
#[derive(Clone, Debug, Default)]
pub struct ConnectOptions {
    /// The namespace. Defaults to the context's namespace.
    pub namespace: Option<String>,
    pub context: Option<String>,
    pub kubeconfig: Option<PathBuf>,
    /// DNS domain of the Kubernetes cluster.
    pub cluster_domain: String,
    /// The Kubernetes user to impersonate.
    pub impersonate: Option<String>,
    /// The Kubernetes groups to impersonate.
    pub impersonate_groups: Vec<String>,
    /// How long to wait for the API server to respond to one request; no limit when left out.
    pub request_timeout: Option<Duration>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the API server did not respond within {0:?}. Check the connection, or raise --request-timeout"
)]
struct RequestTimedOut(Duration);

/// Connects with the kubeconfig's credentials, or with the pod's service account if there is no kubeconfig.
///
/// # Errors
/// Fails if neither is available or readable.
pub async fn connect(mut options: ConnectOptions) -> PluginResult<Session> {
    // kubectl treats an empty value as unset.
    for value in [&mut options.namespace, &mut options.context, &mut options.impersonate] {
        value.take_if(|it| it.is_empty());
    }
    let mut config = load_client_config(&options).await?;
    apply_impersonation(&mut config, &options)?;
    if config.default_namespace.is_empty() {
        "default".clone_into(&mut config.default_namespace);
    }
    let namespace = options.namespace.unwrap_or_else(|| config.default_namespace.clone());
    let clock = ServerClock::default();
    let kube = ClientBuilder::try_from(config).map_err(|failure| client_config_error(&failure))?;
    let limit = options.request_timeout;
    let kube = kube
        .with_layer(&MapFutureLayer::new(move |response| with_timeout(limit, response)))
        .with_layer(&client::server_clock_layer(&clock))
        .build();
    let members = PortForwarder::new(Api::namespaced(kube.clone(), &namespace));
    let backend = Backend {
        kube: with_oversized_spec_filter(&kube),
        etcd: Arc::new(members),
        clock: Arc::new(clock),
    };
    Ok(Session { backend, domain: options.cluster_domain, namespace, context: options.context })
}

fn client_config_error(failure: &(dyn Error + 'static)) -> PluginError {
    let why = error_chain_to_string(failure);
    PluginError::Refused(format!(
        "failed to load the Kubernetes client configuration. Check the kubeconfig, or choose \
         another file with KUBECONFIG or --kubeconfig. The error was: {why}"
    ))
}

/// Awaits `response`, or fails after `limit`. The limit covers only the wait for the response headers, so a watch or
/// port forward can stay open for longer.
async fn with_timeout<T>(
    limit: Option<Duration>,
    response: impl Future<Output = Result<T, BoxError>>,
) -> Result<T, BoxError> {
    let Some(limit) = limit else { return response.await };
    timeout(limit, response).await.map_err(|_| RequestTimedOut(limit))?
}

/// Applies `--as` and `--as-group`, which override the kubeconfig's `as` and `as-groups`.
fn apply_impersonation(config: &mut Config, options: &ConnectOptions) -> PluginResult<()> {
    let user = &mut config.auth_info;
    if options.impersonate.is_some() {
        user.impersonate.clone_from(&options.impersonate);
    }
    if options.impersonate_groups.is_empty() {
        return Ok(());
    }
    if user.impersonate.is_none() {
        let why = "--as-group needs a Kubernetes user to impersonate, so add --as USER. If you \
                   are running the `shell` command, add --kube-as USER instead";
        return fail_with_message(why);
    }
    user.impersonate_groups = Some(options.impersonate_groups.clone());
    Ok(())
}

async fn load_client_config(options: &ConnectOptions) -> PluginResult<Config> {
    use KubeconfigError::{ParseNoProxy, ParseProxyUrl};
    let kubeconfig = load_kubeconfig(options.kubeconfig.as_ref());
    let Some(read) = kubeconfig.map_err(|it| client_config_error(&it))? else {
        return Config::incluster().map_err(|it| client_config_error(&it));
    };
    let selection = KubeConfigOptions { context: options.context.clone(), ..Default::default() };
    let loaded = Config::from_custom_kubeconfig(read.clone(), &selection).await;
    let entries = find_context_and_cluster(&read, options.context.as_deref());
    let mut config = match (loaded, entries) {
        (Err(ParseNoProxy(_) | ParseProxyUrl(_)), Some((context, cluster))) => {
            let config = fallback::config_without_proxy(&read, context, cluster);
            config.map_err(|it| client_config_error(&it))?
        }
        (loaded, _) => loaded.map_err(|it| client_config_error(&it))?,
    };
    let own_proxy = entries.and_then(|(_, it)| it.proxy_url.clone()).filter(|it| !it.is_empty());
    // kube matches NO_PROXY against the proxy instead of the server, so its choice is replaced.
    set_proxy(&mut config, own_proxy).map_err(|it| PluginError::Refused(it.to_string()))?;
    Ok(config)
}

fn set_proxy(
    config: &mut Config,
    kubeconfig_proxy: Option<String>,
) -> Result<(), proxy::InvalidProxy> {
    let server = &config.cluster_url;
    let selected = kubeconfig_proxy.or_else(|| {
        let (scheme, host) = (server.scheme_str()?, server.host()?);
        proxy::proxy_from_env(scheme, host, server.port_u16(), |name| env::var(name).ok())
    });
    let normalized = selected.as_deref().map(proxy::normalize_proxy_url).transpose()?;
    let parsed = normalized.map(|url| url.parse()).transpose();
    config.proxy_url = parsed.map_err(|_| proxy::InvalidProxy)?;
    Ok(())
}

/// Loads the kubeconfig from `explicit_path`, if given. Otherwise merges the existing files that `KUBECONFIG` lists, or
/// loads `~/.kube/config` if that variable is unset or empty. Returns `None` if this search finds no file.
fn load_kubeconfig(explicit_path: Option<&PathBuf>) -> Result<Option<Kubeconfig>, KubeconfigError> {
    if let Some(file) = explicit_path {
        return read_kubeconfig(file).map(Some);
    }
    let listed = env::var_os("KUBECONFIG").filter(|it| !it.is_empty());
    let files: Vec<PathBuf> = match &listed {
        Some(files) => env::split_paths(files).collect(),
        None => env::home_dir().map(|home| home.join(".kube/config")).into_iter().collect(),
    };
    let mut read = None;
    for file in files.iter().filter(|file| file.exists()) {
        let next = read_kubeconfig(file)?;
        read = Some(match read {
            None => next,
            Some(before) => Kubeconfig::merge(before, next)?,
        });
    }
    Ok(read)
}

/// Reads one kubeconfig file. An empty `current-context`, `kind` or `apiVersion` is treated as unset, as in client-go.
/// Otherwise the empty value would win over the value in a file that is merged later.
fn read_kubeconfig(file: &Path) -> Result<Kubeconfig, KubeconfigError> {
    let mut read = Kubeconfig::read_from(file)?;
    for value in [&mut read.current_context, &mut read.kind, &mut read.api_version] {
        value.take_if(|it| it.is_empty());
    }
    Ok(read)
}

fn find_context_and_cluster<'a>(
    kubeconfig: &'a Kubeconfig,
    context: Option<&str>,
) -> Option<(&'a Context, &'a Cluster)> {
    let context = context.or(kubeconfig.current_context.as_deref())?;
    let context = kubeconfig.contexts.iter().find(|it| it.name == context)?.context.as_ref()?;
    let cluster = kubeconfig.clusters.iter().find(|it| it.name == context.cluster)?;
    Some((context, cluster.cluster.as_ref()?))
}
