//! A pod whose containers are real processes: its files, its network and its containers.
//!
//! Invariant: each container starts with a fresh root filesystem.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use nix::sys::signal::Signal;
use operator::agent::{STAGING_DIR, STORE_MOUNT};
use simulator::kubernetes::runtime::{Container, ContainerId, Sandbox, Volume};

use super::{
    bind::{BindMount, path_under},
    container::{ContainerSpec, Process},
    files,
    image::{self, Image},
    network::PodNetwork,
    sandbox::resolv_conf,
};

pub(super) struct Pod {
    pub(super) sandbox: Sandbox,
    pub(super) network: PodNetwork,
    pub(super) folder: PathBuf,
    pub(super) containers: BTreeMap<ContainerId, StartedContainer>,
}

pub(super) struct StartedContainer {
    pub(super) process: Process,
    pub(super) mounts: ContainerMounts,
    pub(super) is_oom_killed: Arc<AtomicBool>,
}

/// The directories on the host that a container sees.
pub(super) struct ContainerMounts {
    root: PathBuf,
    /// The directory of each ConfigMap or Secret volume, by mount path.
    pub(super) files: BTreeMap<String, PathBuf>,
    /// The directory of each PersistentVolume, by mount path.
    persistent: BTreeMap<String, PathBuf>,
    /// The directory in which an agent keeps its snapshot.
    pub(super) staging: Option<PathBuf>,
}

impl ContainerMounts {
    pub(super) fn termination_message(&self) -> String {
        let file = self.root.join(image::TERMINATION_LOG_PATH.trim_start_matches('/'));
        String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned()
    }

    pub(super) fn has_store_volume(&self) -> bool {
        self.persistent.contains_key(STORE_MOUNT)
    }

    /// Makes every access to the backup store's volume fail, as on a stale NFS mount, or ends that.
    ///
    /// The mount point is renamed, which Linux allows from outside the container's mount namespace. A symbolic link to
    /// itself takes its place.
    pub(super) fn set_store_volume_down(&self, is_down: bool) {
        let place = self.root.join(STORE_MOUNT.trim_start_matches('/'));
        if !self.has_store_volume() || place.is_symlink() == is_down {
            return;
        }
        let moved = place.with_extension("down");
        let switched = if is_down {
            fs::rename(&place, moved).and_then(|()| symlink(STORE_MOUNT, &place))
        } else {
            fs::remove_file(&place).and_then(|()| fs::rename(moved, &place))
        };
        if let Err(error) = switched {
            tracing::error!(%error, is_down, "failed to switch the backup store's volume");
        }
    }
}

impl Pod {
    pub(super) fn new(sandbox: &Sandbox, network: PodNetwork, disk: &Path) -> io::Result<Self> {
        let folder = disk.join("pods").join(&sandbox.uid);
        fs::create_dir_all(&folder)?;
        let search = format!("{}.svc.cluster.local", sandbox.namespace);
        let resolv_conf = resolv_conf(&[&search, "svc.cluster.local", "cluster.local"]);
        fs::write(folder.join("resolv.conf"), resolv_conf)?;
        let names = sandbox.full_name.iter().chain([&sandbox.hostname]);
        let names: Vec<&str> = names.map(String::as_str).collect();
        let hosts = format!("127.0.0.1\tlocalhost\n{}\t{}\n", network.ip(), names.join("\t"));
        fs::write(folder.join("hosts"), hosts)?;
        fs::write(folder.join("hostname"), format!("{}\n", sandbox.hostname))?;
        Ok(Self { sandbox: sandbox.clone(), network, folder, containers: BTreeMap::new() })
    }

    fn running_containers(&self) -> impl Iterator<Item = &StartedContainer> {
        self.containers.values().filter(|it| it.process.is_running())
    }

    pub(super) fn running_processes(&self) -> impl Iterator<Item = &Process> {
        self.running_containers().map(|it| &it.process)
    }

    /// Returns the directories of the PersistentVolumes that the running containers have mounted.
    pub(super) fn volumes_in_use(&self) -> impl Iterator<Item = &Path> {
        self.running_containers().flat_map(|it| it.mounts.persistent.values()).map(AsRef::as_ref)
    }

    pub(super) fn oom_kill(&self) {
        for container in self.running_containers() {
            container.is_oom_killed.store(true, Relaxed);
            container.process.signal(Signal::SIGKILL);
        }
    }

    pub(super) fn set_store_volume_down(&self, is_down: bool) {
        self.running_containers().for_each(|it| it.mounts.set_store_volume_down(is_down));
    }

    /// Creates a container's root filesystem and volume directories, and returns the spec for starting it.
    pub(super) fn prepare_container(
        &self,
        id: ContainerId,
        container: &Container,
        image: &Image,
        volumes_dir: &Path,
    ) -> io::Result<(ContainerSpec, ContainerMounts)> {
        let folder = path_under(&self.folder, &format!("{}-{}", container.name, id.0))?;
        let root = folder.join("root");
        let mut binds = image.write_root_filesystem(&root)?;
        for file in ["resolv.conf", "hosts", "hostname"] {
            fs::copy(self.folder.join(file), root.join("etc").join(file))?;
        }
        let (mut files, mut persistent) = (BTreeMap::new(), BTreeMap::new());
        for (target, volume) in &container.mounts {
            let name = target.trim_matches('/').replace('/', "~");
            let source = match volume {
                Volume::Files(content) => {
                    let source = path_under(&folder.join("files"), &name)?;
                    files::replace_volume_files(&source, content)?;
                    files.entry(target.clone()).or_insert(source).clone()
                }
                Volume::Persistent { volume } => persistent
                    .entry(target.clone())
                    .or_insert(path_under(volumes_dir, volume)?)
                    .clone(),
                Volume::Scratch => path_under(&self.folder.join("scratch"), &name)?,
            };
            fs::create_dir_all(&source)?;
            let read_only = matches!(volume, Volume::Files(_));
            binds.push(BindMount { source, target: target.clone(), read_only });
        }
        let staging = binds.iter().find(|it| it.target == STAGING_DIR).map(|it| it.source.clone());
        let spec = ContainerSpec {
            network: self.network.clone_namespace_fd()?,
            hostname: self.sandbox.hostname.clone(),
            root: root.clone(),
            binds,
            argv: image::container_command_line(container),
            env: self.container_env_vars(container),
        };
        Ok((spec, ContainerMounts { root, files, persistent, staging }))
    }

    fn container_env_vars(&self, container: &Container) -> BTreeMap<String, String> {
        let image = image::DEFAULT_ENV.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut env = BTreeMap::from(image);
        env.insert("HOSTNAME".into(), self.sandbox.hostname.clone());
        env.extend(container.env.clone());
        env
    }
}
