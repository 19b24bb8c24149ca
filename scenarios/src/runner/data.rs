//! Checks expectations about data: backups, restores, point-in-time recovery and consistency between members.
//!
//! Invariants: restored data is compared before clients write again.

use std::cell::Cell;

use super::{Run, Stopped, Verdict};
use crate::{
    scenario::{Expectation, Span},
    user::User,
};

/// Time allowed for all members to report comparable hashes. A compaction reaches members at different times.
const COMPARED_WITHIN_MS: u64 = 30_000;

impl Run<'_> {
    pub(super) async fn data_is_safe(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        match expectation {
            Expectation::BackedUp { within } => {
                let lacks = async |user: &User| user.missing_from_backup().await;
                self.until_nothing_lacks(expectation, *within, lacks).await
            }
            Expectation::BackupNames { text, within } => {
                let lacks = async |user: &User| {
                    let said = user.missing_from_backup().await?;
                    let said = said.unwrap_or_else(|| "it is complete".to_owned());
                    Ok((!said.contains(text)).then_some(said))
                };
                self.until_nothing_lacks(expectation, *within, lacks).await
            }
            Expectation::Restored { within } => {
                let lacks = async |user: &User| user.missing_from_restore().await;
                self.until_nothing_lacks(expectation, *within, lacks).await?;
                let differs = self.patiently(async |user, _| user.differs_from_moment().await);
                holds(expectation, differs.await?)?;
                self.start_traffic_anew();
                Ok(())
            }
            Expectation::MomentStored { within } => {
                let cluster = self.scenario.cluster.clone();
                let lacks = async |user: &User| user.missing_from_log(&cluster.name).await;
                self.until_nothing_lacks(expectation, *within, lacks).await
            }
            Expectation::BackupReadable => {
                let missing = self.patiently(async |user, _| user.missing_from_cluster().await);
                holds(expectation, missing.await?)
            }
            Expectation::MomentReadable => {
                let missing = self.patiently(async |user, _| user.missing_from_moment().await);
                holds(expectation, missing.await?)
            }
            Expectation::SameData => self.same_data(expectation).await,
            // `dispatch_expectation` handles all other expectations.
            _ => Ok(()),
        }
    }

    async fn same_data(&mut self, expectation: &Expectation) -> Result<(), Stopped> {
        let (cluster, difference) = (&self.scenario.cluster, Cell::new(None));
        let lacks = async |user: &User| {
            let compared = user.compare_members(&cluster.name).await?;
            Ok(compared.map(|found| difference.set(found)).err())
        };
        let within = Span::from_millis(COMPARED_WITHIN_MS).unwrap_or(Span::SECOND);
        self.until_nothing_lacks(expectation, within, lacks).await?;
        holds(expectation, difference.take())
    }
}

/// Returns a safety failure if `wrong` describes a problem.
pub(super) fn holds(expectation: &Expectation, wrong: Option<String>) -> Result<(), Stopped> {
    wrong.map_or(Ok(()), |what| {
        let reason = format!("`{expectation}` does not hold: {what}");
        Err(Stopped::new(Verdict::Safety, reason))
    })
}
