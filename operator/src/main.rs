//! The operator's command line: parses flags, sets up logging and signal handling, and builds the real backend.

#[path = "main/tenancy_flags.rs"]
mod tenancy_flags;

use std::{
    io::{ErrorKind, IsTerminal, Write},
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    process::ExitCode,
    sync::Arc,
};

use clap::{ArgAction, Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use futures::{FutureExt, future::pending};
use kube::client::ClientBuilder;
use operator::{
    Backend, LeaderElectionConfig, Metrics, Options,
    agent::{
        AgentCommand, AgentContext, BackupJob, STAGING_DIR, open_directory, production_http_client,
        proxy_variables, start_http_server,
    },
    backend::{SystemClock, TcpDial},
    cluster::{identity, identity::DEFAULT_DOMAIN},
    error::error_chain_to_string,
    k8s::timeout::RequestTimeoutLayer,
    manager::{
        client, crds::CrdMonitor, heap, own_pod::fetch_operator_image, server_clock::ServerClock,
    },
};
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
};
use tracing::{error, info, warn};
use tracing_subscriber::EnvFilter;

use tenancy_flags::TenancyFlags;

/// Runs etcd clusters on Kubernetes.
#[derive(Parser)]
#[command(name = "operator", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
#[expect(clippy::large_enum_variant, reason = "only one value exists, parsed once at startup")]
enum Command {
    /// Run the operator against the cluster that KUBECONFIG (or the pod's service account) names.
    Run(RunFlags),
    /// Show a cluster's observed state, the operator's next steps, and what it is waiting for. Changes nothing.
    Explain(ExplainCommandFlags),
    /// Print the CustomResourceDefinitions as YAML.
    Crd {
        /// Print only this CRD: etcdclusters, etcdbackups or etcdusers.
        #[arg(value_parser = ["etcdclusters", "etcdbackups", "etcdusers"])]
        name: Option<String>,
    },
    /// Internal commands that the operator runs in backup, restore and log archiver pods.
    #[command(subcommand, hide = true)]
    Agent(AgentCommand),
}

#[derive(Args)]
struct RunFlags {
    /// Namespaces to watch, separated by commas. Defaults to all namespaces.
    #[arg(long, env = "WATCH_NAMESPACE")]
    namespace: Option<String>,
    /// DNS domain of the Kubernetes cluster. Defaults to the domain of the operator's pod.
    #[arg(long, env = "CLUSTER_DOMAIN")]
    cluster_domain: Option<String>,
    /// Use Lease-based leader election, so that only one of several operator replicas is active.
    #[arg(long, env = "LEADER_ELECTION", default_value_t = true, action = ArgAction::Set)]
    leader_election: bool,
    /// Namespace of the leader election Lease. Defaults to the watched namespace if there is exactly one, otherwise to
    /// the operator's own. Operators that manage the same clusters must use the same value.
    #[arg(long, env = "LEASE_NAMESPACE")]
    lease_namespace: Option<String>,
    /// This operator's identity in leader election. Defaults to its pod's name, or to the host name and process ID.
    #[arg(long, env = "POD_NAME")]
    identity: Option<String>,
    /// Address on which to serve /metrics, /healthz and /readyz, for example [::]:8080. Disabled by default.
    #[arg(long, env = "HTTP_ADDRESS")]
    http_address: Option<SocketAddr>,
    /// Install or upgrade the CustomResourceDefinitions, if the operator has permission to.
    #[arg(long, env = "INSTALL_CRD", default_value_t = true, action = ArgAction::Set)]
    install_crd: bool,
    /// Operator image to use for backups, restores and quorum recoveries. Defaults to the image of the operator's own pod.
    #[arg(long, env = "AGENT_IMAGE")]
    agent_image: Option<String>,
    /// Pull policy for the agent image: Always, IfNotPresent or Never. Defaults to Kubernetes' default.
    #[arg(long, env = "AGENT_PULL_POLICY")]
    agent_pull_policy: Option<String>,
    /// Namespace in which the operator runs. The clusters' NetworkPolicies admit operator pods only from this
    /// namespace. Defaults to the namespace of the pod's ServiceAccount, or else of the leader election Lease.
    #[arg(long, env = "POD_NAMESPACE")]
    pod_namespace: Option<String>,
    /// Log output format.
    #[arg(long, env = "LOG_FORMAT", value_enum, default_value_t = LogFormat::Text)]
    log_format: LogFormat,
    #[command(flatten)]
    tenancy: TenancyFlags,
}

