//! Runs the operator's real backup and restore programs ("agents") inside simulated pods. An agent connects to other
//! hosts from its pod's address, and reads and writes its pod's simulated volumes.

use std::{
    collections::BTreeMap,
    future::ready,
    io,
    sync::{Arc, OnceLock},
};

use async_trait::async_trait;
use clap::Parser;
use etcd_client::{Client, Error};
use futures::{FutureExt, StreamExt, stream::BoxStream};
use object_store::{
    CopyOptions, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result as StoreResult,
    memory::InMemory, path::Path,
};
use operator::{
    Dial,
    agent::{AgentCommand, AgentContext, CommitWalJob, KEYS_MOUNT, http_client},
    backend::BoxFuture,
    tls::TlsClient,
};

use super::{
    calls::CallCounter,
    clients,
    connector::Connector,
    intercept_layer::InterceptorWithKillHook,
    interceptor::OutgoingCallInterceptor,
    log_archiver::{self, ArchiverHttpHandlerCell, LogArchiverProcess},
    operator_clock::SimulatedOperatorClock,
    resolver::SimulatedNameResolver,
};
use crate::{
    etcd::{Disk, commit_all_entries},
    kubernetes::runtime::StartFailed,
    net::Net,
    runtime::{
        ContainerLaunchSpec, ContainerStartRequest, EtcdImages, Images, OneShotProcess,
        OneShotProcessResult, Process,
    },
};

/// The name of the operator's container image in the simulator.
pub const OPERATOR_IMAGE: &str = "etcd-operator:dev";

/// A set-once cell for the [`OutgoingCallInterceptor`] that injects faults into the API calls of all backup and restore pods.
pub(super) type AgentInterceptorCell = Arc<OnceLock<Arc<dyn OutgoingCallInterceptor>>>;

/// A function that wraps or replaces a volume of a backup or restore pod. It takes the mount path and the original
/// volume, and returns the volume to use.
pub type AgentVolumeWrapperFn =
    dyn Fn(&str, Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> + Send + Sync;

pub(super) type VolumeWrapperCell = Arc<OnceLock<Arc<AgentVolumeWrapperFn>>>;

pub(super) struct EtcdAndAgentImages {
    pub(super) etcd: EtcdImages,
    pub(super) net: Arc<dyn Net>,
    pub(super) names: SimulatedNameResolver,
    pub(super) interceptor: AgentInterceptorCell,
    pub(super) volume_wrapper: VolumeWrapperCell,
}

/// The command line of a backup or restore pod, which is a subset of the operator's command line.
#[derive(Parser)]
struct AgentCommandLine {
    #[command(subcommand)]
    command: OperatorSubcommand,
}

#[derive(clap::Subcommand)]
enum OperatorSubcommand {
    #[command(subcommand)]
    Agent(AgentCommand),
}

impl Images for EtcdAndAgentImages {
    fn start(&mut self, start: ContainerStartRequest) -> Result<Box<dyn Process>, StartFailed> {
        if start.program.image != OPERATOR_IMAGE {
            return self.etcd.start(start);
        }
        let parsed = AgentCommandLine::try_parse_from(&start.program.argv).map_err(|error| {
            StartFailed { reason: "RunContainerError".to_owned(), message: error.to_string() }
        })?;
        let OperatorSubcommand::Agent(agent) = parsed.command;
        if let AgentCommand::CommitWal(job) = &agent {
            let ended = ready(commit_simulated_wal(job, &start.program)).boxed();
            return Ok(Box::new(OneShotProcess::start(self.net.as_ref(), start.host, ended)));
        }
        let connector = Connector::new(Arc::clone(&self.net), self.names.clone(), start.host);
        let is_log_archiver = matches!(agent, AgentCommand::Follow(_));
        let handler = ArchiverHttpHandlerCell::default();
        let (stop_sender, stop) = log_archiver::shutdown_channel();
        let (disks, interceptor) = (start.program.disks, self.interceptor.get().cloned());
        let files = start.program.files;
        let volume_wrapper = self.volume_wrapper.get().cloned();
        let dialer =
            AgentEtcdDialer { connector: connector.clone(), interceptor: interceptor.clone() };
        let context = AgentContext {
            etcd: Arc::new(dialer),
            http: http_client(connector),
            folder: Arc::new(move |path| {
                if path.trim_end_matches('/') == KEYS_MOUNT {
                    return open_secret_volume(&files, KEYS_MOUNT);
                }
                let folder = open_volume(&disks, path)?;
                let folder = match &volume_wrapper {
                    Some(volume_wrapper) => volume_wrapper(path, folder),
                    None => folder,
                };
                Ok(match &interceptor {
                    Some(interceptor) => interceptor.folder(path, folder),
                    None => folder,
                })
            }),
            variables: start.program.env,
            clock: Arc::new(SimulatedOperatorClock(self.etcd.clock)),
            serve: handler.callback_to_start_http_server(&self.net, start.host),
            stop,
        };
        let work = async move {
            let (code, output) = agent.run_to_exit_status(&context).await;
            OneShotProcessResult { code: code.into(), words: output }
        };
        let running = OneShotProcess::start(self.net.as_ref(), start.host, work.boxed());
        if is_log_archiver {
            return Ok(Box::new(LogArchiverProcess { running, stop: stop_sender, handler }));
        }
        Ok(Box::new(running))
    }
}

/// A simulated data directory has no files that the agent could edit.
fn commit_simulated_wal(job: &CommitWalJob, program: &ContainerLaunchSpec) -> OneShotProcessResult {
    let read = |path: &str| {
        let file = program.files.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(String::from_utf8_lossy(file).into_owned())
    };
    match job.data_dir_to_commit(read) {
        Ok(dir) => {
            dir.iter().for_each(|dir| commit_all_entries(&program.disks, dir));
            OneShotProcessResult { code: 0, words: String::new() }
        }
        Err(error) => {
            OneShotProcessResult { code: error.exit_code().into(), words: error.to_string() }
        }
    }
}

type DialFuture<'a> = BoxFuture<'a, Result<Client, Error>>;

struct AgentEtcdDialer {
    connector: Connector,
    interceptor: Option<Arc<dyn OutgoingCallInterceptor>>,
}

impl AgentEtcdDialer {
    async fn connect_member(
        &self,
        host: &str,
        port: u16,
        tls: Option<TlsClient>,
    ) -> Result<Client, Error> {
        let other = self.interceptor.as_ref().and_then(|interceptor| interceptor.member(host));
        let dial = async |host: &str| {
            let interceptor = self.interceptor.clone();
            let hook = interceptor
                .map(|it| InterceptorWithKillHook { interceptor: it, die: Arc::new(|| {}) });
            let (connector, counter) = (self.connector.clone(), CallCounter::default());
            clients::dial_etcd(connector, host, port, &counter, hook, tls.as_ref()).await
        };
        if let Some(other) = &other
            && let Ok(reached) = dial(other).await
        {
            return Ok(reached);
        }
        dial(host).await
    }
}

impl Dial for AgentEtcdDialer {
    fn dial(&self, host: &str, port: u16) -> DialFuture<'_> {
        let host = host.to_owned();
        Box::pin(async move { self.connect_member(&host, port, None).await })
    }

    fn dial_tls(&self, host: &str, port: u16, tls: &TlsClient) -> DialFuture<'_> {
        let (host, tls) = (host.to_owned(), tls.clone());
        Box::pin(async move { self.connect_member(&host, port, Some(tls)).await })
    }
}

