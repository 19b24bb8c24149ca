//! A member's startup sequence, from parsing the command line to serving clients.
//!
//! Invariants: a failed start produces the same exit code and log as etcd. A member serves peers only after it knows
//! its member ID, and serves clients only after it has published its name to the cluster.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use etcd_client::proto::PbMember;
use simulator_net::Listener;
use tokio::time::sleep;

use super::{
    LaunchOptions,
    bootstrap::{force_new_cluster, replay},
    command::Op,
    config::Config,
    crash::EtcdPanic,
    disk::{DataDir, DataDirHandle},
    failure::Failure,
    first_start::create_initial_data_dir,
    handle::ServerSlot,
    member::{Member, MemberStartInputs},
    peer_port,
    peers::PeerTransport,
    process::{LogLevel, ProcessEnvironment},
    server::Server,
    state::Applied,
    tls,
    urls::{Url, urls_to_strings},
    version::Version,
    web,
};

/// Simulated delay from the launch of the etcd process until it reads its configuration.
const PROCESS_START_DELAY: Duration = Duration::from_millis(30);

/// Interval between bbolt's attempts to lock its file (`flockRetryTimeout`).
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
enum StartupError {
    /// A general startup error, with its message. The member logs the message as fatal and exits with code 1.
    Refused(String),
    /// The cluster version is newer than this member's etcd release, so the member exits with the error "invalid
    /// downgrade". The value is the cluster version.
    LeftBehind(Version),
    Crashed(EtcdPanic),
    /// The member joined the cluster, but its client listener failed.
    Listener(String),
}

impl From<String> for StartupError {
    fn from(error: String) -> Self {
        Self::Refused(error)
    }
}

pub(super) async fn run_etcd_process(
    process: Arc<ProcessEnvironment>,
    launch: LaunchOptions,
    slot: ServerSlot,
) {
    sleep(PROCESS_START_DELAY).await;
    let LaunchOptions { argv, env, files, disks, version, seed, .. } = launch;
    let config = match Config::read(&argv, &env, &files, version) {
        Ok(config) => config,
        Err(refused) => {
            for line in refused.words {
                process.trace(&line);
                process.print(line);
            }
            return process.exit(refused.code);
        }
    };
    process.set_peer_tls(config.peer_tls.clone());
    process.log(LogLevel::Info, "Running: ", &[("args", &argv.join(" "))]);
    process
        .trace(format_args!("starts: etcd {version} {}", argv.get(1..).unwrap_or(&[]).join(" ")));
    let dir = DataDirHandle::locate(&disks, &config.data_dir);
    let starting = async {
        let lock = lock_data_dir(&dir).await;
        start_server(&process, config, version, seed, dir, &slot).await.map(|server| (server, lock))
    };
    let started = tokio::select! {
        biased;
        // Until etcd installs its SIGTERM handler, Go's default ends the process, with status 2 as PID 1.
        () = process.wait_for_sigterm() => return process.exit(2),
        started = starting => started,
    };
    match started {
        Ok((server, _lock)) => {
            process.wait_for_sigterm().await;
            server.shut_down().await;
        }
        Err(StartupError::Crashed(crash)) => process.crash(&crash, version),
        Err(StartupError::Listener(error)) => {
            process.trace(format_args!("failed to serve clients: {error}"));
            process.log(LogLevel::Fatal, "listener failed", &[("error", &error)]);
            process.exit(1);
        }
        Err(StartupError::LeftBehind(determined)) => {
            process.exit_with_downgrade_error(version, determined)
        }
        Err(StartupError::Refused(error)) => {
            process.trace(format_args!("failed to start: {error}"));
            let (level, message) = if version.quirks().names_the_bootstrap {
                (LogLevel::Error, "bootstrap failed")
            } else {
                (LogLevel::Warn, "failed to start etcd")
            };
            process.log(level, message, &[("error", &error)]);
            process.log(LogLevel::Fatal, "discovery failed", &[("error", &error)]);
            process.exit(1);
        }
    }
}

/// Waits for an exclusive lock on the data dir, as etcd does when it opens its database.
async fn lock_data_dir(dir: &DataDirHandle) -> Arc<()> {
    loop {
        match dir.try_lock_database_file() {
            Some(lock) => return lock,
            None => sleep(LOCK_RETRY_INTERVAL).await,
        }
    }
}