#[derive(Args)]
struct ExplainCommandFlags {
    /// Name of the EtcdCluster.
    name: String,
    /// Namespace of the EtcdCluster. Defaults to the namespace of the kubeconfig context.
    #[arg(long, short)]
    namespace: Option<String>,
    /// DNS domain of the Kubernetes cluster. Defaults to the domain in /etc/resolv.conf, or `cluster.local`.
    #[arg(long, env = "CLUSTER_DOMAIN")]
    cluster_domain: Option<String>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
}

#[derive(Clone, Copy, ValueEnum)]
enum LogFormat {
    /// Human-readable text.
    Text,
    /// One JSON object per line.
    Json,
}

fn main() -> ExitCode {
    operator::manager::broken_pipe::exit_on_broken_pipe();
    match parse_command_line().command {
        Command::Crd { name } => print_crds(name.as_deref()),
        Command::Agent(agent) => {
            start_logging(LogFormat::Text);
            run_agent(&agent)
        }
        Command::Run(flags) => {
            start_logging(flags.log_format);
            match run(flags) {
                Ok(()) => ExitCode::SUCCESS,
                Err(failure) => {
                    error!("{}", error_chain_to_string(failure.as_ref()));
                    ExitCode::FAILURE
                }
            }
        }
        Command::Explain(flags) => match explain(flags) {
            Ok(()) => ExitCode::SUCCESS,
            Err(failure) => {
                eprintln!("{}", error_chain_to_string(failure.as_ref()));
                ExitCode::FAILURE
            }
        },
    }
}

