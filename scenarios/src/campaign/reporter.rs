//! What a campaign shows to the user, and the trait through which it does.

use std::time::Duration;

use super::{error::CampaignResult, options::CampaignOptions};
use crate::{
    fuzz::{
        failure::FuzzFailure, group::KnownFailureCause, shard::ShardMergeSummary,
        stats::CampaignStats,
    },
    report::Verdict,
    stop_signal::StopSignal,
};

pub(crate) struct CampaignSummary<'a> {
    pub(crate) tally: &'a CampaignStats,
    pub(crate) found: &'a [FuzzFailure],
    pub(crate) known: &'a [KnownFailureCause],
    /// Details about the merged shards. `None` unless this is the report of `scenarios merge`.
    pub(crate) merged: Option<&'a ShardMergeSummary>,
    pub(crate) wall: Duration,
    pub(crate) options: &'a CampaignOptions,
    pub(crate) verdict: Verdict,
    pub(crate) stopped: Option<StopSignal>,
}

pub(crate) trait CampaignReporter {
    fn note(&mut self, message: &str);

    /// Shows a line that the next one replaces.
    fn show_progress(&mut self, line: &str);

    fn clear_progress(&mut self);

    /// Shows the first failure with its cause.
    fn show_failure(&mut self, found: &FuzzFailure);

    fn begin_shrinking(&mut self, seed: u64, time_limit: Duration);

    fn write_junit_report(&self, summary: &CampaignSummary<'_>) -> CampaignResult;
}
