//! What to run.

use std::{fmt, sync::Arc, time::Duration};

use chaos::history::linearizable::Budget;
use clap::ValueEnum;

use crate::{
    adapter::Adapter,
    planted::Plant,
    scenario::{Cluster, Scenario, Step},
};

/// Where a scenario runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum WorldKind {
    /// Simulated Kubernetes, simulated etcd, virtual time.
    Sim,
    /// Simulated Kubernetes in real time; pods are real etcd processes.
    Process,
    /// A real cluster: the one that the kubeconfig names.
    Kube,
    /// Simulated Kubernetes and etcd in real time, around any operator's program.
    Serve,
}

impl WorldKind {
    /// The name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Sim => "sim",
            Self::Process => "process",
            Self::Kube => "kube",
            Self::Serve => "serve",
        }
    }
}

/// What to run.
#[derive(Clone, Debug)]
pub struct Request {
    /// The scenario, with the version of etcd that is wanted.
    pub scenario: Scenario,
    /// The root of all randomness.
    pub seed: u64,
    /// Whether to keep the trace.
    pub keep_trace: bool,
    /// Whether to keep the client histories.
    pub keep_histories: bool,
    /// Limits the linearizability search. A run that exhausts it is undecided.
    pub check_budget: Budget,
    /// The bug that the operator is to have, if any.
    pub planted: Option<&'static Plant>,
    /// What follows the scenario's last step on its cluster, if anything.
    pub soak: Option<Soak>,
    /// How the operator is spoken to, where it is taken as anybody's.
    pub adapter: Option<Arc<Adapter>>,
    /// Whether the run ends soon after a rule was broken. What follows is the slowest part of it, and changes no verdict.
    pub ends_when_broken: bool,
}

impl Request {
    /// A run of the scenario with nothing besides.
    #[must_use]
    pub fn new(scenario: Scenario, seed: u64) -> Self {
        Self {
            scenario,
            seed,
            keep_trace: false,
            keep_histories: false,
            check_budget: Budget::default(),
            planted: None,
            soak: None,
            adapter: None,
            ends_when_broken: false,
        }
    }
}

/// How long a cluster lives on after the scenario's last step, and what happens to it.
#[derive(Clone, Debug)]
pub struct Soak {
    /// Time on the world's clock.
    pub lasting: Duration,
    /// Time from the beginning of one episode to that of the next, at least.
    pub episode: Duration,
    /// Time in which clients do what the scenario has them do in a second.
    pub per: Duration,
    /// Time between two reports.
    pub report_every: Duration,
    /// What happens.
    pub episodes: Arc<dyn Episodes>,
}

/// Tells what happens to a cluster, episode after episode.
pub trait Episodes: fmt::Debug + Send + Sync {
    /// The episodes of a cluster that is as this heading has it, each a step; they do not end.
    fn of(&self, cluster: &Cluster) -> Box<dyn Iterator<Item = Step> + Send>;
}