/// Parses the command line. The `run` subcommand treats an empty environment variable as unset, because templated
/// manifests render an unset value as empty.
fn parse_command_line() -> Cli {
    let is_empty = |name: &std::ffi::OsStr| std::env::var_os(name).is_some_and(|it| it.is_empty());
    let ignore_empty =
        |flag: clap::Arg| if flag.get_env().is_some_and(is_empty) { flag.env(None) } else { flag };
    let matches =
        Cli::command().mut_subcommand("run", |run| run.mut_args(ignore_empty)).get_matches();
    Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

fn print_crds(name: Option<&str>) -> ExitCode {
    let crds = operator::api::crds().into_iter();
    let crds = crds.filter(|crd| name.is_none_or(|name| crd.spec.names.plural == name));
    let texts = crds.map(|crd| serde_saphyr::to_string(&crd));
    match texts.collect::<Result<Vec<_>, _>>() {
        Ok(texts) => {
            print!("{}", texts.join("---\n"));
            ExitCode::SUCCESS
        }
        Err(failure) => {
            eprintln!("failed to print the CRDs: {failure}");
            ExitCode::FAILURE
        }
    }
}

/// The file from which Kubernetes reads a container's termination message (Kubernetes docs, "Customizing the
/// termination message"). It does not exist outside a pod.
const TERMINATION_LOG_PATH: &str = "/dev/termination-log";

#[tokio::main(flavor = "current_thread")]
async fn run_agent(agent: &AgentCommand) -> ExitCode {
    let variables = std::env::vars().collect();
    let http = match production_http_client(&variables) {
        Ok(http) => http,
        Err(failure) => return report_agent_exit(1, &error_chain_to_string(&failure)),
    };
    let context = AgentContext {
        etcd: Arc::new(TcpDial),
        http,
        folder: Arc::new(open_directory),
        variables,
        clock: Arc::new(SystemClock),
        serve: Arc::new(start_http_server),
        stop: match agent {
            // The log archiver handles signals so that it can flush the writes it has received.
            AgentCommand::Follow(_) => shutdown_signal().boxed().shared(),
            _ => pending().boxed().shared(),
        },
    };
    let (code, message) = run_agent_with_private_files(agent, &context).await;
    report_agent_exit(code, &message)
}

async fn run_agent_with_private_files(
    agent: &AgentCommand,
    context: &AgentContext,
) -> (u8, String) {
    match agent {
        AgentCommand::Backup(job) => return run_backup_in_private_directory(job, context).await,
        // A restore pod's staging volume is private already, and its `etcdutl` may run as the etcd image's user.
        AgentCommand::Fetch(job) if job.staging != STAGING_DIR => make_new_files_private(),
        _ => {}
    }
    agent.run_to_exit_status(context).await
}

#[expect(unsafe_code, reason = "the standard library cannot set the umask")]
fn make_new_files_private() {
    // SAFETY: `umask` takes no pointer and cannot fail.
    unsafe { libc::umask(0o077) };
}

/// The staged snapshot is unencrypted, so other users must not read it, and it must not outlast the agent.
async fn run_backup_in_private_directory(job: &BackupJob, context: &AgentContext) -> (u8, String) {
    job.clean_up_partial_uploads();
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    let directory = match builder.prefix("snapshot-").tempdir_in(&job.staging) {
        Ok(directory) => directory,
        Err(error) => return (1, format!("failed to create a directory in --staging: {error}")),
    };
    let staging = directory.path().display().to_string();
    let backup = AgentCommand::Backup(BackupJob { staging, ..job.clone() });
    tokio::select! {
        ended = backup.run_to_exit_status(context) => ended,
        () = shutdown_signal() => (1, "a signal stopped the backup".to_owned()),
    }
}

fn report_agent_exit(code: u8, message: &str) -> ExitCode {
    if std::path::Path::new(TERMINATION_LOG_PATH).exists()
        && let Err(failure) = std::fs::write(TERMINATION_LOG_PATH, message)
    {
        warn!(error = %failure, "failed to write this container's termination message to \
            {TERMINATION_LOG_PATH}");
    }
    println!("{message}");
    ExitCode::from(code)
}

fn start_logging(format: LogFormat) {
    let filter =
        EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info,kube=warn"));
    let logs = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(std::io::stderr().is_terminal())
        .with_writer(std::io::stderr);
    match format {
        LogFormat::Text => logs.with_target(false).init(),
        LogFormat::Json => logs.json().init(),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn run(flags: RunFlags) -> Result<(), Box<dyn std::error::Error>> {
    let config = infer_kube_config().await?;
    info!(server = %config.cluster_url, "connecting");
    let metrics = Metrics::default();
    if let Some(address) = flags.http_address {
        let failed = |failure| format!("failed to listen on {address}: {failure}");
        let listener = listen(address).await.map_err(failed)?;
        tokio::spawn(operator::manager::http::serve(listener, metrics.clone()));
    }
    let install_crd = flags.install_crd;
    let mut options = options_from_flags(flags, metrics, &config.default_namespace)?;
    let clock = ServerClock::default();
    let builder = ClientBuilder::try_from(client::disable_retries(config))?;
    let kube = client::build_client(builder, &options.metrics, &clock);
    let stop = shutdown_signal().shared();
    let mut crd_monitor = CrdMonitor::new(install_crd);
    crd_monitor.check_crds(&kube, &options.metrics).await;
    tokio::spawn(crd_monitor.run(kube.clone(), options.metrics.clone()));
    if options.agent_image.is_none() {
        tokio::select! {
            image = image_of_this_pod(&kube) => options.agent_image = image,
            () = stop.clone() => return Ok(()),
        }
    }
    tokio::spawn(heap::trim_heap_periodically());
    operator::run(production_backend(kube, clock), options, stop).await;
    Ok(())
}

/// Binds to `address`. `[::]` also accepts IPv4, and falls back to `0.0.0.0` if the kernel has no IPv6.
async fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    match TcpListener::bind(address).await {
        Err(_) if address.ip() == Ipv6Addr::UNSPECIFIED => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, address.port())).await
        }
        bound => bound,
    }
}

