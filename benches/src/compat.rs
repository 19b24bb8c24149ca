//! Deprecated names from earlier releases, kept so that existing code compiles.
//!
//! Each module below is re-exported by the module that it is named after. New code must not use these names.

use crate::{
    api::BenchApiServer,
    fleet::{Fleet, FleetError},
    idle::IdleBenchmarkOptions,
};
use simulator::kubernetes::api::{Reply, Watch};
use std::time::Duration;

pub mod api {
    #[deprecated]
    pub use crate::api::BenchApiServer as Api;
}

pub mod cost {
    #[deprecated]
    pub use crate::cost::{measure_cpu_time as on_a_core, process_cpu_time as core_time};
}

pub mod fleet {
    #[deprecated]
    pub use crate::fleet::FleetError as FleetFailed;
}

pub mod growth {
    #[deprecated]
    pub use crate::growth::{
        GrowthBenchmarkVariable as Curve, measure_in_subprocess as in_a_process,
    };
}

pub mod idle {
    #[deprecated]
    pub use crate::idle::IdleBenchmarkOptions as Idle;
    #[deprecated]
    pub use crate::idle::{IdleBenchmarkMeasurements as Took, run_idle_benchmark as idle};
}

pub mod members {
    #[deprecated]
    pub use crate::members::SimulatedCluster as Members;
}

pub mod runs {
    #[deprecated]
    pub use crate::runs::{
        idle_scenario as calm, run_to_completion as pass, scaling_scenario as walk,
    };
}

pub mod served {
    #[deprecated]
    pub use crate::served::BinaryPaths as Programs;
    #[deprecated]
    pub use crate::served::{
        IdleOperatorMeasurements as Took, run_real_time_idle_benchmark as served,
    };
}

impl BenchApiServer {
    #[deprecated = "renamed to `send`"]
    pub fn ask(&mut self, method: &str, path: &str, body: &str) -> Reply {
        self.send(method, path, body)
    }

    #[deprecated = "renamed to `poll_and_count_events`"]
    pub fn told(&self, watch: &mut Watch) -> usize {
        self.poll_and_count_events(watch)
    }
}

impl Fleet {
    #[deprecated = "renamed to `measure_edit_latencies`"]
    pub async fn change(&self, times: usize) -> Result<Vec<Duration>, FleetError> {
        self.measure_edit_latencies(times).await
    }
}

impl IdleBenchmarkOptions {
    #[deprecated = "renamed to `node_count`"]
    pub fn nodes(&self) -> usize {
        self.node_count()
    }
}

pub mod by_hand {
    #[deprecated]
    pub use crate::by_hand::OperatorVersusScriptOptions as ByHand;
    #[deprecated]
    pub use crate::by_hand::compare_operator_with_scaling_script as compare;
}

pub mod root {
    #[deprecated]
    pub use crate::planner_inputs_for_healthy_cluster as healthy_cluster;
}
