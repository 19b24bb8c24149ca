//! The inputs of a run: scenario, seed and options.

use std::{collections::BTreeSet, fmt, sync::Arc, time::Duration};

use chaos::{adapter::Adapter, history::linearizable::SearchBudget, mutants::PlantedBug};
use clap::ValueEnum;
use simulator::etcd::Version as EtcdVersion;

use crate::scenario::{Cluster, Scenario, Step};

/// The environment in which a scenario runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WorldKind {
    /// Simulated Kubernetes, simulated etcd, virtual time.
    Sim,
    /// Simulated Kubernetes in real time; pods are real etcd processes.
    Process,
    /// The real Kubernetes cluster that the kubeconfig points to.
    Kube,
    /// Simulated Kubernetes and etcd, with any operator running as a separate process.
    Serve,
}

impl WorldKind {
    /// Returns the value of `--world` that selects this world.
    #[must_use]
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sim => "sim",
            Self::Process => "process",
            Self::Kube => "kube",
            Self::Serve => "serve",
        }
    }
}

/// A scenario to run, with its seed and options.
#[derive(Clone, Debug)]
pub struct RunRequest {
    /// The scenario to run. Any override of its etcd version has already been applied.
    pub scenario: Scenario,
    /// The seed from which all randomness is derived.
    pub seed: u64,
    pub keep_trace: bool,
    pub keep_histories: bool,
    /// The work limit of the linearizability check. If the check reaches it, the verdict is `Undecided`.
    pub check_budget: SearchBudget,
    /// The deliberate bug to inject into the operator, if any.
    pub planted: Option<&'static PlantedBug>,
    /// A soak run that continues on the same cluster after the scenario's last step.
    pub soak: Option<SoakConfig>,
    /// The adapter that describes a third-party operator, or `None` to test this project's operator directly.
    pub adapter: Option<Arc<Adapter>>,
    /// Whether to stop shortly after the first invariant violation, since later steps cannot change the verdict.
    pub ends_when_broken: bool,
    /// Whether a run may pass although it left something untested. If not, such a run is undecided.
    pub allow_untested: bool,
    /// The etcd versions that the world can run, or `None` if it can run any.
    pub etcd_versions: Option<BTreeSet<EtcdVersion>>,
}

impl RunRequest {
    #[must_use]
    pub fn new(scenario: Scenario, seed: u64) -> Self {
        Self {
            scenario,
            seed,
            keep_trace: false,
            keep_histories: false,
            check_budget: SearchBudget::default(),
            planted: None,
            soak: None,
            adapter: None,
            ends_when_broken: false,
            allow_untested: false,
            etcd_versions: None,
        }
    }
}

/// Settings of a soak run, which keeps exercising the cluster after the scenario's last step.
#[derive(Clone, Debug)]
pub struct SoakConfig {
    /// How long the soak run lasts: simulated time, or real time on a real cluster.
    pub lasting: Duration,
    /// Minimum interval between the starts of two episodes (generated steps).
    pub episode: Duration,
    /// The time unit of the clients' request rates. If it is one minute, a rate of 5 means five requests per minute.
    pub per: Duration,
    pub report_every: Duration,
    pub episodes: Arc<dyn SoakStepGenerator>,
}

/// Generates the random scenario steps (episodes) of a soak run.
pub trait SoakStepGenerator: fmt::Debug + Send + Sync {
    /// Returns an endless sequence of generated scenario steps (episodes) for a soak run on `cluster`.
    fn of(&self, cluster: &Cluster) -> Box<dyn Iterator<Item = Step> + Send>;

    /// Returns an unscripted step to run as episode `number`, instead of the next one of [`Self::of`]. The step must
    /// leave `cluster` as it found it.
    fn unscripted_episode(&self, _number: u32, _cluster: &Cluster) -> Option<Step> {
        None
    }
}