const NAMESPACE_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

/// Returns the image of the operator's own pod, or `None` when not running in a pod.
async fn image_of_this_pod(kube: &kube::Client) -> Option<String> {
    let name = std::env::var("POD_NAME").ok()?;
    let mounted = std::fs::read_to_string(NAMESPACE_FILE).unwrap_or_default();
    let namespace = operator_pod_namespace(&mounted, std::env::var("LEASE_NAMESPACE").ok())?;
    fetch_operator_image(kube, &namespace, &name).await
}

/// Returns the namespace of the operator's pod: `mounted_namespace`, which was read from [`NAMESPACE_FILE`]. Falls back
/// to `lease_namespace` if that is empty because no ServiceAccount is mounted.
fn operator_pod_namespace(
    mounted_namespace: &str,
    lease_namespace: Option<String>,
) -> Option<String> {
    Some(mounted_namespace.trim().to_owned()).filter(|it| !it.is_empty()).or(lease_namespace)
}

#[tokio::main(flavor = "current_thread")]
async fn explain(flags: ExplainCommandFlags) -> Result<(), Box<dyn std::error::Error>> {
    let config = infer_kube_config().await?;
    let namespace = flags.namespace.unwrap_or(config.default_namespace.clone());
    let clock = ServerClock::default();
    let kube = ClientBuilder::try_from(config)?
        .with_layer(&client::server_clock_layer(&clock))
        .with_layer(&RequestTimeoutLayer)
        .build();
    let backend = production_backend(kube, clock);
    let domain = resolve_cluster_domain(flags.cluster_domain);
    let explanation =
        operator::explain::explain(&backend, &domain, &namespace, &flags.name).await?;
    let text = if flags.json {
        format!("{}\n", serde_json::to_string_pretty(&explanation)?)
    } else {
        explanation.to_string()
    };
    match std::io::stdout().write_all(text.as_bytes()) {
        // The reader closed the pipe, as `head` does.
        Err(failure) if failure.kind() == ErrorKind::BrokenPipe => Ok(()),
        done => Ok(done?),
    }
}

async fn infer_kube_config() -> Result<kube::Config, String> {
    kube::Config::infer().await.map_err(|failure| {
        format!(
            "failed to find a Kubernetes cluster to connect to. Set KUBECONFIG, or run the \
             operator in a pod. Cause: {failure}"
        )
    })
}

fn production_backend(kube: kube::Client, clock: ServerClock) -> Backend {
    Backend { kube, etcd: Arc::new(TcpDial), clock: Arc::new(clock) }
}

fn options_from_flags(
    flags: RunFlags,
    metrics: Metrics,
    own_namespace: &str,
) -> Result<Options, &'static str> {
    if flags.tenancy.is_sharded() && !flags.leader_election {
        return Err("--shard needs leader election: remove --leader-election=false");
    }
    let watched = flags.namespace.clone().filter(|names| !names.is_empty() && !names.contains(','));
    let lease_namespace = flags.lease_namespace.or(watched).unwrap_or(own_namespace.to_owned());
    let identity = flags.identity.unwrap_or_else(|| {
        let host = hostname::get().unwrap_or_default();
        format!("{}-{}", host.display(), std::process::id())
    });
    let mounted = std::fs::read_to_string(NAMESPACE_FILE).unwrap_or_default();
    let named = flags.pod_namespace.filter(|it| !it.is_empty());
    let lease_name = flags.tenancy.lease_name();
    Ok(Options {
        operator_namespace: named
            .or_else(|| operator_pod_namespace(&mounted, Some(lease_namespace.clone()))),
        namespace: flags.namespace,
        domain: resolve_cluster_domain(flags.cluster_domain),
        leadership: flags.leader_election.then_some(LeaderElectionConfig {
            namespace: lease_namespace,
            name: lease_name,
            identity,
        }),
        metrics,
        agent_image: flags.agent_image.filter(|image| !image.is_empty()),
        agent_pull_policy: flags.agent_pull_policy.filter(|policy| !policy.is_empty()),
        agent_variables: proxy_variables(std::env::vars()),
        ..flags.tenancy.into_options()
    })
}