fn open_volume(disks: &BTreeMap<String, Disk>, path: &str) -> StoreResult<Arc<dyn ObjectStore>> {
    let disk = disks.get(path.trim_end_matches('/'));
    let disk = disk.ok_or_else(|| object_store::Error::NotFound {
        path: path.to_owned(),
        source: "no volume is mounted at this path".into(),
    })?;
    Ok(Arc::new(DiskObjectStore(disk.clone())))
}

/// Returns an in-memory store with the files of the Secret mounted at `path`.
fn open_secret_volume(
    files: &BTreeMap<String, Vec<u8>>,
    path: &str,
) -> StoreResult<Arc<dyn ObjectStore>> {
    let (folder, above) = (InMemory::new(), format!("{path}/"));
    for (file, content) in files {
        if let Some(name) = file.strip_prefix(&above) {
            let put = folder.put(&Path::from(name), content.clone().into()).now_or_never();
            put.expect("in-memory writes complete immediately")?;
        }
    }
    Ok(Arc::new(folder))
}

/// Exposes a simulated volume as an `ObjectStore`. Each etcd data directory is listed as a single object,
/// `DIR/member/snap/db`.
#[derive(Clone, Debug)]
struct DiskObjectStore(Disk);

const ETCD_DATABASE_PATH_SUFFIX: &str = "/member/snap/db";

impl std::fmt::Display for DiskObjectStore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a folder")
    }
}

#[async_trait]
impl ObjectStore for DiskObjectStore {
    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> StoreResult<PutResult> {
        self.0.non_etcd_files().put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> StoreResult<Box<dyn MultipartUpload>> {
        self.0.non_etcd_files().put_multipart_opts(location, options).await
    }

    async fn get_opts(&self, location: &Path, options: GetOptions) -> StoreResult<GetResult> {
        self.0.non_etcd_files().get_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, StoreResult<Path>>,
    ) -> BoxStream<'static, StoreResult<Path>> {
        let disk = self.0.clone();
        let locations = locations.map(move |location| {
            let location = location?;
            if let Some(dir) = location.as_ref().strip_suffix(ETCD_DATABASE_PATH_SUFFIX) {
                disk.delete_data_dir(dir);
            }
            Ok(location)
        });
        self.0.non_etcd_files().delete_stream(locations.boxed())
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, StoreResult<ObjectMeta>> {
        let files = self.0.non_etcd_files().list(prefix);
        let dirs = self.0.data_dirs().into_iter().map(|dir| {
            Ok(ObjectMeta {
                location: Path::from(format!("{dir}{ETCD_DATABASE_PATH_SUFFIX}")),
                last_modified: Default::default(),
                size: 0,
                e_tag: None,
                version: None,
            })
        });
        let prefix = prefix.cloned().unwrap_or_default();
        let below = move |it: &StoreResult<ObjectMeta>| {
            it.as_ref().is_ok_and(|it| it.location.prefix_matches(&prefix))
        };
        let dirs: Vec<_> = dirs.filter(below).collect();
        futures::stream::iter(dirs).chain(files).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> StoreResult<ListResult> {
        self.0.non_etcd_files().list_with_delimiter(prefix).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> StoreResult<()> {
        self.0.non_etcd_files().copy_opts(from, to, options).await
    }
}
