//! Runs a pod's shell-script init containers unmodified, using the host's busybox as the shell.
//!
//! Invariant: a script has access only to busybox and to its own pod's files and network.

use std::{
    collections::BTreeMap,
    env, fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use simulator::{
    kubernetes::runtime::StartFailed,
    net::BoxFuture,
    runtime::{
        ContainerLaunchSpec, ContainerStartRequest, Images, OneShotProcess, OneShotProcessResult,
        Process,
    },
    world::World,
};
use tempfile::TempDir;
use tokio::sync::oneshot;

use super::{
    NamespaceSandbox,
    bind::{BindMount, path_under},
    bridge::SimNetworkBridge,
    container::{self, ContainerSpec, KillOnDrop},
    image,
    sandbox::{DNS_SEARCH_DOMAINS, resolv_conf},
};

/// The host's busybox executable and its list of applets.
#[derive(Clone, Debug)]
pub(crate) struct Busybox {
    program: PathBuf,
    applets: String,
}

impl Busybox {
    /// Finds busybox on the `PATH`.
    ///
    /// # Errors
    ///
    /// If it is not installed or cannot be run.
    pub(crate) fn find() -> io::Result<Self> {
        let program = container::find_executable("busybox", &env::var("PATH").unwrap_or_default())?;
        let listed = Command::new(&program).arg("--list").output()?;
        Ok(Self { program, applets: String::from_utf8_lossy(&listed.stdout).into_owned() })
    }

    /// Returns a simulated container image that runs scripts with the host's busybox. The scripts run in `sandbox`, and
    /// are connected to the simulated network of `world`.
    #[must_use]
    pub(crate) fn image(&self, sandbox: &NamespaceSandbox, world: &World) -> Box<dyn Images> {
        let (disk, bridges) = (sandbox.tmpfs_dir().to_owned(), SimNetworkBridge::from_world(world));
        Box::new(BusyboxImage { busybox: self.clone(), disk, bridges })
    }

    /// Writes the root filesystem of a busybox container under `root`, and returns its bind mounts.
    fn write_root_filesystem(
        &self,
        root: &Path,
        spec: &ContainerLaunchSpec,
    ) -> io::Result<Vec<BindMount>> {
        let binds = image::Image(vec![(self.program.clone(), image::ETCD_PATH)])
            .write_root_filesystem(root)?;
        fs::write(root.join("etc/resolv.conf"), resolv_conf(&DNS_SEARCH_DOMAINS))?;
        for folder in spec.disks.keys().map(String::as_str).chain(["bin"]) {
            fs::create_dir_all(path_under(root, folder)?)?;
        }
        for (path, content) in &spec.files {
            let path = path_under(root, path)?;
            fs::create_dir_all(path.parent().unwrap_or(root))?;
            fs::write(path, content)?;
        }
        // The container reuses the etcd image's layout, so busybox is mounted at `ETCD_PATH`. Link each applet to it.
        self.applets
            .lines()
            .try_for_each(|it| symlink(image::ETCD_PATH, root.join("bin").join(it)))?;
        Ok(binds)
    }
}

struct BusyboxImage {
    busybox: Busybox,
    disk: PathBuf,
    bridges: SimNetworkBridge,
}

impl Images for BusyboxImage {
    fn start(&mut self, start: ContainerStartRequest) -> Result<Box<dyn Process>, StartFailed> {
        let failed = |error: io::Error| StartFailed {
            reason: "RunContainerError".to_owned(),
            message: error.to_string(),
        };
        Ok(Box::new(self.start_script(start).map_err(failed)?))
    }
}

impl BusyboxImage {
    fn start_script(
        &self,
        ContainerStartRequest { host, label, program, .. }: ContainerStartRequest,
    ) -> io::Result<BusyboxScriptProcess> {
        let root = tempfile::tempdir_in(&self.disk)?;
        let binds = self.busybox.write_root_filesystem(root.path(), &program)?;
        let defaults = image::DEFAULT_ENV.into_iter().chain([("HOSTNAME", label.as_str())]);
        let defaults = defaults.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let spec = ContainerSpec {
            network: self.bridges.create_network_namespace(host, None)?,
            env: defaults.chain(program.env).collect(),
            hostname: label,
            root: root.path().to_owned(),
            binds,
            argv: program.argv,
        };
        let (ended, exit) = oneshot::channel();
        let process = spec.start(|_| (), move |code| _ = ended.send(code))?;
        let owned = KillOnDrop(process.clone());
        let work = async move {
            let code = exit.await.unwrap_or(-1);
            drop(owned);
            OneShotProcessResult { code, words: String::new() }
        };
        let task = OneShotProcess::start(&*self.bridges.net, host, Box::pin(work));
        Ok(BusyboxScriptProcess {
            task,
            process,
            root,
            scratch: program.disks.into_keys().collect(),
        })
    }
}

struct BusyboxScriptProcess {
    task: OneShotProcess,
    process: container::Process,
    root: TempDir,
    /// Mount paths of the volumes that the script can leave files in. `left_files` reads those files back.
    scratch: Vec<String>,
}

impl Process for BusyboxScriptProcess {
    fn terminate(&self) {
        self.task.terminate();
    }

    fn exited(&self) -> BoxFuture<i32> {
        self.task.exited()
    }

    fn logs(&self) -> Vec<String> {
        self.process.log_lines()
    }

    fn left_files(&self) -> BTreeMap<String, Vec<u8>> {
        let (mut files, mut folders) = (BTreeMap::new(), self.scratch.clone());
        while let Some(folder) = folders.pop() {
            let entries = path_under(self.root.path(), &folder).and_then(fs::read_dir);
            for entry in entries.into_iter().flatten().flatten() {
                let path = format!("{folder}/{}", entry.file_name().display());
                match entry.file_type() {
                    Ok(kind) if kind.is_dir() => folders.push(path),
                    Ok(kind) if kind.is_file() => {
                        files.extend(fs::read(entry.path()).map(|it| (path, it)))
                    }
                    // Skip symlinks: resolved on the host, they could point outside the container.
                    _ => {}
                }
            }
        }
        files
    }
}
