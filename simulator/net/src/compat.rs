//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{HostId, LoopbackNet, SimNet, trace::Trace};
use std::{net::Ipv4Addr, time::Duration};
use tokio::runtime::Builder;

pub mod root {
    #[deprecated]
    pub use crate::HostKillMode as Death;
    #[deprecated]
    pub use crate::{
        AcceptFuture as Accepting, ConnectionFilter as Guard, GIGABIT_BYTES_PER_SEC as GIGABIT,
        LeakedTasks as Leftover, RealListener as Outside, run_in_real_time as in_real_time,
    };
}

pub mod determinism {
    #[deprecated]
    pub use crate::determinism::real_monotonic_time as wall_time;
    #[deprecated]
    pub use crate::determinism::run_with_fixed_entropy as apart;
}

impl LoopbackNet {
    #[deprecated = "renamed to `with_free_address_range`"]
    pub fn claim(trace: Trace) -> std::io::Result<Self> {
        Self::with_free_address_range(trace)
    }

    #[deprecated = "renamed to `with_addresses`"]
    pub fn on(addresses: impl IntoIterator<Item = Ipv4Addr>, trace: Trace) -> Self {
        Self::with_addresses(addresses, trace)
    }
}

impl SimNet {
    #[deprecated = "renamed to `is_reachable`"]
    pub fn answers(&self, from: HostId, to: HostId) -> bool {
        self.is_reachable(from, to)
    }

    #[deprecated = "renamed to `total_task_poll_count`"]
    pub fn polls(&self) -> u64 {
        self.total_task_poll_count()
    }

    #[deprecated = "renamed to `set_extra_latency`"]
    pub fn slow(&self, from: HostId, to: HostId, by: Duration) {
        self.set_extra_latency(from, to, by)
    }

    #[deprecated = "renamed to `add_task_hooks`"]
    pub fn watch_tasks(&self, builder: &mut Builder, also: impl Fn() + Send + Sync + 'static) {
        self.add_task_hooks(builder, also)
    }
}

impl crate::sim::SimNet {
    #[deprecated = "renamed to `leaked_tasks`"]
    pub fn leftovers(&self) -> Vec<crate::sim::LeakedTasks> {
        self.leaked_tasks()
    }

    #[deprecated = "renamed to `packet_count`"]
    pub fn packets(&self) -> u64 {
        self.packet_count()
    }

    #[deprecated = "renamed to `live_task_count`"]
    pub fn live_tasks(&self, host: crate::HostId) -> usize {
        self.live_task_count(host)
    }
}

impl crate::trace::Trace {
    #[deprecated = "renamed to `lines_since`"]
    pub fn since(&self, ordinal: u64) -> Vec<crate::trace::TraceLine> {
        self.lines_since(ordinal)
    }

    #[deprecated = "renamed to `next_line_index`"]
    pub fn next_ordinal(&self) -> u64 {
        self.next_line_index()
    }
}

pub mod trace {
    #[deprecated]
    pub use crate::trace::TraceLine as Line;
}
