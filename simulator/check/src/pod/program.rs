//! Starts the controller's program, keeps its mounted files current, and kills it.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    env, io,
    os::unix::process::{CommandExt, ExitStatusExt},
    process::ExitStatus,
    sync::Arc,
    thread,
    time::Duration,
};

use nix::unistd::{AccessFlags, Pid, access, sethostname};
use serde_json::Value;
use simulator_kubernetes::{
    ApiService, Cluster, ResolvedContainer, object::Meta, search::ControllerExit,
};
use simulator_process::{ConnectCalls, SteppedClock, gated_command};
use tokio::{
    net::{TcpListener, unix::pipe},
    sync::oneshot,
    time::{sleep, timeout},
};

use super::{
    api_server::ApiServerIdentity,
    filesystem::{set_pod_file, write_resolver_files},
    network::ConnectionMonitor,
    output::ControllerLog,
    processes::KillOnDrop,
    unix_sockets::{explain_refusal, watch_unix_sockets},
};
use crate::inputs::Installation;

const ACCOUNT_FOLDER: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
const KUBECONFIG_PATH: &str = "/var/run/secrets/kubeconfig";
/// A kubelet takes up to 90 s, for which a controller that issues its own certificate would wait in every trial.
const FILE_REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// While a thread spins, the virtual clock only follows real time, and a search would take days.
const MAX_BUSY_TIME: Duration = Duration::from_secs(90);
const SPIN_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long the output may stay open after the program has ended, because its children still have it.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct ControllerProgram<'a> {
    pub(crate) installation: &'a Installation,
    pub(crate) api_server: &'a ApiServerIdentity,
    pub(crate) pod: Arc<Value>,
    /// `None` if the user ignores all Unix sockets.
    pub(crate) unix_monitor: Option<&'a ConnectionMonitor>,
    pub(crate) log: RefCell<ControllerLog>,
    pub(crate) command_line: RefCell<Vec<String>>,
    pub(crate) written_files: RefCell<BTreeMap<String, Vec<u8>>>,
}

struct RunningProgram {
    process: KillOnDrop,
    output: pipe::Receiver,
    exit: oneshot::Receiver<ExitStatus>,
    connect_calls: Option<ConnectCalls>,
}

/// Whether a shell would find an executable file for `name`.
pub(crate) fn is_executable(name: &str) -> bool {
    let folders =
        if name.contains('/') { ".".into() } else { env::var_os("PATH").unwrap_or_default() };
    let mut paths = env::split_paths(&folders).map(|folder| folder.join(name));
    paths.any(|it| it.is_file() && access(&it, AccessFlags::X_OK).is_ok())
}

