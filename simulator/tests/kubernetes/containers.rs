//! The runtime of a cluster without nodes: nobody ever asks it to run anything.

use std::{collections::BTreeMap, net::IpAddr};

use simulator::kubernetes::runtime::{
    Container, ContainerId, ContainerRuntime, HttpProbe, RuntimeEvent, Sandbox, Signal, StartFailed,
};

pub(crate) struct NoContainers;

impl ContainerRuntime for NoContainers {
    fn create_sandbox(&mut self, _: &Sandbox) -> Result<IpAddr, StartFailed> {
        unreachable!("no kubelet")
    }

    fn remove_sandbox(&mut self, _: &str) {}

    fn start(&mut self, _: &str, _: &Container) -> Result<ContainerId, StartFailed> {
        unreachable!("no kubelet")
    }

    fn refresh_files(&mut self, _: ContainerId, _: &str, _: &BTreeMap<String, Vec<u8>>) {}

    fn signal(&mut self, _: ContainerId, _: Signal) {}

    fn probe(&mut self, _: ContainerId, _: &HttpProbe, _: u64) {}

    fn observe(&mut self) -> Vec<RuntimeEvent> {
        Vec::new()
    }

    fn logs(&self, _: ContainerId) -> Vec<String> {
        Vec::new()
    }

    fn delete_volume(&mut self, _: &str) {}
}
