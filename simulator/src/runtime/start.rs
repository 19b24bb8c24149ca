//! Starts the simulated process for a container.
//!
//! Invariants: in each pod, at most one container runs a program at a time. Other running containers are idle sidecars.

use std::collections::BTreeMap;

use super::{
    ContainerLaunchSpec, ContainerStartRequest, ContainerState, Process, SimContainerRuntimeState,
    UnsimulatedImageBehavior, container_start_error, idle_sidecar::IdleSidecar,
    stand_in::image_repository, volumes,
};
use crate::{
    kubernetes::runtime::{Container, ContainerId, Sandbox, StartFailed, Volume},
    net::HostId,
};

impl SimContainerRuntimeState {
    pub(super) fn start_container_in_pod(
        &mut self,
        pod_uid: &str,
        container: &Container,
    ) -> Result<(ContainerId, HostId), StartFailed> {
        let image = &container.image;
        if self.registry_down {
            let why = format!("failed to pull image \"{image}\": dial tcp: i/o timeout");
            return Err(container_start_error("ErrImagePull", &why));
        }
        let failed = |why| container_start_error("CreateContainerError", why);
        let pod = self.pods.get(pod_uid).ok_or_else(|| failed("no sandbox"))?;
        let program = ContainerLaunchSpec {
            image: image.clone(),
            argv: container.command.iter().chain(&container.args).cloned().collect(),
            env: container.env.clone(),
            files: self.files_visible_to_container(pod_uid, container),
            disks: self.volumes.mount(pod_uid, container),
        };
        self.report_mounts(&pod.sandbox, container);
        let start = ContainerStartRequest {
            host: pod.host,
            label: pod.sandbox.name.clone(),
            own_name: pod.sandbox.full_name.clone(),
            program,
        };
        let mut containers = self.containers.values();
        let is_busy = containers.any(|it| it.pod_uid == pod_uid && it.is_running_main_container());
        let has_data = container.mounts.values().any(|it| matches!(it, Volume::Persistent { .. }));
        let stand_in = self.stand_ins.get_mut(image_repository(image));
        let is_stub = (self.is_stub_image)(image);
        let is_sidecar = is_stub || matches!(stand_in, Some(UnsimulatedImageBehavior::Idles));
        let process: Box<dyn Process> = match stand_in {
            _ if is_sidecar => Box::new(IdleSidecar::default()),
            _ if is_busy => {
                let why = "not modelled: several containers running at the same time in one pod";
                return Err(failed(why));
            }
            Some(UnsimulatedImageBehavior::Prepares(_)) if has_data => {
                return Err(failed(
                    "not modelled: this container mounts a PersistentVolume. The simulator runs a \
                     stand-in for its image, and stand-ins cannot use PersistentVolumes",
                ));
            }
            Some(UnsimulatedImageBehavior::Prepares(images)) => images.start(start)?,
            _ => self.images.start(start)?,
        };
        self.last_id += 1;
        let (id, pod_uid) = (ContainerId(self.last_id), pod_uid.to_owned());
        self.containers
            .insert(id, ContainerState { pod_uid, process, ended: false, is_sidecar, is_stub });
        Ok((id, pod.host))
    }

    fn report_mounts(&self, pod: &Sandbox, container: &Container) {
        let Some(observer) = &self.mount_observer else { return };
        for mount in container.mounts.values() {
            let Volume::Persistent { volume } = mount else { continue };
            let name = volume.split_once('/').map_or(volume.as_str(), |(name, _)| name);
            if let Some(disk) = self.volumes.persistent_disk(name) {
                observer(pod, name, &disk);
            }
        }
    }

    /// Returns the files in the volumes that `container` mounts, keyed by path. The files come from ConfigMaps, from
    /// Secrets, and from earlier containers of the same pod.
    fn files_visible_to_container(
        &self,
        pod_uid: &str,
        container: &Container,
    ) -> BTreeMap<String, Vec<u8>> {
        let before = self.containers.values().filter(|it| it.pod_uid == pod_uid);
        let is_seen =
            |path: &str| container.mounts.keys().any(|it| path.starts_with(&format!("{it}/")));
        let left = before.flat_map(|it| it.process.left_files()).filter(|(path, _)| is_seen(path));
        left.chain(volumes::mounted_files(container)).collect()
    }
}