/// Returns the cluster's DNS domain: `configured` if set, else the one in `/etc/resolv.conf`, else the default.
fn resolve_cluster_domain(configured: Option<String>) -> String {
    if let Some(configured) = configured.filter(|configured| !configured.is_empty()) {
        return configured;
    }
    let resolver = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let domain = identity::domain_from_resolv_conf(&resolver);
    domain.unwrap_or(DEFAULT_DOMAIN).to_owned()
}

async fn shutdown_signal() {
    let interrupt = tokio::signal::ctrl_c();
    let terminate = async {
        let Ok(mut terminations) = signal(SignalKind::terminate()) else { return pending().await };
        terminations.recv().await;
    };
    tokio::select! {
        _ = interrupt => {}
        () = terminate => {}
    }
    info!("stopping");
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt, path::Path, sync::Mutex};

    use object_store::memory::InMemory;
    use operator::agent::STORE_MOUNT;

    use super::*;

    /// Runs the agent until it opens its staging directory, and creates a file there. Returns the permissions of the
    /// directory and of the file.
    async fn staging_permissions(command: &str, staging: &Path) -> (u32, u32) {
        let common = r#"--cluster test/private/u --store {"volume":{"claimName":"c"}} --staging"#;
        let line = format!("operator agent {command} {common}");
        let cli =
            Cli::try_parse_from(line.split(' ').chain(staging.to_str())).expect("valid flags");
        let Command::Agent(agent) = cli.command else { panic!("not an agent") };
        let seen = Arc::new(Mutex::new(None));
        let recorded = Arc::clone(&seen);
        let context = AgentContext {
            etcd: Arc::new(TcpDial),
            http: production_http_client(&BTreeMap::new()).expect("a client"),
            folder: Arc::new(move |path| {
                if path == STORE_MOUNT {
                    return Ok(Arc::new(InMemory::new()) as Arc<dyn object_store::ObjectStore>);
                }
                let mode =
                    |it: &Path| fs::metadata(it).expect("a file").permissions().mode() & 0o777;
                let file = Path::new(path).join("snapshot.db");
                fs::write(&file, "data").expect("a file");
                *recorded.lock().expect("a lock") = Some((mode(Path::new(path)), mode(&file)));
                Err(object_store::Error::Generic { store: "test", source: "stop here".into() })
            }),
            variables: BTreeMap::new(),
            clock: Arc::new(SystemClock),
            serve: Arc::new(start_http_server),
            stop: pending().boxed().shared(),
        };
        let (_, message) = run_agent_with_private_files(&agent, &context).await;
        seen.lock().expect("a lock").expect(&message)
    }

    /// This is one test, because `fetch` changes the umask of the whole process.
    #[tokio::test]
    async fn staged_snapshots_are_private_and_that_of_a_backup_is_deleted() {
        let staging = tempfile::tempdir().expect("a folder");
        let backup = "backup --member 127.0.0.1 --name b --time 2026-12-20T06:00:00Z";
        assert_eq!(staging_permissions(backup, staging.path()).await.0, 0o700);
        assert_eq!(fs::read_dir(staging.path()).expect("a folder").count(), 0);
        let fetch = "fetch --version 3.6.0 --data-dir new";
        assert_eq!(staging_permissions(fetch, staging.path()).await.1, 0o600);
    }

    #[test]
    fn own_pod_is_not_looked_up_in_the_namespace_of_the_lease() {
        let lease = || Some("leases".to_owned());
        assert_eq!(operator_pod_namespace("operators\n", lease()).as_deref(), Some("operators"));
        assert_eq!(operator_pod_namespace("operators", None).as_deref(), Some("operators"));
        assert_eq!(operator_pod_namespace("", lease()), lease());
        assert_eq!(operator_pod_namespace("", None), None);
    }
}