async fn start_server(
    process: &Arc<ProcessEnvironment>,
    config: Config,
    version: Version,
    seed: u64,
    dir: DataDirHandle,
    slot: &ServerSlot,
) -> Result<Arc<Server>, StartupError> {
    let peer_ports = bind_listeners(process, &config.listen_peer).await?;
    let client_ports = bind_listeners(process, &config.listen_client).await?;
    let (data, is_first) = open_or_create_data_dir(process, &config, version, &dir).await?;
    let Some(identity) = data.identity else {
        let path = &config.data_dir;
        return Err(format!("data directory {path} has no member ID or cluster ID").into());
    };
    let state = replay(&data, version.quirks(), config.max_learners);
    check_cluster_version(state.cluster_version.as_deref(), version)?;
    if let Some(format) = data.format.filter(|format| *format > version.to_cluster_version()) {
        return Err(StartupError::LeftBehind(format));
    }
    let metrics = config.listen_metrics.clone();
    let (id, cluster) = (identity.member, identity.cluster);
    process.trace(format_args!("is member {id:x} of cluster {cluster:x}"));
    let (unix_millis, remotes) = (process.unix_millis(), data.remotes.clone());
    let dial_timeout = config.peer_dial_timeout();
    let inputs =
        MemberStartInputs { id, version, config, seed, unix_millis, dir, data, is_first, state };
    let member = Member::start(inputs, process.now());
    let peers = PeerTransport::new(Arc::clone(process), id, cluster, remotes, dial_timeout);
    let server = Server::new(Arc::clone(process), member, peers);
    server.start();
    for (url, listener) in peer_ports {
        process.spawn(peer_port::serve(Arc::clone(&server), listener, url.is_secure()));
    }
    for (_, listener) in bind_listeners(process, &metrics).await? {
        process.spawn(web::serve_metrics(Arc::clone(&server), listener));
    }
    publish_member_attributes(&server).await;
    server.mark_serving_clients();
    slot.get_or_init(|| Arc::downgrade(&server));
    if server.with_member(|member| member.config().listen_client.iter().any(Url::is_secure)) {
        let files = server.with_member(|member| member.config().tls.clone());
        tls::server_config(process, files.as_ref()).map_err(StartupError::Listener)?;
    }
    process.log(LogLevel::Info, "ready to serve client requests", &[]);
    process.trace("serves clients");
    for (_, listener) in client_ports {
        process.spawn(web::serve_clients(Arc::clone(&server), listener));
    }
    Ok(server)
}

type BoundListener = (Url, Box<dyn Listener>);

/// Opens one listener for each distinct port in `urls`. The host names in the URLs make no difference, because a
/// simulated host has a single network interface, which also serves `localhost`.
async fn bind_listeners(
    process: &ProcessEnvironment,
    urls: &[Url],
) -> Result<Vec<BoundListener>, StartupError> {
    let mut listeners = Vec::new();
    let mut ports = BTreeSet::new();
    for url in urls.iter().filter(|url| ports.insert(url.port())) {
        let bound = process.bind(url.port()).await;
        let refused = |error| format!("listen tcp {}:{}: bind: {error}", url.host(), url.port());
        listeners.push((url.clone(), bound.map_err(refused)?));
    }
    Ok(listeners)
}

/// Opens the data dir, or creates it on first start. Also returns whether it was created.
async fn open_or_create_data_dir(
    process: &ProcessEnvironment,
    config: &Config,
    version: Version,
    dir: &DataDirHandle,
) -> Result<(DataDir, bool), StartupError> {
    let mut data = dir.read();
    if data.identity.is_some() {
        config.check_retention()?;
    }
    if data.corrupt_database {
        let path = format!("{}/member/snap/db", config.data_dir);
        return Err(StartupError::Crashed(EtcdPanic::Database { path }));
    }
    if data.corrupt {
        return Err("walpb: crc mismatch".to_owned().into());
    }
    let is_isolated = config.listen_client.iter().all(|url| url.port() == 0);
    if data.identity.is_some() {
        data.was_always_isolated &= is_isolated;
        dir.update(|dir| dir.was_always_isolated = data.was_always_isolated);
        if config.force_new_cluster {
            let state = replay(&data, version.quirks(), config.max_learners);
            force_new_cluster(&mut data, &state.members);
            dir.create(data.clone());
            process.trace("forces a new single-member cluster (--force-new-cluster)");
        }
        return Ok((data, false));
    }
    let mut data = create_initial_data_dir(process, config, version).await?;
    data.was_always_isolated = is_isolated;
    dir.create(data.clone());
    Ok((data, true))
}

fn check_cluster_version(
    cluster_version: Option<&str>,
    member_version: Version,
) -> Result<(), StartupError> {
    let determined = cluster_version.and_then(|text| text.parse::<Version>().ok());
    let is_newer = |version: &Version| *version > member_version.to_cluster_version();
    let Some(determined) = determined.filter(is_newer) else { return Ok(()) };
    if member_version.quirks().knows_the_version_of_its_storage {
        return Err(format!("version \"{determined}\" is not supported").into());
    }
    Err(StartupError::LeftBehind(determined))
}

/// Publishes this member's name and client URLs to the cluster, retrying until it succeeds.
async fn publish_member_attributes(server: &Arc<Server>) {
    let attributes = server.with_member(|member| PbMember {
        id: member.id(),
        name: member.config().name.clone(),
        client_ur_ls: urls_to_strings(&member.config().advertise_client),
        ..PbMember::default()
    });
    loop {
        match try_publish_member_attributes(server, attributes.clone()).await {
            Ok(_) => return,
            // The process is about to exit.
            Err(Failure::Stopped) => std::future::pending().await,
            Err(failure) => {
                let message = "failed to publish local member to cluster through raft";
                let error = failure.to_string();
                server.process().log(LogLevel::Warn, message, &[("error", &error)]);
                // Avoid a busy loop if the failure is immediate.
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn try_publish_member_attributes(
    server: &Arc<Server>,
    attributes: PbMember,
) -> Result<Applied, Failure> {
    if server.quirks().limits_own_requests {
        server.check_request_size(&attributes)?;
    }
    server.replicate(Op::Publish(attributes)).await
}
