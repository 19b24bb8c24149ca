//! A fuzzing campaign: runs seeds across processes and machines, and saves, groups and shrinks the failures.
//!
//! Invariant: nothing here prints a message. A campaign passes them to its reporter.
//!
//! Reading order: `options`, `generator`, `state` (the campaign loop), `saved_failures` (regression scenarios), `known`
//! (causes that do not fail a campaign), `shrink`, `worker` (worker processes), `summary`, and `merge` with `shards`.

mod error;
mod fault_filter;
mod generator;
mod known;
mod merge;
mod options;
mod reporter;
mod saved_failures;
mod shards;
mod shrink;
mod state;
mod summary;
mod worker;

pub use self::options::ScenarioGeneratorKind;
pub(crate) use self::{
    error::CampaignError,
    fault_filter::selected_fault_kinds,
    generator::SeededScenarioFactory,
    merge::read_shard_results,
    options::{CampaignOptions, worker_args},
    reporter::{CampaignReporter, CampaignSummary},
    saved_failures::unloadable_scenario_files,
    state::{FuzzCampaign, FuzzCampaignMode},
    worker::{FailurePage, run_idle_worker, run_worker},
};