impl ControllerProgram<'_> {
    /// Writes the files that stay the same for the whole trial.
    pub(crate) fn write_identity(&self, cluster: &Cluster) -> io::Result<()> {
        let (name, namespace) = (self.pod.name(), self.pod.namespace());
        let token = cluster.issue_token_for(&self.pod).ok_or(io::ErrorKind::NotFound)?;
        for (file, content) in
            [("token", &*token), ("ca.crt", &self.api_server.ca), ("namespace", namespace)]
        {
            set_pod_file(&format!("{ACCOUNT_FOLDER}/{file}"), Some(content.as_bytes()))?;
        }
        let ca_path = format!("{ACCOUNT_FOLDER}/ca.crt");
        set_pod_file(
            KUBECONFIG_PATH,
            Some(ApiServerIdentity::kubeconfig(&ca_path, &token, namespace).as_bytes()),
        )?;
        sethostname(name)?;
        let (api_ip, api_names) =
            (*ApiServerIdentity::ADDRESS.ip(), ApiServerIdentity::NAMES.join(" "));
        let pod_ip = self.pod.text("/status/podIP");
        write_resolver_files(&format!(
            "127.0.0.1 localhost\n{pod_ip} {name}\n{api_ip} {api_names}\n"
        ))
    }

    /// Runs the program until it ends. Dropping the future kills it.
    pub(crate) async fn run(
        &self,
        cluster: &Cluster,
        service: ApiService,
    ) -> io::Result<ControllerExit> {
        let container = match self.resolve_container(cluster) {
            Ok(container) => container,
            Err(why) => {
                return Ok(ControllerExit {
                    message: format!("cannot start: {why}"),
                    is_failure: false,
                });
            }
        };
        self.write_files(container.files.clone(), &container)?;
        let listener = TcpListener::bind(ApiServerIdentity::ADDRESS).await?;
        let RunningProgram { process, output, exit, connect_calls } = self.spawn(&container)?;
        let watch_connections = async {
            match connect_calls.zip(self.unix_monitor) {
                Some((calls, monitor)) => watch_unix_sockets(calls, monitor).await,
                None => std::future::pending().await,
            }
        };
        let mut reading =
            std::pin::pin!(futures::future::maybe_done(ControllerLog::read(&self.log, output)));
        let status = tokio::select! {
            biased;
            () = async { reading.as_mut().await; std::future::pending().await } => unreachable!("it never ends"),
            status = exit => status.map_err(io::Error::other)?,
            error = self.api_server.serve(listener, service) => return Err(error),
            error = watch_connections => return Err(error),
            error = self.refresh_files(cluster, &container) => return Err(error),
            () = wait_until_spinning() => {
                let message = format!("has computed for {MAX_BUSY_TIME:?} without a pause. If that is normal, pass --real-time");
                return Ok(ControllerExit { message, is_failure: true });
            }
        };
        drop(process);
        // Without the last lines, the exit is still reported.
        let _ = timeout(OUTPUT_TIMEOUT, reading).await;
        Ok(self.judge_exit(status))
    }

    fn judge_exit(&self, status: ExitStatus) -> ControllerExit {
        let has_panicked = !status.success() && self.log.borrow_mut().record_failure();
        let message = format!("ended with {status}");
        ControllerExit { message, is_failure: has_panicked || status.signal().is_some() }
    }

    fn resolve_container(&self, cluster: &Cluster) -> Result<ResolvedContainer, String> {
        cluster.resolve_container(&self.pod, self.installation.container_in(&self.pod))
    }

    async fn refresh_files(&self, cluster: &Cluster, at_start: &ResolvedContainer) -> io::Error {
        loop {
            sleep(FILE_REFRESH_INTERVAL).await;
            // Like the kubelet, keep the old files if their source is gone.
            if let Ok(Err(error)) =
                self.resolve_container(cluster).map(|it| self.write_files(it.files, at_start))
            {
                return error;
            }
        }
    }

    fn write_files(
        &self,
        mut files: BTreeMap<String, Vec<u8>>,
        at_start: &ResolvedContainer,
    ) -> io::Result<()> {
        files.extend(at_start.sub_path_files.clone());
        files.retain(|path, _| !path.starts_with(ACCOUNT_FOLDER));
        let mut written = self.written_files.borrow_mut();
        written
            .keys()
            .filter(|it| !files.contains_key(*it))
            .try_for_each(|it| set_pod_file(it, None))?;
        let mut changed = files.iter().filter(|(path, it)| written.get(*path) != Some(it));
        changed.try_for_each(|(path, content)| set_pod_file(path, Some(content)))?;
        *written = files;
        Ok(())
    }

    fn spawn(&self, container: &ResolvedContainer) -> io::Result<RunningProgram> {
        let command_line = self.installation.command_line(container);
        // The shell that starts the program drops variables whose names it could not use.
        let is_plain = |name: &str| name.chars().all(|it| it.is_ascii_alphanumeric() || it == '_');
        let unusual = container.env.iter().filter(|(name, _)| !is_plain(name));
        let mut prefix: Vec<String> =
            unusual.map(|(name, value)| format!("{name}={value}")).collect();
        if !prefix.is_empty() {
            prefix.splice(..0, ["env".to_owned(), "--".to_owned()]);
        }
        let mut command = gated_command(prefix.iter().chain(&command_line));
        command
            .env_clear()
            .envs(env::vars_os().filter(|(name, _)| is_inherited(&name.to_string_lossy())));
        command.envs([("KUBECONFIG", KUBECONFIG_PATH), ("HOSTNAME", self.pod.name())]);
        command.envs(container.env.iter().filter(|(name, _)| *name != "PATH"));
        let (output, input) = io::pipe()?;
        command.process_group(0).stdout(input.try_clone()?).stderr(input);
        let (mut child, connect_calls) = if self.unix_monitor.is_some() {
            let (child, calls) =
                ConnectCalls::of_children(|| command.spawn()).map_err(explain_refusal)?;
            (child?, Some(calls))
        } else {
            (command.spawn()?, None)
        };
        let process = KillOnDrop(Pid::from_raw(child.id().cast_signed()));
        let exit = if let Some(clock) = SteppedClock::current() {
            clock.adopt(child)?
        } else {
            let (sender, exit) = oneshot::channel();
            thread::Builder::new().spawn(move || child.wait().map(|status| sender.send(status)))?;
            exit
        };
        self.log.borrow_mut().record_start();
        self.command_line.replace(command_line);
        let output = pipe::Receiver::from_owned_fd(output.into())?;
        Ok(RunningProgram { process, output, exit, connect_calls })
    }
}

async fn wait_until_spinning() {
    while SteppedClock::current().is_none_or(|clock| clock.busy_time() < MAX_BUSY_TIME) {
        sleep(SPIN_CHECK_INTERVAL).await;
    }
}

/// The user's environment stands in for the image's, except where it points to a proxy or another cluster.
fn is_inherited(name: &str) -> bool {
    !name.to_ascii_uppercase().ends_with("_PROXY")
        && !name.starts_with("KUBERNETES_")
        && name != "TMPDIR"
}
