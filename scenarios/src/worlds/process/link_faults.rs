//! Applies the active network faults to the pods of real processes, as routing rules that drop packets.

use std::{
    io,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use chaos::world::{
    ActiveFault, NAMESPACE, NetworkFault, WorldOperationError, WorldResult, unsupported_error,
};
use parking_lot::Mutex;
use simulator::net::HostId;

use super::faults::ProcessFaultInjector;
use crate::worlds::links::LinkFaults;

/// An address, and the UID of the pod that has it. A new pod with the same address needs new rules.
type Endpoint = (Ipv4Addr, Option<String>);

pub(crate) struct ProcessLinkFaults {
    pods: ProcessFaultInjector,
    faults: Mutex<LinkFaults<Endpoint>>,
}

impl ProcessLinkFaults {
    pub(super) fn new(pods: &ProcessFaultInjector) -> Arc<Self> {
        let links = Arc::new(Self { pods: pods.clone(), faults: Mutex::default() });
        let weak = Arc::downgrade(&links);
        pods.pods.lock().on_pod_created =
            Some(Arc::new(move || weak.upgrade().map_or(Ok(()), |links| links.update())));
        links
    }

    pub(in crate::worlds) fn inject(
        self: &Arc<Self>,
        fault: &ActiveFault,
        effect: NetworkFault,
        outsiders: &[HostId],
    ) -> WorldResult {
        if !matches!(effect, NetworkFault::Lost { .. }) {
            return Err(unsupported_error(""));
        }
        let net = fault.kubernetes()?.net();
        let outsiders = outsiders.iter().filter_map(|host| match net.ip(*host) {
            IpAddr::V4(address) => Some((address, None)),
            IpAddr::V6(_) => None,
        });
        let id = self.faults.lock().add(&fault.victim, effect, outsiders.collect());
        let (for_undo, links) = (Arc::clone(self), Arc::clone(self));
        fault.add_async_undo(move || {
            for_undo.faults.lock().remove(id);
            std::future::ready(for_undo.update().map_err(rule_error))
        });
        fault.derive_state(move || links.faults.lock().state_of_fault(id));
        self.update().map_err(rule_error)
    }

    fn update(&self) -> io::Result<()> {
        let mut faults = self.faults.lock();
        let pods = self.pods.pod_addresses(NAMESPACE).into_iter();
        let pods: Vec<_> = pods.map(|(name, uid, address)| (name, (address, Some(uid)))).collect();
        let changes = faults.update(&pods);
        changes
            .iter()
            .try_for_each(|it| self.pods.set_packets_dropped(it.from.0, it.to.0, it.new.is_cut))
    }
}

fn rule_error(error: io::Error) -> WorldOperationError {
    WorldOperationError::Host { doing: "a fault on a pod".to_owned(), why: error.to_string() }
}
