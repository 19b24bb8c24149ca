//! Gives faults and checks direct access to real containers and their volumes.

use std::{fs::File, path::PathBuf, sync::Arc};

use chaos::world::{Containers, NAMESPACE, RunningMember, Volume};
use nix::fcntl::{FcntlArg, fcntl};

use super::{
    ProcessFaultInjector, database,
    pod::Pod,
    volume::{DirectoryVolume, data_dirs_in},
    wal::{self, WriteAheadLog},
};

impl Containers for ProcessFaultInjector {
    fn volume(&self, name: &str) -> Option<Arc<dyn Volume>> {
        let folder = self.pods.lock().volume_dir(name).ok().filter(|it| it.is_dir())?;
        Some(Arc::new(DirectoryVolume::new(folder, &self.pods)))
    }

    fn running_member(&self, pod_uid: &str) -> Option<RunningMember> {
        let data_dir = data_dir_in_use(self.pods.lock().find_by_uid(pod_uid)?)?;
        let log = WriteAheadLog::read(&data_dir)?;
        let (applied, members) = log.membership();
        (!members.is_empty()).then(|| RunningMember::new(log.cluster, log.member, applied, members))
    }

    fn running_container(&self, pod: &str) -> Option<simulator::kubernetes::runtime::ContainerId> {
        let pods = self.pods.lock();
        let mut containers = pods.find_by_name(NAMESPACE, pod)?.containers.iter();
        containers.find(|(_, it)| it.process.is_running()).map(|(id, _)| *id)
    }

    fn oom_kill(&self, pod: &str) {
        self.pods.lock().find_by_name(NAMESPACE, pod).into_iter().for_each(Pod::oom_kill);
    }

    fn set_image_registry_down(&self, is_down: bool) {
        self.pods.lock().is_registry_down = is_down;
    }

    fn set_store_volume_down(&self, is_down: bool) {
        self.pods.lock().all().for_each(|pod| pod.set_store_volume_down(is_down));
    }

    fn bit_flip_target(&self, _: &str) -> Option<(&'static str, &'static str)> {
        Some((database::BIT_FLIP_KEY, database::PADDED_VALUE.as_str()))
    }

    fn flip_database_bit(&self, pod: &str) -> bool {
        let Some(data_dir) = self.data_dir_of_pod(pod) else { return false };
        let mut pods = self.pods.lock();
        pods.damage.has_bit_flips = true;
        pods.while_writers_are_paused(&data_dir, || database::flip_bit(&data_dir)).unwrap_or(false)
    }

    fn serves_flipped_bit(&self, pod: &str) -> bool {
        self.data_dir_of_pod(pod).is_some_and(|dir| database::has_flipped_bit(&dir))
    }

    fn knows_corrupt_alarm(&self, pod: &str) -> bool {
        let may_be_corrupt = self.pods.lock().damage.has_bit_flips;
        may_be_corrupt
            && self.data_dir_of_pod(pod).is_some_and(|it| database::has_corrupt_alarm(&it))
    }
}

impl ProcessFaultInjector {
    fn data_dir_of_pod(&self, pod: &str) -> Option<PathBuf> {
        data_dir_in_use(self.pods.lock().find_by_name(NAMESPACE, pod)?)
    }
}

/// Returns the data directory of the pod's running etcd. A volume can have several, but etcd locks the WAL that it uses.
fn data_dir_in_use(pod: &Pod) -> Option<PathBuf> {
    let is_locked = |file: &PathBuf| {
        let mut lock = libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: 0,
            l_start: 0,
            l_len: 0,
            l_pid: 0,
        };
        File::open(file).is_ok_and(|it| fcntl(&it, FcntlArg::F_OFD_GETLK(&mut lock)).is_ok())
            && lock.l_type != libc::F_UNLCK as libc::c_short
    };
    let mut data_dirs = pod.volumes_in_use().flat_map(data_dirs_in);
    data_dirs.find(|dir| wal::wal_files(dir).iter().any(is_locked))
}
